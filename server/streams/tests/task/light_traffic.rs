//! Under light traffic, updates do not wait for quiet partitions, and only records cause commits. No final result changes.

use std::collections::BTreeSet;
use std::time::Duration;

use deployment::shortcuts::Shortcuts;
use deployment::stage::Order;
use model::{Offset, PartitionIndex, Timestamp};
use proptest::prelude::*;
use streams::emit::{WINDOW_KIND, WINDOW_START};
use streams::{Limits, PipelineTrial, Task};

use crate::stage_doubles::{
    NOW_MS, Stages, add_state, reader, record, repartition, start, start_with_shortcuts, text, topic,
};

const UPDATES: &str = r#""emit":"update","window":{"type":"tumbling","size_ms":100,"grace_ms":20}"#;
const HOPPING: &str = r#""emit":"update","window":{"type":"hopping","size_ms":100,"advance_ms":50,"grace_ms":0}"#;
const FINAL: &str = r#""emit":"final","window":{"type":"tumbling","size_ms":100,"grace_ms":0}"#;
const TOTAL: &str = r#""emit":"update","window":{"type":"global"}"#;
/// The tasks 0 and 1 read the two partitions of `in`.
const PARTITIONS: [(&str, usize); 1] = [("in", 2)];
const AGGREGATE: usize = 2;
const COMMIT_INTERVAL: Duration = Duration::from_millis(500);
const SILENCE: Duration = Duration::from_secs(3);

fn rekeyed(order: Order, operation: &str) -> Stages {
    let mut stages = vec![reader("source", "in")];
    repartition(&mut stages, 1, "first", order);
    add_state(&mut stages, 1, operation);
    stages
}

fn live(order: Order, operation: &str) -> PipelineTrial<'static> {
    start_with_shortcuts(&rekeyed(order, operation), &PARTITIONS)
}

/// `after_ms` counts from the start of the wall clock, where a window begins too.
fn push(trial: &mut PipelineTrial<'_>, partition: i32, id: &str, what: &str, after_ms: i64) {
    let record = record("k", id, what, NOW_MS + after_ms);
    trial
        .push(&topic("in"), Some(PartitionIndex::new(partition)), record)
        .unwrap();
}

fn values(trial: &mut PipelineTrial<'_>) -> Vec<String> {
    Vec::from_iter(
        trial
            .take()
            .records
            .iter()
            .map(|(_, record)| text(record.value.as_deref())),
    )
}

fn aggregate<'a>(trial: &'a PipelineTrial<'_>) -> &'a Task {
    trial.tasks().nth(AGGREGATE).unwrap().1
}

/// Unlike [`PipelineTrial::run`], it leaves it to the tasks when they commit.
fn work_for(trial: &mut PipelineTrial<'_>, duration: Duration) {
    trial.move_clock(duration);
    for index in 0..=AGGREGATE {
        while trial.step(index, 100).unwrap() {}
    }
}

#[test]
fn only_the_last_aggregate_and_its_writers_take_shortcuts() {
    let shortcuts = |stages: &Stages| {
        let deployed = Vec::from_iter(stages.iter().map(|(_, deployment)| deployment));
        let taken = deployed.iter().map(|deployment| Shortcuts::of(deployment, &deployed));
        Vec::from_iter(taken.map(|taken| (taken.takes_records_early, taken.passes_time_seldom)))
    };
    let (none, early, seldom) = ((false, false), (true, false), (false, true));

    assert_eq!(shortcuts(&rekeyed(Order::Time, UPDATES)), [none, early]);
    assert_eq!(shortcuts(&rekeyed(Order::Arrival, TOTAL)), [seldom, none]);
    assert_eq!(shortcuts(&rekeyed(Order::Time, FINAL)), [none; 2]);
    assert_eq!(shortcuts(&rekeyed(Order::Strict, UPDATES)), [none; 2]);
    assert_eq!(shortcuts(&rekeyed(Order::Strict, TOTAL)), [none; 2]);
    assert_eq!(shortcuts(&rekeyed(Order::Time, UPDATES).split_off(1)), [none]);

    for mut stages in [rekeyed(Order::Time, UPDATES), rekeyed(Order::Arrival, TOTAL)] {
        repartition(&mut stages, 1, "second", Order::Time);
        add_state(&mut stages, 2, UPDATES);
        assert_eq!(shortcuts(&stages), [none; 3]);
    }
}

