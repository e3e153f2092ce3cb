//! The step `sort`: examples, and random records against a model.

use std::collections::BTreeMap;
use std::time::Duration;

use deployment::{Deployment, ProcessorName};
use model::{PartitionIndex, Timestamp};
use proptest::prelude::*;
use proptest::sample::select;
use streams::{Limits, PipelineTrial};

use super::{preview, record, sources, text, topic, values};
use crate::compile::compile;
use crate::file::Pipeline;
use crate::plan::{Edit, compare};
use crate::trial::{Environment, TrialSettings};

const WINDOW_MS: i64 = 10;

fn stages(settings: &str, steps: &[&str]) -> Vec<(ProcessorName, Deployment)> {
    let text = format!("from: in\nto: out\n{settings}\nsteps:\n- {}", steps.join("\n- "));
    let pipeline = Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{errors:#?}"));
    compile(&pipeline, &|_| None).unwrap().stages
}

fn start(stages: &[(ProcessorName, Deployment)], partitions: u32, limits: Limits) -> PipelineTrial<'static> {
    let settings = TrialSettings {
        now: Timestamp::from_millis(1 << 41),
        partitions: BTreeMap::from_iter(stages.iter().map(|(_, stage)| (stage.input.clone(), partitions))),
        limits,
        ..TrialSettings::default()
    };
    Environment::default().start(stages, settings).unwrap()
}

fn start_one(settings: &str, steps: &[&str]) -> PipelineTrial<'static> {
    start(&stages(settings, steps), 1, Limits::default())
}

/// Each record has its time as its value. Returns the values of the new results, and the number of late records.
fn feed(trial: &mut PipelineTrial<'_>, times_ms: &[i64]) -> (String, usize) {
    for time_ms in times_ms {
        let record = record(Some("a"), Some(&time_ms.to_string()), *time_ms);
        trial.push(&topic("in"), None, record).unwrap();
    }
    trial.run().unwrap();

    let output = trial.take();
    let shown = output.records.iter().map(|(_, record)| text(record.value.as_deref()));
    let shown = Vec::from_iter(shown.map(|value| value.unwrap_or_else(|| "-".to_owned())));
    (shown.join(" "), output.late.len())
}

fn results(values: &str, late: usize) -> (String, usize) {
    (values.to_owned(), late)
}

#[test]
fn a_record_leaves_after_its_grace_period_and_one_further_behind_is_late() {
    let mut trial = start_one("", &["sort: { grace: 5ms }"]);
    assert_eq!(feed(&mut trial, &[12, 10, 14]), results("", 0));
    assert_eq!(feed(&mut trial, &[17, 12, 11, 13]), results("10 12 12", 1));

    trial.request_closing();
    assert_eq!(feed(&mut trial, &[]), results("13 14 17", 0));
    assert_eq!(feed(&mut trial, &[16, 17, 18]), results("17", 1));

    let counts = trial.step_counts()[0];
    assert_eq!((counts.received, counts.passed, counts.late), (10, 7, 2));
}

#[test]
fn the_clock_releases_records_after_idle_after() {
    let mut trial = start_one("idle_after: 10s", &["sort: { grace: 5s }"]);
    assert_eq!(feed(&mut trial, &[2, 1]), results("", 0));

    trial.wait(Duration::from_secs(11)).unwrap();
    assert_eq!(feed(&mut trial, &[]), results("1 2", 0));
}

