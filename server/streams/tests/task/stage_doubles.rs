//! Small native steps and plugins, and the stages of pipelines that use them.

use bytes::Bytes;
use deployment::records::decode_value;
use deployment::stage::{
    Action, CountChange, Fate, Order, Source, Stage, StageSteps, StateAction, StateStep, Step, Stepped, Steps, Writer,
};
use deployment::{Deployment, ProcessorName};
use model::{PartitionIndex, Timestamp, TopicName};
use plugin::json_pairs::JsonPairs;
use plugin::state::{Clock, SharedState, Timer};
use plugin::{
    Accumulated, Batch, CallError, Firing, Header, Output, OutputRow, Pane, Rejection, Row, Transform, Trap, TrapKind,
    WindowAggregator,
};
use streams::pipeline_trial::{TopicRecord, TrialSettings};
use streams::{Limits, PipelineTrial, Plugin};

/// How long [`Timeouts`] remembers a key.
pub(crate) const TIMEOUT_MS: i64 = 5;
/// The wall clock, far ahead of most event times.
pub(crate) const NOW_MS: i64 = 1_000_000;

pub(crate) type Stages = Vec<(ProcessorName, Deployment)>;

pub(crate) fn topic(name: &str) -> TopicName {
    TopicName::new(name).unwrap()
}

pub(crate) fn text(bytes: Option<&[u8]>) -> String {
    String::from_utf8(bytes.unwrap_or_default().to_vec()).unwrap()
}

/// The record for [`Reading`]: its new key, its new value, and what to do with it.
pub(crate) fn record(key: &str, id: &str, what: &str, time: i64) -> TopicRecord {
    TopicRecord {
        key: None,
        value: Some(format!("{key} {id} {what}").into()),
        timestamp: Timestamp::from_millis(time),
        headers: Vec::new(),
    }
}

/// A stage without state that reads a user's topic with step 0, writes `out`, and routes to `routed`.
pub(crate) fn reader(name: &str, input: &str) -> (ProcessorName, Deployment) {
    let mut deployment = deployment(input, Source::Topic { time: None });
    deployment.extra_outputs = vec![topic("routed")];
    stage(&mut deployment).before = vec![step(0)];
    (ProcessorName::new(name).unwrap(), deployment)
}

/// Gives the last stage the step with state `index`. `operation` is the JSON of its window or join.
pub(crate) fn add_state(stages: &mut Stages, index: u16, operation: &str) {
    let (_, last) = stages.last_mut().unwrap();
    last.operation = decode_value(format!("{{{operation}}}").as_bytes()).unwrap();
    let action = match (&last.operation.window, &last.operation.join) {
        (Some(_), _) => StateAction::Aggregate(Vec::new()),
        (_, Some(_)) => StateAction::Join { field: String::new() },
        _ => StateAction::Module,
    };
    let name = format!("step-{index}");
    stage(last).state = Some(StateStep {
        index,
        name,
        action,
        is_script: false,
        layout: None,
    });
}

/// Lets the last `count` stages write the topic `name`, and adds the stage that reads it.
pub(crate) fn repartition(stages: &mut Stages, count: usize, name: &str, order: Order) {
    let (first, mut writers) = (stages.len() - count, Vec::new());
    for (index, (processor, writer)) in (0..).zip(&mut stages[first..]) {
        writer.output = topic(name);
        stage(writer).writes_as = Some(index);
        writers.push(Writer {
            processor: processor.clone(),
            input: writer.input.clone(),
            side: None,
            combines: false,
        });
    }
    let reader = deployment(name, Source::Repartition { writers, order });
    stages.push((ProcessorName::new(name).unwrap(), reader));
}

pub(crate) fn stage(deployment: &mut Deployment) -> &mut Stage {
    deployment.stage.as_mut().unwrap()
}

/// The doubles ignore its action.
pub(crate) fn step(index: u16) -> Step {
    let action = Action::Filter(String::new());
    Step { index, action }
}

pub(crate) fn start(stages: &Stages, partitions: &[(&str, usize)], limits: Limits) -> PipelineTrial<'static> {
    PipelineTrial::new(stages, settings(partitions, limits), Box::new(plugins)).unwrap()
}

