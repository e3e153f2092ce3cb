//! Routes to deploy, list, describe, pause, resume and delete processors.
//!
//! Each deployment is a record, and nodes start and stop tasks to match. Deploying is idempotent, so a request whose
//! response was lost can be retried.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use client::CallContext;
use deployment::faults::Allowance;
use deployment::operation::{EmitSpec, JoinSpec, Kind, RekeySpec, TableSpec};
use deployment::pipeline::PipelineName;
use deployment::records::Guarantee;
use deployment::{Deployment, ProcessorName};
use processors::{Shadow, Stored};
use security::Operation::Describe;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::parameters::{Caller, NamedProcessor, Parameters};
use super::processor_operation::{ProcessorJoin, ProcessorRekey, ProcessorTable, ProcessorWindow};
use super::processor_spec::{Emit, ProcessorAllowance, ProcessorGuarantee, ProcessorSpec};
use super::processor_status::{ProcessorState, future_rows, last_rejection};
use crate::bodies::SmallBody;
use crate::fields::shown_config;
use crate::gateway::Gateway;
use crate::problem::{Document, Problem};
use crate::routes::Rule;

/// A deployed processor. Every kind has `module`, `window` and `emit`, so that one client can read them all. Unless it is
/// an aggregation, `window.type` is `none` and `emit` is `update`.
#[derive(Serialize, ToSchema)]
pub(crate) struct Processor {
    name: String,
    /// The deployment version. It starts at 1 and increases with each changed deployment.
    #[schema(minimum = 1)]
    version: u64,
    state: ProcessorState,
    /// Records rejected because their event time was more than `max_future_ms` ahead of their arrival.
    future_rows: u64,
    /// The latest rejection reason of one task, or null if there was none. A `rejecting` task takes precedence.
    #[schema(required)]
    last_rejection: Option<String>,
    kind: ProcessorKind,
    /// The SHA-256 of its module. Empty if it has none.
    module: String,
    input: String,
    from: String,
    output: String,
    /// The outputs 1, 2 and so on.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    extra_outputs: Vec<String>,
    /// The topic for records that are too late to have any effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    late_topic: Option<String>,
    #[schema(value_type = super::processor_spec::ProcessorInputFormat)]
    input_format: plugin::schemas::InputFormat,
    /// Whether the serdes and partitioners of its topics apply. If it is absent, they do not.
    #[serde(skip_serializing_if = "Option::is_none")]
    topic_plugins: Option<bool>,
    /// The subject whose schema encodes the results.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    output_subject: Option<String>,
    /// The id of that schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    output_schema_id: Option<i32>,
    window: ProcessorWindow,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ProcessorJoin>, nullable = false)]
    join: Option<JoinSpec>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ProcessorTable>, nullable = false)]
    table: Option<TableSpec>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ProcessorRekey>, nullable = false)]
    rekey: Option<RekeySpec>,
    #[schema(value_type = Emit)]
    emit: EmitSpec,
    /// The origin of the event time: `record`, `field:NAME`, `append` or `processing`.
    time: String,
    /// After this long without a record, a task's stream time advances with the clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    idle_after_ms: Option<u64>,
    /// The stores that hold the processor's state.
    stores: Vec<String>,
    /// The time between two updates of a window, if `emit` is `interval`.
    #[serde(skip_serializing_if = "Option::is_none")]
    emit_interval_ms: Option<u64>,
    #[schema(value_type = ProcessorGuarantee)]
    guarantee: Guarantee,
    /// The longest time until a task commits its state and position.
    commit_interval_ms: u64,
    /// A task commits earlier if this many bytes of its state have changed.
    commit_bytes: u64,
    /// The memory of each task for its state.
    cache_bytes: u64,
    /// The CPU time of one call into the module, if the deployment sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    call_time_ms: Option<u64>,
    /// The memory of the module in each task, if the deployment sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    memory_bytes: Option<u64>,
    /// How far a record's event time may be ahead of its arrival; null for no limit.
    #[schema(required)]
    max_future_ms: Option<i64>,
    /// What is intended, and therefore neither refused nor a fault.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<ProcessorAllowance>)]
    allow: Vec<Allowance>,
    /// The configuration, without secret parameters.
    config: BTreeMap<String, String>,
    /// The principal whose rights its tasks have. Absent if it was deployed without a login or ACLs.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    owner: Option<String>,
    /// The topic for records that are rejected or that crash the plugin.
    dead_letter_topic: String,
    /// The topic that stores the processor's state.
    changelog_topic: String,
    /// What a rollback returns to. Absent if none is possible.
    #[serde(skip_serializing_if = "Option::is_none")]
    previous: Option<PreviousProcessor>,
    /// The processor whose shadow this one is.
    #[serde(skip_serializing_if = "Option::is_none")]
    shadow_of: Option<String>,
    /// The pipeline that it belongs to. It then changes only with that pipeline.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pipeline: Option<String>,
}

/// The module and configuration of the version that a rollback returns to.
#[derive(Serialize, ToSchema)]
pub(crate) struct PreviousProcessor {
    version: u64,
    #[schema(required)]
    module: Option<String>,
    /// The configuration, without secret parameters.
    config: BTreeMap<String, String>,
}

