//! The state of a partition's idempotent producers (KIP-98, KIP-360), stored in Kafka's `.snapshot` files. It is used
//! to return the original offset for a duplicate batch and to reject out-of-order batches.
//!
//! A producer is tracked while its last batch is newer than `producer.id.expiration.ms` or it has an open transaction.
//! An unknown producer may start at any sequence number, because its earlier batches may have been deleted. The
//! caller must make sure that none of them is still to come.

mod snapshot;

use std::collections::{BTreeMap, VecDeque};

use model::record_batch::{BatchHeader, ControlType};
use model::{Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

pub(crate) use snapshot::SNAPSHOT_BYTES_MAX;

/// How many batches of each producer are remembered; the protocol's clients keep at most five in flight.
const BATCHES_REMEMBERED: usize = 5;

/// The reason that a producer's batch is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProducerError {
    #[error("producer {id} is fenced: epoch {epoch} is older than its current epoch {current}")]
    Fenced {
        id: ProducerId,
        epoch: ProducerEpoch,
        current: ProducerEpoch,
    },
    #[error("producer {id} sent sequence {first}, expected {expected}")]
    OutOfOrder {
        id: ProducerId,
        first: Sequence,
        expected: Sequence,
    },
}

/// The original append result of a batch that is already in the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DuplicateBatch {
    pub first_offset: Offset,
    pub last_offset: Offset,
    pub timestamp: Timestamp,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct BatchRange {
    last_sequence: i32,
    last_offset: i64,
    offset_delta: i32,
    timestamp: i64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Producer {
    epoch: i16,
    batches: VecDeque<BatchRange>,
    last_timestamp: i64,
    coordinator_epoch: i32,
    transaction_first_offset: Option<i64>,
}

/// The producers of one partition.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ProducerStates {
    producers: BTreeMap<i64, Producer>,
}

/// A producer as DescribeProducers shows it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ActiveProducer {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
    /// `None` where only a marker is known.
    pub last_sequence: Option<Sequence>,
    pub last_timestamp: Timestamp,
    /// `None` where no marker has been seen.
    pub coordinator_epoch: Option<i32>,
    pub transaction_start_offset: Option<Offset>,
}

/// A producer's last write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LastOfProducer {
    pub(crate) epoch: ProducerEpoch,
    /// The last offset of its last batch; `None` if only a marker is known.
    pub(crate) data_offset: Option<Offset>,
}

impl ProducerStates {
    /// If the batch may repeat one that a snapshot has left out, returns the offset before which that one lies, and how
    /// many of the producer's recent batches are missing.
    pub(crate) fn forgotten_before(&self, header: &BatchHeader) -> Option<(Offset, usize)> {
        let producer = self.producers.get(&header.producer_id)?;
        let oldest = producer
            .batches
            .front()
            .filter(|_| producer.epoch == header.producer_epoch)?;
        let missing = BATCHES_REMEMBERED.saturating_sub(producer.batches.len());
        (missing > 0 && header.last_sequence()?.get() < oldest.last_sequence)
            .then_some((Offset::from_wire(oldest.last_offset)?, missing))
    }

    /// Returns `Ok(None)` if the batch may be appended, or the original offsets if it is a duplicate.
    ///
    /// # Errors
    /// Fails if the producer is fenced or the sequence is out of order.
    pub fn check(&self, header: &BatchHeader) -> Result<Option<DuplicateBatch>, ProducerError> {
        let (Some(id), Some(epoch)) = (header.producer_id(), header.producer_epoch()) else {
            return Ok(None);
        };
        let Some(producer) = self.producers.get(&id.get()) else {
            return Ok(None);
        };
        let current = ProducerEpoch::from_wire(producer.epoch).unwrap_or_default();
        if epoch < current {
            return Err(ProducerError::Fenced { id, epoch, current });
        }
        // Markers have no sequence numbers.
        let Some(first) = header.base_sequence().filter(|_| !header.attributes.is_control()) else {
            return Ok(None);
        };
        if epoch > current {
            return if first == Sequence::ZERO {
                Ok(None)
            } else {
                Err(ProducerError::OutOfOrder {
                    id,
                    first,
                    expected: Sequence::ZERO,
                })
            };
        }
        let last = header.last_sequence();
        let found = producer.batches.iter().find(|batch| {
            Sequence::from_wire(batch.last_sequence) == last && batch.offset_delta == header.last_offset_delta
        });
        if let Some(batch) = found {
            return Ok(Some(DuplicateBatch {
                first_offset: Offset::new((batch.last_offset - i64::from(batch.offset_delta)).max(0)),
                last_offset: Offset::new(batch.last_offset.max(0)),
                timestamp: Timestamp::from_millis(batch.timestamp),
            }));
        }
        let expected = producer
            .batches
            .back()
            .and_then(|batch| Sequence::from_wire(batch.last_sequence))
            .map_or(Sequence::ZERO, |last| last.plus(1));
        if first == expected {
            Ok(None)
        } else {
            Err(ProducerError::OutOfOrder { id, first, expected })
        }
    }

