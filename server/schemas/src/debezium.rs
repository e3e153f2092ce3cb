//! Turns the change events of Debezium into the rows of a table.
//!
//! ```text
//! key    {"id":7}                                          ──►   {"id":7}
//! value  {"before":null,"after":{"id":7,"n":1},"op":"c"}   ──►   {"id":7,"n":1}
//! value  {"before":{"id":7},"after":null,"op":"d"}         ──►   a deletion
//! ```
//! Each can be the `payload` beside a `schema`, by which its decimals and times are converted. Avro is first decoded by
//! [`Schema::decode_connect`](crate::Schema::decode_connect). A changed primary key needs no rule, because Debezium sends a
//! deletion and an insertion for it.

pub(crate) mod columns;

use crate::tree::{Members, Tree};
use crate::value::ValueError;
use columns::{convert, is_unavailable};

/// What a record says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub change: Change,
    /// The connector, the database, the schema and the table. A topic can have the events of several tables.
    pub table: String,
    /// When the connector has made the event. It orders the events of different partitions more finely than their timestamps do.
    pub time_ns: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The new row of the record's key.
    Row(Row),
    Deletion,
    /// All earlier rows of the table are deleted. The record has no key.
    Truncation,
}

/// A row as JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub json: String,
    /// It has a placeholder for a column that has not changed, and must go through [`complete`].
    pub is_incomplete: bool,
}

impl Row {
    /// The JSON after [`complete`], if it needs that.
    #[must_use]
    pub fn completed(self, previous: Option<&[u8]>) -> Vec<u8> {
        if self.is_incomplete {
            complete(self.json.as_bytes(), previous)
        } else {
            self.json.into_bytes()
        }
    }
}

/// Why a record changes no row.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EventError {
    #[error("the event is a message, not the change of a row")]
    Message,
    #[error("the event has an unknown `op`; expected r, c, u or d")]
    UnknownOperation,
    #[error(
        "the value is no change event of Debezium, because it has no `op`; remove any transform that unwraps the events"
    )]
    NoEvent,
    #[error("the value is no change event of Debezium, because it is neither JSON nor has a registered schema")]
    NotJson,
    #[error("`after` of the event is no object, so it has no row")]
    NoRow,
    #[error("the event has no key; give its table a primary key, or set the connector's `message.key.columns`")]
    NoKey,
    #[error("the event does not fit its schema: {0}")]
    Misfit(ValueError),
}

/// Reads the value of a record.
///
/// # Errors
/// If it is not the change of a table.
pub fn event(value: Option<&[u8]>) -> Result<Event, EventError> {
    let whole = value.map_or(Some(Tree::Null), parse).ok_or(EventError::NotJson)?;

    // A step before the table may have set further fields beside these two.
    let (mut event, schema) = match whole {
        mut whole if ["schema", "payload"].iter().all(|name| whole.get(name).is_some()) => (
            take(&mut whole, "payload").unwrap_or(Tree::Null),
            take(&mut whole, "schema"),
        ),
        whole => (whole, None),
    };

    let change = match event.get("op").and_then(Tree::text) {
        Some("r" | "c" | "u") => Change::Row(row(&mut event, schema.as_ref())?),
        Some("d") => Change::Deletion,
        Some("t") => Change::Truncation,
        Some("m") => return Err(EventError::Message),
        Some(_) => return Err(EventError::UnknownOperation),
        None if event == Tree::Null => Change::Deletion,
        None => return Err(EventError::NoEvent),
    };

    let name = |part| event.get("source")?.get(part)?.text();
    let table = ["name", "db", "schema", "table"].map(|part| name(part).unwrap_or_default());
    let time_in = |(field, unit_ns): (&str, i64)| match event.get(field)? {
        Tree::Integer(time) => time.checked_mul(unit_ns),
        _ => None,
    };

    Ok(Event {
        change,
        table: table.join("\0"),
        time_ns: [("ts_ns", 1), ("ts_us", 1_000), ("ts_ms", 1_000_000)]
            .into_iter()
            .find_map(time_in),
    })
}

fn row(event: &mut Tree, schema: Option<&Tree>) -> Result<Row, EventError> {
    let Some(mut after @ Tree::Object(_)) = take(event, "after") else {
        return Err(EventError::NoRow);
    };
    if let Some(of_after) = schema.and_then(|schema| columns::field_of(schema, "after")) {
        convert(of_after, &mut after).map_err(|error| EventError::Misfit(*error))?;
    }

    Ok(Row {
        is_incomplete: after.members().iter().any(|(_, column)| is_unavailable(column)),
        json: after.to_string(),
    })
}

/// The JSON of a key, without its schema. `None` if it is no JSON, as with a converter that writes text.
///
/// # Errors
/// If the key does not fit its schema.
pub fn key(key: &[u8]) -> Result<Option<String>, EventError> {
    let Some((mut payload, schema)) = parse(key).map(unwrapped) else {
        return Ok(None);
    };

    if let Some(schema) = schema {
        convert(&schema, &mut payload).map_err(|error| EventError::Misfit(*error))?;
    }
    Ok(Some(payload.to_string()))
}

/// Replaces the placeholders of a row with the columns of the previous one. A column that this lacks is left out, so that an
/// expression which reads it fails.
#[must_use]
pub fn complete(row: &[u8], previous: Option<&[u8]>) -> Vec<u8> {
    let Some(Tree::Object(columns)) = parse(row) else {
        return row.to_vec();
    };
    let mut previous = previous.and_then(parse).unwrap_or(Tree::Null);

    let mut completed = Members::new();
    for (name, column) in columns {
        if !is_unavailable(&column) {
            completed.push((name, column));
        } else if let Some(kept) = take(&mut previous, &name) {
            completed.push((name, kept));
        }
    }
    Tree::Object(completed).to_string().into_bytes()
}

fn parse(json: &[u8]) -> Option<Tree> {
    Tree::parse(std::str::from_utf8(json).ok()?).ok()
}

/// The payload of a key, and its schema. A key can have two columns with those names, but no column has the form of a schema.
fn unwrapped(mut whole: Tree) -> (Tree, Option<Tree>) {
    let is_schema = |schema: &Tree| schema.get("type").is_some() || *schema == Tree::Null;
    if whole.members().len() != 2 || !whole.get("schema").is_some_and(is_schema) {
        return (whole, None);
    }

    match take(&mut whole, "payload") {
        Some(payload) => (payload, take(&mut whole, "schema")),
        None => (whole, None),
    }
}

fn take(object: &mut Tree, name: &str) -> Option<Tree> {
    let Tree::Object(members) = object else { return None };
    let (_, member) = members.iter_mut().find(|(own, _)| own == name)?;
    Some(std::mem::replace(member, Tree::Null))
}
