//! The leader of one epoch: the progress of its followers, which of them are in sync, and what is committed.
//!
//! - Progress counts only within the epoch in which it was reported. A follower may have truncated since.
//! - A follower joins the in-sync replicas when it has all committed records. These reach at least to the start of the
//!   epoch, because the previous leader may have committed more than this one knows.
//! - A follower leaves when it lacks records and has not reached the log end for `replica.lag.time.max.ms`.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{BrokerId, Monotonic, Offset};

use crate::fetch::{FetchPosition, FollowerIdentity};
use crate::in_sync_replicas::{PendingChange, Proposal, ProposalOutcome};
use crate::partition_state::PartitionState;
use crate::transactions::WrittenMarkers;

/// How long commits wait for a follower that is one fetch away from joining. Under steady load it would otherwise never
/// reach the high watermark.
const JOIN_WAIT_MAX: Duration = Duration::from_millis(500);

/// What the leader knows about a follower.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FollowerStatus {
    pub id: BrokerId,
    pub is_in_sync: bool,
    /// The position and time of its last fetch in this epoch.
    pub last_fetch: Option<(FetchPosition, Monotonic)>,
}

#[derive(Clone, Copy, Debug)]
struct LastFetch {
    position: FetchPosition,
    at: Monotonic,
    leader_end: Offset,
}

#[derive(Debug)]
struct Progress {
    last_fetch: Option<LastFetch>,
    /// The last time at which the leader had no record that the follower now lacks.
    caught_up_at: Monotonic,
    is_about_to_join: bool,
}

impl Progress {
    fn offset(&self) -> Option<Offset> {
        self.last_fetch.map(|fetch| fetch.position.offset)
    }
}

#[derive(Debug)]
pub(crate) struct Leader {
    epoch_start: Offset,
    elected_at: Monotonic,
    followers: BTreeMap<BrokerId, Progress>,
    pending: Option<PendingChange>,
    pub(crate) markers: WrittenMarkers,
    /// A backup point is being taken.
    pub(crate) is_held: bool,
}

impl Leader {
    pub(crate) fn new(state: &PartitionState, epoch_start: Offset, now: Monotonic) -> Self {
        let mut leader = Leader {
            epoch_start,
            elected_at: now,
            followers: BTreeMap::new(),
            pending: None,
            markers: WrittenMarkers::default(),
            is_held: false,
        };
        leader.on_state(state, now);
        leader
    }

    pub(crate) fn epoch_start(&self) -> Offset {
        self.epoch_start
    }

    pub(crate) fn elected_at(&self) -> Monotonic {
        self.elected_at
    }

    /// Applies a change of the replicas or in-sync replicas within this epoch.
    pub(crate) fn on_state(&mut self, state: &PartitionState, now: Monotonic) {
        self.followers.retain(|id, _| state.replicas.contains(id));
        for id in state.replicas.iter().filter(|id| Some(**id) != state.leader) {
            self.followers.entry(*id).or_insert(Progress {
                last_fetch: None,
                caught_up_at: now,
                is_about_to_join: false,
            });
        }
        self.pending.take_if(|pending| !pending.is_based_on(state));
        if state.is_recovering && self.pending.is_none() {
            self.pending = Some(PendingChange::keep(state, |_| true));
        }
    }

    pub(crate) fn has_follower(&self, id: BrokerId) -> bool {
        self.followers.contains_key(&id)
    }

    /// Records a fetch whose position matches the leader's log.
    pub(crate) fn on_fetch(
        &mut self,
        state: &PartitionState,
        follower: FollowerIdentity,
        position: FetchPosition,
        high_watermark: Offset,
        log_end: Offset,
        now: Monotonic,
    ) {
        let Some(progress) = self.followers.get_mut(&follower.id) else {
            return;
        };
        let previous = progress.last_fetch.replace(LastFetch {
            position,
            at: now,
            leader_end: log_end,
        });
        let caught_up_at = match previous {
            _ if position.offset >= log_end => Some(now),
            Some(previous) if position.offset >= previous.leader_end => Some(previous.at),
            _ => None,
        };
        progress.caught_up_at = progress.caught_up_at.max(caught_up_at.unwrap_or_default());
        let is_candidate = follower.may_join && !state.in_sync.contains(&follower.id);
        progress.is_about_to_join = is_candidate && caught_up_at.is_some();
        let has_all_committed = position.offset >= high_watermark.max(self.epoch_start);
        if is_candidate && has_all_committed && self.pending.is_none() {
            progress.caught_up_at = now;
            self.pending = Some(PendingChange::add(state, follower.id, follower.broker_epoch));
        }
    }

    /// Proposes to remove lagging followers, and repeats a proposal that failed.
    pub(crate) fn on_tick(&mut self, state: &PartitionState, log_end: Offset, lag_max: Duration, now: Monotonic) {
        for progress in self.followers.values_mut() {
            progress.is_about_to_join &= progress
                .last_fetch
                .is_some_and(|fetch| now.since(fetch.at) < JOIN_WAIT_MAX);
        }
        let lags = |id: BrokerId| {
            let progress = self.followers.get(&id);
            progress.is_some_and(|it| it.offset() != Some(log_end) && now.since(it.caught_up_at) > lag_max)
        };
        match &mut self.pending {
            Some(pending) => pending.on_tick(),
            None if state.in_sync.iter().any(|id| lags(*id)) => {
                self.pending = Some(PendingChange::keep(state, |id| !lags(id)));
            }
            None => {}
        }
    }

    /// Returns the offset that every electable replica has reached, given the leader's own. Returns `None` if nothing
    /// can be committed now.
    pub(crate) fn committed(&self, state: &PartitionState, own: Offset) -> Option<Offset> {
        // Replicas that left a set this small stay electable, so they must not miss a commit (KIP-966).
        if !state.has_enough_in_sync() {
            return None;
        }
        if self.is_held {
            return None;
        }
        let mut committed = own;
        for (id, progress) in &self.followers {
            let is_joining = progress.is_about_to_join || self.pending.as_ref().is_some_and(|it| it.adds(*id));
            if state.in_sync.contains(id) || is_joining {
                committed = committed.min(progress.offset()?);
            }
        }
        Some(committed)
    }

    /// Returns the lowest log start offset of the in-sync replicas, given the leader's own.
    pub(crate) fn low_watermark(&self, state: &PartitionState, own: Offset) -> Offset {
        let in_sync = self.followers(state).filter(|follower| follower.is_in_sync);
        let starts = in_sync.map(|it| {
            it.last_fetch
                .map_or(Offset::ZERO, |(position, _)| position.log_start_offset)
        });
        starts.fold(own, Offset::min)
    }

    pub(crate) fn followers(&self, state: &PartitionState) -> impl Iterator<Item = FollowerStatus> {
        self.followers.iter().map(|(id, progress)| FollowerStatus {
            id: *id,
            is_in_sync: state.in_sync.contains(id),
            last_fetch: progress.last_fetch.map(|fetch| (fetch.position, fetch.at)),
        })
    }

    pub(crate) fn has_proposal(&self) -> bool {
        self.pending.as_ref().is_some_and(PendingChange::is_due)
    }

    pub(crate) fn take_proposal(&mut self) -> Option<Proposal> {
        self.pending.as_mut()?.take_due()
    }

    pub(crate) fn on_proposal_outcome(&mut self, sent: &Proposal, outcome: ProposalOutcome) {
        self.pending = self
            .pending
            .take()
            .and_then(|pending| pending.on_outcome(sent, outcome));
    }
}
