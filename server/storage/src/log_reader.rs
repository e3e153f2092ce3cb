//! Reads a log from any thread, without the writer's lock.
//!
//! ```text
//! log start ……………… high watermark ………… log end
//!      ^ from                ^ up_to (the caller's bound)
//! ```
//! A reader sees a snapshot of the segment list, and complete batches below the log end offset. It verifies the
//! checksum, offsets and leader epoch of every batch that it returns, so corrupt data always results in an error. On
//! invalid bytes, the reader checks the whole segment, quarantines the corrupt ranges and retries. A deleted segment
//! stays readable for readers that still hold it.

mod buffers;
mod large_batches;
mod pinned;
mod source;
mod timestamps;

use std::io;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use arc_swap::ArcSwap;
use bytes::Bytes;
use model::record_batch::{Batch, BatchError, BatchHeader};
use model::{LeaderEpoch, Offset};

use crate::arrival_times::ArrivalTimes;
use crate::disk::{Disk, File};
use crate::leader_epochs::{EpochEnd, EpochSpan, EpochStart, LeaderEpochs};
use crate::quarantine::Quarantine;
use crate::segment::{Segment, Wait, fill};
use crate::transactions::IndexFiles;

pub use pinned::PinnedLog;
pub use source::{ReadSource, SegmentBytes};
pub use timestamps::TimestampOffset;

/// The maximum size of a read, regardless of the request. A single batch may exceed it.
const READ_BYTES_MAX: usize = 64 << 20;
/// The maximum number of attempts for a read that races with truncation.
pub(crate) const ATTEMPTS_MAX: u32 = 3;

/// A range of offsets whose records are corrupt on disk. They are kept for analysis and never served.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DamagedRange {
    pub from: Offset,
    /// The first valid offset after the range.
    pub to: Offset,
}

/// An error reading the log.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("offset {offset} is outside the log's range of {log_start_offset} to {log_end_offset}")]
    OutOfRange {
        offset: Offset,
        log_start_offset: Offset,
        log_end_offset: Offset,
    },
    #[error("records starting at offset {0} are corrupt on disk")]
    Corrupt(Offset),
    /// Returned only by non-blocking reads. Retry on a thread that may block.
    #[error("the read would block")]
    WouldBlock,
    #[error("cannot read the log")]
    Io(#[source] io::Error),
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::WouldBlock {
            ReadError::WouldBlock
        } else {
            ReadError::Io(error)
        }
    }
}

/// The parameters of a read.
#[derive(Clone, Copy, Debug)]
pub struct ReadRequest {
    /// The first wanted offset; the batch that holds it is returned whole.
    pub from: Offset,
    pub max_bytes: usize,
    /// Only batches that end below this offset are returned.
    pub up_to: Offset,
    /// Return the first batch even if it alone is larger than `max_bytes`.
    pub min_one: bool,
    pub wait: Wait,
}

/// A sequence of complete batches.
#[derive(Clone, Debug)]
pub struct Read {
    pub bytes: Bytes,
    /// The base offset of the first batch, or the requested offset if there is none.
    pub first_offset: Offset,
    /// The offset after the last batch, or the requested offset if there is none.
    pub next_offset: Offset,
    pub record_count: u64,
    /// Whether one of the batches is transactional.
    pub has_transactions: bool,
    /// `None` if there is no batch.
    pub source: Option<ReadSource>,
}

/// The failure of one read attempt.
pub(crate) enum LookupFailure<F> {
    Final(ReadError),
    /// This segment contains invalid bytes.
    Suspect(Arc<Segment<F>>),
}

impl<F> From<ReadError> for LookupFailure<F> {
    fn from(error: ReadError) -> Self {
        LookupFailure::Final(error)
    }
}

