//! Validates a produced batch on the leader and prepares it for the log.
//!
//! The payload changes only if the topic requires a different compression. The base offset, leader epoch and, if
//! needed, maximum timestamp are updated in the header.

use std::borrow::Cow;

use bytes::Bytes;
use model::record_batch::{
    Attributes, Batch, BatchBuilder, BatchError, BatchHeader, BatchOptions, BatchProducer, Compression,
    DecompressionLimit, HEADER_BYTES, Prefixes, RECORDS_LISTED_MAX, RecordReader, TimestampType, Walk, keyless_records,
    records_with_timestamp, walk, walk_noting_prefixes,
};
use model::{ErrorCode, Timestamp};

use super::Origin;
use crate::disk;
use crate::options::{CompressionPolicy, LogOptions};
use crate::producer_state::ProducerError;

/// An error appending a batch.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    #[error("the batch is corrupt")]
    Corrupt(#[source] BatchError),
    #[error("record batch of {size_bytes} bytes exceeds the limit of {size_bytes_max} bytes (max.message.bytes)")]
    TooLarge { size_bytes: usize, size_bytes_max: usize },
    #[error("{0}")]
    InvalidBatch(&'static str),
    #[error("{} of the records are invalid: {what}", .records.len())]
    InvalidRecords { what: &'static str, records: Vec<i32> },
    #[error("{} of the records have a timestamp outside of the allowed range", .records.len())]
    InvalidTimestamp { records: Vec<i32> },
    #[error("a producer must not set the timestamp type to LogAppendTime")]
    InvalidTimestampType { records: Vec<i32> },
    #[error("the producer's batch was rejected")]
    Producer(#[from] ProducerError),
    #[error("offset {first} is below the log end offset {log_end}")]
    OffsetsGoBack {
        first: model::Offset,
        log_end: model::Offset,
    },
    #[error("the log has reached the maximum offset")]
    OffsetsExhausted,
    #[error("the log's disk has failed")]
    Offline,
    #[error("the disk is full")]
    DiskFull,
    #[error("cannot write to the log")]
    Io(#[source] std::io::Error),
}

impl AppendError {
    /// The error code returned to the client.
    #[must_use]
    pub fn error_code(&self) -> ErrorCode {
        match self {
            AppendError::Corrupt(BatchError::Magic(_) | BatchError::BaseOffset(_)) => ErrorCode::InvalidRecord,
            AppendError::Corrupt(BatchError::LastOffsetDelta(_) | BatchError::RecordCount(_)) => {
                ErrorCode::InvalidRecord
            }
            AppendError::Corrupt(BatchError::OffsetOverflow) => ErrorCode::InvalidRecord,
            AppendError::Corrupt(BatchError::Record { .. } | BatchError::TrailingBytes(_)) => ErrorCode::InvalidRecord,
            AppendError::Corrupt(BatchError::DecompressedTooLarge { .. }) => ErrorCode::InvalidRecord,
            // The checksum is right, so the batch was built that way. CORRUPT_MESSAGE would make the producer retry it.
            AppendError::Corrupt(BatchError::Compressed(_) | BatchError::UnknownCompression(_)) => {
                ErrorCode::InvalidRecord
            }
            AppendError::Corrupt(_) => ErrorCode::CorruptMessage,
            AppendError::TooLarge { .. } => ErrorCode::MessageTooLarge,
            AppendError::InvalidBatch(_) | AppendError::InvalidRecords { .. } => ErrorCode::InvalidRecord,
            AppendError::InvalidTimestamp { .. } | AppendError::InvalidTimestampType { .. } => {
                ErrorCode::InvalidTimestamp
            }
            AppendError::Producer(ProducerError::Fenced { .. } | ProducerError::LateMarker { .. }) => {
                ErrorCode::InvalidProducerEpoch
            }
            AppendError::Producer(ProducerError::NotTransactional { .. }) => ErrorCode::InvalidTxnState,
            AppendError::Producer(ProducerError::CoordinatorFenced { .. }) => ErrorCode::TransactionCoordinatorFenced,
            AppendError::Producer(ProducerError::OutOfOrder { .. }) => ErrorCode::OutOfOrderSequenceNumber,
            AppendError::OffsetsGoBack { .. } | AppendError::OffsetsExhausted => ErrorCode::UnknownServerError,
            AppendError::Offline | AppendError::DiskFull | AppendError::Io(_) => ErrorCode::KafkaStorageError,
        }
    }

    /// Copies the error for another batch of the same failed write.
    pub(super) fn for_another(&self) -> Self {
        match self {
            AppendError::DiskFull => AppendError::DiskFull,
            AppendError::Io(error) => AppendError::Io(std::io::Error::new(error.kind(), error.to_string())),
            _ => AppendError::Offline,
        }
    }

    pub(super) fn from_write(error: std::io::Error) -> Self {
        if disk::is_full(&error) {
            AppendError::DiskFull
        } else {
            AppendError::Io(error)
        }
    }
}

impl From<BatchError> for AppendError {
    fn from(error: BatchError) -> Self {
        AppendError::Corrupt(error)
    }
}

/// One batch for a leader to append.
#[derive(Clone, Copy, Debug)]
pub enum IncomingBatch<'a> {
    /// As it was sent. The log validates it.
    Raw(&'a [u8]),
    Validated(&'a ValidatedBatch),
}

impl<'a> From<&'a [u8]> for IncomingBatch<'a> {
    fn from(records: &'a [u8]) -> Self {
        IncomingBatch::Raw(records)
    }
}

impl<'a> IncomingBatch<'a> {
    pub(super) fn validate(
        self,
        options: &LogOptions,
        origin: Origin,
        now: Timestamp,
    ) -> Result<Prepared<'a>, AppendError> {
        match self {
            IncomingBatch::Raw(records) => prepare(&parse_valid_batch(records, options, origin)?, options, origin, now),
            IncomingBatch::Validated(batch) => Ok(Prepared {
                header: batch.header,
                payload: Cow::Borrowed(&batch.payload),
                inspected_bytes: batch.inspected_bytes,
                prefixes: batch.prefixes,
            }),
        }
    }
}

/// A producer's batch that has passed all checks that do not depend on the log's content. Making one needs no access to
/// the log, so decompression can run on any thread without holding up other writers.
#[derive(Debug)]
pub struct ValidatedBatch {
    header: BatchHeader,
    payload: Bytes,
    inspected_bytes: usize,
    prefixes: Option<[Prefixes; 2]>,
}

impl ValidatedBatch {
    /// Validates `records` and converts them to the topic's compression.
    ///
    /// # Errors
    /// The error that appending `records` with [`Origin::Client`] would give.
    pub fn new(records: &Bytes, options: &LogOptions, now: Timestamp) -> Result<Self, AppendError> {
        let prepared = IncomingBatch::Raw(records).validate(options, Origin::Client, now)?;
        Ok(ValidatedBatch {
            header: prepared.header,
            payload: match prepared.payload {
                Cow::Borrowed(payload) => records.slice_ref(payload),
                Cow::Owned(payload) => payload.into(),
            },
            inspected_bytes: prepared.inspected_bytes,
            prefixes: prepared.prefixes,
        })
    }

    /// The header of the batch, before the log assigns its offsets.
    #[must_use]
    pub fn header(&self) -> BatchHeader {
        self.header
    }

    /// The size of the batch in the log.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        self.header.size_bytes()
    }

    /// Of the keys and of the values, with [`LogOptions::notes_prefixes`].
    #[must_use]
    pub fn prefixes(&self) -> Option<[Prefixes; 2]> {
        self.prefixes
    }

    /// The uncompressed size of the records, or 0 if validation did not read them.
    #[must_use]
    pub fn inspected_bytes(&self) -> usize {
        self.inspected_bytes
    }
}

/// A batch that needs only its offset and epoch before it is written.
pub(super) struct Prepared<'a> {
    pub(super) header: BatchHeader,
    pub(super) payload: Cow<'a, [u8]>,
    inspected_bytes: usize,
    prefixes: Option<[Prefixes; 2]>,
}

/// Parses the single batch in `records` and validates its header and checksum. All later steps rely on this.
fn parse_valid_batch<'a>(records: &'a [u8], options: &LogOptions, origin: Origin) -> Result<Batch<'a>, AppendError> {
    let (batch, rest) = Batch::split_first(records)?;
    let header = &batch.header;
    if !rest.is_empty() {
        return Err(AppendError::InvalidBatch("more than one batch for a partition"));
    }
    if origin == Origin::Client && header.base_offset != 0 {
        return Err(AppendError::InvalidBatch(
            "the base offset of a produced batch is not 0",
        ));
    }
    let size_bytes = batch.bytes().len();
    // A transaction stays open until it has its marker, so no setting may refuse one.
    let is_marker = origin == Origin::Coordinator && header.attributes.is_control();
    if size_bytes > options.max_message_bytes && origin != Origin::Quorum && !is_marker {
        return Err(AppendError::TooLarge {
            size_bytes,
            size_bytes_max: options.max_message_bytes,
        });
    }
    batch.check_crc()?;
    if header.record_count == 0 {
        return Err(AppendError::InvalidBatch("a produced batch has no records"));
    }
    if header.last_offset_delta != header.record_count - 1 {
        return Err(AppendError::InvalidBatch(
            "the record count is not the last offset delta plus 1",
        ));
    }
    if origin == Origin::Client {
        if header.attributes.is_control() {
            return Err(AppendError::InvalidBatch("clients cannot write control batches"));
        }
        if header.producer_id().is_some() && (header.base_sequence().is_none() || header.producer_epoch().is_none()) {
            return Err(AppendError::InvalidBatch("a producer's batch has no sequence or epoch"));
        }
        if header.attributes.is_transactional() && header.producer_id().is_none() {
            return Err(AppendError::InvalidBatch("a transactional batch has no producer"));
        }
    }
    Ok(batch)
}

