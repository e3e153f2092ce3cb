//! Tests of the steps, and of the plugins with state in a real task.

mod edits;

use std::sync::Mutex;

use bytes::Bytes;
use deployment::ProcessorName;
use deployment::stage::{Action, Branch, Fate, StateStep, Stepped, Template};
use model::{Offset, PartitionIndex};
use plugin::state::{Clock, SharedState, StateQuery, Timer};
use plugin::testing::{self, FieldKey, JsonAggregate};
use plugin::{
    Batch, BatchBuilder, CallError, Firing, FiringReason, Joiner, NULL, Output, OutputBounds, OutputRow, Pane,
    Rejection, Trap, TrapKind, Window, WindowAggregator,
};
use proptest::prelude::*;
use streams::definition::Session;
use streams::pipeline_trial::{TopicRecord, TrialOutput, TrialSettings};
use streams::trial::Trial;
use streams::{Definition, Emit, Hopping, PipelineTrial, TaskOptions, Windows};

use super::*;
use crate::file::Pipeline;

/// A key, a value and a timestamp. `-` stands for no key or value.
type Input<'a> = (&'a str, &'a str, i64);

fn batch_with(base: i64, rows: &[Input<'_>], headers: &[(&str, &str)]) -> Batch {
    let mut builder = BatchBuilder::new(0, PartitionIndex::new(3), Offset::new(base));
    for (offset, &(key, value, time)) in (base..).zip(rows) {
        let [key, value] = [key, value].map(|it| (it != "-").then_some(it.as_bytes()));
        let headers = headers
            .iter()
            .map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())));
        let (offset, time) = (Offset::new(offset), Timestamp::from_millis(time));
        builder.push(offset, time, key, value, headers).unwrap();
    }
    builder.finish()
}

