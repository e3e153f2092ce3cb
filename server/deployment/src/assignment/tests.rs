//! Tests of balance, stickiness, epochs and addresses.

use proptest::collection::{btree_map, btree_set, vec};
use proptest::proptest;

use super::*;
use crate::records::{decode_value, encode_value};

fn worker(id: i32) -> WorkerIdentity {
    WorkerIdentity {
        id,
        process: format!("process-{id}"),
        host: [10, 0, 0, 1].into(),
        listeners: Vec::new(),
    }
}

fn newcomer(worker: WorkerIdentity) -> Candidate {
    Assignment::default().candidate(worker, false, None)
}

/// The next assignment. The workers that `last` lacks are new.
fn rebalance(last: &Assignment, ids: impl IntoIterator<Item = i32>, wanted: Option<TaskCounts>) -> Assignment {
    let candidates = ids.into_iter().map(worker).map(|it| match last.workers.contains(&it) {
        true => last.candidate(it, true, None),
        false => newcomer(it),
    });
    let sent = candidates.map(|it| decode_value(&encode_value(&it)).unwrap());
    decode_value(&encode_value(&Assignment::new(sent.collect(), wanted))).unwrap()
}

fn tasks(count: usize) -> TaskCounts {
    [("p".to_owned(), count)].into()
}

/// Workers 1 and 2 with six tasks.
fn first() -> Assignment {
    rebalance(&Assignment::default(), [1, 2], Some(tasks(6)))
}

#[test]
fn a_new_worker_takes_its_share_and_the_other_tasks_stay() {
    assert_eq!(first().tasks["p"], [(1, 1), (2, 1), (1, 1), (2, 1), (1, 1), (2, 1)]);
    let next = rebalance(&first(), [1, 2, 3], Some(tasks(6)));
    assert_eq!(next.tasks["p"], [(1, 1), (2, 1), (1, 1), (2, 1), (3, 2), (3, 2)]);
}

#[test]
fn only_the_tasks_of_a_worker_that_has_left_move() {
    let three = rebalance(&first(), [1, 2, 3], Some(tasks(6)));
    let next = rebalance(&three, [1, 3], Some(tasks(6)));
    assert_eq!(next.tasks["p"], [(1, 1), (1, 3), (1, 1), (3, 3), (3, 2), (3, 2)]);
}

#[test]
fn a_leader_without_the_deployments_keeps_the_tasks() {
    assert_eq!(rebalance(&first(), [1, 2], None).tasks, first().tasks);
}

#[test]
fn a_worker_that_returns_gets_no_task_with_its_old_epoch() {
    let alone = rebalance(&first(), [2], Some(tasks(6)));
    let returning = first().candidate(worker(1), false, LeaderEpoch::from_wire(alone.epoch));
    let together = vec![returning.clone(), alone.candidate(worker(2), true, None)];
    for candidates in [together, vec![returning]] {
        let next = Assignment::new(candidates, Some(tasks(6)));
        let epochs = Vec::from_iter(next.tasks["p"].iter().filter(|it| it.0 == 1).map(|it| it.1));
        assert!(epochs.len() >= 3 && epochs.iter().all(|it| *it == 3), "{next:?}");
    }
}

#[test]
fn a_copy_of_a_running_worker_is_left_out() {
    let copy = WorkerIdentity {
        process: "copy".to_owned(),
        ..worker(1)
    };
    let running = [1, 2].map(|id| first().candidate(worker(id), true, None));
    let candidates = [newcomer(copy)].into_iter().chain(running).collect();
    let next = Assignment::new(candidates, Some(tasks(6)));
    assert_eq!((next.workers, next.tasks), (first().workers, first().tasks));
}

#[test]
fn a_worker_without_the_release_mark_is_outdated() {
    let mut upgraded = worker(1);
    upgraded.process += RELEASE_MARK;

    let assignment = Assignment::new([upgraded, worker(2)].map(newcomer).into(), None);
    assert_eq!(assignment.outdated_workers(), [BrokerId::new(2)]);
}

#[test]
fn a_loopback_listener_is_reached_only_from_its_own_machine() {
    let addresses = |texts: &[&str]| Vec::from_iter(texts.iter().map(|it| it.parse::<SocketAddr>().unwrap()));
    let listening = WorkerIdentity {
        listeners: addresses(&["127.0.0.1:1", "0.0.0.0:2", "10.9.9.9:3"]),
        ..worker(1)
    };
    let elsewhere = WorkerIdentity {
        host: [10, 0, 0, 3].into(),
        ..worker(3)
    };
    let assignment = Assignment::new([listening, worker(2), elsewhere].map(newcomer).into(), None);
    let from = |id| assignment.http_addresses(BrokerId::new(id), BrokerId::new(1));
    assert_eq!(from(2), addresses(&["127.0.0.1:1", "10.0.0.1:2", "10.9.9.9:3"]));
    assert_eq!(from(3), addresses(&["10.0.0.1:2", "10.9.9.9:3"]));
}

fn assert_even(owners: &[(i32, i32)], ids: &[i32]) {
    let shares = Vec::from_iter(ids.iter().map(|id| owners.iter().filter(|it| it.0 == *id).count()));
    assert_eq!(shares.iter().sum::<usize>(), owners.len());
    assert!(
        shares.iter().max().unwrap() - shares.iter().min().unwrap() <= 1,
        "{shares:?}"
    );
}

proptest! {
    #[test]
    fn each_assignment_is_even_and_stable_and_raises_the_epochs_of_moved_tasks(
        rounds in vec((btree_set(1..20_i32, 1..6), btree_map(0..20_u8, 1..9_usize, 0..6)), 1..8),
    ) {
        let mut last = Assignment::default();
        for (ids, wanted) in rounds {
            // Worker 0 stays, and carries the epoch.
            let ids: Vec<i32> = [0].into_iter().chain(ids).collect();
            let wanted: TaskCounts = wanted.into_iter().map(|(name, count)| (name.to_string(), count)).collect();
            let next = rebalance(&last, ids.iter().copied(), Some(wanted.clone()));
            assert_eq!(next.task_counts(), wanted);
            assert_eq!(next, rebalance(&last, ids.iter().rev().copied(), Some(wanted.clone())));
            assert_eq!(next.tasks, rebalance(&next, ids.iter().copied(), Some(wanted)).tasks);
            assert_even(&Vec::from_iter(next.tasks.values().flatten().copied()), &ids);
            for (name, owners) in &next.tasks {
                assert_even(owners, &ids);
                for (new, old) in owners.iter().zip(last.tasks.get(name).into_iter().flatten()) {
                    assert!(new == old || (new.0 != old.0 && new.1 > old.1), "{old:?} became {new:?}");
                }
            }
            last = next;
        }
    }
}
