//! What a node answers without a broker: while it starts, and always if it is only a controller.

use std::sync::Arc;

use axum::Json;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use security::{Authorizer, Operation, Resource};
use serde_json::json;
use tokio::sync::watch;

use crate::authentication::{Authenticator, Logins};
use crate::connection::ConnectionEnds;
use crate::gateway::{Build, Figures, Limits, Readiness};
use crate::guard::{add_challenge, next_request_id, the_host};
use crate::hosts::AllowedHosts;
use crate::metrics::Metrics;
use crate::problem::Problem;

pub(crate) const PROMETHEUS_TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// What a server needs before it has a broker.
pub struct ProbeParts {
    /// Whether the node will serve the whole API.
    pub is_broker: bool,
    pub build: Build,
    pub readiness: watch::Receiver<Readiness>,
    pub figures: Figures,
    pub limits: Limits,
    pub allowed_hosts: AllowedHosts,
    pub authorizer: Authorizer,
    pub logins: Logins,
}

pub(super) struct Probes {
    pub(super) parts: ProbeParts,
    pub(super) authenticator: Arc<Authenticator>,
    metrics: Metrics,
}

impl Probes {
    pub(super) fn new(parts: ProbeParts) -> Self {
        Probes {
            metrics: Metrics::new(&parts.build),
            authenticator: Arc::new(Authenticator::new(parts.logins.clone())),
            parts,
        }
    }

    /// Returns `None` for a request that only the whole API serves.
    pub(super) async fn answer(&self, request: &Parts, ends: &ConnectionEnds) -> Option<Response> {
        let health = |status: &str| Json(json!({ "status": status })).into_response();
        let is_read = matches!(request.method, Method::GET | Method::HEAD | Method::OPTIONS);
        let answer = match request.uri.path() {
            "/health/live" if is_read => Ok(health("live")),
            "/health/ready" if is_read => self.check_ready().map(|()| health("ready")),
            path => match self.check_host(request, ends.local.port()) {
                Ok(()) if is_read && path == "/metrics" => self.metrics_page(request, ends).await,
                Ok(()) if self.parts.is_broker => return None,
                Ok(()) => {
                    let detail = "this node is only a controller: it serves /health/live, /health/ready and /metrics";
                    Err(Problem::of_status(StatusCode::NOT_FOUND, detail.to_owned()))
                }
                Err(problem) => Err(problem),
            },
        };
        Some(answer.unwrap_or_else(document))
    }

    /// The response to a request for the whole API while the broker starts.
    pub(super) fn unavailable(&self) -> Response {
        document(
            self.check_ready()
                .err()
                .unwrap_or_else(|| not_ready("starting".to_owned())),
        )
    }

    fn check_ready(&self) -> Result<(), Problem> {
        check_ready(&self.parts.readiness.borrow())
    }

    async fn metrics_page(&self, request: &Parts, ends: &ConnectionEnds) -> Result<Response, Problem> {
        let (caller, _) = self.authenticator.identify(request, ends).await?;
        let allowed = self
            .parts
            .authorizer
            .check(&caller, Operation::Describe, Resource::Cluster);
        allowed.map_err(client::Error::from)?;
        Ok((
            [(CONTENT_TYPE, PROMETHEUS_TEXT)],
            self.metrics.text_with(&self.parts.figures),
        )
            .into_response())
    }

    fn check_host(&self, request: &Parts, local_port: u16) -> Result<(), Problem> {
        let hosts = &self.parts.allowed_hosts;
        hosts.check(
            &the_host(&request.headers, &request.uri)?,
            &request.headers,
            Some(local_port),
        )
    }
}

pub(crate) fn check_ready(readiness: &Readiness) -> Result<(), Problem> {
    match readiness {
        Readiness::Ready => Ok(()),
        Readiness::Starting(awaited) => Err(not_ready(format!("starting: {awaited}"))),
        Readiness::Disconnected(cause) => Err(not_ready(cause.clone())),
        Readiness::Stopping => Err(not_ready("stopping".to_owned())),
    }
}

fn not_ready(detail: String) -> Problem {
    Problem::unavailable("not_ready", detail)
}

fn document(problem: Problem) -> Response {
    let mut response = problem.with_request_id(&next_request_id()).document();
    add_challenge(&mut response, false);
    response
}
