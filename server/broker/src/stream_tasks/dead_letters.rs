//! The dead-letter record format: the original key, value, headers and timestamp, followed by headers that give the
//! origin and the reason. The header names are documented in docs/processors.md.

use std::borrow::Cow;

use bytes::Bytes;
use client::ProduceRecord;
use model::record_batch::RecordHeader;
use model::{ErrorCode, Offset, PartitionIndex, TopicName};
use plugin::dead_letter::{
    MODULE, OFFSET, OMITTED, OUTPUT, PARTITION, PREFIX, PROCESSOR, REASON, TIMESTAMP, TOPIC, VERSION, WINDOW_END,
    WINDOW_START,
};
use plugin::{Digest, Header, ProcessorName};
use streams::{DeadLetter, DeadLetterSource};

/// The maximum key size kept when the value is omitted.
const KEY_BYTES_MAX: usize = 16 << 10;

/// The fields shared by all dead letters of a task.
#[derive(Clone, Debug)]
pub(super) struct Sender {
    pub(super) processor: ProcessorName,
    pub(super) version: u64,
    pub(super) module: Digest,
    pub(super) input: TopicName,
    pub(super) output: TopicName,
    pub(super) partition: PartitionIndex,
}

impl Sender {
    /// Builds the dead letter for a row or window that the plugin rejected or trapped on.
    pub(super) fn letter(&self, letter: &DeadLetter) -> ProduceRecord {
        let mut headers = own_headers(&letter.headers);
        match letter.source {
            DeadLetterSource::Row(offset) => self.source(Some(offset), &mut headers),
            DeadLetterSource::Window(window) => {
                self.source(None, &mut headers);
                headers.push(header(WINDOW_START, window.start.millis()));
                headers.push(header(WINDOW_END, window.end.millis()));
            }
        }
        self.sign(&letter.reason, &mut headers);
        ProduceRecord {
            partition: None,
            timestamp: Some(letter.timestamp),
            key: letter.key.clone(),
            value: letter.value.clone(),
            headers,
        }
    }

    /// Builds the dead letter for a result that the output topic rejected.
    pub(super) fn refused_result(
        &self,
        mut result: ProduceRecord,
        cause: Option<Offset>,
        reason: &str,
    ) -> ProduceRecord {
        result.partition = None;
        self.source(cause, &mut result.headers);
        result.headers.push(header(OUTPUT, &self.output));
        self.sign(reason, &mut result.headers);
        result
    }

    fn source(&self, offset: Option<Offset>, headers: &mut Vec<RecordHeader>) {
        headers.push(header(TOPIC, &self.input));
        headers.push(header(PARTITION, self.partition));
        if let Some(offset) = offset {
            headers.push(header(OFFSET, offset));
        }
    }

    fn sign(&self, reason: &str, headers: &mut Vec<RecordHeader>) {
        headers.push(header(MODULE, self.module));
        headers.push(header(PROCESSOR, &self.processor));
        headers.push(header(VERSION, self.version));
        headers.push(header(REASON, reason));
    }
}

/// Returns the dead letter without the parts that its topic rejects.
pub(super) fn reduced(mut letter: ProduceRecord, refused: ErrorCode) -> ProduceRecord {
    if let Some(timestamp) = letter.timestamp.take() {
        letter.headers.push(header(TIMESTAMP, timestamp.millis()));
    }
    if refused != ErrorCode::InvalidTimestamp {
        letter.value = None;
        letter.key = letter.key.filter(|key| key.len() <= KEY_BYTES_MAX);
        letter.headers.retain(|header| header.key.starts_with(PREFIX));
        letter
            .headers
            .push(header(OMITTED, "value and headers: the topic does not take them"));
    }
    letter
}

/// Converts the `dead-letter.` headers to log fields.
pub(super) fn fields(letter: &ProduceRecord) -> Vec<(String, String)> {
    let own = letter.headers.iter().filter(|header| header.key.starts_with(PREFIX));
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    own.map(|header| (text(&header.key), text(header.value.as_deref().unwrap_or_default())))
        .collect()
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
