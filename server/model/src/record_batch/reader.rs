//! Decodes the records of a batch: a streaming reader and an iterator of owned records.
//!
//! A record is `length, attributes, timestamp delta, offset delta, key, value, headers`; all numbers except the
//! attributes byte are zigzag varints. Strings and byte arrays have a length prefix, where -1 means null (not allowed
//! for header keys).

use std::borrow::Cow;

use bytes::Bytes;

use super::compression::ZEROS;
use super::prefix::Prefixes;
use super::short_record::ShortRecord;
use super::varint::{VARINT_BYTES_MAX, take_varint, take_varlong, take_zigzag};
use super::{Batch, BatchError, BatchHeader, Compression, DecompressionLimit, Decompressor, TimestampType, decompress};
use crate::{Offset, Timestamp};

/// The minimum record size: length, attributes, two deltas, two null lengths and the header count.
const RECORD_BYTES_MIN: usize = 7;

/// One record, borrowed from the bytes of its batch (or from the buffer of a [`RecordReader`]).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RecordView<'a> {
    pub offset: Offset,
    /// Negative only where the producer gave none (-1).
    pub timestamp: Timestamp,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: Headers<'a>,
}

impl RecordView<'_> {
    /// The size of the key, the value and the headers.
    #[inline]
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        let length = |field: Option<&[u8]>| field.map_or(0, <[u8]>::len);
        let headers: usize = self.headers.map(|header| header.key.len() + length(header.value)).sum();
        length(self.key) + length(self.value) + headers
    }

    /// The record with a share of the buffer that it is borrowed from.
    ///
    /// # Panics
    /// If it is borrowed from another.
    #[inline(always)]
    #[must_use]
    pub fn shared(&self, buffer: &Bytes) -> Record {
        let share = |part: &[u8]| buffer.slice_ref(part);
        let mut headers = Vec::new();
        if !self.headers.is_empty() {
            headers.extend(self.headers.map(|header| RecordHeader {
                key: share(header.key),
                value: header.value.map(share),
            }));
        }
        Record {
            offset: self.offset,
            timestamp: self.timestamp,
            key: self.key.map(share),
            value: self.value.map(share),
            headers,
        }
    }
}

/// The headers of one record, already checked, parsed again while iterating.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Headers<'a> {
    count: i32,
    bytes: &'a [u8],
}

/// One header of a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HeaderView<'a> {
    /// UTF-8 by convention, but not validated.
    pub key: &'a [u8],
    pub value: Option<&'a [u8]>,
}

impl HeaderView<'_> {
    #[must_use]
    pub fn key_text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(self.key)
    }
}

impl Headers<'_> {
    pub const EMPTY: Headers<'static> = Headers { count: 0, bytes: &[] };

    #[must_use]
    pub fn len(&self) -> usize {
        usize::try_from(self.count).unwrap_or(0)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }
}

impl<'a> Iterator for Headers<'a> {
    type Item = HeaderView<'a>;

    #[inline]
    fn next(&mut self) -> Option<HeaderView<'a>> {
        if self.count == 0 {
            return None;
        }
        self.count -= 1;
        take_header(&mut self.bytes).ok()
    }
}

/// One record that owns (shares) its bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    pub offset: Offset,
    /// Negative only where the producer gave none (-1).
    pub timestamp: Timestamp,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<RecordHeader>,
}

impl Record {
    /// The size of the key, the value and the headers.
    #[inline]
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        let length = |field: &Option<Bytes>| field.as_ref().map_or(0, Bytes::len);
        let headers: usize = self.headers.iter().map(|it| it.key.len() + length(&it.value)).sum();
        length(&self.key) + length(&self.value) + headers
    }
}

/// One header of a [`Record`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordHeader {
    pub key: Bytes,
    pub value: Option<Bytes>,
}

/// A record with its offset and timestamp still relative to the batch.
pub(super) struct RawRecord<'a> {
    timestamp_delta: i64,
    offset_delta: i32,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
    headers: Headers<'a>,
}

