//! Lets a fetch wait for new records in its partitions.
//!
//! The wait is created before the partitions are read. Records that arrive between the read and the wait are detected
//! by comparing high watermarks, or last stable offsets for a `read_committed` fetch.

use std::sync::Arc;

use model::{LeaderEpoch, Offset};
use replication::WaiterId;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::{Isolation, Partition};

/// The state of one partition when the wait was created.
struct Seen {
    partition: Arc<Partition>,
    /// The end of the readable records.
    end: Offset,
    leader_epoch: LeaderEpoch,
    appended_bytes: u64,
    /// The partition had records beyond that end. They are not included in the count of bytes appended later.
    uncommitted: bool,
    waiter: Option<WaiterId>,
}

/// Waits on all partitions of a fetch. Dropping it unregisters it from all of them.
pub(crate) struct FetchWait {
    seen: Vec<Seen>,
    isolation: Isolation,
    grown: Arc<Notify>,
}

impl FetchWait {
    pub(crate) fn new<'a>(partitions: impl Iterator<Item = &'a Arc<Partition>>, isolation: Isolation) -> Self {
        let seen = partitions.map(|partition| {
            let ends = partition.ends();
            let end = isolation.end(ends);
            Seen {
                partition: partition.clone(),
                end,
                leader_epoch: partition.assignment().leader_epoch,
                appended_bytes: partition.appended_bytes(),
                uncommitted: end < ends.high_watermark || partition.has_uncommitted(),
                waiter: None,
            }
        });
        FetchWait {
            seen: seen.collect(),
            isolation,
            grown: Arc::new(Notify::new()),
        }
    }

    /// Returns when about `bytes` more may be readable, a partition fails or changes its leader, or the deadline passes.
    pub(crate) async fn until_grown(mut self, bytes: usize, deadline: Instant) {
        loop {
            let grown = self.grown.clone();
            let notified = grown.notified();
            if (self.register() && self.has_grown_by(bytes)) || self.has_new_epoch() {
                return;
            }
            if timeout_at(deadline, notified).await.is_err() {
                return;
            }
        }
    }

    /// Registers with every partition at its current end. Returns true if any partition has advanced since
    /// the read.
    fn register(&mut self) -> bool {
        let mut moved = false;
        for seen in &mut self.seen {
            if let Some(waiter) = seen.waiter.take() {
                seen.partition.forget(waiter);
            }
            let end = self.isolation.end(seen.partition.ends());
            seen.waiter = seen.partition.wait_for_more(end, self.isolation, &self.grown);
            moved |= end > seen.end || seen.waiter.is_none();
        }
        moved
    }

    fn has_new_epoch(&self) -> bool {
        self.seen
            .iter()
            .any(|seen| seen.partition.assignment().leader_epoch != seen.leader_epoch)
    }

    /// Counts appended bytes, synced or not. A read that happens too early finds fewer bytes and waits again. Records
    /// that were already appended but uncommitted are not counted, so they always trigger a read.
    fn has_grown_by(&self, bytes: usize) -> bool {
        let grown = |seen: &Seen| seen.partition.appended_bytes().saturating_sub(seen.appended_bytes);
        let total: u64 = self.seen.iter().map(grown).sum();
        total >= bytes as u64
            || self
                .seen
                .iter()
                .any(|seen| seen.uncommitted || seen.partition.is_offline())
    }
}

impl Drop for FetchWait {
    fn drop(&mut self) {
        for seen in &mut self.seen {
            if let Some(waiter) = seen.waiter.take() {
                seen.partition.forget(waiter);
            }
        }
    }
}