#[test]
fn an_edit_of_the_grace_period_keeps_the_records_and_their_order() {
    let with_grace = |grace: &str| stages("", &[&format!("sort: {{ grace: {grace} }}")]);
    let mut trial = start(&with_grace("5ms"), 1, Limits::default());
    assert_eq!(feed(&mut trial, &[14, 16, 20]), results("14", 0));

    let Edit::KeepsState(changes) = compare(&with_grace("5ms"), &with_grace("50ms")) else {
        panic!("the state fits");
    };
    assert!(
        changes[0].starts_with("`grace` of step sort changes from 5ms to 50ms"),
        "{changes:?}"
    );

    let (name, longer) = &with_grace("50ms")[0];
    trial.redeploy(name, longer).unwrap();
    assert_eq!(feed(&mut trial, &[13, 40, 17]), results("", 1));
    trial.crash(0).unwrap();
    assert_eq!(feed(&mut trial, &[13, 18]), results("", 1));

    trial.redeploy(name, &with_grace("1ms")[0].1).unwrap();
    assert_eq!(feed(&mut trial, &[19]), results("16 17 18 20", 1));
}

#[test]
fn a_tombstone_without_an_event_time_follows_the_records_before_it() {
    for timestamp_ms in [0, 1 << 40] {
        let mut trial = start_one("time: value", &["sort: { grace: 5ms }"]);
        feed(&mut trial, &[102, 100]);
        let tombstone = record(Some("a"), None, timestamp_ms);
        trial.push(&topic("in"), None, tombstone).unwrap();

        assert_eq!(feed(&mut trial, &[103, 200]), results("100 102 - 103", 0));
    }
}