impl<'a> RawRecord<'a> {
    /// Parses exactly one record body, without its length prefix.
    #[inline(always)]
    fn parse(mut body: &'a [u8]) -> Result<RawRecord<'a>, &'static str> {
        let (_attributes, rest) = body.split_first().ok_or("no attributes")?;
        body = rest;
        let timestamp_delta = take_varlong(&mut body).ok_or("bad timestamp delta")?;
        let offset_delta = take_varint(&mut body).ok_or("bad offset delta")?;
        let key = take_nullable(&mut body).ok_or("bad key length")?;
        let value = take_nullable(&mut body).ok_or("bad value length")?;
        let count = take_varint(&mut body).ok_or("bad header count")?;
        if count < 0 {
            return Err("negative header count");
        }
        let headers = Headers { count, bytes: body };
        for _ in 0..count {
            take_header(&mut body)?;
        }
        if !body.is_empty() {
            return Err("trailing bytes after the last field");
        }
        Ok(RawRecord {
            timestamp_delta,
            offset_delta,
            key,
            value,
            headers,
        })
    }

    #[inline(always)]
    fn view(&self, header: &BatchHeader, index: i32) -> Result<RecordView<'a>, BatchError> {
        if self.offset_delta < 0 || self.offset_delta > header.last_offset_delta {
            return Err(BatchError::Record {
                index,
                what: "offset delta outside of the batch",
            });
        }
        Ok(RecordView {
            offset: header.first_offset().plus(i64::from(self.offset_delta)),
            timestamp: Timestamp::from_millis(timestamp(header, self.timestamp_delta)),
            key: self.key,
            value: self.value,
            headers: self.headers,
        })
    }
}

impl RawRecord<'_> {
    #[inline(always)]
    pub(super) fn note_prefixes(&self, both: &mut [Prefixes; 2]) {
        self.key.inspect(|it| both[0].note(it));
        self.value.inspect(|it| both[1].note(it));
        if !self.headers.is_empty() {
            self.headers.for_each(|it| Prefixes::note_header(both, it.key));
        }
    }
}

impl From<RawRecord<'_>> for ShortRecord {
    fn from(raw: RawRecord<'_>) -> Self {
        ShortRecord {
            timestamp_delta: raw.timestamp_delta,
            offset_delta: raw.offset_delta,
            is_keyless: raw.key.is_none(),
        }
    }
}

/// The record's timestamp, or the batch's with `LogAppendTime`.
#[inline]
pub(super) fn timestamp(header: &BatchHeader, delta: i64) -> i64 {
    match header.attributes.timestamp_type() {
        TimestampType::CreateTime => header.base_timestamp.wrapping_add(delta),
        TimestampType::LogAppendTime => header.max_timestamp,
    }
}

#[inline(always)]
fn take_nullable<'a>(input: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let zigzag = take_zigzag(input, u32::BITS)?;
    if zigzag & 1 == 1 {
        return (zigzag == 1).then_some(None);
    }
    let (field, rest) = input.split_at_checked((zigzag >> 1) as usize)?;
    *input = rest;
    Some(Some(field))
}

#[inline(always)]
fn take_header<'a>(input: &mut &'a [u8]) -> Result<HeaderView<'a>, &'static str> {
    let key = take_nullable(input).flatten().ok_or("bad header key")?;
    let value = take_nullable(input).ok_or("bad header value")?;
    Ok(HeaderView { key, value })
}

/// Takes one record off uncompressed `input`.
#[inline(always)]
pub(super) fn take_record<'a>(input: &mut &'a [u8], index: i32) -> Result<RawRecord<'a>, BatchError> {
    let malformed = |what| BatchError::Record { index, what };
    let length = take_varint(input).ok_or_else(|| malformed("bad length"))?;
    let length = usize::try_from(length).map_err(|_| malformed("negative length"))?;
    let (body, rest) = input
        .split_at_checked(length)
        .ok_or_else(|| malformed("length exceeds the rest of the batch"))?;
    *input = rest;
    RawRecord::parse(body).map_err(malformed)
}

/// Reads one batch record by record, holding one record (and one codec window) in memory.
pub struct RecordReader<'a> {
    header: BatchHeader,
    next_index: i32,
    source: Source<'a>,
}

enum Source<'a> {
    Plain(&'a [u8]),
    Compressed {
        decompressor: Box<Decompressor<'a>>,
        buffer: Vec<u8>,
        start: usize,
        limit: usize,
    },
}

