//! Routes to apply, read, pause, resume, replay and delete pipelines, and to close their windows.

pub(super) mod plan;
pub(super) mod preview;
pub(super) mod status;

use std::collections::BTreeMap;

use api::pipeline_plans::{InvalidPipeline, PipelinePlan};
use api::pipeline_status::{ClosedWindows, PipelineSummary};
use axum::Json;
use axum::extract::{FromRequest, FromRequestParts, Request, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use deployment::pipeline::PipelineName;
use gateway::Gateway;
use gateway::bodies::{JSON, SmallBody, essence, expect_nothing, unsupported};
use gateway::problem::{Document, Problem};
use gateway::routes::parameters::{Caller, Named, Parameters};
use plugin::Digest;
use processors::{PipelineText, PlanAction};
use utoipa::IntoParams;

use crate::pipelines::plan::show_plan;
use crate::pipelines::status::show_summary;

const YAML: &str = "application/yaml";
/// `text/plain` is missing, because any web page could send it.
const YAML_TYPES: [&str; 4] = [YAML, "application/x-yaml", "text/yaml", "text/x-yaml"];

#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
#[expect(dead_code, reason = "it only documents the path")]
struct PipelinePath {
    /// The pipeline's name.
    name: String,
}

/// The pipeline that the path names.
pub(crate) struct NamedPipeline(PipelineName);

impl FromRequestParts<Gateway> for NamedPipeline {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let Named(name) = Named::from_request_parts(parts, gateway).await?;
        PipelineName::new(&name)
            .map(NamedPipeline)
            .map_err(|error| Problem::unprocessable("invalid_pipeline_name", error.to_string()))
    }
}

/// The bytes as they came. The parser gives the line and column of a wrong encoding.
pub(crate) struct PipelineBody {
    pub(crate) body: SmallBody,
    is_json: bool,
}

impl FromRequest<Gateway> for PipelineBody {
    type Rejection = Problem;

    async fn from_request(request: Request, gateway: &Gateway) -> Result<Self, Problem> {
        let said = essence(&request).unwrap_or_default().to_ascii_lowercase();
        let is_json = said == JSON;
        if !is_json && !YAML_TYPES.contains(&said.as_str()) {
            return Err(unsupported(format!("the content type must be {YAML} or {JSON}")));
        }
        let body = SmallBody::raw(request, gateway).await?;
        Ok(PipelineBody { body, is_json })
    }
}

#[derive(Default, IntoParams)]
#[into_params(parameter_in = Query)]
struct ApplyParameters {
    /// Return the plan, and change nothing.
    #[param(required = false)]
    dry_run: bool,
    /// Discard the state and read the input again, if the change cannot keep the state.
    #[param(required = false)]
    replay: bool,
    /// `PATH=SHA256`: the uploaded module for a path in the text. Without it, a path keeps the module that it has.
    #[param(required = false)]
    module: Vec<String>,
    /// If the text is part of a larger file: for each script, the line of that file in which its code begins. Dead letters name it.
    #[param(required = false)]
    script_line: Vec<usize>,
    /// The user as whom the pipeline runs, such as `User:ada`. Only a super user may name another than the caller.
    owner: Option<String>,
}

impl ApplyParameters {
    /// Serde cannot read a repeated parameter.
    fn read(pairs: Vec<(String, String)>) -> Result<Self, Problem> {
        let mut read = ApplyParameters::default();
        for (name, value) in pairs {
            let invalid = |reason: &str| Problem::invalid(format!("invalid query: `{name}` {reason}"));
            let flag = value.parse::<bool>().map_err(|_| invalid("must be true or false"));
            match name.as_str() {
                "dry_run" => read.dry_run = flag?,
                "replay" => read.replay = flag?,
                "module" => read.module.push(value),
                "script_line" => read
                    .script_line
                    .push(value.parse().map_err(|_| invalid("must be a number"))?),
                "owner" => read.owner = Some(value),
                _ => {
                    return Err(invalid(
                        "is unknown, expected one of dry_run, replay, module, owner, script_line",
                    ));
                }
            }
        }
        Ok(read)
    }

