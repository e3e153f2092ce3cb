//! Parses a test file. docs/processing/testing.md describes the format.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use anyhow::ensure;
use deployment::operation::Operation;
use plugin::ModuleLimits;
use serde_json::{Map, Value};
use streams::Definition;

use super::document::{self, Node};
use super::records::Record;
use crate::duration::duration_argument;

/// The fields of [`Operation`] that apply to a module.
const OPERATION_FIELDS: &[&str] = &["window", "emit", "emit_interval_ms", "join", "time", "idle_after_ms"];

/// One test. It starts with an empty state.
#[derive(Debug)]
pub(super) struct Test<S> {
    pub(super) name: String,
    pub(super) subject: S,
    /// A part of the error with which the plugin must refuse to start.
    pub(super) start_error: Option<String>,
    pub(super) steps: Vec<Step>,
}

/// What a test runs: a plugin's deployment, or a pipeline.
pub(super) trait Subject {
    /// The field that gives it, in a test or for the whole file.
    const FIELD: &'static str;
    /// The test of a pipeline has an end that closes all windows, and names its late records.
    const IS_PIPELINE: bool;

    fn input(&self, node: &Node<'_>) -> anyhow::Result<Record>;

    fn expected(&self, node: &Node<'_>) -> anyhow::Result<Record>;
}

#[derive(Debug)]
pub(super) struct Deployment {
    pub(super) operation: Operation,
    pub(super) definition: Definition,
    pub(super) limits: ModuleLimits,
    pub(super) config: BTreeMap<String, String>,
    pub(super) extra_outputs: Vec<String>,
    /// Of a partitioner's topic.
    pub(super) partitions: Option<u32>,
}

/// The wall clock advances first. Then the rows are sent, and all results of the step are compared.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) wait_ms: i64,
    /// Every row has a time.
    pub(super) send: Vec<Record>,
    /// Stored records for a serde.
    pub(super) decode: Vec<Record>,
    pub(super) expect: Vec<Record>,
    /// A part of each rejected row's reason.
    pub(super) rejected: Vec<String>,
    pub(super) late: Vec<Record>,
    /// All windows close after the rows.
    pub(super) ends_input: bool,
}

impl Subject for Deployment {
    const FIELD: &'static str = "deployment";
    const IS_PIPELINE: bool = false;

    fn input(&self, node: &Node<'_>) -> anyhow::Result<Record> {
        let row = Record::input(node, &[])?;
        let has_side = row.topic == 0 || self.operation.join.is_some();
        ensure!(has_side, node.error("only a join has a right side"));
        Ok(row)
    }

    fn expected(&self, node: &Node<'_>) -> anyhow::Result<Record> {
        Record::expected(node, &["partition"])
    }
}

pub(super) fn parse(bytes: &[u8]) -> anyhow::Result<Vec<Test<Deployment>>> {
    parse_with(bytes, deployment)
}

/// `subject` gets a test, and the values of [`Subject::FIELD`] in that test and in the file.
pub(super) fn parse_with<S: Subject>(
    bytes: &[u8],
    subject: impl Fn(&Node<'_>, &[Node<'_>]) -> anyhow::Result<S>,
) -> anyhow::Result<Vec<Test<S>>> {
    let document = document::load(bytes)?;
    let root = Node::root(&document);
    root.allow(&[S::FIELD, "tests"])?;
    let tests = root.list("tests", |node| {
        node.allow(&["name", S::FIELD, "start_error", "steps"])?;
        let layers: Vec<_> = node.get(S::FIELD).into_iter().chain(root.get(S::FIELD)).collect();
        test(node, subject(node, &layers)?)
    })?;
    ensure!(!tests.is_empty(), "the file has no tests");
    Ok(tests)
}

