//! The inputs of a replica that follows.

use model::{BrokerId, LeaderEpoch, Offset, Timestamp};
use storage::Disk;

use super::{Effect, Replica, Role};
use crate::fetch::{FetchPosition, Fetched};
use crate::follower::{FollowError, LowerCheckpoints, MissedElection};
use crate::waiters::WaiterId;

impl<D: Disk> Replica<D> {
    /// Returns the position to fetch from `leader`. Returns `None` if this replica does not follow that broker, is
    /// offline or must first sync or settle a torn tail. Before it truncates one, it fetches once from its start.
    ///
    /// A log with doubtful gaps fetches from beyond all offsets. The leader then only tells where the two logs part, whereas a fetch
    /// from the log's end could put the replica in sync.
    #[must_use]
    pub fn fetch_position(&self, leader: BrokerId) -> Option<FetchPosition> {
        match &self.role {
            Role::Follower(follower) if self.state.leader == Some(leader) && !self.offline && !self.must_withdraw() => {
                match self.torn_from() {
                    None => {
                        let mut position = follower.position(&self.log, self.log.log_end_offset())?;
                        let is_doubtful = follower.has_doubtful_gaps(&self.log, self.missed_since(position.last_epoch));
                        if is_doubtful && position.last_epoch.is_some() && !self.is_electable() {
                            position.offset = Offset::MAX;
                        }
                        Some(position)
                    }
                    Some(_) if follower.has_heard_leader => None,
                    Some(from) => follower.position(&self.log, from),
                }
            }
            _ => None,
        }
    }

    /// Applies the leader's answer to a fetch from `asked`. A truncation blocks on the disk. Before it,
    /// `lower_checkpoints` must durably lower the log's checkpoints to the given offset.
    ///
    /// Returns a waiter if a sync must end before the next fetch.
    ///
    /// # Errors
    /// If the leader refused the fetch or the log cannot be written.
    pub fn on_fetched(
        &mut self,
        asked: FetchPosition,
        fetched: &Fetched,
        now: Timestamp,
        lower_checkpoints: &mut LowerCheckpoints<'_>,
        effects: &mut Vec<Effect>,
    ) -> Result<Option<WaiterId>, FollowError> {
        let (missed, is_electable) = (self.missed_since(asked.last_epoch), self.is_electable());
        let (Role::Follower(follower), false) = (&mut self.role, self.offline) else {
            return Ok(None);
        };
        follower.has_heard_leader |=
            asked.leader_epoch == Some(self.state.leader_epoch) && !matches!(fetched, Fetched::Refused(_));
        follower
            .copy_began
            .take_if(|_| self.state.in_sync.contains(&self.broker));
        let applied = follower.on_fetched(
            &mut self.log,
            (self.high_watermark, missed, is_electable),
            asked,
            fetched,
            now,
            lower_checkpoints,
        );
        let log_end = self.log.log_end_offset();
        self.high_watermark = self.high_watermark.min(log_end).max(self.log.log_start_offset());
        self.advance(effects);
        self.want_sync(effects);
        applied?;
        Ok((self.durable_end() < log_end).then(|| self.fetchers.add(log_end, &mut self.numbers)))
    }

    /// Returns the first offset of the records that [`Replica::on_fetched`] has saved to files since the last call. A compacted log
    /// drops the records before that offset too, but copies them again from the leader.
    pub fn take_saved_from(&mut self) -> Option<Offset> {
        match &mut self.role {
            Role::Follower(follower) => follower.saved_from.take(),
            Role::Leader(_) | Role::Idle => None,
        }
    }

    /// For a follower that cannot fetch: deletes the records below `start`, where the log of the leader of `epoch` begins.
    ///
    /// # Errors
    /// If the leader epochs cannot be written.
    pub fn on_leader_log_start(&mut self, epoch: LeaderEpoch, start: Offset) -> Result<(), FollowError> {
        if epoch != self.state.leader_epoch || !matches!(self.role, Role::Follower(_)) || self.offline {
            return Ok(());
        }

        // Records above the high watermark may differ from the leader's, and the next fetch needs them to find that out. If the
        // leader's log begins after them, that fetch starts this log again in any case.
        let log_end = self.log.log_end_offset();
        let own_start = if start > log_end {
            log_end
        } else {
            start.min(self.high_watermark)
        };

        self.log.delete_records_before(own_start, own_start)?;
        self.high_watermark = self.high_watermark.max(own_start);
        Ok(())
    }

    fn missed_since(&self, last_epoch: Option<LeaderEpoch>) -> MissedElection {
        match last_epoch {
            last if last < self.state.unclean_epoch => MissedElection::Unclean,
            last if last < self.state.compared_epoch => MissedElection::Comparison,
            _ => MissedElection::Clean,
        }
    }

    fn is_electable(&self) -> bool {
        self.state.in_sync.contains(&self.broker) || self.state.eligible.contains(&self.broker)
    }

    /// Returns how many committed records a follower lacked at the leader's last answer.
    #[must_use]
    pub fn lag(&self) -> i64 {
        match &self.role {
            Role::Follower(follower) => follower.leader_high_watermark().since(self.log.log_end_offset()).max(0),
            Role::Leader(_) | Role::Idle => 0,
        }
    }
}
