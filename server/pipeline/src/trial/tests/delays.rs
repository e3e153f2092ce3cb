//! The step `delay`: examples, and random records and crashes against a model.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use deployment::stage::DUE_TIME_HEADER;
use deployment::{Deployment, ProcessorName};
use model::Timestamp;
use plugin::Header;
use proptest::prelude::*;
use streams::{Limits, PipelineTrial};

use super::{preview, record, sources, text, topic, values};
use crate::compile::{Compiled, compile};
use crate::file::Pipeline;
use crate::plan::{Edit, compare};
use crate::trial::{Environment, TrialSettings};

/// 2001-09-09T01:46:40Z
const NOW_MS: i64 = 1_000_000_000_000;
/// The value of a record is its delay in milliseconds.
const BY_VALUE: &str = "delay: { until: 1000000000000 + value }";
const BY_FIELD: &str = "delay: { until: value.at }";

fn compiled(settings: &str, steps: &[&str]) -> Compiled {
    let text = format!("from: in\nto: out\n{settings}\nsteps:\n- {}", steps.join("\n- "));
    let pipeline = Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{errors:#?}"));
    compile(&pipeline, &|_| None).unwrap()
}

fn start_with(stages: &[(ProcessorName, Deployment)], partitions: u32, limits: Limits) -> PipelineTrial<'static> {
    let settings = TrialSettings {
        now: Timestamp::from_millis(NOW_MS),
        partitions: BTreeMap::from([(topic("in"), partitions)]),
        limits,
        ..TrialSettings::default()
    };
    Environment::default().start(stages, settings).unwrap()
}

fn start(settings: &str, steps: &[&str]) -> PipelineTrial<'static> {
    start_with(&compiled(settings, steps).stages, 1, Limits::default())
}

fn send(trial: &mut PipelineTrial<'_>, values: &[&str]) {
    for value in values {
        trial
            .push(&topic("in"), None, record(Some("a"), Some(value), NOW_MS))
            .unwrap();
    }
}

/// The values that have left after so many more milliseconds.
fn after(trial: &mut PipelineTrial<'_>, wait_ms: u64) -> String {
    trial.wait(Duration::from_millis(wait_ms)).unwrap();
    let output = trial.take();
    assert_eq!((output.dead_letters, output.late), (Vec::new(), Vec::new()));

    values(&Vec::from_iter(output.records.into_iter().map(|(_, record)| record))).join(" ")
}

/// The number of waiting records and the next due time, as the last task reports them.
fn status(trial: &PipelineTrial<'_>) -> (u64, Option<i64>) {
    let (_, task) = trial.tasks().last().unwrap();
    let next_due_ms = task.stage_progress().unwrap().next_due_ms;
    (task.tally().counts.waiting, next_due_ms.map(|due_ms| due_ms - NOW_MS))
}

#[test]
fn records_leave_at_their_due_times_without_further_input() {
    let mut trial = start("", &[BY_VALUE]);
    send(&mut trial, &["30", "10", "20.0", "20"]);
    assert_eq!(after(&mut trial, 9), "");
    assert_eq!(status(&trial), (4, Some(10)));

    assert_eq!(after(&mut trial, 1), "10");
    trial.crash(0).unwrap();
    assert_eq!(status(&trial), (3, Some(20)));

    assert_eq!(after(&mut trial, 100), "20.0 20 30");
    assert_eq!(status(&trial), (0, None));
    let counts = trial.step_counts()[0];
    assert_eq!((counts.received, counts.passed), (4, 4));
}

#[test]
fn overdue_records_leave_at_once_in_the_order_of_the_input() {
    let mut trial = start("", &[BY_VALUE]);
    send(&mut trial, &["-1", "5", "-900000000000", "0", "-7"]);
    assert_eq!(after(&mut trial, 0), "-1 -900000000000 0 -7");
}

