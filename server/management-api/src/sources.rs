//! Routes to apply, list and delete sources, and to redrive their dead letters. `gateway` has the route for their webhooks.

use std::time::Duration;

use api::pipeline_plans::{InvalidPipeline, PlannedTopic};
use api::sources::{SourceFailure, SourceFault, SourcePlan, SourceRedriven, SourceRequests, SourceStatus, Sources};
use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, Request, StatusCode};
use bytes::Bytes;
use client::CallContext;
use deployment::ProcessorName;
use deployment::source::HOOKS_PATH;
use gateway::Gateway;
use gateway::bodies::{SmallBody, expect_nothing};
use gateway::consumers::Forwarded;
use gateway::problem::{Document, Problem};
use gateway::routes::forwarding::is_forwarded;
use gateway::routes::parameters::{Caller, Named, Parameters};
use gateway::routes::{Rule, webhook};
use processors::PlanAction;
use processors::sources::{DeployedSource, Outcome};
use security::Operation::Describe;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::pipelines::PipelineBody;
use crate::pipelines::plan::show_action;
use crate::sinks::name_of;

const NODE_WAIT_MAX: Duration = Duration::from_secs(2);

#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
#[expect(dead_code, reason = "it only documents the path")]
struct SourcePath {
    /// The source's name.
    name: String,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct ApplyParameters {
    /// Return the plan, and change nothing.
    #[serde(default)]
    #[param(required = false)]
    dry_run: bool,
    /// The user as whom the source writes, such as `User:ada`. Only a super user may name another than the caller.
    owner: Option<String>,
}

fn source_name(Named(name): Named) -> Result<ProcessorName, Problem> {
    name_of("a source", "invalid_source_name", name)
}

pub(crate) fn show_plan(plan: processors::SourcePlan) -> SourcePlan {
    let topics = plan.create_topics.iter().map(|topic| PlannedTopic {
        name: topic.name.to_string(),
        partitions: topic.partitions.unwrap_or(1),
        internal: false,
    });

    SourcePlan {
        create_topics: topics.collect(),
        name: plan.name.to_string(),
        version: plan.source.version,
        action: show_action(plan.action).into(),
        path: format!("{HOOKS_PATH}{}", plan.name),
        changes: plan.changes,
    }
}

/// Apply a source
///
/// The body is one source, with `webhook` at its top level. Every node takes its webhooks once this request has succeeded.
#[utoipa::path(
    put,
    path = "/api/v1/sources/{name}",
    tag = "sources",
    operation_id = "apply_source",
    params(SourcePath, ApplyParameters),
    request_body(content((String = "application/yaml"), (serde_json::Value = "application/json"))),
    responses(
        (status = 200, description = "What was done or, with `dry_run`, would be done", body = SourcePlan),
        (status = 201, description = "The source was created", body = SourcePlan),
        (status = 409, description = "The name is in use", body = Document),
        (status = 422, description = "The source is invalid", body = InvalidPipeline, content_type = "application/problem+json"),
    )
)]
pub(crate) async fn apply(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    named: Named,
    Parameters(how): Parameters<ApplyParameters>,
    sent: PipelineBody,
) -> Result<(StatusCode, Json<SourcePlan>), Problem> {
    let name = source_name(named)?;
    let context = crate::accounts::as_owner(&gateway, context, how.owner.as_deref())?;
    let text = sent.body.bytes.clone();
    if how.dry_run {
        let plan = gateway.plugins.plan_source(&context, name, text).await?;
        return Ok((StatusCode::OK, Json(show_plan(plan))));
    }

    let plan = gateway.plugins.apply_source(context, name, text).await?;
    let status = if plan.action == PlanAction::Create {
        StatusCode::CREATED
    } else {
        StatusCode::OK
    };
    Ok((status, Json(show_plan(plan))))
}

/// Delete a source
///
/// Its topic and its dead letters are kept.
#[utoipa::path(
    delete,
    path = "/api/v1/sources/{name}",
    tag = "sources",
    operation_id = "delete_source",
    params(SourcePath),
    responses((status = 204, description = "The source was deleted"))
)]
pub(crate) async fn delete(State(gateway): State<Gateway>, named: Named) -> Result<StatusCode, Problem> {
    gateway.plugins.delete_source(&source_name(named)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Redrive a source's dead letters
///
/// Writes up to 10,000 of them to the source's topic, the oldest first, with its current `key`. One that fails again becomes a new dead
/// letter, so stop after as many as the first response has counted. A request that fails can have written some, which the next repeats.
#[utoipa::path(
    post,
    path = "/api/v1/sources/{name}/redrive",
    tag = "sources",
    operation_id = "redrive_source",
    params(SourcePath),
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses((status = 200, description = "What was sent and what is left", body = SourceRedriven))
)]
pub(crate) async fn redrive(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    named: Named,
    body: SmallBody,
) -> Result<Json<SourceRedriven>, Problem> {
    let name = source_name(named)?;
    expect_nothing(&body)?;
    webhook::redrive(gateway, context, name).await.map(Json)
}

