//! The aborted transactions whose markers are in one segment: Kafka's `.txnindex` file, and a checksum file beside it.
//!
//! ```text
//! BASE.txnindex  version i16 = 0 | producer id i64 | first offset i64 | marker offset i64 | last stable offset i64 | …
//!
//! BASE.txnsum    1f2e3d4c        CRC-32C of the following lines
//!                8192 0a1b2c3d   the size of the segment, and the CRC-32C of its last bytes
//!                68 5e6f7a8b     the size and CRC-32C of the index
//!                120             the first offset of the oldest transaction that is open at the segment's end, or -1
//! ```
//! The checksum file says that the index is complete for exactly this segment. It stops matching if either file is
//! damaged, or changed by a program that does not know it. Memory holds 24 bytes for each block of entries, and the
//! entries after the last whole block.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::{Path, PathBuf};

use model::checksum::{crc32c, crc32c_append};
use model::record_batch::BatchHeader;
use model::{Offset, ProducerId};

use super::AbortedTransaction;
use crate::checkpoint::{with_checksum, without_checksum};
use crate::disk::{Disk, File, OpenMode, read_exact_at, read_file_if_there};
use crate::file_names::Kind;
use crate::segment::{Wait, fill};

pub(crate) const ENTRY_BYTES: usize = 34;
const BLOCK_BYTES: usize = 128 * ENTRY_BYTES;
/// The most entries that wait in memory for a write, about 1 MiB.
const UNWRITTEN_BYTES_MAX: usize = 256 * BLOCK_BYTES;
/// How much of a segment's end identifies it, together with its size.
const SEGMENT_END_BYTES: u64 = 4096;
const SUM_BYTES_MAX: usize = 256;

/// An aborted transaction, as stored in a `.txnindex` file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TransactionIndexEntry {
    pub version: i16,
    pub producer_id: i64,
    pub first_offset: i64,
    pub last_offset: i64,
    pub last_stable_offset: i64,
}

impl TransactionIndexEntry {
    pub(crate) fn from_bytes(bytes: &[u8; ENTRY_BYTES]) -> Self {
        let (numbers, _) = bytes[2..].as_chunks();
        TransactionIndexEntry {
            version: i16::from_be_bytes([bytes[0], bytes[1]]),
            producer_id: i64::from_be_bytes(numbers[0]),
            first_offset: i64::from_be_bytes(numbers[1]),
            last_offset: i64::from_be_bytes(numbers[2]),
            last_stable_offset: i64::from_be_bytes(numbers[3]),
        }
    }

    fn to_bytes(self) -> [u8; ENTRY_BYTES] {
        let numbers = [
            self.producer_id,
            self.first_offset,
            self.last_offset,
            self.last_stable_offset,
        ];
        let mut bytes = [0; ENTRY_BYTES];
        bytes[..2].copy_from_slice(&self.version.to_be_bytes());
        bytes[2..].copy_from_slice(numbers.map(i64::to_be_bytes).as_flattened());
        bytes
    }
}

/// An index that is known to be complete.
#[derive(Clone, Debug)]
pub(crate) struct TransactionIndex<F> {
    /// Open only if there are blocks to read.
    file: Option<F>,
    blocks: Vec<Block>,
    /// The entries after the blocks.
    tail: Vec<u8>,
    tail_written: usize,
    checksum: u32,
    last_marker: Option<i64>,
    /// Whether the segment has transactional batches or lies inside a transaction. Only then does it get a checksum file.
    pub(crate) has_transactions: bool,
    pub(crate) unstable_at_end: Option<Offset>,
}

#[derive(Clone, Copy, Debug)]
struct Block {
    first_offset_min: i64,
    last_marker: i64,
    checksum: u32,
}

impl<F: File> TransactionIndex<F> {
    /// The index of an empty segment, at whose start `unstable` is the first unstable offset.
    pub(crate) fn new(unstable: Option<Offset>) -> Self {
        TransactionIndex {
            file: None,
            blocks: Vec::new(),
            tail: Vec::new(),
            tail_written: 0,
            checksum: 0,
            last_marker: None,
            has_transactions: unstable.is_some(),
            unstable_at_end: unstable,
        }
    }