#[test]
fn a_fraction_of_a_millisecond_is_waited_for() {
    let mut trial = start("", &[BY_FIELD, "map: value.id"]);
    let times = [r#""2001-09-09T01:46:40.0001Z""#, "1000000000.0001", "1000000000000001"];
    for (id, time) in times.iter().enumerate() {
        send(&mut trial, &[&format!(r#"{{"id":{id},"at":{time}}}"#)]);
    }

    assert_eq!(after(&mut trial, 0), "");
    assert_eq!(after(&mut trial, 1), "0 1 2");
}

#[test]
fn a_record_and_a_tombstone_leave_as_they_came() {
    let delay = r#"delay: { until: timestamp + duration("24h") }"#;
    for steps in [&[delay][..], &["dedupe: { by: key, within: 3d }", delay]] {
        let mut sent = [record(Some("a"), Some("{ }"), NOW_MS - 1), record(None, None, NOW_MS)];
        let headers = [("b", None), (DUE_TIME_HEADER, Some("own")), ("b", Some(""))];
        sent[0].headers.extend(headers.map(|(name, value)| Header {
            name: name.into(),
            value: value.map(Bytes::from),
        }));

        let mut trial = start("", steps);
        for record in &sent {
            trial.push(&topic("in"), None, record.clone()).unwrap();
        }
        assert_eq!(after(&mut trial, 86_399_998), "");

        trial.wait(Duration::from_millis(2)).unwrap();
        assert_eq!(trial.take().records, sent.map(|record| (topic("out"), record)));
    }
}

#[test]
fn a_record_without_a_due_time_or_too_large_to_wait_is_a_dead_letter() {
    let limits = Limits {
        pane_bytes: 1_000,
        ..Limits::default()
    };
    let large = format!(r#"{{"at":1,"text":"{}"}}"#, "a".repeat(1_000));

    for steps in [&[BY_FIELD][..], &["key: key", BY_FIELD]] {
        for (value, part) in [
            (Some(r#"{"at":null}"#), "(delay)"),
            (Some(r#"{"at":"soon"}"#), "not an RFC 3339 time"),
            (Some(r#"{"at":-1}"#), "before 1970"),
            (Some(r#"{"at":1e30}"#), "too large"),
            (Some("{}"), "(delay)"),
            (None, "tombstone"),
            (Some(&large), "bytes to wait"),
        ] {
            let mut trial = start_with(&compiled("", steps).stages, 1, limits.clone());
            trial.push(&topic("in"), None, record(None, value, NOW_MS)).unwrap();
            trial.finish().unwrap();

            let output = trial.take();
            let (_, letter) = &output.dead_letters[0];
            assert!(letter.reason.contains(part), "{}", letter.reason);
            assert_eq!(
                (text(letter.value.as_deref()).as_deref(), letter.headers.len()),
                (value, 0)
            );
            assert_eq!((output.records.len(), status(&trial)), (0, (0, None)));
        }
    }
}

#[test]
fn neither_event_time_nor_closing_the_windows_releases_a_record() {
    let mut trial = start(
        "time: value.at\nidle_after: 1s",
        &["delay: { until: timestamp }", "map: value.id"],
    );
    send(
        &mut trial,
        &[
            r#"{"id":1,"at":"2001-09-10"}"#,
            r#"{"id":2,"at":"9999-12-31T23:59:59.999Z"}"#,
        ],
    );
    trial.request_closing();
    assert_eq!(after(&mut trial, 60_000), "");

    assert_eq!(after(&mut trial, 400 * 86_400_000), "1");
    assert_eq!(status(&trial).0, 1);
}

#[test]
fn a_record_that_is_due_does_not_wait_for_another_partition() {
    let pipeline = compiled("", &["dedupe: { by: value, within: 1h }", BY_VALUE]);
    let is_single = pipeline.stages.iter().map(|(_, stage)| pipeline.needs_one_task(stage));
    assert_eq!(Vec::from_iter(is_single), [false, true, false]);

    let mut trial = start_with(&compiled("", &["key: value", BY_VALUE]).stages, 3, Limits::default());
    send(&mut trial, &["1"]);
    assert_eq!(after(&mut trial, 1), "1");
}

#[test]
fn the_result_of_a_window_can_wait_for_a_time_after_its_end() {
    let steps = [
        "aggregate: { window: { type: tumbling, size: 1s }, emit: final, fields: { n: count() } }",
        r#"delay: { until: window.end + duration("1m") }"#,
        "map: [value.n, window.start]",
    ];
    let mut trial = start("idle_after: 1s", &steps);
    send(&mut trial, &["1", "2"]);

    assert_eq!(after(&mut trial, 60_999), "");
    assert_eq!(after(&mut trial, 1), r#"[2,"2001-09-09T01:46:40Z"]"#);
}

#[test]
fn an_edit_keeps_the_waiting_records_and_their_due_times() {
    let before = compiled("", &["key: key", BY_VALUE]).stages;
    let mut trial = start_with(&before, 1, Limits::default());
    send(&mut trial, &["10"]);
    assert_eq!(after(&mut trial, 0), "");

    let steps = ["key: value", "delay: { until: 1000000000005 }", "map: [key, value]"];
    let edited = compiled("time: 1000000000001", &steps).stages;
    let Edit::KeepsState(changes) = compare(&before, &edited) else {
        panic!("the state fits");
    };
    for part in ["`time` changes", "waiting records keep their due times"] {
        assert!(changes.iter().any(|change| change.contains(part)), "{changes:?}");
    }

    for (name, stage) in &edited {
        trial.redeploy(name, stage).unwrap();
    }
    send(&mut trial, &["99"]);
    assert_eq!(after(&mut trial, 9), r#"["99",99]"#);
    assert_eq!(after(&mut trial, 1), r#"["a",10]"#);

    for steps in [
        &["key: key"][..],
        &[BY_VALUE],
        &["key: key", "delay: { name: other, until: value }"],
    ] {
        let edit = compare(&before, &compiled("", steps).stages);
        assert!(matches!(edit, Edit::NeedsReplay(_)), "{steps:?}");
    }
}

#[test]
fn records_that_are_due_together_leave_in_bounded_steps_and_wait_in_the_store() {
    const CACHE_BYTES: usize = 64 << 10;
    let mut stages = compiled("", &["delay: { until: 1000000000001 }"]).stages;
    stages[0].1.state.cache_bytes = CACHE_BYTES as u64;
    let limits = Limits {
        firings_per_call: 100,
        step_results: 100,
        ..Limits::default()
    };
    let mut trial = start_with(&stages, 1, limits);

    let sent = Vec::from_iter((0..5_000).map(|number| format!("{number:0100}")));
    send(&mut trial, &Vec::from_iter(sent.iter().map(String::as_str)));
    assert_eq!(after(&mut trial, 0), "");
    assert!(trial.tasks().all(|(_, task)| task.cached_bytes() <= CACHE_BYTES));

    trial.move_clock(Duration::from_millis(1));
    assert!(trial.step(0, 1).unwrap());
    assert_eq!(status(&trial).0, 4_900);
    assert_eq!(after(&mut trial, 0), sent.join(" "));
}

#[test]
fn a_preview_shows_the_records_in_the_order_in_which_they_will_leave() {
    let samples = sources(&[r#"{"at":"2999-01-01"}"#, "{}", r#"{"at":"2998-01-01"}"#]);
    for first in ["- filter: size > 0", "- key: key"] {
        let found = preview(
            &["steps:", first, &format!("- {BY_FIELD}"), "- map: value.at"],
            &samples,
        );
        assert_eq!(values(&found.steps[2].records), [r#""2998-01-01""#, r#""2999-01-01""#]);
        assert_eq!(found.steps[1].rejected.len(), 1);
    }
}

proptest! {
    #[test]
    fn each_record_leaves_once_in_order_and_never_early(
        delays_ms in prop::collection::vec(1..12_i64, 1..30),
        moves in prop::collection::vec((0..6_u8, 0..2_usize), 0..80),
        size in 1..5_usize,
        is_repartitioned: bool,
    ) {
        let steps = ["key: key", "delay: { until: '1000000000000 + value[0]' }"];
        let stages = compiled("", &steps[usize::from(!is_repartitioned)..]).stages;
        let limits = Limits { rows_per_call: size, firings_per_call: size, step_results: size, ..Limits::default() };
        let mut trial = start_with(&stages, 1, limits);

        let mut expected = Vec::from_iter(delays_ms.into_iter().zip(0..));
        for (delay_ms, id) in &expected {
            send(&mut trial, &[&format!("[{delay_ms},{id}]")]);
        }
        expected.sort_unstable();

        // The clock starts once all records wait. An overdue one would leave in the order of the input.
        let (reading, releasing) = moves.split_at(moves.len() / 3);
        let mut left: Vec<(i64, i32)> = Vec::new();
        for (part, tick_ms) in [(reading, 0), (releasing, 1), (&[(0, 0)], 12)] {
            for (action, task) in part {
                let task = task % stages.len();
                match action {
                    0 | 1 => trial.move_clock(Duration::from_millis(tick_ms)),
                    2 => trial.crash(task).unwrap(),
                    3 => trial.flush(task).unwrap(),
                    _ => drop(trial.step(task, size).unwrap()),
                }
                if tick_ms == 12 {
                    trial.run().unwrap();
                }
                for (_, record) in trial.take().records {
                    left.push(serde_json::from_slice(&record.value.unwrap()).unwrap());
                    prop_assert!(NOW_MS + left[left.len() - 1].0 <= trial.wall_clock().millis());
                }
            }
            if tick_ms == 0 {
                trial.run().unwrap();
            }
        }
        prop_assert_eq!(left, expected);
        prop_assert_eq!(status(&trial), (0, None));
    }
}
