//! Elections that compare logs. Topic `t` has replicas 0, 1 and 2, and needs two in sync.

use model::LeaderEpoch;

use super::elections::{UNCLEAN, elect};
use super::in_sync::{set_in_sync, three};
use super::*;
use crate::{LogReports, LogSummary};

/// A synced log with these epochs and start offsets.
fn log(epochs: &[(i32, i64)], end: i64) -> LogSummary {
    LogSummary {
        end: Offset::new(end),
        epochs: Vec::from_iter(epochs.iter().map(|it| (LeaderEpoch::new(it.0), Offset::new(it.1)))),
        is_durable: true,
        ..LogSummary::default()
    }
}

fn ending(end: i64) -> LogSummary {
    log(&[(0, 0)], end)
}

fn in_sync_in(epoch: i32, log: LogSummary) -> LogSummary {
    LogSummary {
        in_sync_epoch: Some(LeaderEpoch::new(epoch)),
        ..log
    }
}

fn report(cluster: &mut Cluster, id: i32, log: &LogSummary) {
    let mut heartbeat = cluster.alive(id);
    LogReports::collect(cluster.image(), BrokerId::new(id), |_, _| Some(log.clone())).add_to(&mut heartbeat);
    cluster.heartbeat(&heartbeat).unwrap();
    cluster.maintain();
}

fn leader(cluster: &Cluster) -> Option<i32> {
    cluster.partition("t", 0).leader.map(BrokerId::get)
}

/// All brokers crash, and these register again. The others are fenced.
fn crash(mut cluster: Cluster, returning: &[i32]) -> Cluster {
    cluster.pass(9_000);
    for id in returning {
        cluster.register(&registration(*id, 2)).unwrap();
    }
    while let Some(fencing) = cluster.controller.fence_stale_broker(cluster.now) {
        cluster.append(fencing);
    }
    cluster.maintain();
    assert_eq!(leader(&cluster), None);
    cluster
}

#[test]
fn two_of_three_replicas_elect_the_longer_log_after_a_crash_of_all() {
    for (ends, expected) in [([10, 12], 1), ([12, 10], 0), ([10, 10], 0)] {
        let mut cluster = crash(three(), &[0, 1]);
        report(&mut cluster, 1, &ending(ends[1]));
        assert_eq!(leader(&cluster), None, "broker 0 runs and has not reported");
        report(&mut cluster, 0, &ending(ends[0]));
        assert_eq!(leader(&cluster), Some(expected));
        let partition = cluster.partition("t", 0);
        assert_eq!(partition.eligible_leader_replicas, [BrokerId::new(2)]);
        assert_eq!(partition.last_unclean_election.0, None);
    }
}

#[test]
fn an_eligible_replica_that_reports_while_it_starts_is_not_passed_over_for_an_equal_log() {
    for (end, while_starting, expected) in [(10, None, 2), (11, Some(0), 0)] {
        let mut cluster = crash(three(), &[0]);
        let eligible = cluster.partition("t", 0).eligible_leader_replicas.clone();
        assert!(eligible.contains(&BrokerId::new(2)));
        report(&mut cluster, 0, &ending(end));
        let mut starting = BrokerHeartbeatRequest {
            want_fence: true,
            ..cluster.alive(2)
        };
        LogReports::collect(cluster.image(), BrokerId::new(2), |_, _| Some(ending(10))).add_to(&mut starting);
        cluster.heartbeat(&starting).unwrap();
        cluster.maintain();
        assert_eq!(leader(&cluster), while_starting);
        report(&mut cluster, 2, &ending(10));
        assert_eq!(leader(&cluster), Some(expected));
    }
}

#[test]
fn the_last_leader_needs_a_second_opinion_and_loses_to_a_longer_log() {
    let mut cluster = three();
    set_in_sync(&mut cluster, &[0, 1]);
    cluster.fence(1);
    let mut cluster = crash(cluster, &[0]);
    report(&mut cluster, 0, &ending(100));
    assert_eq!(leader(&cluster), None);
    cluster.register(&registration(1, 2)).unwrap();
    report(&mut cluster, 1, &ending(1000));
    assert_eq!(leader(&cluster), Some(1));
}

#[test]
fn replicas_that_were_out_of_sync_wait_for_an_operator() {
    let mut cluster = three();
    configs::alter(&mut cluster, (2, "t"), configs::SET, "min.insync.replicas", Some("1"));
    set_in_sync(&mut cluster, &[0]);
    let mut cluster = crash(cluster, &[1, 2]);
    report(&mut cluster, 1, &ending(5));
    assert_eq!(elect(&mut cluster, UNCLEAN, None), [ErrorCode::LeaderNotAvailable]);
    report(&mut cluster, 2, &ending(7));
    assert_eq!(leader(&cluster), None);
    assert_eq!(elect(&mut cluster, UNCLEAN, None), [ErrorCode::None]);
    let partition = cluster.partition("t", 0);
    assert_eq!(partition.leader, Some(BrokerId::new(2)));
    assert_eq!(partition.last_unclean_election.0, Some(partition.leader_epoch));

    // A broker that returns after a snapshot must still save the records that this election has discarded.
    let mut loaded = Replay::default();
    for record in cluster.image().records() {
        loaded.record(&record).unwrap();
    }
    let loaded = loaded.image().topics.partition("t", PartitionIndex::new(0)).unwrap();
    assert_eq!(loaded.last_unclean_election.0, Some(partition.leader_epoch));
}

#[test]
fn logs_that_are_not_synced_must_all_be_compared() {
    let unsynced = |end| LogSummary {
        is_durable: false,
        ..ending(end)
    };
    let mut cluster = crash(three(), &[0, 1]);
    report(&mut cluster, 0, &unsynced(5));
    report(&mut cluster, 1, &unsynced(6));
    assert_eq!(leader(&cluster), None);
    cluster.register(&registration(2, 2)).unwrap();
    report(&mut cluster, 2, &unsynced(4));
    assert_eq!(leader(&cluster), Some(1));
}

