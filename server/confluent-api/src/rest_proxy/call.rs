//! What the handlers of both versions need from a request: the caller and the resources that the path names.

use std::collections::BTreeMap;

use axum::extract::{FromRequestParts, Path};
use axum::http::HeaderMap;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use client::{CallContext, Client, Isolation, Partition, Producer, Start, Topic};
use gateway::Gateway;
use gateway::idempotency::{self, Answer};
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, topic_name};
use model::{PartitionIndex, TopicName, TopicPartition};

#[derive(Clone)]
pub(super) struct Call {
    pub(super) gateway: Gateway,
    pub(super) context: CallContext,
    parameters: BTreeMap<String, String>,
}

impl FromRequestParts<Gateway> for Call {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let Ok(Caller(context)) = Caller::from_request_parts(parts, gateway).await;
        let Path(parameters) = Path::from_request_parts(parts, gateway).await?;
        Ok(Call {
            gateway: gateway.clone(),
            context,
            parameters,
        })
    }
}

impl Call {
    pub(super) fn client(&self) -> &Client {
        &self.gateway.client
    }

    pub(super) fn producer(&self) -> Producer {
        self.gateway.producer.for_caller(&self.context)
    }

    /// Whether the route has this path parameter.
    pub(super) fn has(&self, name: &str) -> bool {
        self.parameters.contains_key(name)
    }

    pub(super) fn parameter(&self, name: &str) -> &str {
        self.parameters.get(name).map_or("", String::as_str)
    }

    pub(super) fn topic_name(&self) -> Result<TopicName, Problem> {
        topic_name(self.parameter("topic"))
    }

    pub(super) async fn topic(&self) -> Result<Topic, Problem> {
        Ok(self.client().describe_topic(&self.context, &self.topic_name()?).await?)
    }

    /// Lists topics without the internal ones, as the REST Proxy does.
    pub(super) async fn listed_topics(&self) -> Result<Vec<Topic>, Problem> {
        let mut topics = self.client().list_topics(&self.context).await?;
        topics.retain(|topic| !topic.internal && !is_internal(&topic.name));
        Ok(topics)
    }

    pub(super) async fn partition(&self) -> Result<(TopicPartition, Partition), Problem> {
        let (topic, index) = (self.topic().await?, self.parameter("partition"));
        let found = index
            .parse()
            .ok()
            .and_then(PartitionIndex::from_wire)
            .and_then(|index| topic.partition(index));
        let found = found.cloned().ok_or_else(|| unknown_partition(&topic.name, index))?;
        Ok((topic.name.partition(found.index), found))
    }

    /// Runs `write`, unless an earlier request with this `Idempotency-Key` has. `content` determines the records.
    pub(super) async fn once(
        &self,
        headers: &HeaderMap,
        content: &[&[u8]],
        write: impl Future<Output = Result<Answer, Problem>> + Send + 'static,
    ) -> Result<Response, Problem> {
        let Some(key) = idempotency::key_of(headers)? else {
            return Ok(write.await?.into_response());
        };
        let (keys, topic) = (&self.gateway.idempotency_keys, self.topic_name()?);
        Box::pin(keys.once(&self.context, &topic, &key, content, Box::pin(write))).await
    }

    /// The log start offset and the end offset.
    pub(super) async fn bounds(&self, partition: &TopicPartition) -> Result<(i64, i64), Problem> {
        let offset = |start| {
            self.client()
                .position(&self.context, partition, start, Isolation::ReadUncommitted)
        };
        Ok((offset(Start::Earliest).await?.get(), offset(Start::Latest).await?.get()))
    }
}

pub(super) fn unknown_partition(topic: &TopicName, index: impl std::fmt::Display) -> Problem {
    Problem::not_found("unknown_partition", format!("topic {topic} has no partition {index}"))
}

/// Whether the name is reserved for the cluster's own data. Metadata marks only Kafka's topics as internal.
pub(super) fn is_internal(topic: &TopicName) -> bool {
    topic.as_str().starts_with("__millstream_")
        || ["__consumer_offsets", "__transaction_state", "__share_group_state"].contains(&topic.as_str())
}
