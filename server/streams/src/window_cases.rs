//! Runs the recorded window cases (`tests/cases/windows`) against a native or WebAssembly plugin.
//!
//! A case defines input and expected output, and the README there lists allowed differences. A `must` case is compared
//! with `expected` and a `quirk` case with `clean`.

mod case;
mod compare;
mod feed;
mod tally;

pub use case::{Case, CaseError, Input, Level, Outcome, OutputEntry, Params, StoreEntry};
pub use feed::Crashes;
pub use tally::Tally;

use bytes::Bytes;
use model::Timestamp;
use plugin::builtin::{Aggregate, FieldKey, JsonAggregate};
use plugin::{Firing, FiringReason, Output, OutputBounds, WindowAggregator};
use serde_json::Value;

use crate::emit::Emit;
use crate::task::{DeadLetterSource, Delivery, InvalidTimestamps, ResultRow, StoredPane, Task, TaskOptions, TaskState};
use crate::window::{Hopping, Tumbling, Windows};

/// Most panes of a case that are compared with its `store`.
const PANES_MAX: usize = 100_000;

/// The result of a case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Passed,
    /// A line for each difference.
    Failed(Vec<String>),
    /// The case's operator is not implemented.
    Skipped(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    pub verdict: Verdict,
    /// How often the plugin was called.
    pub guest_calls: u64,
}

/// Makes the plugin that a case's parameters ask for.
pub type Plugins<'a> = &'a mut dyn FnMut(&Params) -> Result<Box<dyn WindowAggregator>, CaseError>;

/// The native plugin for a case.
///
/// # Errors
/// If the aggregate is unknown.
pub fn native(params: &Params) -> Result<Box<dyn WindowAggregator>, CaseError> {
    let aggregate = match params.aggregate.as_deref() {
        Some("count") => Aggregate::Count,
        Some("sum") => Aggregate::Sum,
        Some("min") => Aggregate::Min,
        Some("max") => Aggregate::Max,
        Some("list") => Aggregate::List,
        Some("stats") => Aggregate::Stats,
        other => return Err(CaseError::Param("aggregate", format!("{other:?}"))),
    };
    let keying = params.rekey_field.clone().map(|field| FieldKey {
        key_field: Some(field),
        time_field: None,
    });
    Ok(Box::new(JsonAggregate {
        aggregate,
        value_field: params.value_field.clone(),
        keying,
    }))
}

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
    let Some(windows) = windows(case)? else {
        let skipped = format!("operator {} not built", case.operator);
        return Ok(Run {
            verdict: Verdict::Skipped(skipped),
            guest_calls: 0,
        });
    };
    let params = &case.params;
    let emit = match params.emit.as_deref() {
        Some("update") => Emit::Update,
        Some("final" | "final_suppress") => Emit::Final,
        other => return Err(CaseError::Param("emit", format!("{other:?}"))),
    };
    let mut options = TaskOptions::new(windows, params.grace_ms.unwrap_or(0), emit)?;
    if params.invalid_timestamps.as_deref() == Some("fail") {
        options.invalid_timestamps = InvalidTimestamps::Stop;
    }
    let fed = feed::feed(&options, &case.input, &mut || plugins(params), cut, crashes)?;
    let (task, mut outcome) = (fed.task, outcome(&fed.deliveries)?);
    outcome.store = Some(stored(&task, plugins(params)?)?);
    if let TaskState::Stopped { reason } | TaskState::BackingOff { reason } = task.state() {
        outcome.error = Some(Value::from(reason.clone()));
    }
    let is_open = |end: i64| {
        !task
            .watermark()
            .has_closed(windows.starting_at(before(end, windows.size_ms())))
    };
    let mut differences = compare::differences(case, &outcome, &is_open);
    differences.extend(fed.faults);
    let verdict = if differences.is_empty() {
        Verdict::Passed
    } else {
        Verdict::Failed(differences)
    };
    Ok(Run {
        verdict,
        guest_calls: fed.guest_calls,
    })
}

fn before(end: i64, size_ms: i64) -> Timestamp {
    Timestamp::from_millis(end.saturating_sub(size_ms))
}

/// `None` for an operator that is not built.
fn windows(case: &Case) -> Result<Option<Windows>, CaseError> {
    let size = || case.params.size_ms.ok_or(CaseError::Param("size_ms", "missing".into()));
    let advance = || {
        case.params
            .advance_ms
            .ok_or(CaseError::Param("advance_ms", "missing".into()))
    };
    Ok(match case.operator.as_str() {
        "tumbling" => Some(Windows::Tumbling(Tumbling::new(size()?)?)),
        "hopping" => Some(Windows::Hopping(Hopping::new(size()?, advance()?)?)),
        _ => None,
    })
}

fn outcome(deliveries: &[Delivery]) -> Result<Outcome, CaseError> {
    let mut outcome = Outcome::default();
    for delivery in deliveries {
        for result in &delivery.results {
            outcome.output.push(entry(result)?);
        }
        let dead = delivery.dead_letters.iter().filter_map(|letter| match letter.source {
            DeadLetterSource::Row(offset) => Some(offset),
            DeadLetterSource::Window(_) => None,
        });
        let refused = delivery.refusals.iter().map(|refusal| refusal.offset);
        for offset in dead.chain(refused) {
            outcome
                .dropped
                .push((usize::try_from(offset.get()).unwrap_or(usize::MAX), 1));
        }
    }
    Ok(outcome)
}

fn entry(result: &ResultRow) -> Result<OutputEntry, CaseError> {
    Ok(OutputEntry {
        input: result.cause.and_then(|cause| usize::try_from(cause.get()).ok()),
        key: text(result.key.as_ref()),
        window_start: Some(result.window.start.millis()),
        window_end: Some(result.window.end.millis()),
        value: json(result.value.as_ref())?,
        timestamp: result.timestamp.millis(),
    })
}

/// The results that the stored panes would emit.
fn stored(task: &Task, mut plugin: Box<dyn WindowAggregator>) -> Result<Vec<StoreEntry>, CaseError> {
    let unreadable = |error: &dyn std::fmt::Display| CaseError::Param("store", error.to_string());
    let panes = task.panes(None, PANES_MAX).map_err(|error| unreadable(&error))?;
    let firings: Vec<_> = panes.iter().map(firing).collect();
    let origins = u32::try_from(firings.len()).expect("bounded by PANES_MAX");
    let mut output = Output::new(OutputBounds { outputs: 1, origins });
    plugin.fire(&firings, &mut output).map_err(|error| unreadable(&error))?;
    let rows = output.into_rows();
    panes
        .iter()
        .zip(&rows)
        .map(|(pane, row)| {
            Ok(StoreEntry {
                key: text(Some(&pane.key)),
                window_start: Some(pane.window.start.millis()),
                window_end: Some(pane.window.end.millis()),
                value: json(row.value.as_ref())?,
                timestamp: pane.timestamp.millis(),
            })
        })
        .collect()
}

fn firing(pane: &StoredPane) -> Firing<'_> {
    Firing {
        window: pane.window,
        key: &pane.key,
        accumulator: &pane.accumulator,
        timestamp: pane.timestamp,
        reason: FiringReason::Early,
    }
}

fn text(bytes: Option<&Bytes>) -> Option<String> {
    bytes.map(|bytes| String::from_utf8_lossy(bytes).into_owned())
}

fn json(bytes: Option<&Bytes>) -> Result<Value, CaseError> {
    bytes.map_or(Ok(Value::Null), |bytes| Ok(serde_json::from_slice(bytes)?))
}
