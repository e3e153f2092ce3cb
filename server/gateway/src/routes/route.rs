//! A row of a route table, and the macros that make rows.

use axum::extract::Request;
use axum::response::Response;
use futures_util::future::BoxFuture;

use super::access::Rule;
use crate::gateway::Gateway;

pub type Handler = fn(Request, Gateway) -> BoxFuture<'static, Response>;

/// One method of a path. A handler cannot be routed without its access rule.
#[derive(Clone)]
pub struct Route {
    /// In lowercase.
    pub method: &'static str,
    pub path: String,
    /// Other paths at which it is served.
    pub aliases: Vec<String>,
    pub rule: Rule,
    pub handler: Handler,
}

/// Makes a `Vec<Route>` from rows.
#[macro_export]
macro_rules! route_rows {
    ($($method:ident $path:literal => $($handler:ident)::+, $rule:expr;)+) => {
        vec![$($crate::routes::Route {
            method: stringify!($method),
            path: $path.to_owned(),
            aliases: Vec::new(),
            rule: $rule,
            handler: |request, gateway| axum::handler::Handler::call($($handler)::+, request, gateway),
        }),+]
    };
}

/// Defines `documented_routes()` and the type `Documentation`, which collects the `utoipa::path` attributes of their handlers.
///
/// An attribute repeats the method and the path of its row. A test fails if the document and the router have different ones.
#[macro_export]
macro_rules! documented_routes {
    ($($method:ident $path:literal => $($handler:ident)::+, $rule:expr;)+) => {
        fn documented_routes() -> Vec<$crate::routes::Route> {
            $crate::route_rows! { $($method $path => $($handler)::+, $rule;)+ }
        }

        #[derive(utoipa::OpenApi)]
        #[openapi(paths($($($handler)::+),+))]
        struct Documentation;
    };
}
