//! A cluster's nodes, quorum and replicas at one moment. Health checks and move plans are functions of it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{BrokerId, DirectoryId, ErrorCode, Fault, LeaderEpoch, PartitionIndex, TopicId, TopicName, TopicPartition};

use super::balance::BalanceKeys;
use super::open_transactions::OpenTransaction;
use crate::{Error, Node};

/// How long a quorum member may be behind the active controller before it counts as lagging.
const QUORUM_LAG_MAX: Duration = Duration::from_secs(5);

/// What [`crate::Client::cluster_state`] found.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterState {
    pub id: String,
    /// The registered brokers, fenced ones included.
    pub brokers: BTreeMap<BrokerId, BrokerState>,
    /// `None` if no active controller answered.
    pub quorum: Option<Quorum>,
    pub quorum_access: QuorumAccess,
    /// The controller that the brokers name. With a quorum, it is any broker.
    pub named_controller: Option<BrokerId>,
    /// The configuration of each node that answered.
    pub settings: BTreeMap<BrokerId, NodeSettings>,
    pub topic_ids: BTreeMap<TopicName, TopicId>,
    pub partitions: BTreeMap<TopicPartition, PartitionState>,
    /// The faults that brokers have found on their own disks.
    pub reported_faults: Vec<Fault>,
    /// The age of the newest complete backup point.
    pub backup_age_ms: Option<u64>,
    /// The transactions that hold partitions back.
    pub open_transactions: Vec<OpenTransaction>,
    /// Whether all nodes are known to run Apache Kafka. A worker sets it.
    pub is_apache_kafka: bool,
}

/// Whether the cluster describes a controller quorum.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum QuorumAccess {
    #[default]
    Offered,
    /// As with ZooKeeper.
    Unsupported,
    /// As in hosted services.
    Denied,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BrokerState {
    pub node: Node,
    pub fenced: bool,
    /// `None` if the broker is fenced or did not answer.
    pub directories: Option<Vec<LogDirectory>>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogDirectory {
    pub path: String,
    pub offline: bool,
    /// The size of its file system, and the free part of it.
    pub total_bytes: Option<u64>,
    pub usable_bytes: Option<u64>,
}

/// The keys that describe a node's place in the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NodeSettings {
    pub is_controller: bool,
    /// Whether it takes no new replicas.
    pub cordoned: bool,
    /// The entries of `listeners`, `controller.quorum.voters` and `controller.quorum.bootstrap.servers`.
    pub listeners: Vec<String>,
    pub voters: Vec<String>,
    pub bootstrap_servers: Vec<String>,
    pub balance: Option<BalanceKeys>,
}

/// The controller quorum, as its leader sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Quorum {
    /// The active controller.
    pub leader: BrokerId,
    pub epoch: i32,
    pub voters: Vec<QuorumMember>,
    pub observers: Vec<QuorumMember>,
    /// The name of the controller listener.
    pub listener: Option<String>,
}

/// A replica of the metadata log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuorumMember {
    pub id: BrokerId,
    pub directory: DirectoryId,
    /// A voter's controller listener.
    pub endpoint: Option<Node>,
    /// The records that it lacks. `None` if it has not fetched from this leader.
    pub lag: Option<u64>,
    pub since_fetch: Option<Duration>,
    pub since_caught_up: Option<Duration>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PartitionState {
    pub leader: Option<BrokerId>,
    pub leader_epoch: Option<LeaderEpoch>,
    /// The preferred leader comes first.
    pub replicas: Vec<BrokerId>,
    pub in_sync: Vec<BrokerId>,
    /// The replicas that a move adds and removes.
    pub adding: Vec<BrokerId>,
    pub removing: Vec<BrokerId>,
    /// For a partition without a leader, the replicas that the controller waits for.
    pub awaited: Vec<BrokerId>,
    /// The topic's `min.insync.replicas`, and whether it has a throttle. Looked up only if a replica is out of sync.
    pub min_in_sync: Option<usize>,
    pub throttled: bool,
    /// The logs that the brokers reported.
    pub logs: BTreeMap<BrokerId, ReplicaLog>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicaLog {
    pub size_bytes: u64,
    /// The committed records that it lacks, as far as the replica knows.
    pub lag: u64,
}

/// A broker's share of the partitions.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct BrokerLoad {
    pub leaders: usize,
    pub preferred_leaders: usize,
    pub replicas: usize,
    pub out_of_sync: usize,
    /// The total lag of the replicas that are out of sync.
    pub lag: u64,
    pub size_bytes: u64,
}

