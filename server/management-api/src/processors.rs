//! Routes to deploy, list, describe, pause, resume and delete processors.
//!
//! Each deployment is a record, and nodes start and stop tasks to match. Deploying is idempotent, so a request whose
//! response was lost can be retried.

use std::collections::BTreeMap;

use api::processor_operations::ProcessorWindow;
use api::processor_status::ProcessorState;
use api::processors::{PreviousProcessor, Processor, ProcessorKind, Processors};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use client::CallContext;
use deployment::operation::{EmitSpec, Kind};
use deployment::pipeline::PipelineName;
use deployment::{Deployment, ProcessorName};
use gateway::Gateway;
use gateway::bodies::{SmallBody, expect_nothing};
use gateway::fields::shown_config;
use gateway::problem::{Document, Problem};
use gateway::routes::Rule;
use gateway::routes::parameters::{Caller, NamedProcessor, Parameters};
use processors::{Shadow, Stored};
use security::Operation::Describe;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::processor_spec::ProcessorSpec;
use crate::processor_status::{future_rows, last_rejection};

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct DeleteParameters {
    /// Keep the changelog topic.
    #[serde(default)]
    keep_state: bool,
}

pub(super) fn show_processor(
    gateway: &Gateway,
    caller: &CallContext,
    name: &ProcessorName,
    deployment: &Deployment,
) -> Processor {
    let module = deployment.module.map(|digest| gateway.plugins.module(&digest));
    let operation = deployment.operation.clone();
    let tasks = gateway.plugins.status(name).map_or_else(Vec::new, |mut status| {
        gateway.hide_reasons(caller, &mut status);
        status.tasks
    });
    let kind = match operation.kind() {
        Kind::Transform => ProcessorKind::Transform,
        Kind::Aggregate => ProcessorKind::Aggregate,
        Kind::Join => ProcessorKind::Join,
        Kind::Table => ProcessorKind::Table,
        Kind::Rekey => ProcessorKind::Rekey,
    };

    Processor {
        name: name.to_string(),
        version: deployment.version,
        state: ProcessorState::of(deployment, &tasks).into(),
        future_rows: future_rows(&tasks),
        last_rejection: last_rejection(&tasks),
        kind: kind.into(),
        stores: deployment.stores(module.iter().flatten().next().map(|module| &module.descriptor)),
        module: deployment.module.map(|digest| digest.to_string()).unwrap_or_default(),
        input: deployment.input.to_string(),
        from: deployment.from.to_string(),
        output: deployment.output.to_string(),
        extra_outputs: deployment.extra_outputs.iter().map(ToString::to_string).collect(),
        late_topic: deployment.late_topic.as_ref().map(ToString::to_string),
        input_format: deployment.input_format.into(),
        topic_plugins: deployment.topic_plugins,
        output_subject: deployment.output_schema.as_ref().map(|schema| schema.subject.clone()),
        output_schema_id: deployment.output_schema.as_ref().map(|schema| schema.id),
        window: ProcessorWindow::show(operation.window),
        join: operation.join.map(Into::into),
        table: operation.table.map(Into::into),
        rekey: operation.rekey.map(Into::into),
        emit: operation.emit.unwrap_or(EmitSpec::Update).into(),
        emit_interval_ms: operation.emit_interval_ms,
        time: operation.time.to_string(),
        idle_after_ms: operation.idle_after_ms,
        guarantee: deployment.guarantee.into(),
        commit_interval_ms: deployment.state.commit_interval_ms,
        commit_bytes: deployment.state.commit_bytes,
        cache_bytes: deployment.state.cache_bytes,
        call_time_ms: deployment.limits.call_time_ms,
        memory_bytes: deployment.limits.memory_bytes,
        max_future_ms: deployment.max_future_ms,
        allow: deployment.allow.iter().copied().map(Into::into).collect(),
        config: without_pipeline_secrets(gateway, deployment, shown_config(&deployment.config, module)),
        owner: deployment.owner.as_ref().map(|owner| owner.principal()),
        dead_letter_topic: name.dead_letter_topic().to_string(),
        changelog_topic: name.changelog_topic().to_string(),
        previous: deployment.previous.as_ref().map(|previous| PreviousProcessor {
            version: previous.version,
            module: previous.module.map(|digest| digest.to_string()),
            // An upgrade may have declared a parameter secret, and kept its value.
            config: shown_config(
                &previous.config,
                previous
                    .module
                    .iter()
                    .chain(&deployment.module)
                    .map(|digest| gateway.plugins.module(digest)),
            ),
        }),
        shadow_of: Shadow::primary_of(name, deployment).map(str::to_owned),
        pipeline: deployment.pipeline().map(str::to_owned),
    }
}

/// A hidden parameter keeps its value when its step gets another module, which may not mark it as secret.
fn without_pipeline_secrets(
    gateway: &Gateway,
    deployment: &Deployment,
    mut config: BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    if let Some(stage) = &deployment.stage
        && let Some(step) = &stage.state
        && let Ok(name) = PipelineName::new(&stage.pipeline)
        && let Some(pipeline) = gateway.plugins.pipeline(&name)
    {
        let secrets = &pipeline.record.secrets;
        config.retain(|parameter, _| !secrets.contains_key(&format!("{}.{parameter}", step.name)));
    }
    config
}

