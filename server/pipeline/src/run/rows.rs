//! The keys and rows of tables whose records have a schema or a [format](deployment::stage::RowFormat).
//!
//! A decoded key of one field stands for that field's value, as if a `key` step had computed it: `{"id":7}` is `7`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use expression::{Budget, Computed, Payload};
use schemas::debezium::{self, EventError, Row};
use serde_json::value::RawValue;

/// What an event of Debezium does to its table.
#[derive(Debug)]
pub struct Change {
    /// As a `key` step would write it.
    pub key: Vec<u8>,
    /// Whether the key is the JSON of a value that is no string.
    pub is_json_key: bool,
    /// `None` deletes the row.
    pub row: Option<Row>,
}

impl Change {
    /// Takes JSON, so a key or a value that has a registered schema must be decoded.
    ///
    /// # Errors
    /// If the record changes no row.
    pub fn of(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<Self, EventError> {
        // A TRUNCATE has no key either, and its own error says more.
        let row = debezium::row(value)?;
        let (key, is_json_key) = event_key(key.ok_or(EventError::NoKey)?)?;
        Ok(Change { key, is_json_key, row })
    }
}

/// The key by which a lookup table has the row of an event. `None` if the event has no valid key.
#[must_use]
pub fn lookup_key_of_event(key: &[u8]) -> Option<Vec<u8>> {
    match debezium::key(key).ok()? {
        Some(json) => lookup_key(json.as_bytes()),
        None => Some(key.to_vec()),
    }
}

/// The form in which a lookup table has a decoded key. The order of its fields makes no difference. `None` for null.
#[must_use]
pub fn lookup_key(json: &[u8]) -> Option<Vec<u8>> {
    let payload = Payload::new(Some(sole_field(json).unwrap_or(json)));
    let computed = Computed::of(&payload).ok()?;
    let budget = Budget::for_bytes(json.len());

    if payload.bytes()?.trim_ascii_start().starts_with(b"{") {
        computed.identity(&budget).ok()?
    } else {
        computed.into_key(&budget).ok()?.map(Cow::into_owned)
    }
}

fn event_key(stored: &[u8]) -> Result<(Vec<u8>, bool), EventError> {
    let Some(json) = debezium::key(stored)? else {
        return Ok((stored.to_vec(), false));
    };
    let json = json.as_bytes();

    let payload = Payload::new(Some(sole_field(json).unwrap_or(json)));
    let computed = Computed::of(&payload).map_err(|_| EventError::NoKey)?;
    let is_json = computed.is_json_key();
    let key = computed.into_key(&Budget::for_bytes(json.len())).ok().flatten();
    Ok((key.ok_or(EventError::NoKey)?.into_owned(), is_json))
}

fn sole_field(json: &[u8]) -> Option<&[u8]> {
    let mut fields: BTreeMap<String, &RawValue> = serde_json::from_slice(json).ok()?;
    let (_, value) = fields.pop_first().filter(|_| fields.is_empty())?;
    Some(value.get().as_bytes())
}
