//! Converts keys and values between stored bytes and their readable form (`coding`).

use bytes::Bytes;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::columns::{self, ColumnsError};
use crate::error::Trap;

/// Selects a record's key or value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Key,
    Value,
}

/// A decoded key or value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Datum {
    /// JSON text from a plugin. The caller must validate it.
    Json(String),
    Text(String),
    Raw(Bytes),
}

/// Why a key or a value has no JSON form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DatumError {
    #[error("not JSON")]
    NotJson,
    #[error("neither JSON nor text")]
    Binary,
}

impl Datum {
    /// # Errors
    /// If the bytes are not JSON.
    pub fn from_json(bytes: &[u8]) -> Result<Self, DatumError> {
        let text = std::str::from_utf8(bytes).map_err(|_| DatumError::Binary)?;
        let json = as_json(text).ok_or(DatumError::NotJson)?;
        Ok(Datum::Json(json.to_owned()))
    }

    /// The JSON that a reader gets. Text is a string.
    ///
    /// # Errors
    /// If the serde has returned raw bytes or invalid JSON.
    pub fn into_json(self) -> Result<String, DatumError> {
        match self {
            Datum::Json(text) => as_json(&text).map(str::to_owned).ok_or(DatumError::NotJson),
            Datum::Text(text) => Ok(Value::String(text).to_string()),
            Datum::Raw(_) => Err(DatumError::Binary),
        }
    }
}

/// A decoded key in its typed form (`deployment::typed_keys`). A string loses its quotes, unless it would then read as other JSON:
/// `"42"` and `42` are two keys, and each must be written as it was read.
#[must_use]
pub fn key_of_json(json: String) -> String {
    let text = serde_json::from_str::<String>(&json).ok();
    text.filter(|text| as_json(text).is_none()).unwrap_or(json)
}

/// The reverse of [`key_of_json`].
///
/// # Errors
/// If the key is not UTF-8.
pub fn json_of_key(key: &[u8]) -> Result<String, DatumError> {
    let text = std::str::from_utf8(key).map_err(|_| DatumError::Binary)?;
    Ok(as_json(text).map_or_else(|| Value::from(text).to_string(), str::to_owned))
}

/// The text without surrounding white space, if it is JSON.
#[must_use]
pub fn as_json(text: &str) -> Option<&str> {
    serde_json::from_str::<&RawValue>(text).ok().map(RawValue::get)
}

/// Encodes on produce and decodes on read. Both return one value or error message per item, in order.
pub trait Serde: Send {
    /// # Errors
    /// If the plugin traps or returns an invalid reply.
    fn encode(&mut self, topic: &str, part: Part, items: &[Datum]) -> Result<Vec<Result<Bytes, String>>, Trap>;

    /// # Errors
    /// If the plugin traps or returns an invalid reply.
    fn decode(&mut self, topic: &str, part: Part, items: &[Bytes]) -> Result<Vec<Result<Datum, String>>, Trap>;

    /// The JSON schema of the output of [`Serde::decode`], if there is one.
    ///
    /// # Errors
    /// If the plugin traps or returns an invalid reply.
    fn json_schema(&mut self, topic: &str, part: Part) -> Result<Option<String>, Trap>;
}

/// Checks that there is one result per item.
///
/// # Errors
/// If the counts differ.
pub fn check_items(answers: usize, items: usize) -> Result<(), ColumnsError> {
    columns::check_length("items", answers, items)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_written_as_it_was_read() {
        for (json, key) in [
            ("\"ada\"", "ada"),
            ("\"\"", ""),
            ("42", "42"),
            ("\"42\"", "\"42\""),
            ("[1]", "[1]"),
        ] {
            assert_eq!(key_of_json(json.to_owned()), key);
            assert_eq!(json_of_key(key.as_bytes()).unwrap(), json);
        }
        assert_eq!(json_of_key(&[0xff]), Err(DatumError::Binary));
    }
}
