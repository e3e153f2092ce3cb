//! The committed OpenAPI document. `cargo xtask openapi` generates it from the routes.

use std::sync::LazyLock;

use axum::http::Method;
use serde_json::Value;

pub const DOCUMENT: &str = include_str!("../../../openapi/millstream.json");

/// The path, method and name of each query parameter.
static QUERY_PARAMETERS: LazyLock<Vec<[String; 3]>> = LazyLock::new(|| {
    let document: Value = serde_json::from_str(DOCUMENT).expect("a test compares the document with the routes");
    let mut found = Vec::new();
    for (path, item) in document["paths"].as_object().into_iter().flatten() {
        for (method, operation) in item.as_object().into_iter().flatten() {
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            let names = parameters
                .filter(|it| it["in"] == "query")
                .filter_map(|it| it["name"].as_str());
            found.extend(names.map(|name| [path.clone(), method.clone(), name.to_owned()]));
        }
    }
    found
});

/// The names of the query parameters that a route takes.
pub(crate) fn query_parameters(route: &str, method: &Method) -> Vec<&'static str> {
    let wanted = if method == Method::HEAD { "get" } else { method.as_str() };
    let all = QUERY_PARAMETERS.iter();
    let own = all.filter(|[path, method, _]| path == route && method.eq_ignore_ascii_case(wanted));
    own.map(|[.., name]| name.as_str()).collect()
}
