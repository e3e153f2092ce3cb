//! Exact sets in all types of windows, and edits of an aggregate's fields.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use deployment::{Deployment, ProcessorName};
use model::Timestamp;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};
use streams::{Limits, PipelineTrial};

use super::{record, text, topic};
use crate::compile::compile;
use crate::file::Pipeline;
use crate::plan::{Edit, compare, keep_layouts};
use crate::trial::{Environment, TrialSettings};

const GLOBAL: &str = "window: { type: global }";
const EXACT: &str = r#"'count_distinct(value, "exact")'"#;

/// An aggregate that is running, and its deployment.
struct Running {
    settings: String,
    stages: Vec<(ProcessorName, Deployment)>,
    trial: PipelineTrial<'static>,
}

fn stages(settings: &str, fields: &str) -> Vec<(ProcessorName, Deployment)> {
    let text = format!("from: in\nto: out\nsteps:\n- aggregate: {{ {settings}, fields: {{ {fields} }} }}");
    let pipeline = Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{errors:#?}"));
    compile(&pipeline, &|_| None).unwrap().stages
}

impl Running {
    fn start(settings: &str, fields: &str, limits: Limits) -> Self {
        let stages = stages(settings, fields);
        let trial_settings = TrialSettings {
            now: Timestamp::from_millis(1 << 41),
            limits,
            ..TrialSettings::default()
        };
        Running {
            settings: settings.to_owned(),
            trial: Environment::default().start(&stages, trial_settings).unwrap(),
            stages,
        }
    }

    fn push(&mut self, key: &str, value: impl ToString, time_ms: i64) {
        let record = record(Some(key), Some(&value.to_string()), time_ms);
        self.trial.push(&topic("in"), None, record).unwrap();
    }

    /// The last result after these values.
    fn feed(&mut self, values: impl IntoIterator<Item = i64>) -> String {
        for value in values {
            self.push("a", value, 1_000);
        }
        self.trial.run().unwrap();
        self.last_result()
    }

    fn last_result(&mut self) -> String {
        let output = self.trial.take();
        assert_eq!(output.dead_letters, []);
        let last = output
            .records
            .last()
            .and_then(|(_, record)| text(record.value.as_deref()));
        last.unwrap_or_default()
    }

    fn plan(&self, fields: &str) -> Edit {
        compare(&self.stages, &stages(&self.settings, fields))
    }

    /// Returns what the plan says.
    fn edit(&mut self, fields: &str) -> String {
        let Edit::KeepsState(changes) = self.plan(fields) else {
            panic!("{:?}", self.plan(fields));
        };
        let mut wanted = stages(&self.settings, fields);
        keep_layouts(&self.stages, &mut wanted);

        self.trial.redeploy(&wanted[0].0, &wanted[0].1).unwrap();
        self.stages = wanted;
        changes.join("\n")
    }

    /// The size of the task's changelog, without deleted keys, after it has been idle for a while.
    fn stored_entries(&mut self) -> usize {
        self.trial.wait(Duration::from_secs(600)).unwrap();
        self.trial.flush(0).unwrap();
        self.trial.changelog(0).len()
    }
}

#[test]
fn an_exact_set_outgrows_the_state_of_one_key_and_is_deleted_with_its_window() {
    let limits = Limits {
        pane_bytes: 200,
        commit_bytes: 20_000,
        ..Limits::default()
    };
    let mut running = Running::start("window: { type: calendar, unit: day }", &format!("n: {EXACT}"), limits);

    assert_eq!(running.feed((0..9_000).map(|value| value % 6_000)), r#"{"n":6000}"#);
    running.trial.crash(0).unwrap();
    assert_eq!(running.feed(5_999..6_001), r#"{"n":6001}"#);
    assert!(running.stored_entries() > 6_001);

    running.push("a", 1, 86_400_000);
    assert_eq!(running.feed([]), r#"{"n":1}"#);
    assert!(
        running.trial.changelog(0).len() > 3_000,
        "the result has not waited for the deletion"
    );
    assert_eq!(running.stored_entries(), 3, "the progress, one window and one member");
}

#[test]
fn sessions_and_sliding_windows_count_exactly_beyond_the_size_of_a_sketch() {
    for window in ["type: session, gap: 1s", "type: sliding, size: 1s"] {
        let settings = format!("window: {{ {window} }}, emit: final");
        let mut running = Running::start(&settings, &format!("n: {EXACT}"), Limits::default());

        running.feed((0..2_000).map(|value| value % 1_500));
        running.trial.finish().unwrap();
        assert_eq!(running.last_result(), r#"{"n":1500}"#, "{window}");
    }
}

#[test]
fn a_new_field_counts_from_the_edit_and_the_others_keep_their_state() {
    for window in [
        "type: global",
        "type: tumbling, size: 1m",
        "type: session, gap: 1s",
        "type: sliding, size: 1s",
    ] {
        let settings = format!("window: {{ {window} }}");
        let mut running = Running::start(&settings, "n: count(), total: sum(value)", Limits::default());
        assert_eq!(running.feed([1, 2]), r#"{"n":2,"total":3}"#);

        let plan = running.edit("mean: avg(value), n: count(), total: sum(value)");
        assert!(
            plan.contains("field mean of step aggregate is added, and counts from the first record after this edit")
        );
        assert_eq!(running.feed([10]), r#"{"mean":10,"n":3,"total":13}"#, "{window}");

        let plan = running.edit("mean: avg(value), total: sum(value)");
        assert!(plan.contains("no longer computes count()"), "{plan}");
        assert_eq!(running.plan("mean: avg(value), total: sum(value)"), Edit::None);

        // No record has removed the old count from the state.
        running.edit("mean: avg(value), total: sum(value), n: count()");
        assert_eq!(running.feed([20]), r#"{"mean":15,"total":33,"n":1}"#, "{window}");
    }
}

#[test]
fn a_set_that_is_removed_is_deleted_and_starts_empty_when_it_comes_back() {
    let with_set = format!("n: count(), kinds: {EXACT}");
    let mut running = Running::start(GLOBAL, &with_set, Limits::default());
    assert_eq!(running.feed(0..100), r#"{"n":100,"kinds":100}"#);

    running.edit("n: count()");
    running.edit(&with_set);
    assert_eq!(running.feed([1, 1, 2]), r#"{"n":103,"kinds":2}"#);
    assert_eq!(running.stored_entries(), 4, "the progress, one window and two members");
}

#[test]
fn a_field_never_combines_functions_that_have_seen_different_records() {
    let mut running = Running::start(GLOBAL, "n: count()", Limits::default());
    let loss = |running: &Running, fields: &str| match running.plan(fields) {
        Edit::NeedsReplay(reasons) => reasons.join("\n"),
        other => panic!("{fields}: {other:?}"),
    };
    let mixed = "n: count(), mean: sum(value) / count()";

    assert!(loss(&running, mixed).contains("would combine sum(value) with count()"));
    assert!(loss(&running, "n: count(value > 0)").contains("it now needs count(value > 0) for its field n"));
    assert!(loss(&running, "total: sum(value)").contains("keeps none"));

    running.edit("n: count(), total: sum(value)");
    assert!(loss(&running, mixed).contains("would combine sum(value) with count()"));
    assert!(
        running
            .edit("n: count(), twice: 2 * sum(value)")
            .contains("counts from the earlier edit")
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    /// Each event is a key, a value, a step in time, and what the task does next.
    #[test]
    fn exact_counts_equal_those_of_a_model_across_crashes(
        events in prop::collection::vec((0..2_u8, 0..9_i64, 0..3_i64, 0..12_u8), 0..120),
        emit in select(vec!["update", "final", "interval, emit_interval: 1s"]),
        size in select(vec![1, 3, 1_000]),
    ) {
        let limits = Limits {
            commit_bytes: 1_000,
            pane_bytes: 500,
            firings_per_call: size,
            step_calls: size as u64,
            ..Limits::default()
        };
        let settings = format!("window: {{ type: hopping, size: 20ms, advance: 10ms }}, emit: {emit}");
        let fields = format!(r#"all: {EXACT}, low: 'count_distinct(value < 4 ? value : null, "exact")'"#);
        let mut running = Running::start(&settings, &fields, limits);

        let mut sets = BTreeMap::<(String, i64), BTreeSet<i64>>::new();
        let mut time_ms = 10;
        for (key, value, pause_ms, action) in events {
            time_ms += pause_ms;
            running.push(&key.to_string(), value, time_ms);
            for start in [time_ms / 10 * 10, time_ms / 10 * 10 - 10] {
                sets.entry((key.to_string(), start)).or_default().insert(value);
            }

            match action {
                0 => running.trial.crash(0).unwrap(),
                1..5 => drop(running.trial.step(0, 50).unwrap()),
                _ => {}
            }
        }
        running.trial.finish().unwrap();

        let mut found = BTreeMap::new();
        for (_, record) in running.trial.take().records {
            let place = (text(record.key.as_deref()).unwrap(), record.window().unwrap().start.millis());
            found.insert(place, serde_json::from_slice::<Value>(&record.value.unwrap()).unwrap());
        }
        let counts = |set: BTreeSet<i64>| json!({"all": set.len(), "low": set.range(..4).count()});
        prop_assert_eq!(found, BTreeMap::from_iter(sets.into_iter().map(|(place, set)| (place, counts(set)))));
        prop_assert!(running.stored_entries() <= 1);
    }
}