/// Applies the topic's configuration to a valid batch.
fn prepare<'a>(
    batch: &Batch<'a>,
    options: &LogOptions,
    origin: Origin,
    now: Timestamp,
) -> Result<Prepared<'a>, AppendError> {
    let header = batch.header;
    let compression = header.attributes.compression()?;
    if origin == Origin::Quorum {
        return Ok(Prepared {
            header,
            payload: Cow::Borrowed(batch.payload()),
            inspected_bytes: 0,
            prefixes: None,
        });
    }
    let target = match options.compression {
        CompressionPolicy::Fixed {
            compression: wanted,
            level,
        } if wanted != compression && !header.attributes.is_control() => Some((wanted, level)),
        _ => None,
    };
    let is_marked = header.attributes.timestamp_type() == TimestampType::LogAppendTime;
    if is_marked && (options.timestamp_type == TimestampType::LogAppendTime || header.max_timestamp == -1) {
        let records = (0..header.record_count).take(RECORDS_LISTED_MAX).collect();
        return Err(AppendError::InvalidTimestampType { records });
    }
    // As in Kafka, a CreateTime topic clears the mark. Consumers then see the records' own timestamps, so those count.
    let mut unmarked = *batch;
    unmarked.header = header.with_max_timestamp(TimestampType::CreateTime, header.max_timestamp);
    let batch = &unmarked;
    // Recompression holds all records in memory, so it has a lower cap than validation, which streams.
    let limit = match target {
        _ if header.attributes.is_control() => crate::scan::MARKER_LIMIT,
        Some(_) => DecompressionLimit::bytes(options.decompression_limit.get().min(DecompressionLimit::DEFAULT.get())),
        None => options.decompression_limit,
    };
    // Some clients do not set the maximum timestamp, so it must be computed from the records.
    let unstamped = header.max_timestamp < header.base_timestamp;
    let is_opened = compression == Compression::None
        || options.validate_records
        || options.compact
        || options.timestamp_before_max_ms != i64::MAX
        || target.is_some()
        || is_marked
        || unstamped;
    let found = match options.notes_prefixes {
        true => Some(walk_noting_prefixes(batch, limit)?),
        false => is_opened.then(|| walk(batch, limit)).transpose()?,
    };
    if options.compact && !header.attributes.is_control() && found.is_some_and(|found| found.keyless_count > 0) {
        let records = keyless_records(batch, options.decompression_limit)?;
        return Err(AppendError::InvalidRecords {
            what: "a record of a compacted topic has no key",
            records,
        });
    }
    let mut stamped = match options.timestamp_type {
        TimestampType::LogAppendTime => header.with_max_timestamp(TimestampType::LogAppendTime, now.millis()),
        TimestampType::CreateTime => {
            check_timestamps(batch, found.as_ref(), options, now)?;
            let max_timestamp = found.map_or(header.max_timestamp, |found| found.max_timestamp);
            header.with_max_timestamp(TimestampType::CreateTime, max_timestamp)
        }
    };
    let (header, payload) = match target {
        Some((compression, level)) => recompress(batch, &stamped, compression, level, options)?,
        None => {
            if stamped != header {
                stamped.seal(batch.payload());
            }
            (stamped, Cow::Borrowed(batch.payload()))
        }
    };
    Ok(Prepared {
        header,
        payload,
        inspected_bytes: found.map_or(0, |found| found.records_bytes),
        prefixes: found.and_then(|found| found.prefixes),
    })
}

