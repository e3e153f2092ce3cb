//! What a row of an export can show of its record, besides the fields of the value.

use std::borrow::Cow;

use chrono::{DateTime, SecondsFormat};
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};

use crate::format::Format;
use crate::matching::WINDOW_HEADERS;
use crate::problem::Problem;
use crate::routes::consume::ReadRecord;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attribute {
    Partition,
    Offset,
    Timestamp,
    /// The timestamp, under the name that it has beside plain values.
    Time,
    Key,
    Value,
    Headers,
    KeyFormat,
    ValueFormat,
    WindowStart,
    WindowEnd,
}

impl Attribute {
    /// The columns of a CSV file of records.
    pub(super) const OF_RECORDS: [Self; 8] = [
        Self::Partition,
        Self::Offset,
        Self::Timestamp,
        Self::Key,
        Self::Value,
        Self::Headers,
        Self::KeyFormat,
        Self::ValueFormat,
    ];

    /// Parses an entry of the parameter `with`.
    pub(super) fn parse(entry: &str) -> Result<&'static [Self], Problem> {
        match entry {
            "key" => Ok(&[Self::Key]),
            "time" => Ok(&[Self::Time]),
            "window" => Ok(&[Self::WindowStart, Self::WindowEnd]),
            _ => Err(Problem::invalid(format!(
                "`with` takes key, time and window, not `{entry}`"
            ))),
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Partition => "partition",
            Self::Offset => "offset",
            Self::Timestamp => "timestamp",
            Self::Time => "time",
            Self::Key => "key",
            Self::Value => "value",
            Self::Headers => "headers",
            Self::KeyFormat => "key_format",
            Self::ValueFormat => "value_format",
            Self::WindowStart => "window_start",
            Self::WindowEnd => "window_end",
        }
    }

    pub(super) fn of(self, record: &ReadRecord) -> Cow<'_, RawValue> {
        let [window_start, window_end] = WINDOW_HEADERS;

        match self {
            Self::Partition => json(&record.partition),
            Self::Offset => json(&record.offset),
            Self::Timestamp | Self::Time if record.timestamp < 0 => json(&record.timestamp),
            Self::Timestamp | Self::Time => time(record.timestamp),
            Self::Key => payload(record.key.as_deref(), record.key_base64.as_ref()),
            Self::Value => payload(record.value.as_deref(), record.value_base64.as_ref()),
            Self::Headers => json(&record.headers),
            Self::KeyFormat if record.key_base64.is_some() => json(&Format::Base64),
            Self::KeyFormat => json(&record.key_format),
            Self::ValueFormat if record.value_base64.is_some() => json(&Format::Base64),
            Self::ValueFormat => json(&record.value_format),
            Self::WindowStart => time_in_header(record, window_start),
            Self::WindowEnd => time_in_header(record, window_end),
        }
    }
}

fn payload<'a>(decoded: Option<&'a RawValue>, base64: Option<&String>) -> Cow<'a, RawValue> {
    decoded.map_or_else(|| json(&base64), Cow::Borrowed)
}

fn time_in_header(record: &ReadRecord, name: &str) -> Cow<'static, RawValue> {
    let header = record.headers.iter().find(|header| header.name == name);
    let text = header.and_then(|header| header.value.as_deref());

    text.and_then(|text| text.parse().ok())
        .map_or_else(|| json(&text), time)
}

fn time(millis: i64) -> Cow<'static, RawValue> {
    match DateTime::from_timestamp_millis(millis) {
        Some(time) => json(&time.to_rfc3339_opts(SecondsFormat::Millis, true)),
        None => json(&millis),
    }
}

fn json(data: &impl Serialize) -> Cow<'static, RawValue> {
    Cow::Owned(to_raw_value(data).expect("a record is plain data"))
}
