//! The `.bases` file, which lists the base offset of every batch in a cleaned segment.
//!
//! ```text
//! 0   format version, 0
//! 4   CRC-32C of the rest of the file
//! 8   size of the log file in bytes
//! 16  CRC-32C of the batch checksums, which identifies the segment
//! 20  base offset of each batch, relative to the segment; four bytes each, ascending
//! ```
//! A batch's checksum does not cover its base offset. Batches are normally contiguous, so their neighbours confirm it.
//! Compaction leaves gaps in which a corrupt base offset would go unnoticed, so the cleaner records the offsets it
//! writes.
//! - All numbers are big-endian.
//! - Kafka ignores this file. If Kafka cleans the segment again, the size and checksums no longer match and the file is
//!   discarded.
//! - The segment stays readable if this file is missing or invalid.

use std::io;

use model::Offset;
use model::record_batch::BatchHeader;

use crate::disk::{File, read_exact_at};
use crate::scan::{Check, Window};
use crate::segment::{Wait, fill};

const FORMAT: u32 = 0;
const HEADER_BYTES: usize = 20;
/// The position of the first byte that the checksum covers.
const CHECKSUMMED_FROM: usize = 8;
const ENTRY_BYTES: usize = 4;
/// The maximum number of batches in a segment. A batch takes at least 61 bytes.
const ENTRIES_MAX: u64 = i32::MAX.unsigned_abs() as u64 / 61 + 1;
/// The number of entries read at a time.
const CHUNK_ENTRIES: u64 = 256;

/// The open `.bases` file of a segment, shared by readers.
#[derive(Debug)]
pub(crate) struct BatchBases<F> {
    file: F,
    entries: u64,
}

/// The verified contents of a `.bases` file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Bases {
    segment: Offset,
    relative: Vec<u32>,
}

/// Advances through the entries in step with a reader of the batches.
pub(crate) struct Cursor<'b, F> {
    bases: &'b BatchBases<F>,
    wait: Wait,
    /// The entry of the next batch.
    entry: u64,
    chunk: Vec<u32>,
    chunk_from: u64,
}

/// Collects the base offsets of batches as they are written.
#[derive(Debug, Default)]
pub(crate) struct Writer {
    entries: Vec<u8>,
    fingerprint: u32,
}

impl Writer {
    /// Adds a batch. `relative` is its base offset relative to the segment.
    pub(crate) fn note(&mut self, header: &BatchHeader, relative: u32) {
        self.entries.extend_from_slice(&relative.to_be_bytes());
        self.fingerprint = fingerprint_with(self.fingerprint, header);
    }

    /// Returns the file contents for a segment of `log_bytes` bytes.
    pub(crate) fn finish(self, log_bytes: u64) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEADER_BYTES + self.entries.len());
        bytes.extend_from_slice(&FORMAT.to_be_bytes());
        bytes.extend_from_slice(&[0; 4]);
        bytes.extend_from_slice(&log_bytes.to_be_bytes());
        bytes.extend_from_slice(&self.fingerprint.to_be_bytes());
        bytes.extend_from_slice(&self.entries);
        let checksum = model::checksum::crc32c(&bytes[CHECKSUMMED_FROM..]);
        bytes[4..CHECKSUMMED_FROM].copy_from_slice(&checksum.to_be_bytes());
        bytes
    }
}

fn fingerprint_with(fingerprint: u32, header: &BatchHeader) -> u32 {
    model::checksum::crc32c_append(fingerprint, &header.crc.to_be_bytes())
}

