//! The root path, which browsers share with the clients of both APIs.

use axum::http::HeaderMap;
use axum::response::{IntoResponse, Redirect, Response};
use gateway::routes::ui::UI_LOCATION;

use crate::{registry, rest_proxy};

/// Redirect to the web UI
///
/// A request that accepts a type of the REST Proxy or the schema registry, such as `application/vnd.kafka.v2+json`, gets 200 with `{}` instead.
#[utoipa::path(
    get,
    path = "/",
    tag = "operations",
    operation_id = "root",
    responses((status = 307, description = "The UI is at `/ui/`"))
)]
pub(crate) async fn root(headers: HeaderMap) -> Response {
    let of_api = rest_proxy::root_for(&headers).or_else(|| registry::root_for(&headers));
    of_api.unwrap_or_else(|| Redirect::temporary(UI_LOCATION).into_response())
}
