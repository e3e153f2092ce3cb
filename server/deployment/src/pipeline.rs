//! The record that stores a pipeline. Each of its [stages](crate::stage) has a processor record of its own.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{Timestamp, TopicName};
use serde::{Deserialize, Serialize};

use crate::closing::ClosingRequest;
use crate::field_order::TaskOrders;
use crate::records::{Guarantee, ProcessorName};
use crate::running::Deployed;
use crate::stage::{Action, Source, Stage, StateAction, Step};
use crate::string_encoded::{text, texts};

/// Follows the name of the processor that reads a repartition topic.
pub const REPARTITION_SUFFIX: &str = ".repartition";
/// The longest name of a pipeline or a step. `PIPELINE.STEP.right` is then a valid name for a processor.
pub const NAME_LENGTH_MAX: usize = 96;

/// A processor name without a dot. The names of the pipeline's processors and internal topics begin with it and a dot.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct PipelineName(String);

/// An invalid pipeline name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a pipeline name must have 1 to {NAME_LENGTH_MAX} characters from a-z, A-Z, 0-9, '_' and '-', and must not start with '__'"
)]
pub struct PipelineNameError;

impl PipelineName {
    /// # Errors
    /// If the name is too long, has a dot, or is no valid processor name.
    pub fn new(name: &str) -> Result<Self, PipelineNameError> {
        if name.len() > NAME_LENGTH_MAX || name.contains('.') || ProcessorName::new(name).is_err() {
            return Err(PipelineNameError);
        }
        Ok(PipelineName(name.to_owned()))
    }

    /// The pipeline that could own a processor or a topic of this name.
    #[must_use]
    pub fn before_dot(name: &str) -> Option<Self> {
        PipelineName::new(name.split_once('.')?.0).ok()
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for PipelineName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A pipeline. The name is the record's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredPipeline {
    /// It starts at 1, and increases with each replay and each change of a stage.
    pub version: u64,
    /// As it was written, with a placeholder for each secret.
    pub text: String,
    /// The secret parameters of its modules, by `STEP.PARAMETER`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub secrets: BTreeMap<String, String>,
    pub is_json: bool,
    /// The SHA-256 for each `module:` and each script of the text.
    pub modules: BTreeMap<String, String>,
    /// The line in which each script begins in its author's file, of which the text may be a part.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub script_lines: Vec<usize>,
    /// The first topic of the file's `from`.
    #[serde(with = "text")]
    pub from: TopicName,
    /// The others.
    #[serde(with = "texts", skip_serializing_if = "Vec::is_empty", default)]
    pub more_inputs: Vec<TopicName>,
    #[serde(with = "text")]
    pub to: TopicName,
    pub guarantee: Guarantee,
    /// A status needs these, and must not compile the text each time.
    pub steps: Vec<StepOutline>,
    pub paused: bool,
    /// The changelogs, dead-letter topics and repartition topics, sorted. A topic is listed before it is created, and until it is
    /// deleted. No other topic may be touched.
    #[serde(with = "texts")]
    pub topics: Vec<TopicName>,
    /// While this is set, the stages are paused or absent, and their state counts as lost.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub unfinished: Option<Intent>,
    /// The replay of a table can take minutes. Its node keeps this time ahead of the clock, which shows that it is still at work.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub at_work_until_ms: Option<i64>,
    /// The topics of lookups that an edit has removed. The state and the logs may still hold their data, until a replay.
    #[serde(with = "texts", skip_serializing_if = "Vec::is_empty", default)]
    pub former_lookups: Vec<TopicName>,
    /// The orders of fields that the tasks had chosen before the last replay. A task begins with them, until its first commit holds them.
    #[serde(skip_serializing_if = "TaskOrders::is_empty", default)]
    pub inherited_orders: TaskOrders,
    /// The latest request to close the windows. An edit, a replay or a pause withdraws it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub closing: Option<ClosingRequest>,
}

impl StoredPipeline {
    /// Whether its results are rows.
    #[must_use]
    pub fn has_table(&self) -> bool {
        self.steps.iter().any(|step| step.kind == "table")
    }

