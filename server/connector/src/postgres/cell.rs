//! Converts the few values that PostgreSQL would misread or refuse. It converts all others itself.

use std::borrow::Cow;
use std::fmt::Write as _;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_PAD_INDIFFERENT;
use serde_json::value::RawValue;

/// An array of PostgreSQL has no more.
const DIMENSIONS_MAX: usize = 6;

/// The type of a column, or of its elements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Integer,
    Date,
    /// PostgreSQL drops the zone of a text for it, so the statement reads it as a `timestamptz`.
    Timestamp,
    TimestampWithZone,
    Bytes,
    Text,
    Other,
}

impl Kind {
    /// A domain has the output function of its base type.
    pub(super) fn with_output(function: &str) -> Self {
        match function {
            "int2out" | "int4out" | "int8out" => Kind::Integer,
            "date_out" => Kind::Date,
            "timestamp_out" => Kind::Timestamp,
            "timestamptz_out" => Kind::TimestampWithZone,
            "byteaout" => Kind::Bytes,
            "textout" | "varcharout" | "bpcharout" | "citextout" => Kind::Text,
            _ => Kind::Other,
        }
    }

    /// Takes and gives JSON. `Err` says what the column needs.
    pub(super) fn convert(self, json: &[u8]) -> Result<Cow<'_, [u8]>, &'static str> {
        self.convert_nested(json, 0)
    }

    fn convert_nested(self, json: &[u8], depth: usize) -> Result<Cow<'_, [u8]>, &'static str> {
        let is_number = matches!(json.first(), Some(b'-' | b'0'..=b'9'));
        let converted = match self {
            Kind::Text | Kind::Other => return Ok(json.into()),
            _ if json == b"null" => return Ok(json.into()),
            _ if json.starts_with(b"[") && depth < DIMENSIONS_MAX => return self.convert_list(json, depth),
            Kind::Integer if is_number => return Ok(without_zero_fraction(json).into()),
            // 20260131 is a date, but 20484 could be a day since 1970 or a year.
            Kind::Date if is_number && json.len() != 8 => return Err("a date such as \"2026-01-31\""),
            Kind::Timestamp | Kind::TimestampWithZone if is_number => unix_time(json).ok_or(
                "RFC 3339 text, or a Unix time with 10, 13, 16 or 19 digits; convert it with timestamp(number, unit)",
            )?,
            Kind::Bytes => hexadecimal(json).ok_or("text in base64")?,
            _ => return Ok(json.into()),
        };
        Ok(converted.into_bytes().into())
    }

    fn convert_list(self, json: &[u8], depth: usize) -> Result<Cow<'_, [u8]>, &'static str> {
        let items: Vec<&RawValue> = serde_json::from_slice(json).map_err(|_| "a list that is less deep")?;
        let mut converted = vec![b'['];
        for (index, item) in items.iter().enumerate() {
            converted.extend((index > 0).then_some(b','));
            converted.extend_from_slice(&self.convert_nested(item.get().as_bytes(), depth + 1)?);
        }

        converted.push(b']');
        Ok(converted.into())
    }
}

/// Many programs write the number 2 as `2.0`.
fn without_zero_fraction(number: &[u8]) -> &[u8] {
    match memchr::memchr(b'.', number) {
        Some(dot) if number[dot + 1..].iter().all(|digit| *digit == b'0') => &number[..dot],
        _ => number,
    }
}

/// The digits give the unit, as they do for a pipeline's `time`. PostgreSQL keeps microseconds.
fn unix_time(number: &[u8]) -> Option<String> {
    let number = std::str::from_utf8(number).ok()?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = format!("{whole}{fraction}");
    if ![10, 13, 16, 19].contains(&whole.len()) || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }

    let (seconds, below) = digits.split_at(10);
    let time = model::rfc3339::utc(seconds.parse::<i64>().ok()? * 1000);
    Some(format!("\"{}.{below:0<6.6}Z\"", time.strip_suffix(".000Z")?))
}

/// Base64 is how JSON has bytes. PostgreSQL's own form, which begins with `\x`, passes too.
fn hexadecimal(json: &[u8]) -> Option<String> {
    let text: String = serde_json::from_slice(json).ok()?;
    if text.starts_with("\\x") {
        return serde_json::to_string(&text).ok();
    }

    let mut converted = String::from(r#""\\x"#);
    for byte in STANDARD_PAD_INDIFFERENT.decode(text).ok()? {
        write!(converted, "{byte:02x}").ok()?;
    }
    converted.push('"');
    Some(converted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_converted_or_refused_by_the_type_of_its_column() {
        let time = Some(r#""2023-11-14T22:13:20.123000Z""#);
        for (kind, json, expected) in [
            (Kind::Integer, "2.00", Some("2")),
            (Kind::Integer, "[2.0, 2.5, 1.0e1, null]", Some("[2,2.5,1.0e1,null]")),
            (Kind::Other, "2.0", Some("2.0")),
            (Kind::Timestamp, "1700000000.123", time),
            (Kind::Timestamp, "1700000000123", time),
            (Kind::TimestampWithZone, "1700000000123000999", time),
            (Kind::Timestamp, "20260131", None),
            (Kind::Timestamp, "-700000000", None),
            (Kind::Timestamp, "1700000000.1e3", None),
            (Kind::Date, "20484", None),
            (Kind::Bytes, r#""aGk=""#, Some(r#""\\x6869""#)),
            (Kind::Bytes, r#"[["\\x00"]]"#, Some(r#"[["\\x00"]]"#)),
            (Kind::Bytes, r#""hi!""#, None),
            (Kind::Bytes, "7", None),
        ] {
            let converted = kind.convert(json.as_bytes()).ok();
            assert_eq!(converted.as_deref(), expected.map(str::as_bytes), "{json}");
        }
    }
}