fn batch(rows: &[Input<'_>]) -> Batch {
    batch_with(10, rows, &[])
}

fn text(bytes: Option<&[u8]>) -> String {
    bytes.map_or_else(|| "-".to_owned(), |it| String::from_utf8_lossy(it).into_owned())
}

fn shown(row: &OutputRow) -> String {
    let mut line = format!("{} {}", text(row.key.as_deref()), text(row.value.as_deref()));
    for header in &row.headers {
        line += &format!(" {}={}", header.name, text(header.value.as_deref()));
    }
    if row.output > 0 {
        line += &format!(" to {}", row.output);
    }
    line
}

fn of(source: &str) -> Template {
    Template::Expression(source.to_owned())
}

fn fields(fields: &[(&str, &str)]) -> Vec<(String, Template)> {
    fields
        .iter()
        .map(|(name, source)| ((*name).to_owned(), of(source)))
        .collect()
}

fn filter(source: &str) -> Action {
    Action::Filter(source.to_owned())
}

fn explode(items: &str, field: Option<&str>) -> Action {
    let (items, field) = (items.to_owned(), field.map(str::to_owned));
    Action::Explode { items, field }
}

fn route(conditions: &[&str]) -> Action {
    let branch = |(output, when): (u32, &&str)| Branch {
        when: (*when).to_owned(),
        output,
    };
    Action::Route((1..).zip(conditions).map(branch).collect())
}

fn lookup(key: &str) -> Action {
    Action::Lookup {
        format: None,
        topic: TopicName::new("countries").unwrap(),
        key: of(key),
        field: "found".to_owned(),
    }
}

fn wasm(name: &str) -> Action {
    Action::Wasm {
        name: name.to_owned(),
        module: Digest::new([0; 32]),
        config: BTreeMap::new(),
        limits: plugin::ModuleLimits::UNSET,
        is_script: false,
    }
}

struct Countries;

impl LookupTable for Countries {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, String> {
        Ok(match key {
            b"de" => Some(Bytes::from_static(br#" {"name": "Germany", "vat": 19.0} "#)),
            b"1" => Some(Bytes::from_static(b"not \"JSON\"")),
            b"binary" => Some(Bytes::from_static(b"\xff")),
            _ => None,
        })
    }
}

/// Makes a record of each word, from the last row to the first. Its step's name chooses a habit.
struct Words {
    habit: String,
    calls: Arc<Mutex<Vec<usize>>>,
}

impl Transform for Words {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        self.calls.lock().unwrap().push(rows.len());
        if self.habit == "stateful" {
            let read = state.lock().unwrap().get("counts", b"");
            read.map_err(|error| Trap::new(TrapKind::Fault, error.0))?;
        }
        if self.habit == "timer" {
            let timer = Timer {
                clock: Clock::EventTime,
                at: Timestamp::from_millis(1),
                key: Bytes::new(),
                tag: String::new(),
            };
            let set = state.lock().unwrap().set_timer(&timer);
            set.map_err(|error| Trap::new(TrapKind::Fault, error.0))?;
        }
        let mut rejections = Vec::new();
        for row in (0..rows.len() as u32).rev() {
            let input = rows.row(row as usize);
            for word in text(input.value()).trim_matches('"').split_whitespace() {
                if word == "bad" {
                    let reason = "a bad word".to_owned();
                    rejections.push(Rejection { row, reason });
                }
                output.send(OutputRow {
                    output: u32::from(self.habit == "second-output"),
                    origin: (self.habit != "no-origins").then_some(row),
                    partition: Some(PartitionIndex::new(1)),
                    key: input.shared_key(),
                    value: Some(word.to_owned().into()),
                    ..OutputRow::default()
                })?;
            }
        }
        Ok(rejections)
    }

    fn inherits_headers(&self) -> bool {
        self.habit != "own-headers"
    }
}

#[derive(Default)]
struct Doubles {
    /// The number of rows in each call of a module.
    calls: Arc<Mutex<Vec<usize>>>,
}

impl Resources for Doubles {
    fn transform(
        &mut self,
        step: &str,
        _: Digest,
        _: &BTreeMap<String, String>,
        _: plugin::InstanceLimits,
    ) -> Result<Box<dyn Transform>, String> {
        let (habit, calls) = (step.to_owned(), self.calls.clone());
        Ok(Box::new(Words { habit, calls }))
    }

    fn table(
        &mut self,
        _: &TopicName,
        _: Option<deployment::stage::RowFormat>,
    ) -> Result<Arc<dyn LookupTable>, String> {
        Ok(Arc::new(Countries))
    }
}

fn numbered(actions: Vec<Action>) -> Vec<Step> {
    (0..)
        .zip(actions)
        .map(|(index, action)| Step { index, action })
        .collect()
}

#[derive(Debug)]
struct Ran {
    rows: Vec<OutputRow>,
    stepped: Stepped,
    module_calls: Vec<usize>,
}

impl Ran {
    /// The records, and then the rejections.
    fn lines(&self) -> Vec<String> {
        let rejections = self.stepped.rejections.iter().map(|it| it.reason.clone());
        self.rows.iter().map(shown).chain(rejections).collect()
    }

    fn changes(&self) -> Vec<(u32, Option<u16>, Fate)> {
        self.stepped
            .changes
            .iter()
            .map(|it| (it.row, it.step, it.fate))
            .collect()
    }
}

fn run(time: Option<&str>, actions: Vec<Action>, rows: &Batch) -> Result<Ran, CallError> {
    let (mut doubles, mut output) = (Doubles::default(), Output::of_rows(3, rows));
    let mut steps = steps_of(time, &numbered(actions), &mut doubles).unwrap();
    let stepped = steps.run(rows, &mut output)?;
    let module_calls = doubles.calls.lock().unwrap().clone();
    Ok(Ran {
        rows: output.into_rows(),
        stepped,
        module_calls,
    })
}

const ORDER: &str = r#"{"id": 1.0, "country": "de", "tags": ["a", null], "user": { "b": 2.50 }}"#;

#[test]
fn each_step_changes_a_record_as_it_says() {
    let unchanged = format!("k {ORDER}");
    let nested = Template::Object(vec![
        ("z".to_owned(), Template::List(vec![of("value.id"), of("partition")])),
        ("a".to_owned(), of("value.user")),
    ]);
    for (action, expected) in [
        (filter("value.id == 1"), unchanged.clone()),
        (filter("value.id > 1"), String::new()),
        (
            Action::Map(nested.clone()),
            r#"k {"z":[1.0,3],"a":{ "b": 2.50 }}"#.to_owned(),
        ),
        (Action::Map(of("value.country")), r#"k "de""#.to_owned()),
        (Action::Map(of("null")), "k -".to_owned()),
        (
            Action::Set(fields(&[("new", "value.id"), ("id", "value.id + 1"), ("tags", "null")])),
            r#"k {"id":2,"country":"de","tags":null,"user":{ "b": 2.50 },"new":1.0}"#.to_owned(),
        ),
        (
            Action::Remove(vec!["id".to_owned(), "tags".to_owned(), "absent".to_owned()]),
            r#"k {"country":"de","user":{ "b": 2.50 }}"#.to_owned(),
        ),
        (Action::Key(of("value.country")), format!("de {ORDER}")),
        (Action::Key(nested), format!(r#"{{"z":[1,3],"a":{{"b":2.5}}}} {ORDER}"#)),
        (Action::Key(of("value.?absent")), format!("- {ORDER}")),
        (explode("value.tags", None), r#"k "a"|k null"#.to_owned()),
        (
            explode("value.tags", Some("tags")),
            [r#""a""#, "null"]
                .map(|tag| format!(r#"k {{"id":1.0,"country":"de","tags":{tag},"user":{{ "b": 2.50 }}}}"#))
                .join("|"),
        ),
        (route(&["false", "offset == 10", "true"]), format!("k {ORDER} to 2")),
        (route(&["false"]), unchanged.clone()),
        (Action::PrepareAggregate, unchanged),
        (Action::PrepareJoin(Some(of("value.id"))), format!("1 {ORDER}")),
        (
            Action::PrepareDedupe(of("value.user")),
            format!(r#"{{"b":2.5}} {ORDER} dedupe.key=k"#),
        ),
    ] {
        let ran = run(None, vec![action.clone()], &batch(&[("k", ORDER, 0)])).unwrap();
        assert_eq!(ran.lines().join("|"), expected, "{action:?}");
    }
}

#[test]
fn a_lookup_adds_json_text_or_null() {
    let values = [
        r#"{"c":"de"}"#,
        r#"{"c":1.0}"#,
        r#"{"c":"xx"}"#,
        r#"{"c":null}"#,
        r#"{"c":"binary"}"#,
    ];
    let ran = run(None, vec![lookup("value.c")], &batch(&values.map(|it| ("k", it, 0)))).unwrap();
    let expected = [
        r#"k {"c":"de","found":{"name": "Germany", "vat": 19.0}}"#,
        r#"k {"c":1.0,"found":"not \"JSON\""}"#,
        r#"k {"c":"xx","found":null}"#,
        r#"k {"c":null,"found":null}"#,
        "step 1 (lookup): the value to add is not UTF-8",
    ];
    assert_eq!(ran.lines(), expected);
}

#[test]
fn tombstones_pass_unless_a_step_needs_their_value() {
    let needs_value = "`value.a`: the field `value.a` is missing, because `value` is null; the record is a tombstone";
    for (action, expected) in [
        (filter("value.a"), "k -".to_owned()),
        (Action::Map(of("value.a")), "k -".to_owned()),
        (Action::Set(fields(&[("a", "1")])), "k -".to_owned()),
        (Action::Remove(vec!["a".to_owned()]), "k -".to_owned()),
        (lookup("value.a"), "k -".to_owned()),
        (Action::Key(of("key + '2'")), "k2 -".to_owned()),
        (route(&["value == null"]), "k - to 1".to_owned()),
        (Action::PrepareAggregate, String::new()),
        (Action::PrepareJoin(None), "k -".to_owned()),
        (Action::PrepareJoin(Some(of("upper(key)"))), "K -".to_owned()),
        (Action::PrepareDedupe(of("value.a")), "k - dedupe.key=k".to_owned()),
        (Action::Key(of("value.a")), format!("step 1 (key): {needs_value}")),
        (route(&["value.a"]), format!("step 1 (route): {needs_value}")),
        (explode("value.a", None), format!("step 1 (explode): {needs_value}")),
        (
            Action::PrepareJoin(Some(of("value.a"))),
            format!("step 1 (join): {needs_value}"),
        ),
    ] {
        let ran = run(None, vec![action.clone()], &batch(&[("k", "-", 0)])).unwrap();
        assert_eq!(ran.lines().join("|"), expected, "{action:?}");
    }
}

#[test]
fn a_rejection_names_the_step_and_the_cause() {
    let long = format!("[{}0]", "0,".repeat(10_000));
    let no_key = "the record has no key; give it one with a `key` step";
    for (action, value, expected) in [
        (
            filter("value.a.b > 0"),
            "{}",
            "(filter): `value.a.b > 0`: the field `value.a` is missing",
        ),
        (
            filter("value"),
            "1",
            "(filter): `value`: the result is int, not true or false",
        ),
        (
            Action::Set(fields(&[("a", "1")])),
            "text",
            "(set): the value is string, not a JSON object",
        ),
        (
            explode("value.?a", None),
            "{}",
            "(explode): `value.?a`: the result is null, not a list",
        ),
        (
            explode("value", None),
            long.as_str(),
            "the list has 10001 items, the limit is 10000",
        ),
        (Action::PrepareAggregate, "{}", no_key),
        (Action::PrepareJoin(None), "{}", no_key),
        (
            Action::PrepareJoin(Some(of("null"))),
            "{}",
            "(join): the `key` of the join is null",
        ),
        (
            Action::PrepareDedupe(of("value.?id")),
            "{}",
            "(dedupe): `by` is null, so the record has no id",
        ),
    ] {
        let ran = run(None, vec![filter("true"), action], &batch(&[("-", value, 0)])).unwrap();
        let reason = ran.lines().join("|");
        assert!(reason.starts_with("step 2 (") && reason.ends_with(expected), "{reason}");
        assert_eq!(ran.changes(), [(0, Some(1), Fate::Rejected)]);
    }
}

#[test]
fn nested_lists_share_one_limit() {
    let lists = format!("[{}]", vec![format!("[{}0]", "0,".repeat(100)); 100].join(","));
    let actions = vec![explode("value", None), explode("value", None)];
    let ran = run(None, actions, &batch(&[("k", lists.as_str(), 0), ("k", "[[7]]", 0)])).unwrap();
    assert_eq!(
        ran.lines(),
        ["k 7", "step 2 (explode): the record becomes more than 10000 records"]
    );
}

#[test]
fn a_rejected_row_has_neither_records_nor_other_counts() {
    let actions = vec![explode("value", None), route(&["value == 0"]), filter("value > 1")];
    let values = ["[0, 1, 2]", "[0, 1, 2, null]", "[]", "[3]"];
    let ran = run(None, actions, &batch(&values.map(|it| ("k", it, 0)))).unwrap();
    assert_eq!(
        ran.lines(),
        [
            "k 0 to 1",
            "k 2",
            "k 3",
            "step 3 (filter): `value > 1`: `value` is null"
        ]
    );
    assert_eq!(Vec::from_iter(ran.rows.iter().map(|it| it.origin.unwrap())), [0, 0, 3]);
    let changes = [
        (0, Some(0), Fate::Added(2)),
        (0, Some(1), Fate::Routed),
        (0, Some(2), Fate::Dropped),
        (1, Some(2), Fate::Rejected),
        (2, Some(0), Fate::Dropped),
    ];
    assert_eq!(ran.changes(), changes);
}

#[test]
fn unchanged_bytes_are_not_copied_and_headers_stay() {
    let rows = batch_with(0, &[("k", ORDER, 0)], &[("window.start", "0"), ("window.end", "1000")]);
    let actions = vec![filter("window.end > window.start"), Action::Key(of("value.country"))];
    let ran = run(None, actions, &rows).unwrap();
    assert_eq!(ran.lines(), [format!("de {ORDER} window.start=0 window.end=1000")]);
    assert_eq!(
        ran.rows[0].value.as_ref().unwrap().as_ptr(),
        rows.row(0).value().unwrap().as_ptr()
    );
    assert_eq!(ran.stepped, Stepped::default());
}

#[test]
fn each_row_has_its_event_time_whatever_becomes_of_it() {
    let values = [
        r#"{"at":"1970-01-01T00:00:02Z"}"#,
        r#"{"at":1000}"#,
        "-",
        r#"{"at":-1}"#,
        r#"{"at":"1970/01/01 00:01"}"#,
    ];
    let actions = vec![filter("timestamp_ms == 2000")];
    let ran = run(Some("value.at"), actions, &batch(&values.map(|it| ("k", it, 7)))).unwrap();
    let times = Vec::from_iter(ran.stepped.times.iter().map(|it| it.map(Timestamp::millis)));
    assert_eq!(times, [Some(2_000), Some(1_000), Some(7), None, Some(60_000)]);
    assert_eq!(
        Vec::from_iter(ran.rows.iter().map(|it| it.timestamp.unwrap().millis())),
        [2_000, 7]
    );
    assert_eq!(ran.changes()[1], (3, None, Fate::Rejected));
    assert!(
        ran.lines()[2].starts_with("time: `value.at`: the time is before 1970"),
        "{ran:?}"
    );
}

#[test]
fn a_module_gets_whole_batches_and_its_results_find_their_rows() {
    let values = [
        r#"["a b", "", "c"]"#,
        r#"["skip"]"#,
        r#"["skip", "d", "bad"]"#,
        r#"["e"]"#,
    ];
    let rows = batch_with(10, &values.map(|it| ("k", it, 0)), &[("h", "1")]);
    for (habit, header, calls) in [
        ("plain", " h=1", vec![6]),
        ("own-headers", "", vec![6]),
        ("no-origins", "", vec![6, 1, 1, 1, 1, 1, 1]),
    ] {
        let last = Action::Map(of("value + string(offset)"));
        let actions = vec![explode("value", None), route(&["value == 'skip'"]), wasm(habit), last];
        let ran = run(None, actions, &rows).unwrap();
        let word = |word: &str| format!("k \"{word}\"{header}");
        let routed = r#"k "skip" h=1 to 1"#.to_owned();
        let rejected = "step 3 (wasm): a bad word".to_owned();
        assert_eq!(
            ran.lines(),
            [word("a10"), word("b10"), word("c10"), routed, word("e13"), rejected]
        );
        let changes = [
            (0, Some(0), Fate::Added(2)),
            (0, Some(2), Fate::Added(1)),
            (0, Some(2), Fate::Dropped),
            (1, Some(1), Fate::Routed),
            (2, Some(2), Fate::Rejected),
        ];
        assert_eq!(ran.changes(), changes);
        assert_eq!(ran.module_calls, calls);
    }
}

#[test]
fn a_module_without_state_is_told_so() {
    for habit in ["stateful", "timer"] {
        let error = run(None, vec![wasm(habit)], &batch(&[("k", "a", 0)])).unwrap_err();
        let cause = "step 1 (wasm): this step has neither state nor timers, because its module declares no store";
        assert!(error.to_string().starts_with(cause), "{error}");
    }
}

#[test]
fn a_module_cannot_write_to_the_topic_of_a_route() {
    let actions = vec![route(&["false"]), wasm("second-output")];
    let error = run(None, actions, &batch(&[("k", "a", 0)])).unwrap_err();
    assert!(error.to_string().starts_with("step 2 (wasm): "), "{error}");
}

fn stage(before: Vec<Action>, state: Option<StateAction>, writes_as: Option<u8>) -> Stage {
    let state = state.map(|action| StateStep {
        index: 1,
        name: "state".to_owned(),
        action,
        is_script: false,
        layout: None,
    });
    Stage {
        pipeline: "p".to_owned(),
        source: Source::Topic { time: None },
        before: numbered(before),
        state,
        after: Vec::new(),
        writes_as,
        stores_typed_keys: false,
        ignores_field_order: false,
        combining: None,
        keeps_keyless: false,
        merges_versions: false,
        reader_schemas: Vec::new(),
    }
}

#[test]
fn a_module_does_not_choose_the_partition_of_a_repartition_topic() {
    let rows = batch(&[("k", "a", 0)]);
    for (writes_as, expected) in [(None, Some(PartitionIndex::new(1))), (Some(0), None)] {
        let stage = stage(vec![wasm("plain")], None, writes_as);
        let StageSteps { before, after, .. } =
            steps(&stage, &TopicName::new("in").unwrap(), &mut Doubles::default()).unwrap();
        let mut output = Output::of_rows(1, &rows);
        before.unwrap().run(&rows, &mut output).unwrap();
        assert_eq!((output.rows()[0].partition, after.is_none()), (expected, true));
    }
}

/// A task with the plugin that a deployment gets for this step.
fn trial(definition: Definition, action: StateAction) -> Trial {
    let json = r#"{"version": 1, "input": "in", "from": "earliest", "output": "out", "paused": false}"#;
    let mut deployment: Deployment = serde_json::from_str(json).unwrap();
    deployment.stage = Some(stage(Vec::new(), Some(action), None));
    let plugin = state_plugin(&deployment).unwrap().unwrap();
    Trial::new(
        TaskOptions::for_definition(definition),
        plugin,
        Timestamp::from_millis(0),
    )
    .unwrap()
}

fn named(fields: &[(&str, &str)]) -> Vec<(String, String)> {
    let field = |(name, source): &(&str, &str)| ((*name).to_owned(), (*source).to_owned());
    fields.iter().map(field).collect()
}

#[test]
fn aggregates_run_in_windows_that_fold_and_in_those_that_merge() {
    let hopping = |emit: Emit| Definition::aligned(Windows::Hopping(Hopping::new(20, 10).unwrap()), 0, emit).unwrap();
    let session = Definition::Session(Session {
        gap_ms: 5,
        grace_ms: 100,
        emit: Emit::Final,
    });
    let rows = batch(&[("k", "0.1", 21), ("k", "text", 22), ("k", "0.4", 29), ("k", "0.2", 25)]);
    let all = r#"{"sum":0.7,"last":0.4}"#;
    let updates = [r#"{"sum":0.1,"last":0.1}"#, r#"{"sum":0.5,"last":0.4}"#, all];
    for (definition, expected) in [
        (hopping(Emit::Final), vec![all, all]),
        (hopping(Emit::Update), updates.map(|it| [it, it]).concat()),
        (session, vec![all]),
    ] {
        let fields = named(&[("sum", "sum(value)"), ("last", "last(value)")]);
        let mut trial = trial(definition, StateAction::Aggregate(fields));
        trial.push(&rows).unwrap();
        trial
            .push(&batch_with(
                20,
                &[("later", "text", 999), ("later", "null", 1_000)],
                &[],
            ))
            .unwrap();
        let delivery = trial.take();
        let results = delivery
            .results
            .iter()
            .filter(|it| it.key.as_deref() == Some(&b"k"[..]));
        assert_eq!(Vec::from_iter(results.map(|it| text(it.value.as_deref()))), expected);
        assert_eq!(delivery.dead_letters.len(), 2);
        let reason = &delivery.dead_letters[0].reason;
        assert!(
            reason.starts_with("step 2 (aggregate): `sum(value)`: the argument is string"),
            "{reason}"
        );
    }
}

#[test]
fn a_failed_field_and_a_damaged_accumulator_are_traps_with_their_cause() {
    let mut aggregate = Aggregate::new(1, &named(&[("n", "count()"), ("share", "1 / sum(value)")]), None).unwrap();
    let (start, end) = (Timestamp::from_millis(0), Timestamp::from_millis(10));
    let (window, rows) = (Window { start, end }, batch(&[("k", "0", 0)]));
    let mut pane = Pane {
        window,
        key: b"k",
        accumulator: None,
        rows: &[0],
        each: false,
    };
    let accumulated = aggregate.accumulate(&rows, &[pane]).unwrap();
    let firing = Firing {
        window,
        key: b"k",
        accumulator: &accumulated.accumulators[0],
        timestamp: start,
        reason: FiringReason::OnTime,
    };
    let mut output = Output::new(OutputBounds { outputs: 1, origins: 1 });
    let reason = r#"step 2 (aggregate): `1 / sum(value)`: division by zero; the result so far is {"n":1,"share":null}"#;
    let trap = CallError::Trap(Trap::new(TrapKind::Fault, reason));
    assert_eq!(aggregate.fire(&[firing], &mut output), Err(trap));
    pane.accumulator = Some(&b"\x02"[..]);
    let error = aggregate.accumulate(&rows, &[pane]).unwrap_err();
    assert!(error.to_string().contains("damaged"), "{error}");
}

#[test]
fn a_join_adds_the_right_value_to_the_left_one() {
    let left = batch(&[("k", r#"{"a": 1.0}"#, 0), ("k", "[]", 0)]);
    let right = batch(&[("k", r#"{"b": 2.0}"#, 0), ("k", "text", 0)]);
    let mut output = Output::new(OutputBounds { outputs: 1, origins: 5 });
    let matches = [[0, 0], [0, 1], [0, NULL], [NULL, 0], [1, 0]];
    let rejections = Join::new(2, "r").join(&left, &right, &matches, &mut output).unwrap();
    let expected = [
        r#"k {"a":1.0,"r":{"b": 2.0}}"#,
        r#"k {"a":1.0,"r":"text"}"#,
        r#"k {"a":1.0,"r":null}"#,
        r#"k {"r":{"b": 2.0}}"#,
    ];
    assert_eq!(Vec::from_iter(output.rows().iter().map(shown)), expected);
    let reason = "step 3 (join): the value is list, not a JSON object".to_owned();
    assert_eq!(rejections, [Rejection { row: 4, reason }]);
}

/// All tasks of a pipeline with one step. `plugin` starts that step, also after a crash.
fn pipeline_trial(step: &str, mut plugin: impl FnMut() -> Plugin + 'static) -> PipelineTrial<'static> {
    let file = format!("from: in\nto: out\nsteps:\n- {step}");
    let stages = crate::compile::tests::stages(&Pipeline::parse("p", file.as_bytes()).unwrap());
    let start =
        move |_: &ProcessorName, deployment: &Deployment, _: PartitionIndex| -> Result<(Plugin, StageSteps), String> {
            let stage = deployment.stage.as_ref().unwrap();
            let started = if stage.state.is_some() { plugin() } else { Plugin::None };
            Ok((started, steps(stage, &deployment.input, &mut Doubles::default())?))
        };
    PipelineTrial::new(&stages, TrialSettings::default(), Box::new(start)).unwrap()
}

fn feed(trial: &mut PipelineTrial<'_>, rows: &[Input<'_>]) -> TrialOutput {
    for &(key, value, time) in rows {
        let record = TopicRecord {
            key: Some(key.to_owned().into()),
            value: Some(value.to_owned().into()),
            timestamp: Timestamp::from_millis(time),
            headers: Vec::new(),
        };
        trial.push(&TopicName::new("in").unwrap(), None, record).unwrap();
    }
    trial.run().unwrap();
    trial.take()
}

fn keys(output: &TrialOutput) -> Vec<String> {
    output.records.iter().map(|(_, it)| text(it.key.as_deref())).collect()
}

#[test]
fn a_record_to_which_a_module_gives_another_key_is_rejected() {
    let mut trial = pipeline_trial("aggregate: { window: { type: global }, module: keyed }", || {
        Plugin::Aggregator(Box::new(JsonAggregate {
            aggregate: testing::Aggregate::Count,
            value_field: None,
            keying: Some(FieldKey {
                key_field: Some("k".to_owned()),
                time_field: None,
            }),
        }))
    });
    let output = feed(&mut trial, &[("a", r#"{"k":"a"}"#, 1), ("b", r#"{"k":"a"}"#, 2)]);
    assert_eq!(keys(&output), ["a"]);
    let [(_, letter)] = &output.dead_letters[..] else {
        panic!("{output:?}")
    };
    assert!(letter.reason.contains("add a `key` step"), "{letter:?}");
}

fn dedupe(within_ms: i64) -> Trial {
    trial(Definition::Transform, StateAction::Dedupe { within_ms })
}

#[test]
fn dedupe_gives_a_record_its_key_back_and_passes_tombstones() {
    let long = format!("\"{}\"", "x".repeat(100_000));
    let rows = [
        ("a", "1"),
        ("b", "1.0"),
        ("-", "2"),
        ("a", "-"),
        ("a", "-"),
        ("c", long.as_str()),
        ("d", long.as_str()),
    ];
    let rows = batch_with(0, &rows.map(|(key, value)| (key, value, 5)), &[("h", "1")]);
    let prepared = run(None, vec![Action::PrepareDedupe(of("value"))], &rows).unwrap();
    let mut builder = BatchBuilder::new(0, PartitionIndex::new(0), Offset::ZERO);
    for (offset, row) in (0..).zip(&prepared.rows) {
        let headers = row.headers.iter().map(|it| (it.name.as_bytes(), it.value.as_deref()));
        let (key, value, time) = (row.key.as_deref(), row.value.as_deref(), Timestamp::from_millis(5));
        builder.push(Offset::new(offset), time, key, value, headers).unwrap();
    }
    let mut trial = dedupe(10);
    trial.push(&builder.finish()).unwrap();
    let results = trial.take().results;
    assert_eq!(
        Vec::from_iter(results.iter().map(|it| text(it.key.as_deref()))),
        ["a", "-", "a", "a", "c"]
    );
    assert!(
        results
            .iter()
            .all(|it| it.headers.len() == 1 && it.headers[0].name == "h")
    );
}

#[test]
fn dedupe_finds_a_record_late_whose_first_copy_it_may_have_forgotten() {
    let plugin = || Plugin::Transform(Box::new(Dedupe::new(0, 10)));
    let mut trial = pipeline_trial("dedupe: { by: value, within: 10ms }", plugin);
    let rows = [
        ("a", "1", 100),
        ("b", "2", 200),
        ("c", "1", 100),
        ("d", "3", 189),
        ("e", "4", 190),
    ];
    let output = feed(&mut trial, &rows);
    assert_eq!(keys(&output), ["a", "b", "e"]);
    let late = output.late.iter().map(|(_, it)| text(it.key.as_deref()));
    assert_eq!(Vec::from_iter(late), ["c", "d"]);
    assert!(output.late.iter().all(|(_, it)| it.headers.is_empty()));
    let counts = trial.step_counts()[0];
    assert_eq!(
        [counts.received, counts.passed, counts.dropped, counts.late],
        [5, 3, 0, 2]
    );
}

#[test]
fn dedupe_keeps_its_ids_for_longer_once_its_span_has_grown() {
    let mut spans_ms = [10, 1_000].into_iter();
    let plugin = move || Plugin::Transform(Box::new(Dedupe::new(0, spans_ms.next().unwrap())));
    let mut trial = pipeline_trial("dedupe: { by: value, within: 1s }", plugin);
    assert_eq!(keys(&feed(&mut trial, &[("a", "1", 100)])), ["a"]);
    trial.crash(1).unwrap();
    assert_eq!(keys(&feed(&mut trial, &[("b", "2", 500), ("c", "1", 600)])), ["b"]);
}

proptest! {
    /// The model remembers every record. No record is behind stream time by more than the span.
    #[test]
    fn dedupe_agrees_with_a_model_and_frees_its_state(
        moves in prop::collection::vec((0..3_usize, 0..9_i64, 0..=10_i64), 1..60),
        batch_rows in 1..20_usize,
    ) {
        let (mut now, mut rows, mut kept) = (10_i64, Vec::<Input<'static>>::new(), Vec::<(&str, i64)>::new());
        for (id, ahead, behind) in moves {
            now += ahead;
            let (id, time) = (["a", "b", "c"][id], now - behind);
            rows.push((id, "{}", time));
            if !kept.iter().any(|it| it.0 == id && it.1.abs_diff(time) <= 10) {
                kept.push((id, time));
            }
        }
        rows.push(("last", "{}", now + 23));
        kept.push(("last", now + 23));
        let mut trial = dedupe(10);
        for (at, rows) in rows.chunks(batch_rows).enumerate() {
            trial.push(&batch_with((at * batch_rows) as i64, rows, &[])).unwrap();
        }
        let results = trial.take().results;
        let found = Vec::from_iter(results.iter().map(|it| (text(it.key.as_deref()), it.timestamp.millis())));
        prop_assert_eq!(found, Vec::from_iter(kept.iter().map(|it| (it.0.to_owned(), it.1))));
        prop_assert_eq!(trial.query(&StateQuery::all("kept", 10)).unwrap().entries.len(), 1);
    }
}