#[test]
fn an_update_does_not_wait_for_a_quiet_partition_but_its_window_does() {
    let mut trial = live(Order::Time, UPDATES);
    push(&mut trial, 0, "a", "pass", 1);
    push(&mut trial, 1, "b", "pass", 50);
    push(&mut trial, 1, "c", "pass", 350);
    trial.run().unwrap();
    assert_eq!(values(&mut trial), ["a", "a,b", "c"]);

    trial.crash(AGGREGATE).unwrap();
    let withheld_ms = aggregate(&trial).stage_progress().unwrap().withheld_time_ms;
    assert_eq!(aggregate(&trial).stream_time(), Timestamp::from_wire(NOW_MS + 1));
    assert_eq!(withheld_ms, Some(NOW_MS + 350), "a pipeline downstream must wait");

    push(&mut trial, 0, "d", "pass", 2);
    trial.run().unwrap();
    assert_eq!(values(&mut trial), ["a,b,d"]);

    trial.wait(SILENCE).unwrap();
    assert_eq!(aggregate(&trial).stream_time(), Timestamp::from_wire(NOW_MS + 350));
    assert_eq!(aggregate(&trial).stage_progress().unwrap().withheld_time_ms, None);
}

#[test]
fn a_record_that_is_late_in_its_partition_is_not_taken_early() {
    let mut trial = live(Order::Time, UPDATES);
    push(&mut trial, 0, "a", "pass", 1);
    push(&mut trial, 1, "b", "pass", 150);
    push(&mut trial, 1, "late", "pass", 2);
    trial.wait(SILENCE).unwrap();

    assert_eq!(trial.step_counts()[1].late, 1);
    assert_eq!(values(&mut trial), ["a", "b"]);
}

#[test]
fn a_backlog_keeps_its_order() {
    let mut trial = live(Order::Time, UPDATES);
    push(&mut trial, 0, "a", "pass", -100_000);
    push(&mut trial, 1, "c", "pass", -99_990);
    trial.run().unwrap();
    push(&mut trial, 0, "b", "pass", -99_995);
    trial.wait(SILENCE).unwrap();

    assert_eq!(values(&mut trial), ["a", "a,b", "a,b,c"]);
}

#[test]
fn mere_progress_is_committed_late_and_a_closed_window_is_not() {
    let mut trial = live(Order::Time, FINAL);
    push(&mut trial, 0, "a", "pass", 1);
    trial.wait(SILENCE).unwrap();
    let committed = trial.changelog(AGGREGATE).clone();

    for after_ms in 2..12 {
        push(&mut trial, 1, "other", "drop", after_ms);
        work_for(&mut trial, COMMIT_INTERVAL);
        assert!(!aggregate(&trial).has_uncommitted_work());
    }
    assert_eq!(aggregate(&trial).stream_time(), Timestamp::from_wire(NOW_MS + 11));
    assert_eq!(*trial.changelog(AGGREGATE), committed);

    work_for(&mut trial, SILENCE);
    assert!(aggregate(&trial).deadline().is_some());
    work_for(&mut trial, 20 * COMMIT_INTERVAL);
    assert!(aggregate(&trial).is_committed());
    assert_eq!(aggregate(&trial).deadline(), None);

    push(&mut trial, 1, "other", "drop", 100);
    work_for(&mut trial, COMMIT_INTERVAL);
    assert_eq!(values(&mut trial), ["a"]);
}

