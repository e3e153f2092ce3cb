//! Pipelines with the step `table`.

mod late_versions;
mod random;
mod stored_bytes;
mod truncations;

use std::collections::BTreeMap;
use std::time::Duration;

use deployment::typed_keys::to_plain;
use deployment::{Deployment, ProcessorName};
use model::{PartitionIndex, Timestamp};
use plugin::state::{StateEntry, StateQuery};
use serde_json::{Value, json};
use streams::{Limits, PipelineTrial};

use super::{counts, preview, record, text, topic};
use crate::compile::compile;
use crate::file::Pipeline;
use crate::plan::{Edit, compare};
use crate::trial::preview::{Sample, Sources};
use crate::trial::{Environment, TrialSettings};

const SUMS: &str =
    "- key: value.country\n- aggregate: { window: { type: global }, fields: { amount: sum(value.amount) } }";

struct Run {
    trial: PipelineTrial<'static>,
    /// The latest value of each key in `out`.
    table: BTreeMap<String, Value>,
    /// Since they were last taken.
    results: Vec<String>,
    reasons: Vec<String>,
    time_ms: i64,
    has_typed_keys: bool,
}

fn stages(name: &str, text: &str) -> Vec<(ProcessorName, Deployment)> {
    let pipeline = Pipeline::parse(name, text.as_bytes()).unwrap_or_else(|errors| panic!("{text}\n{errors:#?}"));
    compile(&pipeline, &|_| None).unwrap().stages
}

fn file(steps: &[&str]) -> String {
    format!("from: in\nto: out\nsteps:\n{}\n", steps.join("\n"))
}

impl Run {
    fn of(steps: &[&str]) -> Self {
        Run::with(&[file(steps)], 1, Limits::default(), false)
    }

    fn with(texts: &[String], partitions: u32, limits: Limits, has_typed_keys: bool) -> Self {
        let mut all = Vec::from_iter(
            (0..)
                .zip(texts)
                .flat_map(|(index, text)| stages(&format!("p{index}"), text)),
        );
        for stage in all.iter_mut().flat_map(|(_, deployment)| &mut deployment.stage) {
            stage.stores_typed_keys = has_typed_keys;
        }

        let settings = TrialSettings {
            now: Timestamp::from_millis(1 << 41),
            partitions: all.iter().map(|(_, stage)| (stage.input.clone(), partitions)).collect(),
            limits,
            ..TrialSettings::default()
        };
        Run {
            trial: Environment::default().start(&all, settings).unwrap(),
            table: BTreeMap::new(),
            results: Vec::new(),
            reasons: Vec::new(),
            time_ms: 0,
            has_typed_keys,
        }
    }

    fn push(&mut self, name: &str, key: &str, value: Option<Value>) {
        self.push_to(name, None, key, value);
    }

    fn push_to(&mut self, name: &str, partition: Option<PartitionIndex>, key: &str, value: Option<Value>) {
        self.time_ms += 1;
        let value = value.map(|value| value.to_string());
        let record = record(Some(key), value.as_deref(), self.time_ms);
        self.trial.push(&topic(name), partition, record).unwrap();
    }

    /// Lets the pipeline come to rest, and returns its table.
    fn rest(&mut self) -> BTreeMap<String, Value> {
        self.trial.wait(Duration::from_secs(5)).unwrap();
        self.take_output();
        self.table.clone()
    }

    fn take_output(&mut self) {
        let output = self.trial.take();
        self.reasons
            .extend(output.dead_letters.into_iter().map(|(_, letter)| letter.reason));

        for (_, record) in output.records.into_iter().filter(|(name, _)| name.as_str() == "out") {
            assert!(record.headers.iter().all(|header| !header.name.starts_with("table.")));
            let key = record
                .key
                .map(|key| if self.has_typed_keys { to_plain(key) } else { key });
            let key = text(key.as_deref()).unwrap();
            let value = text(record.value.as_deref());
            self.results
                .push(format!("{key} {}", value.as_deref().unwrap_or("deleted")));

            match value {
                Some(value) => self.table.insert(key, serde_json::from_str(&value).unwrap()),
                None => self.table.remove(&key),
            };
        }
    }

