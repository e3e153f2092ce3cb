//! AlterPartitionReassignments and ListPartitionReassignments.

use protocol::messages::alter_partition_reassignments_request::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsRequest;

use super::in_sync::{set_in_sync, three};
use super::*;

pub(super) fn reassign(
    cluster: &mut Cluster,
    name: &str,
    index: i32,
    replicas: Option<&[i32]>,
) -> (ErrorCode, Option<String>) {
    let partition = ReassignablePartition {
        partition_index: index,
        replicas: replicas.map(<[i32]>::to_vec),
        ..Default::default()
    };
    let request = AlterPartitionReassignmentsRequest {
        topics: vec![ReassignableTopic {
            name: name.into(),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    };
    let response = cluster
        .op(|controller, _| Ok(controller.alter_partition_reassignments(&request)))
        .unwrap();
    let result = &response.responses[0].partitions[0];
    (
        code(result.error_code),
        result.error_message.as_ref().map(|text| text.to_string()),
    )
}

#[test]
fn invalid_reassignments_are_refused() {
    let mut cluster = Cluster::with_brokers(2);
    cluster.create(vec![topic("t", 1, 1)]);
    let has = cluster.partition("t", 0).replicas[0].get();
    assert_eq!(reassign(&mut cluster, "t", 0, Some(&[has])), (ErrorCode::None, None));
    let mut refused = |name, index, replicas: Option<&[i32]>| {
        let (code, message) = reassign(&mut cluster, name, index, replicas);
        (code, message.unwrap())
    };
    let unknown = ErrorCode::UnknownTopicOrPartition;
    let no_topic = "Unable to find a topic named n.".to_owned();
    assert_eq!(refused("n", 0, Some(&[has])), (unknown, no_topic));
    let no_partition = "Unable to find partition t:7.".to_owned();
    assert_eq!(refused("t", 7, Some(&[has])), (unknown, no_partition));
    assert_eq!(refused("t", 0, None).0, ErrorCode::NoReassignmentInProgress);
    let broker = "The manual partition assignment includes broker 9, but no such broker is registered.";
    let invalid = ErrorCode::InvalidReplicaAssignment;
    assert_eq!(refused("t", 0, Some(&[9])), (invalid, broker.to_owned()));
    assert_eq!(refused("t", 0, Some(&[])).0, invalid);
    assert_eq!(refused("t", 0, Some(&[has, has])).0, invalid);
}

/// Partition t-0 on brokers 0, 1 and 2 of five, with a reassignment to `target`.
fn moving_to(target: &[i32]) -> Cluster {
    let mut cluster = three();
    cluster.join(3);
    cluster.join(4);
    assert_eq!(reassign(&mut cluster, "t", 0, Some(target)), (ErrorCode::None, None));
    cluster
}

/// The replicas of t-0, with the listed reassignment if there is one.
fn listed(cluster: &Cluster) -> String {
    let partition = cluster.partition("t", 0);
    let directories = partition
        .replicas
        .iter()
        .map(|id| registration(id.get(), 1).log_dirs[0]);
    assert_eq!(partition.directories, directories.collect::<Vec<_>>());
    let outcome = cluster
        .controller
        .list_partition_reassignments(&ListPartitionReassignmentsRequest::default());
    match outcome.response.topics.first().map(|topic| &topic.partitions[0]) {
        Some(it) => format!(
            "{:?} +{:?} -{:?}",
            it.replicas, it.adding_replicas, it.removing_replicas
        ),
        None => format!("{:?}", partition.replicas),
    }
}

#[test]
fn a_reassignment_completes_when_all_new_replicas_are_in_sync() {
    let mut cluster = moving_to(&[4, 3, 2]);
    assert_eq!(set_in_sync(&mut cluster, &[0, 1, 2, 3]), ErrorCode::None);
    assert_eq!(listed(&cluster), "[4, 3, 2, 0, 1] +[3, 4] -[0, 1]");
    assert_eq!(set_in_sync(&mut cluster, &[0, 1, 2, 3, 4]), ErrorCode::NewLeaderElected);
    assert_eq!(listed(&cluster), "[4, 3, 2]");
    assert_eq!(
        cluster.state("t", 0),
        "leader Some(4) isr [2, 3, 4] elr [] last [] Recovered epochs 1 3"
    );
}

#[test]
fn only_the_removal_of_a_replica_raises_the_leader_epoch() {
    let mut cluster = moving_to(&[2, 1, 0]);
    assert_eq!(
        cluster.state("t", 0),
        "leader Some(0) isr [0, 1, 2] elr [] last [] Recovered epochs 0 1"
    );
    reassign(&mut cluster, "t", 0, Some(&[1, 0]));
    assert_eq!(listed(&cluster), "[1, 0]");
    assert_eq!(
        cluster.state("t", 0),
        "leader Some(0) isr [0, 1] elr [] last [] Recovered epochs 1 2"
    );
}

#[test]
fn an_in_sync_replica_is_not_dropped_in_favour_of_one_that_lags() {
    let mut cluster = three();
    set_in_sync(&mut cluster, &[0, 1]);
    reassign(&mut cluster, "t", 0, Some(&[0, 2]));
    assert_eq!(listed(&cluster), "[0, 2, 1] +[] -[1]");
    set_in_sync(&mut cluster, &[0, 1, 2]);
    assert_eq!(listed(&cluster), "[0, 2]");
}

#[test]
fn a_new_target_replaces_the_old_one_and_cancelling_restores_the_original() {
    let mut cluster = moving_to(&[0, 1, 3]);
    reassign(&mut cluster, "t", 0, Some(&[0, 1, 4]));
    assert_eq!(listed(&cluster), "[0, 1, 4, 2] +[4] -[2]");
    assert_eq!(reassign(&mut cluster, "t", 0, None), (ErrorCode::None, None));
    assert_eq!(listed(&cluster), "[0, 1, 2]");
}

#[test]
fn cancelling_never_drops_the_only_complete_replica() {
    let mut cluster = moving_to(&[3, 4]);
    set_in_sync(&mut cluster, &[0, 3]);
    for id in [0, 3] {
        cluster.fence(id);
        assert_eq!(
            reassign(&mut cluster, "t", 0, None).0,
            ErrorCode::InvalidReplicaAssignment
        );
    }
}

#[test]
fn cancelling_does_not_return_to_a_single_replica_that_lags() {
    let mut cluster = moving_to(&[0]);
    reassign(&mut cluster, "t", 0, Some(&[2, 3, 4]));
    set_in_sync(&mut cluster, &[0, 2, 3]);
    cluster.fence(0);
    cluster.unfence(0);
    assert_eq!(
        reassign(&mut cluster, "t", 0, None).0,
        ErrorCode::InvalidReplicaAssignment
    );
}

#[test]
fn replicas_that_are_being_added_do_not_raise_the_minimum() {
    let mut cluster = moving_to(&[0]);
    reassign(&mut cluster, "t", 0, Some(&[0, 3, 4]));
    set_in_sync(&mut cluster, &[0, 3]);
    set_in_sync(&mut cluster, &[0]);
    assert_eq!(cluster.partition("t", 0).eligible_leader_replicas, []);
}
