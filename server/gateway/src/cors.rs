//! Lets the pages of listed origins call the API (Fetch standard, "CORS protocol"). No origin is listed by default.

use axum::extract::Request;
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS,
    ACCESS_CONTROL_REQUEST_METHOD, VARY,
};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};

const METHODS: &str = "GET, HEAD, POST, PUT, PATCH, DELETE";
const EXPOSED_HEADERS: &str = "content-disposition, idempotent-replayed, location, retry-after, x-held-back-partitions, \
    x-next-cursor, x-request-id";
const PREFLIGHT_SECONDS: &str = "600";

/// Whether `origin` is one of `listed`. The scheme and the port count, unlike for a node's own pages.
pub(crate) fn is_listed(listed: &[String], origin: &HeaderValue) -> bool {
    listed.iter().any(|entry| {
        let default_port = if entry.starts_with("https:") { ":443" } else { ":80" };
        let entry = entry.trim_end_matches('/').trim_end_matches(default_port);
        entry == "*" || entry.as_bytes().eq_ignore_ascii_case(origin.as_bytes())
    })
}

/// Answers the request if it is a preflight.
pub(crate) fn preflight(request: &Request) -> Option<Response> {
    if request.method() != Method::OPTIONS || !request.headers().contains_key(ACCESS_CONTROL_REQUEST_METHOD) {
        return None;
    }
    let fixed = [
        (ACCESS_CONTROL_ALLOW_METHODS, METHODS),
        (ACCESS_CONTROL_MAX_AGE, PREFLIGHT_SECONDS),
    ];
    let wanted = request.headers().get(ACCESS_CONTROL_REQUEST_HEADERS);
    let wanted = wanted.map(|names| [(ACCESS_CONTROL_ALLOW_HEADERS, names.clone())]);
    Some((StatusCode::NO_CONTENT, fixed, wanted, ()).into_response())
}

/// Adds the headers of a response. `origin` is the request's, if it is listed.
pub(crate) fn add_headers(headers: &mut HeaderMap, origin: Option<HeaderValue>) {
    headers.append(VARY, HeaderValue::from_static("origin"));
    if let Some(origin) = origin {
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED_HEADERS));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_must_match_in_scheme_host_and_port() {
        let listed = [
            "https://App.example:443/".to_owned(),
            "http://localhost:8080".to_owned(),
        ];
        let allows = |origin| is_listed(&listed, &HeaderValue::from_static(origin));
        assert!(allows("https://app.example") && allows("http://localhost:8080"));
        for other in [
            "http://app.example",
            "https://app.example.org",
            "https://app.example:8",
            "http://localhost",
            "null",
        ] {
            assert!(!allows(other), "{other}");
        }
    }
}
