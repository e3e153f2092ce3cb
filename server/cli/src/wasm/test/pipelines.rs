//! Runs tests on a pipeline instead of a plugin. Each topic has one partition.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use deployment::stage::{Order, Source, Stage};
use model::{PartitionIndex, Timestamp, TopicName};
use pipeline::compile::Compiled;
use pipeline::trial::{Environment, TopicRecord, TrialSettings, opened};
use plugin::{Header, Logs, Module};
use streams::PipelineTrial;
use streams::pipeline_trial::TrialOutput;
use streams::task::SILENT_AFTER;
use streams::trial::TrialError;

use super::difference::{Results, arranged};
use super::document::Node;
use super::file::{self, Step, Subject, Test};
use super::records::{Data, Record};
use super::{Run, read_tests, report};
use crate::output::joined;
use crate::time::now_ms;

/// `pipelines` are those of one file, by name.
pub(crate) fn run(
    pipelines: &BTreeMap<String, Compiled>,
    modules: &[Arc<dyn Module>],
    files: &[PathBuf],
) -> anyhow::Result<()> {
    let tests = read_tests(files, |bytes| parse(bytes, pipelines))?;
    report(&tests, |compiled, logs| Runner::start(compiled, modules, logs))
}

fn parse(bytes: &[u8], pipelines: &BTreeMap<String, Compiled>) -> anyhow::Result<Vec<Test<Compiled>>> {
    let names = joined(pipelines.keys(), ", ");
    file::parse_with(bytes, |test, layers| {
        match (layers.first(), pipelines.first_key_value()) {
            (Some(name), _) => {
                let found = pipelines.get(&name.text()?).cloned();
                found.ok_or_else(|| name.error(format_args!("expected one of {names}")))
            }
            (None, Some((_, only))) if pipelines.len() == 1 => Ok(only.clone()),
            (None, _) => Err(test.error(format_args!(
                "add `pipeline: NAME` to this test or to the top of its file; the pipelines are {names}"
            ))),
        }
    })
}

impl Subject for Compiled {
    const FIELD: &'static str = "pipeline";
    const IS_PIPELINE: bool = true;

    fn input(&self, node: &Node<'_>) -> anyhow::Result<Record> {
        let mut record = Record::input(node, &["topic"])?;
        let joins = Vec::from_iter(self.stages.iter().filter_map(|(_, it)| it.operation.join.as_ref()));
        let index = match (node.get("topic"), &joins[..]) {
            (Some(topic), _) => index_of(&self.inputs, &topic.text()?),
            (None, _) if record.topic == 0 => Some(0),
            (None, [join]) => index_of(&self.inputs, join.with().as_str()),
            (None, _) => None,
        };
        let known = joined(&self.inputs, ", ");
        record.topic =
            index.ok_or_else(|| node.error(format_args!("set `topic` to one that the pipeline reads: {known}")))?;
        Ok(record)
    }

    fn expected(&self, node: &Node<'_>) -> anyhow::Result<Record> {
        let (record, outputs) = (Record::expected(node, &["topic"])?, outputs(self));
        let index = match node.get("topic") {
            Some(topic) => index_of(&outputs, &topic.text()?),
            None => Some(record.topic).filter(|index| (*index as usize) < outputs.len()),
        };
        let index = index.ok_or_else(|| {
            node.error(format_args!(
                "set `topic` to one that gets results: {}; dead letters belong in `rejected`, and late records in `late`",
                joined(&outputs, ", ")
            ))
        })?;
        Ok(in_output(record, index, &outputs))
    }
}

struct Runner {
    compiled: Compiled,
    environment: Environment,
    trial: PipelineTrial<'static>,
}