#[test]
fn a_task_commits_its_progress_before_it_pauses() {
    let mut trial = live(Order::Time, FINAL);
    trial.wait(SILENCE).unwrap();
    push(&mut trial, 0, "other", "drop", 1);
    work_for(&mut trial, COMMIT_INTERVAL);
    let position = aggregate(&trial).position();
    assert!(!aggregate(&trial).is_committed());

    trial.flush(AGGREGATE).unwrap();
    trial.crash(AGGREGATE).unwrap();
    assert_eq!(aggregate(&trial).position(), position);
}

#[test]
fn a_running_total_gets_few_progress_records_and_the_last_time() {
    let mut trial = live(Order::Arrival, TOTAL);
    trial.wait(SILENCE).unwrap();
    let first = aggregate(&trial).position();

    for after_ms in 0..10 {
        push(&mut trial, 0, "other", "drop", after_ms);
        trial.wait(COMMIT_INTERVAL).unwrap();
    }
    assert_eq!(aggregate(&trial).position(), first);

    trial.wait(SILENCE).unwrap();
    assert_eq!(aggregate(&trial).position(), Offset::new(first.get() + 1));
    assert_eq!(aggregate(&trial).stream_time(), Timestamp::from_wire(NOW_MS + 9));
}

#[derive(Clone, Copy, Debug)]
enum Move {
    /// A partition and an event time.
    Push(i32, i64),
    Step(usize),
    Run,
    Crash(usize),
    Silence,
}

fn any_move() -> impl Strategy<Value = Move> {
    prop_oneof![
        8 => (0..2, 0..400i64).prop_map(|(partition, after_ms)| Move::Push(partition, after_ms)),
        4 => (0..=AGGREGATE).prop_map(Move::Step),
        4 => Just(Move::Run),
        1 => (0..=AGGREGATE).prop_map(Move::Crash),
        1 => Just(Move::Silence),
    ]
}

/// Each update as its window, its kind and the record that has caused it. Then the late records.
fn outcome(mut trial: PipelineTrial<'_>, moves: &[Move]) -> (Vec<[String; 3]>, BTreeSet<String>) {
    let mut silent_partitions = BTreeSet::new();

    for (number, next) in (0..).zip(moves) {
        match *next {
            Move::Push(partition, after_ms) => {
                // A record that ends a silence is late only if the aggregate knows of the silence, which a crash can make it forget.
                if silent_partitions.remove(&partition) {
                    trial.run().unwrap();
                }
                push(
                    &mut trial,
                    partition,
                    &number.to_string(),
                    "pass",
                    20 * number + after_ms,
                );
            }
            Move::Step(index) => drop(trial.step(index, 2).unwrap()),
            Move::Run => trial.run().unwrap(),
            Move::Crash(index) => trial.crash(index).unwrap(),
            Move::Silence => {
                trial.wait(SILENCE).unwrap();
                silent_partitions.extend([0, 1]);
            }
        }
    }
    trial.wait(SILENCE).unwrap();

    let output = trial.take();
    let mut updates = Vec::new();
    for (_, update) in &output.records {
        let header = |name: &str| {
            let found = update.headers.iter().find(|header| header.name == name);
            text(found.unwrap().value.as_deref())
        };
        let cause = text(update.value.as_deref()).rsplit(',').next().unwrap().to_owned();
        updates.push([header(WINDOW_START), header(WINDOW_KIND), cause]);
    }
    updates.sort();

    let late = output.late.iter().map(|(_, letter)| text(letter.value.as_deref()));
    (updates, late.collect())
}

proptest! {
    #[test]
    fn taking_records_early_changes_no_window_and_no_late_record(
        operation in prop::sample::select(vec![UPDATES, HOPPING]),
        moves in prop::collection::vec(any_move(), 0..80),
    ) {
        let in_order = start(&rekeyed(Order::Time, operation), &PARTITIONS, Limits::default());
        prop_assert_eq!(outcome(live(Order::Time, operation), &moves), outcome(in_order, &moves));
    }
}
