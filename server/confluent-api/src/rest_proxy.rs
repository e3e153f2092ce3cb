//! The v2 and v3 APIs of Confluent's REST Proxy, with the additions of Redpanda's HTTP Proxy.
//!
//! `docs/reference/rest-proxy.md` lists the routes. They are not part of the OpenAPI document.

mod call;
mod jackson;
mod v2;
mod v3;
mod writing;

use gateway::routes::Route;

pub(super) use v2::root_for;

const V3_PREFIX: &str = "/v3/clusters";
const INSTANCE_PREFIX: &str = "/consumers/{group}/instances/{instance}";

pub(super) fn routes() -> Vec<Route> {
    let mut routes = [
        v2::general_routes(),
        below(INSTANCE_PREFIX, v2::instance_routes()),
        below(V3_PREFIX, v3::routes()),
    ]
    .concat();
    for route in &mut routes {
        route.aliases = aliases(&route.path);
    }
    routes
}

fn below(prefix: &str, mut routes: Vec<Route>) -> Vec<Route> {
    routes.iter_mut().for_each(|route| route.path.insert_str(0, prefix));
    routes
}

/// Clients rely on the REST Proxy ignoring a trailing slash, and v3 has two prefixes.
fn aliases(path: &str) -> Vec<String> {
    if path.starts_with(V3_PREFIX) {
        vec![format!("{path}/"), format!("/kafka{path}"), format!("/kafka{path}/")]
    } else if path == "/" {
        Vec::new()
    } else {
        vec![format!("{path}/")]
    }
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
        let routes = routes();
        assert_eq!(
            listed,
            routes
                .iter()
                .map(|it| format!("{} {}", it.method.to_uppercase(), it.path))
                .collect()
        );
    }
}