/// Checks record timestamps against the broker's clock, using `message.timestamp.before.max.ms` and `.after.max.ms`.
/// Records without a timestamp are accepted.
fn check_timestamps(
    batch: &Batch<'_>,
    found: Option<&Walk>,
    options: &LogOptions,
    now: Timestamp,
) -> Result<(), AppendError> {
    let earliest = now.millis().saturating_sub(options.timestamp_before_max_ms);
    let latest = now.millis().saturating_add(options.timestamp_after_max_ms);
    let (min, max) = match found {
        Some(found) => (found.min_timestamp, found.max_timestamp),
        None => (batch.header.base_timestamp, batch.header.max_timestamp),
    };
    let is_outside = |timestamp: i64| timestamp != -1 && (timestamp < earliest || timestamp > latest);
    if !is_outside(max) && (min >= earliest || options.timestamp_before_max_ms == i64::MAX) {
        return Ok(());
    }
    let records = records_with_timestamp(batch, options.decompression_limit, is_outside)?;
    if records.is_empty() {
        Ok(())
    } else {
        Err(AppendError::InvalidTimestamp { records })
    }
}

fn recompress<'a>(
    batch: &Batch<'_>,
    header: &BatchHeader,
    compression: Compression,
    level: Option<i32>,
    options: &LogOptions,
) -> Result<(BatchHeader, Cow<'a, [u8]>), AppendError> {
    let attributes: Attributes = header.attributes;
    let log_append_time = match attributes.timestamp_type() {
        TimestampType::CreateTime => None,
        TimestampType::LogAppendTime => Some(Timestamp::from_millis(header.max_timestamp)),
    };
    let producer = header.producer_id().zip(header.producer_epoch());
    let mut builder = BatchBuilder::new(BatchOptions {
        compression,
        compression_level: level,
        log_append_time,
        producer: producer.map(|(id, epoch)| BatchProducer {
            id,
            epoch,
            base_sequence: header.base_sequence(),
        }),
        transactional: attributes.is_transactional(),
        ..BatchOptions::default()
    });
    let mut reader = RecordReader::new(*batch, options.decompression_limit)?;
    let mut offset_delta = 0;
    while let Some(record) = reader.next_record()? {
        let headers: Vec<_> = record.headers.map(|header| (header.key, header.value)).collect();
        builder.append_at(
            offset_delta,
            record.timestamp,
            record.key,
            record.value,
            headers.into_iter(),
        )?;
        offset_delta += 1;
    }
    let bytes = builder.build()?;
    if bytes.len() > options.max_message_bytes {
        return Err(AppendError::TooLarge {
            size_bytes: bytes.len(),
            size_bytes_max: options.max_message_bytes,
        });
    }
    let header = BatchHeader::parse(&bytes)?;
    Ok((header, Cow::Owned(bytes[HEADER_BYTES..].to_vec())))
}
