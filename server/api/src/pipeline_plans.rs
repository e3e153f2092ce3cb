//! What applying a pipeline or a file does, and the request for that plan.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Extensible;
use crate::sinks::SinkPlan;
use crate::sources::SourcePlan;

/// A file with `topics`, `sources`, `pipelines` and `sinks`.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PlanFile {
    pub text: String,
    /// The SHA-256 for each path of a module in the text.
    #[serde(default)]
    pub modules: BTreeMap<String, String>,
    /// Modules that are not uploaded yet. Whether they accept their `config` is checked only afterwards.
    #[serde(default)]
    pub new_modules: Vec<NewModule>,
    /// By subject: schemas that are not registered yet.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub new_schemas: BTreeMap<String, NewSchema>,
    /// The user as whom the pipelines would run. Only a super user may name another than the caller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
}

/// A schema without references.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewSchema {
    pub text: String,
    /// `AVRO`, `PROTOBUF` or `JSON`.
    #[schema(value_type = String)]
    pub format: schemas::Format,
}

/// What a module declares.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewModule {
    pub sha256: String,
    /// The plugin kind, as in `Module`.
    pub world: String,
    pub name: String,
    pub stores: Vec<String>,
    pub parameters: Vec<NewParameter>,
}

/// A configuration parameter of a module.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewParameter {
    pub name: String,
    pub doc: String,
    pub default: Option<String>,
    pub required: bool,
}

/// What applying a file does.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct FilePlan {
    /// The declared topics that must be created or changed first.
    pub topics: Vec<DeclaredTopic>,
    /// In the order in which they must be applied.
    pub pipelines: Vec<PipelinePlan>,
    /// They are applied after the pipelines.
    #[serde(default)]
    #[schema(required)]
    pub sinks: Vec<SinkPlan>,
    /// They are applied last.
    #[serde(default)]
    #[schema(required)]
    pub sources: Vec<SourcePlan>,
    pub warnings: Vec<String>,
}

/// A topic that differs from the file.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DeclaredTopic {
    pub name: String,
    /// Null for a new topic.
    #[schema(required)]
    pub current_partitions: Option<u32>,
    pub partitions: u32,
    /// Null unless the topic is new and the file gives one.
    #[schema(required)]
    pub replication_factor: Option<u16>,
    /// The values to set.
    pub configs: BTreeMap<String, String>,
}

/// What applying a pipeline does.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PipelinePlan {
    pub name: String,
    /// The version afterwards. A change of comments keeps it.
    #[schema(minimum = 1)]
    pub version: u64,
    #[schema(value_type = PipelineAction, inline)]
    pub action: Extensible<PipelineAction>,
    /// The change cannot keep the state, and is refused without `replay`.
    pub needs_replay: bool,
    pub changes: Vec<String>,
    /// Why state is lost.
    pub loses_state: Vec<String>,
    pub create_topics: Vec<PlannedTopic>,
    /// The processors that run the pipeline afterwards, upstream first.
    #[serde(default)]
    #[schema(required)]
    pub stages: Vec<PlannedStage>,
    pub warnings: Vec<String>,
}

/// A processor that runs some steps of a pipeline.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PlannedStage {
    pub name: String,
    pub input: String,
    /// Empty if it only passes records on, or tracks the rows of a table.
    pub steps: Vec<PlannedStep>,
    pub output: String,
    #[schema(value_type = StageOutput, inline)]
    pub sends: Extensible<StageOutput>,
    /// The fields of the aggregate that the partial results are for.
    pub fields: Vec<String>,
    /// Why an aggregate gets whole records. Null in all other cases.
    #[schema(required)]
    pub reason: Option<String>,
}

/// A step of the file.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PlannedStep {
    /// Its position in `steps`, from 0.
    pub index: u16,
    /// Such as `filter`.
    pub kind: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum StageOutput {
    Results,
    WholeRecords,
    PartialResults,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PipelineAction {
    Create,
    Update,
    Replay,
    None,
}

/// A topic that a pipeline creates. A replay creates its changelogs and repartition topics again.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PlannedTopic {
    pub name: String,
    pub partitions: u32,
    /// It is deleted with the pipeline.
    pub internal: bool,
}

/// An error response with the fields of `Problem`. If `code` is `invalid_pipeline`, `errors` has the mistakes in the text.
#[derive(Deserialize, ToSchema)]
pub struct InvalidPipeline {
    pub status: u16,
    pub code: String,
    pub detail: String,
    #[schema(nullable = false)]
    pub errors: Option<Vec<PipelineError>>,
}

/// A mistake in the text of a pipeline.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct PipelineError {
    /// From 1.
    pub line: usize,
    /// From 1.
    pub column: usize,
    pub message: String,
    /// What the line should probably be.
    #[schema(required)]
    pub corrected_line: Option<String>,
}
