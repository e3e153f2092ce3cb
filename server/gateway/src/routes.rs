//! The router, and the routes for records and for the node itself. `management-api` and `confluent-api` have the other routes.
//!
//! A route is a row in a table: `method "path" => handler, rule;`. The router, the access checks and the OpenAPI document are all
//! built from the tables.

pub mod access;
pub mod consume;
mod consumers;
mod docs;
pub(crate) mod endpoint;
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
mod route;
mod search;
pub mod stream;
mod table;
pub mod time_field;
mod timeline;
mod truncate;
pub mod ui;
pub mod webhook;

use std::collections::BTreeMap;

use axum::Router;

use crate::gateway::Gateway;
use crate::metrics::NO_ROUTE;

pub use access::Rule;
use endpoint::Endpoint;
pub use route::{Handler, Route};
pub use table::{openapi, routes};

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