#[test]
fn a_later_epoch_wins_over_a_witness_only_if_it_continues_its_log_or_was_committed() {
    let later = |start, high_watermark| LogSummary {
        high_watermark: Offset::new(high_watermark),
        ..log(&[(0, 0), (1, start)], 12)
    };
    for (other, expected) in [(later(10, 0), 1), (later(11, 0), 0), (later(10, 11), 0)] {
        let mut cluster = crash(three(), &[0, 1]);
        report(&mut cluster, 0, &other);
        report(&mut cluster, 1, &in_sync_in(2, ending(11)));
        assert_eq!(leader(&cluster), Some(expected), "{other:?}");
    }
}

#[test]
fn a_witness_from_a_snapshot_loses_to_a_later_epoch_that_has_replaced_its_last_records() {
    for snapshot in [ending(11), in_sync_in(1, ending(11))] {
        let mut cluster = crash(three(), &[0, 1]);
        report(&mut cluster, 0, &log(&[(0, 0), (1, 10)], 12));
        report(&mut cluster, 1, &snapshot);
        assert_eq!(leader(&cluster), Some(0), "{snapshot:?}");
    }
}

#[test]
fn a_broker_that_is_known_to_be_starting_is_awaited_for_one_session() {
    let mut cluster = crash(three(), &[0, 1]);
    cluster.controller.note_restart(BrokerId::new(2), cluster.now);
    for expected in [None, None, Some(0)] {
        (0..2).for_each(|id| report(&mut cluster, id, &ending(5)));
        assert_eq!(leader(&cluster), expected);
        cluster.pass(5_000);
    }
}

#[test]
fn an_unclean_election_does_not_count_on_a_broker_that_has_just_stopped() {
    let mut cluster = three();
    configs::alter(&mut cluster, (2, "t"), configs::SET, "min.insync.replicas", Some("1"));
    set_in_sync(&mut cluster, &[0]);
    let mut cluster = crash(cluster, &[1, 2]);
    let mut starting = BrokerHeartbeatRequest {
        want_fence: true,
        ..cluster.alive(2)
    };
    LogReports::collect(cluster.image(), BrokerId::new(2), |_, _| Some(ending(7))).add_to(&mut starting);
    cluster.heartbeat(&starting).unwrap();
    let mut running = cluster.alive(1);
    LogReports::collect(cluster.image(), BrokerId::new(1), |_, _| Some(ending(5))).add_to(&mut running);
    cluster.heartbeat(&running).unwrap();
    assert_eq!(elect(&mut cluster, UNCLEAN, None), [ErrorCode::LeaderNotAvailable]);
    starting.want_shut_down = true;
    cluster.heartbeat(&starting).unwrap();
    assert_eq!(elect(&mut cluster, UNCLEAN, None), [ErrorCode::None]);
    assert_eq!(leader(&cluster), Some(1));
}

#[test]
fn brokers_that_return_to_a_new_controller_stay_in_sync_until_the_dead_one_is_fenced() {
    for dead in 0..3 {
        let mut cluster = three();
        configs::alter(&mut cluster, (2, "t"), configs::SET, "min.insync.replicas", Some("1"));
        cluster.fail_over();
        let returning = Vec::from_iter((0..3).filter(|id| *id != dead));
        for id in &returning {
            let refusal = cluster.register(&registration(*id, 2)).unwrap_err();
            assert_eq!(refusal.code, ErrorCode::RequestTimedOut);
        }
        cluster.pass(9_000);
        while let Some(fencing) = cluster.controller.fence_stale_broker(cluster.now) {
            cluster.append(fencing);
        }
        let mut cluster = crash(cluster, &returning);
        returning.iter().for_each(|id| report(&mut cluster, *id, &ending(5)));
        assert_eq!(leader(&cluster), Some(returning[0]));
    }
}

#[test]
fn a_report_does_not_outlive_its_process_or_its_controller() {
    for fails_over in [false, true] {
        let mut cluster = crash(three(), &[0, 1]);
        report(&mut cluster, 1, &ending(9));
        match fails_over {
            true => cluster.fail_over(),
            false => {
                cluster.pass(9_000);
                cluster.register(&registration(1, 3)).unwrap();
            }
        }
        report(&mut cluster, 0, &ending(5));
        assert_eq!(leader(&cluster), None);
        report(&mut cluster, 1, &ending(1));
        assert_eq!(leader(&cluster), Some(0));
    }
}

#[test]
fn with_a_broker_that_cannot_report_the_last_leader_leads_as_in_kafka() {
    let mut cluster = crash(three(), &[0, 1, 2]);
    cluster.unfence(0);
    report(&mut cluster, 1, &ending(9));
    assert_eq!(leader(&cluster), None);
    report(&mut cluster, 2, &ending(1));
    assert_eq!(leader(&cluster), Some(2));
}

#[test]
fn a_report_does_not_count_after_the_partition_has_had_a_leader() {
    let mut cluster = crash(three(), &[0, 1]);
    report(&mut cluster, 0, &ending(9));
    cluster.pass(5_000);
    report(&mut cluster, 1, &ending(5));
    assert_eq!(leader(&cluster), Some(0));
    cluster.pass(5_000);
    cluster.register(&registration(0, 3)).unwrap();
    report(&mut cluster, 0, &ending(9));
    assert_eq!(
        leader(&cluster),
        None,
        "broker 1 may have copied records since its report"
    );
    report(&mut cluster, 1, &ending(12));
    assert_eq!(leader(&cluster), Some(1));
}
