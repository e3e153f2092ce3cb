//! Looks for a time in a JSON value that differs from the record's timestamp. It suggests that `time=field:NAME` was forgotten.

use serde_json::Value;

use crate::tally::DAY_MS;
use plugin::calendar::{parse_millis, unix_millis};

const VALUE_BYTES_MAX: usize = 256 << 10;
const PATH_BYTES_MAX: usize = 100;
/// Enough for both sides of a join's result.
const ELEMENTS_MAX: usize = 2;
/// A producer may read the clock twice.
const DISTANCE_MS_MIN: u64 = 100;
/// It may also round the field to seconds.
const ROUNDED_DISTANCE_MS_MIN: u64 = 1_500;
/// A number of ten digits is often an id or a phone number. It needs one of these in its name, or must be near the timestamp.
const NAME_PARTS: [&str; 6] = ["time", "date", "epoch", "when", "created", "occurred"];
const NAME_ENDINGS: [&str; 4] = ["at", "ts", "ms", ".t"];
/// These name a time that is not that of an event.
const OTHER_TIMES: [&str; 4] = ["birth", "born", ".dob", "expir"];
const MONTHS: [&str; 12] = [
    "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
];
const DATE_BYTES_MAX: usize = 80;
/// Every time zone differs from UTC by a multiple of this.
const ZONE_STEP_MS: i64 = 15 * 60_000;
const NEAR_MS: u64 = 30 * DAY_MS.unsigned_abs();

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeField {
    pub path: String,
    /// How far it is from the record's timestamp. `None` if its format is unknown.
    pub distance_ms: Option<u64>,
}

impl TimeField {
    /// The nearest time that differs. `None` also if the producer has taken the timestamp from a field. `arrival_ms` is rounded up
    /// to a second.
    #[must_use]
    pub fn find(value: &[u8], timestamp_ms: i64, arrival_ms: Option<i64>) -> Option<Self> {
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
        let is_chosen = found.iter().any(|it| it.distance_ms == Some(0));
        // A field that merely notes when the record was sent leaves room for an event shortly before.
        let is_send_time = arrival_ms.is_some_and(|it| it.abs_diff(timestamp_ms) <= 2 * ROUNDED_DISTANCE_MS_MIN);
        let is_possible = |distance_ms: u64| !is_chosen || (is_send_time && distance_ms < NEAR_MS);
        found.retain(|it| it.distance_ms != Some(0) && is_possible(it.distance_ms.unwrap_or(0)));
        found.into_iter().min_by_key(|it| it.distance_ms.unwrap_or(u64::MAX))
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
        let time_ms = number.or_else(|| parse_millis(text));
        let distance_ms = time_ms.map(|it| it.abs_diff(timestamp_ms));
        let is_rounded = time_ms.is_some_and(|it| it % 1_000 == 0);
        let distance_ms_min = if is_rounded {
            ROUNDED_DISTANCE_MS_MIN
        } else {
            DISTANCE_MS_MIN
        };
        if distance_ms.is_some_and(|it| (1..distance_ms_min).contains(&it)) {
            return None;
        }
        let has_month = || MONTHS.iter().any(|it| text.to_lowercase().contains(it));
        let is_other_date = || shows_other_time(text, timestamp_ms) && (is_named_as_time() || has_month());
        let path = path.strip_prefix('.').filter(|it| !it.is_empty())?;
        (distance_ms.is_some() || is_other_date()).then(|| TimeField {
            path: path.to_owned(),
            distance_ms,
        })
    }
}

/// Whether `text` has a year and a time of day, in any format, whose minutes and seconds do not fit the timestamp in any time zone.
fn shows_other_time(text: &str, timestamp_ms: i64) -> bool {
    let is_year = |digits: &str| digits.len() == 4 && digits.starts_with("20");
    if text.len() > DATE_BYTES_MAX || !text.split(|it: char| !it.is_ascii_digit()).any(is_year) {
        return false;
    }
    let clock = text
        .split(|it: char| !it.is_ascii_digit() && it != ':')
        .find_map(|word| {
            let parts = word
                .split(':')
                .filter(|it| !is_year(it))
                .map(|it| it.parse::<u8>().ok());
            match parts.collect::<Option<Vec<_>>>()?[..] {
                [_, minute] => Some((i64::from(minute) * 60_000, 60_000)),
                [_, minute, second] => Some((i64::from(minute) * 60_000 + i64::from(second) * 1_000, 1_000)),
                _ => None,
            }
        });
    clock.is_some_and(|(shown_ms, precision_ms)| {
        let behind_ms = (timestamp_ms.rem_euclid(ZONE_STEP_MS) - shown_ms).rem_euclid(ZONE_STEP_MS);
        behind_ms.min(ZONE_STEP_MS - behind_ms).unsigned_abs() >= precision_ms + ROUNDED_DISTANCE_MS_MIN
    })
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
            (r#"{"x":"Tue, 14 Nov 2023 22:11:05 +0000"}"#, Some("x")),
            (r#"{"x":"14/Nov/2023:22:11:05 +0000"}"#, Some("x")),
            (r#"{"placed_at":"11/14/2023 9:05 PM"}"#, Some("placed_at")),
            (r#"{"x":"Wed, 15 Nov 2023 03:43:20 +0530"}"#, None),
            (r#"{"ip":"2001:db8::10:30","update":"at 10:30"}"#, None),
            (r#"{"at":1700000000100}"#, Some("at")),
            (r#"{"at":1700000000470}"#, None),
            ("1699999000", None),
            ("not JSON", None),
        ] {
            let found = TimeField::find(value.as_bytes(), 1_700_000_000_500, None);
            assert_eq!(found.as_ref().map(|it| &*it.path), path, "{value}");
        }
    }

    #[test]
    fn a_field_that_equals_the_timestamp_hides_others_unless_it_is_the_time_of_sending() {
        let value = br#"{"sent":1700000000500,"placed":1699999000000,"joined":"1980-01-01"}"#;
        let find = |arrival_ms| TimeField::find(value, 1_700_000_000_500, Some(arrival_ms)).map(|it| it.path);
        assert_eq!(
            [1_700_000_001_000, 1_700_000_900_000].map(find),
            [Some("placed".to_owned()), None]
        );
    }
}
