//! A leader and its followers, one fetch at a time. The simulator covers the interleavings.

use std::time::Duration;

use model::{PartitionIndex, Uuid};
use storage::Wait;

use super::*;
use crate::Fetched;
use crate::{FollowError, FollowerIdentity, ProducerHistory, ProposalOutcome, SessionRead};

const LAG_MAX: Duration = Duration::from_secs(30);

pub(super) fn state(leader: i32, leader_epoch: i32, partition_epoch: i32, in_sync: &[i32]) -> PartitionState {
    PartitionState {
        leader: Some(BrokerId::new(leader)),
        leader_epoch: LeaderEpoch::new(leader_epoch),
        partition_epoch,
        replicas: [1, 2, 3].map(BrokerId::new).to_vec(),
        in_sync: in_sync.iter().copied().map(BrokerId::new).collect(),
        eligible: Vec::new(),
        in_sync_min: 2,
        ..PartitionState::default()
    }
}

pub(super) fn tell(replica: &mut Replica<SimDisk>, state: PartitionState) -> Vec<Effect> {
    let mut effects = Vec::new();
    replica.on_state(state, Monotonic::default(), &mut effects);
    effects
}

pub(super) fn replicas(durability: Durability, in_sync: &[i32]) -> [Replica<SimDisk>; 3] {
    [1, 2, 3].map(|id| {
        let mut replica = idle(id, &SimDisk::new(1), durability);
        tell(&mut replica, state(1, 0, 0, in_sync));
        replica
    })
}

/// Runs one fetch and returns the leader's effects.
pub(super) fn fetch(follower: &mut Replica<SimDisk>, leader: &mut Replica<SimDisk>) -> Vec<Effect> {
    fetch_changed(follower, leader, |_| {})
}

/// Like [`fetch`], and lets `change` edit the leader's answer.
pub(super) fn fetch_changed(
    follower: &mut Replica<SimDisk>,
    leader: &mut Replica<SimDisk>,
    change: impl FnOnce(&mut Fetched),
) -> Vec<Effect> {
    fetch_at(follower, leader, NOW, change).unwrap()
}

pub(super) fn fetch_at(
    follower: &mut Replica<SimDisk>,
    leader: &mut Replica<SimDisk>,
    now: Timestamp,
    change: impl FnOnce(&mut Fetched),
) -> Result<Vec<Effect>, FollowError> {
    let read = SessionRead {
        key: (Uuid::ZERO, PartitionIndex::new(0)),
        position: follower.fetch_position(leader.broker).unwrap(),
        bytes_max: 1 << 20,
        min_one: true,
        is_fresh: true,
    };
    let identity = FollowerIdentity {
        id: follower.broker,
        broker_epoch: Some(7),
        may_join: true,
    };
    let mut effects = Vec::new();
    let mut fetched = match leader.on_follower_fetch(identity, &read, Monotonic::default(), &mut effects) {
        Ok(accepted) => accepted.read(&leader.log().reader(), &read, Wait::Allowed).unwrap().0,
        Err(answer) => answer,
    };
    change(&mut fetched);
    follower.on_fetched(read.position, &fetched, now, &mut |_| Ok(()), &mut Vec::new())?;
    Ok(effects)
}

fn members(replica: &mut Replica<SimDisk>) -> Vec<i32> {
    replica
        .take_proposal()
        .unwrap()
        .members
        .iter()
        .map(|(id, _)| id.get())
        .collect()
}

#[test]
fn a_commit_needs_the_disk_of_every_in_sync_replica() {
    let [mut a, mut b, _] = replicas(Durability::Fsync, &[1, 2]);
    let waiter = append(&mut a, &["x"], true).0.unwrap();
    fetch(&mut b, &mut a);
    assert_eq!(
        b.fetch_position(a.broker),
        None,
        "a fetch would acknowledge the unsynced record"
    );
    let sync = b.begin_sync().unwrap();
    finish(&mut b, sync);
    assert_eq!(fetch(&mut b, &mut a), []);
    let sync = a.begin_sync().unwrap();
    assert_eq!(finish(&mut a, sync), [Effect::Reached(waiter)]);
}

#[test]
fn a_former_leader_fails_its_producers_and_drops_what_the_new_leader_lacks() {
    let [mut a, mut b, _] = replicas(Durability::Replicated, &[1, 2]);
    append(&mut a, &["kept"], false);
    fetch(&mut b, &mut a);
    let waiter = append(&mut a, &["lost"], true).0.unwrap();
    tell(&mut b, state(2, 1, 1, &[1, 2]));
    append(&mut b, &["new"], false);
    assert!(tell(&mut a, state(2, 1, 1, &[1, 2])).contains(&Effect::Failed(waiter, ErrorCode::NotLeaderOrFollower)));
    fetch(&mut a, &mut b);
    assert_eq!(a.log().log_end_offset(), Offset::new(1));
    assert_eq!(b.latest_offset(), Err(ErrorCode::OffsetNotAvailable));
    fetch(&mut a, &mut b);
    assert_eq!(b.latest_offset(), Ok(Offset::new(1)));
}

