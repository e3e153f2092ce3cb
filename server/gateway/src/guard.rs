//! Runs around every handler.
//!
//! Any web page can make a browser send requests to a local port. The guard therefore checks `Host` (against DNS
//! rebinding) and `Origin`, and requires modifying requests to use a content type that triggers a CORS preflight. Only `ingest`
//! takes any type, from senders that are not web pages. A webhook has a signature in place of these checks and of a login.

use std::fmt::Write;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use axum::body::{Body, to_bytes};
use axum::extract::{MatchedPath, Request};
use axum::http::header::{
    ACCEPT, ALLOW, CONTENT_TYPE, HOST, HeaderName, ORIGIN, RETRY_AFTER, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use client::CallContext;
use security::ForwardingKeys;
use tokio::time::timeout;

use crate::accepted::accepts;
use crate::authentication::cookies::CSRF;
use crate::authentication::forwarded::{self, CALLER};
use crate::authentication::{LOGIN_PATH, unauthenticated};
use crate::bodies::{NDJSON, unsupported};
use crate::connection::ConnectionEnds;
use crate::gateway::Shared;
use crate::idempotency;
use crate::problem::{PROBLEM_JSON, Problem};
use crate::rest_proxy_errors::{REGISTRY_JSON, V2_JSON, Version};
use crate::routes::endpoint::Endpoint;
use crate::{compression, cors};

pub(crate) const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const CROSS_ORIGIN_RESOURCE_POLICY: HeaderName = HeaderName::from_static("cross-origin-resource-policy");
/// Content types that need no preflight ("CORS-safelisted" in the Fetch standard).
const SIMPLE_CONTENT_TYPES: [&str; 3] = ["application/x-www-form-urlencoded", "multipart/form-data", "text/plain"];
const INGEST_ROUTE: &str = "/api/v1/topics/{topic}/ingest";
const WEBHOOK_ROUTE: &str = "/hooks/{name}";
const RECORDS_ROUTES: [&str; 7] = [
    "/api/v1/queues/{group}/receive",
    "/api/v1/groups/{group}/consumers/{name}/poll",
    "/api/v1/topics/{topic}/records",
    "/api/v1/topics/{topic}/search",
    "/api/v1/topics/{topic}/export",
    "/api/v1/topics/{topic}/latest",
    "/api/v1/topics/{topic}/partitions/{partition}/records/{offset}",
];
/// The longest `X-Request-Id` that is taken from a client or proxy.
const REQUEST_ID_BYTES_MAX: usize = 128;
/// Bytes per header for the colon, space and line ending.
const HEADER_OVERHEAD_BYTES: usize = 4;

/// What follows from a route's path. It is worked out once, not for each request.
pub(crate) struct RouteTraits {
    path: String,
    needs_plugins: bool,
    may_be_forwarded: bool,
    /// The method that reads, if its responses may be compressed.
    compressed_method: Option<Method>,
}

impl RouteTraits {
    pub(crate) fn of(path: &str) -> Self {
        RouteTraits {
            path: path.to_owned(),
            needs_plugins: needs_plugins(path),
            may_be_forwarded: path.contains("/consumers/"),
            compressed_method: compression::suits(path).then(|| if is_poll(path) { Method::POST } else { Method::GET }),
        }
    }
}

/// Assigns a request id, checks the request and converts every error to a problem document.
pub(crate) async fn finish(endpoint: Arc<Endpoint>, mut request: Request) -> Response {
    let (start, gateway, route) = (Instant::now(), &*endpoint.gateway, &endpoint.route.path);
    endpoint.metrics.count_request_bytes(request.body_mut());
    let id = given_request_id(request.headers()).unwrap_or_else(next_request_id);
    let origins = &gateway.allowed_hosts.cors_origins;
    let origin = request
        .headers()
        .get(ORIGIN)
        .filter(|it| cors::is_listed(origins, it))
        .cloned();
    let logged = gateway.access_log.then(|| ConnectionEnds::of(request.extensions()));
    let logged = logged.map(|ends| (ends.caller.address, request.uri().clone()));
    let unsent = ConnectionEnds::of(request.extensions()).unsent.clone();
    let method = request.method().clone();
    let rest_proxy = Version::of(&method, request.uri().path());
    let registry_type = (rest_proxy == Some(Version::Registry)).then(|| registry_type(request.headers()));
    let has_records = has_records(route, &method, rest_proxy);
    let preflight = origin.as_ref().and_then(|_| cors::preflight(&request));
    let is_from_page = route.starts_with(LOGIN_PATH) || request.headers().contains_key(CSRF);
    let compresses =
        endpoint.route.compressed_method.as_ref() == Some(&method) && compression::accepts_gzip(request.headers());
    let mut checked = check(&request, route, gateway);
    if checked.is_ok()
        && preflight.is_none()
        && route != WEBHOOK_ROUTE
        && (!gateway.authenticator.is_off() || request.headers().contains_key(CALLER))
    {
        let (mut head, mut body) = request.into_parts();
        checked = Box::pin(log_in(gateway, &mut head, &mut body)).await;
        request = Request::from_parts(head, body);
    }
    let checked = match checked {
        Ok(()) if preflight.is_some() => Ok(()),
        Ok(()) if gateway.plugins.is_only_broker() && gateway.plugins.is_caught_up() => Ok(()),
        Ok(()) if has_records || endpoint.route.needs_plugins => Box::pin(gateway.plugins.catch_up(has_records))
            .await
            .map_err(Problem::from),
        checked => checked,
    };
    // A consumer's request keeps its id if it is forwarded.
    if endpoint.route.may_be_forwarded
        && let Ok(id) = HeaderValue::from_str(&id)
    {
        request.headers_mut().insert(REQUEST_ID, id);
    }
    let response = match checked {
        Ok(()) => match preflight {
            Some(response) => response,
            None => endpoint.answer(request).await,
        },
        Err(problem) => problem.into_response(),
    };
    let mut response = unsent.charge(as_problem(response, &id, rest_proxy));
    if compresses {
        response = Box::pin(compression::gzip(response)).await;
    }
    add_challenge(&mut response, is_from_page || route == WEBHOOK_ROUTE);
    let headers = response.headers_mut();
    if let Some(wanted) = registry_type
        && headers.get(CONTENT_TYPE).is_some_and(|given| given == REGISTRY_JSON)
    {
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(wanted));
    }
    headers.insert(X_CONTENT_TYPE_OPTIONS, const { HeaderValue::from_static("nosniff") });
    headers.insert(
        CROSS_ORIGIN_RESOURCE_POLICY,
        const { HeaderValue::from_static("same-origin") },
    );
    if let Ok(id) = HeaderValue::from_str(&id) {
        headers.insert(REQUEST_ID, id);
    }
    if !origins.is_empty() {
        cors::add_headers(headers, origin);
    }
    let status = response.status().as_u16();
    if let Some((client, target)) = logged {
        // The query is left out because it can hold keys and searched text.
        let (path, took_ms) = (target.path(), start.elapsed().as_millis());
        tracing::info!(target: "access", request_id = id, %client, %method, path, status, took_ms);
    }
    tracing::debug!(%method, route, status, request_id = id, took_ms = start.elapsed().as_millis(), "answered");
    endpoint.metrics.answered(method.as_str(), status, start.elapsed());
    endpoint.metrics.count_response_bytes(response.body_mut());
    response
}

