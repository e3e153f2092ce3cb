//! Makes the documents about a cluster, for the HTTP API and the command line.

use std::collections::{BTreeMap, BTreeSet};

use api::cluster::{
    BrokerStatus, ClusterFault, ClusterHealth, ClusterStatus, DirectoryStatus, LeaderElection, LeaderElections,
    NodeStatus, PartitionMove, PartitionMoves, PartitionReplicas, QuorumMember, QuorumStatus, ReplicaStatus,
    TopicReplicas,
};
use client::admin::{self, BrokerLoad, BrokerState, ClusterState, Elected, Move, PartitionState};
use model::{BrokerId, Fault, Impact, TopicName, TopicPartition};

/// The most partitions that a fault names.
const FAULT_PARTITIONS_MAX: usize = 100;

#[must_use]
pub fn cluster_status(state: &ClusterState, with_partitions: bool) -> ClusterStatus {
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
        quorum: state.quorum.as_ref().map(quorum_status),
        faults: cluster_health(crate::health::faults(state)).faults,
        backup_age_ms: state.backup_age_ms,
        topics: with_partitions.then(|| topics(state)),
    }
}

/// What a broker answers to [`client::Client::broker_survey`].
#[must_use]
pub fn encoded_status(state: &ClusterState) -> Vec<u8> {
    serde_json::to_vec(&cluster_status(state, false)).expect("a status has only text, numbers and lists")
}

fn node(state: &ClusterState, id: BrokerId, load: BrokerLoad) -> NodeStatus {
    let (broker, settings) = (state.brokers.get(&id), state.settings.get(&id));
    let voter = state.quorum.as_ref().and_then(|quorum| quorum.voter(id));
    let is_configured = || state.quorum.is_none() && state.configured_voters().contains(&id);
    let is_controller = voter.is_some() || settings.map_or_else(is_configured, |it| it.is_controller);
    let endpoint = broker.map(|broker| &broker.node).or_else(|| voter?.endpoint.as_ref());
    let roles = [broker.map(|_| "broker"), is_controller.then_some("controller")];
    let node_state = match broker {
        Some(broker) if broker.fenced => "fenced",
        Some(_) if !state.is_running(id) => "unreachable",
        None if voter.is_some_and(admin::QuorumMember::is_lagging) => "lagging",
        _ => "running",
    };

    NodeStatus {
        id: id.get(),
        roles: roles.into_iter().flatten().map(str::to_owned).collect(),
        state: node_state.to_owned(),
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

pub(crate) fn numbers(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.get()).collect()
}

#[must_use]
pub fn quorum_status(quorum: &admin::Quorum) -> QuorumStatus {
    let member = |member: &admin::QuorumMember| QuorumMember {
        id: member.id.get(),
        directory_id: member.directory.to_string(),
        address: member.endpoint.as_ref().map(client::Node::address),
        lag: member.lag,
        since_fetch_ms: member.since_fetch.and_then(|since| since.as_millis().try_into().ok()),
        lagging: member.is_lagging(),
    };
    QuorumStatus {
        leader: quorum.leader.get(),
        epoch: quorum.epoch,
        voters: quorum.voters.iter().map(member).collect(),
        observers: quorum.observers.iter().map(member).collect(),
        bootstrap_line: quorum.bootstrap_line(),
    }
}

#[must_use]
pub fn cluster_health(faults: Vec<Fault>) -> ClusterHealth {
    let faults = faults.into_iter().map(|fault| ClusterFault {
        code: fault.code.name().to_owned(),
        severity: if fault.impact == Impact::Stalled {
            "critical".to_owned()
        } else {
            "warning".to_owned()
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
        backup_age_ms: None,
    }
}

#[must_use]
pub fn partition_moves(moves: &[Move]) -> PartitionMoves {
    let moves = moves.iter().map(|planned| PartitionMove {
        topic: planned.partition.topic.to_string(),
        partition: planned.partition.partition.get(),
        original_replicas: numbers(&planned.from),
        target_replicas: numbers(&planned.to),
    });
    PartitionMoves { moves: moves.collect() }
}

#[must_use]
pub fn leader_elections(elected: &Elected) -> LeaderElections {
    let elections = elected.iter().map(|(name, result)| LeaderElection {
        topic: name.topic.to_string(),
        partition: name.partition.get(),
        kafka_error: result.as_ref().err().map(|error| error.code().name()),
    });
    LeaderElections {
        elections: elections.collect(),
    }
}
