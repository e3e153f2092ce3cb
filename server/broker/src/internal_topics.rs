//! The names of Kafka's internal topics.

use model::TopicName;

/// The offsets topic. Each of its partitions has one group coordinator.
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";

pub(crate) fn is_internal(topic: &TopicName) -> bool {
    [OFFSETS_TOPIC, "__transaction_state", "__share_group_state"].contains(&topic.as_str())
}