impl<F: File> BatchBases<F> {
    /// Opens the list for a segment of `log_bytes` bytes. Returns `None` if the format or size does not match.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub(crate) fn open(file: F, log_bytes: u64) -> io::Result<Option<Self>> {
        let size = file.size_bytes()?;
        let Some(entries) = size
            .checked_sub(HEADER_BYTES as u64)
            .map(|rest| rest / ENTRY_BYTES as u64)
        else {
            return Ok(None);
        };
        let is_sized = size == HEADER_BYTES as u64 + entries * ENTRY_BYTES as u64 && entries <= ENTRIES_MAX;
        if !is_sized {
            return Ok(None);
        }
        let mut head = [0; HEADER_BYTES];
        read_exact_at(&file, &mut head, 0)?;
        let is_of_it = head[..4] == FORMAT.to_be_bytes() && head[CHECKSUMMED_FROM..16] == log_bytes.to_be_bytes();
        Ok(is_of_it.then_some(BatchBases { file, entries }))
    }

    /// Loads all entries, if the file is valid and matches the first `log_bytes` of `log`.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub(crate) fn load(&self, log: &F, log_bytes: u64, segment: Offset) -> io::Result<Option<Bases>> {
        let entries_bytes = usize::try_from(self.entries).unwrap_or(usize::MAX) * ENTRY_BYTES;
        let mut bytes = vec![0; HEADER_BYTES + entries_bytes];
        read_exact_at(&self.file, &mut bytes, 0)?;
        if bytes[4..CHECKSUMMED_FROM] != model::checksum::crc32c(&bytes[CHECKSUMMED_FROM..]).to_be_bytes() {
            return Ok(None);
        }
        let (mut fingerprint, mut position) = (0, 0);
        let mut window = Window::new(log, log_bytes, Check::Headers);
        while let Some(header) = window.header(position)? {
            fingerprint = fingerprint_with(fingerprint, &header);
            position += header.size_bytes() as u64;
        }
        let is_of_it = bytes[16..HEADER_BYTES] == fingerprint.to_be_bytes();
        let relative = to_entries(&bytes[HEADER_BYTES..]);
        Ok(is_of_it.then_some(Bases { segment, relative }))
    }

    /// A cursor at the first batch.
    pub(crate) fn first(&self, wait: Wait) -> Cursor<'_, F> {
        Cursor {
            bases: self,
            wait,
            entry: 0,
            chunk: Vec::new(),
            chunk_from: 0,
        }
    }

    /// Returns a cursor at the batch that starts at `relative`, or past the end if there is none.
    ///
    /// # Errors
    /// Returns any I/O error, or [`io::ErrorKind::WouldBlock`] if a non-blocking read would block.
    pub(crate) fn at(&self, relative: u32, wait: Wait) -> io::Result<Cursor<'_, F>> {
        let mut cursor = self.first(wait);
        let (mut low, mut high) = (0, self.entries);
        while low < high {
            let middle = low + (high - low) / 2;
            let mut slot = [0; ENTRY_BYTES];
            fill(&self.file, &mut slot, position(middle), wait)?;
            if u32::from_be_bytes(slot) < relative {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        cursor.entry = low;
        if cursor.peek()? != Some(relative) {
            cursor.entry = self.entries;
        }
        Ok(cursor)
    }
}

impl<F: File> Cursor<'_, F> {
    /// Returns whether the next batch starts at `relative`, and advances the cursor.
    ///
    /// # Errors
    /// Returns any I/O error, or [`io::ErrorKind::WouldBlock`] if a non-blocking read would block.
    pub(crate) fn next_is(&mut self, relative: u32) -> io::Result<bool> {
        let next = self.peek()?;
        self.entry += 1;
        Ok(next == Some(relative))
    }

    fn peek(&mut self) -> io::Result<Option<u32>> {
        if self.entry >= self.bases.entries {
            return Ok(None);
        }
        let within = |cursor: &Self| {
            let at = cursor.entry.checked_sub(cursor.chunk_from)?;
            cursor.chunk.get(usize::try_from(at).ok()?).copied()
        };
        if let Some(relative) = within(self) {
            return Ok(Some(relative));
        }
        let count = CHUNK_ENTRIES.min(self.bases.entries - self.entry);
        let mut bytes = vec![0; usize::try_from(count).unwrap_or(0) * ENTRY_BYTES];
        fill(&self.bases.file, &mut bytes, position(self.entry), self.wait)?;
        self.chunk = to_entries(&bytes);
        self.chunk_from = self.entry;
        Ok(within(self))
    }
}

impl Bases {
    /// Returns the first batch base offset at or above `offset`.
    pub(crate) fn next_from(&self, offset: Offset) -> Option<Offset> {
        let relative = offset.since(self.segment);
        let at = self.relative.partition_point(|base| i64::from(*base) < relative);
        let base = self.relative.get(at)?;
        Some(self.segment.plus(i64::from(*base)))
    }
}

fn position(entry: u64) -> u64 {
    HEADER_BYTES as u64 + entry * ENTRY_BYTES as u64
}

fn to_entries(bytes: &[u8]) -> Vec<u32> {
    let (entries, _) = bytes.as_chunks::<ENTRY_BYTES>();
    entries.iter().map(|entry| u32::from_be_bytes(*entry)).collect()
}

#[cfg(test)]
mod tests;