impl Runner {
    fn start(compiled: &Compiled, modules: &[Arc<dyn Module>], logs: &Arc<Logs>) -> anyhow::Result<Self> {
        let environment = Environment::new(
            modules.to_vec(),
            Arc::clone(logs),
            Some(Arc::new(registry::MemoryCatalog::default())),
        );
        let mut settings = TrialSettings {
            now: Timestamp::from_millis(if has_delay(compiled) { 0 } else { now_ms() }),
            ..TrialSettings::default()
        };
        // A node stores accumulators wherever a call ends, so each record must find a stored one.
        let mut stages = compiled.stages.iter();
        if stages.any(|(_, stage)| stage.module.is_some() && stage.operation.window.is_some()) {
            settings.limits.rows_per_call = 1;
        }
        Ok(Runner {
            trial: environment.start(&compiled.stages, settings)?,
            compiled: compiled.clone(),
            environment,
        })
    }

    /// The tables of lookups have all records of the step before the first one is processed.
    fn process(&mut self, step: &Step) -> Result<TrialOutput, TrialError> {
        let (trial, stages) = (&mut self.trial, &self.compiled.stages);
        trial.wait(Duration::from_millis(step.wait_ms.unsigned_abs()))?;
        for row in &step.send {
            let (topic, record) = (&self.compiled.inputs[row.topic as usize], sent(row));
            if has_delay(&self.compiled) && record.timestamp > trial.wall_clock() {
                let ahead_ms = record.timestamp.millis().abs_diff(trial.wall_clock().millis());
                trial.wait(Duration::from_millis(ahead_ms))?;
            }
            self.environment.put(topic, PartitionIndex::new(0), &record);
            if stages.iter().any(|(_, it)| it.input == *topic) {
                trial.push(topic, None, record)?;
            }
        }
        // Each input, and each side of a join, waits for the others until they are silent.
        let merges_by_time = stages.iter().flat_map(|(_, deployment)| &deployment.stage).any(|stage| {
            matches!(&stage.source, Source::Repartition { writers, order } if writers.len() > 1 && *order != Order::Arrival)
        });
        trial.wait(if merges_by_time { SILENT_AFTER } else { Duration::ZERO })?;
        if step.ends_input {
            trial.finish()?;
        }
        Ok(trial.take())
    }
}

/// The clock of its tests follows the times of the records. By the real one, they would all be overdue.
fn has_delay(compiled: &Compiled) -> bool {
    let mut stages = compiled.stages.iter().flat_map(|(_, deployment)| &deployment.stage);
    stages.any(Stage::delays)
}

impl Run for Runner {
    /// On a node, only the records of one key have an order. Dead letters come from several tasks, and have none.
    fn run(&mut self, step: &Step) -> anyhow::Result<Results> {
        let output = self.process(step).context("a task stopped")?;
        let (outputs, mut written) = (outputs(&self.compiled), Vec::new());
        for (topic, record) in &output.records {
            let index = index_of(&outputs, topic.as_str()).expect("a result goes to `to` or to a route");
            written.push(in_output(read(record), index, &outputs));
        }
        let reasons = Vec::from_iter(output.dead_letters.into_iter().map(|(_, letter)| letter.reason));
        let late = Vec::from_iter(output.late.into_iter().map(|(_, letter)| read(&opened(letter).1)));
        let has_same_key = |one: &Record, other: &Record| one.topic == other.topic && one.key == other.key;
        let is_part = |part: &String, reason: &String| reason.contains(part.as_str());
        Ok(Results {
            written: arranged(&step.expect, written, Record::matches, has_same_key),
            rejected: arranged(&step.rejected, reasons, is_part, |_, _| false),
            late: arranged(&step.late, late, Record::matches, |_, _| false),
            skipped: Vec::new(),
        })
    }
}

/// `to`, then the topics of the routes.
fn outputs(compiled: &Compiled) -> Vec<TopicName> {
    let is_late = |topic: &TopicName| {
        compiled
            .stages
            .iter()
            .any(|(_, it)| it.late_topic.as_ref() == Some(topic))
    };
    compiled
        .outputs
        .iter()
        .filter(|topic| !is_late(topic))
        .cloned()
        .collect()
}

fn index_of(topics: &[TopicName], name: &str) -> Option<u32> {
    u32::try_from(topics.iter().position(|topic| topic.as_str() == name)?).ok()
}

