//! Health and metrics.

use axum::Json;
use axum::extract::State;
use axum::http::HeaderName;
use axum::http::header::CONTENT_TYPE;
use serde::Serialize;
use tokio::task::spawn_blocking;
use utoipa::ToSchema;

use crate::authentication::outdated;
use crate::gateway::Gateway;
use crate::metrics::Metrics;
use crate::problem::{Document, Problem};
use crate::server::{PROMETHEUS_TEXT, check_ready};

/// The health of the node.
#[derive(Serialize, ToSchema)]
pub(crate) struct Health {
    /// `live` or `ready`.
    status: &'static str,
}

/// Check liveness
#[utoipa::path(
    get,
    path = "/health/live",
    tag = "operations",
    operation_id = "health_live",
    responses((status = 200, description = "The process is running", body = Health))
)]
pub(crate) async fn live() -> Json<Health> {
    Json(Health { status: "live" })
}

/// Check readiness
#[utoipa::path(
    get,
    path = "/health/ready",
    tag = "operations",
    operation_id = "health_ready",
    responses(
        (status = 200, description = "The node is ready for requests", body = Health),
        (status = 503, description = "The node is starting or stopping, or serves only super users", body = Document),
    )
)]
pub(crate) async fn ready(State(gateway): State<Gateway>) -> Result<Json<Health>, Problem> {
    check_ready(&gateway.readiness.borrow())?;
    if let Some(lease) = gateway.client.authorizer().lease() {
        lease.check(client::clock::monotonic()).map_err(outdated)?;
    }
    Ok(Json(Health { status: "ready" }))
}

/// Check liveness with OPTIONS
///
/// The same as GET. HAProxy's health checks use OPTIONS by default.
#[utoipa::path(
    options,
    path = "/health/live",
    tag = "operations",
    operation_id = "health_live_options",
    responses((status = 200, description = "The process is running", body = Health))
)]
pub(crate) async fn live_options() -> Json<Health> {
    live().await
}

/// Check readiness with OPTIONS
///
/// The same as GET. HAProxy's health checks use OPTIONS by default.
#[utoipa::path(
    options,
    path = "/health/ready",
    tag = "operations",
    operation_id = "health_ready_options",
    responses(
        (status = 200, description = "The node is ready", body = Health),
        (status = 503, description = "The node is starting or stopping, or serves only super users", body = Document),
    )
)]
pub(crate) async fn ready_options(gateway: State<Gateway>) -> Result<Json<Health>, Problem> {
    ready(gateway).await
}

/// Get metrics in the Prometheus text format
#[utoipa::path(
    get,
    path = "/metrics",
    tag = "operations",
    operation_id = "metrics",
    responses((status = 200, description = "Metrics", body = String, content_type = "text/plain"))
)]
pub(crate) async fn metrics(
    State(gateway): State<Gateway>,
) -> Result<([(HeaderName, &'static str); 1], String), Problem> {
    let page = spawn_blocking(move || Metrics::page(&gateway)).await?;
    Ok(([(CONTENT_TYPE, PROMETHEUS_TEXT)], page))
}
