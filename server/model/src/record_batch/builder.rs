//! Writes batches as Kafka's clients and broker do.

use bytes::Bytes;

use super::header::{HEADER_BYTES, seal};
use super::varint::{put_varint, put_varlong, varlong_bytes};
use super::{Attributes, BatchError, BatchHeader, Compression, ControlType, TimestampType, compress};
use crate::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

/// The idempotent or transactional producer of a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BatchProducer {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
    /// `None` for transaction markers, which have no sequence number.
    pub base_sequence: Option<Sequence>,
}

/// The header fields and compression settings of a batch.
#[derive(Clone, Debug, Default)]
pub struct BatchOptions {
    pub base_offset: Offset,
    pub partition_leader_epoch: Option<LeaderEpoch>,
    pub compression: Compression,
    /// The codec-specific level. `None` uses the codec's default.
    pub compression_level: Option<i32>,
    /// If set, readers use this timestamp for all records.
    pub log_append_time: Option<Timestamp>,
    pub producer: Option<BatchProducer>,
    pub transactional: bool,
    pub control: bool,
    pub delete_horizon: Option<Timestamp>,
}

/// Collects records and encodes them as one batch.
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    options: BatchOptions,
    /// Space for the header, followed by the uncompressed records.
    bytes: Vec<u8>,
    base_timestamp: Option<i64>,
    max_timestamp: i64,
    record_count: i32,
    last_offset_delta: Option<i32>,
    /// The minimum last offset delta. It accounts for records removed from the end of the batch.
    covered_offset_delta: i32,
}

impl BatchBuilder {
    #[must_use]
    pub fn new(options: BatchOptions) -> Self {
        let base_timestamp = options.delete_horizon.map(Timestamp::millis);
        BatchBuilder {
            options,
            bytes: vec![0; HEADER_BYTES],
            base_timestamp,
            max_timestamp: -1,
            record_count: 0,
            last_offset_delta: None,
            covered_offset_delta: 0,
        }
    }

    /// Extends the batch to at least `last_offset_delta`. The cleaner uses this to preserve a producer's last sequence
    /// number.
    pub fn cover(&mut self, last_offset_delta: i32) {
        self.covered_offset_delta = self.covered_offset_delta.max(last_offset_delta);
    }

    /// Adds a record at the next offset.
    ///
    /// # Errors
    /// [`BatchError::Unbuildable`] if the record or batch exceeds 2 GiB.
    pub fn append(
        &mut self,
        timestamp: Timestamp,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[(&str, Option<&[u8]>)],
    ) -> Result<(), BatchError> {
        self.append_at(
            self.next_offset_delta()?,
            timestamp,
            key,
            value,
            headers.iter().map(|(key, value)| (key.as_bytes(), *value)),
        )
    }

