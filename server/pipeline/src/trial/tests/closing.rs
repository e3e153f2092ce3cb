//! How far a request to close the windows moves event time, and what becomes of later records.

use std::collections::BTreeMap;

use model::{PartitionIndex, Timestamp};
use streams::PipelineTrial;

use super::{record, text, topic};
use crate::compile::compile;
use crate::file::Pipeline;
use crate::trial::{Environment, TrialSettings};

const DAY_MS: i64 = 86_400_000;
const NOW_MS: i64 = 100 * DAY_MS + 5;
const MINUTES: &str = "type: tumbling, size: 1m, grace: 10s";

fn count(window: &str) -> String {
    format!("aggregate: {{ window: {{ {window} }}, emit: final, fields: {{ n: count() }} }}")
}

/// Every topic has three partitions.
fn start(steps: &[&str]) -> PipelineTrial<'static> {
    let text = format!("from: in\nto: out\nsteps:\n- {}", steps.join("\n- "));
    let pipeline = Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{errors:#?}"));
    let stages = compile(&pipeline, &|_| None).unwrap().stages;
    let settings = TrialSettings {
        now: Timestamp::from_millis(NOW_MS),
        partitions: BTreeMap::from_iter(stages.iter().map(|(_, stage)| (stage.input.clone(), 3))),
        ..TrialSettings::default()
    };
    Environment::default().start(&stages, settings).unwrap()
}

fn push(trial: &mut PipelineTrial<'_>, partition: i32, key: &str, time_ms: i64) {
    let record = record(Some(key), Some("{}"), time_ms);
    trial
        .push(&topic("in"), Some(PartitionIndex::new(partition)), record)
        .unwrap();
}

/// The values of the new results, and the number of late records.
fn run(trial: &mut PipelineTrial<'_>) -> (String, usize) {
    trial.run().unwrap();
    assert!(trial.tasks().all(|(_, task)| !task.is_closing()));

    let output = trial.take();
    let values = output
        .records
        .iter()
        .filter_map(|(_, record)| text(record.value.as_deref()));
    (values.collect(), output.late.len())
}

fn close(trial: &mut PipelineTrial<'_>) -> (String, usize) {
    trial.request_closing();
    run(trial)
}

#[test]
fn each_step_moves_event_time_only_as_far_as_its_results_need() {
    let join = |fields: &str| format!("join: {{ topic: right, as: other, {fields} }}");
    let total = "aggregate: { window: { type: global }, emit: interval, emit_interval: 1h, fields: { n: count() } }";
    for (step, expected_ms, results) in [
        (count(MINUTES), 130_000, 1),
        (count("type: hopping, size: 1m, advance: 30s"), 150_000, 2),
        (count("type: calendar, unit: day, time_zone: UTC"), DAY_MS, 1),
        (count("type: session, gap: 5s, grace: 1s"), 106_001, 1),
        (count("type: sliding, size: 1m, grace: 1s"), 101_001, 1),
        (
            join("type: stream-stream, kind: left, before: 1h, after: 5s"),
            105_001,
            1,
        ),
        (join("type: stream-stream, before: 1h, after: 5s"), 100_000, 0),
        (join("kind: left, history: 1h, grace: 5s"), 105_000, 1),
        ("dedupe: { by: key, within: 1h }".to_owned(), 100_000, 1),
        (total.to_owned(), 100_000, 1),
    ] {
        let mut trial = start(&[&step]);
        push(&mut trial, 1, "a", 100_000);

        // A repeat changes nothing.
        for results in [results, 0] {
            assert_eq!(close(&mut trial).0.matches('{').count(), results, "{step}");
            let reached = trial.tasks().filter_map(|(_, task)| task.stream_time()).max();
            assert_eq!(reached, Timestamp::from_wire(expected_ms), "{step}");
        }
    }
}

#[test]
fn a_closed_window_is_closed_for_every_key_and_partition_and_the_next_one_is_open() {
    for first_step in ["filter: size > 0", "key: key"] {
        let mut trial = start(&[first_step, &count(MINUTES)]);
        push(&mut trial, 0, "a", 1_000);
        assert_eq!(close(&mut trial), (r#"{"n":1}"#.to_owned(), 0));

        for (index, key) in (0..).zip(["a", "b", "c", "d", "e", "f"]) {
            push(&mut trial, index % 3, key, 59_999);
        }
        push(&mut trial, 0, "a", 60_000);
        push(&mut trial, 0, "a", 60_001);
        for partition in 0..3 {
            push(&mut trial, partition, "z", 130_000);
        }
        assert_eq!(run(&mut trial), (r#"{"n":2}"#.to_owned(), 6), "{first_step}");
    }
}

#[test]
fn records_that_follow_the_request_keep_their_windows_open_across_crashes() {
    for rounds_before_crash in 0..12 {
        let mut trial = start(&["key: key", &count(MINUTES)]);
        let tasks = 0..trial.tasks().len();
        push(&mut trial, 0, "a", 1_000);
        trial.request_closing();
        push(&mut trial, 0, "a", 61_000);

        for task in tasks.clone().cycle().take(rounds_before_crash * tasks.len()) {
            trial.step(task, 10).unwrap();
        }
        for task in tasks {
            trial.crash(task).unwrap();
        }
        assert_eq!(run(&mut trial), (r#"{"n":1}"#.to_owned(), 0));

        push(&mut trial, 0, "a", 62_000);
        assert_eq!(close(&mut trial), (r#"{"n":2}"#.to_owned(), 0));
    }
}

#[test]
fn the_result_of_a_window_that_ends_in_the_future_has_the_present_time() {
    let mut trial = start(&[&count("type: tumbling, size: 1d")]);
    push(&mut trial, 0, "a", NOW_MS - DAY_MS);
    push(&mut trial, 1, "b", NOW_MS - 1);
    trial.request_closing();
    trial.run().unwrap();

    let times = trial
        .take()
        .records
        .into_iter()
        .map(|(_, record)| record.timestamp.millis());
    assert_eq!(Vec::from_iter(times), [100 * DAY_MS - 1, NOW_MS]);
}