fn in_output(record: Record, index: u32, outputs: &[TopicName]) -> Record {
    Record {
        topic: index,
        topic_name: outputs.get(index as usize).map(ToString::to_string),
        ..record
    }
}

fn sent(row: &Record) -> TopicRecord {
    let bytes = |data: &Data| data.bytes().map(Bytes::copy_from_slice);
    let headers = row.headers.iter().map(|(name, value)| Header {
        name: name.clone().into(),
        value: bytes(value),
    });
    TopicRecord {
        key: row.key.as_ref().and_then(bytes),
        value: row.value.as_ref().and_then(bytes),
        timestamp: Timestamp::from_millis(row.time.unwrap_or(0)),
        headers: headers.collect(),
    }
}

fn read(record: &TopicRecord) -> Record {
    let header = |header: &Header| (header.name.to_string(), Data::of(header.value.as_deref()));
    Record {
        key: Some(Data::of(record.key.as_deref())),
        value: Some(Data::of(record.value.as_deref())),
        time: Some(record.timestamp.millis()),
        headers: record.headers.iter().map(header).collect(),
        ..Record::default()
    }
}

#[cfg(test)]
mod tests {
    use pipeline::compile::compile;
    use pipeline::file::File;

    use super::super::problems;
    use super::*;

    const FILE: &str = "
pipelines:
  totals:
    from: orders
    idle_after: 10s
    late_topic: too-late
    steps:
      - route: [{ when: value.total > 99, to: large }]
      - aggregate:
          window: { type: tumbling, size: 1m }
          emit: final
          fields:
            total: sum(value.total)
      - lookup: { topic: names, key: key, as: name }
    to: totals
  paid:
    from: orders
    steps:
      - join: { topic: payments, kind: left, after: 1m, as: payment }
    to: paid
  unique:
    from: [web, app]
    steps:
      - map: { from: topic }
      - dedupe: { by: key, within: 1m }
    to: unique
  remind:
    from: orders
    steps:
      - dedupe: { by: key, within: 3d }
      - delay: { until: timestamp + duration('24h') }
    to: reminders
";

    /// The report of a test, or the error in its text.
    fn outcome(test: &str) -> String {
        let file = File::parse(FILE.as_bytes()).unwrap();
        let pipelines = file.pipelines.iter();
        let pipelines = pipelines.map(|it| (it.name.clone(), compile(it, &|_| None).unwrap()));
        let text = format!("tests: [{{ name: it, {test} }}]");
        match parse(text.as_bytes(), &BTreeMap::from_iter(pipelines)) {
            Ok(tests) => {
                let started = Runner::start(&tests[0].subject, &[], &Arc::default());
                problems(started, &tests[0]).join("\n")
            }
            Err(error) => format!("{error:#}"),
        }
    }

    fn totals(steps: &[&str]) -> String {
        outcome(&format!("pipeline: totals, steps: [{}]", steps.join(", ")))
    }

