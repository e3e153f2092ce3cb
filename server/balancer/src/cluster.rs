//! What a plan needs to know about a cluster.

use std::collections::{BTreeMap, BTreeSet};

use model::{BrokerId, TopicPartition};

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Cluster {
    /// The registered brokers. A partition may also name one that has been unregistered.
    pub brokers: BTreeMap<BrokerId, Broker>,
    pub partitions: BTreeMap<TopicPartition, Partition>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Broker {
    pub rack: Option<String>,
    pub is_running: bool,
    /// A cordoned broker keeps its replicas, and gets no new ones (KIP-1066).
    pub is_cordoned: bool,
    /// Its fullest disk, because a new replica may land on any. `None` if it reports none.
    pub disk: Option<Disk>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Disk {
    pub total_bytes: u64,
    pub used_bytes: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Partition {
    pub has_leader: bool,
    /// The preferred leader comes first. During a move, the list has both the old and the new replicas.
    pub replicas: Vec<BrokerId>,
    pub in_sync: Vec<BrokerId>,
    pub adding: Vec<BrokerId>,
    pub removing: Vec<BrokerId>,
    /// The size of each log that a broker has reported.
    pub log_bytes: BTreeMap<BrokerId, u64>,
}

impl Cluster {
    #[must_use]
    pub fn is_running(&self, id: BrokerId) -> bool {
        self.brokers.get(&id).is_some_and(|broker| broker.is_running)
    }

    /// The brokers that are down and still have replicas. One that is down without any does not matter to a plan.
    #[must_use]
    pub fn missing_brokers(&self) -> BTreeSet<BrokerId> {
        let replicas = self.partitions.values().flat_map(|partition| &partition.replicas);
        replicas.copied().filter(|id| !self.is_running(*id)).collect()
    }

    /// The brokers that can take a new replica.
    pub(crate) fn open_brokers(&self) -> Vec<BrokerId> {
        let open = self.brokers.iter();
        open.filter(|(_, broker)| broker.is_running && !broker.is_cordoned)
            .map(|(id, _)| *id)
            .collect()
    }

    /// How many of `replicas`, apart from `leaving`, are in the rack of `id`. Brokers without a rack count as one rack.
    pub(crate) fn rack_mates(&self, id: BrokerId, replicas: &[BrokerId], leaving: BrokerId) -> usize {
        let rack = |id: BrokerId| self.brokers.get(&id).and_then(|broker| broker.rack.as_deref());
        let staying = replicas.iter().filter(|other| **other != leaving);
        staying.filter(|other| rack(**other) == rack(id)).count()
    }
}

impl Partition {
    #[must_use]
    pub fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.log_bytes.values().copied().max().unwrap_or(0)
    }

    /// What the move that is under way has yet to copy.
    #[must_use]
    pub fn remaining_bytes(&self) -> u64 {
        let missing = self.adding.iter().map(|id| self.missing_bytes(*id));
        missing.fold(0, u64::saturating_add)
    }

    pub(crate) fn missing_bytes(&self, id: BrokerId) -> u64 {
        self.size_bytes() - self.log_bytes.get(&id).copied().unwrap_or(0)
    }

    /// The replicas after the move that is under way.
    pub(crate) fn target(&self) -> Vec<BrokerId> {
        let replicas = self.replicas.iter().copied();
        replicas.filter(|id| !self.removing.contains(id)).collect()
    }

    /// Whether it is in no trouble and no move, so that it may move for the sake of evenness.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.has_leader && !self.is_moving() && self.replicas.iter().all(|id| self.in_sync.contains(id))
    }
}
