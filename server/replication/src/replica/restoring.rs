//! A leader fills its log from a backup. The followers copy those batches like any others.

use model::{Arrival, ErrorCode, LeaderEpoch, Timestamp};
use storage::Disk;

use super::{Effect, Replica};
use crate::waiters::WaiterId;

impl<D: Disk> Replica<D> {
    /// Appends batches that have their offsets and the leader epoch `epoch` already.
    ///
    /// # Errors
    /// If this replica does not lead in that epoch, or as for any append.
    pub fn append_restored(
        &mut self,
        (batches, arrivals): (&[u8], &[Arrival]),
        epoch: LeaderEpoch,
        now: Timestamp,
        effects: &mut Vec<Effect>,
    ) -> Result<(), ErrorCode> {
        self.check_restores(epoch)?;
        let appended = self.log.append_as_follower(batches, arrivals, now);
        appended.map_err(|error| error.error_code())?;

        self.wake_followers(effects);
        self.advance(effects);
        self.want_sync(effects);
        Ok(())
    }

    /// Registers a waiter for the commit of the whole log, unless it is committed.
    ///
    /// # Errors
    /// If this replica does not lead in `epoch`, or is offline.
    pub fn wait_for_log(
        &mut self,
        epoch: LeaderEpoch,
        effects: &mut Vec<Effect>,
    ) -> Result<Option<WaiterId>, ErrorCode> {
        self.check_restores(epoch)?;
        let end = self.log.log_end_offset();
        let waiter = (end > self.high_watermark).then(|| self.producers.add(end, &mut self.numbers));

        self.want_sync(effects);
        Ok(waiter)
    }

    fn check_restores(&self, epoch: LeaderEpoch) -> Result<(), ErrorCode> {
        self.state.check_leader_epoch(Some(epoch))?;
        self.leader()?;
        if self.offline {
            return Err(ErrorCode::KafkaStorageError);
        }
        Ok(())
    }
}