    /// Adds a record at `offset_delta`, which preserves gaps left by compaction.
    ///
    /// # Errors
    /// If `offset_delta` does not increase, or as in [`BatchBuilder::append`].
    pub fn append_at<'h>(
        &mut self,
        offset_delta: i32,
        timestamp: Timestamp,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: impl ExactSizeIterator<Item = (&'h [u8], Option<&'h [u8]>)> + Clone,
    ) -> Result<(), BatchError> {
        let (content_bytes, header_count) = measure(key, value, headers.clone())?;
        self.begin_record(offset_delta, timestamp, content_bytes)?;
        put_fields(&mut self.bytes, key, value, header_count, headers);
        Ok(())
    }

    /// Adds a record at the next offset. [`put_content`] has encoded its key, value and headers.
    ///
    /// # Errors
    /// As [`BatchBuilder::append`].
    pub fn append_content(&mut self, timestamp: Timestamp, content: &[u8]) -> Result<(), BatchError> {
        self.begin_record(self.next_offset_delta()?, timestamp, content.len())?;
        self.bytes.extend_from_slice(content);
        Ok(())
    }

    pub fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve(bytes);
    }

    fn next_offset_delta(&self) -> Result<i32, BatchError> {
        let next = self.last_offset_delta.map_or(Some(0), |last| last.checked_add(1));
        next.ok_or(BatchError::Unbuildable("too many records"))
    }

    /// Writes the part of a record that depends on its place in the batch.
    #[inline]
    fn begin_record(
        &mut self,
        offset_delta: i32,
        timestamp: Timestamp,
        content_bytes: usize,
    ) -> Result<(), BatchError> {
        if offset_delta < 0 || self.last_offset_delta.is_some_and(|last| offset_delta <= last) {
            return Err(BatchError::Unbuildable("offset deltas must increase"));
        }
        let timestamp = timestamp.millis();
        let base = *self.base_timestamp.get_or_insert(timestamp);
        let timestamp_delta = timestamp.wrapping_sub(base);
        let body_bytes = 1 + varlong_bytes(timestamp_delta) + varlong_bytes(i64::from(offset_delta)) + content_bytes;
        let length = i32::try_from(body_bytes).map_err(|_| TOO_LARGE)?;
        if self.bytes.len() + body_bytes > BATCH_BYTES_MAX {
            return Err(TOO_LARGE);
        }
        put_varint(&mut self.bytes, length);
        self.bytes.push(0);
        put_varlong(&mut self.bytes, timestamp_delta);
        put_varint(&mut self.bytes, offset_delta);
        self.max_timestamp = self.max_timestamp.max(timestamp);
        self.record_count += 1;
        self.last_offset_delta = Some(offset_delta);
        Ok(())
    }

    /// Adds a control record; the batch must have been begun with `control`.
    ///
    /// # Errors
    /// As [`BatchBuilder::append`].
    pub fn append_control(
        &mut self,
        control: ControlType,
        timestamp: Timestamp,
        value: &[u8],
    ) -> Result<(), BatchError> {
        debug_assert!(self.options.control, "control records belong in control batches");
        self.append(timestamp, Some(&control.key()), Some(value), &[])
    }

    #[must_use]
    pub fn record_count(&self) -> i32 {
        self.record_count
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.record_count == 0
    }

    /// The size the batch would have now without compression.
    #[must_use]
    pub fn uncompressed_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Encodes the batch. It may be empty: the cleaner keeps empty batches to preserve producer sequences.
    ///
    /// # Errors
    /// If the batch exceeds 2 GiB or offset 2^63 - 1, or the compression level is out of range.
    pub fn build(self) -> Result<Bytes, BatchError> {
        let options = &self.options;
        let mut bytes = self.bytes;
        if options.compression != Compression::None && self.record_count > 0 {
            let compressed = compress(options.compression, options.compression_level, &bytes[HEADER_BYTES..])?;
            bytes.truncate(HEADER_BYTES);
            bytes.extend_from_slice(&compressed);
        }
        let timestamp_type = match options.log_append_time {
            Some(_) => TimestampType::LogAppendTime,
            None => TimestampType::CreateTime,
        };
        let header = BatchHeader {
            base_offset: options.base_offset.get(),
            batch_length: 0,
            partition_leader_epoch: options.partition_leader_epoch.map_or(-1, LeaderEpoch::get),
            crc: 0,
            attributes: Attributes::default()
                .with_compression(options.compression)
                .with_timestamp_type(timestamp_type)
                .with_flags(options.transactional, options.control, options.delete_horizon.is_some()),
            last_offset_delta: self.last_offset_delta.unwrap_or(0).max(self.covered_offset_delta),
            base_timestamp: self.base_timestamp.unwrap_or(-1),
            max_timestamp: options.log_append_time.map_or(self.max_timestamp, Timestamp::millis),
            producer_id: options.producer.map_or(-1, |producer| producer.id.get()),
            producer_epoch: options.producer.map_or(-1, |producer| producer.epoch.get()),
            base_sequence: options
                .producer
                .and_then(|producer| producer.base_sequence)
                .map_or(-1, Sequence::get),
            record_count: self.record_count,
        };
        seal(header, &mut bytes)?;
        BatchHeader::parse(&bytes)?;
        Ok(Bytes::from(bytes))
    }
}

const TOO_LARGE: BatchError = BatchError::Unbuildable("the batch would exceed 2 GiB");
const BATCH_BYTES_MAX: usize = i32::MAX as usize - 16;

/// Encodes the key, value and headers of a record for [`BatchBuilder::append_content`].
///
/// # Errors
/// If one of them exceeds 2 GiB. Nothing is written then.
#[inline]
pub fn put_content<'h>(
    output: &mut Vec<u8>,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: impl Iterator<Item = (&'h [u8], Option<&'h [u8]>)> + Clone,
) -> Result<(), BatchError> {
    let (content_bytes, header_count) = measure(key, value, headers.clone())?;
    output.reserve(content_bytes);
    put_fields(output, key, value, header_count, headers);
    Ok(())
}

/// Returns the size of the encoded content, and the number of headers.
#[inline]
fn measure<'h>(
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: impl Iterator<Item = (&'h [u8], Option<&'h [u8]>)>,
) -> Result<(usize, i32), BatchError> {
    let (mut bytes, mut count) = (field_bytes(key)? + field_bytes(value)?, 0_usize);
    for (key, value) in headers {
        bytes += field_bytes(Some(key))? + field_bytes(value)?;
        count += 1;
    }
    let count = i32::try_from(count).map_err(|_| BatchError::Unbuildable("too many headers"))?;
    Ok((bytes + varlong_bytes(i64::from(count)), count))
}

#[inline]
fn put_fields<'h>(
    output: &mut Vec<u8>,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    header_count: i32,
    headers: impl Iterator<Item = (&'h [u8], Option<&'h [u8]>)>,
) {
    put_field(output, key);
    put_field(output, value);
    put_varint(output, header_count);
    for (key, value) in headers {
        put_field(output, Some(key));
        put_field(output, value);
    }
}

#[inline]
fn field_bytes(field: Option<&[u8]>) -> Result<usize, BatchError> {
    match field {
        None => Ok(1),
        Some(field) => {
            let length = i32::try_from(field.len()).map_err(|_| TOO_LARGE)?;
            Ok(varlong_bytes(i64::from(length)) + field.len())
        }
    }
}

#[inline]
fn put_field(output: &mut Vec<u8>, field: Option<&[u8]>) {
    match field {
        None => put_varint(output, -1),
        Some(field) => {
            put_varint(
                output,
                i32::try_from(field.len()).expect("the size was checked earlier"),
            );
            output.extend_from_slice(field);
        }
    }
}
