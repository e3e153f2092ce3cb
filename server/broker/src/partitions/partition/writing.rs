//! The changes that only a leader makes to a partition: appends, transaction markers and DeleteRecords.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::record_batch::BatchHeader;
use model::{ErrorCode, Monotonic, Offset, ProducerId, Timestamp};
use replication::{Marker, Produced, ProducerHistory, Replica, VerificationGuard};
use storage::{AppendError, Appended, IncomingBatch, Origin};

use super::{Committed, Partition, State};
use crate::errors::Refusal;
use crate::partitions::LogDisk;

impl Partition {
    /// Appends one batch. With `wait_for_all`, also returns a receiver that resolves on commit, unless the batch is
    /// already committed.
    pub(crate) fn append(
        self: &Arc<Self>,
        batch: &[u8],
        origin: Origin,
        now: Timestamp,
        wait_for_all: bool,
    ) -> Result<(Appended, Option<Committed>), Refusal> {
        if wait_for_all {
            self.check_in_sync_replicas()?;
        }
        let produced = Produced {
            batch: batch.into(),
            wait: wait_for_all,
        };
        let mut outcomes = self.append_all(&[produced], None, origin, now);
        outcomes.pop().expect("each batch has an outcome")
    }

    /// Like [`Partition::append`] for several batches, which are written together if possible. The caller must call
    /// [`Partition::check_in_sync_replicas`] for batches that wait for their commit. With `expected_end`, nothing is
    /// written unless the log ends at that offset.
    pub(crate) fn append_all(
        self: &Arc<Self>,
        produced: &[Produced<'_>],
        expected_end: Option<Offset>,
        origin: Origin,
        now: Timestamp,
    ) -> Vec<Result<(Appended, Option<Committed>), Refusal>> {
        self.append_if(produced, origin, now, |replica| check_end(replica, expected_end))
    }

    /// As [`Replica::begin_verification`].
    pub(crate) fn begin_verification(&self, header: &BatchHeader) -> Result<Option<VerificationGuard>, ErrorCode> {
        self.lock().replica.begin_verification(header)
    }

    /// Like [`Partition::append_all`] for one transactional batch, with the guard of its verification.
    pub(crate) fn append_transactional(
        self: &Arc<Self>,
        produced: Produced<'_>,
        guard: Option<VerificationGuard>,
        expected_end: Option<Offset>,
        origin: Origin,
        now: Timestamp,
    ) -> Result<(Appended, Option<Committed>), Refusal> {
        let header = match produced.batch {
            IncomingBatch::Raw(batch) => BatchHeader::parse(batch).map_err(AppendError::from)?,
            IncomingBatch::Validated(batch) => batch.header(),
        };
        // All transactional batches of a coordinator have sequence 0, so each would look like a repeat of the one before.
        let base_sequence = if origin == Origin::Client {
            header.base_sequence
        } else {
            -1
        };
        let header = BatchHeader {
            base_sequence,
            ..header
        };
        let check = |replica: &Replica<LogDisk>| {
            replica.check_verified(&header, guard)?;
            // A retry finds the log longer by its own first attempt.
            check_end(
                replica,
                expected_end.filter(|_| !matches!(replica.log().check_sequence(&header), Ok(Some(_)))),
            )
        };
        let mut outcomes = self.append_if(&[produced], origin, now, check);
        outcomes.pop().expect("each batch has an outcome")
    }

    /// As [`Replica::append_marker`]. Also checks `min.insync.replicas`.
    pub(crate) fn append_marker(
        self: &Arc<Self>,
        marker: &Marker,
        now: Timestamp,
    ) -> Result<(Option<Appended>, Option<Committed>), Refusal> {
        if self.is_leader() {
            self.check_in_sync_replicas()?;
        }
        self.check_writable(Origin::Coordinator)?;
        let mut state = self.lock();
        let State { replica, effects, .. } = &mut *state;
        let (appended, waiter) = replica.append_marker(marker, now, effects)?;
        let committed = waiter.map(|waiter| state.await_result(waiter));
        let size_bytes = appended.map_or(0, |it| it.size_bytes as u64);
        self.appended_bytes.fetch_add(size_bytes, Ordering::AcqRel);
        self.carry_out(state);
        Ok((appended, committed))
    }

    fn check_writable(&self, origin: Origin) -> Result<(), Refusal> {
        self.check_files_if_due();
        if self.is_unlinked() {
            return Err(Refusal::new(
                ErrorCode::KafkaStorageError,
                "the partition's files were deleted",
            ));
        }
        match self.is_writable() && self.has_room(origin != Origin::Client) {
            true => Ok(()),
            false => Err(ErrorCode::KafkaStorageError.into()),
        }
    }

    /// Appends the batches if `check` passes under the same lock.
    fn append_if(
        self: &Arc<Self>,
        produced: &[Produced<'_>],
        origin: Origin,
        now: Timestamp,
        check: impl FnOnce(&Replica<LogDisk>) -> Result<(), ErrorCode>,
    ) -> Vec<Result<(Appended, Option<Committed>), Refusal>> {
        let refuse_all = |refusal: Refusal| produced.iter().map(|_| Err(refusal.clone())).collect();
        if let Err(refusal) = self.check_writable(origin) {
            return refuse_all(refusal);
        }
        let mut state = self.lock();
        let State { replica, effects, .. } = &mut *state;
        if let Err(code) = check(replica) {
            return refuse_all(code.into());
        }
        let outcomes = match replica.append_all(produced, origin, now, effects) {
            Ok(outcomes) => outcomes,
            Err(code) => return refuse_all(code.into()),
        };
        let (mut size, mut new_records, mut new_bytes) = (0, 0, 0);
        let outcomes = outcomes.into_iter().map(|outcome| {
            let (appended, waiter) = outcome?;
            size += appended.size_bytes as u64;
            if !appended.is_duplicate {
                new_records += appended.last_offset.get().abs_diff(appended.first_offset.get()) + 1;
                new_bytes += appended.size_bytes as u64;
            }
            Ok((appended, waiter.map(|waiter| state.await_result(waiter))))
        });
        let outcomes = outcomes.collect();
        self.appended_bytes.fetch_add(size, Ordering::AcqRel);
        self.traffic.count_written(new_records, new_bytes);
        self.carry_out(state);
        outcomes
    }

    /// Whether the batch repeats one that an idempotent producer has appended. The log does not append it again.
    pub(crate) fn has_batch(&self, batch: &[u8]) -> bool {
        let state = self.lock();
        let producers = state.replica.log().producers();
        BatchHeader::parse(batch).is_ok_and(|header| matches!(producers.check(&header), Ok(Some(_))))
    }

    /// As [`replication::Replica::producer_history`].
    pub(crate) fn producer_history(&self, producer: ProducerId, now: Monotonic) -> ProducerHistory {
        self.lock().replica.producer_history(producer, now)
    }

    /// # Errors
    /// NOT_ENOUGH_REPLICAS if fewer than `min.insync.replicas` replicas are in sync.
    pub(crate) fn check_in_sync_replicas(&self) -> Result<(), Refusal> {
        match self.assignment.load().has_enough_in_sync() {
            true => Ok(()),
            false => Err(ErrorCode::NotEnoughReplicas.into()),
        }
    }

    /// Makes all records below `offset` unreadable. `None` means the high watermark. Returns a receiver if followers
    /// have yet to do the same.
    pub(crate) fn delete_records_before(
        self: &Arc<Self>,
        offset: Option<Offset>,
    ) -> Result<Option<Committed>, Refusal> {
        let mut state = self.lock();
        let State { replica, effects, .. } = &mut *state;
        // A new leader's high watermark may be too low to judge the offset. Admin clients retry on this code.
        let offset = match (offset, replica.latest_offset()) {
            (Some(offset), _) if offset <= replica.high_watermark() => offset,
            (offset, Ok(latest)) => offset.unwrap_or(latest),
            (_, Err(_)) => return Err(ErrorCode::LeaderNotAvailable.into()),
        };
        let waiter = replica.delete_records_before(offset, effects)?;
        let deleted = waiter.map(|waiter| state.await_result(waiter));
        self.carry_out(state);
        Ok(deleted)
    }
}

fn check_end(replica: &Replica<LogDisk>, expected: Option<Offset>) -> Result<(), ErrorCode> {
    match expected.is_some_and(|end| replica.is_leader() && end != replica.log().log_end_offset()) {
        true => Err(client::conditional::CONFLICT),
        false => Ok(()),
    }
}
