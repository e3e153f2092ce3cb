//! Decides which stages combine their records before a repartition topic, and send partial results to the aggregate behind it.
//!
//! A partial result no longer has its records, so the aggregate must never need them: not for an update, not for the late topic, and not
//! for a dead letter. The writer sends each record as it is that would fail or be late.

use deployment::operation::{EmitSpec, WindowSpec};
use deployment::stage::{Combining, Source, Stage, StateAction};
use deployment::{Deployment, ProcessorName};
use streams::{Definition, Limits};

use crate::run::aggregator_of;

/// What partial results can add to all windows of one record. That is too little for the aggregate to reject them for its size.
const STATE_BYTES_MAX: usize = Limits::PANE_BYTES / 2;
const PARTIAL_BYTES_MAX: usize = 32 << 10;
/// With less, most records would be sent as they are, after the work of combining them.
const PARTIAL_BYTES_MIN: usize = 256;

/// Lets the writers of each aggregate combine their records, where that changes no result. The aggregates must have their
/// [layouts](super::keep_layouts).
///
/// An aggregate that has got partial results in `current` goes on to accept them, because some may be on their way.
pub fn combine(current: &[(ProcessorName, Deployment)], wanted: &mut [(ProcessorName, Deployment)]) {
    for index in 0..wanted.len() {
        let (name, reader) = &mut wanted[index];
        let combining = combining_for(reader);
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

fn combining_for(reader: &Deployment) -> Option<Combining> {
    let state = reader.stage.as_ref()?.state.as_ref()?;
    let StateAction::Aggregate(fields) = &state.action else {
        return None;
    };
    let Ok(Definition::Aligned(aligned)) = Definition::of(&reader.operation) else {
        return None;
    };
    let window = reader.operation.window.clone()?;

    // After a silence, only the aggregate can tell that a record is late.
    let keeps_late_records = reader.late_topic.is_some() && window != WindowSpec::Global {};
    if keeps_late_records || reader.operation.emit == Some(EmitSpec::Update) {
        return None;
    }

    let capacity = aggregator_of(state.index, fields, state.layout.as_ref())
        .ok()?
        .capacity()?;
    let value_bytes = (STATE_BYTES_MAX / aligned.windows.per_row_max()).checked_sub(capacity.sketch_bytes)?;
    let bytes_max = PARTIAL_BYTES_MAX.min(value_bytes / capacity.values.max(1));
    (bytes_max >= PARTIAL_BYTES_MIN).then(|| Combining {
        window,
        fields: fields.clone(),
        layout: state.layout.clone(),
        bytes_max,
    })
}
