//! Idempotent producers that send each batch, to any leader, until it is acknowledged.

use std::collections::BTreeMap;

use bytes::Bytes;
use metadata::Entropy;
use model::record_batch::{BatchBuilder, BatchOptions, BatchProducer};
use model::{Offset, PartitionIndex, ProducerEpoch, ProducerId, Sequence, Timestamp};

use crate::random::Random;

pub(crate) const PRODUCERS: usize = 3;
/// The keys of a compacted partition. With this many, a deleted key stays deleted for some seconds.
pub(crate) const KEYS: usize = 24;
pub(crate) const RECORDS_PER_BATCH: i32 = 2;

/// One batch of one producer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Write {
    pub(crate) partition: PartitionIndex,
    pub(crate) producer: i64,
    pub(crate) sequence: i32,
}

#[derive(Default)]
pub(crate) struct Workload {
    /// Each producer's next sequence number, and the offset of its last acknowledged batch.
    producers: BTreeMap<(PartitionIndex, i64), (i32, Offset)>,
    group_offset: i64,
}

impl Workload {
    pub(crate) fn next_write(&mut self, partition: PartitionIndex, random: &mut Random) -> Write {
        let producer = random.below(PRODUCERS) as i64;
        let (sequence, _) = *self.producers.entry((partition, producer)).or_default();
        Write {
            partition,
            producer,
            sequence,
        }
    }

    pub(crate) fn on_acknowledged(&mut self, write: Write, offset: Offset) {
        let known = self.producers.entry((write.partition, write.producer)).or_default();
        *known = (*known).max((write.sequence + RECORDS_PER_BATCH, offset));
    }

    /// Returns the offset below which no batch will be retried. A new replica cannot recognize a deleted one.
    pub(crate) fn deletable(&self, partition: PartitionIndex) -> Offset {
        let producers = self.producers.iter().filter(|((of, _), _)| *of == partition);
        producers.map(|(_, (_, offset))| *offset).min().unwrap_or_default()
    }

    pub(crate) fn next_group_offset(&mut self) -> i64 {
        self.group_offset += 1;
        self.group_offset
    }
}

/// Builds a batch with unique values, for a write or for a producer that uses acks=1 and never retries.
/// The records have one of `keys` keys, or none. Those with keys may be tombstones.
pub(crate) fn batch(write: Option<Write>, keys: Option<usize>, random: &mut Random, now: Timestamp) -> Bytes {
    let producer = write.map(|write| BatchProducer {
        id: ProducerId::new(write.producer),
        epoch: ProducerEpoch::ZERO,
        base_sequence: Sequence::from_wire(write.sequence),
    });
    let mut batch = BatchBuilder::new(BatchOptions {
        producer,
        ..BatchOptions::default()
    });
    for _ in 0..write.map_or(1, |_| RECORDS_PER_BATCH) {
        let value = random.next_u64().to_be_bytes();
        let key = keys.map(|keys| [random.below(keys) as u8]);
        let value = (key.is_none() || random.percent(60)).then_some(&value[..]);
        batch
            .append(now, key.as_ref().map(|it| &it[..]), value, &[])
            .expect("the record is small");
    }
    batch.build().expect("the batch has records")
}