    /// Records a batch that is in the log. `marker` is the type and coordinator epoch of a control batch. Nothing is
    /// validated, because a replay must accept the log as it is.
    #[inline]
    pub fn note(&mut self, header: &BatchHeader, marker: Option<(ControlType, i32)>) {
        if let (Some(id), Some(epoch)) = (header.producer_id(), header.producer_epoch()) {
            self.note_producer(id, epoch, header, marker);
        }
    }

    fn note_producer(
        &mut self,
        id: ProducerId,
        epoch: ProducerEpoch,
        header: &BatchHeader,
        marker: Option<(ControlType, i32)>,
    ) {
        let producer = self.producers.entry(id.get()).or_insert_with(|| Producer {
            epoch: epoch.get(),
            batches: VecDeque::new(),
            last_timestamp: header.max_timestamp,
            coordinator_epoch: -1,
            transaction_first_offset: None,
        });
        if epoch.get() != producer.epoch {
            producer.epoch = epoch.get();
            producer.batches.clear();
        }
        producer.last_timestamp = header.max_timestamp;
        if header.attributes.is_control() {
            if let Some((_, coordinator_epoch)) = marker {
                producer.coordinator_epoch = coordinator_epoch;
                producer.transaction_first_offset = None;
            }
            return;
        }
        if header.attributes.is_transactional() {
            producer.transaction_first_offset.get_or_insert(header.base_offset);
        }
        let Some(last_sequence) = header.last_sequence() else {
            return;
        };
        if producer.batches.len() == BATCHES_REMEMBERED {
            producer.batches.pop_front();
        }
        producer.batches.push_back(BatchRange {
            last_sequence: last_sequence.get(),
            last_offset: header.last_offset().get(),
            offset_delta: header.last_offset_delta,
            timestamp: header.max_timestamp,
        });
    }

    /// The first offset of the oldest open transaction: nothing from there on is stable.
    #[must_use]
    pub fn first_unstable_offset(&self) -> Option<Offset> {
        let open = self
            .producers
            .values()
            .filter_map(|producer| producer.transaction_first_offset);
        open.min().and_then(Offset::from_wire)
    }

    /// The producers by id.
    pub fn active(&self) -> impl Iterator<Item = ActiveProducer> + '_ {
        self.producers.iter().filter_map(|(id, producer)| {
            Some(ActiveProducer {
                id: ProducerId::from_wire(*id)?,
                epoch: ProducerEpoch::from_wire(producer.epoch)?,
                last_sequence: producer
                    .batches
                    .back()
                    .and_then(|batch| Sequence::from_wire(batch.last_sequence)),
                last_timestamp: Timestamp::from_millis(producer.last_timestamp),
                coordinator_epoch: (producer.coordinator_epoch >= 0).then_some(producer.coordinator_epoch),
                transaction_start_offset: producer.transaction_first_offset.and_then(Offset::from_wire),
            })
        })
    }

    /// The last write of each producer, which the cleaner must keep.
    pub(crate) fn last_of_each(&self) -> impl Iterator<Item = (i64, LastOfProducer)> + '_ {
        self.producers.iter().map(|(id, producer)| {
            let last = producer.batches.back();
            let last = LastOfProducer {
                epoch: ProducerEpoch::from_wire(producer.epoch).unwrap_or_default(),
                data_offset: last.and_then(|batch| Offset::from_wire(batch.last_offset)),
            };
            (*id, last)
        })
    }

    #[must_use]
    pub fn contains(&self, id: ProducerId) -> bool {
        self.producers.contains_key(&id.get())
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.producers.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty()
    }

    /// Removes producers that have been idle for `expiration_ms` and have no open transaction.
    pub fn remove_expired(&mut self, now: Timestamp, expiration_ms: i64) {
        self.producers.retain(|_, producer| {
            producer.transaction_first_offset.is_some()
                || now.millis().saturating_sub(producer.last_timestamp) < expiration_ms
        });
    }
}

#[cfg(test)]
mod tests;
