//! Passes items to one instance of a topic's plugin. Each function blocks, and fails only if no item is to blame.

use bytes::Bytes;
use client::Topic;
use model::{PartitionIndex, TopicName};
use plugin::serde::{Datum, Part};
use plugin::{Partitioner, Serde, Trap, Validator, partitioner};

use super::parts::in_parts;
use super::{ItemError, NewRow, batch, datum_bytes, within};

/// An answer for each item, in order.
pub(crate) type Answers<T> = Result<Vec<Result<T, ItemError>>, Trap>;

pub(crate) fn encode(serde: &mut dyn Serde, topic: &TopicName, part: Part, items: &[Datum]) -> Answers<Bytes> {
    let sizes: Vec<usize> = items.iter().map(datum_bytes).collect();
    in_parts(&sizes, Bytes::len, |range| {
        serde.encode(topic.as_str(), part, &items[range])
    })
}

pub(crate) fn decode(serde: &mut dyn Serde, topic: &TopicName, part: Part, items: &[Bytes]) -> Answers<Datum> {
    let sizes: Vec<usize> = items.iter().map(Bytes::len).collect();
    in_parts(&sizes, datum_bytes, |range| {
        serde.decode(topic.as_str(), part, &items[range])
    })
}

pub(crate) fn partition(
    partitioner: &mut dyn Partitioner,
    topic: &partitioner::Topic,
    rows: &[NewRow],
) -> Answers<Option<PartitionIndex>> {
    let sizes: Vec<usize> = rows.iter().map(NewRow::size_bytes).collect();
    in_parts(&sizes, size_of_val, |range| {
        let chosen = partitioner.partition(topic, &batch(rows, range))?;
        Ok(chosen
            .into_iter()
            .map(|choice| within(choice, topic.partitions))
            .collect())
    })
}

pub(crate) fn validate(validator: &mut dyn Validator, topic: &TopicName, rows: &[NewRow]) -> Answers<()> {
    let sizes: Vec<usize> = rows.iter().map(NewRow::size_bytes).collect();
    in_parts(&sizes, size_of_val, |range| {
        let mut verdicts = vec![Ok(()); range.len()];
        for rejection in validator.validate(topic.as_str(), &batch(rows, range))? {
            if let Some(verdict) = verdicts.get_mut(rejection.row as usize) {
                *verdict = Err(rejection.reason);
            }
        }
        Ok(verdicts)
    })
}

pub(crate) fn topic_for_partitioner(topic: &Topic) -> partitioner::Topic {
    let offline = topic.partitions.iter().filter(|partition| partition.leader.is_none());
    partitioner::Topic {
        name: topic.name.clone(),
        partitions: u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX),
        offline: offline.map(|partition| partition.index).collect(),
    }
}
