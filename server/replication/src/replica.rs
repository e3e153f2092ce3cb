//! The local replica of a partition: its log, its role, its high watermark and the requests that wait for them.
//!
//! - All changes to the log pass through this type. Readers use a separate `LogReader`.
//! - One sync runs at a time and covers everything appended before it started (group commit). It starts immediately if
//!   a request is waiting, and otherwise within the broker's flush interval.
//! - A failed sync takes the log offline. All waiters and later appends fail.
//! - A leader that loses its role fails its waiting producers, because other records may take their offsets. Below
//!   `min.insync.replicas` they keep waiting: their records stay in the log, and a retry would store them twice.

mod following;
mod holding;
mod leading;
mod restoring;
mod torn_tail;
mod transacting;
mod upkeep;

use std::io;

use model::{BrokerId, ErrorCode, Monotonic, Offset};
use storage::{Disk, Durability, LogOptions, PartitionLog, SyncDone, SyncHandle};

use crate::follower::Follower;
use crate::high_watermark::{counted, known_committed};
use crate::leader::Leader;
use crate::partition_state::PartitionState;
use crate::waiters::{WaiterId, WaiterNumbers, Waiters};

pub use leading::{FollowerRead, Produced};

/// An action for the caller to execute, in order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Call [`Replica::begin_sync`] and run the sync on a thread that may block.
    Sync,
    /// There is unsynced data without a waiter. Sync it within the flush interval.
    SyncSoon,
    /// The wait succeeded.
    Reached(WaiterId),
    /// The wait failed. A producer's records may still be committed.
    Failed(WaiterId, ErrorCode),
    /// The fetches of followers that wait for this partition should read it again.
    WakeFollowers,
    /// Call [`Replica::take_proposal`] and send the result to the controller.
    Propose,
}

enum Role {
    Leader(Leader),
    Follower(Follower),
    /// The partition has no leader, or this replica has not been told of one.
    Idle,
}

/// One replica of a partition.
pub struct Replica<D: Disk> {
    broker: BrokerId,
    log: PartitionLog<D>,
    state: PartitionState,
    role: Role,
    high_watermark: Offset,
    /// The start of corruption that may or may not have hit committed records.
    torn_from: Option<Offset>,
    /// Since when this replica has led with that corruption.
    torn_leader_since: Option<Monotonic>,
    /// The end of the last batch whose producer did not wait for the commit.
    acknowledged_end: Offset,
    /// Wait for the high watermark to pass their records.
    producers: Waiters,
    /// Wait for the high watermark to move.
    consumers: Waiters,
    /// Wait for the last stable offset to move.
    stable_consumers: Waiters,
    /// Wait for the log start offset of all in-sync replicas.
    deletions: Waiters,
    /// Wait for the synced offset.
    fetchers: Waiters,
    numbers: WaiterNumbers,
    /// A sync is running.
    syncing: bool,
    /// A sync has been requested from the caller and has not started yet.
    announced: bool,
    offline: bool,
}

