//! Reads keys and times from the fields of JSON values. `order.customer` names a nested field, and `items.0` an element of an array.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::calendar::{parse_millis, unix_millis};

const PATH_DEPTH_MAX: usize = 16;
const UNITS: [&str; 4] = ["s", "ms", "us", "ns"];

/// The fields of a JSON object. Their values are parsed on demand.
#[derive(Default)]
pub struct JsonFields<'a>(BTreeMap<String, &'a RawValue>);

impl<'a> JsonFields<'a> {
    /// # Errors
    /// The reason to reject the row, if the value is not a JSON object.
    pub fn parse(value: &'a [u8]) -> Result<Self, String> {
        serde_json::from_slice(value)
            .map(JsonFields)
            .map_err(|error| match error.is_data() {
                true => "the value is not a JSON object".to_owned(),
                false => format!("the value is not valid JSON: {error}"),
            })
    }

    /// Like [`JsonFields::parse`]. If `path` begins with a number, the value may also be an array, such as a join's result.
    ///
    /// # Errors
    /// See [`JsonFields::parse`].
    pub fn parse_for(value: &'a [u8], path: &str) -> Result<Self, String> {
        Self::parse(value).or_else(|reason| {
            let first = path.split(['.', ':']).next().unwrap_or_default();
            let (index, elements) = (
                first.parse::<usize>().ok(),
                serde_json::from_slice::<Vec<&RawValue>>(value).ok(),
            );
            let (index, elements) = index.zip(elements).ok_or(reason)?;
            Ok(JsonFields(
                elements
                    .get(index)
                    .map(|it| (first.to_owned(), *it))
                    .into_iter()
                    .collect(),
            ))
        })
    }

    /// A top-level field of exactly this name comes before a nested one.
    #[must_use]
    pub fn get(&self, path: &str) -> Option<&'a RawValue> {
        self.0.get(path).copied().or_else(|| {
            let mut names = path.splitn(PATH_DEPTH_MAX, '.');
            let top = *self.0.get(names.next()?)?;
            names.try_fold(top, |json, name| {
                Self::parse_for(json.get().as_bytes(), name).ok()?.0.remove(name)
            })
        })
    }

    /// The text of a string, or the JSON of another value. `None` if the field is missing or null.
    #[must_use]
    pub fn key(&self, path: &str) -> Option<Bytes> {
        match serde_json::from_str(self.get(path)?.get()).ok()? {
            Value::Null => None,
            Value::String(text) => Some(text.into()),
            other => Some(other.to_string().into()),
        }
    }

    /// Milliseconds since 1970. The path may end with a unit, as in `created:s`.
    ///
    /// # Errors
    /// The reason to reject the row, if the field is missing or is not a time.
    pub fn time(&self, path: &str) -> Result<i64, String> {
        let (path, unit) = match split_unit(path) {
            Some((name, unit)) if self.get(path).is_none() => (name, Some(unit)),
            _ => (path, None),
        };
        let json = self
            .get(path)
            .ok_or_else(|| format!("the value has no field {path:?}"))?;
        let millis = match json.get() {
            quoted if quoted.starts_with('"') => serde_json::from_str::<String>(quoted)
                .ok()
                .and_then(|text| unix_millis(&text, unit).or_else(|| parse_millis(&text))),
            number => unix_millis(number, unit).or_else(|| number.parse().ok().filter(|_| unit.is_none())),
        };
        millis.ok_or_else(|| format!("field {path:?} is not an RFC 3339 time or milliseconds since 1970"))
    }
}

/// Splits `created:s` into the path and the unit.
#[must_use]
pub fn split_unit(path: &str) -> Option<(&str, &str)> {
    path.rsplit_once(':').filter(|(_, unit)| UNITS.contains(unit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_top_level_field_comes_before_a_nested_one() {
        let fields = JsonFields::parse(br#"{"a.b":1,"a":{"b":2,"c":{"d":"x"},"e":null}}"#).unwrap();
        let keys = ["a.b", "a.c.d", "a.e", "a.b.c", "a.x", "a."].map(|path| fields.key(path));
        assert_eq!(keys, [Some("1".into()), Some("x".into()), None, None, None, None]);
    }

    #[test]
    fn times_are_read_as_programs_write_them() {
        let json = br#"{"s":1700000000,"a":{"text":"1700000000.5"},"small":5,"odd:s":7,"odd":8,"day":"20260101"}"#;
        let fields = JsonFields::parse(json).unwrap();
        for (path, millis) in [
            ("s", Some(1_700_000_000_000)),
            ("s:ms", Some(1_700_000_000)),
            ("a.text", Some(1_700_000_000_500)),
            ("small", Some(5)),
            ("small:s", Some(5_000)),
            ("odd:s", Some(7)),
            ("small:h", None),
            ("day", None),
        ] {
            assert_eq!(fields.time(path).ok(), millis, "{path}");
        }
    }
}