    #[test]
    fn windows_close_by_a_record_by_waiting_and_at_the_end() {
        let first = "{ send: [{ key: a, value: { total: 1 } }, { key: b, value: { total: 2 } }, \
            { topic: names, key: a, value: { first: Ada } }] }";
        let both =
            "expect: [{ key: b, value: { total: 2, name: null } }, { value: { total: 1, name: { first: Ada } } }]";
        let by_record = format!("{{ send: [{{ key: c, value: {{ total: 3 }}, time: 1m }}], {both} }}");
        assert_eq!(totals(&[first, &by_record, "{ expect: [{ key: c }] }"]), "");
        assert_eq!(totals(&[first, &format!("{{ wait: 2m, {both} }}"), "{}"]), "");
        assert_eq!(totals(&[first, &format!("{{ {both} }}")]), "");
        let report = totals(&[first]);
        assert!(
            report.contains(r#"+ { key: "b", value: {"total":2,"name":null}, time: 59999"#),
            "{report}"
        );
    }

    #[test]
    fn a_delay_goes_by_a_clock_that_follows_the_records() {
        let steps = [
            "{ send: [{ key: a, value: 1, time: '2025-03-01T10:00:00Z' }, { key: b, value: 2, time: '2025-03-01T11:00:00Z' }] }",
            "{ wait: 22h59m }",
            "{ wait: 1m, expect: [{ key: a, time: '2025-03-01T10:00:00Z' }] }",
            "{ send: [{ key: c, value: 3, time: '2025-03-02T11:00:00Z' }], expect: [{ key: b }] }",
            "{ expect: [{ key: c }] }",
        ];
        assert_eq!(outcome(&format!("pipeline: remind, steps: [{}]", steps.join(", "))), "");
    }

    #[test]
    fn routes_dead_letters_and_late_records_must_be_expected() {
        let send = "send: [{ key: a, value: { total: 1 }, time: 1m }, { key: b, value: { total: 100 } }, { value: {} }, \
            { value: { total: 1 } }, { key: c, value: { total: 1 }, time: 0 }]";
        let all = "expect: [{ key: a }, { topic: large, key: b }], rejected: [aggregate, route], late: [{ key: c }]";
        assert_eq!(totals(&[&format!("{{ {send}, {all} }}")]), "");
        let report = totals(&[&format!("{{ {send}, expect: [{{ key: a }}, {{ key: b }}] }}")]);
        for line in [
            r#"- { key: "b" }"#,
            r#"+ { topic: "large", key: "b""#,
            "+ rejected: step 1 (route)",
            r#"+ late: { key: "c""#,
        ] {
            assert!(report.contains(line), "{report}");
        }
    }

    #[test]
    fn a_join_gives_its_results_in_the_step_that_causes_them() {
        let steps = "{ send: [{ key: a, value: { n: 1 } }, { key: b, value: { n: 2 } }] }, \
            { send: [{ side: right, key: a, value: 5, time: 1s }, { topic: payments, key: a, value: 6 }], expect: [FIRST, SECOND] }, \
            { expect: [{ key: b, value: { n: 2, payment: null } }] }";
        let paid = |first: u8, second: u8| {
            let result = |payment: u8| format!("{{ value: {{ n: 1, payment: {payment} }} }}");
            let steps = steps
                .replace("FIRST", &result(first))
                .replace("SECOND", &result(second));
            outcome(&format!("pipeline: paid, steps: [{steps}]"))
        };
        assert_eq!(paid(5, 6), "");
        assert!(
            paid(6, 5).starts_with("step 2 of 3"),
            "the results of one key have an order"
        );
    }

    #[test]
    fn a_record_goes_to_the_first_input_unless_it_names_another() {
        let steps = "{ send: [{ key: a, value: 1 }], expect: [{ value: { from: web } }] }, \
            { send: [{ topic: app, key: a, value: 1 }, { topic: app, key: b, value: 1 }], expect: [{ key: b }] }";
        assert_eq!(outcome(&format!("pipeline: unique, steps: [{steps}]")), "");
    }

    #[test]
    fn errors_say_what_to_write() {
        for (found, expected) in [
            (outcome("steps: [{}]"), "add `pipeline: NAME`"),
            (
                outcome("pipeline: total, steps: [{}]"),
                "expected one of paid, remind, totals",
            ),
            (outcome("deployment: {}, steps: [{}]"), "the fields are name, pipeline"),
            (totals(&["{ send: [{ topic: name }] }"]), "reads: orders, names"),
            (totals(&["{ send: [{ side: right }] }"]), "set `topic`"),
            (
                totals(&["{ expect: [{ topic: too-late }] }"]),
                "results: totals, large;",
            ),
            (totals(&["{ expect: [{ output: 2 }] }"]), "results: totals, large;"),
            (totals(&["{ expect: [] }", "{}"]), "a step needs send or wait"),
        ] {
            assert!(found.contains(expected), "{found}");
        }
    }
}
