//! Takes a request to the node that runs its consumer, so that clients can use a load balancer.
//!
//! The entry node has checked `Host` and `Origin`. The receiver checks the caller's rights again, and does not forward the request.
//!
//! The address comes from the cluster's metadata and configuration, never from the request. A broker that forwards a request
//! signs its caller and body. The receiver gives the key only to callers with ClusterAction, and replaces it every minute.

use std::hash::{BuildHasher, RandomState};

use axum::body::Body;
use axum::extract::{FromRequestParts, Path, Request};
use axum::http::header::{ACCEPT, ALLOW, CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER, USER_AGENT};
use axum::http::request::Parts;
use axum::http::{self, HeaderMap, HeaderName, HeaderValue, StatusCode, Uri};
use axum::response::Response;
use bytes::Bytes;
use client::CallContext;
use client::http::percent_encoded;
use model::BrokerId;

use super::parameters::caller_of;
use super::route::Handler;
use crate::bodies::SmallBody;
use crate::consumers::{Api, ConsumerId, FORWARDED_TO, Forwarded, Search};
use crate::gateway::{Gateway, Shared};
use crate::guard::REQUEST_ID;
use crate::idempotency;
use crate::problem::Problem;
use crate::receipt::Receipt;

/// A generated name continues with the id of its node.
const GENERATED_PREFIX: &str = "rest-consumer-";

impl FromRequestParts<Gateway> for ConsumerId {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let Path((group, name)) = Path::<(String, String)>::from_request_parts(parts, gateway).await?;
        let api = if parts.uri.path().starts_with("/api/") {
            Api::Native
        } else {
            Api::RestProxy
        };
        Ok(ConsumerId::new(caller_of(parts), api, &group, &name)?)
    }
}

/// Whether the consumer's node must serve this route.
pub(super) fn names_consumer(path: &str) -> bool {
    path.contains("/consumers/{name}") || path.contains("/instances/{instance}")
}

pub(super) async fn to_owner(gateway: &Gateway, request: Request, handler: Handler) -> Result<Response, Problem> {
    let (mut head, body) = request.into_parts();
    let id = ConsumerId::from_request_parts(&mut head, gateway).await?;
    let serve_here = |head, body| handler(Request::from_parts(head, body), gateway.clone());
    if runs_here(gateway, &id, head.headers.get(FORWARDED_TO).cloned()).await? {
        return Ok(serve_here(head, body).await);
    }
    let body = SmallBody::read(Request::from_parts(head.clone(), body), gateway).await?;
    head.headers.remove(http::header::CONTENT_ENCODING);
    match ask_owner(gateway, &id, &head, body.bytes.clone()).await? {
        Some(response) => Ok(response),
        None => Ok(serve_here(head, body.bytes.into()).await),
    }
}

/// Whether this node runs the consumer. `label` is the request's [`FORWARDED_TO`]. A forwarded request fails unless it does.
pub(super) async fn runs_here(gateway: &Shared, id: &ConsumerId, label: Option<HeaderValue>) -> Result<bool, Problem> {
    let is_here = gateway.consumers.contains(id);
    if let Some(label) = label {
        let own = gateway.node_id.filter(|_| is_here).ok_or_else(misdirected)?;
        if label != gateway.consumers.peers.label(own).await? {
            return Err(misdirected());
        }
    }
    Ok(is_here)
}

/// Whether another node asks for this node's part of an answer. Fails if the request is meant for a different node.
pub async fn is_forwarded(gateway: &Shared, headers: &HeaderMap) -> Result<bool, Problem> {
    let Some(label) = headers.get(FORWARDED_TO) else {
        return Ok(false);
    };

    let own = gateway.node_id.ok_or_else(misdirected)?;
    if *label != gateway.consumers.peers.label(own).await? {
        return Err(misdirected());
    }
    Ok(true)
}

