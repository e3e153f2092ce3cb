//! A leader that holds its high watermark for a backup point.

use super::followers::{fetch, replicas, state, tell};
use super::*;

#[test]
fn a_held_leader_replicates_and_acknowledges_only_at_its_release() {
    let [mut leader, mut follower, _] = replicas(Durability::Replicated, &[1, 2]);
    leader.hold();
    let waiter = append(&mut leader, &["x"], true).0.unwrap();
    fetch(&mut follower, &mut leader);
    assert_eq!(fetch(&mut follower, &mut leader), []);
    assert_eq!(follower.log().log_end_offset(), Offset::new(1));
    assert_eq!(leader.pin_committed().unwrap().offsets().end, Offset::ZERO);

    let mut effects = Vec::new();
    assert!(leader.release(&mut effects));
    assert_eq!(effects, [Effect::Reached(waiter)]);
    assert!(!leader.release(&mut effects), "the hold is over");
}

#[test]
fn a_hold_outlasts_a_change_of_the_in_sync_replicas_but_not_of_the_leader_epoch() {
    let [mut leader, ..] = replicas(Durability::Replicated, &[1, 2, 3]);
    leader.hold();
    tell(&mut leader, state(1, 0, 1, &[1, 2]));
    assert!(leader.release(&mut Vec::new()));

    leader.hold();
    tell(&mut leader, state(1, 1, 2, &[1, 2]));
    assert!(!leader.release(&mut Vec::new()));
}

#[test]
fn a_new_leader_pins_nothing_until_it_knows_what_is_committed() {
    let [mut first, mut second, _] = replicas(Durability::Replicated, &[1, 2]);
    append(&mut first, &["x"], true);
    fetch(&mut second, &mut first);
    assert_eq!(second.pin_committed().err(), Some(ErrorCode::NotLeaderOrFollower));

    tell(&mut first, state(2, 1, 1, &[1, 2]));
    tell(&mut second, state(2, 1, 1, &[1, 2]));
    assert_eq!(second.pin_committed().err(), Some(ErrorCode::OffsetNotAvailable));

    fetch(&mut first, &mut second);
    assert_eq!(second.pin_committed().unwrap().offsets().end, Offset::new(1));
}

#[test]
fn an_offline_leader_pins_nothing() {
    let mut leader = replica(&SimDisk::new(1), Durability::Replicated);
    leader.go_offline(ErrorCode::KafkaStorageError, &mut Vec::new());
    assert_eq!(leader.pin_committed().err(), Some(ErrorCode::KafkaStorageError));
}