/// Some or all partitions of a topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Selection {
    pub topic: TopicName,
    /// Empty for all.
    pub partitions: Vec<PartitionIndex>,
}

impl ClusterState {
    /// The load of each broker that has a replica.
    #[must_use]
    pub fn loads(&self) -> BTreeMap<BrokerId, BrokerLoad> {
        let mut loads: BTreeMap<BrokerId, BrokerLoad> = BTreeMap::new();
        for partition in self.partitions.values() {
            for (place, id) in partition.replicas.iter().enumerate() {
                let (load, log) = (loads.entry(*id).or_default(), partition.logs.get(id));
                load.replicas += 1;
                load.leaders += usize::from(partition.leader == Some(*id));
                load.preferred_leaders += usize::from(place == 0);
                load.size_bytes = load.size_bytes.saturating_add(log.map_or(0, |log| log.size_bytes));
                if !partition.in_sync.contains(id) {
                    load.out_of_sync += 1;
                    load.lag = load.lag.saturating_add(log.map_or(0, |log| log.lag));
                }
            }
        }
        loads
    }

    /// The active controller, also of a cluster without a quorum.
    #[must_use]
    pub fn controller(&self) -> Option<BrokerId> {
        match self.quorum_access {
            QuorumAccess::Unsupported => self.named_controller.filter(|id| self.is_running(*id)),
            QuorumAccess::Offered | QuorumAccess::Denied => self.quorum.as_ref().map(|quorum| quorum.leader),
        }
    }

    /// A worker does not judge the controllers that its Kafka cluster hides from it.
    #[must_use]
    pub fn lacks_controller(&self) -> bool {
        self.controller().is_none() && !(self.is_apache_kafka && self.quorum_access == QuorumAccess::Denied)
    }

    /// The ids in any node's `controller.quorum.voters`. Without an active controller, nothing else names the voters.
    #[must_use]
    pub fn configured_voters(&self) -> BTreeSet<BrokerId> {
        let entries = self.settings.values().flat_map(|it| &it.voters);
        entries
            .filter_map(|entry| BrokerId::from_wire(entry.split_once('@')?.0.parse().ok()?))
            .collect()
    }

    /// Whether the broker is unfenced and answered.
    #[must_use]
    pub fn is_running(&self, id: BrokerId) -> bool {
        self.brokers
            .get(&id)
            .is_some_and(|broker| !broker.fenced && broker.directories.is_some())
    }

    #[must_use]
    pub fn is_cordoned(&self, id: BrokerId) -> bool {
        self.settings.get(&id).is_some_and(|settings| settings.cordoned)
    }

    /// # Errors
    /// If the broker is not registered.
    pub fn broker(&self, id: BrokerId) -> Result<&BrokerState, Error> {
        let unknown = || {
            refusal(
                ErrorCode::ResourceNotFound,
                format!("looking up broker {id}"),
                "it is not registered",
            )
        };
        self.brokers.get(&id).ok_or_else(unknown)
    }

    /// The selected partitions, each once.
    ///
    /// # Errors
    /// If the topic or a partition is unknown.
    pub fn select(&self, selection: &Selection) -> Result<BTreeMap<&TopicPartition, &PartitionState>, Error> {
        let Selection { topic, partitions } = selection;
        let unknown = |what: String| {
            Error::refused(
                ErrorCode::UnknownTopicOrPartition.code(),
                None,
                format!("looking up {what}"),
            )
        };
        if partitions.is_empty() {
            let all: BTreeMap<_, _> = self
                .partitions
                .iter()
                .filter(|(name, _)| name.topic == *topic)
                .collect();
            return if all.is_empty() {
                Err(unknown(format!("topic {topic}")))
            } else {
                Ok(all)
            };
        }
        let names = partitions.iter().map(|index| topic.partition(*index));
        names
            .map(|name| {
                self.partitions
                    .get_key_value(&name)
                    .ok_or_else(|| unknown(format!("partition {name}")))
            })
            .collect()
    }
}

