//! A replica's part in transactions: the last stable offset, the verification of batches, and markers.

use model::record_batch::BatchHeader;
use model::{ErrorCode, Offset, Timestamp};
use storage::{AppendError, Appended, Disk, Origin, ProducerError};

use super::{Effect, Produced, Replica, Role};
use crate::transactions::{Marker, MarkerCondition, VerificationGuard};
use crate::waiters::WaiterId;

/// How a transactional batch relates to the log.
#[derive(PartialEq, Eq)]
enum Place {
    Duplicate,
    Continues,
    Opens,
    /// It must wait for the marker of the producer's transaction of an earlier epoch.
    Early,
}

impl<D: Disk> Replica<D> {
    /// The offset below which every transaction has a committed marker. It lies between the log start offset and the high
    /// watermark. Like the high watermark, it can be behind that of an earlier leader until [`Replica::latest_offset`]
    /// succeeds.
    #[must_use]
    pub fn last_stable_offset(&self) -> Offset {
        self.log.last_stable_offset(self.high_watermark)
    }

    /// Like [`Replica::wait_for_more`], for the last stable offset.
    pub fn wait_for_stable(&mut self, seen: Offset, effects: &mut Vec<Effect>) -> Option<WaiterId> {
        if self.last_stable_offset() > seen || self.offline {
            return None;
        }
        let waiter = self.stable_consumers.add(seen.plus(1), &mut self.numbers);
        self.want_sync(effects);
        Some(waiter)
    }

    /// Call this before the coordinator is asked about a transactional batch. Returns `None` if the batch needs no
    /// verification, because it continues an open transaction or repeats a batch in the log.
    ///
    /// A coordinator's own batch repeats none, so its `header` must be passed without a sequence, here and to
    /// [`Replica::check_verified`].
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER if this replica does not lead. INVALID_PRODUCER_EPOCH if the producer is fenced.
    pub fn begin_verification(&self, header: &BatchHeader) -> Result<Option<VerificationGuard>, ErrorCode> {
        let guard = VerificationGuard {
            epoch: (self.state.leader_epoch, self.leader()?.epoch_start()),
            log_end: self.log.log_end_offset(),
        };
        Ok(matches!(self.place(header)?, Place::Opens | Place::Early).then_some(guard))
    }

    /// Call this under the same lock as the append of a transactional batch.
    ///
    /// # Errors
    /// CONCURRENT_TRANSACTIONS if the batch must be verified again: its producer has had a marker since it was, or a
    /// transaction of an earlier epoch is still open. NOT_LEADER_OR_FOLLOWER if the leader epoch has changed. Otherwise as
    /// [`Replica::begin_verification`].
    pub fn check_verified(&self, header: &BatchHeader, guard: Option<VerificationGuard>) -> Result<(), ErrorCode> {
        let leader = self.leader()?;
        let has_marker = |guard| {
            header
                .producer_id()
                .is_none_or(|id| leader.markers.has_since(id, guard))
        };
        match (self.place(header)?, guard) {
            (Place::Duplicate, _) | (Place::Continues, None) => Ok(()),
            (_, Some(guard)) if guard.epoch != (self.state.leader_epoch, leader.epoch_start()) => {
                Err(ErrorCode::NotLeaderOrFollower)
            }
            (Place::Opens | Place::Continues, Some(guard)) if !has_marker(guard) => Ok(()),
            _ => Err(ErrorCode::ConcurrentTransactions),
        }
    }

    /// Appends a marker, unless it repeats an earlier one or its [`MarkerCondition::OpenSince`] no longer holds. The waiter
    /// is reached when the marker, or whatever has made it unnecessary, is committed. There is none if that already is.
    ///
    /// # Errors
    /// FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH if the marker was decided for another leader epoch.
    /// INVALID_PRODUCER_EPOCH if it is late, and TRANSACTION_COORDINATOR_FENCED if its coordinator has a successor.
    /// Otherwise as for any append.
    pub fn append_marker(
        &mut self,
        marker: &Marker,
        now: Timestamp,
        effects: &mut Vec<Effect>,
    ) -> Result<(Option<Appended>, Option<WaiterId>), ErrorCode> {
        if let Some(end) = self.settled_at(marker)? {
            let waiter = (end > self.high_watermark).then(|| self.producers.add(end, &mut self.numbers));
            self.want_sync(effects);
            return Ok((None, waiter));
        }
        let batch = marker.to_batch(now).map_err(|it| AppendError::from(it).error_code())?;
        let produced = Produced {
            batch: batch[..].into(),
            wait: true,
        };
        let outcome = self.append_all(&[produced], Origin::Coordinator, now, effects)?.pop();
        let outcome = outcome.expect("each batch has an outcome");
        let (appended, waiter) = outcome.map_err(|error| error.error_code())?;
        if let Role::Leader(leader) = &mut self.role {
            leader.markers.note(marker, appended.last_offset.plus(1));
        }
        Ok((Some(appended), waiter))
    }

    /// If the marker need not be written, returns the offset below which the log shows why.
    fn settled_at(&self, marker: &Marker) -> Result<Option<Offset>, ErrorCode> {
        if let MarkerCondition::Decided { leader_epoch, .. } = marker.condition {
            self.state.check_leader_epoch(Some(leader_epoch))?;
        }
        let leader = self.leader()?;
        if self.offline {
            return Err(ErrorCode::KafkaStorageError);
        }
        if let Some(end) = leader.markers.repeated(marker) {
            return Ok(Some(end));
        }
        let (producers, id) = (self.log.producers(), marker.producer_id);
        let is_needed = match marker.condition {
            MarkerCondition::OpenSince(first) if producers.open_transaction(id).is_none_or(|it| it.1 != first) => false,
            _ => producers
                .check_marker(id, marker.producer_epoch, marker.coordinator_epoch, marker.raises_epoch)
                .map_err(|error| AppendError::from(error).error_code())?,
        };
        Ok((!is_needed).then(|| self.log.log_end_offset()))
    }

    fn place(&self, header: &BatchHeader) -> Result<Place, ErrorCode> {
        match self.log.check_sequence(header) {
            Ok(Some(_)) => return Ok(Place::Duplicate),
            Err(ProducerError::Fenced { .. }) => return Err(ErrorCode::InvalidProducerEpoch),
            // The append judges the sequence. The batch before this one may still wait for its own verification.
            Ok(None) | Err(_) => {}
        }
        match header
            .producer_id()
            .and_then(|id| self.log.producers().open_transaction(id))
        {
            None => Ok(Place::Opens),
            Some((epoch, _)) if Some(epoch) == header.producer_epoch() => Ok(Place::Continues),
            Some(_) => Ok(Place::Early),
        }
    }
}