/// List sources with their status
#[utoipa::path(
    get,
    path = "/api/v1/sources",
    tag = "sources",
    operation_id = "list_sources",
    responses((status = 200, description = "All sources", body = Sources))
)]
pub(crate) async fn list(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    headers: HeaderMap,
) -> Result<Json<Sources>, Problem> {
    let mut sources = Vec::new();
    for deployed in gateway.plugins.sources() {
        if gateway.allows(&context, Rule::Processor(Describe), deployed.name.as_str()) {
            sources.push(on_this_node(&gateway, &deployed).await);
        }
    }

    if !sources.is_empty() && !is_forwarded(&gateway, &headers).await? {
        add_other_nodes(&gateway, &context, &mut sources).await?;
    }
    Ok(Json(Sources { sources }))
}

/// Get a source's status
#[utoipa::path(
    get,
    path = "/api/v1/sources/{name}/status",
    tag = "sources",
    operation_id = "source_status",
    params(SourcePath),
    responses((status = 200, description = "The current status", body = SourceStatus))
)]
pub(crate) async fn status(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    named: Named,
) -> Result<Json<SourceStatus>, Problem> {
    let deployed = gateway.plugins.find_source(&source_name(named)?)?;
    let mut status = on_this_node(&gateway, &deployed).await;
    add_other_nodes(&gateway, &context, std::slice::from_mut(&mut status)).await?;
    Ok(Json(status))
}

async fn on_this_node(gateway: &Gateway, deployed: &DeployedSource) -> SourceStatus {
    let DeployedSource { name, source, .. } = deployed;
    let counts = deployed.counts();
    let fault = gateway
        .plugins
        .source_obstacle(deployed)
        .await
        .map(|detail| SourceFault {
            node: gateway.node_id.map_or(-1, |id| id.get()),
            detail,
        });

    SourceStatus {
        name: name.to_string(),
        version: source.version,
        path: format!("{HOOKS_PATH}{name}"),
        connection: source.connection.clone(),
        verify: source.verify.name().to_owned(),
        key: source.key.clone(),
        to: source.to.to_string(),
        dead_letter_topic: name.dead_letter_topic().to_string(),
        owner: source.owner.as_ref().map(|owner| owner.principal()),
        requests: SourceRequests {
            stored: counts.of(Outcome::Stored),
            rejected: counts.of(Outcome::Rejected),
            unverified: counts.of(Outcome::Unverified),
            too_large: counts.of(Outcome::TooLarge),
            failed: counts.of(Outcome::Failed),
        },
        last_stored_ms: counts.last_stored.map(|time| time.millis()),
        last_failure: counts.last_failure.map(|(time, reason)| SourceFailure {
            time_ms: time.millis(),
            reason,
        }),
        faults: Vec::from_iter(fault),
        missing_nodes: Vec::new(),
    }
}

/// `statuses` are sorted by name.
async fn add_other_nodes(
    gateway: &Gateway,
    context: &CallContext,
    statuses: &mut [SourceStatus],
) -> Result<(), Problem> {
    let request = |_| {
        Request::get("/api/v1/sources")
            .body(Bytes::new())
            .expect("the path is valid")
    };
    for (node, answer) in gateway.consumers.peers.ask_all(context, request, NODE_WAIT_MAX).await? {
        if let Forwarded::Answered(response) = answer
            && response.status() == StatusCode::OK
            && let Ok(Sources { sources }) = serde_json::from_slice(response.body())
        {
            for other in sources {
                if let Ok(index) = statuses.binary_search_by(|status| status.name.cmp(&other.name)) {
                    add(&mut statuses[index], other);
                }
            }
        } else {
            statuses
                .iter_mut()
                .for_each(|status| status.missing_nodes.push(node.get()));
        }
    }

    for status in statuses {
        status.faults.sort_by_key(|fault| fault.node);
        status.missing_nodes.sort_unstable();
    }
    Ok(())
}

fn add(sum: &mut SourceStatus, other: SourceStatus) {
    let requests = &mut sum.requests;
    for (total, count) in [
        (&mut requests.stored, other.requests.stored),
        (&mut requests.rejected, other.requests.rejected),
        (&mut requests.unverified, other.requests.unverified),
        (&mut requests.too_large, other.requests.too_large),
        (&mut requests.failed, other.requests.failed),
    ] {
        *total = total.saturating_add(count);
    }

    let failures = sum.last_failure.take().into_iter().chain(other.last_failure);
    sum.last_failure = failures.max_by_key(|failure| failure.time_ms);
    sum.last_stored_ms = sum.last_stored_ms.max(other.last_stored_ms);
    sum.faults.extend(other.faults);
}
