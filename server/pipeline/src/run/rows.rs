//! The keys and rows of tables whose records have a schema or a [format](deployment::stage::RowFormat).
//!
//! A decoded key of one field stands for that field's value, as if a `key` step had computed it: `{"id":7}` is `7`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Buf;
use expression::{Budget, Computed, Payload};
use model::Timestamp;
use schemas::debezium::{self, Event, EventError};
use serde_json::value::RawValue;
use sha2::{Digest as _, Sha256};

/// An event of Debezium, with the key of its row.
#[derive(Debug)]
pub(super) struct Change {
    /// As a `key` step would write it. A TRUNCATE has none.
    pub key: Option<Vec<u8>>,
    /// Whether the key is the JSON of a value that is no string.
    pub is_json_key: bool,
    pub event: Event,
}

/// Where an event stands among the others of its table. A TRUNCATE is in one partition, and must be ordered with the rows of all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventPlace {
    /// A hash of [`Event::table`].
    pub table: u64,
    pub time_ns: i64,
    /// The partition that has the event, and a number that rises in it.
    pub source: u64,
    pub sequence: i64,
}

impl Change {
    /// Takes JSON, so a key or a value that has a registered schema must be decoded.
    pub(super) fn of(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<Self, EventError> {
        let event = debezium::event(value)?;
        if event.change == debezium::Change::Truncation {
            return Ok(Change {
                key: None,
                is_json_key: false,
                event,
            });
        }

        let (key, is_json_key) = event_key(key.ok_or(EventError::NoKey)?)?;
        Ok(Change {
            key: Some(key),
            is_json_key,
            event,
        })
    }
}

pub(super) fn table_hash(event: &Event) -> u64 {
    (&Sha256::digest(&event.table)[..]).get_u64()
}

/// `timestamp` stands in for an event without a time.
pub(super) fn time_ns(event: &Event, timestamp: Timestamp) -> i64 {
    event.time_ns.unwrap_or(timestamp.millis().saturating_mul(1_000_000))
}

impl EventPlace {
    #[must_use]
    pub fn new(event: &Event, timestamp: Timestamp, source: u64, sequence: i64) -> Self {
        EventPlace {
            table: table_hash(event),
            time_ns: time_ns(event, timestamp),
            source,
            sequence,
        }
    }

    /// Whether both events are of one table, and this is the earlier one. In one partition, the connector's clock does not matter.
    #[must_use]
    pub fn precedes(&self, other: &EventPlace) -> bool {
        let is_earlier = if self.source == other.source {
            self.sequence < other.sequence
        } else {
            self.time_ns < other.time_ns
        };
        self.table == other.table && is_earlier
    }
}

/// The last TRUNCATE of each table in the topic of a lookup.
#[derive(Default)]
pub struct Truncations(BTreeMap<u64, EventPlace>);

impl Truncations {
    pub fn note(&mut self, truncation: EventPlace) {
        if !self.has_deleted(&truncation) {
            self.0.insert(truncation.table, truncation);
        }
    }

    #[must_use]
    pub fn has_deleted(&self, row: &EventPlace) -> bool {
        self.0.get(&row.table).is_some_and(|last| row.precedes(last))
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
    let json = sole_field(json).unwrap_or(json);
    if json.trim_ascii_start().starts_with(b"{") {
        return json_identity(json);
    }

    let payload = Payload::new(Some(json));
    let key = Computed::of(&payload).ok()?.into_key(&Budget::for_bytes(json.len()));
    key.ok()?.map(Cow::into_owned)
}

/// The form in which a lookup table compares any key. Equal objects or lists are one key, whatever their spaces, escapes and order of
/// fields. A table writes no key, so it need not keep their bytes.
#[inline]
#[must_use]
pub fn compared_key(key: &[u8]) -> Cow<'_, [u8]> {
    if !matches!(key, [b'{' | b'[', ..]) {
        return Cow::Borrowed(key);
    }
    json_identity(key).map_or(Cow::Borrowed(key), Cow::Owned)
}

/// `None` for text that is no JSON.
fn json_identity(json: &[u8]) -> Option<Vec<u8>> {
    let payload = Payload::new(Some(json));
    let computed = Computed::of(&payload).ok().filter(Computed::is_json_key)?;
    computed.identity(&Budget::for_bytes(json.len())).ok()?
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
