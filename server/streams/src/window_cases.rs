//! Runs the recorded cases (`tests/cases/windows`) against native or WebAssembly plugins.
//!
//! A case defines input and expected output, and the README there lists allowed differences. A `must` case is compared
//! with `expected` and a `quirk` case with `clean`. A case with a repartition runs as two tasks in a row.

mod case;
mod compare;
mod feed;
mod pipeline;
mod tally;

pub use case::{Case, CaseError, Input, Level, Outcome, OutputEntry, Params, StoreEntry};
pub use feed::Crashes;
pub use pipeline::{Example, native};
pub use tally::Tally;

use bytes::Bytes;
use model::Offset;
use plugin::state::StateQuery;
use serde_json::{Value, json};

use crate::definition::Definition;
use crate::task::{DeadLetterSource, Plugin, Task, TaskState};
use feed::Row;
use pipeline::{Pipeline, Stage};

/// Most entries of a case that are compared with its `store`.
const ENTRIES_MAX: usize = 100_000;

/// The result of a case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Passed,
    /// A line for each difference.
    Failed(Vec<String>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    pub verdict: Verdict,
    /// How often the plugins were called.
    pub guest_calls: u64,
}

/// Starts an example plugin for a task.
pub type Plugins<'a> = &'a mut dyn FnMut(&Definition, &Example) -> Result<Plugin, CaseError>;

/// Runs a case and compares the outcome. `cut` returns the number of rows for each call (at least one).
///
/// # Errors
/// If the case is invalid.
pub fn run(
    case: &Case,
    plugins: Plugins<'_>,
    cut: &mut dyn FnMut() -> usize,
    crashes: Crashes,
) -> Result<Run, CaseError> {
    let Pipeline { stages, stored } = Pipeline::of(case)?;
    let (mut outcome, mut differences, mut guest_calls) = (Outcome::default(), Vec::new(), 0);
    let (mut passed_on, mut last_rows, mut stream_time) = (Vec::new(), Vec::new(), None);
    for (index, stage) in stages.iter().enumerate() {
        let rows = stage_rows(case, stage, std::mem::take(&mut passed_on));
        let mut start = || match &stage.example {
            Some(example) => plugins(&stage.options.definition, example),
            None => Ok(Plugin::None),
        };
        let mut fed = feed::feed(&stage.options, &rows, &mut start, cut, crashes)?;
        let origin = |offset: Offset| rows.get(usize::try_from(offset.get()).ok()?).map(|row| row.origin);
        outcome.output.clear();
        for delivery in &fed.deliveries {
            for result in &delivery.results {
                let (input, timestamp) = (result.cause.and_then(origin), result.timestamp.millis());
                let (key, value) = (result.key.clone(), result.value.clone());
                outcome.output.push(OutputEntry {
                    input,
                    key: text(key.as_ref()),
                    window_start: result.window.map(|window| window.start.millis()),
                    window_end: result.window.map(|window| window.end.millis()),
                    value: parse(value.as_ref())?,
                    timestamp,
                });
                passed_on.push(Row {
                    input: 0,
                    key,
                    value,
                    timestamp,
                    origin: input.unwrap_or(usize::MAX),
                });
            }
            let dead = delivery.dead_letters.iter().filter_map(|letter| match letter.source {
                DeadLetterSource::Row(offset) => Some(offset),
                DeadLetterSource::Window(_) | DeadLetterSource::Result(_) => None,
            });
            let dropped = dead.chain(delivery.refusals.iter().map(|refusal| refusal.offset));
            outcome
                .dropped
                .extend(dropped.filter_map(origin).map(|input| (input, 1)));
        }
        if stored == Some(index) {
            outcome.store = Some(store(&mut fed.task)?);
        }
        if let TaskState::Stopped { reason } | TaskState::BackingOff { reason } = fed.task.state() {
            outcome.error = Some(json!({ "in": origin(fed.task.position()), "reason": reason }));
        }
        stream_time = fed.task.stream_time().map(|time| time.millis());
        differences.extend(fed.faults);
        (guest_calls, last_rows) = (guest_calls + fed.guest_calls, rows);
    }
    let last = &stages.last().expect("a pipeline has a stage").options.definition;
    differences.extend(compare::differences(case, outcome, last, &last_rows, stream_time));
    let verdict = if differences.is_empty() {
        Verdict::Passed
    } else {
        Verdict::Failed(differences)
    };
    Ok(Run { verdict, guest_calls })
}

/// The results of the previous stage and the records of the stage's own topics, in the order of the case.
fn stage_rows(case: &Case, stage: &Stage, mut rows: Vec<Row>) -> Vec<Row> {
    for (origin, record) in case.input.iter().enumerate() {
        let input = (0..)
            .zip(stage.topics)
            .find(|(_, topic)| **topic == Some(record.topic.as_str()));
        rows.extend(input.map(|(input, _)| Row {
            input,
            key: record.key.clone().map(Bytes::from),
            value: record.value.as_ref().map(|value| value.to_string().into()),
            timestamp: record.timestamp,
            origin,
        }));
    }
    rows.sort_by_key(|row| row.origin);
    rows
}

fn store(task: &mut Task) -> Result<Vec<StoreEntry>, CaseError> {
    let query = StateQuery::all(task.options().definition.stores()[0], ENTRIES_MAX);
    let page = task
        .query(&query)
        .map_err(|error| CaseError::Param("store", error.to_string()))?;
    let entry = |entry: plugin::state::StateEntry| {
        Ok(StoreEntry {
            key: text(Some(&entry.key)),
            window_start: entry.window.map(|window| window.start.millis()),
            window_end: entry.window.map(|window| window.end.millis()),
            value: parse(entry.value.as_ref())?,
            timestamp: entry.timestamp.map_or(-1, |time| time.millis()),
        })
    };
    page.entries.into_iter().map(entry).collect()
}

fn text(bytes: Option<&Bytes>) -> Option<String> {
    bytes.map(|bytes| String::from_utf8_lossy(bytes).into_owned())
}

fn parse(bytes: Option<&Bytes>) -> Result<Value, CaseError> {
    bytes.map_or(Ok(Value::Null), |bytes| Ok(serde_json::from_slice(bytes)?))
}