impl<'a> RecordReader<'a> {
    /// # Errors
    /// If the compression is not known or cannot be set up.
    pub fn new(batch: Batch<'a>, limit: DecompressionLimit) -> Result<Self, BatchError> {
        let header = batch.header;
        let source = match header.attributes.compression()? {
            Compression::None => Source::Plain(batch.payload()),
            // A batch that the cleaner emptied has no compressed stream at all.
            _ if header.record_count == 0 && batch.payload().is_empty() => Source::Plain(&[]),
            compression => Source::Compressed {
                decompressor: Box::new(Decompressor::new(compression, batch.payload(), limit)?),
                buffer: Vec::new(),
                start: 0,
                limit: limit.get(),
            },
        };
        Ok(RecordReader {
            header,
            next_index: 0,
            source,
        })
    }

    /// Returns the next record, or `None` at the end of the batch.
    ///
    /// # Errors
    /// If a record is malformed or bytes follow the last one. The reader must then be discarded.
    pub fn next_record(&mut self) -> Result<Option<RecordView<'_>>, BatchError> {
        let header = self.header;
        match self.next_raw()? {
            Some((raw, index)) => raw.view(&header, index).map(Some),
            None => Ok(None),
        }
    }

    fn next_raw(&mut self) -> Result<Option<(RawRecord<'_>, i32)>, BatchError> {
        let index = self.next_index;
        let at_end = index >= self.header.record_count;
        match &mut self.source {
            Source::Plain(rest) if at_end => {
                if rest.is_empty() {
                    Ok(None)
                } else {
                    Err(BatchError::TrailingBytes(self.header.record_count))
                }
            }
            Source::Plain(rest) => {
                self.next_index += 1;
                Ok(Some((take_record(rest, index)?, index)))
            }
            Source::Compressed {
                decompressor,
                buffer,
                start,
                ..
            } if at_end => {
                if *start == buffer.len() && fill(decompressor, buffer, start)? == 0 {
                    Ok(None)
                } else {
                    Err(BatchError::TrailingBytes(self.header.record_count))
                }
            }
            Source::Compressed {
                decompressor,
                buffer,
                start,
                limit,
            } => {
                self.next_index += 1;
                let length = fill_record(decompressor, buffer, start, *limit, index)?;
                let body = &buffer[*start..*start + length];
                *start += length;
                let raw = RawRecord::parse(body).map_err(|what| BatchError::Record { index, what })?;
                Ok(Some((raw, index)))
            }
        }
    }
}

/// Buffers one complete record, advances `start` past its length prefix and returns the length.
fn fill_record(
    decompressor: &mut Decompressor<'_>,
    buffer: &mut Vec<u8>,
    start: &mut usize,
    limit: usize,
    index: i32,
) -> Result<usize, BatchError> {
    let malformed = |what| BatchError::Record { index, what };
    let length = loop {
        let mut input = &buffer[*start..];
        let available = input.len();
        if let Some(length) = take_varint(&mut input) {
            *start += available - input.len();
            break length;
        }
        if available >= VARINT_BYTES_MAX || fill(decompressor, buffer, start)? == 0 {
            return Err(malformed("bad length"));
        }
    };
    let length = usize::try_from(length).map_err(|_| malformed("negative length"))?;
    if length > limit {
        return Err(BatchError::DecompressedTooLarge { limit });
    }
    while buffer.len() - *start < length {
        if fill(decompressor, buffer, start)? == 0 {
            return Err(malformed("length exceeds the rest of the batch"));
        }
    }
    Ok(length)
}

/// Discards the bytes before `start` and decompresses more into the buffer.
fn fill(decompressor: &mut Decompressor<'_>, buffer: &mut Vec<u8>, start: &mut usize) -> Result<usize, BatchError> {
    buffer.drain(..*start);
    *start = 0;
    let filled = buffer.len();
    buffer.extend_from_slice(&ZEROS);
    let read = decompressor.read_some(&mut buffer[filled..]);
    buffer.truncate(filled + *read.as_ref().unwrap_or(&0));
    read
}

