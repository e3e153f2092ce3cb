//! Creates topics that clients need but have not asked for.

use std::time::Duration;

use metadata::controller::complete_internal_topic;
use model::{ErrorCode, TopicName};
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use protocol::{Request, Response};
use tracing::{info, warn};

use crate::node::Broker;
use crate::view::View;

/// The timeout for automatic topic creation.
const CREATION_WAIT_MS: i32 = 30_000;
/// The maximum time that a request waits for an automatically created topic to appear on this broker.
const CREATION_FOLLOW_WAIT: Duration = Duration::from_secs(5);

/// Asks the controller to create missing topics. Clients see the result when they retry.
pub(crate) async fn create_missing_topics(broker: &Broker, names: Vec<TopicName>) {
    create_topics(
        broker,
        names.iter().map(|name| with_defaults(broker, name.as_str())).collect(),
    )
    .await;
}

/// Asks the controller to create a coordinator's topic if it is missing, and waits until it appears on this broker.
pub(crate) async fn create_coordinator_topic(broker: &Broker, name: &str) {
    let exists = broker.view().partition_count(name).is_some();
    if exists || !create_topics(broker, vec![with_defaults(broker, name)]).await {
        return;
    }
    let led = |view: &View| {
        let topic = view.image.topics.by_name(name);
        topic.is_some_and(|topic| topic.partitions.values().all(|partition| partition.leader.is_some()))
    };
    broker.await_view(CREATION_FOLLOW_WAIT, led).await;
}

pub(crate) async fn create_dead_letter_topic(broker: &Broker, name: &str) {
    let mut topic = with_defaults(broker, name);
    for (name, value) in [
        ("errors.deadletterqueue.group.enable", "true"),
        ("message.timestamp.type", "LogAppendTime"),
    ] {
        topic.configs.push(CreatableTopicConfig {
            name: name.into(),
            value: Some(value.into()),
            ..Default::default()
        });
    }
    create_topics(broker, vec![topic]).await;
}

/// Creates topics. Returns whether all of them now exist on the controller.
async fn create_topics(broker: &Broker, topics: Vec<CreatableTopic>) -> bool {
    let request = CreateTopicsRequest {
        topics,
        timeout_ms: CREATION_WAIT_MS,
        ..CreateTopicsRequest::default()
    };
    match broker.controller().call(Request::from(request)).await {
        Ok(Response::CreateTopics(response)) => {
            for topic in &response.topics {
                match ErrorCode::from_code(topic.error_code).unwrap_or(ErrorCode::UnknownServerError) {
                    ErrorCode::None => info!(topic = &*topic.name, "topic created automatically"),
                    ErrorCode::TopicAlreadyExists => {}
                    code => warn!(
                        topic = &*topic.name,
                        error = code.name(),
                        reason = topic.error_message.as_deref(),
                        "automatic topic creation failed"
                    ),
                }
            }
            let created = [ErrorCode::None.code(), ErrorCode::TopicAlreadyExists.code()];
            response.topics.iter().all(|topic| created.contains(&topic.error_code))
        }
        Ok(_) => false,
        Err(error) => {
            warn!(%error, "automatic topic creation failed");
            false
        }
    }
}

/// A Kafka controller expects the broker to supply the settings of an internal topic.
fn with_defaults(broker: &Broker, name: &str) -> CreatableTopic {
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        ..CreatableTopic::default()
    };
    let view = broker.view();
    complete_internal_topic(&topic, &view.image, || broker.configs(&view)).unwrap_or(topic)
}
