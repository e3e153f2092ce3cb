//! Worked examples of what the stages of a pipeline do about silence, bad records and bad results.

use std::time::Duration;

use deployment::records::Guarantee;
use deployment::stage::{Laggard, Order};
use model::{Offset, PartitionIndex};
use streams::emit::WINDOW_START;
use streams::{DeadLetterSource, Limits, PipelineTrial, Task};

use crate::stage_doubles::{
    NOW_MS, Stages, TIMEOUT_MS, add_state, reader, record, repartition, stage, start, step, text, topic,
};

const FINAL: &str = r#""emit":"final","window":{"type":"tumbling","size_ms":10,"grace_ms":0}"#;
const OUTER: &str = r#""emit":"final","window":{"type":"tumbling","size_ms":100,"grace_ms":0}"#;
const SILENCE: Duration = Duration::from_secs(3);

/// The tasks 0 and 1 read the two partitions of `in`. Each later stage has one task.
fn two_partitions(stages: &Stages) -> PipelineTrial<'static> {
    start(stages, &[("in", 2)], Limits::default())
}

fn repartitioned(operation: &str) -> Stages {
    let mut stages = vec![reader("source", "in")];
    repartition(&mut stages, 1, "first", Order::Strict);
    add_state(&mut stages, 1, operation);
    stages
}

fn chained(mut stages: Stages, operation: &str) -> Stages {
    repartition(&mut stages, 1, "second", Order::Strict);
    add_state(&mut stages, 2, operation);
    stages
}

fn unrepartitioned(operation: &str) -> Stages {
    let mut stages = vec![reader("source", "in")];
    add_state(&mut stages, 1, operation);
    stages
}

/// Each record has the key `k`, and is given as its id, what the first step does with it, and its time.
fn push(trial: &mut PipelineTrial<'_>, partition: i32, records: &[(&str, &str, i64)]) {
    for (id, what, time) in records {
        let partition = Some(PartitionIndex::new(partition));
        trial
            .push(&topic("in"), partition, record("k", id, what, *time))
            .unwrap();
    }
}

/// The new results. There must be no late record.
fn values(trial: &mut PipelineTrial<'_>) -> Vec<String> {
    let output = trial.take();
    assert_eq!(output.late, []);
    Vec::from_iter(output.records.iter().map(|(_, it)| text(it.value.as_deref())))
}

fn task<'a>(trial: &'a PipelineTrial<'_>, index: usize) -> &'a Task {
    trial.tasks().nth(index).unwrap().1
}

/// Runs only these tasks for some seconds, as if the others were paused.
fn run_only(trial: &mut PipelineTrial<'_>, tasks: &[usize]) {
    for _ in 0..4 {
        trial.move_clock(SILENCE);
        for index in tasks {
            while trial.step(*index, 100).unwrap() {}
        }
    }
}

#[test]
fn a_window_waits_for_each_partition_until_that_is_silent() {
    let mut trial = two_partitions(&repartitioned(FINAL));
    push(&mut trial, 0, &[("a", "pass", 1), ("b", "pass", 12), ("c", "drop", 25)]);
    push(&mut trial, 1, &[("d", "pass", 2), ("e", "drop", 11)]);
    trial.run().unwrap();
    assert_eq!(values(&mut trial), ["a,d"]);
    let progress = task(&trial, 2).stage_progress().unwrap();
    let laggard = Laggard {
        writer: 0,
        partition: 1,
        time_ms: Some(11),
    };
    assert_eq!((progress.waits_for, progress.waiting_records), (Some(laggard), 1));

    trial.wait(SILENCE).unwrap();
    assert_eq!(values(&mut trial), ["b"]);
    assert_eq!(task(&trial, 2).stage_progress().unwrap().waits_for, None);

    let position = task(&trial, 2).position();
    trial.wait(100 * SILENCE).unwrap();
    assert_eq!(
        task(&trial, 2).position(),
        position,
        "nothing is written while nothing changes"
    );
}

#[test]
fn a_silent_task_holds_the_others_back_again_once_its_input_has_grown() {
    for crashes in [false, true] {
        let mut trial = two_partitions(&chained(repartitioned(FINAL), OUTER));
        push(&mut trial, 1, &[("a", "pass", 1)]);
        trial.wait(SILENCE).unwrap();
        push(&mut trial, 1, &[("b", "pass", 2)]);
        push(&mut trial, 0, &[("c", "pass", 3), ("d", "pass", 500)]);
        if crashes {
            (2..4).for_each(|index| trial.crash(index).unwrap());
        }
        run_only(&mut trial, &[0, 2, 3]);
        assert_eq!(values(&mut trial), [""; 0]);
        trial.wait(SILENCE).unwrap();
        assert_eq!(values(&mut trial), ["a,b,c"]);
    }
}

