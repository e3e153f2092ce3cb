//! The JSON documents about a cluster's nodes, replicas and faults. The command line prints the same ones.

use std::collections::{BTreeMap, BTreeSet};

use client::admin::{self, BrokerLoad, BrokerState, ClusterState, Elected, Move, PartitionState};
use model::{BrokerId, Fault, Impact, TopicName, TopicPartition};
use serde::Serialize;
use utoipa::ToSchema;

/// The most partitions that a fault names.
const FAULT_PARTITIONS_MAX: usize = 100;

/// The nodes of the cluster, its controller quorum and its faults.
#[derive(Serialize, ToSchema)]
pub struct ClusterStatus {
    pub cluster_id: String,
    /// The registered brokers and the voters, sorted by id.
    pub nodes: Vec<NodeStatus>,
    /// Null if no active controller answers.
    #[schema(required)]
    pub quorum: Option<QuorumStatus>,
    pub faults: Vec<ClusterFault>,
    /// The replicas of all partitions, if requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topics: Option<Vec<TopicReplicas>>,
}

/// A node of the cluster.
#[derive(Serialize, ToSchema)]
pub struct NodeStatus {
    pub id: i32,
    /// `broker`, `controller` or both.
    pub roles: Vec<&'static str>,
    /// `running`; for a broker also `fenced` or `unreachable`; for a dedicated controller also `lagging`.
    pub state: &'static str,
    /// The address for clients, or that of a dedicated controller.
    #[schema(required)]
    pub address: Option<String>,
    #[schema(required)]
    pub rack: Option<String>,
    /// Null for a dedicated controller.
    #[schema(required)]
    pub broker: Option<BrokerStatus>,
}

/// A broker's share of the partitions, and its disks.
#[derive(Serialize, ToSchema)]
pub struct BrokerStatus {
    pub fenced: bool,
    /// Whether it takes no new replicas, as after a drain. Null unless it is running.
    #[schema(required)]
    pub cordoned: Option<bool>,
    /// The number of partitions that it leads.
    pub leaders: usize,
    /// The number that it leads when leadership is balanced.
    pub preferred_leaders: usize,
    pub replicas: usize,
    pub out_of_sync_replicas: usize,
    /// The records that its out-of-sync replicas lack. Null unless it is running.
    #[schema(required)]
    pub lag: Option<u64>,
    /// The size of its logs. Null unless it is running.
    #[schema(required)]
    pub size_bytes: Option<u64>,
    pub directories: Vec<DirectoryStatus>,
}

/// A log directory.
#[derive(Serialize, ToSchema)]
pub struct DirectoryStatus {
    pub path: String,
    pub offline: bool,
    /// The size of its file system, which other directories may share.
    #[schema(required)]
    pub total_bytes: Option<u64>,
    #[schema(required)]
    pub usable_bytes: Option<u64>,
}

/// The controller quorum.
#[derive(Serialize, ToSchema)]
pub struct QuorumStatus {
    /// The id of the active controller.
    pub leader: i32,
    pub epoch: i32,
    pub voters: Vec<QuorumMember>,
    /// The nodes that follow the metadata log without a vote.
    pub observers: Vec<QuorumMember>,
    /// The configuration line that names all voters.
    pub bootstrap_line: String,
}

/// A replica of the metadata log.
#[derive(Serialize, ToSchema)]
pub struct QuorumMember {
    pub id: i32,
    pub directory_id: String,
    /// A voter's controller listener.
    #[schema(required)]
    pub address: Option<String>,
    /// The metadata records that it lacks. Null if it has not fetched from this leader.
    #[schema(required)]
    pub lag: Option<u64>,
    /// The time since its last fetch.
    #[schema(required)]
    pub since_fetch_ms: Option<u64>,
    /// Whether it has been behind for more than a few seconds.
    pub lagging: bool,
}

/// The faults of the cluster, worst first.
#[derive(Serialize, ToSchema)]
pub struct ClusterHealth {
    /// True if there are no faults.
    pub healthy: bool,
    pub faults: Vec<ClusterFault>,
}

