//! Routes to apply, pause, resume and delete sinks, to skip a record, and to redrive dead letters.

pub(super) mod status;

use api::pipeline_plans::{InvalidPipeline, PlannedTopic};
use api::sinks::{SinkPlan, SinkSummary, SkipRecord, SkippedRecord};
use axum::Json;
use axum::extract::{FromRequestParts, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use deployment::ProcessorName;
use deployment::pipeline::PipelineName;
use deployment::records::From;
use gateway::Gateway;
use gateway::bodies::{SmallBody, expect_nothing};
use gateway::fields::parsed;
use gateway::problem::{Document, Problem};
use gateway::routes::parameters::{Caller, Named, Parameters};
use model::{Offset, PartitionIndex};
use processors::{PlanAction, SinkText};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::pipelines::PipelineBody;
use crate::pipelines::plan::show_action;
use crate::rejections::{RedriveRequest, Redriven, redrive_letters};

#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
#[expect(dead_code, reason = "it only documents the path")]
struct SinkPath {
    /// The sink's name.
    name: String,
}

/// The sink that the path names.
pub(crate) struct NamedSink(ProcessorName);

impl FromRequestParts<Gateway> for NamedSink {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let Named(name) = Named::from_request_parts(parts, gateway).await?;
        name_of("a sink", "invalid_sink_name", name).map(NamedSink)
    }
}

/// The names of sinks and sources follow the rule for those of pipelines.
pub(crate) fn name_of(noun: &str, code: &'static str, name: String) -> Result<ProcessorName, Problem> {
    let invalid = |detail: String| Problem::unprocessable(code, detail.replace("a pipeline", noun));
    PipelineName::new(&name).map_err(|error| invalid(error.to_string()))?;
    ProcessorName::new(name).map_err(|error| invalid(error.to_string()))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct ApplyParameters {
    /// Return the plan, and change nothing.
    #[serde(default)]
    #[param(required = false)]
    dry_run: bool,
    /// For a new sink whose text has no `start`.
    start: Option<String>,
    /// The user as whom the sink runs, such as `User:ada`. Only a super user may name another than the caller.
    owner: Option<String>,
}

pub(crate) fn show_plan(plan: processors::SinkPlan) -> SinkPlan {
    let topics = plan.create_topics.iter().map(|topic| PlannedTopic {
        name: topic.name.to_string(),
        partitions: topic.partitions.unwrap_or(1),
        internal: topic.name == plan.name.changelog_topic(),
    });

    SinkPlan {
        create_topics: topics.collect(),
        name: plan.name.to_string(),
        version: plan.version,
        action: show_action(plan.action).into(),
        start: plan.start.to_string(),
        changes: plan.changes,
        warnings: plan.warnings,
    }
}

/// Apply a sink
///
/// The body is one sink, with `from` at its top level. A new one needs `start` if its topic has records. An existing one keeps its
/// position, and a paused one stays paused. After an error, repeat the request.
#[utoipa::path(
    put,
    path = "/api/v1/sinks/{name}",
    tag = "sinks",
    operation_id = "apply_sink",
    params(SinkPath, ApplyParameters),
    request_body(content((String = "application/yaml"), (serde_json::Value = "application/json"))),
    responses(
        (status = 200, description = "What was done or, with `dry_run`, would be done", body = SinkPlan),
        (status = 201, description = "The sink was created", body = SinkPlan),
        (status = 409, description = "A name is in use", body = Document),
        (status = 422, description = "The sink is invalid", body = InvalidPipeline, content_type = "application/problem+json"),
    )
)]
pub(crate) async fn apply(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedSink(name): NamedSink,
    Parameters(how): Parameters<ApplyParameters>,
    sent: PipelineBody,
) -> Result<(StatusCode, Json<SinkPlan>), Problem> {
    let context = crate::accounts::as_owner(&gateway, context, how.owner.as_deref())?;
    let text = SinkText {
        name,
        bytes: sent.body.bytes.clone(),
        start: how
            .start
            .map(|start| parsed("start", start.parse::<From>()))
            .transpose()?,
    };
    if how.dry_run {
        let plan = gateway.plugins.plan_sink(&context, text).await?;
        return Ok((StatusCode::OK, Json(show_plan(plan))));
    }

    let plan = gateway.plugins.apply_sink(context, text).await?;
    let status = if plan.action == PlanAction::Create {
        StatusCode::CREATED
    } else {
        StatusCode::OK
    };
    Ok((status, Json(show_plan(plan))))
}