#[test]
fn a_claim_outlives_a_restore_of_its_reader() {
    let mut trial = two_partitions(&repartitioned(FINAL));
    trial.wait(SILENCE).unwrap();
    trial.crash(2).unwrap();
    push(&mut trial, 0, &[("a", "pass", 1), ("b", "pass", 10)]);
    run_only(&mut trial, &[0, 2]);
    assert_eq!(values(&mut trial), ["a"]);
}

#[test]
fn a_silent_task_with_an_open_window_keeps_the_next_one_open() {
    let mut trial = two_partitions(&chained(unrepartitioned(FINAL), OUTER));
    push(&mut trial, 0, &[("a", "pass", 1), ("b", "drop", 500)]);
    push(&mut trial, 1, &[("c", "pass", 15)]);
    trial.wait(SILENCE).unwrap();
    assert_eq!(values(&mut trial), [""; 0]);
    push(&mut trial, 1, &[("d", "drop", 20)]);
    trial.wait(SILENCE).unwrap();
    assert_eq!(values(&mut trial), ["a,c"]);
}

#[test]
fn the_clock_closes_windows_only_while_all_sources_are_silent() {
    let idle = |operation: &str| format!(r#""idle_after_ms":5000,{operation}"#);
    let mut trial = two_partitions(&chained(repartitioned(&idle(FINAL)), &idle(OUTER)));
    push(&mut trial, 0, &[("a", "pass", 1)]);
    trial.wait(SILENCE).unwrap();
    push(&mut trial, 1, &[("b", "pass", 2)]);
    run_only(&mut trial, &[0, 2, 3]);
    assert_eq!(values(&mut trial), [""; 0]);
    trial.wait(10 * SILENCE).unwrap();
    assert_eq!(values(&mut trial), ["a,b"]);
}

#[test]
fn a_time_from_the_future_closes_nothing() {
    let mut stages = repartitioned(FINAL);
    stages[0].1.max_future_ms = Some(1_000);
    let (mut trial, future) = (start(&stages, &[], Limits::default()), 2 * NOW_MS);
    let records = [
        ("a", "pass", 1),
        ("b", "pass", future),
        ("c", "drop", future),
        ("d", "pass", -1),
        ("e", "pass", 2),
    ];
    push(&mut trial, 0, &records);
    trial.finish().unwrap();
    let output = trial.take();
    let sources = Vec::from_iter(output.dead_letters.iter().map(|(_, it)| it.source));
    assert_eq!(sources, [1, 3].map(|it| DeadLetterSource::Row(Offset::new(it))));
    assert_eq!(text(output.records[0].1.value.as_deref()), "a,e");
    assert_eq!(task(&trial, 0).counters().future_rows, 1);
}

#[test]
fn a_dead_letter_has_the_offset_and_the_contents_of_the_input() {
    let mut trial = start(&unrepartitioned(FINAL), &[], Limits::default());
    let records = [
        ("a", "explode", 1),
        ("b", "trap", 2),
        ("huge", "pass", 3),
        ("c", "pass", 4),
    ];
    push(&mut trial, 0, &records);
    trial.finish().unwrap();
    let output = trial.take();
    let letters = output
        .dead_letters
        .iter()
        .map(|(_, it)| (it.source, text(it.value.as_deref())));
    let row = |offset, value: &str| (DeadLetterSource::Row(Offset::new(offset)), value.to_owned());
    assert_eq!(Vec::from_iter(letters), [row(1, "k b trap"), row(2, "k huge pass")]);
    assert_eq!(text(output.records[0].1.value.as_deref()), "a,a0,c");
}

#[test]
fn a_task_does_not_end_inside_an_exploded_record() {
    let limits = Limits {
        rows_per_call: 1,
        step_calls: 1,
        ..Limits::default()
    };
    let mut trial = start(&unrepartitioned(FINAL), &[], limits);
    push(&mut trial, 0, &[("a", "explode", 1), ("b", "pass", 2)]);
    trial.step(0, 100).unwrap();
    let progress = |it: &Task| (it.position(), it.counters().processed);
    assert_eq!(progress(task(&trial, 0)), (Offset::new(0), 1));
    trial.flush(0).unwrap();
    trial.crash(0).unwrap();
    assert_eq!(progress(task(&trial, 0)), (Offset::new(1), 2));
    trial.finish().unwrap();
    assert_eq!(values(&mut trial), ["a,a0,b"]);
}

#[test]
fn a_foreign_record_in_a_repartition_topic_is_a_dead_letter() {
    let mut trial = start(&repartitioned(FINAL), &[], Limits::default());
    trial
        .push(&topic("first"), None, record("k", "a", "pass", 500))
        .unwrap();
    push(&mut trial, 0, &[("b", "pass", 1)]);
    trial.finish().unwrap();
    let output = trial.take();
    assert_eq!((output.dead_letters.len(), output.records.len()), (1, 1));
    assert!(
        output.dead_letters[0]
            .1
            .reason
            .contains("does not come from this pipeline")
    );
}

#[test]
fn a_result_that_fails_is_a_dead_letter_and_its_record_stays_in_the_window() {
    for window in [r#""type":"tumbling","size_ms":10"#, r#""type":"session","gap_ms":10"#] {
        let mut stages = repartitioned(&format!(r#""emit":"update","window":{{{window},"grace_ms":0}}"#));
        stage(&mut stages[1].1).after = vec![step(2)];
        let mut trial = start(&stages, &[], Limits::default());
        push(
            &mut trial,
            0,
            &["a", "bad", "trap", "zero", "b"].map(|id| (id, "pass", 1)),
        );
        trial.finish().unwrap();
        let output = trial.take();
        let values = output.records.iter().map(|(_, it)| text(it.value.as_deref()));
        assert_eq!(Vec::from_iter(values), ["a", "a,bad,trap,zero,b"]);
        let mut letters = Vec::from_iter(output.dead_letters.iter().map(|(_, it)| text(it.value.as_deref())));
        letters.sort();
        assert_eq!(letters, ["a,bad", "a,bad,trap", "a,bad,trap,zero"]);
        let headers = &output.records[0].1.headers;
        assert_eq!((headers.len(), &*headers[0].name), (3, WINDOW_START));
        let counts = trial.step_counts();
        let shown = counts[1..].iter().map(|it| [it.received, it.passed, it.rejected]);
        assert_eq!(Vec::from_iter(shown), [[5, 4, 1], [4, 2, 2]]);
    }
}

#[test]
fn any_number_of_windows_without_a_result_does_not_stop_a_task() {
    let mut trial = start(&unrepartitioned(FINAL), &[], Limits::default());
    let count = 4 * Limits::default().traps_per_step as usize;
    for key in 0..count {
        let record = record(&key.to_string(), "zero", "pass", 1);
        trial.push(&topic("in"), None, record).unwrap();
    }
    trial.finish().unwrap();
    assert_eq!(trial.take().dead_letters.len(), count);
    assert_eq!(task(&trial, 0).tally().counts.rejected_results, count as u64);
}

#[test]
fn repeats_of_a_writer_without_transactions_lose_no_record() {
    let mut stages = repartitioned(FINAL);
    stages[0].1.guarantee = Guarantee::AtLeastOnce;
    let mut trial = two_partitions(&stages);
    push(&mut trial, 0, &[("a", "pass", 1), ("b", "pass", 12)]);
    trial.step(0, 100).unwrap();
    trial.crash(0).unwrap();
    push(&mut trial, 1, &[("c", "pass", 2), ("d", "pass", 11)]);
    trial.finish().unwrap();
    let output = trial.take();
    let values = output.records.iter().map(|(_, it)| text(it.value.as_deref()));
    assert_eq!(Vec::from_iter(values), ["a,c", "d,b,b"]);
    // The repeat of the first record comes when its source has passed its window.
    assert_eq!(output.late.len(), 1);
    assert_eq!(output.late[0].1.headers, []);
}

#[test]
fn closing_the_windows_fires_each_timer_of_a_module_at_its_own_time() {
    let mut trial = two_partitions(&unrepartitioned(""));
    push(&mut trial, 0, &[("a", "pass", 1)]);
    push(&mut trial, 1, &[("b", "pass", 3)]);
    trial.run().unwrap();
    assert_eq!(values(&mut trial).len(), 2);

    trial.request_closing();
    trial.run().unwrap();
    let mut fired = values(&mut trial);
    fired.sort_by_key(|value| (value.len(), value.clone()));
    assert_eq!(fired, [1, 3].map(|time| format!("at-{}", time + TIMEOUT_MS)));
    assert_eq!(task(&trial, 0).stream_time().unwrap().millis(), 3 + TIMEOUT_MS);
}
