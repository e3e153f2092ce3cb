//! Sorts the records of a call by partition, about a batch at a time, so that locks and clocks are not used for each record.
//!
//! Each record is encoded here, in the order of the call. Its bytes are then read once and in sequence, and the caller can lend them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::PoisonError;

use model::record_batch::put_content;
use model::{ErrorCode, PartitionIndex, Timestamp, partition_for_key};

use super::lane::Collector;
use super::{Inner, LANES_IDLE_MAX, ProduceRecord, RecordError};
use crate::Topic;
use crate::clock::now;

/// The overhead of a record in queues and in a batch.
const RECORD_OVERHEAD_BYTES: usize = 64;

/// Takes one record of a call. See [`Producer::send_each`](super::Producer::send_each).
pub struct RecordSlot<'a> {
    pub(super) producer: &'a Inner,
    pub(super) topic: &'a Topic,
    pub(super) collector: &'a Collector,
    pub(super) groups: &'a mut Groups,
    /// The record's place in its call.
    pub(super) index: usize,
}

/// Proves that a slot has got its record.
pub struct Filled(());

#[derive(Default)]
pub(super) struct Groups {
    pub(super) by_partition: BTreeMap<PartitionIndex, Group>,
    pub(super) size_bytes: usize,
    time: Option<Timestamp>,
}

#[derive(Default)]
pub(super) struct Group {
    pub(super) contents: Vec<u8>,
    pub(super) records: Vec<Encoded>,
}

pub(super) struct Encoded {
    pub(super) timestamp: Timestamp,
    /// Where the key, value and headers are in the contents of the group.
    pub(super) content: Range<usize>,
    /// The record's place in its call.
    pub(super) index: usize,
}

impl Encoded {
    pub(super) fn size_bytes(&self) -> usize {
        RECORD_OVERHEAD_BYTES + self.content.len()
    }
}

impl RecordSlot<'_> {
    #[inline]
    #[must_use]
    pub fn fill_with(self, record: &ProduceRecord) -> Filled {
        let headers = record.headers.iter();
        self.fill(
            record.partition,
            record.timestamp,
            record.key.as_deref(),
            record.value.as_deref(),
            headers.map(|header| (&header.key[..], header.value.as_deref())),
        )
    }

    /// The arguments are the fields of a [`ProduceRecord`].
    #[inline]
    pub fn fill<'h>(
        self,
        partition: Option<PartitionIndex>,
        timestamp: Option<Timestamp>,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: impl Iterator<Item = (&'h [u8], Option<&'h [u8]>)> + Clone,
    ) -> Filled {
        let length = |field: Option<&[u8]>| field.map_or(0, <[u8]>::len);
        let sticky_bytes = || {
            let header_bytes: usize = headers.clone().map(|(name, value)| name.len() + length(value)).sum();
            RECORD_OVERHEAD_BYTES + length(value) + header_bytes
        };
        let added = self.choose(partition, key, &sticky_bytes).and_then(|partition| {
            let group = self.groups.by_partition.entry(partition).or_default();
            let start = group.contents.len();
            put_content(&mut group.contents, key, value, headers).map_err(|error| RecordError {
                code: ErrorCode::InvalidRecord,
                message: Some(error.to_string().into()),
                partition: Some(partition),
                outcome_open: false,
            })?;
            let record = Encoded {
                timestamp: timestamp.unwrap_or_else(|| *self.groups.time.get_or_insert_with(now)),
                content: start..group.contents.len(),
                index: self.index,
            };
            self.groups.size_bytes += record.size_bytes();
            group.records.push(record);
            Ok(())
        });
        if let Err(error) = added {
            self.collector.settle([(self.index, Err(error))]);
        }
        Filled(())
    }

    fn choose(
        &self,
        partition: Option<PartitionIndex>,
        key: Option<&[u8]>,
        sticky_bytes: &dyn Fn() -> usize,
    ) -> Result<PartitionIndex, RecordError> {
        let topic = self.topic;
        let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        let noun = if count == 1 { "partition" } else { "partitions" };
        let unknown = |partition| RecordError {
            code: ErrorCode::UnknownTopicOrPartition,
            message: Some(format!("topic {} has {count} {noun}", topic.name).into()),
            partition,
            outcome_open: false,
        };
        match (partition, key) {
            (Some(partition), _) if topic.partition(partition).is_some() => Ok(partition),
            (Some(partition), _) => Err(unknown(Some(partition))),
            (None, Some(key)) => partition_for_key(key, count.unsigned_abs()).ok_or_else(|| unknown(None)),
            (None, None) => {
                let mut sticky = self.producer.sticky.lock().unwrap_or_else(PoisonError::into_inner);
                if sticky.len() >= LANES_IDLE_MAX {
                    sticky.clear();
                }
                let sticky = sticky.entry(topic.name.clone()).or_default();
                sticky.next(topic, sticky_bytes()).ok_or_else(|| unknown(None))
            }
        }
    }
}
