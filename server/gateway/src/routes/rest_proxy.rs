//! The v2 and v3 APIs of Confluent's REST Proxy, with the additions of Redpanda's HTTP Proxy.
//!
//! `docs/reference/rest-proxy.md` lists the routes. They are not part of the OpenAPI document.

mod call;
mod jackson;
mod v2;
mod v3;
mod writing;

use super::Route;

pub(super) use v2::root_for;

const V3_PREFIX: &str = "/v3/clusters";
const INSTANCE_PREFIX: &str = "/consumers/{group}/instances/{instance}";

pub(super) fn busy_routes() -> Vec<Route> {
    [
        v2::general_routes(),
        below(INSTANCE_PREFIX, v2::instance_routes()),
        below(V3_PREFIX, v3::produce_routes()),
    ]
    .concat()
}

/// See [`ManagementRoutes::compile_here`](crate::ManagementRoutes::compile_here) for `inline`.
#[inline]
pub(super) fn management_routes() -> Vec<Route> {
    below(V3_PREFIX, v3::management_routes())
}

fn below(prefix: &str, mut routes: Vec<Route>) -> Vec<Route> {
    routes.iter_mut().for_each(|route| route.path.insert_str(0, prefix));
    routes
}

/// The paths at which a route is served. Clients rely on the REST Proxy ignoring a trailing slash, and v3 has two prefixes.
pub(super) fn spellings(path: &str) -> Vec<String> {
    let mut all = vec![path.to_owned()];
    all.extend(path.starts_with(V3_PREFIX).then(|| format!("/kafka{path}")));
    if [V3_PREFIX, "/brokers", "/topics", "/consumers"]
        .iter()
        .any(|it| path.starts_with(it))
    {
        all.extend(Vec::from_iter(all.iter().map(|it| format!("{it}/"))));
    }
    all
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_manual_lists_every_route() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/rest-proxy.md");
        let manual = std::fs::read_to_string(path).unwrap();
        let rows = manual
            .lines()
            .filter_map(|line| line.strip_prefix("| `")?.split('`').next());
        let listed: BTreeSet<_> = rows.filter(|it| it.contains(" /")).map(str::to_owned).collect();
        let routes = [busy_routes(), management_routes()].concat();
        assert_eq!(
            listed,
            routes
                .iter()
                .map(|it| format!("{} {}", it.method.to_uppercase(), it.path))
                .collect()
        );
    }
}
