//! Names one lock on one record, as the text `MEMBER.TOPIC_ID.PARTITION.OFFSET.TOPIC`.

use std::fmt;

use model::{Offset, PartitionIndex, TopicId, TopicName, TopicPartition, Uuid};

/// In sorted order, the receipts that one request can acknowledge are neighbours.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Receipt {
    pub(super) member: Uuid,
    pub(super) topic_id: TopicId,
    pub partition: TopicPartition,
    pub(super) offset: Offset,
}

impl Receipt {
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(5, '.');
        let (member, topic_id) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        let index = PartitionIndex::from_wire(parts.next()?.parse().ok()?)?;
        let offset = Offset::from_wire(parts.next()?.parse().ok()?)?;
        let partition = TopicName::new(parts.next()?).ok()?.partition(index);
        Some(Receipt {
            member,
            topic_id,
            partition,
            offset,
        })
    }

    pub(super) fn shares_request_with(&self, other: &Receipt) -> bool {
        (self.member, self.topic_id, &self.partition) == (other.member, other.topic_id, &other.partition)
    }
}

impl fmt::Display for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TopicPartition { topic, partition } = &self.partition;
        write!(
            f,
            "{}.{}.{partition}.{}.{topic}",
            self.member, self.topic_id, self.offset
        )
    }
}
