//! Compares times that are written as text. JSON has no type for them, and the plain form of a schema's times is JSON.
//!
//! Their bytes are in another order: `10:00:00.500Z` is below `10:00:00Z`, and `10s` is below `9s`.

use std::borrow::Cow;
use std::cmp::Ordering;

use crate::time::{parse_duration, parse_timestamp, timestamp_text};
use crate::value::Value;

const DATE_BYTES: usize = "2026-01-31".len();
const TIME_BYTES_MAX: usize = "2026-01-31T10:00:00.123456789 +01:00".len();

/// `None` unless both are times of one kind, and at least one is a text.
#[inline]
pub(crate) fn compare(left: &Value<'_>, right: &Value<'_>) -> Option<Ordering> {
    match (left, right) {
        (Value::Text(left), Value::Text(right)) if may_be_time(left) && may_be_time(right) => {
            compare_texts(left, right)
        }
        (Value::Text(text), typed @ (Value::Timestamp(_) | Value::Duration(_))) => compare_with(text, typed),
        (typed @ (Value::Timestamp(_) | Value::Duration(_)), Value::Text(text)) => {
            compare_with(text, typed).map(Ordering::reverse)
        }
        _ => None,
    }
}

/// Whether the values are different texts that must not be equal as durations, such as the ids `720s` and `12m`.
#[inline]
pub(crate) fn are_different_words(left: &Value<'_>, right: &Value<'_>) -> bool {
    matches!((left, right), (Value::Text(left), Value::Text(right)) if is_seconds(left) != is_seconds(right))
}

/// Orders all texts, so that `min` and `max` do not depend on the order of the records, even if only some are times.
pub(crate) fn sort_key(bytes: &[u8]) -> (Cow<'_, [u8]>, Option<i128>, &[u8]) {
    let text = std::str::from_utf8(bytes).ok().filter(|it| may_be_time(it));
    match (
        text.and_then(instant),
        text.filter(|it| is_seconds(it)).and_then(duration),
    ) {
        (Some(nanos), _) => (
            timestamp_text(nanos).bytes().take(DATE_BYTES).collect(),
            Some(nanos),
            bytes,
        ),
        (_, Some(nanos)) => (Cow::Borrowed(b"0s"), Some(nanos), bytes),
        _ => (Cow::Borrowed(bytes), None, bytes),
    }
}

/// The one spelling of a time with a zone. Ids such as `12m` and `012m` look like equal durations, and must stay distinct.
pub(crate) fn usual_form(text: &str) -> Option<String> {
    let zoned = may_be_time(text)
        .then(|| instant(text))?
        .filter(|_| without_zone(text) != text);
    zoned.map(timestamp_text)
}

#[inline]
fn may_be_time(text: &str) -> bool {
    text.len() <= TIME_BYTES_MAX && matches!(text.as_bytes(), [b'0'..=b'9' | b'-', ..])
}

fn compare_with(text: &str, typed: &Value<'_>) -> Option<Ordering> {
    match typed {
        Value::Timestamp(nanos) => Some(instant(text)?.cmp(nanos)),
        Value::Duration(nanos) => Some(duration(text)?.cmp(nanos)),
        _ => None,
    }
}

fn compare_texts(left: &str, right: &str) -> Option<Ordering> {
    let by = |read: fn(&str) -> Option<i128>| Some(read(left)?.cmp(&read(right)?));
    match by(instant) {
        // `2026-01-31T00:30:00+01:00` is not before `2026-01-31`: a time without a zone is in the zone of the other.
        Some(_) if [left, right].iter().any(|it| without_zone(it) == *it) => by(|it| instant(without_zone(it))),
        Some(order) => Some(order),
        None if is_seconds(left) || is_seconds(right) => by(duration),
        // Without a fraction, `10:30` and `10:30:00` may be different lengths of time.
        None if left.contains('.') || right.contains('.') => by(time_of_day),
        None => None,
    }
}

fn instant(text: &str) -> Option<i128> {
    matches!(text.as_bytes(), [_, _, _, _, b'-', _, _, b'-', ..]).then(|| parse_timestamp(text))?
}

fn without_zone(text: &str) -> &str {
    let clock = text.get(DATE_BYTES + 1..).unwrap_or_default();
    clock
        .find(['Z', 'z', '+', '-', ' '])
        .map_or(text, |at| &text[..DATE_BYTES + 1 + at])
}

fn time_of_day(text: &str) -> Option<i128> {
    matches!(text.as_bytes(), [_, _, b':', ..]).then(|| parse_timestamp(&format!("1970-01-01T{text}Z")))?
}

/// Whether the text is a duration as Protobuf and expressions write it, such as `90s` or `-0.500s`.
fn is_seconds(text: &str) -> bool {
    match text.strip_prefix('-').unwrap_or(text).as_bytes() {
        [b'0', b'0'..=b'9', ..] => false,
        [b'0'..=b'9', rest @ .., b's'] => rest.iter().all(|it| it.is_ascii_digit() || *it == b'.'),
        _ => false,
    }
}

fn duration(text: &str) -> Option<i128> {
    text.ends_with(['h', 'm', 's']).then(|| parse_duration(text))?
}
