//! The nodes, the quorum, the health and the partition moves of a cluster.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The nodes of the cluster, its controller quorum and its faults.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ClusterStatus {
    pub cluster_id: String,
    /// The registered brokers and the voters, sorted by id.
    pub nodes: Vec<NodeStatus>,
    /// Null if no active controller answers.
    #[schema(required)]
    pub quorum: Option<QuorumStatus>,
    pub faults: Vec<ClusterFault>,
    /// The age of the newest complete backup point, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_age_ms: Option<u64>,
    /// The replicas of all partitions, if requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topics: Option<Vec<TopicReplicas>>,
}

/// A node of the cluster.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct NodeStatus {
    pub id: i32,
    /// `broker`, `controller` or both.
    pub roles: Vec<String>,
    /// `running`; for a broker also `fenced` or `unreachable`; for a dedicated controller also `lagging`.
    pub state: String,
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
#[derive(Serialize, Deserialize, ToSchema)]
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
#[derive(Serialize, Deserialize, ToSchema)]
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
#[derive(Serialize, Deserialize, ToSchema)]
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
#[derive(Serialize, Deserialize, ToSchema)]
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
    /// The age of the newest complete backup point, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_age_ms: Option<u64>,
}

/// Something that needs an operator's attention.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ClusterFault {
    /// `no_quorum`, `offline_partitions`, `under_min_isr_partitions`, `corrupt_records`, `truncated_records`,
    /// `duplicate_address`, `offline_directory`, `full_disk`, `fenced_broker`, `unreachable_broker`,
    /// `under_replicated_partitions`, `balance_blocked`, `replaced_voter`, `lagging_voter`, `standalone_configuration`,
    /// `hanging_transaction`, `long_transaction`, `uncleanable_partitions`, `stray_partitions`, `unenforced_validator`,
    /// `unenforced_acls`, `outdated_acls`, `unauthorized_nodes`, `certificate`, `lost_schemas`, `stalled_queue`,
    /// `ignored_remote_storage`, `invalid_connections`, `source_failed`, `archive_damaged`, `backup_overdue`,
    /// `archive_behind`, `restoring_topic`, `processor_fault` or `worker_disconnected`.
    pub code: String,
    /// `critical` if requests fail or readers are stuck now, otherwise `warning`.
    pub severity: String,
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
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TopicReplicas {
    pub name: String,
    pub partitions: Vec<PartitionReplicas>,
}

/// The replicas of a partition.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PartitionReplicas {
    pub partition: i32,
    #[schema(required)]
    pub leader: Option<i32>,
    /// The preferred leader comes first.
    pub replicas: Vec<ReplicaStatus>,
    /// The brokers that a move adds.
    pub adding: Vec<i32>,
    /// The brokers that a move removes.
    pub removing: Vec<i32>,
}

/// One replica. Its lag and size are null if its broker does not report them.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ReplicaStatus {
    pub broker: i32,
    pub in_sync: bool,
    /// The committed records that it lacks.
    #[schema(required)]
    pub lag: Option<u64>,
    #[schema(required)]
    pub size_bytes: Option<u64>,
}

/// Partition moves, sorted by partition.
#[derive(Serialize, ToSchema)]
pub struct PartitionMoves {
    pub moves: Vec<PartitionMove>,
}

/// A change of one partition's replicas.
#[derive(Serialize, ToSchema)]
pub struct PartitionMove {
    pub topic: String,
    pub partition: i32,
    pub original_replicas: Vec<i32>,
    pub target_replicas: Vec<i32>,
}

/// The moves that would heal the cluster or make it even, and those under way.
#[derive(Serialize, ToSchema)]
pub struct ClusterBalance {
    /// What moves by itself: `off` for nothing, `heal` for the replicas of dead brokers, or `even` for the whole plan. It is `off`
    /// beside Apache Kafka or an earlier release.
    pub mode: String,
    /// How long a broker must be down to count as dead. Null beside Apache Kafka or an earlier release, like the next field.
    #[schema(required)]
    pub dead_after_ms: Option<u64>,
    /// Each broker's limit for copying.
    #[schema(required)]
    pub bytes_per_second: Option<u64>,
    /// The brokers that are down and have replicas. If there are any, the plan only replaces those.
    pub down_brokers: Vec<i32>,
    /// The moves under way, automatic and manual.
    pub running_moves: usize,
    /// What they have yet to copy.
    pub running_bytes: u64,
    /// The moves that have not started.
    pub planned_moves: usize,
    pub planned_bytes: u64,
    /// The first 100 of them, in the topics that the caller may describe.
    pub plan: Vec<PlannedMove>,
    /// What the plan cannot achieve, and why.
    pub obstacles: Vec<ClusterFault>,
}

/// A move that has not started.
#[derive(Serialize, ToSchema)]
pub struct PlannedMove {
    pub topic: String,
    pub partition: i32,
    pub original_replicas: Vec<i32>,
    pub target_replicas: Vec<i32>,
    /// `dead_broker`, `racks`, `replicas` or `leaders`.
    pub reason: String,
    /// What it copies. A change of the preferred leader copies nothing.
    pub size_bytes: u64,
}

/// The result of a request to even out the cluster.
#[derive(Serialize, ToSchema)]
pub struct BalancingMoves {
    /// Those in the topics that the caller may describe.
    pub moves: Vec<PartitionMove>,
    /// Why the cluster will still be uneven after the moves.
    pub obstacles: Vec<ClusterFault>,
    /// How many partitions were left out, because they are moving or have a replica out of sync.
    pub unsettled_partitions: usize,
}

/// The partitions that needed a leader election.
#[derive(Serialize, ToSchema)]
pub struct LeaderElections {
    pub elections: Vec<LeaderElection>,
}

/// The result of one leader election.
#[derive(Serialize, ToSchema)]
pub struct LeaderElection {
    pub topic: String,
    pub partition: i32,
    /// Null if a leader was elected. Otherwise a Kafka error, such as `PREFERRED_LEADER_NOT_AVAILABLE`.
    #[schema(required)]
    pub kafka_error: Option<&'static str>,
}