impl<D: Disk> Replica<D> {
    /// Creates an idle replica from a newly opened log and its checkpointed high watermark. Data left unsynced by a crash
    /// is synced first. It may already have been acknowledged in `replicated` mode.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn open(broker: BrokerId, mut log: PartitionLog<D>, high_watermark: Offset) -> io::Result<Self> {
        let torn_from = torn_tail::find(&log, high_watermark);
        if !log.is_synced() {
            log.sync_now()?;
        }
        let high_watermark = high_watermark.min(log.log_end_offset()).max(log.log_start_offset());
        let high_watermark = known_committed(&log, high_watermark);
        log.recall_markers(high_watermark)?;
        Ok(Replica {
            broker,
            high_watermark,
            log,
            torn_from,
            torn_leader_since: None,
            acknowledged_end: Offset::ZERO,
            state: PartitionState::default(),
            role: Role::Idle,
            producers: Waiters::default(),
            consumers: Waiters::default(),
            stable_consumers: Waiters::default(),
            deletions: Waiters::default(),
            fetchers: Waiters::default(),
            numbers: WaiterNumbers::default(),
            syncing: false,
            announced: false,
            offline: false,
        })
    }

    #[must_use]
    pub fn log(&self) -> &PartitionLog<D> {
        &self.log
    }

    /// Returns the log for maintenance: retention, compaction and checkpoints. Use [`Replica::append_all`] to append.
    pub fn log_mut(&mut self) -> &mut PartitionLog<D> {
        &mut self.log
    }

    #[must_use]
    pub fn broker(&self) -> BrokerId {
        self.broker
    }

    #[must_use]
    pub fn state(&self) -> &PartitionState {
        &self.state
    }

    #[must_use]
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    #[must_use]
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Applies the partition's state from the metadata log. States must arrive in order, but may be skipped.
    pub fn on_state(&mut self, state: PartitionState, now: Monotonic, effects: &mut Vec<Effect>) {
        // An only replica can have no successor. It serves its requests to the end when its broker shuts down.
        if self.is_leader() && state.leader.is_none() && state.replicas == [self.broker] {
            return;
        }
        let is_new_epoch = (state.leader, state.leader_epoch) != (self.state.leader, self.state.leader_epoch);
        if is_new_epoch {
            self.wake_followers(effects);
            fail(&mut self.consumers, ErrorCode::FencedLeaderEpoch, effects);
            fail(&mut self.stable_consumers, ErrorCode::FencedLeaderEpoch, effects);
            self.role = match state.leader {
                Some(leader) if leader == self.broker => {
                    self.log.begin_epoch(state.leader_epoch);
                    Role::Leader(Leader::new(&state, self.log.log_end_offset(), now))
                }
                Some(_) => Role::Follower(Follower::new(state.leader_epoch)),
                None => Role::Idle,
            };
        } else if let Role::Leader(leader) = &mut self.role {
            leader.on_state(&state, now);
        }
        self.state = state;
        self.note_lost_epochs();
        if !self.is_leader() {
            fail(&mut self.producers, ErrorCode::NotLeaderOrFollower, effects);
            fail(&mut self.deletions, ErrorCode::NotLeaderOrFollower, effects);
        }
        self.advance(effects);
        self.want_sync(effects);
    }

    /// Replaces the log with a fully synced copy in another directory. No sync may be running.
    pub fn replace_log(&mut self, log: PartitionLog<D>, effects: &mut Vec<Effect>) {
        assert_eq!(
            (log.log_start_offset(), log.log_end_offset(), self.syncing),
            (self.log.log_start_offset(), self.log.log_end_offset(), false),
            "the replacement log has the same offset range and no sync is running"
        );
        self.log = log;
        if self.is_leader() {
            self.log.begin_epoch(self.state.leader_epoch);
        }
        self.advance(effects);
    }

    /// Whether a sync is running.
    #[must_use]
    pub fn is_syncing(&self) -> bool {
        self.syncing
    }

    /// Applies new settings. They never lower the high watermark.
    pub fn set_options(&mut self, options: LogOptions, effects: &mut Vec<Effect>) {
        self.log.set_options(options);
        self.advance(effects);
        self.want_sync(effects);
    }

    /// Registers a waiter for records beyond `seen`. Returns `None` if they are already readable.
    pub fn wait_for_more(&mut self, seen: Offset, effects: &mut Vec<Effect>) -> Option<WaiterId> {
        if self.high_watermark > seen || self.offline {
            return None;
        }
        let waiter = self.consumers.add(seen.plus(1), &mut self.numbers);
        self.want_sync(effects);
        Some(waiter)
    }

    /// Unregisters a waiter.
    pub fn forget(&mut self, waiter: WaiterId) {
        for waiters in self.all_waiters() {
            waiters.remove(waiter);
        }
    }

    /// Starts a sync if there is unsynced data and no sync is running.
    pub fn begin_sync(&mut self) -> Option<SyncHandle<D>> {
        self.announced = false;
        if self.syncing || self.offline {
            return None;
        }
        let handle = self.log.begin_sync()?;
        self.syncing = true;
        Some(handle)
    }

    /// A sync has ended.
    ///
    /// # Errors
    /// The sync's error: the log is offline from now on.
    pub fn synced(&mut self, done: SyncDone, effects: &mut Vec<Effect>) -> io::Result<()> {
        self.syncing = false;
        if let Err(error) = self.log.synced(done) {
            self.go_offline(ErrorCode::KafkaStorageError, effects);
            return Err(error);
        }
        self.advance(effects);
        self.want_sync(effects);
        Ok(())
    }

    /// Takes the replica offline and fails all waiters with `code`.
    pub fn go_offline(&mut self, code: ErrorCode, effects: &mut Vec<Effect>) {
        self.offline = true;
        self.wake_followers(effects);
        for waiters in self.all_waiters() {
            fail(waiters, code, effects);
        }
    }

    fn all_waiters(&mut self) -> [&mut Waiters; 5] {
        [
            &mut self.producers,
            &mut self.consumers,
            &mut self.stable_consumers,
            &mut self.deletions,
            &mut self.fetchers,
        ]
    }

    fn wake_followers(&self, effects: &mut Vec<Effect>) {
        if self.is_leader() && self.state.replicas.len() > 1 {
            effects.push(Effect::WakeFollowers);
        }
    }

    /// Returns the offset up to which this replica counts towards a commit.
    fn durable_end(&self) -> Offset {
        counted(
            self.log.options().durability,
            self.log.synced_offset(),
            self.log.log_end_offset(),
        )
    }

    /// Moves the high watermark as far as the role allows, and ends the waits that are over.
    fn advance(&mut self, effects: &mut Vec<Effect>) {
        let durable_end = self.durable_end();
        let committed = match &self.role {
            Role::Leader(leader) => {
                effects.extend(leader.has_proposal().then_some(Effect::Propose));
                if !self.deletions.is_empty() {
                    let low_watermark = leader.low_watermark(&self.state, self.log.log_start_offset());
                    effects.extend(self.deletions.take_reached(low_watermark).map(Effect::Reached));
                }
                leader.committed(&self.state, durable_end)
            }
            Role::Follower(follower) => Some(follower.leader_high_watermark().min(durable_end)),
            Role::Idle => None,
        };
        effects.extend(self.fetchers.take_reached(durable_end).map(Effect::Reached));
        if let Some(committed) = committed.filter(|committed| *committed > self.high_watermark) {
            self.high_watermark = committed;
            effects.extend(self.producers.take_reached(committed).map(Effect::Reached));
            effects.extend(self.consumers.take_reached(committed).map(Effect::Reached));
            self.log.forget_markers_below(committed);
        }
        // The log start offset and a repair move the last stable offset too.
        if !self.stable_consumers.is_empty() {
            let stable = self.last_stable_offset();
            effects.extend(self.stable_consumers.take_reached(stable).map(Effect::Reached));
        }
    }

    /// Requests a sync if unsynced data has a waiter or has not been reported to the caller yet.
    fn want_sync(&mut self, effects: &mut Vec<Effect>) {
        if self.log.options().durability == Durability::Replicated || self.syncing || self.log.is_synced() {
            return;
        }
        let has_consumers = !self.consumers.is_empty() || !self.stable_consumers.is_empty();
        if !self.producers.is_empty() || has_consumers || !self.is_leader() {
            self.announced = true;
            effects.push(Effect::Sync);
        } else if !self.announced {
            self.announced = true;
            effects.push(Effect::SyncSoon);
        }
    }
}

fn fail(waiters: &mut Waiters, code: ErrorCode, effects: &mut Vec<Effect>) {
    effects.extend(waiters.take_all().map(|waiter| Effect::Failed(waiter, code)));
}

#[cfg(test)]
mod tests;
