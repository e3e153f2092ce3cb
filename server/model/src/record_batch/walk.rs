//! Checks the structure of every record in a produced batch without keeping any of them.
//!
//! Compressed records are checked chunk by chunk. Keys, values and headers are skipped, so memory use does not depend on
//! the size of a record.

use super::chunks::Chunks;
use super::prefix::{PREFIX_BYTES, Prefixes, UNKNOWN, may_name_schema, prefix_of};
use super::reader::{take_record, timestamp};
use super::short_record::ShortRecord;
use super::varint::{VARINT_BYTES_MAX, VARLONG_BYTES_MAX, take_varint, take_varlong};
use super::{Batch, BatchError, DecompressionLimit};

/// How many invalid records an error lists at most.
pub const RECORDS_LISTED_MAX: usize = 1000;

/// What a walk over a batch found. The greatest timestamp is that of the records, or of the batch if the log stamped it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Walk {
    /// -1 if no record has a timestamp.
    pub max_timestamp: i64,
    /// -1 if no record has a timestamp.
    pub min_timestamp: i64,
    /// Offset delta of the first record with the greatest timestamp.
    pub max_timestamp_delta: i32,
    pub keyless_count: i32,
    /// The uncompressed size of the records.
    pub records_bytes: usize,
    /// Of the keys and of the values. Only [`walk_noting_prefixes`] finds them.
    pub prefixes: Option<[Prefixes; 2]>,
}

impl Walk {
    const EMPTY: Walk = Walk {
        max_timestamp: -1,
        min_timestamp: -1,
        max_timestamp_delta: 0,
        keyless_count: 0,
        records_bytes: 0,
        prefixes: None,
    };

    #[inline]
    fn note(&mut self, index: i32, timestamp: i64, keyless: bool) {
        if timestamp > self.max_timestamp {
            self.max_timestamp = timestamp;
            self.max_timestamp_delta = index;
        }
        if index == 0 || timestamp < self.min_timestamp {
            self.min_timestamp = timestamp;
        }
        self.keyless_count += i32::from(keyless);
    }
}

/// Checks that a batch has as many records as its header says, that their lengths add up to its size, and that their
/// offset deltas run 0, 1, … n-1.
///
/// # Errors
/// The first fault found.
pub fn walk(batch: &Batch<'_>, limit: DecompressionLimit) -> Result<Walk, BatchError> {
    walk_with::<false>(batch, limit)
}

/// # Errors
/// As [`walk`].
pub fn walk_noting_prefixes(batch: &Batch<'_>, limit: DecompressionLimit) -> Result<Walk, BatchError> {
    walk_with::<true>(batch, limit)
}

fn walk_with<const NOTES_PREFIXES: bool>(batch: &Batch<'_>, limit: DecompressionLimit) -> Result<Walk, BatchError> {
    let header = &batch.header;
    let (mut walk, mut keys, mut values) = (Walk::EMPTY, Prefixes::NONE, Prefixes::NONE);
    walk.records_bytes = visit_records::<NOTES_PREFIXES>(batch, limit, |record, index| {
        if record.offset_delta != index {
            return Err(BatchError::Record {
                index,
                what: "offset delta does not match the record's index",
            });
        }
        walk.note(index, timestamp(header, record.timestamp_delta), record.is_keyless);
        if NOTES_PREFIXES {
            keys.note(record.prefixes[0]);
            values.note(record.prefixes[1]);
        }
        Ok(())
    })?;
    walk.prefixes = NOTES_PREFIXES.then_some([keys, values]);
    if header.last_offset_delta != header.record_count - 1 {
        return Err(BatchError::Record {
            index: header.record_count,
            what: "record count is not last offset delta + 1",
        });
    }
    Ok(walk)
}

/// The indexes of the records without a key (KIP-467), at most [`RECORDS_LISTED_MAX`].
///
/// # Errors
/// As [`walk`].
pub fn keyless_records(batch: &Batch<'_>, limit: DecompressionLimit) -> Result<Vec<i32>, BatchError> {
    list_records(batch, limit, |record| record.is_keyless)
}

/// The indexes of the records whose timestamp `matches`, at most [`RECORDS_LISTED_MAX`].
///
/// # Errors
/// As [`walk`].
pub fn records_with_timestamp(
    batch: &Batch<'_>,
    limit: DecompressionLimit,
    matches: impl Fn(i64) -> bool,
) -> Result<Vec<i32>, BatchError> {
    list_records(batch, limit, |record| {
        matches(timestamp(&batch.header, record.timestamp_delta))
    })
}

fn list_records(
    batch: &Batch<'_>,
    limit: DecompressionLimit,
    matches: impl Fn(&ShortRecord) -> bool,
) -> Result<Vec<i32>, BatchError> {
    let mut indexes = Vec::new();
    visit_records::<false>(batch, limit, |record, index| {
        if indexes.len() < RECORDS_LISTED_MAX && matches(record) {
            indexes.push(index);
        }
        Ok(())
    })?;
    Ok(indexes)
}

