//! Routes to list pipelines and to get the status of one.

use api::pipeline_status::{
    PipelineFault, PipelineProcessor, PipelineStatus, PipelineStep, PipelineSummary, Pipelines, StepDelayed,
    StepWaiting,
};
use api::processor_status::{ProcessorState, TaskState};
use axum::Json;
use axum::extract::State;
use client::clock::now;
use deployment::pipeline_status::{self, Finding, StageStatus, StepStatus};
use deployment::stage::Stage;
use gateway::Gateway;
use gateway::problem::Problem;
use gateway::routes::Rule;
use gateway::routes::parameters::Caller;
use security::Operation::Describe;

use super::{NamedPipeline, PipelinePath};
use crate::processor_status::{awaited_transaction, transaction_in};

pub(super) fn show_summary(status: &pipeline_status::PipelineStatus) -> PipelineSummary {
    let record = &status.record;
    PipelineSummary {
        name: status.name.to_string(),
        version: record.version,
        state: worst_state(status).into(),
        lag: status.lag().map(|lag| lag.records),
        lag_is_exact: status.lag().is_some_and(|lag| lag.is_exact),
        from: record.from.to_string(),
        inputs: record.inputs().map(ToString::to_string).collect(),
        to: record.to.to_string(),
        guarantee: record.guarantee.into(),
        steps: record.steps.len(),
    }
}

fn show_fault((processor, fault): Finding<'_>) -> PipelineFault {
    PipelineFault {
        code: fault.code.name().to_owned(),
        title: format!("The pipeline {}", fault.condition),
        detail: fault.detail,
        remedy: fault.remedy,
        processor: processor.map(ToString::to_string),
    }
}

fn show_step(step: StepStatus<'_>) -> PipelineStep {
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
        delayed: step.delayed.map(|delayed| StepDelayed {
            records: delayed.records,
            next_due_ms: delayed.next_due_ms,
        }),
    }
}

fn show_stage(stage: &StageStatus) -> PipelineProcessor {
    let deployed = &stage.processor.deployed;
    let steps = stage.stage().and_then(Stage::step_range);
    let states = stage.processor.tasks.iter().map(TaskState::of);
    PipelineProcessor {
        name: deployed.name.to_string(),
        input: deployed.deployment.input.to_string(),
        state: state_of(stage).into(),
        lag: stage.lag().map(|lag| lag.records),
        lag_is_exact: stage.lag().is_some_and(|lag| lag.is_exact),
        dead_letter_topic: deployed.name.dead_letter_topic().to_string(),
        first_step: steps.as_ref().map(|steps| *steps.start()),
        last_step: steps.as_ref().map(|steps| *steps.end()),
        restoring_tasks: states.filter(|state| *state == TaskState::Restoring).count(),
    }
}

fn state_of(stage: &StageStatus) -> ProcessorState {
    ProcessorState::of(&stage.processor.deployed.deployment, &stage.processor.tasks)
}

fn worst_state(status: &pipeline_status::PipelineStatus) -> ProcessorState {
    use ProcessorState::{BackingOff, Failed, Paused, Rejecting, Running};
    if status.record.unfinished.is_some() {
        return if status.record.is_at_work(now()) {
            Paused
        } else {
            Failed
        };
    }

    let has = |state: &ProcessorState| status.stages.iter().any(|stage| state_of(stage) == *state);
    let worst = [Failed, Paused, Rejecting, BackingOff, Running].into_iter().find(has);
    worst.unwrap_or(Failed)
}

/// List pipelines
#[utoipa::path(
    get,
    path = "/api/v1/pipelines",
    tag = "pipelines",
    operation_id = "list_pipelines",
    responses((status = 200, description = "All pipelines", body = Pipelines))
)]
pub(crate) async fn list(State(gateway): State<Gateway>, Caller(context): Caller) -> Json<Pipelines> {
    let mut pipelines = gateway.plugins.pipelines();
    pipelines.retain(|pipeline| gateway.allows(&context, Rule::Pipeline(Describe), pipeline.name.as_str()));
    let statuses = gateway.plugins.pipeline_statuses(pipelines).await;
    Json(Pipelines {
        pipelines: statuses.iter().map(show_summary).collect(),
    })
}

/// Get a pipeline's status
///
/// The counts of a task on another broker are about half a second old.
#[utoipa::path(
    get,
    path = "/api/v1/pipelines/{name}/status",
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
    let mut found = gateway.plugins.pipeline_status(&name).await?;
    let mut transactions = Vec::new();
    for stage in &mut found.stages {
        gateway.hide_reasons(&context, &mut stage.processor);
        if transactions.is_empty()
            && let Some(warning) = awaited_transaction(&gateway, &context, &stage.processor).await
        {
            transactions.push(show_fault((Some(&stage.processor.deployed.name), warning)));
        }
    }
    let record = &found.record;
    let now = now();
    if record.is_at_work(now) {
        let warning = transaction_in(&gateway, &context, &record.to).await;
        transactions = Vec::from_iter(warning.map(|warning| show_fault((None, warning))));
    }
    let warnings = found.warnings(now).into_iter().map(show_fault);
    Ok(Json(PipelineStatus {
        name: name.to_string(),
        version: record.version,
        state: worst_state(&found).into(),
        lag: found.lag().map(|lag| lag.records),
        lag_is_exact: found.lag().is_some_and(|lag| lag.is_exact),
        from: record.from.to_string(),
        inputs: record.inputs().map(ToString::to_string).collect(),
        to: record.to.to_string(),
        guarantee: record.guarantee.into(),
        owner: found
            .stages
            .iter()
            .find_map(|stage| Some(stage.processor.deployed.deployment.owner.as_ref()?.principal())),
        modules: record.modules.clone(),
        faults: found.faults(now).into_iter().map(show_fault).collect(),
        warnings: warnings.chain(transactions).collect(),
        steps: found.steps().into_iter().map(show_step).collect(),
        processors: found.stages.iter().map(show_stage).collect(),
    }))
}
