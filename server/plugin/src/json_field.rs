//! Reads keys and times from the top-level fields of JSON values.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::Value;
use serde_json::value::RawValue;

/// The fields of a JSON object. Their values are parsed on demand.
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

    /// The text of a string, or the JSON of another value. `None` if the field is missing or null.
    #[must_use]
    pub fn key(&self, name: &str) -> Option<Bytes> {
        match serde_json::from_str(self.0.get(name)?.get()).ok()? {
            Value::Null => None,
            Value::String(text) => Some(text.into()),
            other => Some(other.to_string().into()),
        }
    }

    /// Milliseconds since 1970.
    ///
    /// # Errors
    /// The reason to reject the row, if the field is missing or is not a time.
    pub fn time(&self, name: &str) -> Result<i64, String> {
        let json = self
            .0
            .get(name)
            .ok_or_else(|| format!("the value has no field {name:?}"))?;
        let written = || crate::calendar::parse_millis(&serde_json::from_str::<String>(json.get()).ok()?);
        let millis = json.get().parse().ok().or_else(written);
        millis.ok_or_else(|| format!("field {name:?} is not an RFC 3339 time or milliseconds since 1970"))
    }
}