#[test]
fn an_empty_log_and_a_new_leader_doubt_an_unknown_producer() {
    let [mut a, mut b, _] = replicas(Durability::Replicated, &[1, 2]);
    let history = |replica: &Replica<SimDisk>, millis| {
        replica.producer_history(model::ProducerId::new(7), Monotonic::from_millis(millis))
    };
    assert_eq!(history(&a, 60_000), ProducerHistory::Doubtful);
    append(&mut a, &["x"], false);
    assert_eq!(history(&a, 0), ProducerHistory::Unknown);
    fetch(&mut b, &mut a);
    tell(&mut b, state(2, 1, 1, &[1, 2]));
    assert_eq!(history(&b, 59_999), ProducerHistory::NewLeader(Monotonic::default()));
    assert_eq!(history(&b, 60_000), ProducerHistory::Unknown);
}

#[test]
fn a_lagging_follower_blocks_commits_until_the_metadata_shows_its_removal() {
    let [mut a, mut b, _] = replicas(Durability::Replicated, &[1, 2, 3]);
    let waiter = append(&mut a, &["x"], true).0.unwrap();
    fetch(&mut b, &mut a);
    fetch(&mut b, &mut a);
    let mut effects = Vec::new();
    a.on_tick(LAG_MAX, Monotonic::from_millis(30_000), &mut effects);
    assert_eq!(effects, []);
    a.on_tick(LAG_MAX, Monotonic::from_millis(30_001), &mut effects);
    assert_eq!((effects, members(&mut a)), (vec![Effect::Propose], vec![1, 2]));
    assert_eq!(tell(&mut a, state(1, 0, 1, &[1, 2])), [Effect::Reached(waiter)]);
}

#[test]
fn a_write_waits_while_too_few_replicas_are_in_sync() {
    let [mut a, mut b, _] = replicas(Durability::Replicated, &[1, 2]);
    let waiter = append(&mut a, &["x"], true).0.unwrap();
    assert_eq!(tell(&mut a, state(1, 0, 1, &[1])), []);
    fetch(&mut b, &mut a);
    fetch(&mut b, &mut a);
    assert_eq!(a.high_watermark(), Offset::ZERO);
    assert_eq!(tell(&mut a, state(1, 0, 2, &[1, 2])), [Effect::Reached(waiter)]);
}

#[test]
fn a_refused_follower_counts_until_the_partition_epoch_rises() {
    let [mut a, mut b, mut c] = replicas(Durability::Replicated, &[1, 2]);
    assert_eq!(fetch(&mut c, &mut a), [Effect::Propose]);
    let proposal = a.take_proposal().unwrap();
    assert_eq!(proposal.members[2], (c.broker, Some(7)));
    a.on_proposal_outcome(&proposal, ProposalOutcome::Ineligible, &mut Vec::new());
    assert_eq!(members(&mut a), [1, 2]);
    a.on_tick(LAG_MAX, Monotonic::from_millis(1000), &mut Vec::new());
    let waiter = append(&mut a, &["x"], true).0.unwrap();
    fetch(&mut b, &mut a);
    assert_eq!(fetch(&mut b, &mut a), []);
    assert_eq!(tell(&mut a, state(1, 0, 1, &[1, 2])), [Effect::Reached(waiter)]);
}

#[test]
fn a_follower_joins_although_the_others_are_always_one_fetch_ahead() {
    let [mut a, mut b, mut c] = replicas(Durability::Replicated, &[1, 2]);
    for _ in 0..3 {
        append(&mut a, &["x"], false);
        fetch(&mut b, &mut a);
        fetch(&mut b, &mut a);
        fetch(&mut c, &mut a);
    }
    assert_eq!(members(&mut a), [1, 2, 3]);
}

#[test]
fn followers_adopt_a_log_start_inside_a_batch() {
    let [mut a, mut b, mut c] = replicas(Durability::Replicated, &[1, 2]);
    append(&mut a, &["x", "y", "z"], false);
    fetch(&mut b, &mut a);
    fetch(&mut b, &mut a);
    let waiter = a
        .delete_records_before(Offset::new(2), &mut Vec::new())
        .unwrap()
        .unwrap();
    assert_eq!(fetch(&mut b, &mut a), []);
    assert_eq!(fetch(&mut b, &mut a), [Effect::Reached(waiter)]);
    fetch(&mut c, &mut a);
    fetch(&mut c, &mut a);
    assert_eq!(
        (c.log().log_start_offset().get(), c.log().log_end_offset().get()),
        (2, 3)
    );
}

