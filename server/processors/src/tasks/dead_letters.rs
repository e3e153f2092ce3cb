//! The format of dead letters and late records: the original key, value, headers and timestamp, followed by headers that give the
//! origin and the reason. The header names are documented in docs/processing/processors.md.

use std::borrow::Cow;

use bytes::Bytes;
use client::ProduceRecord;
use deployment::dead_letter::{
    LATE_OFFSET, LATE_PARTITION, LATE_PREFIX, LATE_PROCESSOR, LATE_REASON, LATE_TOPIC, MODULE, OFFSET, OMITTED, OUTPUT,
    PARTITION, PREFIX, PROCESSOR, REASON, TIMESTAMP, TOPIC, VERSION, WINDOW_END, WINDOW_START,
};
use deployment::{Deployment, ProcessorName};
use model::record_batch::{Record, RecordHeader};
use model::{ErrorCode, Offset, PartitionIndex, Timestamp, TopicName};
use plugin::Header;
use streams::{DeadLetter, DeadLetterSource, ResultRow};

/// The maximum key size kept when the value is omitted.
const KEY_BYTES_MAX: usize = 16 << 10;

/// The fields shared by all dead letters of a task.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sender<'a> {
    pub(super) processor: &'a ProcessorName,
    pub(super) deployment: &'a Deployment,
    pub(super) partition: PartitionIndex,
}

impl Sender<'_> {
    /// Builds the dead letter for a row or result that the plugin rejected or trapped on.
    pub(super) fn letter(&self, letter: &DeadLetter) -> ProduceRecord {
        let mut record = original(letter);
        let headers = &mut record.headers;
        match letter.source {
            DeadLetterSource::Row(offset) => self.source(letter.input, Some(offset), headers),
            DeadLetterSource::Window(window) => {
                self.source(letter.input, None, headers);
                headers.push(header(WINDOW_START, window.start.millis()));
                headers.push(header(WINDOW_END, window.end.millis()));
            }
            DeadLetterSource::Result(offset) => {
                self.source(letter.input, offset, headers);
                headers.push(header(OUTPUT, &self.deployment.output));
            }
        }
        self.sign(&letter.reason, headers);
        record
    }

    /// Builds the dead letter for a record that a sink does not deliver.
    pub(super) fn undelivered(&self, stored: &Record, reason: &str) -> ProduceRecord {
        let mut record = ProduceRecord {
            partition: None,
            timestamp: Timestamp::from_wire(stored.timestamp.millis()),
            key: stored.key.clone(),
            value: stored.value.clone(),
            headers: stored.headers.clone(),
        };
        self.source(0, Some(stored.offset), &mut record.headers);
        self.sign(reason, &mut record.headers);
        record
    }

    /// Builds the record for the late topic.
    pub(super) fn late(&self, row: &DeadLetter) -> ProduceRecord {
        let mut record = original(row);
        record.headers.extend([
            header(LATE_TOPIC, self.deployment.input_at(row.input)),
            header(LATE_PARTITION, self.partition),
        ]);
        if let DeadLetterSource::Row(offset) = row.source {
            record.headers.push(header(LATE_OFFSET, offset));
        }
        record
            .headers
            .extend([header(LATE_PROCESSOR, self.processor), header(LATE_REASON, &row.reason)]);
        record
    }

    /// Builds the dead letter for a result that `output` rejected. `record` is its encoding.
    pub(super) fn refused_result(
        &self,
        result: &ResultRow,
        mut record: ProduceRecord,
        output: &TopicName,
        reason: &str,
    ) -> ProduceRecord {
        record.partition = None;
        self.source(result.input, result.cause, &mut record.headers);
        record.headers.push(header(OUTPUT, output));
        self.sign(reason, &mut record.headers);
        record
    }

    fn source(&self, input: u32, offset: Option<Offset>, headers: &mut Vec<RecordHeader>) {
        headers.push(header(TOPIC, self.deployment.input_at(input)));
        headers.push(header(PARTITION, self.partition));
        headers.extend(offset.map(|offset| header(OFFSET, offset)));
    }

    fn sign(&self, reason: &str, headers: &mut Vec<RecordHeader>) {
        headers.extend(self.deployment.module.map(|module| header(MODULE, module)));
        headers.push(header(PROCESSOR, self.processor));
        headers.push(header(VERSION, self.deployment.version));
        headers.push(header(REASON, reason));
    }
}

fn original(letter: &DeadLetter) -> ProduceRecord {
    ProduceRecord {
        partition: None,
        timestamp: Some(letter.timestamp),
        key: letter.key.clone(),
        value: letter.value.clone(),
        headers: own_headers(&letter.headers),
    }
}

/// Returns the dead letter without the parts that its topic rejects.
pub(super) fn reduced(mut letter: ProduceRecord, refused: ErrorCode) -> ProduceRecord {
    if refused == ErrorCode::InvalidTimestamp {
        let timestamp = letter.timestamp.take();
        letter
            .headers
            .extend(timestamp.map(|timestamp| header(TIMESTAMP, timestamp.millis())));
    } else {
        letter.value = None;
        letter.key = letter.key.filter(|key| key.len() <= KEY_BYTES_MAX);
        letter.headers.retain(is_appended);
        letter
            .headers
            .push(header(OMITTED, "value and headers: the topic does not take them"));
    }
    letter
}

/// Converts the appended headers to log fields.
pub(super) fn fields(letter: &ProduceRecord) -> Vec<(String, String)> {
    let own = letter.headers.iter().filter(|header| is_appended(header));
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    own.map(|header| (text(&header.key), text(header.value.as_deref().unwrap_or_default())))
        .collect()
}

fn is_appended(header: &RecordHeader) -> bool {
    header.key.starts_with(PREFIX) || header.key.starts_with(LATE_PREFIX)
}

fn header(name: &'static str, value: impl std::fmt::Display) -> RecordHeader {
    RecordHeader {
        key: Bytes::from_static(name.as_bytes()),
        value: Some(Bytes::from(value.to_string())),
    }
}

pub(super) fn own_headers(headers: &[Header]) -> Vec<RecordHeader> {
    let headers = headers.iter().map(|header| RecordHeader {
        key: match &header.name {
            Cow::Borrowed(name) => Bytes::from_static(name.as_bytes()),
            Cow::Owned(name) => Bytes::copy_from_slice(name.as_bytes()),
        },
        value: header.value.clone(),
    });
    headers.collect()
}
