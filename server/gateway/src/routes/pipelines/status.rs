//! Routes to list pipelines and to get the status of one.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use client::clock::now;
use deployment::pipeline_status::{self, Finding, StageStatus, StepStatus};
use deployment::records::Guarantee;
use deployment::stage::Stage;
use security::Operation::Describe;
use serde::Serialize;
use utoipa::ToSchema;

use super::{NamedPipeline, PipelinePath};
use crate::gateway::Gateway;
use crate::problem::Problem;
use crate::routes::Rule;
use crate::routes::parameters::Caller;
use crate::routes::processor_spec::ProcessorGuarantee;
use crate::routes::processor_status::{ProcessorState, awaited_transaction};
use crate::task_state::TaskState;

/// All pipelines, sorted by name.
#[derive(Serialize, ToSchema)]
pub(crate) struct Pipelines {
    pipelines: Vec<PipelineSummary>,
}

/// A pipeline. Its fields are explained in `PipelineStatus`.
#[derive(Serialize, ToSchema)]
pub(crate) struct PipelineSummary {
    name: String,
    #[schema(minimum = 1)]
    version: u64,
    state: ProcessorState,
    #[schema(required)]
    lag: Option<i64>,
    lag_is_exact: bool,
    from: String,
    to: String,
    #[schema(value_type = ProcessorGuarantee)]
    guarantee: Guarantee,
    /// The number of steps.
    steps: usize,
}

impl PipelineSummary {
    pub(super) fn show(status: &pipeline_status::PipelineStatus) -> Self {
        let record = &status.record;
        PipelineSummary {
            name: status.name.to_string(),
            version: record.version,
            state: worst_state(status),
            lag: status.lag().map(|it| it.records),
            lag_is_exact: status.lag().is_some_and(|it| it.is_exact),
            from: record.from.to_string(),
            to: record.to.to_string(),
            guarantee: record.guarantee,
            steps: record.steps.len(),
        }
    }
}

/// The status of a pipeline. Its `state` is the worst of its processors', and `failed` while a change is unfinished.
#[derive(Serialize, ToSchema)]
pub(crate) struct PipelineStatus {
    name: String,
    /// It starts at 1, and increases with each replay and each change of what runs.
    #[schema(minimum = 1)]
    version: u64,
    state: ProcessorState,
    /// The sum over its processors, or null if that is unknown. At 0, every step has had all records that were written before
    /// the request.
    #[schema(required)]
    lag: Option<i64>,
    /// If false, `lag` is an upper bound, as for a large backlog or during a transaction.
    lag_is_exact: bool,
    from: String,
    to: String,
    #[schema(value_type = ProcessorGuarantee)]
    guarantee: Guarantee,
    /// The user as whom it runs, such as `User:ada`. Null if it was applied without a login.
    #[schema(required)]
    owner: Option<String>,
    /// The SHA-256 for each `module` in the text.
    modules: BTreeMap<String, String>,
    /// The reasons why results are missing or wrong.
    faults: Vec<PipelineFault>,
    /// Small losses, results that wait for more input, and signs of a mistake that may be intended.
    warnings: Vec<PipelineFault>,
    steps: Vec<PipelineStep>,
    /// Upstream first.
    processors: Vec<PipelineProcessor>,
}

/// A reason why the results of a pipeline are missing or wrong.
#[derive(Serialize, ToSchema)]
pub(crate) struct PipelineFault {
    /// As for a processor, or `unfinished_change`, `closing_windows` or `incomplete_counts`.
    code: &'static str,
    title: String,
    detail: String,
    remedy: String,
    /// Null if it concerns the whole pipeline.
    #[schema(required)]
    processor: Option<String>,
}

/// A step with its committed counts. They start again when its processor gains or loses a step. The first step also counts the records
/// that are rejected for their time.
#[derive(Serialize, ToSchema)]
pub(crate) struct PipelineStep {
    /// From 0.
    index: u16,
    /// Such as `filter`.
    kind: String,
    #[schema(required)]
    name: Option<String>,
    /// In the pipeline's text, from 1.
    line: usize,
    summary: String,
    /// Those of a route, a lookup or a join.
    topics: Vec<String>,
    /// Null while a change is unfinished.
    #[schema(required)]
    processor: Option<String>,
    received: u64,
    passed: u64,
    dropped: u64,
    routed: u64,
    rejected: u64,
    late: u64,
    /// The latest reason of one task. The processor's rejections list all.
    #[schema(required)]
    last_rejection: Option<String>,
    #[schema(required)]
    waiting: Option<StepWaiting>,
}

/// What the next window or timer of a step waits for.
#[derive(Serialize, ToSchema)]
pub(crate) struct StepWaiting {
    /// The event time at which it closes.
    needs_time_ms: i64,
    topic: String,
    /// The partition that is furthest behind. Null if all are silent, so that a later record in any of them helps.
    #[schema(required)]
    partition: Option<i32>,
    /// The event time that it has reached.
    #[schema(required)]
    time_ms: Option<i64>,
}

/// A processor that runs some steps of a pipeline.
#[derive(Serialize, ToSchema)]
pub(crate) struct PipelineProcessor {
    name: String,
    input: String,
    state: ProcessorState,
    /// The records that it has not read, and those that wait for their turn.
    #[schema(required)]
    lag: Option<i64>,
    lag_is_exact: bool,
    dead_letter_topic: String,
    /// The indexes of its steps, or of the step for which it only prepares records. Null without steps.
    #[schema(required)]
    first_step: Option<u16>,
    #[schema(required)]
    last_step: Option<u16>,
    /// The tasks that still read their state or their lookup tables. They process no records yet.
    restoring_tasks: usize,
}