#[test]
fn an_uncleanly_elected_leader_reports_its_recovery_until_it_gets_through() {
    let [mut a, ..] = replicas(Durability::Fsync, &[1]);
    let recovering = PartitionState {
        is_recovering: true,
        ..state(1, 1, 1, &[1])
    };
    assert!(tell(&mut a, recovering).contains(&Effect::Propose));
    let proposal = a.take_proposal().unwrap();
    a.on_proposal_outcome(&proposal, ProposalOutcome::Unknown, &mut Vec::new());
    assert_eq!(a.take_proposal(), None);
    a.on_tick(LAG_MAX, Monotonic::default(), &mut Vec::new());
    assert_eq!(a.take_proposal(), Some(proposal));
}

#[test]
fn a_follower_whose_directory_was_deleted_fetches_everything_again() {
    let [mut a, _, mut c] = replicas(Durability::Replicated, &[1, 3]);
    append(&mut a, &["x", "y"], false);
    fetch(&mut c, &mut a);
    fetch(&mut c, &mut a);
    let (recovery_point, options) = (Offset::new(2), options(Durability::Replicated));
    let start = Start {
        recovery_point,
        ..Start::default()
    };
    let (log, _) = PartitionLog::open(SimDisk::new(1), Path::new("/t-0"), options, start, NOW).unwrap();
    let mut b = Replica::open(BrokerId::new(2), log, recovery_point).unwrap();
    tell(&mut b, state(1, 0, 0, &[1, 3]));
    b.settle_torn_tail(NOW, Monotonic::default(), &mut |_| Ok(()), &mut Vec::new())
        .unwrap();
    assert_eq!(b.log().log_end_offset(), recovery_point, "the leader may be dead");
    fetch(&mut b, &mut a);
    assert_eq!(a.take_proposal(), None, "it would rejoin without its records");
    assert_eq!(b.fetch_position(a.broker), None);
    b.settle_torn_tail(NOW, Monotonic::default(), &mut |_| Ok(()), &mut Vec::new())
        .unwrap();
    fetch(&mut b, &mut a);
    assert_eq!(b.log().size_bytes(), a.log().size_bytes());
    assert!(b.log().damage().is_empty());
}

#[test]
fn an_eligible_follower_truncates_only_after_it_has_withdrawn() {
    // The missing records are a torn tail with the first high watermark, and have lost their epochs with the second.
    for high_watermark in [0, 2].map(Offset::new) {
        let start = Start {
            recovery_point: Offset::new(2),
            ..Start::default()
        };
        let options = options(Durability::Replicated);
        let (log, _) = PartitionLog::open(SimDisk::new(1), Path::new("/t-0"), options, start, NOW).unwrap();
        let mut b = Replica::open(BrokerId::new(2), log, high_watermark).unwrap();
        let [mut a, ..] = replicas(Durability::Replicated, &[1]);
        let mut settle = |eligible| {
            tell(
                &mut b,
                PartitionState {
                    eligible,
                    ..state(1, 0, 0, &[1])
                },
            );
            if b.fetch_position(a.broker).is_some() {
                fetch(&mut b, &mut a);
            }
            b.settle_torn_tail(NOW, Monotonic::default(), &mut |_| Ok(()), &mut Vec::new())
                .unwrap();
            let fetches = b.fetch_position(BrokerId::new(1)).is_some();
            (b.log().log_end_offset().get(), b.must_withdraw(), fetches)
        };
        assert_eq!(settle(vec![BrokerId::new(2)]), (2, true, false));
        assert_eq!(settle(Vec::new()), (0, false, true));
    }
}

#[test]
fn committed_records_that_an_unclean_election_discards_are_kept_in_a_file() {
    let [mut a, mut b, mut c] = replicas(Durability::Replicated, &[1, 2]);
    append(&mut a, &["acknowledged"], false);
    fetch(&mut b, &mut a);
    fetch(&mut b, &mut a);
    let disk = a.log().disk().clone();
    let read = |suffix| {
        let path = format!("/log/first-0/00000000000000000000.log{suffix}");
        storage::disk::read_small_file(&disk, Path::new(&path), 1000).unwrap()
    };
    let before = read("");
    tell(&mut c, state(3, 1, 1, &[3]));
    tell(&mut a, state(3, 1, 1, &[3]));
    fetch(&mut a, &mut c);
    assert_eq!((read("").len(), read(".1.truncated")), (0, before));
}

