//! Decides which stages combine their records before a repartition topic, and send partial results to the aggregate behind it.
//!
//! A partial result no longer has its records, so the aggregate must never need them: not for an update, not for the late topic, and not
//! for a dead letter. The writer sends each record as it is that would fail or be late.

use deployment::operation::WindowSpec;
use deployment::stage::{Combining, Source, Stage, StateAction};
use deployment::{Deployment, ProcessorName};
use expression::Capacity;
use streams::{Definition, Emit, Limits};

use crate::run::aggregator_of;

/// What partial results can add to all windows of one record. That is too little for the aggregate to reject them for its size.
const STATE_BYTES_MAX: usize = Limits::PANE_BYTES / 2;
const PARTIAL_BYTES_MAX: usize = 32 << 10;
/// With less, most records would be sent as they are, after the work of combining them.
const PARTIAL_BYTES_MIN: usize = 256;

/// Why an aggregate gets whole records. Its text completes "because".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error("the aggregate is a module")]
    Module,
    #[error("the aggregate has sessions or sliding windows")]
    UnalignedWindows,
    #[error("the aggregate gives an update for each record; `emit: interval` would avoid that")]
    Updates,
    #[error("`late_topic` needs them")]
    LateTopic,
    #[error("the aggregate has `first`, `last`, or `top` with ties")]
    Function,
    #[error("the state of the aggregate can become very large")]
    LargeState,
    #[error(
        "only a pipeline that is created or replayed begins to send partial results, and only if no node runs release 0.3.0"
    )]
    BeganWithout,
}

/// Lets the writers of each aggregate combine their records, where that changes no result. The aggregates must have their
/// [layouts](super::keep_layouts).
///
/// An aggregate that has got partial results in `current` goes on to accept them, because some may be on their way.
pub fn combine(current: &[(ProcessorName, Deployment)], wanted: &mut [(ProcessorName, Deployment)]) {
    for index in 0..wanted.len() {
        let (name, reader) = &mut wanted[index];
        let combining = combining_for(reader).and_then(Result::ok);
        let has_partials = current
            .iter()
            .any(|(known, stage)| known == name && takes_partials(stage));

        let Some(Source::Repartition { writers, .. }) = reader.stage.as_mut().map(|stage| &mut stage.source) else {
            continue;
        };
        for writer in writers {
            writer.combines = has_partials || combining.is_some();
        }

        let topic = reader.input.clone();
        let writers = wanted.iter_mut().filter(|(_, writer)| writer.output == topic);
        for stage in writers.flat_map(|(_, writer)| &mut writer.stage) {
            stage.combining.clone_from(&combining);
        }
    }
}

/// Whether [`combine`] has changed any of these stages.
#[must_use]
pub fn combines(stages: &[(ProcessorName, Deployment)]) -> bool {
    stages.iter().any(|(_, stage)| takes_partials(stage))
}

/// The stage as it was compiled.
pub(super) fn plain(mut stage: Stage) -> Stage {
    stage.combining = None;
    if let Source::Repartition { writers, .. } = &mut stage.source {
        writers.iter_mut().for_each(|writer| writer.combines = false);
    }
    stage
}

fn takes_partials(deployment: &Deployment) -> bool {
    deployment
        .stage
        .as_ref()
        .is_some_and(|stage| stage.source.has_partials())
}

/// Why the writers of this stage send it whole records. `None` unless it is an aggregate.
pub(super) fn obstacle(reader: &Deployment) -> Option<Obstacle> {
    Some(combining_for(reader)?.err().unwrap_or(Obstacle::BeganWithout))
}

/// `None` unless the stage is an aggregate behind a repartition topic.
fn combining_for(reader: &Deployment) -> Option<Result<Combining, Obstacle>> {
    let stage = reader.stage.as_ref().filter(|stage| stage.is_repartitioned())?;
    let state = stage.state.as_ref()?;
    let window = reader.operation.window.as_ref();

    match (&state.action, window) {
        (StateAction::Aggregate(fields), Some(window)) => {
            let aggregator = aggregator_of(state.index, fields, state.layout.as_ref()).ok()?;
            let combining = partial_bytes_max(reader, aggregator.capacity()).map(|bytes_max| Combining {
                window: window.clone(),
                fields: fields.clone(),
                layout: state.layout.clone(),
                bytes_max,
            });
            Some(combining)
        }
        (StateAction::Module, Some(_)) => Some(Err(Obstacle::Module)),
        _ => None,
    }
}

/// `capacity` is `None` if a function of the aggregate cannot take partial results.
fn partial_bytes_max(reader: &Deployment, capacity: Option<Capacity>) -> Result<usize, Obstacle> {
    let Ok(Definition::Aligned(aligned)) = Definition::of(&reader.operation) else {
        return Err(Obstacle::UnalignedWindows);
    };
    // After a silence, only the aggregate can tell that a record is late.
    if reader.late_topic.is_some() && reader.operation.window != Some(WindowSpec::Global {}) {
        return Err(Obstacle::LateTopic);
    }

    let capacity = capacity.ok_or(Obstacle::Function)?;
    let value_bytes = (STATE_BYTES_MAX / aligned.windows.per_row_max()).saturating_sub(capacity.sketch_bytes);
    let bytes_max = PARTIAL_BYTES_MAX.min(value_bytes / capacity.values.max(1));
    if bytes_max < PARTIAL_BYTES_MIN {
        return Err(Obstacle::LargeState);
    }
    // This comes last, because its remedy helps only if nothing else is in the way.
    if aligned.emit == Emit::Update {
        return Err(Obstacle::Updates);
    }

    Ok(bytes_max)
}
