//! What a topic's configuration demands of a record.
//!
//! A broker checks one batch at a time, so it would refuse a record when others are already written.

use model::record_batch::{HEADER_BYTES, RecordHeader};
use model::{Timestamp, rfc3339};
use schemas::{Framed, Part};

/// Kafka's default of `max.message.bytes`.
const BATCH_BYTES_DEFAULT: usize = 1_048_588;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rules {
    batch_bytes_max: usize,
    is_compacted: bool,
    keeps_timestamps: bool,
    retention_ms: Option<i64>,
    before_ms_max: Option<i64>,
    after_ms_max: Option<i64>,
    keys_need_schema: bool,
    values_need_schema: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Violation {
    #[error("the record needs {bytes} bytes, but the topic's max.message.bytes is {limit}")]
    TooLarge { bytes: usize, limit: usize },
    #[error("the record has no key, which a compacted topic needs; `key` names its field")]
    NoKey,
    #[error("the topic accepts only {0}s with a schema; set `{0}_format=schema`")]
    NoSchema(&'static str),
    #[error("the topic's retention would delete a record of {} at once", rfc3339::utc(.0.millis()))]
    Expired(Timestamp),
    #[error("the time {} is further from now than the topic's {key} allows", rfc3339::utc(.time.millis()))]
    TooFar { time: Timestamp, key: &'static str },
    #[error("the topic would replace the record's time with the current time")]
    TimeReplaced,
}

impl Rules {
    /// `config` returns the value of a topic's key.
    pub fn new<'a>(config: impl Fn(&str) -> Option<&'a str>) -> Self {
        let limit = |key| {
            config(key)
                .and_then(|text| text.parse::<i64>().ok())
                .filter(|limit| *limit >= 0)
        };
        let policy = config("cleanup.policy").unwrap_or("delete");
        let needs_schema = |by_id, by_payload| config(by_id) == Some("true") || config(by_payload) == Some("payload");

        Rules {
            batch_bytes_max: config("max.message.bytes")
                .and_then(|text| text.parse().ok())
                .unwrap_or(BATCH_BYTES_DEFAULT),
            is_compacted: policy.contains("compact"),
            keeps_timestamps: config("message.timestamp.type") != Some("LogAppendTime"),
            retention_ms: limit("retention.ms").filter(|_| policy.contains("delete")),
            before_ms_max: limit("message.timestamp.before.max.ms"),
            after_ms_max: limit("message.timestamp.after.max.ms"),
            keys_need_schema: needs_schema("confluent.key.schema.validation", "millstream.key.schema.validation"),
            values_need_schema: needs_schema(
                "confluent.value.schema.validation",
                "millstream.value.schema.validation",
            ),
        }
    }

    /// The key and the value are as they would be stored.
    pub fn check_content(
        &self,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[RecordHeader],
    ) -> Result<(), Violation> {
        let bytes = batch_bytes(key, value, headers);
        if bytes > self.batch_bytes_max {
            return Err(Violation::TooLarge {
                bytes,
                limit: self.batch_bytes_max,
            });
        }
        if self.is_compacted && key.is_none() {
            return Err(Violation::NoKey);
        }

        for (part, is_needed, data) in [
            (Part::Key, self.keys_need_schema, key),
            (Part::Value, self.values_need_schema, value),
        ] {
            let Some(data) = data.filter(|_| is_needed) else {
                continue;
            };
            let header = headers.iter().rfind(|header| header.key == part.header());
            if Framed::of(data, header.and_then(|header| header.value.as_deref())).is_none() {
                return Err(Violation::NoSchema(part.name()));
            }
        }
        Ok(())
    }

    pub fn check_time(&self, time: Timestamp, now: Timestamp) -> Result<(), Violation> {
        if !self.keeps_timestamps {
            return Err(Violation::TimeReplaced);
        }
        // Kafka marks a record without a time with -1.
        if time.millis() < 0 {
            return Ok(());
        }

        let age_ms = now.millis() - time.millis();
        if self.retention_ms.is_some_and(|limit| age_ms > limit) {
            return Err(Violation::Expired(time));
        }
        if self.before_ms_max.is_some_and(|limit| age_ms > limit) {
            return Err(Violation::TooFar {
                time,
                key: "message.timestamp.before.max.ms",
            });
        }
        if self.after_ms_max.is_some_and(|limit| -age_ms > limit) {
            return Err(Violation::TooFar {
                time,
                key: "message.timestamp.after.max.ms",
            });
        }
        Ok(())
    }
}

impl Violation {
    /// The setting with which the topic would take the record, as `KEY=VALUE`.
    #[must_use]
    pub fn remedy(&self) -> Option<String> {
        match self {
            Violation::TooLarge { bytes, .. } => Some(format!("max.message.bytes={}", bytes.next_power_of_two())),
            Violation::Expired(_) => Some("retention.ms=-1".to_owned()),
            Violation::TooFar { key, .. } => Some(format!("{key}={}", i64::MAX)),
            Violation::TimeReplaced => Some("message.timestamp.type=CreateTime".to_owned()),
            Violation::NoKey | Violation::NoSchema(_) => None,
        }
    }
}

/// The size of an uncompressed batch with only this record.
pub(crate) fn batch_bytes(key: Option<&[u8]>, value: Option<&[u8]>, headers: &[RecordHeader]) -> usize {
    let varint = |number: usize| (2 * number + 1).ilog2() as usize / 7 + 1;
    let field = |bytes: Option<&[u8]>| bytes.map_or(1, |bytes| varint(bytes.len()) + bytes.len());
    let header_bytes: usize = headers
        .iter()
        .map(|header| field(Some(&header.key)) + field(header.value.as_deref()))
        .sum();

    // The attributes and the two deltas take a byte each.
    let record = 3 + field(key) + field(value) + varint(headers.len()) + header_bytes;
    HEADER_BYTES + varint(record) + record
}
