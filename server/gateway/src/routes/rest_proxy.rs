//! The v2 and v3 APIs of Confluent's REST Proxy, with the additions of Redpanda's HTTP Proxy.
//!
//! `docs/rest-proxy.md` lists the routes. They are not part of the OpenAPI document.

mod base_url;
mod call;
mod jackson;
mod v2;
mod v3;
mod writing;

use axum::{Router, middleware};

use super::forwarding;
use crate::gateway::Gateway;
use crate::guard;

pub(super) use v2::root_for;
pub(super) use v3::management_routes;

pub(super) type Routes = Vec<(&'static str, axum::routing::MethodRouter<Gateway>)>;

const V3_PREFIXES: [&str; 2] = ["/v3/clusters", "/kafka/v3/clusters"];
const INSTANCE_PREFIX: &str = "/consumers/{group}/instances/{instance}";

pub(super) fn router(gateway: &Gateway, mut v3_routes: Routes) -> Router<Gateway> {
    let to_owner = middleware::from_fn_with_state(gateway.clone(), forwarding::to_owner);
    let instances = v2::instance_routes()
        .into_iter()
        .map(|(path, methods)| (path, methods.route_layer(to_owner.clone())));
    let mut tables = vec![("", v2::routes()), (INSTANCE_PREFIX, instances.collect())];
    v3_routes.extend(v3::produce_routes());
    tables.extend(V3_PREFIXES.map(|prefix| (prefix, v3_routes.clone())));
    let mut router = Router::new();
    for (prefix, routes) in tables {
        for (path, methods) in routes {
            let methods = methods.route_layer(middleware::from_fn(guard::require_content_type));
            if path != "/" {
                // Clients rely on the REST Proxy ignoring a trailing slash.
                router = router.route(&format!("{prefix}{path}/"), methods.clone());
            }
            router = router.route(&format!("{prefix}{path}"), methods);
        }
    }
    router
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_manual_lists_every_path() {
        let manual = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/rest-proxy.md")).unwrap();
        let rows = manual
            .lines()
            .filter_map(|line| line.strip_prefix("| `")?.split('`').next()?.split_once(" /"));
        let listed: BTreeSet<_> = rows.map(|(_, path)| format!("/{path}")).collect();
        let tables = [
            ("", v2::routes()),
            (INSTANCE_PREFIX, v2::instance_routes()),
            (V3_PREFIXES[0], [management_routes(), v3::produce_routes()].concat()),
        ];
        let routed = tables
            .iter()
            .flat_map(|(prefix, routes)| routes.iter().map(move |(path, _)| format!("{prefix}{path}")));
        assert_eq!(listed, routed.collect());
    }
}