/// Delete a sink
///
/// Also deletes its position. Its dead letters and its results are kept.
#[utoipa::path(
    delete,
    path = "/api/v1/sinks/{name}",
    tag = "sinks",
    operation_id = "delete_sink",
    params(SinkPath),
    responses((status = 204, description = "The sink was deleted"))
)]
pub(crate) async fn delete(State(gateway): State<Gateway>, NamedSink(name): NamedSink) -> Result<StatusCode, Problem> {
    gateway.plugins.delete_sink(name).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Pause a sink
///
/// Its position is kept. A request in flight gets two more seconds, and is otherwise repeated after the pause.
#[utoipa::path(
    post,
    path = "/api/v1/sinks/{name}/pause",
    tag = "sinks",
    operation_id = "pause_sink",
    params(SinkPath),
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses((status = 200, description = "The sink is paused", body = SinkSummary))
)]
pub(crate) async fn pause(
    State(gateway): State<Gateway>,
    NamedSink(name): NamedSink,
    body: SmallBody,
) -> Result<Json<SinkSummary>, Problem> {
    set_paused(&gateway, &name, &body, true).await
}

/// Resume a sink
///
/// Also restarts tasks that have stopped, and ends the wait for a retry.
#[utoipa::path(
    post,
    path = "/api/v1/sinks/{name}/resume",
    tag = "sinks",
    operation_id = "resume_sink",
    params(SinkPath),
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses((status = 200, description = "The sink was resumed", body = SinkSummary))
)]
pub(crate) async fn resume(
    State(gateway): State<Gateway>,
    NamedSink(name): NamedSink,
    body: SmallBody,
) -> Result<Json<SinkSummary>, Problem> {
    set_paused(&gateway, &name, &body, false).await
}

async fn set_paused(
    gateway: &Gateway,
    name: &ProcessorName,
    body: &SmallBody,
    paused: bool,
) -> Result<Json<SinkSummary>, Problem> {
    expect_nothing(body)?;
    gateway.plugins.set_sink_paused(name, paused).await?;
    Ok(Json(status::show_summary(&status::find(gateway, name).await?)))
}

/// Give up on the record that holds a sink up
///
/// The first unfinished record of a partition becomes a dead letter. If retention has deleted it, the sink goes on with the first
/// record that is left.
#[utoipa::path(
    post,
    path = "/api/v1/sinks/{name}/skip",
    tag = "sinks",
    operation_id = "skip_sink_record",
    params(SinkPath),
    request_body = SkipRecord,
    responses(
        (status = 200, description = "The record that is skipped", body = SkippedRecord),
        (status = 409, description = "No such record holds the sink up, or several do", body = Document),
    )
)]
pub(crate) async fn skip(
    State(gateway): State<Gateway>,
    NamedSink(name): NamedSink,
    body: SmallBody,
) -> Result<Json<SkippedRecord>, Problem> {
    const NEGATIVE: &str = "cannot be negative";
    let wanted: SkipRecord = body.parse()?;
    let partition = wanted
        .partition
        .map(|index| parsed("partition", PartitionIndex::from_wire(index).ok_or(NEGATIVE)));
    let offset = wanted
        .offset
        .map(|offset| parsed("offset", Offset::from_wire(offset).ok_or(NEGATIVE)));

    let skipping = gateway
        .plugins
        .skip_in_sink(&name, partition.transpose()?, offset.transpose()?);
    let (partition, offset) = skipping.await?;
    Ok(Json(SkippedRecord {
        partition: partition.get(),
        offset: offset.get(),
    }))
}

/// Redrive a sink's dead letters
///
/// Copies them to the end of the input topic. Other sinks and pipelines ignore the copies, but consumers of that topic receive them.
/// Repeat the request while `remaining` is above zero. A copy that is rejected again is held until the sink is changed or resumed.
#[utoipa::path(
    post,
    path = "/api/v1/sinks/{name}/redrive",
    tag = "sinks",
    operation_id = "redrive_sink",
    params(SinkPath),
    request_body = RedriveRequest,
    responses((status = 200, description = "What was sent and what is left", body = Redriven))
)]
pub(crate) async fn redrive(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedSink(name): NamedSink,
    body: SmallBody,
) -> Result<Json<Redriven>, Problem> {
    gateway.plugins.find_sink(&name)?;
    redrive_letters(&gateway, context, name, body.parse()?).await
}