/// The state shared by the writer and the readers.
pub(crate) struct Shared<D: Disk> {
    pub(crate) segments: ArcSwap<Vec<Arc<Segment<D::File>>>>,
    pub(crate) log_start: AtomicI64,
    pub(crate) log_end: AtomicI64,
    pub(crate) synced: AtomicI64,
    /// Counts changes to data that was already readable.
    pub(crate) truncations: AtomicU64,
    pub(crate) epochs: RwLock<LeaderEpochs>,
    pub(crate) damage: ArcSwap<Vec<DamagedRange>>,
    pub(crate) offline: AtomicBool,
    /// The log is or was compacted, so its offsets may have gaps.
    pub(crate) has_gaps: AtomicBool,
    /// See [`LogReader::foreign_gaps_to`].
    pub(crate) foreign_gaps_to: AtomicI64,
    pub(crate) tombstones_removed_to: AtomicI64,
    pub(crate) complete_at: AtomicI64,
    /// Whether [`crate::PartitionLog::save_tail`] has left files that may still exist.
    pub(crate) has_saved_tails: AtomicBool,
    pub(crate) quarantine: Quarantine<D>,
    pub(crate) arrival_times: ArrivalTimes<D>,
    pub(crate) transaction_files: IndexFiles<D>,
}

/// The read side of a log; clones are cheap.
pub struct LogReader<D: Disk> {
    shared: Arc<Shared<D>>,
}

impl<D: Disk> Clone for LogReader<D> {
    fn clone(&self) -> Self {
        LogReader {
            shared: self.shared.clone(),
        }
    }
}

impl<D: Disk> Shared<D> {
    pub(crate) fn log_start_offset(&self) -> Offset {
        Offset::new(self.log_start.load(Ordering::Acquire))
    }

    pub(crate) fn log_end_offset(&self) -> Offset {
        Offset::new(self.log_end.load(Ordering::Acquire))
    }

    pub(crate) fn synced_offset(&self) -> Offset {
        Offset::new(self.synced.load(Ordering::Acquire))
    }

    /// Whether records are missing after `end`, where a segment's data ends. Millstream's cleaner keeps the last batch
    /// of each segment and writes a `.bases` file. Other cleaners leave gaps, and then only the offset index can reveal
    /// a loss.
    pub(crate) fn lacks(&self, segment: &Segment<D::File>, end: Offset, wait: Wait) -> io::Result<bool> {
        if segment.limit().is_none_or(|limit| end >= limit) {
            return Ok(false);
        }
        let may_be_gap = self.has_gaps.load(Ordering::Relaxed) && segment.bases().is_none();
        Ok(!may_be_gap || segment.lacks(end, wait)?)
    }

    pub(crate) fn with_epochs<T>(&self, act: impl FnOnce(&LeaderEpochs) -> T) -> T {
        act(&self.epochs.read().unwrap_or_else(PoisonError::into_inner))
    }
}

impl<D: Disk> LogReader<D> {
    pub(crate) fn new(shared: Arc<Shared<D>>) -> Self {
        LogReader { shared }
    }

    pub(crate) fn shared(&self) -> &Arc<Shared<D>> {
        &self.shared
    }

    /// The first offset that may be read.
    #[must_use]
    pub fn log_start_offset(&self) -> Offset {
        self.shared.log_start_offset()
    }

    /// The offset of the record to be appended next.
    #[must_use]
    pub fn log_end_offset(&self) -> Offset {
        self.shared.log_end_offset()
    }

    /// The offset below which all records are durable.
    #[must_use]
    pub fn synced_offset(&self) -> Offset {
        self.shared.synced_offset()
    }

    /// Whether the log's disk has failed: nothing can be written any more.
    #[must_use]
    pub fn is_offline(&self) -> bool {
        self.shared.offline.load(Ordering::Acquire)
    }

    /// The known corrupt ranges.
    #[must_use]
    pub fn damage(&self) -> Arc<Vec<DamagedRange>> {
        self.shared.damage.load_full()
    }

    /// Whether [`crate::PartitionLog::saved_tails`] may find any.
    #[must_use]
    pub fn may_have_saved_tails(&self) -> bool {
        self.shared.has_saved_tails.load(Ordering::Acquire)
    }