pub(crate) fn start_with_shortcuts(stages: &Stages, partitions: &[(&str, usize)]) -> PipelineTrial<'static> {
    let settings = TrialSettings {
        takes_shortcuts: true,
        ..settings(partitions, Limits::default())
    };
    PipelineTrial::new(stages, settings, Box::new(plugins)).unwrap()
}

fn settings(partitions: &[(&str, usize)], limits: Limits) -> TrialSettings {
    let counts = partitions
        .iter()
        .map(|(name, it)| (topic(name), u32::try_from(*it).unwrap()));
    TrialSettings {
        now: Timestamp::from_millis(NOW_MS),
        partitions: counts.collect(),
        limits,
        ..TrialSettings::default()
    }
}

fn plugins(_: &ProcessorName, deployment: &Deployment, _: PartitionIndex) -> Result<(Plugin, StageSteps), String> {
    let stage = deployment.stage.as_ref().unwrap();
    let plugin = match stage.state.as_ref().map(|state| &state.action) {
        None => Plugin::None,
        Some(StateAction::Aggregate(_)) => Plugin::Aggregator(Box::new(Values)),
        Some(StateAction::Join { .. }) => Plugin::Joiner(Box::new(JsonPairs)),
        Some(_) => Plugin::Transform(Box::new(Timeouts)),
    };
    let mut steps = StageSteps::default();
    if !stage.before.is_empty() {
        steps.before = Some(Box::new(Reading));
    }
    if let Some(step) = stage.after.first() {
        steps.after = Some(Box::new(Checking(step.index)));
    }
    Ok((plugin, steps))
}

