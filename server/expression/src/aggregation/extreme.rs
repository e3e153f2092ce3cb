//! The parts that keep one value: the least, the greatest, the first or the last.
//!
//! ```text
//!   min, max                              | type | content |
//!   first, last     | event time | offset | type | content |
//! ```
//! Times, offsets and nanoseconds are big-endian with the sign bit flipped, so that their bytes are in their order.

use std::borrow::Cow;
use std::cmp::Ordering;

use super::damaged;
use crate::budget::Budget;
use crate::encode::{Style, Writer};
use crate::error::Error;
use crate::number::Number;
use crate::record::{Payload, Record};
use crate::time;
use crate::time_text::sort_key;
use crate::value::{NESTING_MAX, Value};

const NUMBER: u8 = b'n';
const TEXT: u8 = b's';
const BYTES: u8 = b'b';
const TIMESTAMP: u8 = b't';
const DURATION: u8 = b'd';
const JSON: u8 = b'j';
/// Values of several types were compared. To keep the first type would make the result depend on the order.
const MIXED: u8 = b'x';
const POSITION_BYTES: usize = 16;

/// The first bytes of the parts of `min` and `max`.
pub(super) const ORDERED_TYPES: [u8; 5] = [NUMBER, TEXT, BYTES, TIMESTAMP, DURATION];

pub(super) fn write_ordered(value: &Value<'_>, budget: &Budget, out: &mut Vec<u8>) -> Result<(), Error> {
    match type_of(value) {
        JSON => Err(value.mismatch("the argument", "a number, a string or a timestamp")),
        _ => write(value, budget, out),
    }
}

pub(super) fn write_positioned(
    value: &Value<'_>,
    record: &Record<'_>,
    budget: &Budget,
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    for number in [record.timestamp.millis(), record.offset.get()] {
        out.extend_from_slice(&(number ^ i64::MIN).to_be_bytes());
    }
    write(value, budget, out)
}

/// Takes the other value if it compares to the own one as `wanted`. The bytes decide between spellings of one number or time.
pub(super) fn merge_ordered(own: &mut Vec<u8>, other: &[u8], wanted: Ordering) -> Option<()> {
    let order = match (other.split_first()?, own.split_first()?) {
        ((&NUMBER, new), (&NUMBER, old)) => Number::parse(new)?
            .compare(Number::parse(old)?)
            .then_with(|| new.cmp(old)),
        ((&TEXT, new), (&TEXT, old)) => sort_key(new).cmp(&sort_key(old)),
        ((new_type, new), (old_type, old)) if new_type == old_type => new.cmp(old),
        _ => {
            replace(own, &[MIXED]);
            return Some(());
        }
    };
    if order == wanted {
        replace(own, other);
    }
    Some(())
}

pub(super) fn merge_positioned(own: &mut Vec<u8>, other: &[u8], wanted: Ordering) {
    if other.cmp(own.as_slice()) == wanted {
        replace(own, other);
    }
}

pub(super) fn is_mixed(bytes: &[u8]) -> bool {
    bytes == [MIXED]
}

pub(super) fn position(bytes: &[u8]) -> Option<&[u8]> {
    bytes.get(..POSITION_BYTES)
}

pub(super) fn after_position(bytes: &[u8]) -> &[u8] {
    bytes.get(POSITION_BYTES..).unwrap_or_default()
}

/// A stored value that is being read.
pub(super) struct Kept<'a> {
    kind: Option<u8>,
    content: Payload<'a>,
}

impl<'a> Kept<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Kept {
            kind: bytes.first().copied(),
            content: Payload::new(bytes.get(1..)),
        }
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.content.bytes().map_or(0, <[u8]>::len)
    }

    /// A result has no spaces, and one spelling for each text. An array or an object that is like that already is not taken apart.
    pub(super) fn value(&self, budget: &Budget) -> Result<Value<'_>, Error> {
        let (kind, content) = self.kind.zip(self.content.bytes()).ok_or_else(damaged)?;
        let nanos = <[u8; 16]>::try_from(content).map(|bytes| i128::from_be_bytes(bytes) ^ i128::MIN);
        match (kind, nanos) {
            (TEXT, _) => Ok(Value::Text(std::str::from_utf8(content).map_err(|_| damaged())?.into())),
            (BYTES, _) => Ok(Value::Bytes(Cow::Borrowed(content))),
            (TIMESTAMP, Ok(nanos)) => time::timestamp(nanos),
            (DURATION, Ok(nanos)) => time::duration(nanos),
            (NUMBER | JSON, _) => match Value::of_json(self.content.json()?.ok_or_else(damaged)?)? {
                Value::Json(json) if !json.is_normal(NESTING_MAX) => Value::Json(json).detached(budget, 0),
                value => Ok(value),
            },
            (MIXED, _) => Err(Error::new(
                "the window has values of different types, such as numbers and strings, which have no order; convert them \
                 with double() or string(), which rejects only the records that do not fit",
            )),
            _ => Err(damaged()),
        }
    }
}

fn type_of(value: &Value<'_>) -> u8 {
    match value {
        Value::Number(..) => NUMBER,
        Value::Text(_) => TEXT,
        Value::Bytes(_) => BYTES,
        Value::Timestamp(_) => TIMESTAMP,
        Value::Duration(_) => DURATION,
        _ => JSON,
    }
}

pub(super) fn write(value: &Value<'_>, budget: &Budget, out: &mut Vec<u8>) -> Result<(), Error> {
    out.push(type_of(value));
    match value {
        Value::Text(text) => out.extend_from_slice(text.as_bytes()),
        Value::Bytes(bytes) => out.extend_from_slice(bytes),
        Value::Timestamp(nanos) | Value::Duration(nanos) => out.extend_from_slice(&(*nanos ^ i128::MIN).to_be_bytes()),
        other => {
            let style = Style::Original;
            Writer { style, budget, out }.value(other, 0)?;
        }
    }
    Ok(())
}

fn replace(own: &mut Vec<u8>, other: &[u8]) {
    own.clear();
    own.extend_from_slice(other);
}
