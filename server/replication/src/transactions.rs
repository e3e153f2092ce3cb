//! What a leader needs to keep late requests out of a producer's next transaction (KIP-890).
//!
//! - A batch may open a transaction only if the coordinator has confirmed it, and no marker has come since the question.
//! - Under the older protocol all transactions of a producer have the same epoch, so a delayed marker looks like the next
//!   one. The leader therefore remembers the last decision, and takes markers only for its own leader epoch.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::record_batch::{BatchBuilder, BatchError, BatchOptions, BatchProducer, ControlType};
use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use storage::ProducerStates;

/// The version of a marker's value, which the coordinator epoch follows.
const MARKER_VERSION: [u8; 2] = [0, 0];

/// The end of a transaction in one partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Marker {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub commits: bool,
    pub coordinator_epoch: i32,
    /// Transactions V2: the marker's epoch is above that of the transaction that it ends.
    pub raises_epoch: bool,
    pub condition: MarkerCondition,
}

/// What must hold, besides the epochs, for a marker to be written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MarkerCondition {
    None,
    /// From a Millstream coordinator. `decision` is the offset of its decision in its own log, so it grows with each
    /// transaction of a producer.
    Decided {
        leader_epoch: LeaderEpoch,
        decision: Offset,
    },
    /// Only if the producer's open transaction still starts here.
    OpenSince(Offset),
}

impl Marker {
    pub(crate) fn to_batch(self, now: Timestamp) -> Result<Bytes, BatchError> {
        let mut builder = BatchBuilder::new(BatchOptions {
            producer: Some(BatchProducer {
                id: self.producer_id,
                epoch: self.producer_epoch,
                base_sequence: None,
            }),
            transactional: true,
            control: true,
            ..BatchOptions::default()
        });
        let control = match self.commits {
            true => ControlType::Commit,
            false => ControlType::Abort,
        };
        let value = [&MARKER_VERSION[..], &self.coordinator_epoch.to_be_bytes()].concat();
        builder.append_control(control, now, &value)?;
        builder.build()
    }

    /// Orders the decisions for one producer.
    fn decision(&self) -> Option<(i32, Offset)> {
        match self.condition {
            MarkerCondition::Decided { decision, .. } => Some((self.coordinator_epoch, decision)),
            MarkerCondition::None | MarkerCondition::OpenSince(_) => None,
        }
    }
}

/// The state of a leader's log before it asks the coordinator about a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct VerificationGuard {
    /// The leader epoch and its start. A leader that truncates a torn tail starts its epoch again.
    pub(crate) epoch: (LeaderEpoch, Offset),
    pub(crate) log_end: Offset,
}

/// The last marker that this leader has written for each producer of its log.
#[derive(Debug, Default)]
pub(crate) struct WrittenMarkers {
    last: BTreeMap<ProducerId, WrittenMarker>,
    /// The end of the last marker whose producer has expired.
    forgotten_to: Offset,
}

#[derive(Clone, Copy, Debug, Default)]
struct WrittenMarker {
    end: Offset,
    /// The end of the last marker that did not raise the epoch. The others fence the late batches of their transaction.
    same_epoch_end: Offset,
    decision: Option<(i32, Offset)>,
}

impl WrittenMarkers {
    /// Records a marker that was written before `end`.
    pub(crate) fn note(&mut self, marker: &Marker, end: Offset) {
        let last = self.last.entry(marker.producer_id).or_default();
        last.end = end;
        if !marker.raises_epoch {
            last.same_epoch_end = end;
        }
        last.decision = last.decision.max(marker.decision());
    }

    /// If this decision or a later one has been written, returns the end of the producer's last marker.
    pub(crate) fn repeated(&self, marker: &Marker) -> Option<Offset> {
        let last = self.last.get(&marker.producer_id)?;
        (marker.decision()? <= last.decision?).then_some(last.end)
    }

    /// Whether the producer may have had a marker since the guard was taken that has ended the verified transaction.
    pub(crate) fn has_since(&self, producer: ProducerId, guard: VerificationGuard) -> bool {
        self.last
            .get(&producer)
            .map_or(self.forgotten_to, |it| it.same_epoch_end)
            > guard.log_end
    }

    /// Keeps no more markers than the log has producers.
    pub(crate) fn forget_expired(&mut self, producers: &ProducerStates) {
        if self.last.len() > producers.len() {
            for (_, marker) in self.last.extract_if(.., |id, _| !producers.contains(*id)) {
                self.forgotten_to = self.forgotten_to.max(marker.end);
            }
        }
    }
}
