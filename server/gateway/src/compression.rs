//! Compresses the large responses of reads with gzip.
//!
//! Routes must be listed here. The size of a compressed response can reveal a secret in it (BREACH), so those for logins,
//! tokens and the settings of plugins are not.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::task::{Context, Poll};

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::ACCEPT_ENCODING;
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use tower_http::compression::predicate::{NotForContentType, Predicate, SizeAbove};
use tower_http::compression::{Compression, CompressionLevel};
use tower_service::Service;

use crate::accepted::accepts;

/// A smaller response fits in one packet.
const SIZE_BYTES_MIN: u64 = 1200;
const ROUTE_PREFIXES: [&str; 12] = [
    "/api/v1/cluster/",
    "/api/v1/groups",
    "/api/v1/processors/{name}/rejections",
    "/api/v1/processors/{name}/state",
    "/api/v1/queues",
    "/api/v1/stats/",
    "/api/v1/topics",
    "/api/v1/transactions",
    "/consumers/",
    "/metrics",
    "/openapi.json",
    "/schemas",
];
/// These have one of the prefixes, but show the settings of plugins.
const EXCEPTED_ROUTES: [&str; 3] = [
    "/api/v1/stats/processors",
    "/api/v1/topics/{topic}/plugins",
    "/api/v1/topics/{topic}/plugins/test",
];

pub(crate) fn suits(route: &str) -> bool {
    ROUTE_PREFIXES.iter().any(|prefix| route.starts_with(prefix)) && !EXCEPTED_ROUTES.contains(&route)
}

pub(crate) fn accepts_gzip(headers: &HeaderMap) -> bool {
    accepts(headers, ACCEPT_ENCODING, "gzip")
}

/// Leaves small responses as they are, and event streams, whose events must not wait in a buffer.
pub(crate) async fn gzip(response: Response) -> Response {
    let mut compression = Compression::new(Finished)
        .quality(CompressionLevel::Fastest)
        .compress_when(SizeAbove::new(SIZE_BYTES_MIN).and(NotForContentType::SSE));

    let mut request = Request::new(response);
    request
        .headers_mut()
        .insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip"));

    let Ok(compressed) = compression.call(request).await;
    compressed.map(Body::new)
}

/// Hands a finished response to tower-http. As a layer of the router, compression would add work to every write.
struct Finished;

impl Service<Request<Response>> for Finished {
    type Response = Response;
    type Error = Infallible;
    type Future = Ready<Result<Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Response>) -> Self::Future {
        ready(Ok(request.into_body()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_with_secrets_are_not_compressed() {
        for route in [
            "login",
            "whoami",
            "tokens",
            "pipelines/{name}",
            "processors/{name}",
            "topics/{topic}/plugins",
            "topics/{topic}/plugins/test",
        ] {
            assert!(!suits(&format!("/api/v1/{route}")), "{route}");
        }
    }
}
