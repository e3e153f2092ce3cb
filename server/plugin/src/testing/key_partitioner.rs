//! Partitions by key as Kafka's Java client does.

use model::{PartitionIndex, partition_for_key};

use crate::batch::Batch;
use crate::error::Trap;
use crate::partitioner::{Partitioner, Topic};

/// Kafka's default for rows with a key; rows without one are left to the producer.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyPartitioner;

impl Partitioner for KeyPartitioner {
    fn partition(&mut self, topic: &Topic, rows: &Batch) -> Result<Vec<Option<PartitionIndex>>, Trap> {
        Ok(rows
            .rows()
            .map(|row| row.key().and_then(|key| partition_for_key(key, topic.partitions)))
            .collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{Offset, Timestamp, TopicName};

    #[test]
    fn a_row_without_a_key_and_a_topic_without_partitions_leave_no_choice() {
        let mut builder = crate::BatchBuilder::new(0, PartitionIndex::new(0), Offset::ZERO);
        for (offset, key) in [(0, None), (1, Some(&b"key-1"[..]))] {
            builder
                .push(
                    Offset::new(offset),
                    Timestamp::from_millis(0),
                    key,
                    None,
                    std::iter::empty(),
                )
                .unwrap();
        }
        let rows = builder.finish();
        let mut topic = Topic {
            name: TopicName::new("t").unwrap(),
            partitions: 7,
            offline: vec![],
        };
        let chosen = KeyPartitioner.partition(&topic, &rows).unwrap();
        assert_eq!(chosen, [None, Some(PartitionIndex::new(5))]);
        topic.partitions = 0;
        assert_eq!(KeyPartitioner.partition(&topic, &rows).unwrap(), [None, None]);
    }
}