/// The registry's documents have three media types. Some clients parse only the one that they have asked for.
fn registry_type(headers: &HeaderMap) -> &'static str {
    let kinds = [REGISTRY_JSON, "application/vnd.schemaregistry+json", "application/json"];
    kinds
        .into_iter()
        .find(|kind| accepts(headers, ACCEPT, kind))
        .unwrap_or(REGISTRY_JSON)
}

async fn log_in(gateway: &Shared, head: &mut Parts, body: &mut Body) -> Result<(), Problem> {
    let caller = if head.headers.contains_key(CALLER) {
        let detail = "the signature of the forwarded request is not valid; workers need the same password, and clocks that agree";
        let caller = Box::pin(forwarded_caller(gateway, head, body)).await;
        caller.ok_or_else(|| unauthenticated(detail))?
    } else {
        let (caller, proof) = gateway
            .authenticator
            .identify(head, ConnectionEnds::of(&head.extensions))
            .await?;
        proof.map(|proof| head.extensions.insert(proof));
        caller
    };
    let ends = head.extensions.get_mut::<ConnectionEnds>();
    ends.expect("the server adds it to each request").caller = caller;
    Ok(())
}

/// Reads the body only after its length has proved to be signed, and puts it back.
async fn forwarded_caller(gateway: &Shared, head: &Parts, body: &mut Body) -> Option<CallContext> {
    let keys = match gateway.client.local_id() {
        Some(id) => vec![gateway.client.forwarding_keys(id).await.ok()??],
        None => gateway.consumers.peers.worker_keys(gateway.node_id?)?.into(),
    };
    let mut accepted = keys.iter().flat_map(ForwardingKeys::accepted);
    let claim = accepted.find_map(|key| forwarded::verify(key, head))?;
    let reading = to_bytes(std::mem::take(body), claim.body_bytes);
    let bytes = timeout(gateway.limits.body_wait_max, reading).await.ok()?.ok()?;
    *body = bytes.clone().into();
    claim.caller(&bytes)
}

