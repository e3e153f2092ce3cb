//! A partition whose topic is being restored. It refuses clients, and its leader fills it from the archive.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::{Arrival, ErrorCode, LeaderEpoch, Offset, Timestamp};
use replication::{Effect, Replica, WaiterId};

use super::{Committed, Partition, State};
use crate::partitions::LogDisk;

impl Partition {
    pub(crate) fn is_restoring(&self) -> bool {
        self.is_restoring.load(Ordering::Acquire)
    }

    pub(crate) fn set_restoring(&self, is_restoring: bool) {
        self.is_restoring.store(is_restoring, Ordering::Release);
    }

    /// See [`Replica::append_restored`].
    pub(crate) fn append_restored(
        self: &Arc<Self>,
        batches: &[u8],
        arrivals: &[Arrival],
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<(), ErrorCode> {
        self.check_files_if_due();
        if !self.accepts_records() {
            return Err(ErrorCode::KafkaStorageError);
        }
        self.drive(|replica, effects| replica.append_restored((batches, arrivals), epoch, now, effects))?;
        self.appended_bytes.fetch_add(batches.len() as u64, Ordering::AcqRel);
        Ok(())
    }

    /// See [`Replica::wait_for_log`].
    pub(crate) fn wait_for_log(self: &Arc<Self>, epoch: LeaderEpoch) -> Result<Option<Committed>, ErrorCode> {
        self.wait_after(|replica, effects| replica.wait_for_log(epoch, effects))
    }

    /// Unlike DeleteRecords, it also trims a compacted topic.
    pub(crate) fn trim_restored(self: &Arc<Self>, start: Offset) -> Result<Option<Committed>, ErrorCode> {
        self.wait_after(|replica, effects| replica.delete_records_before(start, effects))
    }

    fn wait_after(
        self: &Arc<Self>,
        act: impl FnOnce(&mut Replica<LogDisk>, &mut Vec<Effect>) -> Result<Option<WaiterId>, ErrorCode>,
    ) -> Result<Option<Committed>, ErrorCode> {
        let mut state = self.lock();
        let State { replica, effects, .. } = &mut *state;
        let committed = act(replica, effects)?.map(|waiter| state.await_result(waiter));
        self.carry_out(state);
        Ok(committed)
    }
}
