//! Applies quotas to HTTP requests, under the client id `http`. The bytes of a body count as produced or fetched.
//!
//! A caller that is over a quota gets 429, and its request does nothing. A stream that is already open slows down.

use axum::body::{Body, HttpBody};
use axum::extract::{MatchedPath, Request};
use axum::http::header::RETRY_AFTER;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use client::{CallContext, HTTP_CLIENT_ID};
use futures_util::TryStreamExt;
use network::quotas::{Budget, Quotas, timed};
use security::quotas::QuotaKind;
use tokio::time::sleep;

use super::endpoint::Next;
use crate::connection::ConnectionEnds;
use crate::guard::{has_records, is_poll};
use crate::problem::Problem;
use crate::rest_proxy_errors::Version;

pub(super) async fn run_within(quotas: &Quotas, mut request: Request, next: Next<'_>) -> Response {
    let caller = &ConnectionEnds::of(request.extensions()).caller.clone();
    let budget = |kind| quotas.budget(kind, &caller.principal.name, HTTP_CLIENT_ID);
    let (kind, time) = (kind_of(&request), budget(QuotaKind::RequestTime));
    let bytes = kind.and_then(budget);
    if let Some(refusal) = bytes.iter().chain(&time).find_map(|it| refusal(caller, it)) {
        return refusal;
    }
    let (produced, fetched) = match kind {
        Some(QuotaKind::ProducedBytes) => (bytes, None),
        _ => (None, bytes),
    };
    if let Some(budget) = produced {
        // A stream waits between its records, because a record has a time limit.
        request.extensions_mut().insert(budget.clone());
        request = request.map(|body| charged(body, budget));
    }
    let (response, busy) = timed(next.run(request)).await;
    if let Some(budget) = time {
        budget.charge_time(busy);
    }
    match (fetched, response.body().size_hint().exact()) {
        (None, _) => response,
        (Some(budget), None) => response.map(|body| slowed(body, budget)),
        (Some(budget), Some(size)) => {
            budget.charge(usize::try_from(size).unwrap_or(usize::MAX));
            response
        }
    }
}

fn kind_of(request: &Request) -> Option<QuotaKind> {
    let (method, route) = (request.method(), request.extensions().get::<MatchedPath>()?.as_str());
    let has_records = has_records(route, method, Version::of(method, request.uri().path()));
    match *method {
        Method::POST if route == "/api/v1/transactions" => Some(QuotaKind::ProducedBytes),
        Method::POST if has_records && !is_poll(route) => Some(QuotaKind::ProducedBytes),
        Method::GET | Method::POST if has_records => Some(QuotaKind::FetchedBytes),
        _ => None,
    }
}

pub(super) fn refusal(caller: &CallContext, budget: &Budget) -> Option<Response> {
    let seconds = Some(budget.delay()).filter(|it| !it.is_zero())?.as_secs() + 1;
    let (key, rate) = (budget.quota.kind().key(), budget.quota.rate());
    let detail = format!(
        "{} is over the quota {key}={rate}; retry in {seconds} s",
        caller.principal
    );
    let problem = Problem::new(StatusCode::TOO_MANY_REQUESTS, "throttling_quota_exceeded", detail);
    Some(([(RETRY_AFTER, seconds.to_string())], problem.retryable()).into_response())
}

fn charged(body: Body, budget: Budget) -> Body {
    Body::from_stream(body.into_data_stream().inspect_ok(move |piece| {
        budget.charge(piece.len());
    }))
}

/// Each piece waits until the quota covers it.
fn slowed(body: Body, budget: Budget) -> Body {
    Body::from_stream(body.into_data_stream().and_then(move |piece| {
        let delay = budget.charge(piece.len());
        async move {
            if !delay.is_zero() {
                sleep(delay).await;
            }
            Ok(piece)
        }
    }))
}
