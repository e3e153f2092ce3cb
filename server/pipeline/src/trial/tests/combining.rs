//! A pipeline that combines its records gives what it would without that: the same results, dead letters, late records and counts.

use std::collections::BTreeMap;
use std::time::Duration;

use deployment::stage::StepCounts;
use deployment::{Deployment, ProcessorName};
use model::{PartitionIndex, Timestamp};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use serde_json::{Map, Value, json};
use streams::{Limits, PipelineTrial};

use super::properties::{Move, any_limits, any_move};
use super::{record, text, topic};
use crate::compile::compile;
use crate::file::Pipeline;
use crate::plan::{Edit, Obstacle, Sent, StagePlan, combine, combines, compare, describe, keep_layouts};
use crate::trial::{Environment, TopicRecord, TrialSettings};

type Stages = Vec<(ProcessorName, Deployment)>;

const PARTITIONS: usize = 3;
const KEYS: [&str; 4] = ["value.user", "value.n", "[value.user, value.n > 2]", r#"'"all"'"#];
const WINDOWS: [&str; 6] = [
    "window: { type: global }, emit: interval, emit_interval: 1s",
    "window: { type: tumbling, size: 1s }, emit: final",
    "window: { type: tumbling, size: 2s, grace: 500ms }, emit: interval, emit_interval: 1s",
    "window: { type: hopping, size: 1s, advance: 300ms }, emit: final",
    "window: { type: hopping, size: 2s, advance: 1s, grace: 1s }, emit: final",
    "window: { type: calendar, unit: day }, emit: final",
];
const FIELDS: [&str; 10] = [
    "total: sum(value.n)",
    "mean: avg(value.n * 0.5)",
    "least: min(value.n)",
    "name: max(value.user)",
    "large: count(value.n > 2)",
    "users: count_distinct(value.user)",
    r#"numbers: 'count_distinct(value.n, "exact")'"#,
    "median: 'percentile(value.n, 0.5)'",
    "best: 'top(2, value.n, value)'",
    "sizes: sum(size + size(headers) + size(key))",
];
/// Each ends in the records of the aggregate. The last gives its writers a state of their own.
const BEFORE: [&str; 4] = [
    "",
    "- filter: value.n != 3\n",
    "- route: [{ when: value.n == 1, to: ones }]\n- headers: { user: value.user }\n",
    "- dedupe: { by: [value.user, value.at], within: 1d }\n",
];

#[derive(Clone, Debug)]
struct Case {
    before: &'static str,
    key: &'static str,
    window: &'static str,
    fields: Vec<&'static str>,
    /// The fields after an edit, which comes after half of the records.
    edited_fields: Option<Vec<&'static str>>,
    has_typed_keys: bool,
    events: Vec<(usize, Option<Value>)>,
    limits: Limits,
}

#[derive(Debug, PartialEq)]
struct Outcome {
    /// By topic, key and window. Of updates, only the last.
    results: BTreeMap<String, Vec<String>>,
    dead_letters: Vec<String>,
    late: Vec<String>,
    counts: Vec<StepCounts>,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn combining_changes_no_result_at_any_pace(case in any_case(), moves in prop::collection::vec(any_move(), 0..200)) {
        let (plain, _) = case.play(false, &[]);
        let (combined, _) = case.play(true, &moves);
        prop_assert_eq!(combined, plain, "{}", case.text(&case.fields));
    }
}

impl Case {
    fn text(&self, fields: &[&str]) -> String {
        let Case {
            before, key, window, ..
        } = self;
        // Both versions of an edited pipeline reject the same records, so it does not matter which of them gets a record.
        let kept = if self.edited_fields.is_some() {
            "n: sum(value.n * 1)"
        } else {
            "n: count()"
        };
        let fields = [&[kept], fields].concat().join(", ");
        format!(
            "from: in\nto: out\ntime: value.at\nsteps:\n{before}- key: {key}\n- aggregate: {{ {window}, fields: {{ {fields} }} }}"
        )
    }

    fn stages(&self, fields: &[&str], earlier: &Stages, is_combined: bool) -> Stages {
        let mut stages = compiled(&self.text(fields));
        for stage in stages.iter_mut().flat_map(|(_, deployment)| &mut deployment.stage) {
            stage.stores_typed_keys = self.has_typed_keys;
        }

        keep_layouts(earlier, &mut stages);
        if is_combined {
            combine(earlier, &mut stages);
            assert!(combines(&stages), "{}", self.text(fields));
        }
        stages
    }

    /// Also returns how many records the aggregate has read from its repartition topic.
    fn play(&self, is_combined: bool, moves: &[Move]) -> (Outcome, i64) {
        let stages = self.stages(&self.fields, &Vec::new(), is_combined);
        let mut trial = start(&stages, self.limits.clone());
        let (early, late) = self.events.split_at(self.events.len() / 2);
        let (early_moves, late_moves) = moves.split_at(moves.len() / 2);

        feed(&mut trial, early, early_moves);
        if let Some(fields) = &self.edited_fields {
            let edited = self.stages(fields, &stages, is_combined);
            assert!(!matches!(compare(&stages, &edited), Edit::NeedsReplay(_)));
            redeploy(&mut trial, &edited);
        }
        feed(&mut trial, late, late_moves);
        trial.finish().unwrap();

        let readers = trial.tasks().filter(|(name, _)| name.as_str() == "p.aggregate");
        let read = readers.map(|(_, task)| task.position().get()).sum();
        (self.outcome(&mut trial), read)
    }

    /// An added field counts from some record on, which depends on the pace.
    fn kept_fields(&self, record: &TopicRecord) -> Option<String> {
        let Some(edited) = &self.edited_fields else {
            return text(record.value.as_deref());
        };

        let mut value: Map<String, Value> = serde_json::from_slice(record.value.as_deref()?).unwrap();
        for field in FIELDS
            .iter()
            .filter(|field| !(self.fields.contains(field) && edited.contains(field)))
        {
            value.remove(field.split_once(':').unwrap().0);
        }
        Some(Value::from(value).to_string())
    }

    fn outcome(&self, trial: &mut PipelineTrial<'_>) -> Outcome {
        let output = trial.take();
        let has_updates = self.window.contains("interval");
        let mut results: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (topic, record) in &output.records {
            let place = format!("{topic} {:?} {:?}", text(record.key.as_deref()), record.window());
            let found = results.entry(place).or_default();
            if has_updates && topic.as_str() == "out" {
                found.clear();
            }
            found.push(format!("{:?} at {}", self.kept_fields(record), record.timestamp));
            found.sort();
        }

        let shown = |letters: &[(ProcessorName, streams::DeadLetter)]| {
            let shown = letters.iter().map(|(name, letter)| {
                format!(
                    "{name} {:?} {:?} {:?} at {}",
                    letter.key, letter.value, letter.headers, letter.timestamp
                )
            });
            let mut shown = Vec::from_iter(shown);
            shown.sort();
            shown
        };

        // The number of updates depends on the pace.
        let mut counts = trial.step_counts();
        if let Some(last) = counts.last_mut().filter(|_| has_updates) {
            last.passed = 0;
        }
        Outcome {
            results,
            dead_letters: shown(&output.dead_letters),
            late: shown(&output.late),
            counts,
        }
    }
}

fn compiled(text: &str) -> Stages {
    let pipeline = Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{text}\n{errors:#?}"));
    compile(&pipeline, &|_| None).unwrap().stages
}

fn combined(text: &str, earlier: &Stages) -> Stages {
    let mut stages = compiled(text);
    keep_layouts(earlier, &mut stages);
    combine(earlier, &mut stages);
    stages
}

fn described(stages: &Stages) -> Vec<StagePlan> {
    describe(&Vec::from_iter(stages.iter().map(|(name, stage)| (name, stage))))
}

fn start(stages: &Stages, limits: Limits) -> PipelineTrial<'static> {
    let partitions = stages.iter().map(|(_, stage)| (stage.input.clone(), PARTITIONS as u32));
    let settings = TrialSettings {
        now: Timestamp::from_millis(1 << 41),
        partitions: partitions.collect(),
        limits,
        ..TrialSettings::default()
    };
    Environment::default().start(stages, settings).unwrap()
}

fn redeploy(trial: &mut PipelineTrial<'_>, stages: &[(ProcessorName, Deployment)]) {
    for (name, deployment) in stages {
        trial.redeploy(name, deployment).unwrap();
    }
}

fn push(trial: &mut PipelineTrial<'_>, partition: usize, value: Option<&Value>) {
    let record = record(Some("key"), value.map(Value::to_string).as_deref(), 1);
    let partition = PartitionIndex::new(partition as i32);
    trial.push(&topic("in"), Some(partition), record).unwrap();
}

/// The clock stands still, so no partition is silent.
fn feed(trial: &mut PipelineTrial<'_>, events: &[(usize, Option<Value>)], moves: &[Move]) {
    let tasks = trial.tasks().len();
    let mut events = events.iter();
    for next in moves.iter().chain([&Move::Push(0, usize::MAX)]) {
        match *next {
            Move::Push(_, count) => {
                for (partition, value) in events.by_ref().take(count) {
                    push(trial, *partition, value.as_ref());
                }
            }
            Move::Step(task, rows) => drop(trial.step(task % tasks, rows * rows).unwrap()),
            Move::Crash(task) => trial.crash(task % tasks).unwrap(),
            Move::Tick => {}
        }
    }
}

/// Some are out of order or late, lack a field or have one of the wrong type, or are too large to be combined.
fn any_events() -> impl Strategy<Value = Vec<(usize, Option<Value>)>> {
    let number =
        prop_oneof![20 => (0..6).prop_map(Value::from), 1 => select(vec![json!(null), json!("x"), json!(0.25)])];
    let user = prop_oneof![40 => select(vec!["ada", "bob", "7"]).prop_map(String::from), 1 => Just("u".repeat(40_000))];
    let delay_ms = prop_oneof![6 => Just(0), 1 => 0..2_500_i64];
    let event = (0..PARTITIONS, 0..80_i64, delay_ms, user, number, 0..40);

    prop::collection::vec(event, 0..150).prop_map(|events| {
        let mut now_ms = 10_000;
        let events = events
            .into_iter()
            .map(|(partition, step_ms, delay_ms, user, number, flaw)| {
                now_ms += step_ms;
                let value = match flaw {
                    0 => None,
                    1 => Some(json!({"at": now_ms, "user": user})),
                    _ => Some(json!({"at": now_ms - delay_ms, "user": user, "n": number})),
                };
                (partition, value)
            });
        events.collect()
    })
}

fn any_case() -> impl Strategy<Value = Case> {
    let fields = || subsequence(FIELDS.to_vec(), 0..4);
    let shape = (select(BEFORE.to_vec()), select(KEYS.to_vec()), select(WINDOWS.to_vec()));
    let parts = (
        shape,
        fields(),
        prop::option::of(fields()),
        any::<bool>(),
        any_events(),
        any_limits(),
    );
    parts.prop_map(
        |((before, key, window), fields, edited_fields, has_typed_keys, events, limits)| Case {
            before,
            key,
            window,
            fields,
            edited_fields,
            has_typed_keys,
            events,
            limits,
        },
    )
}

fn counting(settings: &str, fields: &str) -> String {
    format!(
        "from: in\nto: out\ntime: value.at\nsteps:\n- key: value.user\n- aggregate: {{ {settings}, fields: {{ {fields} }} }}"
    )
}

fn values(records: &[(model::TopicName, TopicRecord)]) -> Vec<String> {
    records
        .iter()
        .filter_map(|(_, record)| text(record.value.as_deref()))
        .collect()
}

#[test]
fn few_records_cross_the_repartition_topic() {
    let event = |number: usize| {
        (
            number % PARTITIONS,
            Some(json!({"at": 10_000, "user": "ada", "n": number})),
        )
    };
    let case = Case {
        before: "",
        key: "value.user",
        window: WINDOWS[1],
        fields: FIELDS.to_vec(),
        edited_fields: None,
        has_typed_keys: false,
        events: (0..3_000).map(event).collect(),
        limits: Limits::default(),
    };

    let (plain, plain_read) = case.play(false, &[]);
    let (combined, combined_read) = case.play(true, &[]);
    assert_eq!(combined, plain);
    assert!(
        plain_read > 3_000 && combined_read < 50,
        "{plain_read} and {combined_read}"
    );
}

#[test]
fn a_partial_result_tells_how_far_its_records_were_out_of_order() {
    let text = counting("window: { type: tumbling, size: 1m }, emit: final", "n: count()");
    for stages in [compiled(&text), combined(&text, &Vec::new())] {
        let mut trial = start(&stages, Limits::default());
        for at in [10_000, 20_000, 13_000, 21_000] {
            for partition in 0..PARTITIONS {
                push(&mut trial, partition, Some(&json!({"at": at, "user": "ada"})));
            }
        }
        trial.finish().unwrap();

        let readers = trial.tasks().filter(|(name, _)| name.as_str() == "p.aggregate");
        assert_eq!(readers.map(|(_, task)| task.tally().behind_ms).max(), Some(7_000));
    }
}

#[test]
fn each_step_of_the_file_is_described_in_one_stage() {
    let text = "from: in\nto: out\nsteps:\n- table: {}\n- join: { topic: other, on: value.id, as: other }\n- filter: value.n > 1";
    let stages = described(&compiled(text));

    let shown = stages
        .iter()
        .map(|stage| (stage.name.as_str(), stage.steps.clone(), stage.sends.clone()));
    let whole = Sent::WholeRecords(None);
    let expected = [
        ("p.source", vec![(0, "table")], whole.clone()),
        ("p.table", vec![], whole.clone()),
        ("p.join.right", vec![], whole.clone()),
        ("p.join", vec![(1, "join"), (2, "filter")], whole),
        ("p.join.rows", vec![], Sent::Results),
    ];
    assert_eq!(Vec::from_iter(shown), expected);
}

#[test]
fn an_aggregate_that_may_need_its_records_gets_them() {
    let minutes = "window: { type: tumbling, size: 1m }, emit: final";
    let overlapping = "window: { type: hopping, size: 1m, advance: 1s }, emit: final";
    let sessions = "window: { type: session, gap: 1s }, emit: final";
    let sliding = "window: { type: sliding, size: 1s }, emit: final";
    for (text, obstacle) in [
        (counting("window: { type: global }", "n: count()"), Obstacle::Updates),
        (counting(sessions, "n: count()"), Obstacle::UnalignedWindows),
        (counting(sliding, "n: count()"), Obstacle::UnalignedWindows),
        (
            counting(overlapping, "n: 'percentile(value.n, 0.5)'"),
            Obstacle::LargeState,
        ),
        (counting(minutes, "n: last(value.n)"), Obstacle::Function),
        (
            counting("window: { type: global }", "n: last(value.n)"),
            Obstacle::Function,
        ),
        (
            counting(minutes, r#"n: 'top(1, value.n, value, "ties")'"#),
            Obstacle::Function,
        ),
        (
            counting(minutes, "n: 'top(5000, value.n, value)'"),
            Obstacle::LargeState,
        ),
        (
            counting(minutes, "n: count()") + "\nlate_topic: late",
            Obstacle::LateTopic,
        ),
    ] {
        let stages = combined(&text, &Vec::new());
        assert!(!combines(&stages), "{text}");
        assert_eq!(
            described(&stages)[0].sends,
            Sent::WholeRecords(Some(obstacle)),
            "{text}"
        );
    }

    let text = counting(minutes, "user: key, n: count()");
    let sent_by_source = |stages: Stages| described(&stages).remove(0).sends;
    assert_eq!(
        sent_by_source(combined(&text, &Vec::new())),
        Sent::PartialResults(vec!["n".to_owned()])
    );
    assert_eq!(
        sent_by_source(compiled(&text)),
        Sent::WholeRecords(Some(Obstacle::BeganWithout))
    );

    // The writer would have another offset than the aggregate.
    assert!(Pipeline::parse("p", counting(minutes, "n: max(offset)").as_bytes()).is_err());
}

#[test]
fn partial_results_from_before_and_after_an_edit_count_for_the_fields_that_both_versions_have() {
    let days = "window: { type: calendar, unit: day }, emit: final";
    let old = combined(&counting(days, "n: count(), least: min(value.n)"), &Vec::new());
    let new = combined(&counting(days, "n: count(), total: sum(value.n)"), &old);
    let event = |number: i64| json!({"at": 10_000, "user": "ada", "n": number});

    // The writer gets the edit first, or the aggregate does.
    for (first, second) in [(0, 1), (1, 0)] {
        let mut trial = start(&old, Limits::default());
        push(&mut trial, 0, Some(&event(1)));
        trial.run().unwrap();

        redeploy(&mut trial, &new[first..=first]);
        push(&mut trial, 0, Some(&event(2)));
        trial.wait(Duration::from_secs(10)).unwrap();
        redeploy(&mut trial, &new[second..=second]);
        push(&mut trial, 0, Some(&event(4)));
        trial.finish().unwrap();

        let output = trial.take();
        assert_eq!(output.dead_letters, []);
        assert_eq!(values(&output.records), [r#"{"n":3,"total":4}"#]);
    }
}

#[test]
fn an_edit_can_end_the_combining_while_partial_results_are_on_their_way() {
    let days = "window: { type: calendar, unit: day }, emit: final";
    let old = combined(&counting(days, "n: count()"), &Vec::new());
    let new = combined(&counting(days, "n: count(), last: last(value.n)"), &old);
    assert!(
        new.iter()
            .all(|(_, stage)| stage.stage.as_ref().unwrap().combining.is_none())
    );

    let mut trial = start(&old, Limits::default());
    for number in 1..=3 {
        push(&mut trial, 0, Some(&json!({"at": 10_000, "user": "ada", "n": number})));
        // The aggregate waits for the other partitions.
        trial.run().unwrap();
        if number == 2 {
            redeploy(&mut trial, &new);
        }
    }
    trial.finish().unwrap();
    assert_eq!(values(&trial.take().records), [r#"{"n":3,"last":3}"#]);
}

#[test]
fn each_record_of_a_partial_result_is_late_after_a_silence() {
    let stages = combined(&counting(WINDOWS[1], "n: count()"), &Vec::new());
    let mut trial = start(&stages, Limits::default());
    push(&mut trial, 0, Some(&json!({"at": 20_000, "user": "ada"})));
    trial.wait(Duration::from_secs(10)).unwrap();

    for _ in 0..5 {
        push(&mut trial, 1, Some(&json!({"at": 10_000, "user": "ada"})));
    }
    trial.finish().unwrap();
    let counts = trial.step_counts()[1];
    assert_eq!((counts.received, counts.late, counts.passed), (6, 5, 1));
}

#[test]
fn a_partial_result_is_added_to_a_pane_that_a_large_record_has_filled() {
    let stages = combined(
        &counting(WINDOWS[5], "most: max(value.?a), least: min(value.?b)"),
        &Vec::new(),
    );
    let limits = Limits {
        pane_bytes: 50_000,
        ..Limits::default()
    };
    let mut trial = start(&stages, limits);
    for (field, length) in [("a", 49_000), ("b", 2_000)] {
        push(
            &mut trial,
            0,
            Some(&json!({"at": 10_000, "user": "ada", field: "x".repeat(length)})),
        );
        trial.run().unwrap();
    }
    trial.finish().unwrap();

    let output = trial.take();
    assert_eq!(output.dead_letters, []);
    assert!(values(&output.records)[0].len() > 51_000);
}

#[test]
fn the_earlier_release_cannot_read_a_stage_that_gets_partial_results() {
    let text = counting(WINDOWS[1], "n: count()");
    for (stages, kind) in [
        (compiled(&text), "repartition"),
        (combined(&text, &Vec::new()), "combined"),
    ] {
        let stored = serde_json::to_value(&stages[1].1).unwrap();
        assert_eq!(stored["stage"]["source"]["type"], kind);
        assert_eq!(serde_json::from_value::<Deployment>(stored).unwrap(), stages[1].1);
    }
}
