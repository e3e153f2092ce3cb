//! Reads the fields of a registry's documents. They stay JSON, because other registries add fields that a copy must keep.

use model::rfc3339::utc;
use serde_json::Value;

use crate::output::one_line;

/// A string field of an object.
pub(super) fn text<'a>(value: &'a Value, name: &str) -> &'a str {
    value[name].as_str().unwrap_or("-")
}

/// A field of any type as a table cell.
pub(super) fn cell(value: &Value, name: &str) -> String {
    match &value[name] {
        Value::Null => "-".to_owned(),
        Value::String(text) => one_line(text),
        other => other.to_string(),
    }
}

/// A field with milliseconds since 1970 as a table cell.
pub(super) fn time(value: &Value, name: &str) -> String {
    value[name].as_i64().map_or_else(|| cell(value, name), utc)
}