    /// The results that one change gives.
    fn change(&mut self, name: &str, key: &str, value: Value) -> Vec<String> {
        self.push(name, key, Some(value).filter(|value| !value.is_null()));
        self.rest();
        std::mem::take(&mut self.results)
    }

    /// The entries of these stores in all tasks, upstream first.
    fn stored(&mut self, stores: &[&str]) -> Vec<StateEntry> {
        let mut entries = Vec::new();
        let tasks = self.trial.tasks().len();
        for index in 0..tasks {
            for store in stores {
                entries.extend(self.trial.query(index, &StateQuery::all(store, 100)).unwrap().entries);
            }
        }
        entries
    }

    fn stored_entries(&mut self) -> usize {
        self.stored(&["rows", "groups", "members", "index", "left", "right", "owed"])
            .len()
    }
}

fn order(country: &str, amount: i64) -> Value {
    json!({ "country": country, "amount": amount })
}

const NONE: [&str; 0] = [];

#[test]
fn one_change_gives_one_result_for_each_group_that_it_touches() {
    let mut run = Run::of(&["- table: {}", SUMS]);

    assert_eq!(run.change("in", "1", order("DE", 10)), [r#"DE {"amount":10}"#]);
    assert_eq!(run.change("in", "2", order("DE", 20)), [r#"DE {"amount":30}"#]);
    assert_eq!(run.change("in", "1", order("DE", 15)), [r#"DE {"amount":35}"#]);
    assert_eq!(
        run.change("in", "2", order("FR", 20)),
        [r#"DE {"amount":15}"#, r#"FR {"amount":20}"#]
    );
    assert_eq!(run.change("in", "1", Value::Null), ["DE deleted"]);
    assert_eq!(run.change("in", "1", Value::Null), NONE);
}

#[test]
fn each_result_is_right_while_the_greatest_rows_leave_one_after_the_other() {
    let fields = "{ most: max(value), best: 'top(3, value, value)' }";
    let aggregate = format!("- aggregate: {{ window: {{ type: global }}, fields: {fields} }}");
    let mut run = Run::of(&["- table: {}", "- key: '\"all\"'", &aggregate]);

    // They come in one batch. Every third row comes back a little further down, among those that have been read ahead.
    let mut rows = BTreeMap::<i64, i64>::new();
    let mut expected = Vec::new();
    for number in 0..900_i64 {
        let greatest = rows.iter().max_by_key(|(_, amount)| **amount);
        let (id, amount) = match greatest.filter(|_| number >= 500) {
            None => (number, Some(number * 1_000)),
            Some((id, amount)) => (*id, (number % 3 == 0).then_some(amount - 5_000 - number)),
        };
        run.push("in", &id.to_string(), amount.map(Value::from));

        rows.remove(&id);
        rows.extend(amount.map(|amount| (id, amount)));
        let mut best = Vec::from_iter(rows.values().copied());
        best.sort_unstable_by(|one, other| other.cmp(one));
        best.truncate(3);
        expected.push(format!(r#"all {{"most":{},"best":{}}}"#, best[0], json!(best)));
    }

    run.rest();
    assert_eq!(run.results, expected);
}

#[test]
fn the_rows_whose_key_is_null_are_a_group_too() {
    let mut run = Run::of(&["- table: {}", SUMS]);

    assert_eq!(
        run.change("in", "1", json!({ "country": null, "amount": 3 })),
        [r#"null {"amount":3}"#]
    );
    assert_eq!(
        run.change("in", "1", order("DE", 3)),
        ["null deleted", r#"DE {"amount":3}"#]
    );
}

#[test]
fn the_text_null_is_another_group_than_null() {
    let mut run = Run::of(&["- table: {}", SUMS]);
    run.change("in", "1", json!({ "country": null, "amount": 1 }));

    assert_eq!(run.change("in", "2", order("null", 2)), [r#""null" {"amount":2}"#]);
    assert_eq!(
        run.change("in", "3", order(r#""null""#, 3)),
        [r#"""null"" {"amount":3}"#]
    );
}

#[test]
fn a_rejected_record_counts_once_although_it_also_deletes_its_row() {
    let mut run = Run::of(&["- table: {}", "- filter: value > 0"]);
    for value in [json!(1), json!("text"), json!(2), json!([])] {
        run.push("in", "a", Some(value));
    }
    run.rest();

    let (_, task) = run.trial.tasks().next().unwrap();
    let counts = task.tally().counts;
    assert_eq!(
        [counts.used, counts.rejected, counts.read(), task.counters().processed],
        [2, 2, 4, 4]
    );
}

#[test]
fn a_query_gives_the_results_of_the_groups_and_the_right_rows_of_a_join() {
    let mut run = Run::of(&[
        "- table: {}",
        "- join: { topic: right, on: value.to, as: found }",
        "- key: value.to",
        "- aggregate: { window: { type: global }, fields: { of: key, rows: 'size(top(9, 1, value.found))' } }",
    ]);
    let long = json!("x".repeat(10_000));
    run.change("right", "7", long.clone());
    for id in ["a", "b", "c"] {
        run.change("in", id, json!({ "to": 7 }));
    }

    let names = Vec::from_iter(run.trial.tasks().map(|(name, _)| name.to_string()));
    for (name, store, expected) in [
        ("p0.aggregate", "groups", json!({ "of": "7", "rows": 3 })),
        ("p0.join", "right", long),
    ] {
        let task = names.iter().position(|other| other == name).unwrap();
        let page = run.trial.query(task, &StateQuery::all(store, 10)).unwrap();
        let entries = Vec::from_iter(
            page.entries
                .iter()
                .map(|entry| (&entry.key[..], text(entry.value.as_deref()))),
        );
        assert_eq!(entries, [(&b"7"[..], Some(expected.to_string()))]);
    }
}

#[test]
fn a_filter_deletes_only_a_row_that_has_passed_it() {
    let mut run = Run::of(&["- table:", "- filter: value > 0"]);

    assert_eq!(run.change("in", "a", json!(0)), NONE);
    assert_eq!(run.change("in", "a", json!(1)), ["a 1"]);
    assert_eq!(run.change("in", "a", json!(0)), ["a deleted"]);
    assert_eq!(run.change("in", "a", Value::Null), NONE);

    let counts = run.trial.step_counts();
    let counts = Vec::from_iter(counts.iter().map(|step| [step.received, step.passed, step.dropped]));
    assert_eq!(counts, [[4, 4, 0], [4, 2, 2]]);
}

#[test]
fn a_row_on_which_an_expression_fails_is_a_dead_letter_and_is_deleted() {
    let fields = "- aggregate: { window: { type: global }, fields: { share: 12 / sum(value.amount) } }";
    let steps = [
        "- table: {}",
        "- set: { tax: 1 / value.rate }",
        "- key: value.country",
        fields,
        "- set: { rest: 1 / (value.share - 1) }",
    ];
    let row = |rate: i64, country: Value, amount: Value| json!({ "rate": rate, "country": country, "amount": amount });

    for (bad, step) in [
        (row(0, json!("DE"), json!(4)), "step 2 (set)"),
        (json!({ "rate": 1 }), "step 3 (key)"),
        (
            row(1, json!("x".repeat(5_000)), json!(4)),
            "step 4 (aggregate): the key has 5000 bytes",
        ),
        (
            row(1, json!("DE"), json!("4")),
            "step 4 (aggregate): `sum(value.amount)`",
        ),
        (
            row(1, json!("DE"), json!(0)),
            "step 4 (aggregate): `12 / sum(value.amount)`",
        ),
        (row(1, json!("DE"), json!(12)), "step 5 (set)"),
        (
            json!({ "rate": 1, "country": "DE", "text": "x".repeat(950_000) }),
            "a result for this record is",
        ),
    ] {
        let mut run = Run::of(&steps);
        let good = row(1, json!("DE"), json!(4));
        assert_eq!(run.change("in", "1", good.clone()), [r#"DE {"share":3,"rest":0.5}"#]);

        assert_eq!(run.change("in", "1", bad), ["DE deleted"], "{step}");
        assert!(
            matches!(&run.reasons[..], [only] if only.starts_with(step)),
            "{:?}",
            run.reasons
        );
        assert_eq!(run.change("in", "1", good), [r#"DE {"share":3,"rest":0.5}"#]);
    }
}

#[test]
fn a_record_that_fails_before_the_table_or_in_the_other_topic_deletes_the_row_of_its_key() {
    let mut run = Run::of(&[
        "- map: value.after",
        "- table: {}",
        "- join: { topic: right, kind: left, time: value.at, as: found }",
        "- map: [value.found]",
    ]);
    run.change("right", "a", json!({ "at": 1 }));
    assert_eq!(run.change("in", "a", json!({ "after": {} })), [r#"a [{"at":1}]"#]);

    assert_eq!(run.change("right", "a", json!({})), ["a [null]"]);
    assert_eq!(run.change("in", "a", json!({})), ["a deleted"]);
    assert_eq!(run.reasons.len(), 2, "{:?}", run.reasons);
}

#[test]
fn a_result_that_is_too_large_deletes_its_row() {
    let mut run = Run::of(&[
        "- table: {}",
        "- join: { topic: right, on: value.id, as: other }",
        "- map: [value.other, value.other, value.other]",
    ]);
    run.change("in", "1", json!({ "id": 7 }));
    assert_eq!(run.change("right", "7", json!(1)), ["1 [1,1,1]"]);

    for length in [350_000, 500_000] {
        assert_eq!(run.change("right", "7", json!("x".repeat(length))), ["1 deleted"]);
        assert_eq!(run.change("right", "7", json!(2)), ["1 [2,2,2]"]);
    }
    assert_eq!(run.reasons.len(), 2, "{:?}", run.reasons);
}

#[test]
fn a_left_join_follows_the_changes_of_both_sides() {
    let mut run = Run::of(&[
        "- table: {}",
        "- join: { topic: right, kind: left, on: value.to, as: found }",
        "- map: [value.found]",
    ]);

    assert_eq!(run.change("in", "a", json!({ "to": 1 })), ["a [null]"]);
    assert_eq!(run.change("right", "1", json!("one")), [r#"a ["one"]"#]);
    assert_eq!(run.change("right", "2", json!("two")), NONE);
    assert_eq!(run.change("in", "b", json!({ "to": "1" })), [r#"b ["one"]"#]);
    assert_eq!(run.change("in", "a", json!({ "to": 2 })), [r#"a ["two"]"#]);
    assert_eq!(run.change("right", "1", Value::Null), ["b [null]"]);
    assert_eq!(run.change("right", "a", json!("the row's own key")), NONE);
    assert_eq!(run.change("in", "a", json!({ "to": null })), ["a [null]"]);
    assert_eq!(run.change("right", "2", json!("deux")), NONE);
    assert_eq!(run.change("in", "a", Value::Null), ["a deleted"]);
}

#[test]
fn a_change_of_a_row_with_many_partners_takes_several_steps_and_survives_crashes() {
    const ROWS: usize = 10_000;
    let limits = Limits {
        step_results: 1_000,
        ..Limits::default()
    };
    let steps = [
        "- table: {}",
        "- join: { topic: right, on: value.to, as: found }",
        "- map: value.found",
    ];
    let mut run = Run::with(&[file(&steps)], 1, limits, false);
    for id in 0..ROWS {
        run.push("in", &id.to_string(), Some(json!({ "to": 1 })));
    }
    assert_eq!(run.rest().len(), 0);

    run.push("right", "1", Some(json!("old")));
    let names = Vec::from_iter(run.trial.tasks().map(|(name, _)| name.to_string()));
    let [right, join] = ["p0.join.right", "p0.join"].map(|name| names.iter().position(|other| other == name).unwrap());
    run.trial.step(right, 1).unwrap();
    run.trial.flush(right).unwrap();
    run.trial.step(join, 100).unwrap();
    let progress = run.trial.tasks().nth(join).unwrap().1.stage_progress().unwrap();
    assert_eq!(progress.waiting_records, 1, "the lag is not 0 while answers are owed");

    run.trial.flush(join).unwrap();
    run.trial.crash(join).unwrap();
    assert_eq!(run.rest().len(), ROWS);

    run.push("right", "1", Some(json!("newer")));
    run.push("right", "1", Some(json!("newest")));
    assert!(run.rest().values().all(|value| value == "newest"));
}

#[test]
fn the_updates_of_windows_are_rows_with_the_key_and_the_window_as_their_id() {
    let mut run = Run::of(&[
        "- aggregate: { name: spells, window: { type: session, gap: 10ms, grace: 1s }, fields: { n: count() } }",
        "- table: {}",
        "- key: value.n",
        "- aggregate: { window: { type: global }, fields: { sessions: count() } }",
    ]);
    for time_ms in [100, 120, 200] {
        run.time_ms = time_ms;
        run.push("in", "ada", Some(json!({})));
    }
    assert_eq!(json!(run.rest()), json!({ "1": { "sessions": 3 } }));

    run.time_ms = 110;
    run.push("in", "ada", Some(json!({})));
    assert_eq!(
        json!(run.rest()),
        json!({ "1": { "sessions": 1 }, "3": { "sessions": 1 } })
    );
}

#[test]
fn an_edited_filter_still_withdraws_a_row_that_the_old_one_has_passed() {
    let [old, new] = ["- filter: value.amount > 0", "- filter: value.amount > 50"]
        .map(|filter| file(&["- table: {}", filter, SUMS]));
    let mut run = Run::with(std::slice::from_ref(&old), 1, Limits::default(), false);
    run.change("in", "1", order("DE", 10));

    let edit = compare(&stages("p0", &old), &stages("p0", &new));
    assert!(
        matches!(&edit, Edit::KeepsState(changes) if changes[1].contains("to apply it to all rows, replay")),
        "{edit:?}"
    );
    for (name, deployment) in stages("p0", &new) {
        run.trial.redeploy(&name, &deployment).unwrap();
    }
    assert_eq!(run.change("in", "1", order("FR", 20)), ["DE deleted"]);
}

#[test]
fn an_edit_of_what_the_rows_are_stored_by_needs_a_replay() {
    let join = "- join: { topic: right, on: value.to, as: found }";
    let old = file(&["- key: value.id", "- table: {}", join, SUMS]);

    for (part, edited, cause) in [
        ("value.id", "value.number", "the `key` before it"),
        ("value.to", "value.from", "`on` of the next join"),
        ("to: out", "to: other", "would get only the rows that change"),
        ("topic: right", "topic: other", "its `topic` or its `kind`"),
        ("as: found", "as: found, kind: left", "its `topic` or its `kind`"),
        ("value.country", "value.city", "the `key` before it"),
        (
            "amount: sum",
            "n: count(), amount: sum",
            "its aggregate functions change",
        ),
    ] {
        let edit = compare(&stages("p", &old), &stages("p", &old.replace(part, edited)));
        assert!(
            matches!(&edit, Edit::NeedsReplay(reasons) if reasons[0].contains(cause)),
            "{edited}: {edit:?}"
        );
    }
}

#[test]
fn a_preview_shows_the_rows_after_each_step() {
    let lines = [
        "steps:",
        "- table: {}",
        "- filter: value.amount > 0",
        "- join: { topic: countries, on: value.country, as: name }",
        "- key: value.name",
        "- aggregate: { window: { type: global }, fields: { n: count() } }",
    ];
    let rows = [
        ("1", r#"{"amount":0}"#),
        ("2", r#"{"amount":5,"country":"DE"}"#),
        ("3", r#"{"amount":5,"country":"DE"}"#),
        ("3", r#"{"country":"DE"}"#),
    ];
    let mut sources = Sources {
        input: Sample::numbered(rows.map(|(key, value)| record(Some(key), Some(value), 1))),
        now: Timestamp::from_millis(1 << 40),
        ..Sources::default()
    };
    let countries = Sample::numbered([record(Some("DE"), Some("Germany"), 0)]);
    sources.others.insert(topic("countries"), countries);

    let found = preview(&lines, &sources);
    assert_eq!(counts(&found), [(4, 0), (3, 1), (3, 0), (3, 0), (3, 0)]);
    let mut records = found.steps.iter().flat_map(|step| &step.records);
    assert!(records.all(|record| record.headers.is_empty()));
    assert_eq!(super::values(&found.steps[4].records).last().unwrap(), r#"{"n":1}"#);
}

#[test]
fn a_step_that_would_give_wrong_rows_is_refused_with_the_cause() {
    for (step, cause) in [
        (
            "- route: [{ when: value.a, to: other }]",
            "`route` cannot follow `table`",
        ),
        ("- explode: value", "`explode` cannot follow `table`"),
        ("- dedupe: { by: key, within: 1s }", "`dedupe` cannot follow `table`"),
        ("- wasm: { module: a.wasm }", "`wasm` cannot follow `table`"),
        ("- table: { name: again }", "already the rows of a table"),
        (
            "- filter: { when: value.a, tombstones: drop }",
            "deleted rows would stay",
        ),
        ("- headers: { table.key: value.a }", "choose another name"),
        ("- key: value.a", "an aggregate must follow"),
        (
            "- aggregate: { window: { type: tumbling, size: 1s }, fields: { n: count() } }",
            "needs `window: { type: global }`",
        ),
        (
            "- aggregate: { window: { type: global }, module: a.wasm }",
            "needs `fields`",
        ),
        (
            "- join: { topic: t, as: t, type: stream-table }",
            "needs `type: table-table`",
        ),
        (
            "- join: { topic: t, as: t, on: value.a, kind: outer }",
            "is `inner` or `left`",
        ),
        (
            "- join: { topic: t, as: t, on: value.a, key: value.id }",
            "must take its `key` from `key`",
        ),
        (
            "- join: { topic: t, as: t, on: value.a, type: stream-table }",
            "`on` does not apply",
        ),
        (
            "- join: { topic: t, as: t, on: value.a }\nguarantee: at_least_once",
            "needs `guarantee: exactly_once`",
        ),
    ] {
        let errors = Pipeline::parse("p", file(&["- table: {}", step]).as_bytes()).unwrap_err();
        assert!(
            errors
                .iter()
                .any(|error| error.line == 5 && error.message.contains(cause)),
            "{step}: {errors:#?}"
        );
    }

    for (fields, cause) in [
        ("on: value.a", "put `- table: {}` before this step"),
        ("format: debezium, key: value.a", "would still match its earlier key"),
    ] {
        let text = file(&[&format!("- join: {{ topic: t, as: t, {fields} }}")]);
        let errors = Pipeline::parse("p", text.as_bytes()).unwrap_err();
        assert!(errors[0].message.contains(cause), "{errors:#?}");
    }
}

#[test]
fn a_pipeline_that_seems_to_lack_a_table_gets_the_line_to_add() {
    let counts = "- aggregate: { window: { type: tumbling, size: 1m }, emit: final, fields: { n: count() } }";
    let keyed = r#"- key: key + "/" + string(window.start)"#;

    for (steps, expected) in [
        (
            &["- map: value.after", SUMS][..],
            &[("in", "add `- table: {}` before line 5")][..],
        ),
        (
            &["- filter: value.active"],
            &[("in", "add `- table: {}` before line 4")],
        ),
        (
            &["- filter: value.active", "- table: {}"],
            &[("in", "move `table` before line 4")],
        ),
        (
            &[
                "- table: {}",
                "- filter: value.active",
                SUMS,
                "- filter: value.amount > 9",
            ],
            &[],
        ),
        (
            &[SUMS, "- filter: value.amount > 9"],
            &[("in", "before line 4"), ("out", "add `- table: {}` before line 6")],
        ),
        (&[counts], &[("in", "before line 4"), ("out", keyed)]),
        (&[counts, keyed], &[("in", "before line 4")]),
    ] {
        let warnings = Pipeline::parse("p", file(steps).as_bytes())
            .unwrap()
            .compaction_warnings();
        assert_eq!(warnings.len(), expected.len(), "{warnings:#?}");
        for (warning, (name, advice)) in warnings.iter().zip(expected) {
            assert!(
                warning.topic.as_str() == *name && warning.text.contains(advice),
                "{warning:#?}"
            );
        }
    }
}
