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

use crate::transactions::{OpenTransactions, RecentMarkers, TransactionIndexEntry};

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
    #[error("producer {id} sent a batch that is not transactional while its transaction is open")]
    NotTransactional { id: ProducerId },
    #[error("the coordinator of producer {id} is fenced: epoch {epoch} is older than its current epoch {current}")]
    CoordinatorFenced { id: ProducerId, epoch: i32, current: i32 },
    #[error("the marker for producer {id} is late: the transaction that it ends is not the one open in epoch {epoch}")]
    LateMarker { id: ProducerId, epoch: ProducerEpoch },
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
}

/// The producers of one partition.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ProducerStates {
    producers: BTreeMap<i64, Producer>,
    pub(crate) open: OpenTransactions,
    pub(crate) recent_markers: RecentMarkers,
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

    /// Returns `Ok(None)` if a client's batch may be appended, or the original offsets if it is a duplicate.
    ///
    /// # Errors
    /// Fails if the producer is fenced, the sequence is out of order, or the batch would interrupt a transaction.
    pub fn check(&self, header: &BatchHeader) -> Result<Option<DuplicateBatch>, ProducerError> {
        match self.check_sequence(header)? {
            None => self.check_transactional(header).map(|()| None),
            duplicate => Ok(duplicate),
        }
    }

    /// Like [`ProducerStates::check`] for a coordinator's batch, whose sequence means nothing.
    pub(crate) fn check_coordinated(
        &self,
        header: &BatchHeader,
        marker: Option<(ControlType, i32)>,
    ) -> Result<(), ProducerError> {
        let (Some(id), Some(epoch)) = (header.producer_id(), header.producer_epoch()) else {
            return Ok(());
        };
        match marker {
            Some((_, coordinator_epoch)) => self.check_marker(id, epoch, coordinator_epoch, false).map(drop),
            None => self.check_epoch(id, epoch).and(self.check_transactional(header)),
        }
    }

    /// Returns whether a marker must be written. With `raises_epoch`, one at the current epoch repeats the marker that
    /// began this epoch, and must not end a later transaction (KIP-1228).
    ///
    /// # Errors
    /// Fails if the marker is late, or its producer or coordinator is fenced.
    pub fn check_marker(
        &self,
        id: ProducerId,
        epoch: ProducerEpoch,
        coordinator_epoch: i32,
        raises_epoch: bool,
    ) -> Result<bool, ProducerError> {
        let Some(producer) = self.check_epoch(id, epoch)? else {
            return Ok(true);
        };
        let is_open = self.open.first_offset_of(id.get()).is_some();
        let is_repeat = raises_epoch && epoch.get() == producer.epoch;
        // No epoch can follow the last one, so its marker ends whatever is open.
        if is_repeat && is_open && epoch.get() < i16::MAX {
            return Err(ProducerError::LateMarker { id, epoch });
        }
        if coordinator_epoch < producer.coordinator_epoch {
            let (epoch, current) = (coordinator_epoch, producer.coordinator_epoch);
            return Err(ProducerError::CoordinatorFenced { id, epoch, current });
        }
        Ok(!is_repeat || is_open)
    }

    #[inline]
    fn check_epoch(&self, id: ProducerId, epoch: ProducerEpoch) -> Result<Option<&Producer>, ProducerError> {
        let producer = self.producers.get(&id.get());
        match producer.and_then(|it| ProducerEpoch::from_wire(it.epoch)) {
            Some(current) if epoch < current => Err(ProducerError::Fenced { id, epoch, current }),
            _ => Ok(producer),
        }
    }

    #[inline]
    fn check_transactional(&self, header: &BatchHeader) -> Result<(), ProducerError> {
        match header.producer_id().filter(|_| !header.attributes.is_transactional()) {
            Some(id) if self.open.first_offset_of(id.get()).is_some() => Err(ProducerError::NotTransactional { id }),
            _ => Ok(()),
        }
    }

    fn check_sequence(&self, header: &BatchHeader) -> Result<Option<DuplicateBatch>, ProducerError> {
        let (Some(id), Some(epoch)) = (header.producer_id(), header.producer_epoch()) else {
            return Ok(None);
        };
        let Some(producer) = self.check_epoch(id, epoch)? else {
            return Ok(None);
        };
        // Markers have no sequence numbers.
        let Some(first) = header.base_sequence().filter(|_| !header.attributes.is_control()) else {
            return Ok(None);
        };
        if epoch.get() > producer.epoch {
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
    /// validated, because a replay must accept the log as it is. Returns the transaction that the batch aborts.
    #[inline]
    pub fn note(&mut self, header: &BatchHeader, marker: Option<(ControlType, i32)>) -> Option<TransactionIndexEntry> {
        self.note_producer(header.producer_id()?, header.producer_epoch()?, header, marker);
        match header.attributes.is_transactional() {
            true => self.note_transactional(header, marker),
            false => None,
        }
    }

    fn note_transactional(
        &mut self,
        header: &BatchHeader,
        marker: Option<(ControlType, i32)>,
    ) -> Option<TransactionIndexEntry> {
        let before = self.open.first_unstable();
        let aborted = self.open.note(header, marker);
        if let Some(unstable) = before.filter(|_| marker.is_some() && self.open.first_unstable() != before) {
            self.recent_markers.push(unstable, header.next_offset());
        }
        aborted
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
        });
        if epoch.get() != producer.epoch {
            producer.epoch = epoch.get();
            producer.batches.clear();
        }
        producer.last_timestamp = header.max_timestamp;
        if header.attributes.is_control() {
            if let Some((_, coordinator_epoch)) = marker {
                producer.coordinator_epoch = coordinator_epoch;
            }
            return;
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
        self.open.first_unstable()
    }

    /// The epoch and first offset of the producer's open transaction.
    #[must_use]
    pub fn open_transaction(&self, id: ProducerId) -> Option<(ProducerEpoch, Offset)> {
        let first_offset = self.open.first_offset_of(id.get())?;
        Some((
            ProducerEpoch::from_wire(self.producers.get(&id.get())?.epoch)?,
            first_offset,
        ))
    }

    /// Whether one of the producers has an open transaction or has had a marker from a coordinator.
    pub(crate) fn has_transactions(&self) -> bool {
        self.open.first_unstable().is_some() || self.producers.values().any(|it| it.coordinator_epoch >= 0)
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
                transaction_start_offset: self.open.first_offset_of(*id),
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
        self.producers.retain(|id, producer| {
            self.open.first_offset_of(*id).is_some()
                || now.millis().saturating_sub(producer.last_timestamp) < expiration_ms
        });
    }
}

#[cfg(test)]
mod tests;