fn deployment(input: &str, source: Source) -> Deployment {
    let fields = r#""version":1,"from":"earliest","output":"out","paused":false,"guarantee":"exactly_once""#;
    Deployment {
        sink: None,
        stage: Some(Stage {
            pipeline: "p".to_owned(),
            source,
            before: Vec::new(),
            state: None,
            after: Vec::new(),
            writes_as: None,
            stores_typed_keys: false,
            ignores_field_order: false,
            combining: None,
            keeps_keyless: false,
            merges_versions: false,
            reader_schemas: Vec::new(),
        }),
        ..decode_value(format!(r#"{{"input":"{input}",{fields}}}"#).as_bytes()).unwrap()
    }
}

fn copy(row: &Row<'_>) -> OutputRow {
    let header = |(name, value): (&[u8], Option<&[u8]>)| Header {
        name: text(Some(name)).into(),
        value: value.map(Bytes::copy_from_slice),
    };
    OutputRow {
        origin: u32::try_from(row.index()).ok(),
        key: row.shared_key(),
        value: row.shared_value(),
        headers: row.headers().map(header).collect(),
        ..OutputRow::default()
    }
}

fn note(stepped: &mut Stepped, row: &Row<'_>, step: u16, fate: Fate) {
    let (row, step) = (u32::try_from(row.index()).unwrap(), Some(step));
    stepped.changes.push(CountChange { row, step, fate });
    if fate == Fate::Rejected {
        let reason = "it asks for it".to_owned();
        stepped.rejections.push(Rejection { row, reason });
    }
}

/// Does what each [`record`] says. The second copy of an exploded one has a 0 after its id.
struct Reading;

impl Steps for Reading {
    fn run(&mut self, rows: &Batch, output: &mut Output) -> Result<Stepped, CallError> {
        let mut stepped = Stepped::default();
        for row in rows.rows() {
            let value = text(row.value());
            let words = Vec::from_iter(value.split(' '));
            let (ids, to, fate) = match words[2] {
                "pass" => (vec![words[1].to_owned()], 0, None),
                "explode" => (
                    vec![words[1].to_owned(), format!("{}0", words[1])],
                    0,
                    Some(Fate::Added(1)),
                ),
                "route" => (vec![words[1].to_owned()], 1, Some(Fate::Routed)),
                "drop" => (Vec::new(), 0, Some(Fate::Dropped)),
                "reject" => (Vec::new(), 0, Some(Fate::Rejected)),
                _ => return Err(Trap::new(TrapKind::Fault, "it traps").into()),
            };
            for id in ids {
                output.send(OutputRow {
                    output: to,
                    key: Some(words[0].to_owned().into()),
                    value: Some(id.into()),
                    ..copy(&row)
                })?;
            }
            if let Some(fate) = fate {
                note(&mut stepped, &row, 0, fate);
            }
        }
        Ok(stepped)
    }
}

/// Passes results on, unless their last value is `bad` or `trap`.
struct Checking(u16);

impl Steps for Checking {
    fn run(&mut self, rows: &Batch, output: &mut Output) -> Result<Stepped, CallError> {
        let mut stepped = Stepped::default();
        for row in rows.rows() {
            match text(row.value()).rsplit(',').next() {
                Some("trap") => return Err(Trap::new(TrapKind::Fault, "it traps").into()),
                Some("bad") => note(&mut stepped, &row, self.0, Fate::Rejected),
                _ => output.send(copy(&row))?,
            }
        }
        Ok(stepped)
    }
}

/// Lists the values in the order in which they came. A list that ends with `zero` has no result, and one with `huge` is refused.
struct Values;

impl WindowAggregator for Values {
    fn accumulate(&mut self, rows: &Batch, panes: &[Pane<'_>]) -> Result<Accumulated, CallError> {
        let mut reply = Accumulated::default();
        let is_refused = |row: &Row<'_>| text(row.value()) == "huge";
        reply
            .rejections
            .extend(rows.rows().filter(is_refused).map(|row| Rejection {
                row: u32::try_from(row.index()).unwrap(),
                reason: "it is huge".to_owned(),
            }));
        for pane in panes {
            let mut values = Vec::from_iter(pane.accumulator.map(|it| text(Some(it))));
            for row in pane.rows.iter().map(|index| rows.row(*index as usize)) {
                values.extend((!is_refused(&row)).then(|| text(row.value())));
                if pane.each {
                    reply.accumulators.push(values.join(",").into());
                }
            }
            if !pane.each {
                reply.accumulators.push(values.join(",").into());
            }
        }
        Ok(reply)
    }

    fn merge(&mut self, pairs: &[(Bytes, Bytes)]) -> Result<Vec<Bytes>, Trap> {
        let merge = |(left, right): &(Bytes, Bytes)| Bytes::from([&left[..], &b","[..], &right[..]].concat());
        Ok(pairs.iter().map(merge).collect())
    }

    fn fire(&mut self, firings: &[Firing<'_>], output: &mut Output) -> Result<(), CallError> {
        for (origin, firing) in (0..).zip(firings) {
            if firing.accumulator.ends_with(b"zero") {
                return Err(Trap::new(TrapKind::Fault, "division by zero").into());
            }
            output.send(OutputRow {
                origin: Some(origin),
                key: Some(Bytes::copy_from_slice(firing.key)),
                value: Some(Bytes::copy_from_slice(firing.accumulator)),
                ..OutputRow::default()
            })?;
        }
        Ok(())
    }
}

/// Passes the first row of a key, and drops the others until its timer has fired. The timer tells the stream time that it sees.
struct Timeouts;

impl Transform for Timeouts {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let mut state = state.lock().unwrap();
        for row in rows.rows() {
            let key = row.shared_key().unwrap();
            if state.get("seen", &key).unwrap().is_none() {
                state.put("seen", &key, b"", None).unwrap();
                let timer = Timer {
                    clock: Clock::EventTime,
                    at: Timestamp::from_millis(row.timestamp().millis() + TIMEOUT_MS),
                    key,
                    tag: String::new(),
                };
                state.set_timer(&timer).unwrap();
                output.send(copy(&row))?;
            }
        }
        Ok(Vec::new())
    }

    fn inherits_headers(&self) -> bool {
        false
    }

    fn on_timers(&mut self, timers: &[Timer], state: &SharedState, output: &mut Output) -> Result<(), CallError> {
        let mut state = state.lock().unwrap();
        for timer in timers {
            state.remove("seen", &timer.key).unwrap();
            output.send(OutputRow {
                key: Some(timer.key.clone()),
                value: Some(format!("at-{}", state.stream_time().unwrap()).into()),
                ..OutputRow::default()
            })?;
        }
        Ok(())
    }
}