/// Something that needs an operator's attention.
#[derive(Serialize, ToSchema)]
pub struct ClusterFault {
    /// `no_quorum`, `offline_partitions`, `under_min_isr_partitions`, `corrupt_records`, `truncated_records`,
    /// `duplicate_address`, `offline_directory`, `full_disk`, `fenced_broker`, `unreachable_broker`,
    /// `under_replicated_partitions`, `replaced_voter`, `lagging_voter`, `standalone_configuration`,
    /// `hanging_transaction`, `long_transaction`, `uncleanable_partitions`, `stray_partitions`, `unenforced_validator`,
    /// `unenforced_acls`, `outdated_acls`, `unauthorized_nodes`, `certificate`, `lost_schemas`, `stalled_queue`,
    /// `ignored_remote_storage`, `processor_fault` or `worker_disconnected`.
    pub code: &'static str,
    /// `critical` if requests fail or readers are stuck now, otherwise `warning`.
    pub severity: &'static str,
    /// What is wrong, and why.
    pub detail: String,
    /// What to do.
    pub remedy: String,
    /// The nodes that cause it.
    pub nodes: Vec<i32>,
    pub partition_count: usize,
    /// The first 100 affected partitions, such as `orders-0`.
    pub partitions: Vec<String>,
}

/// The replicas of a topic's partitions.
#[derive(Serialize, ToSchema)]
pub struct TopicReplicas {
    name: String,
    partitions: Vec<PartitionReplicas>,
}

/// The replicas of a partition.
#[derive(Serialize, ToSchema)]
struct PartitionReplicas {
    partition: i32,
    #[schema(required)]
    leader: Option<i32>,
    /// The preferred leader comes first.
    replicas: Vec<ReplicaStatus>,
    /// The brokers that a move adds.
    adding: Vec<i32>,
    /// The brokers that a move removes.
    removing: Vec<i32>,
}

/// One replica. Its lag and size are null if its broker does not report them.
#[derive(Serialize, ToSchema)]
struct ReplicaStatus {
    broker: i32,
    in_sync: bool,
    /// The committed records that it lacks.
    #[schema(required)]
    lag: Option<u64>,
    #[schema(required)]
    size_bytes: Option<u64>,
}

/// Partition moves, sorted by partition.
#[derive(Serialize, ToSchema)]
pub struct PartitionMoves {
    moves: Vec<PartitionMove>,
}

/// A change of one partition's replicas.
#[derive(Serialize, ToSchema)]
struct PartitionMove {
    topic: String,
    partition: i32,
    original_replicas: Vec<i32>,
    target_replicas: Vec<i32>,
}

/// The partitions that needed a leader election.
#[derive(Serialize, ToSchema)]
pub struct LeaderElections {
    elections: Vec<LeaderElection>,
}

/// The result of one leader election.
#[derive(Serialize, ToSchema)]
struct LeaderElection {
    topic: String,
    partition: i32,
    /// Null if a leader was elected. Otherwise a Kafka error, such as `PREFERRED_LEADER_NOT_AVAILABLE`.
    #[schema(required)]
    kafka_error: Option<&'static str>,
}

impl ClusterStatus {
    #[must_use]
    pub fn new(state: &ClusterState, with_partitions: bool) -> Self {
        let loads = state.loads();
        let voters = state
            .quorum
            .iter()
            .flat_map(|quorum| &quorum.voters)
            .map(|voter| voter.id);
        let ids: BTreeSet<BrokerId> = state.brokers.keys().copied().chain(voters).collect();
        let nodes = ids
            .into_iter()
            .map(|id| node(state, id, loads.get(&id).copied().unwrap_or_default()));
        ClusterStatus {
            cluster_id: state.id.clone(),
            nodes: nodes.collect(),
            quorum: state.quorum.as_ref().map(QuorumStatus::from),
            faults: ClusterHealth::from(state).faults,
            topics: with_partitions.then(|| topics(state)),
        }
    }
}

fn node(state: &ClusterState, id: BrokerId, load: BrokerLoad) -> NodeStatus {
    let (broker, settings) = (state.brokers.get(&id), state.settings.get(&id));
    let voter = state.quorum.as_ref().and_then(|quorum| quorum.voter(id));
    let is_configured = || state.quorum.is_none() && state.configured_voters().contains(&id);
    let is_controller = voter.is_some() || settings.map_or_else(is_configured, |it| it.is_controller);
    let endpoint = broker.map(|broker| &broker.node).or_else(|| voter?.endpoint.as_ref());
    let roles = [broker.map(|_| "broker"), is_controller.then_some("controller")];
    NodeStatus {
        id: id.get(),
        roles: roles.into_iter().flatten().collect(),
        state: match broker {
            Some(broker) if broker.fenced => "fenced",
            Some(_) if !state.is_running(id) => "unreachable",
            None if voter.is_some_and(admin::QuorumMember::is_lagging) => "lagging",
            _ => "running",
        },
        address: endpoint.map(client::Node::address),
        rack: endpoint.and_then(|node| node.rack.clone()),
        broker: broker.map(|broker| broker_status(broker, load, settings.map(|it| it.cordoned))),
    }
}