fn test<S: Subject>(node: &Node<'_>, subject: S) -> anyhow::Result<Test<S>> {
    let (mut time, mut left) = (0, node.field("steps", Node::items)?.map_or(0, |steps| steps.len()));
    let test = Test {
        name: node
            .field("name", Node::text)?
            .ok_or_else(|| node.error("a test needs a name"))?,
        start_error: node.field("start_error", Node::text)?,
        steps: node.list("steps", |node| {
            left -= 1;
            step(node, &subject, &mut time, S::IS_PIPELINE && left == 0)
        })?,
        subject,
    };
    ensure!(
        test.steps.is_empty() == test.start_error.is_some(),
        node.error("a test needs either steps or a start_error")
    );
    Ok(test)
}

/// Each field comes from the first layer that has it.
fn deployment(test: &Node<'_>, layers: &[Node<'_>]) -> anyhow::Result<Deployment> {
    for layer in layers {
        layer.allow(
            &[
                OPERATION_FIELDS,
                &["config", "extra_outputs", "call_time_ms", "memory_bytes", "partitions"],
            ]
            .concat(),
        )?;
    }
    let field = |name: &str| layers.iter().find_map(|layer| layer.get(name));
    let mut fields = Map::new();
    for (name, node) in OPERATION_FIELDS.iter().filter_map(|name| Some((*name, field(name)?))) {
        let value = with_defaults(name, node.json()?);
        // Parsing each field on its own gives the error a path.
        let alone = Value::Object(Map::from_iter([(name.to_owned(), value.clone())]));
        serde_json::from_value::<Operation>(alone).map_err(|error| node.error(error))?;
        fields.insert(name.to_owned(), value);
    }
    if fields.get("window").is_some_and(Value::is_object) {
        fields.entry("emit").or_insert("update".into());
    }
    let operation = serde_json::from_value(Value::Object(fields))?;
    let config = field("config").as_ref().map(Node::entries).transpose()?;
    let config = config
        .into_iter()
        .flatten()
        .map(|(name, value)| Ok((name, value.text()?)));
    let outputs = field("extra_outputs").as_ref().map(Node::items).transpose()?;
    Ok(Deployment {
        definition: Definition::of(&operation).map_err(|error| test.error(format_args!("deployment: {error}")))?,
        operation,
        partitions: field("partitions").as_ref().map(partition_count).transpose()?,
        limits: ModuleLimits {
            call_time_ms: limit(field("call_time_ms"), ModuleLimits::CALL_TIME_MS)?,
            memory_bytes: limit(field("memory_bytes"), ModuleLimits::MEMORY_BYTES)?,
        },
        config: config.collect::<anyhow::Result<_>>()?,
        extra_outputs: outputs
            .iter()
            .flatten()
            .map(Node::text)
            .collect::<anyhow::Result<_>>()?,
    })
}

fn partition_count(node: &Node<'_>) -> anyhow::Result<u32> {
    let count = node.text()?.parse::<i32>().ok().filter(|count| *count > 0);
    count
        .map(i32::unsigned_abs)
        .ok_or_else(|| node.error("expected a number of partitions, such as 6"))
}

fn limit(node: Option<Node<'_>>, range: RangeInclusive<u64>) -> anyhow::Result<Option<u64>> {
    let Some(node) = node else { return Ok(None) };

    match node.json()?.as_u64() {
        Some(number) if range.contains(&number) => Ok(Some(number)),
        _ => Err(node.error(format!("expected a number from {} to {}", range.start(), range.end()))),
    }
}

/// Adds the fields that a stored deployment has, but that a user need not write.
fn with_defaults(name: &str, mut value: Value) -> Value {
    let Some(fields) = value.as_object_mut() else {
        return value;
    };
    let kind = fields
        .get("type")
        .and_then(Value::as_str)
        .unwrap_or_default()
        .to_owned();
    if !["global", "table-table"].contains(&kind.as_str()) {
        fields.entry("grace_ms").or_insert(0.into());
    }
    if kind == "calendar" {
        fields.entry("time_zone").or_insert("UTC".into());
    }
    if name == "join" {
        fields.entry("with").or_insert("right".into());
        fields.entry("kind").or_insert("inner".into());
    }
    value
}

