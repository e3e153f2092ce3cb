//! What a replica decides for the controller's elections and for the log cleaner.

use metadata::LogSummary;
use model::{LeaderEpoch, Timestamp};
use storage::compaction::{Backlog, Cleaning, CleaningLimits};
use storage::{Disk, Durability};

use super::Replica;

impl<D: Disk> Replica<D> {
    /// Describes the log for an election. Returns `None` if the replica is offline.
    ///
    /// Corrupt records count, because a leader can repair them and a follower would discard all records after them.
    /// Records whose epochs are gone too cannot be repaired.
    #[must_use]
    pub fn summary(&self, in_sync_epoch: Option<LeaderEpoch>) -> Option<LogSummary> {
        let end = self.epochs_lost_from().unwrap_or(self.log.log_end_offset());
        let epochs = self.log.reader().exact_epochs(end, LogSummary::EPOCHS_MAX);
        (!self.offline && !self.log.is_offline()).then(|| LogSummary {
            end,
            high_watermark: self.high_watermark.min(end),
            in_sync_epoch,
            epochs: epochs.iter().map(|it| (it.epoch, it.start_offset)).collect(),
            is_durable: self.log.options().durability == Durability::Fsync && !self.log.has_lost_files(),
            is_corrupt: !self.log.damage().is_empty(),
        })
    }

    /// Starts a round of compaction. It keeps all tombstones while a replica is out of sync and may still need them.
    #[must_use]
    pub fn begin_cleaning(&self, backlog: &Backlog, limits: CleaningLimits, now: Timestamp) -> Cleaning<D> {
        let mut cleaning = self.log.begin_cleaning(backlog, limits, now);
        if self.state.in_sync.len() < self.state.replicas.len() {
            cleaning.keep_tombstones();
        }
        cleaning
    }
}
