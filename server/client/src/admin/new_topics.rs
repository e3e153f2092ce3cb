//! Tells a topic that does not exist from one that this broker has not yet heard of.

use model::{ErrorCode, TopicName};
use protocol::Response;
use protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};

use crate::{CallContext, Client, Error};

impl Client {
    /// Whether every other live broker answers that it does not know the topic.
    ///
    /// # Errors
    /// If the brokers cannot be listed.
    pub async fn is_unknown_to_all(&self, context: &CallContext, name: &TopicName) -> Result<bool, Error> {
        for node in self
            .live_nodes(context)
            .await?
            .iter()
            .filter(|it| Some(it.id) != self.local_id())
        {
            let topic = MetadataRequestTopic {
                name: Some(name.as_str().into()),
                ..Default::default()
            };
            let request = MetadataRequest {
                topics: Some(vec![topic]),
                allow_auto_topic_creation: false,
                ..Default::default()
            };
            let unknown = ErrorCode::UnknownTopicOrPartition.code();
            match self.probe(context, &self.route_to(node), request.into()).await {
                Some(Response::Metadata(it)) if it.topics.iter().all(|it| it.error_code == unknown) => {}
                _ => return Ok(false),
            }
        }
        Ok(true)
    }
}
