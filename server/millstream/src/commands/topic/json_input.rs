//! Parses a line of `topic produce --format json`, the inverse of `topic consume -o json`. It also reads the lines of an HTTP export.
//!
//! Unknown fields and a missing value are errors, so that a typing mistake cannot write a tombstone.

use std::collections::BTreeMap;

use anyhow::{Context, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cli::time::time_argument;
use client::ProduceRecord;
use model::record_batch::RecordHeader;
use model::{PartitionIndex, Timestamp};
use serde_json::value::RawValue;

/// `topic`, `offset` and the errors describe the source of a record and are ignored.
const RECORD_FIELDS: &[&str] = &[
    "key",
    "key_base64",
    "value",
    "value_base64",
    "headers",
    "timestamp",
    "partition",
    "topic",
    "offset",
    "key_format",
    "value_format",
    "key_error",
    "value_error",
    "key_schema",
    "value_schema",
];
const HEADER_FIELDS: &[&str] = &["name", "name_base64", "value", "value_base64"];

type Fields = BTreeMap<String, Box<RawValue>>;

pub(super) fn parse(line: &[u8]) -> anyhow::Result<ProduceRecord> {
    let fields: Fields = serde_json::from_slice(line).context("expected one JSON object per line")?;
    check_names(&fields, RECORD_FIELDS)?;
    ensure!(
        fields.contains_key("value") || fields.contains_key("value_base64"),
        "the field \"value\" is missing (use null for a tombstone)"
    );
    let headers: Vec<Fields> = serde_json::from_str(field(&fields, "headers").unwrap_or("[]"))
        .context("\"headers\" must be an array of objects with \"name\" and \"value\"")?;
    Ok(ProduceRecord {
        partition: field(&fields, "partition").map(partition).transpose()?,
        timestamp: field(&fields, "timestamp")
            .map(|json| timestamp(json, fields.contains_key("offset")))
            .transpose()?,
        key: payload(&fields, "key")?,
        value: payload(&fields, "value")?,
        headers: headers.iter().map(header).collect::<anyhow::Result<_>>()?,
    })
}

fn check_names(fields: &Fields, known: &[&str]) -> anyhow::Result<()> {
    if let Some(name) = fields.keys().find(|name| !known.contains(&name.as_str())) {
        bail!("unknown field {name:?}, expected one of {}", known.join(", "));
    }
    Ok(())
}

/// The JSON text of a field, unless it is absent or null.
fn field<'a>(fields: &'a Fields, name: &str) -> Option<&'a str> {
    fields.get(name).map(|raw| raw.get()).filter(|json| *json != "null")
}

/// The content of a JSON string. Any other JSON value is returned as written.
fn unquoted(json: &str) -> anyhow::Result<String> {
    if json.starts_with('"') {
        return Ok(serde_json::from_str::<String>(json)?);
    }
    Ok(json.to_owned())
}

fn partition(json: &str) -> anyhow::Result<PartitionIndex> {
    json.parse::<i32>()
        .ok()
        .and_then(PartitionIndex::from_wire)
        .context("\"partition\" must be a non-negative integer")
}

/// A copy of a consumed record keeps its timestamp, even one that looks like seconds.
fn timestamp(json: &str, is_copy: bool) -> anyhow::Result<Timestamp> {
    // Kafka marks a record without a timestamp with -1.
    if let Some(millis) = json.parse::<i64>().ok().filter(|it| *it == -1 || (is_copy && *it >= 0)) {
        return Ok(Timestamp::from_millis(millis));
    }
    let millis = time_argument(&unquoted(json)?)
        .map_err(anyhow::Error::msg)
        .context("invalid \"timestamp\"")?;
    Ok(Timestamp::from_millis(millis))
}

