//! Serves the OpenAPI document and the API reference page. The page loads no external resources.

use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::http::{HeaderName, StatusCode};

use super::parameters::Named;
use crate::openapi::DOCUMENT;
use crate::problem::{Document, Problem};

/// Allows only same-origin resources and forbids framing.
const CONTENT_SECURITY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
    img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
const JAVASCRIPT: &str = "text/javascript; charset=utf-8";

type Headers<const COUNT: usize> = [(HeaderName, &'static str); COUNT];

/// Get the OpenAPI document
#[utoipa::path(
    get,
    path = "/openapi.json",
    tag = "operations",
    operation_id = "openapi",
    responses((status = 200, description = "The OpenAPI document", body = serde_json::Value))
)]
pub(crate) async fn document() -> (Headers<2>, &'static str) {
    let headers = [(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, "no-cache")];
    (headers, DOCUMENT)
}

/// Get the API reference page
#[utoipa::path(
    get,
    path = "/docs",
    tag = "operations",
    operation_id = "docs",
    responses((status = 200, description = "The page", body = String, content_type = "text/html"))
)]
pub(crate) async fn page() -> (Headers<3>, &'static str) {
    let headers = [
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (CONTENT_SECURITY_POLICY, CONTENT_SECURITY),
        (CACHE_CONTROL, "no-cache"),
    ];
    (headers, include_str!("../docs/page.html"))
}

/// Get an asset of the API reference page
#[utoipa::path(
    get,
    path = "/docs/{file}",
    tag = "operations",
    operation_id = "docs_file",
    params(("file" = String, Path, description = "The file name, such as `page.js`")),
    responses(
        (status = 200, description = "The file", content((String = "text/javascript"), (String = "text/css"))),
        (status = 404, description = "The file does not exist", body = Document),
    )
)]
pub(crate) async fn asset(Named(file): Named) -> Result<(Headers<2>, &'static str), Problem> {
    let (kind, text) = match file.as_str() {
        "markup.js" => (JAVASCRIPT, include_str!("../docs/markup.js")),
        "page.js" => (JAVASCRIPT, include_str!("../docs/page.js")),
        "request.js" => (JAVASCRIPT, include_str!("../docs/request.js")),
        "response.js" => (JAVASCRIPT, include_str!("../docs/response.js")),
        "schemas.js" => (JAVASCRIPT, include_str!("../docs/schemas.js")),
        "page.css" => ("text/css; charset=utf-8", include_str!("../docs/page.css")),
        _ => return Err(Problem::of_status(StatusCode::NOT_FOUND, String::new())),
    };
    Ok(([(CONTENT_TYPE, kind), (CACHE_CONTROL, "no-cache")], text))
}
