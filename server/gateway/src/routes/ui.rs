//! Routes that serve the web UI and redirect to it.

use axum::http::{HeaderMap, Uri};
use axum::response::{Redirect, Response};

use crate::problem::{Document, Problem};
use crate::web_ui::{FILES, answer};

/// Relative, so that the redirect keeps the path prefix of a reverse proxy.
pub const UI_LOCATION: &str = "ui/";

/// Redirect to the web UI
#[utoipa::path(
    get,
    path = "/ui",
    tag = "operations",
    operation_id = "ui_without_slash",
    responses((status = 307, description = "The UI is at `/ui/`"))
)]
pub(crate) async fn without_slash() -> Redirect {
    Redirect::temporary(UI_LOCATION)
}

/// Get the web UI
#[utoipa::path(
    get,
    path = "/ui/",
    tag = "operations",
    operation_id = "ui",
    responses(
        (status = 200, description = "The page", body = String, content_type = "text/html"),
        (status = 404, description = "The program was built without the UI", body = Document),
    )
)]
pub(crate) async fn page(headers: HeaderMap) -> Result<Response, Problem> {
    answer(FILES, "", &headers)
}

/// Get a file or page of the web UI
#[utoipa::path(
    get,
    path = "/ui/{path}",
    tag = "operations",
    operation_id = "ui_path",
    params(("path" = String, Path, description = "The path of a file or page")),
    responses(
        (status = 200, description = "The file or page", body = String, content_type = "text/html"),
        (status = 404, description = "The file does not exist, or the program was built without the UI", body = Document),
    )
)]
pub(crate) async fn file(uri: Uri, headers: HeaderMap) -> Result<Response, Problem> {
    // The path stays percent-encoded: for the browser, `%2F` in a group id does not add a level.
    answer(FILES, uri.path().strip_prefix("/ui/").unwrap_or_default(), &headers)
}
