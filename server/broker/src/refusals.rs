//! Adds to a refusal what Kafka tells a caller about the topics that it may describe.

use coordinator::TopicLookup;
use model::{ErrorCode, PartitionIndex};
use protocol::Response;
use security::{CallContext, Operation, Resource};

use crate::node::Broker;

pub(crate) fn complete(broker: &Broker, caller: &CallContext, refusal: &mut Response) {
    let (view, unknown) = (broker.view(), ErrorCode::UnknownTopicOrPartition.code());
    let may_describe = |name: &str| {
        broker
            .authorizer()
            .allows(caller, Operation::Describe, Resource::Topic(name))
    };
    match refusal {
        Response::DeleteTopics(it) => {
            for topic in &mut it.responses {
                match &topic.name {
                    Some(name) if may_describe(name) && view.image.topics.by_name(name).is_none() => {
                        (topic.error_code, topic.error_message) = (unknown, None);
                    }
                    Some(_) => {}
                    None => topic.name = view.name(topic.topic_id).filter(|it| may_describe(it)).map(Into::into),
                }
            }
        }
        Response::AddPartitionsToTxn(it) => {
            for topic in &mut it.results_by_topic_v3_and_below {
                for result in &mut topic.results_by_partition {
                    let index = PartitionIndex::from_wire(result.partition_index);
                    let is_missing = index
                        .and_then(|it| view.image.topics.partition(&topic.name, it))
                        .is_none();
                    if is_missing && result.partition_error_code == ErrorCode::OperationNotAttempted.code() {
                        result.partition_error_code = unknown;
                    }
                }
            }
        }
        _ => {}
    }
}
