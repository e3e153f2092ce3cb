//! The waits and writes that a stage can leave out, because no stage beside it depends on them. No final result changes.
//!
//! Nothing of this is stored, so tasks of different releases can share a pipeline.

use crate::operation::{EmitSpec, WindowSpec};
use crate::records::Deployment;
use crate::stage::{Order, Source, Stage, StateAction, Writer};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shortcuts {
    /// The reader of a repartition topic may take a record before all writers have reached its time.
    pub takes_records_early: bool,
    /// The writer of a repartition topic seldom passes its time on, because its reader needs that only for its status.
    pub passes_time_seldom: bool,
}

impl Shortcuts {
    /// `deployed` must have the other stages of the pipeline. One that is missing allows no shortcut.
    #[must_use]
    pub fn of(deployment: &Deployment, deployed: &[&Deployment]) -> Self {
        Shortcuts {
            takes_records_early: takes_records_early(deployment, deployed),
            passes_time_seldom: deployed
                .iter()
                .any(|other| deployment.writes_to_stage(other) && is_running_total(other)),
        }
    }
}

impl Deployment {
    /// Whether it writes the repartition topic that `reader` reads.
    #[must_use]
    pub fn writes_to_stage(&self, reader: &Deployment) -> bool {
        self.output == reader.input && reader.stage.as_ref().is_some_and(Stage::is_repartitioned)
    }
}

/// Only updates gain from it. A writer with state could hold stream time below a record that was taken early, for good.
fn takes_records_early(deployment: &Deployment, deployed: &[&Deployment]) -> bool {
    let Some((writers, Order::Time)) = last_aggregate(deployment) else {
        return false;
    };

    let copies_its_topic = |other: &&&Deployment| {
        let stage = other.stage.as_ref().filter(|_| other.writes_to_stage(deployment));
        stage.is_some_and(|stage| stage.state.is_none() && !stage.is_repartitioned())
    };
    deployment.operation.emit == Some(EmitSpec::Update)
        && deployed.iter().filter(copies_its_topic).count() == writers.len()
}

fn is_running_total(deployment: &Deployment) -> bool {
    matches!(last_aggregate(deployment), Some((_, Order::Arrival)))
        && deployment.operation.window == Some(WindowSpec::Global {})
}

/// The source of an aggregate behind a repartition topic. `None` if a later stage would see its time and the order of its results.
fn last_aggregate(deployment: &Deployment) -> Option<(&[Writer], Order)> {
    let stage = deployment.stage.as_ref().filter(|stage| stage.writes_as.is_none())?;

    match (&stage.source, &stage.state.as_ref()?.action) {
        (Source::Repartition { writers, order }, StateAction::Aggregate(_)) => Some((writers, *order)),
        _ => None,
    }
}