impl PipelineFault {
    fn show((processor, fault): Finding<'_>) -> Self {
        PipelineFault {
            code: fault.code.name(),
            title: format!("The pipeline {}", fault.condition),
            detail: fault.detail,
            remedy: fault.remedy,
            processor: processor.map(ToString::to_string),
        }
    }
}

impl PipelineStep {
    fn show(step: StepStatus<'_>) -> Self {
        let StepStatus { outline, counts, .. } = step;
        PipelineStep {
            index: outline.index,
            kind: outline.kind.clone(),
            name: outline.name.clone(),
            line: outline.line,
            summary: outline.summary.clone(),
            topics: outline.topics.iter().map(ToString::to_string).collect(),
            processor: step.processor.map(ToString::to_string),
            received: counts.received,
            passed: counts.passed,
            dropped: counts.dropped,
            routed: counts.routed,
            rejected: counts.rejected,
            late: counts.late,
            last_rejection: step.last_rejection.map(str::to_owned),
            waiting: step.waiting.map(|waiting| StepWaiting {
                needs_time_ms: waiting.needs_time_ms,
                topic: waiting.topic.to_string(),
                partition: waiting.partition,
                time_ms: waiting.time_ms,
            }),
        }
    }
}

impl PipelineProcessor {
    fn show(stage: &StageStatus) -> Self {
        let (deployed, steps) = (&stage.processor.deployed, stage.stage().and_then(Stage::step_range));
        let states = stage.processor.tasks.iter().map(TaskState::of);
        PipelineProcessor {
            name: deployed.name.to_string(),
            input: deployed.deployment.input.to_string(),
            state: state_of(stage),
            lag: stage.lag().map(|it| it.records),
            lag_is_exact: stage.lag().is_some_and(|it| it.is_exact),
            dead_letter_topic: deployed.name.dead_letter_topic().to_string(),
            first_step: steps.as_ref().map(|it| *it.start()),
            last_step: steps.as_ref().map(|it| *it.end()),
            restoring_tasks: states.filter(|state| *state == TaskState::Restoring).count(),
        }
    }
}

fn state_of(stage: &StageStatus) -> ProcessorState {
    ProcessorState::of(&stage.processor.deployed.deployment, &stage.processor.tasks)
}

fn worst_state(status: &pipeline_status::PipelineStatus) -> ProcessorState {
    use ProcessorState::{BackingOff, Failed, Paused, Rejecting, Running};
    let has = |state: &ProcessorState| status.stages.iter().any(|stage| state_of(stage) == *state);
    let worst = [Failed, Paused, Rejecting, BackingOff, Running].into_iter().find(has);
    worst.filter(|_| status.record.unfinished.is_none()).unwrap_or(Failed)
}

/// List pipelines
#[schema_attributes::operation(
    tag = "pipelines",
    operation_id = "list_pipelines",
    responses((status = 200, description = "All pipelines", body = Pipelines))
)]
pub(crate) async fn list(State(gateway): State<Gateway>, Caller(context): Caller) -> Json<Pipelines> {
    let mut pipelines = gateway.plugins.pipelines();
    pipelines.retain(|it| gateway.allows(&context, Rule::Pipeline(Describe), it.name.as_str()));
    let statuses = gateway.plugins.pipeline_statuses(pipelines).await;
    Json(Pipelines {
        pipelines: statuses.iter().map(PipelineSummary::show).collect(),
    })
}

/// Get a pipeline's status
///
/// The counts of a task on another broker are about half a second old.
#[schema_attributes::operation(
    tag = "pipelines",
    operation_id = "pipeline_status",
    params(PipelinePath),
    responses((status = 200, description = "The current status", body = PipelineStatus))
)]
pub(crate) async fn status(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedPipeline(name): NamedPipeline,
) -> Result<Json<PipelineStatus>, Problem> {
    let (mut found, mut transactions) = (gateway.plugins.pipeline_status(&name).await?, Vec::new());
    for stage in &mut found.stages {
        gateway.hide_reasons(&context, &mut stage.processor);
        if transactions.is_empty()
            && let Some(warning) = awaited_transaction(&gateway, &context, &stage.processor).await
        {
            transactions.push(PipelineFault::show((Some(&stage.processor.deployed.name), warning)));
        }
    }
    let (record, now) = (&found.record, now());
    let warnings = found.warnings(now).into_iter().map(PipelineFault::show);
    Ok(Json(PipelineStatus {
        name: name.to_string(),
        version: record.version,
        state: worst_state(&found),
        lag: found.lag().map(|it| it.records),
        lag_is_exact: found.lag().is_some_and(|it| it.is_exact),
        from: record.from.to_string(),
        to: record.to.to_string(),
        guarantee: record.guarantee,
        owner: found
            .stages
            .iter()
            .find_map(|it| Some(it.processor.deployed.deployment.owner.as_ref()?.principal())),
        modules: record.modules.clone(),
        faults: found.faults(now).into_iter().map(PipelineFault::show).collect(),
        warnings: warnings.chain(transactions).collect(),
        steps: found.steps().into_iter().map(PipelineStep::show).collect(),
        processors: found.stages.iter().map(PipelineProcessor::show).collect(),
    }))
}