/// `time` is that of the test's previous row.
fn step<S: Subject>(node: &Node<'_>, subject: &S, time: &mut i64, ends_input: bool) -> anyhow::Result<Step> {
    let mut fields = vec!["wait", "send", "expect", "rejected"];
    fields.push(if S::IS_PIPELINE { "late" } else { "decode" });
    node.allow(&fields)?;
    let wait_ms = node.field("wait", |wait| {
        duration_argument(&wait.text()?).map_err(|error| wait.error(error))
    })?;
    let send = node.list("send", |node| {
        let mut row = subject.input(node)?;
        *time = *row.time.get_or_insert(*time);
        Ok(row)
    })?;
    let decode = node.list("decode", |node| subject.input(node))?;
    ensure!(
        wait_ms.is_some() || !send.is_empty() || !decode.is_empty() || ends_input,
        node.error("a step needs send or wait; put expect and rejected in the step that causes them")
    );
    Ok(Step {
        wait_ms: wait_ms.unwrap_or(0),
        send,
        decode,
        expect: node.list("expect", |node| subject.expected(node))?,
        rejected: node.list("rejected", Node::text)?,
        late: node.list("late", |node| Record::expected(node, &[]))?,
        ends_input,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_inherit_the_deployment_and_rows_inherit_the_time() {
        let text = "\u{feff}deployment:\r\n  config: {a: 1}\r\n  window: {type: global}\r\ntests:\r\n- name: n\r\n  \
            deployment: {config: {b: x}}\r\n  steps:\r\n  - send: [{}, {time: 2s}]\r\n  - send: [{}]\r\n";
        let test = parse(text.as_bytes()).unwrap().remove(0);
        assert_eq!(test.subject.config, BTreeMap::from([("b".into(), "x".into())]));
        assert!(test.subject.operation.window.is_some());
        let times: Vec<_> = test
            .steps
            .iter()
            .flat_map(|step| &step.send)
            .map(|row| row.time)
            .collect();
        assert_eq!(times, [Some(0), Some(2000), Some(2000)]);
    }

    #[test]
    fn errors_name_their_place() {
        let step = |step: &str| format!("tests: [{{name: n, steps: [{step}]}}]");
        let deployment = |fields: &str| format!("deployment: {{{fields}}}\n{}", step("{wait: 1s}"));
        for (text, expected) in [
            (String::new(), "expected one YAML document, found 0"),
            ("tests: [".into(), "invalid YAML"),
            ("tests: []".into(), "the file has no tests"),
            ("tests: []\ntests: []".into(), "line 2: tests: this field is set twice"),
            ("tests: [{name: n}]".into(), "tests[0]: a test needs either steps"),
            (step("{sent: []}"), "tests[0].steps[0]: unknown field `sent`"),
            (step("{expect: [{}]}"), "tests[0].steps[0]: a step needs send or wait"),
            (step("{wait: 5}"), "steps[0].wait: expected a whole number and a unit"),
            (step("{send: {key: a}}"), "steps[0].send: expected a list"),
            (step("{send: [{time: -1}]}"), "send[0].time: expected milliseconds"),
            (step("{send: [{key_hex: 0010}]}"), "send[0].key_hex: expected pairs"),
            (step("{send: [{key_hex: abc}]}"), "send[0].key_hex: expected pairs"),
            (
                step("{send: [{key: a, key_hex: ff}]}"),
                "set only one of key and key_hex",
            ),
            (step("{send: [{value: [.inf]}]}"), "value[0]: .inf is not a JSON number"),
            (step("{send: [{side: right}]}"), "only a join has a right side"),
            (
                deployment("window: {type: tumbling}"),
                "deployment.window: missing field `size_ms`",
            ),
            (deployment("emit: final"), "tests[0]: deployment: `window`: required"),
        ] {
            let error = format!("{:#}", parse(text.as_bytes()).unwrap_err());
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