    /// Loads the index of the segment at `base`, whose batches are the first `size` bytes of `log`. Returns `None` unless
    /// the checksum file confirms it.
    pub(crate) fn load<D: Disk<File = F>>(
        disk: &D,
        directory: &Path,
        base: Offset,
        (log, size): (&F, u64),
    ) -> io::Result<Option<Self>> {
        let sum = match read_file_if_there(disk, &Kind::TransactionSum.path(directory, base), SUM_BYTES_MAX) {
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => None,
            read => read?,
        };
        let text = sum.as_deref().and_then(without_checksum);
        let Some(unstable) = text.and_then(|text| text.lines().last()?.parse().ok()) else {
            return Ok(None);
        };
        let mut index = TransactionIndex::new(Offset::from_wire(unstable));
        index.has_transactions = true;
        let file_bytes = match disk.open(&Kind::TransactionIndex.path(directory, base), OpenMode::Read) {
            Ok(file) => index.read(&file)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
        let is_confirmed = file_bytes == index.size_bytes() && sum == Some(index.sum(log, size)?);
        Ok(is_confirmed.then_some(index))
    }

    /// Adds the entries of `file`, and returns its size.
    fn read(&mut self, file: &F) -> io::Result<u64> {
        let size = file.size_bytes()?;
        for position in (0..size).step_by(UNWRITTEN_BYTES_MAX) {
            let mut bytes = vec![0; (size - position).min(UNWRITTEN_BYTES_MAX as u64) as usize];
            read_exact_at(file, &mut bytes, position)?;
            for entry in bytes.as_chunks().0 {
                self.push(TransactionIndexEntry::from_bytes(entry));
            }
            self.note_written(file);
        }
        Ok(size)
    }

    /// Adds an entry in memory, unless a scan has already found its marker.
    pub(crate) fn push(&mut self, entry: TransactionIndexEntry) {
        if self.last_marker < Some(entry.last_offset) {
            let bytes = entry.to_bytes();
            self.last_marker = Some(entry.last_offset);
            self.checksum = crc32c_append(self.checksum, &bytes);
            self.tail.extend_from_slice(&bytes);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.last_marker.is_none()
    }

    pub(crate) fn ends_below(&self, offset: Offset) -> bool {
        self.last_marker < Some(offset.get())
    }

    /// Whether the entries in memory must be written before more are added.
    pub(crate) fn is_due(&self) -> bool {
        self.tail.len() >= UNWRITTEN_BYTES_MAX
    }

    /// Writes the entries that are in memory only. The first entry creates the file.
    pub(crate) fn write<D: Disk<File = F>>(&mut self, disk: &D, path: &Path) -> io::Result<()> {
        if self.tail_written == self.tail.len() {
            return Ok(());
        }
        let position = (self.blocks.len() * BLOCK_BYTES + self.tail_written) as u64;
        let file = match position {
            0 => disk.open(path, OpenMode::Replace)?,
            _ => disk.open(path, OpenMode::Create)?,
        };
        file.write_all_at(&[IoSlice::new(&self.tail[self.tail_written..])], position)?;
        self.note_written(&file);
        Ok(())
    }

    /// Writes all entries and syncs their file, if there is one.
    pub(crate) fn sync<D: Disk<File = F>>(&mut self, disk: &D, path: &Path) -> io::Result<()> {
        self.write(disk, path)?;
        match self.is_empty() {
            true => Ok(()),
            false => disk.open(path, OpenMode::Create)?.sync(),
        }
    }

    fn note_written(&mut self, file: &F) {
        let (blocks, rest) = self.tail.as_chunks::<BLOCK_BYTES>();
        self.tail_written = rest.len();
        if blocks.is_empty() {
            return;
        }
        self.blocks.extend(blocks.iter().map(|bytes| Block {
            first_offset_min: entries(bytes).fold(i64::MAX, |min, it| min.min(it.first_offset)),
            last_marker: entries(bytes).fold(0, |_, it| it.last_offset),
            checksum: crc32c(bytes),
        }));
        self.tail = rest.to_vec();
        self.file.get_or_insert_with(|| file.clone());
    }

    fn size_bytes(&self) -> u64 {
        (self.blocks.len() * BLOCK_BYTES + self.tail.len()) as u64
    }

    /// Writes the checksum file for the first `size` bytes of `log` to `path`, if the segment needs one. Returns the file,
    /// which is not synced.
    pub(crate) fn write_sum<D: Disk<File = F>>(
        &self,
        disk: &D,
        path: &Path,
        (log, size): (&F, u64),
    ) -> io::Result<Option<F>> {
        if !self.has_transactions {
            return Ok(None);
        }
        let sum = self.sum(log, size)?;
        let file = disk.open(path, OpenMode::Replace)?;
        file.write_all_at(&[IoSlice::new(&sum)], 0)?;
        Ok(Some(file))
    }

    fn sum(&self, log: &F, size: u64) -> io::Result<Vec<u8>> {
        let (end, unstable) = (end_checksum(log, size)?, self.unstable_at_end.map_or(-1, Offset::get));
        let (index_bytes, checksum) = (self.size_bytes(), self.checksum);
        Ok(with_checksum(&format!("{size} {end:08x}\n{index_bytes} {checksum:08x}\n{unstable}\n")).into_bytes())
    }

    /// Prepares the search for the transactions that overlap `offsets`, without reading the file.
    pub(super) fn lookup<'o>(&self, offsets: &'o Range<Offset>) -> Lookup<'o, F> {
        let first = self.blocks.partition_point(|it| it.last_marker < offsets.start.get());
        let blocks = self.blocks.iter().enumerate().skip(first);
        let blocks = blocks.filter(|(_, it)| it.first_offset_min < offsets.end.get());
        Lookup {
            offsets,
            file: self.file.clone(),
            blocks: blocks.map(|(number, it)| (number, it.checksum)).collect(),
            in_tail: overlapping(&self.tail, offsets).collect(),
        }
    }
}

