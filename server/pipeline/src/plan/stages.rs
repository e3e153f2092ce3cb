//! Describes how a pipeline is divided into stages, and what each sends to the next.

use deployment::stage::{Action, Stage, StateAction, Step};
use deployment::{Deployment, ProcessorName};
use model::TopicName;

use super::combining::{Obstacle, obstacle};
use crate::file::chain::aggregation;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StagePlan {
    pub name: ProcessorName,
    pub input: TopicName,
    /// The index and the kind of each of the file's steps that it runs.
    pub steps: Vec<(u16, &'static str)>,
    pub output: TopicName,
    pub sends: Sent,
}

/// What a stage writes to its output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sent {
    /// Those of the pipeline.
    Results,
    /// With the reason, if they go to an aggregate.
    WholeRecords(Option<Obstacle>),
    /// With the names of the fields that have an aggregate function.
    PartialResults(Vec<String>),
}

/// `stages` are all those of one pipeline.
#[must_use]
pub fn describe(stages: &[(&ProcessorName, &Deployment)]) -> Vec<StagePlan> {
    let describe_one = |&(name, deployment): &(&ProcessorName, &Deployment)| {
        let stage = deployment.stage.as_ref()?;
        let sends = match (&stage.combining, stage.writes_as) {
            (_, None) => Sent::Results,
            (Some(combining), _) => Sent::PartialResults(aggregated(&combining.fields)),
            (None, _) => {
                let reader = stages.iter().find(|(_, reader)| deployment.writes_to_stage(reader));
                Sent::WholeRecords(reader.and_then(|(_, reader)| obstacle(reader)))
            }
        };

        Some(StagePlan {
            name: name.clone(),
            input: deployment.input.clone(),
            steps: written_steps(stage),
            output: deployment.output.clone(),
            sends,
        })
    };
    stages.iter().filter_map(describe_one).collect()
}

fn aggregated(fields: &[(String, String)]) -> Vec<String> {
    let has_function = |source: &str| aggregation(source).is_some_and(|field| !field.calls().is_empty());
    let fields = fields.iter().filter(|(_, source)| has_function(source));
    fields.map(|(name, _)| name.clone()).collect()
}

/// Leaves out the steps that the compiler has added.
fn written_steps(stage: &Stage) -> Vec<(u16, &'static str)> {
    let stateless = |step: &Step| match step.action {
        Action::PrepareAggregate
        | Action::PrepareDedupe(_)
        | Action::PrepareDelay(_)
        | Action::PrepareJoin(_)
        | Action::PrepareRows(_)
        | Action::JoinedTable(_) => None,
        _ => Some((step.index, step.action.kind())),
    };
    let state = stage.state.iter();
    let state = state.filter(|step| !matches!(step.action, StateAction::Rows(_) | StateAction::CompleteRows { .. }));

    let before = stage.before.iter().filter_map(stateless);
    let after = stage.after.iter().filter_map(stateless);
    before
        .chain(state.map(|step| (step.index, step.kind())))
        .chain(after)
        .collect()
}
