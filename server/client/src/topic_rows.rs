//! Converts between partitions and the rows of Kafka's messages, which name each topic once.

use std::collections::BTreeMap;

use model::{BrokerId, PartitionIndex, TopicName, TopicPartition};
use protocol::Text;

/// Groups the rows of a request by topic, sorted by name. The rows of a topic keep their order.
pub(crate) fn by_topic<'a, R>(rows: impl Iterator<Item = (&'a TopicName, R)>) -> impl Iterator<Item = (Text, Vec<R>)> {
    let mut topics: BTreeMap<&TopicName, Vec<R>> = BTreeMap::new();
    for (topic, row) in rows {
        topics.entry(topic).or_default().push(row);
    }
    topics.into_iter().map(|(name, rows)| (Text::from(name.as_str()), rows))
}

/// Pairs the rows of one topic in a response with their partitions. Invalid names and indexes are left out.
pub(crate) fn with_partitions<'a, R>(
    topic: &str,
    rows: &'a [R],
    index: fn(&R) -> i32,
) -> impl Iterator<Item = (TopicPartition, &'a R)> + use<'a, R> {
    let topic = TopicName::new(topic).ok();
    rows.iter()
        .filter_map(move |row| Some((topic.as_ref()?.partition(PartitionIndex::from_wire(index(row))?), row)))
}

/// The valid partitions among the indexes of one topic.
pub(crate) fn partitions_from(topic: &str, indexes: &[i32]) -> impl Iterator<Item = TopicPartition> {
    with_partitions(topic, indexes, |index| *index).map(|(partition, _)| partition)
}

pub(crate) fn ids_from(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().filter_map(BrokerId::from_wire).collect()
}
