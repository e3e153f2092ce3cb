//! What the leader knows about each replica from its fetches in this epoch.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Monotonic, Offset};

use crate::{Log, ReplicaKey};

/// An observer is forgotten after this time without a fetch, as in Kafka.
const OBSERVER_TIMEOUT: Duration = Duration::from_secs(300);
/// The number of replicas from which new observers are served but not tracked.
const REPLICAS_MAX: usize = 4096;

/// The progress of one replica. A field is `None` until a fetch has established it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ReplicaProgress {
    /// The end of the records that the replica has synced.
    pub log_end: Option<Offset>,
    pub last_fetch: Option<Monotonic>,
    /// When the fetch before the last one arrived. The replica has still followed this leader after that time.
    pub(super) previous_fetch: Option<Monotonic>,
    /// The last time at which the leader had no more records than the replica has now.
    pub last_caught_up: Option<Monotonic>,
    leader_end_at_last_fetch: Offset,
}

#[derive(Debug)]
pub(super) struct Replicas {
    leader: ReplicaKey,
    others: BTreeMap<ReplicaKey, ReplicaProgress>,
}

impl Replicas {
    pub(super) fn new(leader: ReplicaKey) -> Self {
        Replicas {
            leader,
            others: BTreeMap::new(),
        }
    }

    /// Records a fetch. `matched` is the replica's log end offset if its log is a prefix of the leader's.
    pub(super) fn on_fetch(&mut self, replica: ReplicaKey, matched: Option<Offset>, log: &dyn Log, now: Monotonic) {
        let voters = log.voters();
        // The voters of a static quorum have no directory ids.
        let voter = voters.get(replica.id).filter(|_| voters.is_voter(replica));
        let key = voter.map_or(replica, |voter| voter.key);
        if voter.is_none() && !self.others.contains_key(&key) {
            self.others
                .retain(|key, progress| voters.is_voter(*key) || is_listed(progress, now));
            if self.others.len() >= REPLICAS_MAX {
                return;
            }
        }
        let (progress, leader_end) = (self.others.entry(key).or_default(), log.end().offset);
        if matched >= Some(leader_end) {
            progress.last_caught_up = Some(now);
        } else if matched >= Some(progress.leader_end_at_last_fetch) {
            progress.last_caught_up = progress.last_fetch;
        }
        progress.log_end = matched.or(progress.log_end);
        progress.previous_fetch = progress.last_fetch.replace(now);
        progress.leader_end_at_last_fetch = leader_end;
    }

    pub(super) fn get(&self, replica: ReplicaKey, log: &dyn Log, now: Monotonic) -> ReplicaProgress {
        if replica.id != self.leader.id {
            return self.others.get(&replica).copied().unwrap_or_default();
        }
        ReplicaProgress {
            log_end: Some(log.synced_offset()),
            last_fetch: Some(now),
            previous_fetch: Some(now),
            last_caught_up: Some(now),
            leader_end_at_last_fetch: Offset::ZERO,
        }
    }

    /// The greatest value of `field` that a majority of the voters has reached.
    pub(super) fn of_majority<T: Ord + Copy>(
        &self,
        log: &dyn Log,
        now: Monotonic,
        field: impl Fn(ReplicaProgress) -> Option<T>,
    ) -> Option<T> {
        let mut values: Vec<Option<T>> = log
            .voters()
            .iter()
            .map(|voter| field(self.get(voter.key, log, now)))
            .collect();
        values.sort_unstable_by(|one, other| other.cmp(one));
        *values.get(values.len() / 2)?
    }

    pub(super) fn observers(&self, log: &dyn Log, now: Monotonic) -> Vec<(ReplicaKey, ReplicaProgress)> {
        let all = self.others.iter().map(|(key, progress)| (*key, *progress));
        all.filter(|(key, progress)| !log.voters().is_voter(*key) && is_listed(progress, now))
            .collect()
    }
}

fn is_listed(progress: &ReplicaProgress, now: Monotonic) -> bool {
    progress.last_fetch.is_some_and(|at| now.since(at) < OBSERVER_TIMEOUT)
}