    fn modules(&self) -> Result<BTreeMap<String, Digest>, Problem> {
        let read = |pair: &String| -> Option<(String, Digest)> {
            let (path, digest) = pair.rsplit_once('=')?;
            Some((path.to_owned(), digest.parse().ok()?))
        };
        let modules: Option<BTreeMap<String, Digest>> = self.module.iter().map(read).collect();
        modules.ok_or_else(|| Problem::invalid("invalid query: `module` must be PATH=SHA256"))
    }
}

/// Apply a pipeline
///
/// The body is one pipeline, with `from` at its top level. Missing outputs are created. The response comes once no task runs an
/// earlier version. An unchanged pipeline keeps its version, and a paused one stays paused. After an error, repeat the request.
#[utoipa::path(
    put,
    path = "/api/v1/pipelines/{name}",
    tag = "pipelines",
    operation_id = "apply_pipeline",
    params(PipelinePath, ApplyParameters),
    request_body(content((String = "application/yaml"), (serde_json::Value = "application/json"))),
    responses(
        (status = 200, description = "What was done or, with `dry_run`, would be done", body = PipelinePlan),
        (status = 201, description = "The pipeline was created", body = PipelinePlan),
        (status = 409, description = "The change needs `replay`, or a name is in use", body = Document),
        (status = 422, description = "The pipeline is invalid", body = InvalidPipeline, content_type = "application/problem+json"),
    )
)]
pub(crate) async fn apply(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedPipeline(name): NamedPipeline,
    Parameters(pairs): Parameters<Vec<(String, String)>>,
    sent: PipelineBody,
) -> Result<(StatusCode, Json<PipelinePlan>), Problem> {
    let how = ApplyParameters::read(pairs)?;
    let context = crate::accounts::as_owner(&gateway, context, how.owner.as_deref())?;
    let text = PipelineText {
        name,
        bytes: sent.body.bytes.clone(),
        is_json: sent.is_json,
        modules: how.modules()?,
        script_lines: how.script_line,
    };
    let plan = match how.dry_run {
        true => gateway.plugins.plan_pipeline(&context, text).await?,
        false => gateway.plugins.apply_pipeline(context, text, how.replay).await?,
    };
    let status = match plan.action == PlanAction::Create && !how.dry_run {
        true => StatusCode::CREATED,
        false => StatusCode::OK,
    };
    Ok((status, Json(show_plan(plan))))
}

/// Get a pipeline's text
///
/// The text is as it was written, with its comments. Each secret parameter of a module is `"<hidden>"`, and keeps its value if the
/// text is applied again.
#[utoipa::path(
    get,
    path = "/api/v1/pipelines/{name}",
    tag = "pipelines",
    operation_id = "read_pipeline",
    params(PipelinePath),
    responses(
        (status = 200, description = "The text", content((String = "application/yaml"), (serde_json::Value = "application/json"))),
    )
)]
pub(crate) async fn read(
    State(gateway): State<Gateway>,
    NamedPipeline(name): NamedPipeline,
) -> Result<Response, Problem> {
    let record = gateway.plugins.find_pipeline(&name)?.record;
    let content_type = if record.is_json { JSON } else { YAML };
    Ok(([(CONTENT_TYPE, content_type)], record.text.clone()).into_response())
}

/// Delete a pipeline
///
/// Also deletes its processors, changelogs, dead letters and repartition topics. The outputs are kept.
#[utoipa::path(
    delete,
    path = "/api/v1/pipelines/{name}",
    tag = "pipelines",
    operation_id = "delete_pipeline",
    params(PipelinePath),
    responses((status = 204, description = "The pipeline was deleted"))
)]
pub(crate) async fn delete(
    State(gateway): State<Gateway>,
    NamedPipeline(name): NamedPipeline,
) -> Result<StatusCode, Problem> {
    gateway.plugins.delete_pipeline(name).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Pause a pipeline
///
/// State and positions are kept. The response comes once the tasks have stopped.
#[utoipa::path(
    post,
    path = "/api/v1/pipelines/{name}/pause",
    tag = "pipelines",
    operation_id = "pause_pipeline",
    params(PipelinePath),
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses((status = 200, description = "The pipeline is paused", body = PipelineSummary))
)]
pub(crate) async fn pause(
    State(gateway): State<Gateway>,
    NamedPipeline(name): NamedPipeline,
    body: SmallBody,
) -> Result<Json<PipelineSummary>, Problem> {
    set_paused(&gateway, &name, &body, true).await
}