/// Sends a request with its decoded body to the consumer's node. `None` if no other node runs the consumer. After an error,
/// that node may have acted on the request.
pub(super) async fn ask_owner(
    gateway: &Shared,
    id: &ConsumerId,
    head: &Parts,
    body: Bytes,
) -> Result<Option<Response>, Problem> {
    let mut copy = http::Request::new(body);
    *copy.method_mut() = head.method.clone();
    *copy.uri_mut() = head.uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
    *copy.headers_mut() = only(
        &head.headers,
        &[
            ACCEPT,
            CONTENT_TYPE,
            REQUEST_ID,
            USER_AGENT,
            HeaderName::from_static("sec-fetch-mode"),
            HeaderName::from_static(idempotency::HEADER),
        ],
    );
    let Some(answer) = forward(gateway, caller_of(head), id, copy).await? else {
        return Ok(None);
    };
    let mut response = answer.map(Body::from);
    // Only the reads of a REST Proxy instance depend on the client's connection.
    if id.api == Api::Native || !head.uri.path().ends_with("/records") {
        response.extensions_mut().remove::<Receipt>();
    }
    let replayed = HeaderName::from_static(idempotency::REPLAYED_HEADER);
    *response.headers_mut() = only(
        response.headers(),
        &[ALLOW, CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER, replayed],
    );
    Ok(Some(response))
}

/// `None` if no other node runs the consumer.
async fn forward(
    gateway: &Shared,
    caller: &CallContext,
    id: &ConsumerId,
    request: http::Request<Bytes>,
) -> Result<Option<http::Response<Bytes>>, Problem> {
    let peers = &gateway.consumers.peers;
    let mut forwarded = Forwarded::NotThere;
    if let Some(broker) = peers.last_owner(id).or_else(|| named_node(&id.name)) {
        forwarded = peers.forward(caller, broker, request.clone()).await?;
    }
    // A poll skips nothing if it runs twice, and it creates a consumer that replaces the unreachable one.
    let takes_over =
        id.api == Api::Native && request.method() == http::Method::POST && request.uri().path().ends_with("/poll");
    if matches!(forwarded, Forwarded::NotThere) {
        forwarded = match search(gateway, caller, id).await? {
            Search::Found(broker) => peers.forward(caller, broker, request).await?,
            Search::Nowhere => Forwarded::NotThere,
            Search::Incomplete(problem) => Forwarded::Failed(problem),
        };
    }
    match forwarded {
        Forwarded::Answered(response) => Ok(Some(response)),
        Forwarded::Failed(problem) if !takes_over => Err(problem.into()),
        Forwarded::Failed(_) | Forwarded::NotThere => Ok(None),
    }
}

/// Asks the other nodes whether they run the consumer.
pub async fn search(gateway: &Shared, caller: &CallContext, id: &ConsumerId) -> Result<Search, Problem> {
    let target = match id.api {
        Api::Native => path_of(id),
        Api::RestProxy => path_of(id) + "/subscription",
    };
    let probe = http::Request::get(target)
        .body(Bytes::new())
        .expect("the path is short and percent-encoded");
    Ok(gateway.consumers.peers.search(caller, id, &probe).await?)
}

pub fn path_of(id: &ConsumerId) -> String {
    let (group, name) = (percent_encoded(id.group.as_str()), percent_encoded(&id.name));
    match id.api {
        Api::Native => format!("/api/v1/groups/{group}/consumers/{name}"),
        Api::RestProxy => format!("/consumers/{group}/instances/{name}"),
    }
}

/// A unique name that tells other nodes where the consumer runs.
pub fn generated_name(gateway: &Shared) -> String {
    let node = gateway.node_id.map_or(0, BrokerId::get);
    format!("{GENERATED_PREFIX}{node}-{:016x}", RandomState::new().hash_one(node))
}

fn named_node(name: &str) -> Option<BrokerId> {
    let (node, _) = name.strip_prefix(GENERATED_PREFIX)?.split_once('-')?;
    BrokerId::from_wire(node.parse().ok()?)
}

fn only(headers: &HeaderMap, names: &[HeaderName]) -> HeaderMap {
    let kept = headers.iter().filter(|(name, _)| names.contains(name));
    kept.map(|(name, value)| (name.clone(), value.clone())).collect()
}

pub(super) fn misdirected() -> Problem {
    Problem::new(
        StatusCode::MISDIRECTED_REQUEST,
        "misdirected",
        "this node does not run the consumer",
    )
}
