//! Corruption that a crash left above the recorded high watermark, with valid batches after it.
//!
//! Either the disk wrote unsynced pages out of order, or acknowledged records have rotted. Recovery cannot tell which
//! and keeps everything. The other replicas settle the question:
//! - A follower truncates once its leader has answered a fetch. It left the in-sync replicas with its crash, and its leader has
//!   all committed records. A leader that the metadata only names may have died in the same crash.
//!   After a clean restart it may still be an eligible leader replica, and must withdraw first.
//! - A leader admits no follower until the range is repaired, or until all followers have shown that they lack it too.
//!   A commit that needs two replicas then never covered it, and the leader truncates. If a follower stays away, a
//!   majority decides, unless files are lost: a crash does not do that. The leader keeps a copy of what it truncates.
//! - A leader that commits alone passes the range at once. It is ordinary corruption from then on.

use std::io;
use std::time::Duration;

use model::{ErrorCode, Monotonic, Offset, Timestamp};
use storage::{Disk, PartitionLog};

use super::{Effect, Replica, Role, fail};
use crate::follower::LowerCheckpoints;
use crate::leader::Leader;

/// How long a leader waits for all followers before a majority decides.
const FOLLOWER_WAIT_MAX: Duration = Duration::from_secs(10);

/// Returns the start of the first corrupt range of a newly opened log that is not known to be committed.
pub(super) fn find<D: Disk>(log: &PartitionLog<D>, high_watermark: Offset) -> Option<Offset> {
    log.damage()
        .iter()
        .map(|range| range.from)
        .find(|from| *from >= high_watermark)
}

impl<D: Disk> Replica<D> {
    /// Truncates corrupt records if that is known to be safe. Call this before and after each attempt at a repair. It
    /// blocks on the disk. `lower_checkpoints` is as for [`Replica::on_fetched`].
    ///
    /// # Errors
    /// If the disk fails.
    pub fn settle_torn_tail(
        &mut self,
        wall: Timestamp,
        now: Monotonic,
        lower_checkpoints: &mut LowerCheckpoints<'_>,
        effects: &mut Vec<Effect>,
    ) -> io::Result<()> {
        let Some(torn_from) = self.torn_from().filter(|_| !self.offline) else {
            return Ok(());
        };
        self.torn_leader_since = self.is_leader().then(|| self.torn_leader_since.unwrap_or(now));
        if let Some(end) = self.safe_end(torn_from, now) {
            if self.is_leader() {
                self.log.save_tail(end, self.state.leader_epoch)?;
            }
            lower_checkpoints(end)?;
            self.log.truncate_to(end, wall, lower_checkpoints)?;
            if self.is_leader() {
                fail(&mut self.producers, ErrorCode::NotEnoughReplicasAfterAppend, effects);
                self.log.begin_epoch(self.state.leader_epoch);
                self.role = Role::Leader(Leader::new(&self.state, self.log.log_end_offset(), now));
            }
        }
        if self.log.damage().iter().all(|range| range.to <= torn_from) {
            // Producers may retry the repaired batches, which recovery could not read.
            self.log.reload_producers_from(torn_from)?;
            self.torn_from = None;
        }
        self.advance(effects);
        Ok(())
    }

    /// A repair needs the epochs of the missing records. If they are gone too, as when the partition's directory was
    /// deleted, a follower that is out of sync treats the range as a torn tail and fetches everything from there again.
    pub(super) fn note_lost_epochs(&mut self) {
        if !matches!(self.role, Role::Follower(_)) || self.state.in_sync.contains(&self.broker) || self.is_eligible() {
            return;
        }
        if let Some(from) = self.epochs_lost_from() {
            self.torn_from = Some(from);
            self.high_watermark = self.high_watermark.min(from);
        }
    }

    /// Whether this follower needs to truncate, but the controller still counts on its records. The caller must then
    /// assign it to the lost directory. It does not fetch meanwhile.
    #[must_use]
    pub fn must_withdraw(&self) -> bool {
        matches!(self.role, Role::Follower(_))
            && self.is_eligible()
            && (self.torn_from().is_some() || self.epochs_lost_from().is_some())
    }

    fn is_eligible(&self) -> bool {
        self.state.eligible.contains(&self.broker)
    }

    pub(super) fn epochs_lost_from(&self) -> Option<Offset> {
        let (reader, start) = (self.log.reader(), self.log.log_start_offset());
        self.log
            .damage()
            .iter()
            .find(|it| it.to > start && reader.epoch_of(it.from.max(start)).is_none())
            .map(|range| range.from)
    }

    pub(super) fn torn_from(&self) -> Option<Offset> {
        self.torn_from.filter(|from| *from >= self.high_watermark)
    }

    fn safe_end(&self, torn_from: Offset, now: Monotonic) -> Option<Offset> {
        let replicated_end = match self.role {
            Role::Idle => return None,
            Role::Follower(ref follower) if self.is_eligible() || !follower.has_heard_leader => return None,
            Role::Follower(_) => torn_from,
            Role::Leader(_) => {
                let ends = self.followers().filter_map(|it| Some(it.last_fetch?.0.offset));
                let (ends, replicas) = (ends.collect::<Vec<_>>(), self.state.replicas.len());
                let has_waited = now.since(self.torn_leader_since?) >= FOLLOWER_WAIT_MAX && !self.log.has_lost_files();
                if 1 + ends.len() < if has_waited { replicas / 2 + 1 } else { replicas } {
                    return None;
                }
                ends.into_iter().fold(torn_from, Offset::max)
            }
        };
        self.log
            .damage()
            .iter()
            .find(|range| range.to > replicated_end)
            .map(|range| range.from)
    }
}
