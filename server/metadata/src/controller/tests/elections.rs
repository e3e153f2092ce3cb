//! Who leads: eligible replicas, preferred elections and unclean elections.

use protocol::messages::elect_leaders_request::{ElectLeadersRequest, TopicPartitions};

use super::configs::{SET, alter};
use super::in_sync::{set_in_sync, three};
use super::*;

const PREFERRED: i8 = 0;
pub(super) const UNCLEAN: i8 = 1;

pub(super) fn elect(cluster: &mut Cluster, election_type: i8, partitions: Option<&[i32]>) -> Vec<ErrorCode> {
    let of_topic = |partitions: &[i32]| TopicPartitions {
        topic: "t".into(),
        partitions: partitions.to_vec(),
        ..Default::default()
    };
    let request = ElectLeadersRequest {
        election_type,
        topic_partitions: partitions.map(|partitions| vec![of_topic(partitions)]),
        ..Default::default()
    };
    let response = cluster.op(|controller, _| controller.elect_leaders(&request)).unwrap();
    let results = response.replica_election_results[0].partition_result.iter();
    results.map(|result| code(result.error_code)).collect()
}

/// Only broker 0 runs, and it may lack committed records.
fn leaderless() -> Cluster {
    let mut cluster = three();
    (0..3).for_each(|id| cluster.fence(id));
    cluster.unfence(0);
    assert_eq!(cluster.maintain(), 0);
    cluster
}

#[test]
fn an_in_sync_replica_is_elected_before_an_eligible_one() {
    let mut cluster = three();
    alter(&mut cluster, (2, "t"), SET, "min.insync.replicas", Some("3"));
    set_in_sync(&mut cluster, &[0, 2]);
    cluster.fence(0);
    assert_eq!(
        cluster.state("t", 0),
        "leader Some(2) isr [2] elr [0, 1] last [] Recovered epochs 1 2"
    );
}

#[test]
fn a_new_minimum_clears_the_eligible_replicas_only_under_a_leader() {
    let mut cluster = three();
    set_in_sync(&mut cluster, &[0]);
    alter(&mut cluster, (2, "t"), SET, "min.insync.replicas", Some("1"));
    assert_eq!(
        cluster.state("t", 0),
        "leader Some(0) isr [0] elr [] last [] Recovered epochs 0 2"
    );

    let mut cluster = leaderless();
    alter(&mut cluster, (2, "t"), SET, "min.insync.replicas", Some("1"));
    assert_eq!(
        cluster.state("t", 0),
        "leader None isr [] elr [1, 2] last [2] Recovered epochs 3 5"
    );
    // One replica is now enough to commit, so broker 2 falls behind.
    cluster.unfence(1);
    assert_eq!(
        cluster.state("t", 0),
        "leader Some(1) isr [1] elr [] last [] Recovered epochs 4 6"
    );
}

#[test]
fn a_preferred_election_needs_the_first_replica_in_sync() {
    let mut cluster = three();
    assert_eq!(elect(&mut cluster, PREFERRED, None), []);
    let results = elect(&mut cluster, PREFERRED, Some(&[0, 7]));
    assert_eq!(
        results,
        [ErrorCode::ElectionNotNeeded, ErrorCode::UnknownTopicOrPartition]
    );
    cluster.fence(0);
    cluster.unfence(0);
    assert_eq!(
        elect(&mut cluster, PREFERRED, None),
        [ErrorCode::PreferredLeaderNotAvailable]
    );
    set_in_sync(&mut cluster, &[0, 1, 2]);
    assert_eq!(elect(&mut cluster, PREFERRED, Some(&[0, 0])), [ErrorCode::None]);
    assert_eq!(
        cluster.state("t", 0),
        "leader Some(0) isr [0, 1, 2] elr [] last [] Recovered epochs 2 3"
    );
}

#[test]
fn leaders_are_rebalanced_at_the_interval_if_that_is_enabled() {
    for enabled in [true, false] {
        let mut cluster = three();
        let configs = &mut cluster.controller.options.static_configs;
        configs.insert("auto.leader.rebalance.enable".to_owned(), enabled.to_string());
        cluster.fail_over();
        cluster.fence(0);
        cluster.unfence(0);
        set_in_sync(&mut cluster, &[0, 1, 2]);
        cluster.pass(299_999);
        assert_eq!(cluster.maintain(), 0);
        cluster.pass(1);
        cluster.maintain();
        assert_eq!(cluster.partition("t", 0).has_preferred_leader(), enabled);
    }
}

#[test]
fn an_unclean_election_follows_a_command_or_the_configuration() {
    let elected = "leader Some(0) isr [0] elr [] last [] Recovering epochs 4 4";
    let mut cluster = leaderless();
    assert_eq!(elect(&mut cluster, UNCLEAN, None), [ErrorCode::None]);
    assert_eq!(cluster.state("t", 0), elected);
    for resource in [(2, "t"), (4, "")] {
        let mut cluster = leaderless();
        alter(
            &mut cluster,
            resource,
            SET,
            "unclean.leader.election.enable",
            Some("true"),
        );
        assert_eq!((cluster.maintain(), cluster.maintain()), (1, 0));
        assert_eq!(cluster.state("t", 0), elected);
    }
}

#[test]
fn maintenance_works_through_many_partitions_in_bounded_batches() {
    let mut cluster = Cluster::with_brokers(2);
    cluster.create(vec![topic("t", 2500, 2)]);
    (0..2).for_each(|id| cluster.fence(id));
    cluster.unfence(0);
    alter(
        &mut cluster,
        (2, "t"),
        SET,
        "unclean.leader.election.enable",
        Some("true"),
    );
    assert_eq!([(); 4].map(|()| cluster.maintain()), [1000, 1000, 500, 0]);
}
