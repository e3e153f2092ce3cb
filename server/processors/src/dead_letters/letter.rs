//! Takes a dead letter apart, and restores the record that was rejected.

use std::str::FromStr;

use client::ProduceRecord;
use deployment::dead_letter::{
    OFFSET, OMITTED, OUTPUT, PARTITION, REASON, REDRIVE_OFFSET, REDRIVE_TARGET, REKEY_ARRIVAL, RedriveTarget,
    TIMESTAMP, TOPIC, VERSION, WINDOW_START,
};
use model::record_batch::{Record, RecordHeader};
use model::{PartitionIndex, Timestamp};

/// A record of a dead-letter topic. Any client can write there, so every header may be missing.
pub struct Letter<'a> {
    record: &'a Record,
    original: &'a [RecordHeader],
    /// The headers that the task appended. The original may have the same names.
    appended: &'a [RecordHeader],
}

impl<'a> Letter<'a> {
    pub fn new(record: &'a Record) -> Self {
        let first = record.headers.iter().rposition(|header| header.key == TOPIC);
        let (original, appended) = record.headers.split_at(first.unwrap_or(record.headers.len()));
        Letter {
            record,
            original,
            appended,
        }
    }

    pub fn reason(&self) -> &'a str {
        text(self.appended, REASON).unwrap_or("no reason is recorded")
    }

    pub fn version(&self) -> Option<u64> {
        number(self.appended, VERSION)
    }

    /// The topic, partition and offset of the input record.
    pub fn source(&self) -> Option<(&'a str, i32, i64)> {
        Some((
            text(self.appended, TOPIC)?,
            number(self.appended, PARTITION)?,
            number(self.appended, OFFSET)?,
        ))
    }

    pub fn is_result(&self) -> bool {
        text(self.appended, OUTPUT)
            .or(text(self.appended, WINDOW_START))
            .is_some()
    }

    /// Whether the rejected record was itself a redriven copy.
    pub fn is_redriven(&self) -> bool {
        text(self.original, REDRIVE_TARGET).is_some()
    }

    /// The rejected record, marked as a copy. `None` unless the letter holds a whole input record.
    pub(super) fn copy(&self, target: RedriveTarget) -> Option<ProduceRecord> {
        let (_, partition, offset) = self.source()?;
        if self.is_result() || text(self.appended, OMITTED).is_some() {
            return None;
        }
        let marks = [(REDRIVE_TARGET, target.encode()), (REDRIVE_OFFSET, offset.to_string())];
        let marks = marks.map(|(key, value)| RecordHeader {
            key: key.into(),
            value: Some(value.into()),
        });
        let original = self
            .original
            .iter()
            .filter(|it| it.key != REDRIVE_TARGET && it.key != REDRIVE_OFFSET && it.key != REKEY_ARRIVAL);
        let timestamp = number(self.appended, TIMESTAMP).unwrap_or(self.record.timestamp.millis());
        Some(ProduceRecord {
            partition: Some(PartitionIndex::from_wire(partition)?),
            timestamp: Some(Timestamp::from_wire(timestamp)?),
            key: self.record.key.clone(),
            value: self.record.value.clone(),
            headers: original.cloned().chain(marks).collect(),
        })
    }
}

/// The offset of the rejected record, if `record` is its copy for `target`.
pub(super) fn copied_offset(record: &Record, target: RedriveTarget) -> Option<i64> {
    number(&record.headers, REDRIVE_OFFSET).filter(|_| RedriveTarget::of(record) == Some(target))
}

fn text<'a>(headers: &'a [RecordHeader], name: &str) -> Option<&'a str> {
    std::str::from_utf8(headers.iter().find(|header| header.key == name)?.value.as_ref()?).ok()
}

fn number<T: FromStr>(headers: &[RecordHeader], name: &str) -> Option<T> {
    text(headers, name)?.parse().ok()
}