/// Deploy a processor
///
/// Missing output, dead-letter and changelog topics are created with as many partitions as the input topic. An
/// unchanged specification keeps its version. A changed one gets the next version. A paused processor stays paused.
#[utoipa::path(
    put,
    path = "/api/v1/processors/{name}",
    tag = "processors",
    operation_id = "deploy_processor",
    request_body = ProcessorSpec<'_>,
    responses(
        (status = 200, description = "The processor was updated or is unchanged", body = Processor),
        (status = 201, description = "The processor was created", body = Processor),
        (status = 409, description = "The deployment conflicts with existing state", body = Document),
        (status = 422, description = "The specification is invalid; see `field`", body = Document),
    )
)]
pub(crate) async fn deploy(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
    body: SmallBody,
) -> Result<(StatusCode, Json<Processor>), Problem> {
    let spec: ProcessorSpec<'_> = body.parse()?;
    let owner: Option<String> = gateway::fields::optional("owner", spec.owner)?;
    let owner = crate::accounts::as_owner(&gateway, context.clone(), owner.as_deref())?;
    let (stored, deployment) = gateway
        .plugins
        .deploy(&owner, &name, spec.read()?, spec.omitted())
        .await?;
    Ok((
        status_of(stored),
        Json(show_processor(&gateway, &context, &name, &deployment)),
    ))
}

pub(super) fn status_of(stored: Stored) -> StatusCode {
    match stored {
        Stored::New => StatusCode::CREATED,
        Stored::Existing => StatusCode::OK,
    }
}

/// List processors
#[utoipa::path(
    get,
    path = "/api/v1/processors",
    tag = "processors",
    operation_id = "list_processors",
    responses((status = 200, description = "All processors", body = Processors))
)]
pub(crate) async fn list(State(gateway): State<Gateway>, Caller(context): Caller) -> Json<Processors> {
    let mut deployed = gateway.plugins.processors();
    deployed.retain(|processor| !processor.deployment.is_sink());
    deployed.retain(|processor| gateway.allows(&context, Rule::Processor(Describe), processor.name.as_str()));
    let shown = deployed
        .iter()
        .map(|deployed| show_processor(&gateway, &context, &deployed.name, &deployed.deployment));
    Json(Processors {
        processors: shown.collect(),
    })
}

/// Describe a processor
#[utoipa::path(
    get,
    path = "/api/v1/processors/{name}",
    tag = "processors",
    operation_id = "describe_processor",
    responses((status = 200, description = "The processor", body = Processor))
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
) -> Result<Json<Processor>, Problem> {
    let deployed = gateway.plugins.find(&name)?;
    Ok(Json(show_processor(&gateway, &context, &name, &deployed.deployment)))
}

/// Delete a processor
///
/// Also deletes its changelog topic unless `keep_state` is set. The output and dead-letter topics are kept. A shadow
/// is deleted with its processor, and always with all its topics.
#[utoipa::path(
    delete,
    path = "/api/v1/processors/{name}",
    tag = "processors",
    operation_id = "delete_processor",
    params(DeleteParameters),
    responses((status = 204, description = "The processor was deleted"))
)]
pub(crate) async fn delete(
    State(gateway): State<Gateway>,
    NamedProcessor(name): NamedProcessor,
    Parameters(how): Parameters<DeleteParameters>,
) -> Result<StatusCode, Problem> {
    gateway.plugins.delete(&name, how.keep_state).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Pause a processor
///
/// State and position are kept.
#[utoipa::path(
    post,
    path = "/api/v1/processors/{name}/pause",
    tag = "processors",
    operation_id = "pause_processor",
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses((status = 200, description = "The processor is paused", body = Processor))
)]
pub(crate) async fn pause(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
    body: SmallBody,
) -> Result<Json<Processor>, Problem> {
    set_paused(&gateway, &context, &name, &body, true).await
}

/// Resume a processor
///
/// Also restarts tasks that have stopped.
#[utoipa::path(
    post,
    path = "/api/v1/processors/{name}/resume",
    tag = "processors",
    operation_id = "resume_processor",
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses((status = 200, description = "The processor was resumed", body = Processor))
)]
pub(crate) async fn resume(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
    body: SmallBody,
) -> Result<Json<Processor>, Problem> {
    set_paused(&gateway, &context, &name, &body, false).await
}

async fn set_paused(
    gateway: &Gateway,
    caller: &CallContext,
    name: &ProcessorName,
    body: &SmallBody,
    paused: bool,
) -> Result<Json<Processor>, Problem> {
    expect_nothing(body)?;
    let deployment = gateway.plugins.set_paused(name, paused).await?;
    Ok(Json(show_processor(gateway, caller, name, &deployment)))
}

pub(super) fn unknown(name: &ProcessorName) -> Problem {
    processors::Error::unknown_processor(name).into()
}
