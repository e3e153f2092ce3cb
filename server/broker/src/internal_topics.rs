//! The names of the internal topics.

use model::TopicName;

/// The offsets topic. Each of its partitions has one group coordinator.
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// Each partition of this topic has one transaction coordinator.
pub(crate) const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// Each partition of this topic has one share coordinator.
pub(crate) const SHARE_TOPIC: &str = "__share_group_state";

/// Whether the topic is one of Kafka's internal topics, to which no request can write.
pub(crate) fn is_internal(topic: &str) -> bool {
    [OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_TOPIC].contains(&topic)
}

/// Whether clients should leave the topic out of their lists and patterns.
pub(crate) fn is_marked_internal(topic: &TopicName) -> bool {
    is_internal(topic.as_str()) || is_own(topic)
}

/// Whether the nodes keep their own state in the topic. They write to it with Produce requests.
pub(crate) fn is_own(topic: &TopicName) -> bool {
    topic.as_str().starts_with("__millstream_") && metadata::controller::is_internal_topic(topic.as_str())
}
