//! A partition's part in replication: it serves followers as a leader, and applies fetched records as a follower.

use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use model::{BrokerId, ErrorCode, Monotonic, Offset, Timestamp};
use replication::{FetchPosition, Fetched, FollowError, FollowerIdentity, FollowerStatus, ReadStart, SessionRead};
use storage::Wait;
use tracing::{info, warn};

use super::{Committed, Partition, State, Waiting};
use crate::partitions::PartitionQueue;

/// A follower's fetch session that wants to know when the partition changes.
#[derive(Clone)]
pub(crate) struct Watcher {
    pub(crate) changed: Weak<PartitionQueue>,
    /// Consumers read from the follower, so a new high watermark must reach it at once.
    pub(crate) serves_consumers: bool,
}

/// A follower's fetch, as far as it is the same for all its partitions.
pub(crate) struct FollowerFetch {
    pub(crate) follower: FollowerIdentity,
    pub(crate) watcher: Watcher,
    pub(crate) now: Monotonic,
    pub(crate) wait: Wait,
}

impl Partition {
    /// Returns the answer to a follower and whether more records follow, or `None` if the read would have to wait for
    /// the disk. A throttled follower gets no records.
    pub(crate) fn serve_follower(
        self: &Arc<Self>,
        fetch: &FollowerFetch,
        read: &SessionRead,
        is_throttled: bool,
    ) -> Option<(Fetched, bool)> {
        let mut state = self.lock();
        let State {
            replica,
            effects,
            watchers,
            ..
        } = &mut *state;
        let accepted = replica.on_follower_fetch(fetch.follower, read, fetch.now, effects);
        let leader_epoch = replica.state().leader_epoch;
        if accepted.is_ok() && !watchers.iter().any(|it| it.changed.ptr_eq(&fetch.watcher.changed)) {
            watchers.retain(|it| it.changed.strong_count() > 0);
            watchers.push(fetch.watcher.clone());
        }
        self.carry_out(state);
        let accepted = match accepted {
            Ok(accepted) if is_throttled => return Some(accepted.without_records(read)),
            Ok(accepted) => accepted,
            Err(answer) => return Some((answer, false)),
        };
        let start = ReadStart {
            partition: self.key(),
            leader_epoch,
            offset: read.position.offset,
        };
        // All partitions share this lock, so an empty read does not take it.
        let take_shared = || self.queues.shared_reads().take(start, read.bytes_max, fetch.now);
        if let Some(records) = accepted.has_records(read).then(take_shared).flatten() {
            return accepted.with_records(&self.current_log.load().reader, read, records, fetch.wait);
        }
        let answer = accepted.read(&self.current_log.load().reader, read, fetch.wait)?;
        // The read took no lock. In a later epoch, this replica may have replaced the records.
        let assignment = self.assignment.load();
        if let Err(code) = assignment.check_leader_epoch(Some(leader_epoch)) {
            return Some((Fetched::Refused(code), false));
        }
        if let Fetched::Records { records, .. } = &answer.0
            && !records.is_empty()
            && assignment.in_sync.contains(&fetch.follower.id)
        {
            let others = assignment.in_sync.len().saturating_sub(2);
            self.queues.shared_reads().offer(start, records, others, fetch.now);
        }
        Some(answer)
    }

    /// Returns the followers, or none if this broker does not lead.
    pub(crate) fn followers(&self) -> Vec<FollowerStatus> {
        self.lock().replica.followers().collect()
    }

    /// Checks for lagging followers, and drops the waiters of requests that have timed out.
    pub(crate) fn tick(self: &Arc<Self>, lag_max: Duration, now: Monotonic) {
        let mut state = self.lock();
        let State {
            replica,
            effects,
            waiting,
            ..
        } = &mut *state;
        let abandoned = waiting.extract_if(.., |_, it| matches!(it, Waiting::Result(sender) if sender.is_closed()));
        abandoned.for_each(|(waiter, _)| replica.forget(waiter));
        replica.on_tick(lag_max, now, effects);
        self.carry_out(state);
    }

