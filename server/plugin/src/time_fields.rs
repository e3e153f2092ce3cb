//! Looks for a time in a JSON value that differs from the record's timestamp. It suggests that `time=field:NAME` was forgotten.

use serde_json::Value;

use crate::calendar::{parse_millis, unix_millis};
use crate::tally::DAY_MS;

const VALUE_BYTES_MAX: usize = 256 << 10;
const PATH_BYTES_MAX: usize = 100;
/// Enough for both sides of a join's result.
const ELEMENTS_MAX: usize = 2;
/// A producer may round the field to seconds, or read the clock twice.
const DISTANCE_MS_MIN: u64 = 1_500;
/// A number of ten digits is often an id or a phone number. It needs one of these in its name, or must be near the timestamp.
const NAME_PARTS: [&str; 6] = ["time", "date", "epoch", "when", "created", "occurred"];
const NAME_ENDINGS: [&str; 4] = ["at", "ts", "ms", ".t"];
/// These name a time that is not that of an event.
const OTHER_TIMES: [&str; 4] = ["birth", "born", ".dob", "expir"];
const NEAR_MS: u64 = 30 * DAY_MS.unsigned_abs();

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeField {
    pub path: String,
    /// How far it is from the record's timestamp.
    pub distance_ms: u64,
}

impl TimeField {
    /// The nearest time that differs. `None` also if the producer has taken the timestamp from a field.
    #[must_use]
    pub fn find(value: &[u8], timestamp_ms: i64) -> Option<Self> {
        if value.len() > VALUE_BYTES_MAX {
            return None;
        }
        let mut waiting = vec![(String::new(), serde_json::from_slice(value).ok()?)];
        let mut found = Vec::new();
        while let Some((path, value)) = waiting.pop() {
            match value {
                _ if path.len() > PATH_BYTES_MAX => {}
                Value::Object(fields) => {
                    waiting.extend(fields.into_iter().map(|(name, it)| (format!("{path}.{name}"), it)))
                }
                Value::Array(elements) => {
                    waiting.extend(
                        (0..ELEMENTS_MAX)
                            .zip(elements)
                            .map(|(index, it)| (format!("{path}.{index}"), it)),
                    );
                }
                Value::String(text) => found.extend(Self::read(&path, &text, timestamp_ms)),
                Value::Number(number) => found.extend(Self::read(&path, &number.to_string(), timestamp_ms)),
                Value::Null | Value::Bool(_) => {}
            }
        }
        let is_chosen = found.iter().any(|it| it.distance_ms == 0);
        found.retain(|it| !is_chosen && it.distance_ms >= DISTANCE_MS_MIN);
        found.into_iter().min_by_key(|it| it.distance_ms)
    }

    /// `path` has a dot before each name.
    fn read(path: &str, text: &str, timestamp_ms: i64) -> Option<Self> {
        let name = path.to_lowercase();
        if OTHER_TIMES.iter().any(|it| name.contains(it)) {
            return None;
        }
        let is_named_as_time =
            || NAME_PARTS.iter().any(|it| name.contains(it)) || NAME_ENDINGS.iter().any(|it| name.ends_with(it));
        let number = unix_millis(text, None).filter(|it| it.abs_diff(timestamp_ms) < NEAR_MS || is_named_as_time());
        Some(TimeField {
            distance_ms: number.or_else(|| parse_millis(text))?.abs_diff(timestamp_ms),
            path: path.strip_prefix('.').filter(|it| !it.is_empty())?.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_that_differs_from_the_timestamp_is_found_however_it_is_written() {
        for (value, path) in [
            (
                r#"{"order":{"placed":"2023-11-14T20:00:00+01:00"},"joined":"1980-01-01"}"#,
                Some("order.placed"),
            ),
            (r#"[{"n":1},{"x":1699999000.25}]"#, Some("1.x")),
            (r#"{"eventTime":"1400000000000"}"#, Some("eventTime")),
            (r#"{"t":1400000000}"#, Some("t")),
            (
                r#"{"ts_ms":1700000000497,"source":{"ts_ms":1699990000000}}"#,
                Some("source.ts_ms"),
            ),
            (r#"{"at":1700000000500,"joined":"1980-01-01"}"#, None),
            (r#"{"at":1700000000,"birthDate":"1990-01-01"}"#, None),
            (
                r#"{"phone":"4155550123","id":1234567890123,"name":"May","took_ms":12}"#,
                None,
            ),
            ("1699999000", None),
            ("not JSON", None),
        ] {
            let found = TimeField::find(value.as_bytes(), 1_700_000_000_500);
            assert_eq!(found.as_ref().map(|it| &*it.path), path, "{value}");
        }
    }
}