#[test]
fn a_log_that_diverged_below_the_leaders_start_is_replaced() {
    let [mut a, mut b, mut c] = replicas(Durability::Replicated, &[1, 2, 3]);
    append(&mut a, &["lost"], false);
    for replica in [&mut a, &mut b, &mut c] {
        tell(replica, state(2, 1, 1, &[2, 3]));
    }
    append(&mut b, &["x", "y"], false);
    fetch(&mut c, &mut b);
    fetch(&mut c, &mut b);
    b.delete_records_before(Offset::new(1), &mut Vec::new()).unwrap();
    fetch(&mut a, &mut b);
    assert_eq!(
        (a.log().log_start_offset().get(), a.log().log_end_offset().get()),
        (1, 2)
    );
}

#[test]
fn after_an_unclean_election_records_above_the_known_high_watermark_are_kept_too() {
    for (unclean_epoch, files) in [(None, 0), (Some(LeaderEpoch::new(1)), 1)] {
        let [mut a, _, mut c] = replicas(Durability::Replicated, &[1, 2]);
        append(&mut a, &["committed, as far as anyone knows"], false);
        for replica in [&mut a, &mut c] {
            let state = PartitionState {
                unclean_epoch,
                ..state(3, 1, 1, &[3])
            };
            tell(replica, state);
        }
        fetch(&mut a, &mut c);
        assert_eq!((a.log().size_bytes(), a.log().saved_tails().unwrap().len()), (0, files));
    }
}

#[test]
fn a_replica_keeps_what_it_truncates_after_a_comparison_of_logs() {
    for has_reported in [false, true] {
        let [mut a, _, mut c] = replicas(Durability::Replicated, &[1, 2]);
        append(&mut a, &["committed, as far as anyone knows"], false);
        if has_reported {
            let leaderless = PartitionState {
                leader: None,
                ..state(1, 1, 1, &[])
            };
            tell(&mut a, leaderless);
        }
        for replica in [&mut a, &mut c] {
            let state = PartitionState {
                compared_epoch: Some(LeaderEpoch::new(2)),
                ..state(3, 2, 2, &[3])
            };
            tell(replica, state);
        }
        fetch(&mut a, &mut c);
        assert_eq!(
            (a.log().size_bytes(), a.log().saved_tails().unwrap().is_empty()),
            (0, false)
        );
    }
}

#[test]
fn a_follower_keeps_the_leaders_arrival_times_unless_the_leader_tells_none() {
    let [mut leader, mut told, mut untold] = replicas(Durability::Fsync, &[1, 2, 3]);
    append(&mut leader, &["a", "b"], false);
    let later = Timestamp::from_millis(NOW.millis() + 60_000);
    let over_the_wire = |answer: &mut Fetched| {
        *answer = Fetched::from_wire(answer.clone().into_wire(PartitionIndex::new(0)));
    };
    fetch_at(&mut told, &mut leader, later, over_the_wire).unwrap();
    let as_kafka = |answer: &mut Fetched| {
        if let Fetched::Records { records, ends, .. } = answer {
            *answer = Fetched::records(records.clone(), *ends);
        }
    };
    fetch_at(&mut untold, &mut leader, later, as_kafka).unwrap();
    let end = Offset::new(2);
    for (follower, time) in [(told, NOW), (untold, later)] {
        let arrivals = follower.log().reader().arrivals(Offset::ZERO..end, Wait::Allowed);
        assert_eq!(arrivals.unwrap().as_slice(), [model::Arrival::new(end, time)]);
    }
}

#[test]
fn a_follower_that_cannot_fetch_deletes_what_its_leader_has_deleted_and_later_catches_up() {
    let [mut leader, mut full, mut other] = replicas(Durability::Replicated, &[1, 3]);
    for value in ["a", "b", "c"] {
        append(&mut leader, &[value], false);
        if value != "c" {
            fetch(&mut full, &mut leader);
        }
        fetch(&mut other, &mut leader);
        fetch(&mut other, &mut leader);
    }
    assert_eq!((full.high_watermark().get(), full.log().log_end_offset().get()), (1, 2));

    for (epoch, leader_start, own_start) in [(1, 3, 0), (0, 2, 1), (0, 3, 2)] {
        full.on_leader_log_start(LeaderEpoch::new(epoch), Offset::new(leader_start))
            .unwrap();
        assert_eq!(full.log().log_start_offset().get(), own_start);
    }

    let start = Offset::new(3);
    leader.log_mut().delete_records_before(start, start).unwrap();
    append(&mut leader, &["d"], false);
    fetch(&mut full, &mut leader);
    fetch(&mut full, &mut leader);
    assert_eq!(
        full.log().log_start_offset()..full.log().log_end_offset(),
        start..start.plus(1)
    );
}
