//! What a topic's configuration demands of a record.
//!
//! A broker checks one batch at a time, so it would refuse a record when others are already written.

use std::time::Duration;

use config::{SchemaValidation, TimestampType, TopicSettings};
use model::record_batch::{HEADER_BYTES, RecordHeader};
use model::{Timestamp, rfc3339};
use schemas::{Framed, Part};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rules {
    batch_bytes_max: usize,
    is_compacted: bool,
    keeps_timestamps: bool,
    retention_ms: Option<i64>,
    before_ms_max: Option<i64>,
    after_ms_max: Option<i64>,
    /// For keys and for values. Without a registry, these rules check only that some schema is named.
    pub schema_validation: [Option<SchemaValidation>; 2],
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
    /// Times have only the limits that are given, because a topic that is created for a file has none.
    pub fn new(configs: impl IntoIterator<Item = (String, String)>) -> Self {
        let unlimited = [("retention.ms", -1), ("message.timestamp.after.max.ms", i64::MAX)];
        let unlimited = unlimited.map(|(key, value)| (key.to_owned(), value.to_string()));
        let topic = TopicSettings::of_described(&unlimited.into_iter().chain(configs).collect());
        let millis = |limit: Option<Duration>| i64::try_from(limit?.as_millis()).ok();

        Rules {
            batch_bytes_max: topic.max_message_bytes as usize,
            is_compacted: topic.cleanup_policy.compact,
            keeps_timestamps: topic.timestamp_type == TimestampType::CreateTime,
            retention_ms: millis(topic.retention).filter(|_| topic.cleanup_policy.delete),
            before_ms_max: millis(topic.timestamp_before_max),
            after_ms_max: millis(topic.timestamp_after_max),
            schema_validation: topic.schema_validation,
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

        let parts = [(Part::Key, key), (Part::Value, value)];
        for ((part, data), validation) in parts.into_iter().zip(self.schema_validation) {
            let Some(data) = validation.and(data) else {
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