    /// The bytes of all segments.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.shared.segments.load().iter().map(|segment| segment.size()).sum()
    }

    /// Returns the number of bytes between two offsets, in whole batches. Used for `min_bytes` and for lag in bytes.
    ///
    /// # Errors
    /// See [`LogReader::read`].
    pub fn bytes_between(&self, from: Offset, to: Offset, wait: Wait) -> Result<u64, ReadError> {
        Ok(self
            .bytes_before(to, wait)?
            .saturating_sub(self.bytes_before(from, wait)?))
    }

    fn bytes_before(&self, offset: Offset, wait: Wait) -> Result<u64, ReadError> {
        let segments = self.shared.segments.load_full();
        let after = segments.partition_point(|segment| segment.base_offset <= offset);
        let Some(at) = after.checked_sub(1) else { return Ok(0) };
        let before: u64 = segments[..at].iter().map(|segment| segment.size()).sum();
        let within = match segments[at].find(offset, wait)? {
            Some(found) => found.position,
            None => segments[at].size(),
        };
        Ok(before + within)
    }

    /// The leader epoch under which the record at `offset` was written.
    #[must_use]
    pub fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.shared.with_epochs(|epochs| epochs.epoch_of(offset))
    }

    /// Returns a copy of all leader epochs.
    #[must_use]
    pub fn epochs(&self) -> LeaderEpochs {
        self.shared.with_epochs(LeaderEpochs::clone)
    }

    /// Returns the last `count_max` epochs that have records below `end`, as far back as their start offsets are exact. A
    /// follower that has copied a gap does not know which epochs began in it.
    #[must_use]
    pub fn exact_epochs(&self, end: Offset, count_max: usize) -> Vec<EpochStart> {
        let epochs = self.epochs();
        let with_records = epochs.entries().iter().rev().filter(|it| it.start_offset < end);
        let mut exact = Vec::new();
        for entry in with_records.take(count_max) {
            exact.insert(0, *entry);
            if self.follows_gap(entry.start_offset) {
                break;
            }
        }
        exact
    }

    /// Whether compaction has left no batch that has the offset before `offset`. This may wait for the disk.
    #[must_use]
    pub fn follows_gap(&self, offset: Offset) -> bool {
        let is_missing = |before| matches!(self.bytes_between(before, offset, Wait::Allowed), Ok(0));
        self.may_have_gaps() && Offset::from_wire(offset.get() - 1).is_some_and(is_missing)
    }

    /// The latest leader epoch, and where it began.
    #[must_use]
    pub fn latest_epoch(&self) -> Option<EpochStart> {
        self.shared.with_epochs(LeaderEpochs::latest)
    }

    /// Whether compaction may have removed records, here or on the replica from which they were copied.
    #[must_use]
    pub fn may_have_gaps(&self) -> bool {
        self.shared.has_gaps.load(Ordering::Relaxed)
    }

    /// The offset below which another cleaner may have left gaps: that of a leader, of Apache Kafka or of an earlier release.
    /// [`LogReader::tombstones_removed_to`] may not cover them.
    #[must_use]
    pub fn foreign_gaps_to(&self) -> Offset {
        Offset::new(self.shared.foreign_gaps_to.load(Ordering::Acquire))
    }

    /// Returns the end of `epoch`, or of the largest known epoch below it. Returns `None` if `epoch` is above all known
    /// epochs.
    #[must_use]
    pub fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        let log_end = self.log_end_offset();
        self.shared.with_epochs(|epochs| epochs.end_of(epoch, log_end))
    }

    /// Reads complete batches, starting with the one that contains `from`.
    ///
    /// # Errors
    /// Fails if `from` is outside the log's range or the first batch is corrupt.
    pub fn read(&self, request: ReadRequest) -> Result<Read, ReadError> {
        self.looking(request.from, request.wait, || self.read_once(request))
    }

    /// Runs a lookup. Retries after a concurrent truncation, and after quarantining any corruption that it finds.
    pub(crate) fn looking<T>(
        &self,
        from: Offset,
        wait: Wait,
        look: impl Fn() -> Result<T, LookupFailure<D::File>>,
    ) -> Result<T, ReadError> {
        let mut attempts = 1;
        let mut examined: Vec<Offset> = Vec::new();
        loop {
            let before = self.shared.truncations.load(Ordering::Acquire);
            let result = look();
            let is_stale = before != self.shared.truncations.load(Ordering::Acquire) && attempts < ATTEMPTS_MAX;
            match result {
                Ok(found) => return Ok(found),
                Err(LookupFailure::Final(ReadError::Corrupt(_) | ReadError::Io(_)) | LookupFailure::Suspect(_))
                    if is_stale =>
                {
                    attempts += 1;
                }
                Err(LookupFailure::Final(error)) => return Err(error),
                Err(LookupFailure::Suspect(_)) if wait == Wait::Refused => return Err(ReadError::WouldBlock),
                Err(LookupFailure::Suspect(segment)) if examined.contains(&segment.base_offset) => {
                    return Err(ReadError::Corrupt(from));
                }
                // Each segment is examined at most once, so the loop terminates.
                Err(LookupFailure::Suspect(segment)) => {
                    self.shared.examine(&segment)?;
                    examined.push(segment.base_offset);
                }
            }
        }
    }

    fn read_once(&self, request: ReadRequest) -> Result<Read, LookupFailure<D::File>> {
        let from = request.from;
        let nothing = Read {
            bytes: Bytes::new(),
            first_offset: from,
            next_offset: from,
            record_count: 0,
            has_transactions: false,
            source: None,
        };
        let (log_start_offset, log_end_offset) = (self.log_start_offset(), self.log_end_offset());
        if from < log_start_offset || from > log_end_offset {
            return Err(ReadError::OutOfRange {
                offset: from,
                log_start_offset,
                log_end_offset,
            }
            .into());
        }
        let up_to = self.bounded_by_damage(from, request.up_to.min(log_end_offset))?;
        if from >= up_to {
            return Ok(nothing);
        }
        let segments = self.shared.segments.load_full();
        let first = segments
            .partition_point(|segment| segment.base_offset <= from)
            .saturating_sub(1);
        for segment in &segments[first..] {
            if segment.base_offset >= up_to {
                break;
            }
            if let Some(read) = self.read_segment(segment, request, up_to)? {
                return Ok(read);
            }
            if segment.base_offset <= from
                && self
                    .shared
                    .lacks(segment, from, request.wait)
                    .map_err(ReadError::from)?
            {
                return Err(LookupFailure::Suspect(segment.clone()));
            }
        }
        Ok(nothing)
    }

    /// Limits `up_to` to the start of the next corrupt range after `from`.
    fn bounded_by_damage(&self, from: Offset, up_to: Offset) -> Result<Offset, ReadError> {
        let damage = self.shared.damage.load();
        match damage.iter().find(|range| from < range.to) {
            Some(range) if from >= range.from => Err(ReadError::Corrupt(from)),
            Some(range) => Ok(up_to.min(range.from)),
            None => Ok(up_to),
        }
    }

    /// The wanted batches of one segment; `None` if it ends before them.
    fn read_segment(
        &self,
        segment: &Arc<Segment<D::File>>,
        request: ReadRequest,
        up_to: Offset,
    ) -> Result<Option<Read>, LookupFailure<D::File>> {
        let Some(first) = sound(segment, segment.find(request.from, request.wait))? else {
            return Ok(None);
        };
        let nothing = Read {
            bytes: Bytes::new(),
            first_offset: request.from,
            next_offset: request.from,
            record_count: 0,
            has_transactions: false,
            source: None,
        };
        let needed = first.header.size_bytes();
        let is_beyond = first.header.last_offset() >= up_to;
        if needed > request.max_bytes && !request.min_one && !is_beyond {
            return Ok(Some(nothing));
        }
        let available = usize::try_from(segment.size() - first.position).unwrap_or(usize::MAX);
        // A batch beyond the bound is not returned. It is read only to verify its checksum.
        let wanted = if is_beyond { needed } else { request.max_bytes };
        let size = wanted.min(READ_BYTES_MAX).max(needed).min(available);
        let buffer_bytes = buffers::allocated_bytes(size);
        let bytes = buffers::filled(size, |buffer| {
            large_batches::read(buffer, needed, |part, at| {
                fill(&segment.log, part, first.position + at as u64, request.wait)
            })
        })
        .map_err(ReadError::from)?;
        if is_beyond {
            let is_sound = Batch::split_first(&bytes).is_ok_and(|(batch, _)| batch.check_crc().is_ok());
            return match is_sound {
                true => Ok(Some(nothing)),
                false => Err(LookupFailure::Suspect(segment.clone())),
            };
        }
        let (is_whole, end_max) = (bytes.len() == available, segment.end_max());
        let mut span = self.span(first.header.last_offset());
        let mut rest = &bytes[..];
        let bases = segment.bases();
        let mut cursor = match &bases {
            Some(bases) => Some(
                segment
                    .cursor_at(bases, first.header.first_offset(), request.wait)
                    .map_err(ReadError::from)?,
            ),
            None => None,
        };
        let mut is_placed = |header: &BatchHeader| match &mut cursor {
            Some(cursor) => segment.is_placed(cursor, header).map_err(ReadError::from),
            None => Ok(true),
        };
        let (mut size, mut next_offset, mut record_count, mut has_transactions) = (0, request.from, 0, false);
        loop {
            match Batch::split_first(rest) {
                Ok((batch, _)) if batch.header.last_offset() >= up_to => break,
                Ok((batch, after))
                    if (size == 0 || follows(&batch.header, next_offset, after, is_whole))
                        && batch.header.next_offset() <= end_max
                        && self.is_of(&mut span, &batch.header)
                        && is_placed(&batch.header)?
                        && batch.check_crc().is_ok() =>
                {
                    size += batch.bytes().len();
                    record_count += u64::from(batch.header.record_count.unsigned_abs());
                    has_transactions |= batch.header.attributes.is_transactional();
                    next_offset = batch.header.next_offset();
                    rest = after;
                }
                // The size limit may cut off the last batch.
                Err(BatchError::Truncated { .. }) if size > 0 => break,
                _ if size == 0 => return Err(LookupFailure::Suspect(segment.clone())),
                _ => break,
            }
        }
        Ok(Some(Read {
            bytes: bytes.slice(..size),
            first_offset: first.header.first_offset(),
            next_offset,
            record_count,
            has_transactions,
            source: Some(ReadSource::new(segment, first.position, buffer_bytes)),
        }))
    }

    /// Returns the epoch that the batches around `offset` must have.
    fn span(&self, offset: Offset) -> EpochSpan {
        self.shared.with_epochs(|epochs| epochs.span_of(offset))
    }

    fn is_of(&self, span: &mut EpochSpan, header: &BatchHeader) -> bool {
        if header.last_offset() >= span.until {
            *span = self.span(header.last_offset());
        }
        // -1 means that no leader has set the batch's epoch.
        span.epoch
            .is_none_or(|epoch| epoch.get() == header.partition_leader_epoch || header.partition_leader_epoch == -1)
    }
}

/// Whether a batch starts at `next_offset`, or after a gap that the next batch confirms. If the next batch is not in
/// the buffer, a later read has to check again.
#[inline]
fn follows(header: &BatchHeader, next_offset: Offset, after: &[u8], is_whole: bool) -> bool {
    let first = header.first_offset();
    if first <= next_offset {
        return first == next_offset;
    }
    match BatchHeader::parse(after) {
        Ok(next) => next.first_offset() >= header.next_offset(),
        Err(_) => is_whole && after.is_empty(),
    }
}

/// Converts the result of a segment lookup. Invalid or out-of-order data marks the segment as suspect.
pub(crate) fn sound<T, F: File>(segment: &Arc<Segment<F>>, result: io::Result<T>) -> Result<T, LookupFailure<F>> {
    result.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof => LookupFailure::Suspect(segment.clone()),
        _ => LookupFailure::Final(error.into()),
    })
}