/// Iterates over the records of the first batch in `batch`, without verifying the checksum. Uncompressed records share
/// the input. Compressed records share one buffer of at most `limit` bytes.
///
/// # Errors
/// If the header is invalid, the batch is truncated or decompression fails.
pub fn records(batch: &Bytes, limit: DecompressionLimit) -> Result<Records, BatchError> {
    let (first, _) = Batch::split_first(batch)?;
    let header = first.header;
    let payload = batch.slice_ref(first.payload());
    let payload = match header.attributes.compression()? {
        Compression::None => payload,
        _ if header.record_count == 0 && payload.is_empty() => payload,
        compression => Bytes::from(decompress(compression, &payload, limit)?),
    };
    Ok(Records {
        header,
        payload,
        at: 0,
        next_index: 0,
    })
}

/// The iterator behind [`records`]; it ends after the first error.
#[derive(Clone, Debug)]
pub struct Records {
    header: BatchHeader,
    payload: Bytes,
    at: usize,
    next_index: i32,
}

impl Records {
    /// An upper bound on the number of remaining records at or above an offset.
    #[must_use]
    pub fn remaining_from(&self, offset: Offset) -> usize {
        let count = usize::try_from(self.header.record_count - self.next_index).unwrap_or(0);
        let offsets = usize::try_from(self.header.next_offset().since(offset)).unwrap_or(0);
        count
            .min(offsets)
            .min((self.payload.len() - self.at) / RECORD_BYTES_MIN)
    }

    /// Lends the next records to `take`, each with its buffer, until it returns false. That record stays the next. Returns whether the
    /// batch has ended.
    ///
    /// # Errors
    /// If a record is malformed or bytes follow the last one.
    #[inline]
    pub fn lend(&mut self, mut take: impl FnMut(RecordView<'_>, &Bytes) -> bool) -> Result<bool, BatchError> {
        while let Some((record, end)) = self.peek()? {
            if !take(record, &self.payload) {
                return Ok(false);
            }
            self.at = end;
            self.next_index += 1;
        }
        Ok(true)
    }

    /// The next record, and where it ends in the payload.
    #[inline(always)]
    fn peek(&self) -> Result<Option<(RecordView<'_>, usize)>, BatchError> {
        let mut rest = &self.payload[self.at..];
        if self.next_index < self.header.record_count {
            let record = take_record(&mut rest, self.next_index)?.view(&self.header, self.next_index)?;
            return Ok(Some((record, self.payload.len() - rest.len())));
        }

        if !rest.is_empty() {
            return Err(BatchError::TrailingBytes(self.header.record_count));
        }
        Ok(None)
    }
}

impl Iterator for Records {
    type Item = Result<Record, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        match self.peek().transpose()? {
            Ok((record, end)) => {
                let record = record.shared(&self.payload);
                self.at = end;
                self.next_index += 1;
                Some(Ok(record))
            }
            Err(error) => {
                self.at = self.payload.len();
                self.next_index = self.header.record_count;
                Some(Err(error))
            }
        }
    }
}

/// The type of a control record. The key holds a version and this number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[repr(i16)]
pub enum ControlType {
    Abort = 0,
    Commit = 1,
    LeaderChange = 2,
    SnapshotHeader = 3,
    SnapshotFooter = 4,
    KRaftVersion = 5,
    KRaftVoters = 6,
}

impl ControlType {
    const ALL: [ControlType; 7] = [
        ControlType::Abort,
        ControlType::Commit,
        ControlType::LeaderChange,
        ControlType::SnapshotHeader,
        ControlType::SnapshotFooter,
        ControlType::KRaftVersion,
        ControlType::KRaftVoters,
    ];

    /// The key of a control record of this type: version 0, then the type.
    #[must_use]
    pub fn key(self) -> [u8; 4] {
        let [high, low] = (self as i16).to_be_bytes();
        [0, 0, high, low]
    }

    /// Returns `None` for an unknown type or a malformed key.
    #[must_use]
    pub fn from_key(key: &[u8]) -> Option<Self> {
        let (version, rest) = key.split_first_chunk::<2>()?;
        let number = i16::from_be_bytes(*rest.first_chunk::<2>()?);
        if i16::from_be_bytes(*version) < 0 {
            return None;
        }
        Self::ALL.into_iter().find(|known| *known as i16 == number)
    }
}
