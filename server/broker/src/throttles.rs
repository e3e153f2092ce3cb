//! Applies a replication throttle to the partitions that their topics list as throttled (KIP-73). While the cluster heals or evens
//! out, its rate applies to all other replicas that a move adds.

use std::sync::{Mutex, PoisonError};

use model::{BrokerId, Monotonic};
use replication::Throttle;

use crate::node::Broker;
use crate::partitions::Partition;

/// A throttle shared by all fetches in one direction. Replicas that are in sync are neither limited nor counted.
#[derive(Default)]
pub(crate) struct SharedThrottle(Mutex<Throttle>);

impl SharedThrottle {
    pub(crate) fn allows(&self, bytes_per_second: u64, now: Monotonic) -> bool {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .allows(bytes_per_second, now)
    }

    pub(crate) fn spend(&self, bytes: usize) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).spend(bytes);
    }
}

/// The limit for what this leader sends to `follower`, if one applies now.
pub(crate) fn leader_rate(broker: &Broker, partition: &Partition, follower: BrokerId) -> Option<u64> {
    let assignment = partition.assignment();
    // Below `min.insync.replicas`, producers wait for a follower to catch up.
    if assignment.in_sync.contains(&follower) || !assignment.has_enough_in_sync() {
        return None;
    }

    let settings = broker.settings();
    let listed = settings.replication.leader_throttle_bytes_per_second;
    let balancing = settings.balance.throttle_bytes_per_second;
    listed
        .filter(|_| partition.throttles().as_leader)
        .or(balancing.filter(|_| assignment.adding.contains(&follower)))
}

/// The limit for what this follower fetches, if one applies now.
pub(crate) fn follower_rate(broker: &Broker, partition: &Partition) -> Option<u64> {
    if partition.is_in_sync() {
        return None;
    }

    let settings = broker.settings();
    let listed = settings.replication.follower_throttle_bytes_per_second;
    let balancing = settings.balance.throttle_bytes_per_second;
    listed
        .filter(|_| partition.throttles().as_follower)
        .or(balancing.filter(|_| partition.assignment().adding.contains(&broker.id())))
}
