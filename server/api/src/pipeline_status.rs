//! The status of pipelines.

use std::collections::BTreeMap;

use deployment::records::Guarantee;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Extensible;
use crate::processor_status::ProcessorState;
use crate::processors::ProcessorGuarantee;

/// All pipelines, sorted by name.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Pipelines {
    pub pipelines: Vec<PipelineSummary>,
}

/// A pipeline. Its fields are explained in `PipelineStatus`.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PipelineSummary {
    pub name: String,
    #[schema(minimum = 1)]
    pub version: u64,
    #[schema(value_type = ProcessorState)]
    pub state: Extensible<ProcessorState>,
    #[schema(required)]
    pub lag: Option<i64>,
    pub lag_is_exact: bool,
    /// The first of `inputs`.
    pub from: String,
    /// All topics of the pipeline's `from`.
    #[serde(default)]
    pub inputs: Vec<String>,
    pub to: String,
    #[schema(value_type = ProcessorGuarantee)]
    pub guarantee: Extensible<Guarantee>,
    /// The number of steps.
    pub steps: usize,
}

/// The status of a pipeline. Its `state` is the worst of its processors', and `failed` while a change is unfinished. It is
/// `paused` while a replay deletes the earlier rows of its table.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PipelineStatus {
    pub name: String,
    /// It starts at 1, and increases with each replay and each change of what runs.
    #[schema(minimum = 1)]
    pub version: u64,
    #[schema(value_type = ProcessorState)]
    pub state: Extensible<ProcessorState>,
    /// The sum over its processors, or null if that is unknown. At 0, every step has had all records that were written before
    /// the request.
    #[schema(required)]
    pub lag: Option<i64>,
    /// If false, `lag` is an upper bound, as for a large backlog or during a transaction.
    pub lag_is_exact: bool,
    /// The first of `inputs`.
    pub from: String,
    /// All topics of the pipeline's `from`.
    #[serde(default)]
    pub inputs: Vec<String>,
    pub to: String,
    #[schema(value_type = ProcessorGuarantee)]
    pub guarantee: Extensible<Guarantee>,
    /// The user as whom it runs, such as `User:ada`. Null if it was applied without a login.
    #[schema(required)]
    pub owner: Option<String>,
    /// The SHA-256 for each `module` in the text.
    pub modules: BTreeMap<String, String>,
    /// The reasons why results are missing or wrong.
    pub faults: Vec<PipelineFault>,
    /// Small losses, results that wait for more input, and signs of a mistake that may be intended.
    pub warnings: Vec<PipelineFault>,
    pub steps: Vec<PipelineStep>,
    /// Upstream first.
    pub processors: Vec<PipelineProcessor>,
}

/// A reason why the results of a pipeline are missing or wrong.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PipelineFault {
    /// As for a processor, or `unfinished_change`, `closing_windows` or `incomplete_counts`.
    pub code: String,
    pub title: String,
    pub detail: String,
    pub remedy: String,
    /// Null if it concerns the whole pipeline.
    #[schema(required)]
    pub processor: Option<String>,
}

/// A step with its committed counts. They start again when its processor gains or loses a step. The first step also counts the records
/// that are rejected for their time.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PipelineStep {
    /// From 0.
    pub index: u16,
    /// Such as `filter`.
    pub kind: String,
    #[schema(required)]
    pub name: Option<String>,
    /// In the pipeline's text, from 1.
    pub line: usize,
    pub summary: String,
    /// Those of a route, a lookup or a join.
    pub topics: Vec<String>,
    /// Null while a change is unfinished.
    #[schema(required)]
    pub processor: Option<String>,
    pub received: u64,
    pub passed: u64,
    pub dropped: u64,
    pub routed: u64,
    pub rejected: u64,
    pub late: u64,
    /// The latest reason of one task. The processor's rejections list all.
    #[schema(required)]
    pub last_rejection: Option<String>,
    #[schema(required)]
    pub waiting: Option<StepWaiting>,
    /// Only for a `delay`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schema(nullable = false)]
    pub delayed: Option<StepDelayed>,
}

/// The records that wait in a `delay`. They do not count as lag.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct StepDelayed {
    pub records: u64,
    /// When the next one leaves. Null if none waits.
    #[schema(required)]
    pub next_due_ms: Option<i64>,
}

/// What the next window or timer of a step waits for.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct StepWaiting {
    /// The event time at which it closes.
    pub needs_time_ms: i64,
    pub topic: String,
    /// The partition that is furthest behind. Null if all are silent, so that a later record in any of them helps.
    #[schema(required)]
    pub partition: Option<i32>,
    /// The event time that it has reached.
    #[schema(required)]
    pub time_ms: Option<i64>,
}

/// A processor that runs some steps of a pipeline.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PipelineProcessor {
    pub name: String,
    pub input: String,
    #[schema(value_type = ProcessorState)]
    pub state: Extensible<ProcessorState>,
    /// The records that it has not read, and those that wait for their turn.
    #[schema(required)]
    pub lag: Option<i64>,
    pub lag_is_exact: bool,
    pub dead_letter_topic: String,
    /// The indexes of its steps, or of the step for which it only prepares records. Null without steps.
    #[schema(required)]
    pub first_step: Option<u16>,
    #[schema(required)]
    pub last_step: Option<u16>,
    /// The tasks that still read their state or their lookup tables. They process no records yet.
    #[serde(default)]
    #[schema(required)]
    pub restoring_tasks: usize,
}

/// The windows of a pipeline are closed.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ClosedWindows {
    /// What the results may lack: late and rejected records, and those that a pipeline upstream still holds back.
    pub warnings: Vec<String>,
}
