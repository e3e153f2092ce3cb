//! The router, and the routes for records and for the node itself. `management-api` and `confluent-api` have the other routes.
//!
//! A route is a row in a table: `method "path" => handler, rule;`. The router, the access checks and the OpenAPI document are all
//! built from the tables.

pub mod access;
pub mod consume;
mod consumers;
mod docs;
mod endpoint;
mod export;
pub mod forwarding;
mod latest;
mod operations;
pub mod outgoing;
pub mod parameters;
pub mod positions;
mod produce;
mod queues;
mod quotas;
mod record;
mod search;
pub mod stream;
mod table;
pub mod time_field;
mod timeline;
mod truncate;
pub mod ui;

use std::collections::BTreeMap;

use axum::Router;

use crate::gateway::Gateway;
use crate::metrics::NO_ROUTE;

pub use access::Rule;
pub(crate) use endpoint::Endpoint;
pub use endpoint::Handler;
pub use table::{openapi, routes};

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

pub(crate) fn router(gateway: &Gateway, routes: &[Route]) -> Router {
    let mut by_path = BTreeMap::<_, Vec<_>>::new();
    for route in routes {
        for path in route.aliases.iter().chain([&route.path]) {
            by_path.entry(path).or_default().push(route);
        }
    }

    let mut router = Router::new().fallback_service(Endpoint::service(gateway, NO_ROUTE, &[]));
    for (path, routes) in by_path {
        router = router.route(path, Endpoint::service(gateway, path, &routes));
    }
    // This builds each service once, instead of for every request.
    router.with_state(())
}