/// A search that runs without the index's lock.
pub(super) struct Lookup<'o, F> {
    offsets: &'o Range<Offset>,
    file: Option<F>,
    /// The number and checksum of each block to read.
    blocks: Vec<(usize, u32)>,
    in_tail: Vec<AbortedTransaction>,
}

impl<F: File> Lookup<'_, F> {
    /// Returns `None` if the file is damaged.
    pub(super) fn run(self, wait: Wait) -> io::Result<Option<Vec<AbortedTransaction>>> {
        let Some(file) = self.file.filter(|_| !self.blocks.is_empty()) else {
            return Ok(Some(self.in_tail));
        };
        let (mut found, mut bytes) = (Vec::new(), [0; BLOCK_BYTES]);
        for (number, checksum) in self.blocks {
            match fill(&file, &mut bytes, (number * BLOCK_BYTES) as u64, wait) {
                Ok(()) if crc32c(&bytes) == checksum => found.extend(overlapping(&bytes, self.offsets)),
                Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => return Err(error),
                _ => return Ok(None),
            }
        }
        found.extend(self.in_tail);
        Ok(Some(found))
    }
}

/// Builds an index from the batches of its segment.
pub(crate) struct IndexBuilder<D: Disk> {
    disk: D,
    path: PathBuf,
    index: TransactionIndex<D::File>,
}

impl<D: Disk> IndexBuilder<D> {
    pub(crate) fn new(disk: &D, path: PathBuf) -> Self {
        IndexBuilder {
            disk: disk.clone(),
            path,
            index: TransactionIndex::new(None),
        }
    }

    /// Records the next batch, and the transaction that it aborts.
    #[inline]
    pub(crate) fn note(&mut self, header: &BatchHeader, aborted: Option<TransactionIndexEntry>) -> io::Result<()> {
        self.index.has_transactions |= header.attributes.is_transactional();
        let Some(entry) = aborted else { return Ok(()) };
        self.index.push(entry);
        match self.index.is_due() {
            true => self.index.write(&self.disk, &self.path),
            false => Ok(()),
        }
    }

    /// Returns the index. Its last entries are not written yet.
    pub(crate) fn finish(mut self, unstable_at_end: Option<Offset>) -> TransactionIndex<D::File> {
        self.index.has_transactions |= unstable_at_end.is_some();
        self.index.unstable_at_end = unstable_at_end;
        self.index
    }
}

/// The CRC-32C of the last bytes below `size`.
pub(super) fn end_checksum<F: File>(log: &F, size: u64) -> io::Result<u32> {
    let mut bytes = vec![0; size.min(SEGMENT_END_BYTES) as usize];
    read_exact_at(log, &mut bytes, size.saturating_sub(SEGMENT_END_BYTES))?;
    Ok(crc32c(&bytes))
}

fn entries(bytes: &[u8]) -> impl Iterator<Item = TransactionIndexEntry> {
    bytes.as_chunks().0.iter().map(TransactionIndexEntry::from_bytes)
}

fn overlapping(bytes: &[u8], offsets: &Range<Offset>) -> impl Iterator<Item = AbortedTransaction> {
    let overlaps = |it: &AbortedTransaction| it.marker_offset >= offsets.start && it.first_offset < offsets.end;
    let transactions = entries(bytes).filter_map(|entry| {
        Some(AbortedTransaction {
            producer_id: ProducerId::from_wire(entry.producer_id)?,
            first_offset: Offset::from_wire(entry.first_offset)?,
            marker_offset: Offset::from_wire(entry.last_offset)?,
        })
    });
    transactions.filter(overlaps)
}