/// Resume a pipeline
///
/// Also restarts tasks that have stopped.
#[utoipa::path(
    post,
    path = "/api/v1/pipelines/{name}/resume",
    tag = "pipelines",
    operation_id = "resume_pipeline",
    params(PipelinePath),
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses((status = 200, description = "The pipeline was resumed", body = PipelineSummary))
)]
pub(crate) async fn resume(
    State(gateway): State<Gateway>,
    NamedPipeline(name): NamedPipeline,
    body: SmallBody,
) -> Result<Json<PipelineSummary>, Problem> {
    set_paused(&gateway, &name, &body, false).await
}

async fn set_paused(
    gateway: &Gateway,
    name: &PipelineName,
    body: &SmallBody,
    paused: bool,
) -> Result<Json<PipelineSummary>, Problem> {
    expect_nothing(body)?;
    gateway.plugins.set_pipeline_paused(name, paused).await?;
    let status = gateway.plugins.pipeline_status(name).await?;
    Ok(Json(show_summary(&status)))
}

/// Replay a pipeline's input
///
/// Discards the state of all steps and begins at the pipeline's `start`, also if it was paused. A pipeline with a `table` first
/// deletes its earlier rows in `to`. Other results stay in their topics. After an error, repeat the request.
#[utoipa::path(
    post,
    path = "/api/v1/pipelines/{name}/replay",
    tag = "pipelines",
    operation_id = "replay_pipeline",
    params(PipelinePath),
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses((status = 200, description = "The replay has started", body = PipelinePlan))
)]
pub(crate) async fn replay(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedPipeline(name): NamedPipeline,
    body: SmallBody,
) -> Result<Json<PipelinePlan>, Problem> {
    expect_nothing(&body)?;
    let plan = gateway.plugins.replay_pipeline(context, name).await?;
    Ok(Json(show_plan(plan)))
}

/// Close a pipeline's windows
///
/// The pipeline processes what its inputs hold, and then moves event time just far enough to release all results that wait. The
/// response comes when they are committed, however long a backlog takes. Later records for those windows are late. The work goes
/// on after a crash or a lost connection. After an error, repeat the request.
#[utoipa::path(
    post,
    path = "/api/v1/pipelines/{name}/close-windows",
    tag = "pipelines",
    operation_id = "close_pipeline_windows",
    params(PipelinePath),
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses(
        (status = 200, description = "The results are committed", body = ClosedWindows),
        (status = 409, description = "The pipeline, or one that it waits for, is paused or has failed", body = Document),
        (status = 504, description = "No task has made progress for a minute", body = Document),
    )
)]
pub(crate) async fn close_windows(
    State(gateway): State<Gateway>,
    NamedPipeline(name): NamedPipeline,
    body: SmallBody,
) -> Result<Json<ClosedWindows>, Problem> {
    expect_nothing(&body)?;
    // The wait can be long, and a body counts against the node's memory for all of them.
    drop(body);

    let warnings = gateway.plugins.close_pipeline_windows(&name).await?;
    Ok(Json(ClosedWindows { warnings }))
}

/// Get the JSON Schema of a pipeline file
///
/// Editors use it to complete and check a file.
#[utoipa::path(
    get,
    path = "/api/v1/pipeline-schema",
    tag = "pipelines",
    operation_id = "read_pipeline_schema",
    responses((status = 200, description = "The schema", body = serde_json::Value))
)]
pub(crate) async fn schema() -> Response {
    ([(CONTENT_TYPE, JSON)], pipeline::file::SCHEMA).into_response()
}
