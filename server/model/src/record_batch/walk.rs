//! Checks the structure of every record in a produced batch without keeping any of them.
//!
//! Compressed records are checked chunk by chunk. Keys, values and headers are skipped, so memory use does not depend on
//! the size of a record.

use super::chunks::Chunks;
use super::prefix::{Notes, PREFIX_BYTES, Prefixes};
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
        keyless_count: 0,
        records_bytes: 0,
        prefixes: None,
    };

    #[inline]
    fn note(&mut self, timestamp: i64, keyless: bool) {
        self.max_timestamp = self.max_timestamp.max(timestamp);
        self.min_timestamp = self.min_timestamp.min(timestamp);
        self.keyless_count += i32::from(keyless);
    }
}

/// Checks that a batch has as many records as its header says, that their lengths add up to its size, and that their
/// offset deltas run 0, 1, … n-1.
///
/// # Errors
/// The first fault found.
pub fn walk(batch: &Batch<'_>, limit: DecompressionLimit) -> Result<Walk, BatchError> {
    walk_with(batch, limit, None)
}

/// # Errors
/// As [`walk`].
pub fn walk_noting_prefixes(batch: &Batch<'_>, limit: DecompressionLimit) -> Result<Walk, BatchError> {
    let mut both = [Prefixes::NONE; 2];
    let walk = walk_with(batch, limit, Some(&mut both))?;
    Ok(Walk {
        prefixes: Some(both),
        ..walk
    })
}

/// It is compiled for each caller, so that a walk without notes pays nothing for them.
#[inline(always)]
fn walk_with(batch: &Batch<'_>, limit: DecompressionLimit, notes: Notes<'_>) -> Result<Walk, BatchError> {
    let header = &batch.header;
    let mut walk = Walk::EMPTY;
    if header.record_count > 0 {
        walk.min_timestamp = i64::MAX;
    }
    walk.records_bytes = visit_records(
        batch,
        limit,
        notes,
        #[inline(always)]
        |record, index| {
            if record.offset_delta != index {
                return Err(BatchError::Record {
                    index,
                    what: "offset delta does not match the record's index",
                });
            }
            walk.note(timestamp(header, record.timestamp_delta), record.is_keyless);
            Ok(())
        },
    )?;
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
    visit_records(batch, limit, None, |record, index| {
        if indexes.len() < RECORDS_LISTED_MAX && matches(record) {
            indexes.push(index);
        }
        Ok(())
    })?;
    Ok(indexes)
}

/// Calls `visit` with each record and its index. Returns the uncompressed size of the records.
#[inline(always)]
fn visit_records(
    batch: &Batch<'_>,
    limit: DecompressionLimit,
    mut notes: Notes<'_>,
    mut visit: impl FnMut(&ShortRecord, i32) -> Result<(), BatchError>,
) -> Result<usize, BatchError> {
    let count = batch.header.record_count;
    let trailing = BatchError::TrailingBytes(count);
    let Some(mut chunks) = Chunks::open(batch.header.attributes.compression()?, batch.payload(), limit)? else {
        // The records of a batch are alike, so the fast path is not tried again once it has failed.
        let (mut rest, mut short_count) = (batch.payload(), 0);
        while short_count < count
            && let Some(record) = ShortRecord::take(&mut rest, notes.as_deref_mut())
        {
            visit(&record, short_count)?;
            short_count += 1;
        }
        for index in short_count..count {
            visit(&take_summary(&mut rest, index, notes.as_deref_mut())?, index)?;
        }
        return rest.is_empty().then_some(batch.payload().len()).ok_or(trailing);
    };
    for index in 0..count {
        let mut rest = chunks.unread()?;
        let available = rest.len();
        let taken = match ShortRecord::take(&mut rest, notes.as_deref_mut()) {
            Some(record) => Ok(record),
            None => take_summary(&mut rest, index, notes.as_deref_mut()),
        };
        let record = match taken {
            Ok(record) => {
                let taken = available - rest.len();
                chunks.consume(taken);
                record
            }
            // The record continues in the next chunk, or it is malformed. The slower reader tells which.
            Err(_) => SplitRecord::read(
                &mut chunks,
                index,
                notes.as_deref_mut().unwrap_or(&mut [Prefixes::NONE; 2]),
            )?,
        };
        visit(&record, index)?;
    }
    let is_at_end = chunks.unread()?.is_empty();
    is_at_end.then_some(chunks.produced_bytes()).ok_or(trailing)
}

#[inline(always)]
fn take_summary(input: &mut &[u8], index: i32, notes: Notes<'_>) -> Result<ShortRecord, BatchError> {
    let record = take_record(input, index)?;
    if let Some(both) = notes {
        record.note_prefixes(both);
    }
    Ok(record.into())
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
    fn read(chunks: &'c mut Chunks<'a>, index: i32, both: &mut [Prefixes; 2]) -> Result<ShortRecord, BatchError> {
        let mut record = SplitRecord {
            chunks,
            index,
            left_bytes: VARINT_BYTES_MAX,
        };
        record.left_bytes = record.count("bad length")?;
        record.skip(1, "no attributes")?;
        let timestamp_delta = record.number(take_varlong, "bad timestamp delta")?;
        let offset_delta = record.number(take_varint, "bad offset delta")?;
        let is_keyless = record.skip_nullable("bad key length", |it| both[0].note(it))?;
        record.skip_nullable("bad value length", |it| both[1].note(it))?;
        for _ in 0..record.count("bad header count")? {
            let key_bytes = record.count("bad header key")?;
            record.skip_field(key_bytes, "bad header key", |it| Prefixes::note_header(both, it))?;
            record.skip_nullable("bad header value", |_| {})?;
        }
        if record.left_bytes > 0 {
            return Err(record.malformed("trailing bytes after the last field"));
        }
        Ok(ShortRecord {
            timestamp_delta,
            offset_delta,
            is_keyless,
        })
    }

    /// Skips a length-prefixed field and returns whether it is null.
    fn skip_nullable(&mut self, what: &'static str, note: impl FnOnce(&[u8])) -> Result<bool, BatchError> {
        let length = self.number(take_varint, what)?;
        if length != -1 {
            self.skip_field(usize::try_from(length).map_err(|_| self.malformed(what))?, what, note)?;
        }
        Ok(length == -1)
    }

    /// `note` gets its first bytes.
    fn skip_field(&mut self, bytes: usize, what: &'static str, note: impl FnOnce(&[u8])) -> Result<(), BatchError> {
        let first = &mut [0; PREFIX_BYTES][..bytes.min(PREFIX_BYTES)];
        for byte in &mut *first {
            *byte = self.byte(what)?;
        }
        note(first);
        self.skip(bytes - first.len(), what)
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