    /// Returns the position to fetch from `leader`, or `None` if this replica cannot fetch from it now.
    pub(crate) fn fetch_position(&self, leader: BrokerId) -> Option<FetchPosition> {
        // On an idle partition, a fetch would take a replica with a full disk back into the in-sync replicas.
        let may_fetch = (self.is_in_sync() && !self.is_unlinked()) || self.accepts_records();
        may_fetch.then(|| self.lock().replica.fetch_position(leader))?
    }

    /// Applies the leader's answer. Blocks on the disk. Returns a receiver if a sync must end before the next fetch.
    /// `lower_checkpoints` is dropped before the partition is unlocked.
    pub(crate) fn apply_fetched(
        self: &Arc<Self>,
        asked: FetchPosition,
        fetched: &Fetched,
        now: Timestamp,
        mut lower_checkpoints: impl FnMut(Offset) -> io::Result<()>,
    ) -> Result<Option<Committed>, FollowError> {
        // A truncation rewrites small files. If that fails halfway, the log stays offline until a restart.
        let truncates = matches!(fetched, Fetched::Diverged(_) | Fetched::OutOfRange { .. });
        if (fetched.size_bytes() > 0 || truncates) && !self.has_room(self.internal) {
            return Err(FollowError::DiskFull);
        }
        // Without its files it fetches no more, so the leader never counts these records as copied.
        if fetched.size_bytes() > 0 {
            self.check_files_if_due();
        }

        let mut state = self.lock();
        let State { replica, effects, .. } = &mut *state;
        let (old_end, committed) = (replica.log().log_end_offset(), replica.high_watermark());
        let applied = replica.on_fetched(asked, fetched, now, &mut lower_checkpoints, effects);
        let offset = replica.log().log_end_offset();
        let saved_from = replica.take_saved_from();
        self.high_watermark.fetch_min(offset.get(), Ordering::AcqRel);
        drop(lower_checkpoints);
        let synced = applied.map(|waiter| waiter.map(|waiter| state.await_result(waiter)));
        self.appended_bytes
            .fetch_add(fetched.size_bytes() as u64, Ordering::AcqRel);
        self.carry_out(state);

        let (topic, partition) = (&self.topic, self.index);
        match saved_from {
            Some(offset) if offset < committed => {
                warn!(%topic, %partition, %offset, %committed, "truncated committed records that the new leader lacks; a copy is in the partition's *.truncated files");
            }
            Some(offset) => {
                warn!(%topic, %partition, %offset, "truncated records that the new leader lacks and that may have been committed; a copy is in the partition's *.truncated files");
            }
            None => {}
        }

        if offset < old_end {
            if offset < saved_from.unwrap_or(committed) || matches!(fetched, Fetched::Records { .. }) {
                warn!(%topic, %partition, %offset, %old_end, "the leader's compacted log cannot confirm this replica's records; copying the log again from this offset");
            } else {
                info!(%topic, %partition, %offset, %old_end, "truncated the log to match the leader's epochs");
            }
            self.cleaning_state().cleaned_to = None;
        }
        synced
    }

    /// Returns how many committed records this follower lacks.
    pub(crate) fn lag(&self) -> i64 {
        self.lock().replica.lag()
    }

    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER unless every in-sync follower has fetched within `period`. One that has is not the leader.
    pub(crate) fn check_followed(&self, period: Duration, now: Monotonic) -> Result<(), ErrorCode> {
        let follows = |it: &FollowerStatus| it.last_fetch.is_some_and(|(_, at)| now.since(at) <= period);
        match self.followers().iter().filter(|it| it.is_in_sync).all(follows) {
            true => Ok(()),
            false => Err(ErrorCode::NotLeaderOrFollower),
        }
    }
}