/// What a processor does. A `join`, `table` or `rekey` has the field of that name.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ProcessorKind {
    Transform,
    Aggregate,
    Join,
    Table,
    Rekey,
}

/// All processors, sorted by name.
#[derive(Serialize, ToSchema)]
pub(crate) struct Processors {
    processors: Vec<Processor>,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct DeleteParameters {
    /// Keep the changelog topic.
    #[serde(default)]
    keep_state: bool,
}

/// An empty JSON object.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Nothing {}

impl Processor {
    pub(super) fn show(gateway: &Gateway, caller: &CallContext, name: &ProcessorName, deployment: &Deployment) -> Self {
        let module = deployment.module.map(|digest| gateway.plugins.module(&digest));
        let operation = deployment.operation.clone();
        let tasks = gateway.plugins.status(name).map_or_else(Vec::new, |mut status| {
            gateway.hide_reasons(caller, &mut status);
            status.tasks
        });
        Processor {
            name: name.to_string(),
            version: deployment.version,
            state: ProcessorState::of(deployment, &tasks),
            future_rows: future_rows(&tasks),
            last_rejection: last_rejection(&tasks),
            kind: match operation.kind() {
                Kind::Transform => ProcessorKind::Transform,
                Kind::Aggregate => ProcessorKind::Aggregate,
                Kind::Join => ProcessorKind::Join,
                Kind::Table => ProcessorKind::Table,
                Kind::Rekey => ProcessorKind::Rekey,
            },
            stores: deployment.stores(module.iter().flatten().next().map(|module| &module.descriptor)),
            module: deployment.module.map(|digest| digest.to_string()).unwrap_or_default(),
            input: deployment.input.to_string(),
            from: deployment.from.to_string(),
            output: deployment.output.to_string(),
            extra_outputs: deployment.extra_outputs.iter().map(ToString::to_string).collect(),
            late_topic: deployment.late_topic.as_ref().map(ToString::to_string),
            input_format: deployment.input_format,
            topic_plugins: deployment.topic_plugins,
            output_subject: deployment.output_schema.as_ref().map(|it| it.subject.clone()),
            output_schema_id: deployment.output_schema.as_ref().map(|it| it.id),
            window: ProcessorWindow::show(operation.window),
            join: operation.join,
            table: operation.table,
            rekey: operation.rekey,
            emit: operation.emit.unwrap_or(EmitSpec::Update),
            emit_interval_ms: operation.emit_interval_ms,
            time: operation.time.to_string(),
            idle_after_ms: operation.idle_after_ms,
            guarantee: deployment.guarantee,
            commit_interval_ms: deployment.state.commit_interval_ms,
            commit_bytes: deployment.state.commit_bytes,
            cache_bytes: deployment.state.cache_bytes,
            call_time_ms: deployment.limits.call_time_ms,
            memory_bytes: deployment.limits.memory_bytes,
            max_future_ms: deployment.max_future_ms,
            allow: deployment.allow.clone(),
            config: without_pipeline_secrets(gateway, deployment, shown_config(&deployment.config, module)),
            owner: deployment.owner.as_ref().map(|it| it.principal()),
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
#[schema_attributes::operation(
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
    let owner: Option<String> = crate::fields::optional("owner", spec.owner)?;
    let owner = super::accounts::as_owner(&gateway, context.clone(), owner.as_deref())?;
    let (stored, deployment) = gateway
        .plugins
        .deploy(&owner, &name, spec.read()?, spec.omitted())
        .await?;
    Ok((
        status_of(stored),
        Json(Processor::show(&gateway, &context, &name, &deployment)),
    ))
}

pub(super) fn status_of(stored: Stored) -> StatusCode {
    match stored {
        Stored::New => StatusCode::CREATED,
        Stored::Existing => StatusCode::OK,
    }
}

/// List processors
#[schema_attributes::operation(
    tag = "processors",
    operation_id = "list_processors",
    responses((status = 200, description = "All processors", body = Processors))
)]
pub(crate) async fn list(State(gateway): State<Gateway>, Caller(context): Caller) -> Json<Processors> {
    let mut deployed = gateway.plugins.processors();
    deployed.retain(|it| gateway.allows(&context, Rule::Processor(Describe), it.name.as_str()));
    let shown = deployed
        .iter()
        .map(|deployed| Processor::show(&gateway, &context, &deployed.name, &deployed.deployment));
    Json(Processors {
        processors: shown.collect(),
    })
}

/// Describe a processor
#[schema_attributes::operation(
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
    Ok(Json(Processor::show(&gateway, &context, &name, &deployed.deployment)))
}

/// Delete a processor
///
/// Also deletes its changelog topic unless `keep_state` is set. The output and dead-letter topics are kept. A shadow
/// is deleted with its processor, and always with all its topics.
#[schema_attributes::operation(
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
#[schema_attributes::operation(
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
#[schema_attributes::operation(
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
    Ok(Json(Processor::show(gateway, caller, name, &deployment)))
}

/// Accepts an empty body or `{}`.
pub(super) fn expect_nothing(body: &SmallBody) -> Result<(), Problem> {
    if !body.bytes.is_empty() {
        body.parse::<Nothing>()?;
    }
    Ok(())
}

pub(super) fn unknown(name: &ProcessorName) -> Problem {
    processors::Error::unknown_processor(name).into()
}