impl PartitionState {
    /// The replicas before the move that is under way.
    #[must_use]
    pub fn original(&self) -> Vec<BrokerId> {
        except(&self.replicas, &self.adding)
    }

    /// The replicas after it.
    #[must_use]
    pub fn target(&self) -> Vec<BrokerId> {
        except(&self.replicas, &self.removing)
    }

    #[must_use]
    pub fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }
}

impl Quorum {
    #[must_use]
    pub fn voter(&self, id: BrokerId) -> Option<&QuorumMember> {
        self.voters.iter().find(|voter| voter.id == id)
    }

    /// The observer with this id that fetched last. One with an earlier disk stays listed for some minutes.
    pub(super) fn observer(&self, id: BrokerId) -> Option<&QuorumMember> {
        let observers = self
            .observers
            .iter()
            .filter(|it| it.id == id && it.since_fetch.is_some());
        observers.min_by_key(|observer| observer.since_fetch)
    }

    /// Whether the voter's node now runs with another disk.
    #[must_use]
    pub fn is_replaced(&self, voter: &QuorumMember) -> bool {
        let observer = self.observer(voter.id).filter(|it| it.directory != voter.directory);
        observer.is_some_and(|it| voter.since_fetch.is_none() || it.since_fetch < voter.since_fetch)
    }

    /// The configuration line that names all voters.
    #[must_use]
    pub fn bootstrap_line(&self) -> String {
        let addresses: Vec<String> = self
            .voters
            .iter()
            .filter_map(|it| it.endpoint.as_ref().map(Node::address))
            .collect();
        format!("controller.quorum.bootstrap.servers={}", addresses.join(","))
    }
}

impl QuorumMember {
    #[must_use]
    pub fn is_lagging(&self) -> bool {
        self.since_caught_up.is_none_or(|since| since > QUORUM_LAG_MAX)
    }
}

#[must_use]
pub fn except(ids: &[BrokerId], excluded: &[BrokerId]) -> Vec<BrokerId> {
    ids.iter().copied().filter(|id| !excluded.contains(id)).collect()
}

/// An operation that the client itself refuses.
#[must_use]
pub fn refusal(code: ErrorCode, what: String, reason: &str) -> Error {
    Error::refused(code.code(), Some(reason), what)
}

/// States for tests.
#[cfg(any(test, feature = "testing"))]
pub mod fixture {
    use super::*;

    #[must_use]
    pub fn ids(ids: &[i32]) -> Vec<BrokerId> {
        ids.iter().copied().map(BrokerId::new).collect()
    }

    /// A healthy cluster with a broker and voter in each of `racks`, numbered from 1, and topic `t` with `replicas`.
    #[must_use]
    pub fn cluster(racks: &str, replicas: &[&[i32]]) -> ClusterState {
        let mut state = ClusterState::default();
        let mut voters = Vec::new();
        for (id, rack) in (1..).map(BrokerId::new).zip(racks.chars()) {
            let node = Node {
                id,
                host: format!("h{id}"),
                port: 9093,
                rack: Some(rack.to_string()),
            };
            voters.push(QuorumMember {
                id,
                directory: DirectoryId::ZERO,
                endpoint: Some(node.clone()),
                lag: Some(0),
                since_fetch: Some(Duration::ZERO),
                since_caught_up: Some(Duration::ZERO),
            });
            state.brokers.insert(
                id,
                BrokerState {
                    node,
                    fenced: false,
                    directories: Some(Vec::new()),
                },
            );
        }
        state.quorum = Some(Quorum {
            leader: BrokerId::new(1),
            epoch: 1,
            voters,
            observers: Vec::new(),
            listener: None,
        });
        let topic = TopicName::new("t").expect("the name is valid");
        for (index, replicas) in (0..).zip(replicas) {
            let partition = PartitionState {
                leader: Some(BrokerId::new(replicas[0])),
                replicas: ids(replicas),
                in_sync: ids(replicas),
                ..PartitionState::default()
            };
            state
                .partitions
                .insert(topic.partition(PartitionIndex::new(index)), partition);
        }
        state
    }
}