fn broker_status(broker: &BrokerState, load: BrokerLoad, cordoned: Option<bool>) -> BrokerStatus {
    let has_answered = broker.directories.is_some();
    let directories = broker.directories.iter().flatten().map(|it| DirectoryStatus {
        path: it.path.clone(),
        offline: it.offline,
        total_bytes: it.total_bytes,
        usable_bytes: it.usable_bytes,
    });
    BrokerStatus {
        fenced: broker.fenced,
        cordoned,
        leaders: load.leaders,
        preferred_leaders: load.preferred_leaders,
        replicas: load.replicas,
        out_of_sync_replicas: load.out_of_sync,
        lag: has_answered.then_some(load.lag),
        size_bytes: has_answered.then_some(load.size_bytes),
        directories: directories.collect(),
    }
}

fn topics(state: &ClusterState) -> Vec<TopicReplicas> {
    let mut topics: BTreeMap<&TopicName, Vec<PartitionReplicas>> = BTreeMap::new();
    for (name, partition) in &state.partitions {
        topics.entry(&name.topic).or_default().push(replicas(name, partition));
    }
    topics
        .into_iter()
        .map(|(name, partitions)| TopicReplicas {
            name: name.to_string(),
            partitions,
        })
        .collect()
}

fn replicas(name: &TopicPartition, partition: &PartitionState) -> PartitionReplicas {
    let replicas = partition.replicas.iter().map(|id| ReplicaStatus {
        broker: id.get(),
        in_sync: partition.in_sync.contains(id),
        lag: partition.logs.get(id).map(|log| log.lag),
        size_bytes: partition.logs.get(id).map(|log| log.size_bytes),
    });
    PartitionReplicas {
        partition: name.partition.get(),
        leader: partition.leader.map(BrokerId::get),
        replicas: replicas.collect(),
        adding: numbers(&partition.adding),
        removing: numbers(&partition.removing),
    }
}

fn numbers(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.get()).collect()
}

impl From<&admin::Quorum> for QuorumStatus {
    fn from(quorum: &admin::Quorum) -> Self {
        let member = |it: &admin::QuorumMember| QuorumMember {
            id: it.id.get(),
            directory_id: it.directory.to_string(),
            address: it.endpoint.as_ref().map(client::Node::address),
            lag: it.lag,
            since_fetch_ms: it.since_fetch.and_then(|since| since.as_millis().try_into().ok()),
            lagging: it.is_lagging(),
        };
        QuorumStatus {
            leader: quorum.leader.get(),
            epoch: quorum.epoch,
            voters: quorum.voters.iter().map(member).collect(),
            observers: quorum.observers.iter().map(member).collect(),
            bootstrap_line: quorum.bootstrap_line(),
        }
    }
}

impl From<&ClusterState> for ClusterHealth {
    fn from(state: &ClusterState) -> Self {
        ClusterHealth::new(state.faults())
    }
}

impl ClusterHealth {
    #[must_use]
    pub fn new(faults: Vec<Fault>) -> Self {
        let faults = faults.into_iter().map(|fault| ClusterFault {
            code: fault.code.name(),
            severity: if fault.impact == Impact::Stalled {
                "critical"
            } else {
                "warning"
            },
            detail: fault.detail,
            remedy: fault.remedy,
            nodes: numbers(&fault.nodes),
            partition_count: fault.partitions.len(),
            partitions: fault
                .partitions
                .iter()
                .take(FAULT_PARTITIONS_MAX)
                .map(ToString::to_string)
                .collect(),
        });
        let faults: Vec<ClusterFault> = faults.collect();
        ClusterHealth {
            healthy: faults.is_empty(),
            faults,
        }
    }
}

impl From<&[Move]> for PartitionMoves {
    fn from(moves: &[Move]) -> Self {
        let moves = moves.iter().map(|it| PartitionMove {
            topic: it.partition.topic.to_string(),
            partition: it.partition.partition.get(),
            original_replicas: numbers(&it.from),
            target_replicas: numbers(&it.to),
        });
        PartitionMoves { moves: moves.collect() }
    }
}

impl From<&Elected> for LeaderElections {
    fn from(elected: &Elected) -> Self {
        let elections = elected.iter().map(|(name, result)| LeaderElection {
            topic: name.topic.to_string(),
            partition: name.partition.get(),
            kafka_error: result.as_ref().err().map(|error| error.code().name()),
        });
        LeaderElections {
            elections: elections.collect(),
        }
    }
}