/// Calls `visit` with each record and its index. Returns the uncompressed size of the records.
#[inline]
fn visit_records<const NOTES_PREFIXES: bool>(
    batch: &Batch<'_>,
    limit: DecompressionLimit,
    mut visit: impl FnMut(&ShortRecord, i32) -> Result<(), BatchError>,
) -> Result<usize, BatchError> {
    let count = batch.header.record_count;
    let trailing = BatchError::TrailingBytes(count);
    let Some(mut chunks) = Chunks::open(batch.header.attributes.compression()?, batch.payload(), limit)? else {
        let mut rest = batch.payload();
        for index in 0..count {
            visit(&take_summary::<NOTES_PREFIXES>(&mut rest, index)?, index)?;
        }
        return rest.is_empty().then_some(batch.payload().len()).ok_or(trailing);
    };
    for index in 0..count {
        let mut rest = chunks.unread()?;
        let available = rest.len();
        let record = match take_summary::<NOTES_PREFIXES>(&mut rest, index) {
            Ok(record) => {
                let taken = available - rest.len();
                chunks.consume(taken);
                record
            }
            // The record continues in the next chunk, or it is malformed. The slower reader tells which.
            Err(_) => SplitRecord::read(&mut chunks, index)?,
        };
        visit(&record, index)?;
    }
    let is_at_end = chunks.unread()?.is_empty();
    is_at_end.then_some(chunks.produced_bytes()).ok_or(trailing)
}

#[inline]
fn take_summary<const NOTES_PREFIXES: bool>(input: &mut &[u8], index: i32) -> Result<ShortRecord, BatchError> {
    match ShortRecord::take::<NOTES_PREFIXES>(input) {
        Some(record) => Ok(record),
        None => take_record(input, index).map(|it| it.summary::<NOTES_PREFIXES>()),
    }
}

/// Reads one record across chunk boundaries. It accepts the same records as [`take_record`].
struct SplitRecord<'c, 'a> {
    chunks: &'c mut Chunks<'a>,
    index: i32,
    /// How much of the record's stated length is unread.
    left_bytes: usize,
}

impl<'c, 'a> SplitRecord<'c, 'a> {
    #[cold]
    fn read(chunks: &'c mut Chunks<'a>, index: i32) -> Result<ShortRecord, BatchError> {
        let mut record = SplitRecord {
            chunks,
            index,
            left_bytes: VARINT_BYTES_MAX,
        };
        record.left_bytes = record.count("bad length")?;
        record.skip(1, "no attributes")?;
        let timestamp_delta = record.number(take_varlong, "bad timestamp delta")?;
        let offset_delta = record.number(take_varint, "bad offset delta")?;
        let key = record.skip_nullable("bad key length")?;
        let mut prefixes = [key, record.skip_nullable("bad value length")?];
        for _ in 0..record.count("bad header count")? {
            let key_bytes = record.count("bad header key")?;
            if may_name_schema(record.skip_field(key_bytes, "bad header key")?) {
                prefixes = [Some(UNKNOWN); 2];
            }
            record.skip_nullable("bad header value")?;
        }
        if record.left_bytes > 0 {
            return Err(record.malformed("trailing bytes after the last field"));
        }
        Ok(ShortRecord {
            timestamp_delta,
            offset_delta,
            is_keyless: key.is_none(),
            prefixes,
        })
    }

    /// Skips a length-prefixed field, and returns its prefix unless it is null.
    fn skip_nullable(&mut self, what: &'static str) -> Result<Option<u64>, BatchError> {
        match self.number(take_varint, what)? {
            -1 => Ok(None),
            length => self
                .skip_field(usize::try_from(length).map_err(|_| self.malformed(what))?, what)
                .map(Some),
        }
    }

    /// Returns its prefix.
    fn skip_field(&mut self, bytes: usize, what: &'static str) -> Result<u64, BatchError> {
        let first = &mut [0; PREFIX_BYTES][..bytes.min(PREFIX_BYTES)];
        for byte in &mut *first {
            *byte = self.byte(what)?;
        }
        self.skip(bytes - first.len(), what).map(|()| prefix_of(first))
    }

    fn byte(&mut self, what: &'static str) -> Result<u8, BatchError> {
        // At the end of the payload the skip fails.
        let byte = self.chunks.unread()?.first().copied().unwrap_or_default();
        self.skip(1, what).map(|()| byte)
    }

    fn count(&mut self, what: &'static str) -> Result<usize, BatchError> {
        usize::try_from(self.number(take_varint, what)?).map_err(|_| self.malformed(what))
    }

    fn number<T>(&mut self, take: fn(&mut &[u8]) -> Option<T>, what: &'static str) -> Result<T, BatchError> {
        let mut bytes = [0; VARLONG_BYTES_MAX];
        for byte in &mut bytes {
            *byte = self.byte(what)?;
            if *byte < 0x80 {
                break;
            }
        }
        take(&mut &bytes[..]).ok_or_else(|| self.malformed(what))
    }

    fn skip(&mut self, mut bytes: usize, what: &'static str) -> Result<(), BatchError> {
        self.left_bytes = self.left_bytes.checked_sub(bytes).ok_or_else(|| self.malformed(what))?;
        while bytes > 0 {
            let step = self.chunks.unread()?.len().min(bytes);
            if step == 0 {
                return Err(self.malformed("length exceeds the rest of the batch"));
            }
            self.chunks.consume(step);
            bytes -= step;
        }
        Ok(())
    }

    fn malformed(&self, what: &'static str) -> BatchError {
        BatchError::Record {
            index: self.index,
            what,
        }
    }
}

#[cfg(test)]
mod tests;