/// Many clients send their password only after a Basic challenge. A browser would put its own prompt in front of the login page.
pub(crate) fn add_challenge(response: &mut Response, is_from_page: bool) {
    if response.status() == StatusCode::UNAUTHORIZED {
        let challenge = HeaderValue::from_static(match is_from_page {
            true => "Bearer realm=\"Millstream\"",
            false => "Basic realm=\"Millstream\", charset=\"UTF-8\"",
        });
        response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
    }
}

/// Whether the request or the response has records, which pass through their topic's plugins.
pub(crate) fn has_records(route: &str, method: &Method, rest_proxy: Option<Version>) -> bool {
    match rest_proxy {
        Some(Version::Registry) => false,
        Some(_) => route.contains("/records") || (method == Method::POST && route.starts_with("/topics/")),
        None => [INGEST_ROUTE, WEBHOOK_ROUTE].contains(&route) || RECORDS_ROUTES.contains(&route),
    }
}

/// Whether a POST to this route reads records.
pub(crate) fn is_poll(route: &str) -> bool {
    route.ends_with("/poll") || route.ends_with("/receive")
}

/// Whether the response depends on deployments.
fn needs_plugins(route: &str) -> bool {
    [
        "/api/v1/modules",
        "/api/v1/pipeline-plan",
        "/api/v1/pipeline-preview",
        "/api/v1/pipelines",
        "/api/v1/processors",
        "/api/v1/sinks",
        "/api/v1/sources",
        "/api/v1/stats/processors",
        "/api/v1/topics/{topic}/usage",
        "/api/v1/topics/{topic}/plugins",
    ]
    .iter()
    .any(|prefix| route.starts_with(prefix))
}

/// Converts every 4xx and 5xx response to a problem document, including those from the framework. A stream keeps its reports.
fn as_problem(mut response: Response, id: &str, rest_proxy: Option<Version>) -> Response {
    let status = response.status();
    if !status.is_client_error() && !status.is_server_error() {
        return response;
    }
    let is_document = response
        .headers()
        .get(CONTENT_TYPE)
        .is_some_and(|kind| kind == PROBLEM_JSON || kind == V2_JSON || kind == NDJSON);
    if is_document {
        return response;
    }
    let problem = response.extensions_mut().remove::<Problem>();
    let problem = problem.unwrap_or_else(|| Problem::of_status(status, String::new()));
    if status.is_server_error() {
        tracing::warn!(
            request_id = id,
            status = status.as_u16(),
            detail = problem.detail(),
            "HTTP request failed"
        );
    }
    let mut document = match rest_proxy {
        Some(version) => version.response(&problem),
        None => problem.with_request_id(id).document(),
    };
    for name in [ALLOW, RETRY_AFTER] {
        if let Some(value) = response.headers().get(&name) {
            document.headers_mut().insert(name, value.clone());
        }
    }
    document
}

fn check(request: &Request, route: &str, gateway: &Shared) -> Result<(), Problem> {
    check_header_size(request, gateway.limits.header_bytes_max)?;
    // Load balancers probe with any `Host` or none. The health routes expose no data and change nothing.
    if route.starts_with("/health/") || route == WEBHOOK_ROUTE {
        return Ok(());
    }
    let local_port = Some(ConnectionEnds::of(request.extensions()).local.port());
    gateway.allowed_hosts.check(
        &the_host(request.headers(), request.uri())?,
        request.headers(),
        local_port,
    )?;
    crate::dry_run::check(request)
}

