//! Refuses a request that asks for a dry run in a way that its route would ignore.
//!
//! Routes without parameters ignore the query, and clients may rely on that. `DELETE …?dry_run=true` must not delete.

use axum::extract::{MatchedPath, Request};

use crate::openapi::query_parameters;
use crate::problem::Problem;

pub(crate) fn check(request: &Request) -> Result<(), Problem> {
    let query = request.uri().query().filter(|_| !request.method().is_safe());
    let Some((query, route)) = query.zip(request.extensions().get::<MatchedPath>()) else {
        return Ok(());
    };
    let is_documented = |name: &str| query_parameters(route.as_str(), request.method()).contains(&name);
    let mut pairs = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    match pairs.find(|(name, value)| means_dry_run(name) && *value != "false" && !is_documented(name)) {
        Some((name, _)) => Err(Problem::invalid(format!(
            "this route has no query parameter `{name}`, so nothing was changed; see /docs for its parameters and body"
        ))),
        None => Ok(()),
    }
}

fn means_dry_run(name: &str) -> bool {
    let letters = || {
        name.bytes()
            .filter(u8::is_ascii_alphabetic)
            .map(|it| it.to_ascii_lowercase())
    };
    ["dryrun", "validateonly", "preview"]
        .iter()
        .any(|word| letters().eq(word.bytes()))
}