    /// Whether a node is carrying out the unfinished change.
    #[must_use]
    pub fn is_at_work(&self, now: Timestamp) -> bool {
        self.at_work_until_ms.is_some_and(|until_ms| now.millis() < until_ms)
    }

    /// The topics of the file's `from`.
    pub fn inputs(&self) -> impl Iterator<Item = &TopicName> {
        std::iter::once(&self.from).chain(&self.more_inputs)
    }

    #[must_use]
    pub fn unfinished_closing(&self) -> Option<&ClosingRequest> {
        self.closing.as_ref().filter(|request| !request.is_finished)
    }
}

/// A change that takes several writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Intent {
    Create,
    Replay,
    Delete,
}

/// What people are shown of a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepOutline {
    pub index: u16,
    pub kind: String,
    pub name: Option<String>,
    pub line: usize,
    pub summary: String,
    /// Of a route, a lookup or a join.
    #[serde(with = "texts")]
    pub topics: Vec<TopicName>,
}

/// A pipeline and its processors at one moment.
#[derive(Clone, Debug)]
pub struct DeployedPipeline {
    pub name: PipelineName,
    pub record: Arc<StoredPipeline>,
    /// Upstream first.
    pub stages: Vec<Deployed>,
}

impl DeployedPipeline {
    /// Picks the stages from `processors`.
    pub fn new<'a>(
        name: PipelineName,
        record: Arc<StoredPipeline>,
        processors: impl Iterator<Item = &'a Deployed>,
    ) -> Self {
        let own = processors.filter(|it| it.deployment.pipeline() == Some(name.as_str()));
        let mut stages: Vec<Deployed> = own.cloned().collect();
        stages.sort_by_key(|it| {
            let stage = it.deployment.stage.as_ref()?;
            let first = stage.step_range().map(|steps| *steps.start());
            Some((first, stage.rank_in_step(), stage.writes_as))
        });
        DeployedPipeline { name, record, stages }
    }
}

impl Stage {
    /// Whether its input is a repartition topic.
    #[must_use]
    pub fn is_repartitioned(&self) -> bool {
        matches!(self.source, Source::Repartition { .. })
    }

    /// Orders the stages that begin with the same step of the file.
    fn rank_in_step(&self) -> u8 {
        match self.state.as_ref().map(|state| &state.action) {
            Some(StateAction::Rows(_)) => 4,
            Some(StateAction::CompleteRows { is_joined: true }) => 2,
            _ if self.is_repartitioned() => 3,
            _ => u8::from(self.steps().any(|step| matches!(step.action, Action::JoinedTable(_)))),
        }
    }

    /// The indexes of the file's steps that it runs. If it only prepares records for a step, that step's.
    #[must_use]
    pub fn step_range(&self) -> Option<RangeInclusive<u16>> {
        let is_written = |step: &&Step| {
            !matches!(
                step.action,
                Action::PrepareAggregate
                    | Action::PrepareDedupe(_)
                    | Action::PrepareDelay(_)
                    | Action::PrepareJoin(_)
                    | Action::PrepareRows(_)
                    | Action::JoinedTable(_)
            )
        };
        let mut indexes: Vec<u16> = self.steps().filter(is_written).map(|step| step.index).collect();
        indexes.extend(self.state.as_ref().map(|state| state.index));
        if indexes.is_empty() {
            indexes.extend(self.steps().map(|step| step.index));
        }
        Some(*indexes.iter().min()?..=*indexes.iter().max()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_ends_at_the_first_dot() {
        let owner = |name: &str| PipelineName::before_dot(name).map(|it| it.to_string());
        assert_eq!(owner("revenue.per-minute.repartition").as_deref(), Some("revenue"));
        assert_eq!([owner("revenue"), owner(".a"), owner("__a.b")], [None, None, None]);
        assert_eq!(PipelineName::new("a.b"), Err(PipelineNameError));
        let is_valid = |length: usize| PipelineName::new(&"n".repeat(length)).is_ok();
        assert!(is_valid(NAME_LENGTH_MAX) && !is_valid(NAME_LENGTH_MAX + 1));
    }
}