#[test]
fn a_preview_shows_the_sorted_records_with_their_headers() {
    let lines = [
        "time: value",
        "steps:",
        "- headers: { twice: value * 2 }",
        "- sort: { grace: 1s }",
        "- map: '[timestamp_ms, headers.twice]'",
    ];
    let found = preview(&lines, &sources(&["3", "1"]));
    assert_eq!(values(&found.steps[2].records), [r#"[1,"2"]"#, r#"[3,"6"]"#]);
}

#[test]
fn a_record_that_is_too_large_to_wait_is_a_dead_letter() {
    let limits = Limits {
        pane_bytes: 1_000,
        ..Limits::default()
    };
    let mut trial = start(&stages("", &["sort: { grace: 1ms }"]), 1, limits);
    for value in ["1", &"2".repeat(1_000), "3"] {
        trial.push(&topic("in"), None, record(None, Some(value), 0)).unwrap();
    }
    trial.finish().unwrap();

    let output = trial.take();
    assert_eq!((output.records.len(), output.dead_letters.len()), (2, 1));
}

#[test]
fn times_that_grow_from_nine_digits_to_ten_do_not_jump_to_another_unit() {
    let mut trial = start_one("time: value", &["sort: { grace: 1ms }"]);
    for value in ["999999999", "1000000000"] {
        trial.push(&topic("in"), None, record(None, Some(value), 0)).unwrap();
    }
    trial.run().unwrap();

    let output = trial.take();
    assert!(output.records.is_empty());
    assert!(output.dead_letters[0].1.reason.contains("beyond 9 digits"));
}

#[derive(Clone, Debug)]
struct Case {
    /// By partition: the key and the time of each record.
    logs: Vec<Vec<(u8, i64)>>,
    grace_ms: i64,
    /// Whether a window without a grace period lists the sorted records.
    has_window: bool,
    size: usize,
    is_closed: bool,
}

/// By key and window: the ids of the records in their order. Then the number of late records.
type Lists = (BTreeMap<(String, i64), Vec<usize>>, usize);

impl Case {
    fn expected(&self) -> Lists {
        let mut kept = Vec::new();
        let mut late = 0;
        for (partition, log) in self.logs.iter().enumerate() {
            let mut stream_time = 0;
            for (offset, (key, time)) in log.iter().enumerate() {
                stream_time = stream_time.max(*time);
                if stream_time - time > self.grace_ms {
                    late += 1;
                } else {
                    kept.push((*time, stream_time, 100 * partition + offset, key));
                }
            }
        }
        kept.sort_unstable();

        let mut lists = BTreeMap::<_, Vec<usize>>::new();
        for (time, _, id, key) in kept {
            let window = if self.has_window { time / WINDOW_MS } else { 0 };
            lists.entry((key.to_string(), window)).or_default().push(id);
        }
        if self.has_window {
            for ids in lists.values_mut() {
                *ids = vec![ids.len(), ids[0], ids[ids.len() - 1]];
            }
        }
        (lists, late)
    }

    /// Each move is an action and its object. The clock stands still, so no partition is silent before its end.
    fn play(&self, moves: &[(u8, usize)]) -> Lists {
        let sort = format!("sort: {{ grace: {}ms }}", self.grace_ms);
        let window = format!(
            "aggregate: {{ window: {{ type: tumbling, size: {WINDOW_MS}ms }}, emit: final, \
             fields: {{ ids: '[count(), first(value.id), last(value.id)]' }} }}"
        );
        let rest = if self.has_window {
            vec![&*window, "map: value.ids"]
        } else {
            vec!["map: [value.id]"]
        };
        let mut stages = stages("", &[&["key: value.key", &sort], &rest[..]].concat());
        for (_, deployment) in &mut stages {
            deployment.state.commit_interval_ms = if self.size == 3 { 500 } else { 0 };
        }

        let limits = Limits {
            rows_per_call: self.size,
            firings_per_call: self.size,
            step_results: self.size,
            step_calls: self.size as u64,
            ..Limits::default()
        };
        let mut trial = start(&stages, self.logs.len() as u32, limits);
        let mut logs = Vec::from_iter(self.logs.iter().map(|log| log.iter().enumerate()));
        let tasks = trial.tasks().len();

        let all_records = (0..logs.len()).flat_map(|partition| vec![(0, partition); self.logs[partition].len()]);
        for (action, object) in moves.iter().copied().chain(all_records) {
            let partition = object % logs.len();
            match action {
                0..4 if let Some((offset, (key, time))) = logs[partition].next() => {
                    let value = format!(r#"{{"key":{key},"id":{}}}"#, 100 * partition + offset);
                    let partition = Some(PartitionIndex::new(partition as i32));
                    trial
                        .push(&topic("in"), partition, record(None, Some(&value), *time))
                        .unwrap();
                }
                0..4 => {}
                4 => trial.crash(object % tasks).unwrap(),
                5 => trial.flush(object % tasks).unwrap(),
                _ => drop(trial.step(object % tasks, 1 + object % 7).unwrap()),
            }
        }
        if self.is_closed {
            trial.request_closing();
            trial.run().unwrap();
        } else {
            trial.finish().unwrap();
        }

        let output = trial.take();
        assert_eq!(output.dead_letters, []);
        let mut lists = BTreeMap::<_, Vec<usize>>::new();
        for (_, record) in output.records {
            let window = if self.has_window {
                record.timestamp.millis() / WINDOW_MS
            } else {
                0
            };
            let ids: Vec<usize> = serde_json::from_slice(&record.value.unwrap()).unwrap();
            let key = text(record.key.as_deref()).unwrap();
            lists.entry((key, window)).or_default().extend(ids);
        }
        (lists, output.late.len())
    }
}

fn any_case() -> impl Strategy<Value = Case> {
    let log = prop::collection::vec((0..4_u8, 0..12_i64), 0..30).prop_map(|events| {
        let rising = (0..).zip(events).map(|(index, (key, noise))| (key, index + noise));
        rising.collect()
    });
    let logs = prop::collection::vec(log, 1..4);

    let parts = (logs, 1..12_i64, any::<bool>(), select(vec![1, 3, 1_000]), any::<bool>());
    parts.prop_map(|(logs, grace_ms, has_window, size, is_closed)| Case {
        logs,
        grace_ms,
        has_window,
        size,
        is_closed,
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn records_leave_in_the_order_of_the_model_at_any_pace_and_across_crashes(
        case in any_case(),
        moves in prop::collection::vec((0..16_u8, 0..2_520_usize), 0..400),
    ) {
        prop_assert_eq!(case.play(&moves), case.expected());
    }
}