fn payload(fields: &Fields, name: &str) -> anyhow::Result<Option<Bytes>> {
    let format = field(fields, &format!("{name}_format")).map(unquoted).transpose()?;
    match (format.as_deref(), field(fields, name)) {
        (Some("schema"), _) => {
            bail!("the {name} was decoded by a schema; write this file with `millstream topic load --records`")
        }
        (Some("json"), Some(json)) => return Ok(Some(Bytes::from(json.to_owned()))),
        (Some("base64"), Some(_)) => return base64_field(fields, name),
        (None | Some("text" | "json" | "base64"), _) => {}
        (Some(other), _) => bail!("\"{name}_format\" must be text, json or base64, not {other:?}"),
    }

    match (field(fields, name), base64_field(fields, &format!("{name}_base64"))?) {
        (Some(_), Some(_)) => bail!("use either \"{name}\" or \"{name}_base64\", not both"),
        (Some(json), None) => Ok(Some(Bytes::from(unquoted(json)?))),
        (None, decoded) => Ok(decoded),
    }
}

fn base64_field(fields: &Fields, name: &str) -> anyhow::Result<Option<Bytes>> {
    let Some(json) = field(fields, name) else {
        return Ok(None);
    };
    let text = serde_json::from_str::<String>(json).ok();
    let decoded = text
        .and_then(|text| STANDARD.decode(text).ok())
        .with_context(|| format!("{name:?} must be a base64 string"))?;
    Ok(Some(Bytes::from(decoded)))
}

fn header(fields: &Fields) -> anyhow::Result<RecordHeader> {
    check_names(fields, HEADER_FIELDS)?;
    // `consume` prints both fields for a name that is not UTF-8. Only `name_base64` is exact.
    let key = match base64_field(fields, "name_base64")? {
        Some(exact) => exact,
        None => payload(fields, "name")?.context("a header has no \"name\"")?,
    };
    Ok(RecordHeader {
        key,
        value: payload(fields, "value")?,
    })
}

#[cfg(test)]
mod tests {
    use model::record_batch::Record;
    use model::{Offset, TopicName};

    use super::*;
    use crate::commands::topic::record_format::envelope;

    #[test]
    fn printed_records_parse_back_unchanged() {
        for data in [
            None,
            Some(Bytes::new()),
            Some(Bytes::from("null")),
            Some(Bytes::from("\"ü\"\r\n")),
            Some(Bytes::from_static(b"\xff\0")),
        ] {
            let header = RecordHeader {
                key: data.clone().unwrap_or_default(),
                value: data.clone(),
            };
            let record = Record {
                offset: Offset::new(7),
                timestamp: Timestamp::from_millis(1000),
                key: data.clone(),
                value: data,
                headers: vec![header; 2],
            };
            let line = envelope(&TopicName::new("a").unwrap(), 2, &record).to_string();
            let expected = ProduceRecord {
                partition: PartitionIndex::from_wire(2),
                timestamp: Some(record.timestamp),
                key: record.key,
                value: record.value,
                headers: record.headers,
            };
            assert_eq!(parse(line.as_bytes()).unwrap(), expected);
        }
    }

    #[test]
    fn nested_json_is_stored_as_written() {
        let record = parse(br#"{"value": {"b": 1.0, "a": 2}}"#).unwrap();
        assert_eq!(record.value, Some(Bytes::from(r#"{"b": 1.0, "a": 2}"#)));
    }

    #[test]
    fn errors_name_the_field() {
        for (line, word) in [
            ("[]", "object"),
            (r#"{"key":"a"}"#, "value"),
            (r#"{"valeu":1}"#, "valeu"),
            (r#"{"value_base64":"!"}"#, "value_base64"),
            (r#"{"value":1,"value_base64":""}"#, "not both"),
            (r#"{"value":1,"partition":-1}"#, "partition"),
            (r#"{"value":1,"timestamp":"soon"}"#, "timestamp"),
            (r#"{"value":1,"headers":[{}]}"#, "name"),
        ] {
            assert!(parse(line.as_bytes()).unwrap_err().to_string().contains(word), "{line}");
        }
    }

    #[test]
    fn seconds_are_recognized_unless_the_record_is_a_copy() {
        for (line, millis) in [
            (r#"{"value":1,"timestamp":1700000000}"#, 1_700_000_000_000),
            (r#"{"value":1,"timestamp":1700000000,"offset":3}"#, 1_700_000_000),
        ] {
            assert_eq!(
                parse(line.as_bytes()).unwrap().timestamp,
                Some(Timestamp::from_millis(millis))
            );
        }
    }
}
