//! Parses request fields individually, so that errors name the field.

use std::collections::BTreeMap;

use deployment::records::{CONFIG_BYTES_MAX, CONFIG_ENTRIES_MAX};
use plugin::ModuleInfo;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::problem::Problem;

/// Returns `None` if the field is absent or null.
pub fn optional<'a, T: Deserialize<'a>>(name: &str, written: Option<&'a RawValue>) -> Result<Option<T>, Problem> {
    let Some(written) = written else { return Ok(None) };
    let read = serde_json::from_str(written.get());
    read.map(Some).map_err(|error| {
        let said = error.to_string();
        // The position is relative to the field, so it would mislead.
        let said = said.split(" at line ").next().unwrap_or_default();
        Problem::field(name, said)
    })
}

pub fn required<'a, T: Deserialize<'a>>(name: &str, written: Option<&'a RawValue>) -> Result<T, Problem> {
    optional(name, written)?.ok_or_else(|| Problem::field(name, "this field is required"))
}

/// Converts a parse error to a problem that names the field.
pub fn parsed<T, E: std::fmt::Display>(name: &str, read: Result<T, E>) -> Result<T, Problem> {
    read.map_err(|error| Problem::field(name, error.to_string()))
}

/// The value of the field `limit`.
pub fn limit(wanted: Option<usize>, default: usize, max: usize) -> Result<usize, Problem> {
    let limit = Some(wanted.unwrap_or(default)).filter(|limit| (1..=max).contains(limit));
    limit.ok_or_else(|| Problem::field("limit", format!("must be between 1 and {max}")))
}

/// Parses a plugin's configuration: a string map with limits on entries and size.
pub fn config(written: Option<&RawValue>) -> Result<BTreeMap<String, String>, Problem> {
    let config: BTreeMap<String, String> = optional("config", written)?.unwrap_or_default();
    if config.len() > CONFIG_ENTRIES_MAX {
        return Err(Problem::field(
            "config",
            format!("has {} entries, the limit is {CONFIG_ENTRIES_MAX}", config.len()),
        ));
    }
    let bytes: usize = config.iter().map(|(name, value)| name.len() + value.len()).sum();
    if bytes > CONFIG_BYTES_MAX {
        return Err(Problem::field(
            "config",
            format!("names and values total {bytes} bytes, the limit is {CONFIG_BYTES_MAX}"),
        ));
    }
    Ok(config)
}

/// The configuration without the parameters that a module marks as secret.
/// If a module is unavailable, any value may be a secret, so none is returned.
pub fn shown_config(
    config: &BTreeMap<String, String>,
    modules: impl IntoIterator<Item = Option<ModuleInfo>>,
) -> BTreeMap<String, String> {
    let mut shown = config.clone();
    for module in modules {
        let Some(module) = module else { return BTreeMap::new() };
        for parameter in module.descriptor.parameters.iter().filter(|parameter| parameter.secret) {
            shown.remove(&parameter.name);
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_value_is_shown_while_the_module_is_unavailable() {
        let config = BTreeMap::from([("token".to_owned(), "hush".to_owned())]);
        assert_eq!(shown_config(&config, [None]), BTreeMap::new());
    }
}
