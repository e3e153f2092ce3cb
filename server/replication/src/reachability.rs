//! Tells a broker that nobody can reach it, although it reaches the controller.
//!
//! A dead follower is fenced within one session. Followers that stay in sync for longer without sending any fetch are
//! therefore alive, and something is in their way. If they are on two or more brokers, the fault is taken to be this
//! broker's. One silent follower proves nothing, because its own disk or network may have failed.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{BrokerId, Monotonic};

/// How many brokers must be silent.
const WITNESSES_MIN: usize = 2;

/// What a broker does with the partitions that it leads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reachability {
    Reachable,
    /// Keep the followers in sync, so that they can take over. The controller removes those that are dead.
    Doubtful,
    /// Hand over every partition that has an in-sync follower.
    Unreachable,
}

/// Measures for how long no follower has fetched from a broker.
#[derive(Debug, Default)]
pub struct FollowerSilence {
    since: Option<Monotonic>,
}

impl FollowerSilence {
    /// Call this when a follower has fetched, and while the broker has no session. Without a controller, dead followers
    /// stay in sync too.
    pub fn reset(&mut self) {
        self.since = None;
    }

    /// `followers` are the in-sync followers of all partitions that the broker leads. `fetch_wait` is the longest time
    /// between two fetches of an idle follower.
    pub fn on_tick(
        &mut self,
        followers: impl IntoIterator<Item = BrokerId>,
        session_timeout: Duration,
        fetch_wait: Duration,
        now: Monotonic,
    ) -> Reachability {
        let mut witnesses = BTreeSet::new();
        let mut distinct = followers.into_iter().filter(|id| witnesses.insert(*id));
        if distinct.nth(WITNESSES_MIN - 1).is_none() {
            self.reset();
            return Reachability::Reachable;
        }
        match now.since(*self.since.get_or_insert(now)).saturating_sub(fetch_wait) {
            // A new controller starts all sessions again, so fencing can take longer than one.
            silence if silence > session_timeout * 2 => Reachability::Unreachable,
            silence if silence > session_timeout / 2 => Reachability::Doubtful,
            _ => Reachability::Reachable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Reachability::{Doubtful, Reachable, Unreachable};
    use super::*;

    fn tick(silence: &mut FollowerSilence, followers: &[i32], seconds: u64) -> Reachability {
        let (session_timeout, fetch_wait) = (Duration::from_secs(10), Duration::from_secs(1));
        let followers = followers.iter().copied().map(BrokerId::new);
        silence.on_tick(
            followers,
            session_timeout,
            fetch_wait,
            Monotonic::from_millis(seconds * 1000),
        )
    }

    #[test]
    fn two_brokers_that_outlive_their_sessions_in_silence_make_the_leader_hand_over() {
        let mut silence = FollowerSilence::default();
        assert_eq!(
            [0, 6, 7, 21, 22].map(|seconds| tick(&mut silence, &[2, 3], seconds)),
            [Reachable, Reachable, Doubtful, Doubtful, Unreachable]
        );
        silence.reset();
        assert_eq!(tick(&mut silence, &[2, 3], 23), Reachable);
    }

    #[test]
    fn one_silent_broker_proves_nothing_and_its_silence_does_not_count_later() {
        let mut silence = FollowerSilence::default();
        assert_eq!(tick(&mut silence, &[2, 3], 0), Reachable);
        assert_eq!(tick(&mut silence, &[2, 2], 100), Reachable);
        assert_eq!(tick(&mut silence, &[2, 3], 101), Reachable);
    }
}