fn check_header_size(request: &Request, limit: usize) -> Result<(), Problem> {
    let fields = request.headers().iter();
    let fields = fields.map(|(name, value)| name.as_str().len() + value.len() + HEADER_OVERHEAD_BYTES);
    let target = request.uri().path_and_query().map_or(0, |target| target.as_str().len());
    if fields.sum::<usize>() + target <= limit {
        return Ok(());
    }
    Err(Problem::new(
        StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
        "header_too_large",
        format!("the request target and headers exceed the limit of {limit} bytes"),
    ))
}

/// The host that the request names.
pub(crate) fn the_host(headers: &HeaderMap, target: &Uri) -> Result<Authority, Problem> {
    let mut named = headers.get_all(HOST).iter();
    let malformed = || Problem::invalid("the request must have exactly one `host` header, as `name` or `name:port`");
    let (Some(host), None) = (named.next(), named.next()) else {
        return Err(malformed());
    };
    let host: Authority = host
        .to_str()
        .ok()
        .and_then(|host| host.parse().ok())
        .ok_or_else(malformed)?;
    if host.as_str().contains('@') {
        return Err(malformed());
    }
    // A target in absolute form names the host, too (RFC 9112, 3.2.2).
    match target.authority() {
        Some(authority) if *authority != host => Err(malformed()),
        _ => Ok(host),
    }
}

/// Requires modifying requests to have a content type that is not CORS-safelisted.
pub(crate) fn require_content_type(request: &Request, gateway: &Shared) -> Result<(), Problem> {
    let is_change = matches!(*request.method(), Method::POST | Method::PUT | Method::PATCH);
    if !is_change || has_own_content_type(request.headers()) {
        return Ok(());
    }
    let route = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    let usual = match route {
        Some("/api/v1/pipelines/{name}" | "/api/v1/sinks/{name}" | "/api/v1/sources/{name}") => "application/yaml",
        Some(INGEST_ROUTE) if !may_be_from_foreign_page(request.headers(), gateway) => return Ok(()),
        Some("/api/v1/topics/{topic}/records") => {
            return Err(unsupported(
                "missing or unsupported content type; set a header such as `content-type: application/json`, or use the route `ingest`",
            ));
        }
        _ => "application/json",
    };
    Err(unsupported(format!(
        "missing or unsupported content type; set a header such as `content-type: {usual}`"
    )))
}

/// Whether a page that may not write could have sent this request without a preflight. The check of `Origin` lets such a page pass
/// if it looks like a reverse proxy.
fn may_be_from_foreign_page(headers: &HeaderMap, gateway: &Shared) -> bool {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let has_token = text("authorization").is_some_and(|login| login.starts_with("Bearer "));
    if has_token || headers.contains_key(CSRF) || headers.contains_key(idempotency::HEADER) {
        return false;
    }

    // Without a preflight, a browser would add the password or the certificate of its user for a listed page.
    let origins = &gateway.allowed_hosts.cors_origins;
    if gateway.authenticator.is_off()
        && headers
            .get(ORIGIN)
            .is_some_and(|origin| cors::is_listed(origins, origin))
    {
        return false;
    }

    match text("sec-fetch-site") {
        Some(site) => site != "same-origin",
        None => headers.contains_key(ORIGIN),
    }
}

pub fn has_own_content_type(headers: &HeaderMap) -> bool {
    let said = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let essence = said.unwrap_or_default().split(';').next().unwrap_or_default().trim();
    let is_simple = SIMPLE_CONTENT_TYPES
        .iter()
        .any(|simple| simple.eq_ignore_ascii_case(essence));
    !essence.is_empty() && !is_simple
}

/// The id that a client or proxy has assigned, if it is safe to log.
fn given_request_id(headers: &HeaderMap) -> Option<String> {
    let id = headers.get(REQUEST_ID)?.to_str().ok()?;
    let is_plain = id.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_.:".contains(&it));
    (is_plain && (1..=REQUEST_ID_BYTES_MAX).contains(&id.len())).then(|| id.to_owned())
}

/// Unique within this process and almost certainly across restarts.
pub(crate) fn next_request_id() -> String {
    static START: OnceLock<String> = OnceLock::new();
    static COUNT: AtomicU64 = AtomicU64::new(1);
    let start = START.get_or_init(|| {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        format!("{:08x}-", since.as_secs() & 0xffff_ffff)
    });
    let mut id = String::with_capacity(start.len() + 2 * size_of::<u64>());
    id.push_str(start);
    write!(id, "{:06x}", COUNT.fetch_add(1, Ordering::Relaxed)).expect("a string takes any text");
    id
}
