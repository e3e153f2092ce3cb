//! The read side of a log segment: a file of batches and its two sparse indexes.
//!
//! ```text
//! base offset                                   end
//! |batch|batch|batch|  …  |batch|batch|          log file; readers see its first `size` bytes
//!       ^ index entry           ^ index entry    every `index.interval.bytes`
//! ```
//! The single writer appends past `size` and then advances it. Readers never read beyond `size`. The active segment
//! keeps its indexes in memory, and also writes them to files for tools and the next start. Other segments use their
//! index files directly.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use arc_swap::{ArcSwap, ArcSwapOption};
use model::record_batch::BatchHeader;
use model::{Offset, Timestamp};

use crate::batch_bases::{Bases, BatchBases, Cursor};
use crate::disk::{File, read_exact_at};
use crate::index_search::floor_in_file;
use crate::scan::{Check, Window};
use crate::survey::Hole;
use crate::transactions::IndexSlot;
use crate::{offset_index, time_index};

/// Marks [`Segment::largest_timestamp`] as not yet computed. No producer can send this value.
const TIMESTAMP_UNKNOWN: i64 = i64::MIN;

/// Whether a read may wait for the device.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wait {
    Allowed,
    /// Fail with [`io::ErrorKind::WouldBlock`] instead.
    Refused,
}

/// The read side of a segment.
#[derive(Debug)]
pub(crate) struct Segment<F> {
    pub(crate) base_offset: Offset,
    pub(crate) log: F,
    size: AtomicU64,
    indexes: RwLock<Indexes<F>>,
    largest_timestamp: AtomicI64,
    /// The base offset of the next segment, or the maximum offset for the last segment.
    limit: AtomicI64,
    /// The offset after the last record written, or the maximum offset if unknown.
    end: AtomicI64,
    /// The corrupt byte ranges, ascending. They are never served.
    holes: ArcSwap<Vec<Hole>>,
    /// The batch base offsets from the `.bases` file, if there is one.
    bases: ArcSwapOption<BatchBases<F>>,
    pub(crate) transactions: IndexSlot<F>,
    /// The scrubber has once read the whole segment, and no batch was transactional.
    pub(crate) lacked_transactions: AtomicBool,
}

/// The indexes of a segment, in memory or in files.
#[derive(Debug)]
pub(crate) enum Indexes<F> {
    Memory {
        offsets: Vec<offset_index::Entry>,
        times: Vec<time_index::Entry>,
    },
    Files {
        offsets: F,
        times: F,
    },
}

/// A batch found in a segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Found {
    pub(crate) header: BatchHeader,
    pub(crate) position: u64,
}

impl<F: File> Segment<F> {
    pub(crate) fn new(base_offset: Offset, log: F, size: u64, indexes: Indexes<F>) -> Self {
        Segment {
            base_offset,
            log,
            size: AtomicU64::new(size),
            indexes: RwLock::new(indexes),
            largest_timestamp: AtomicI64::new(TIMESTAMP_UNKNOWN),
            limit: AtomicI64::new(i64::MAX),
            end: AtomicI64::new(i64::MAX),
            holes: ArcSwap::default(),
            bases: ArcSwapOption::empty(),
            transactions: IndexSlot::new(),
            lacked_transactions: AtomicBool::new(false),
        }
    }

    /// Sets the list of base offsets that readers check batches against.
    pub(crate) fn set_bases(&self, bases: Option<BatchBases<F>>) {
        self.bases.store(bases.map(Arc::new));
    }

    pub(crate) fn bases(&self) -> Option<Arc<BatchBases<F>>> {
        self.bases.load_full()
    }

    /// Loads the `.bases` file. Returns `None` if it is missing or invalid.
    pub(crate) fn load_bases(&self) -> io::Result<Option<Bases>> {
        match self.bases() {
            Some(bases) => bases.load(&self.log, self.size(), self.base_offset),
            None => Ok(None),
        }
    }

    /// Returns whether the batch's base offset matches the entry at `cursor`, and advances the cursor.
    pub(crate) fn is_placed(&self, cursor: &mut Cursor<'_, F>, header: &BatchHeader) -> io::Result<bool> {
        match self.relative(header.first_offset()) {
            Some(relative) => cursor.next_is(relative),
            None => Ok(false),
        }
    }

    /// A cursor at the batch that begins at `offset`, if the list says that one does.
    pub(crate) fn cursor_at<'b>(
        &self,
        bases: &'b BatchBases<F>,
        offset: Offset,
        wait: Wait,
    ) -> io::Result<Cursor<'b, F>> {
        bases.at(self.relative(offset).unwrap_or(u32::MAX), wait)
    }

    pub(crate) fn size(&self) -> u64 {
        self.size.load(Ordering::Acquire)
    }

    /// Lets readers see the first `size` bytes, whose records end at `end`.
    pub(crate) fn publish(&self, size: u64, end: Offset) {
        // Store the end offset first, so a reader that sees the new size also sees it.
        self.end.store(end.get(), Ordering::Release);
        self.publish_size(size);
    }

    /// Lets readers see the first `size` bytes.
    pub(crate) fn publish_size(&self, size: u64) {
        self.size.store(size, Ordering::Release);
    }

    pub(crate) fn with_indexes<T>(&self, act: impl FnOnce(&mut Indexes<F>) -> T) -> T {
        act(&mut self.indexes.write().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn relative(&self, offset: Offset) -> Option<u32> {
        u32::try_from(offset.since(self.base_offset)).ok()
    }

    /// The base offset of the next segment, or `None` if this is the last.
    pub(crate) fn limit(&self) -> Option<Offset> {
        let limit = self.limit.load(Ordering::Acquire);
        (limit < i64::MAX).then(|| Offset::new(limit))
    }

    /// An exclusive upper bound for the segment's offsets.
    pub(crate) fn end_max(&self) -> Offset {
        let limit = self.limit.load(Ordering::Acquire);
        Offset::new(limit.min(self.end.load(Ordering::Acquire)))
    }

    pub(crate) fn set_limit(&self, limit: Offset) {
        self.limit.store(limit.get(), Ordering::Release);
    }

    /// Sets the corrupt ranges that readers skip.
    pub(crate) fn set_holes(&self, holes: Vec<Hole>) {
        self.holes.store(Arc::new(holes));
        // The cached timestamp may have come from a corrupt batch.
        self.set_largest_timestamp(TIMESTAMP_UNKNOWN);
    }

    pub(crate) fn holes(&self) -> Arc<Vec<Hole>> {
        self.holes.load_full()
    }

    pub(crate) fn set_largest_timestamp(&self, timestamp: i64) {
        self.largest_timestamp.store(timestamp, Ordering::Release);
    }

    /// The greatest timestamp of the segment's records; `None` if none has one.
    pub(crate) fn largest_timestamp(&self, wait: Wait) -> io::Result<Option<Timestamp>> {
        let known = self.largest_timestamp.load(Ordering::Acquire);
        if known != TIMESTAMP_UNKNOWN {
            return Ok(Timestamp::from_wire(known));
        }
        let last = self.verified_time_floor(i64::MAX, wait)?;
        let mut largest = last.map_or(-1, |entry| entry.timestamp);
        // The final entry is written when the segment rolls. It may be missing, so scan the remaining batches.
        let from = last.map_or(self.base_offset, |entry| {
            self.base_offset.plus(i64::from(entry.relative_offset))
        });
        self.visit_from(from, wait, |found| {
            largest = largest.max(found.header.max_timestamp);
            false
        })?;
        self.set_largest_timestamp(largest);
        Ok(Timestamp::from_wire(largest))
    }

    /// The first batch whose last offset is at or above `offset`; `None` if the segment ends before.
    pub(crate) fn find(&self, offset: Offset, wait: Wait) -> io::Result<Option<Found>> {
        let mut hit = None;
        self.visit_from(offset, wait, |found| {
            hit = Some(*found);
            true
        })?;
        Ok(hit)
    }

    /// Visits batches, starting with the one that contains `offset`, until `stop` returns true.
    ///
    /// # Errors
    /// Returns `InvalidData` for an invalid or out-of-order batch.
    pub(crate) fn visit_from(
        &self,
        offset: Offset,
        wait: Wait,
        mut stop: impl FnMut(&Found) -> bool,
    ) -> io::Result<()> {
        let size = self.size();
        let end_max = self.end_max();
        let holes = self.holes.load();
        let mut window = Window::new(&self.log, size, Check::Headers).nowait(wait == Wait::Refused);
        let mut position = self.position_hint(offset, &mut window, wait)?;
        // A batch that matches an index entry has the correct offset.
        let mut expected = (position == 0).then_some(self.base_offset);
        let bases = self.bases();
        let mut cursor = match &bases {
            Some(bases) if position == 0 => Some(bases.first(wait)),
            _ => None,
        };
        while position < size {
            if let Some(hole) = hole_at(&holes, position) {
                position = hole.bytes.end;
                expected = Some(hole.from);
                cursor = None;
                continue;
            }
            let header = window.header(position)?.ok_or_else(no_batch)?;
            let behind = position + header.size_bytes() as u64;
            let first = header.first_offset();
            let is_in_order = match expected {
                Some(expected) if first > expected => {
                    behind >= size
                        || hole_at(&holes, behind).is_some()
                        || window
                            .header(behind)?
                            .is_some_and(|next| next.first_offset() >= header.next_offset())
                }
                Some(expected) => first == expected,
                None => true,
            };
            if !is_in_order || header.next_offset() > end_max {
                return Err(no_batch());
            }
            if let Some(bases) = &bases {
                let mut at = match cursor.take() {
                    Some(cursor) => cursor,
                    None => self.cursor_at(bases, first, wait)?,
                };
                if !self.is_placed(&mut at, &header)? {
                    return Err(no_batch());
                }
                cursor = Some(at);
            }
            let found = Found { header, position };
            if header.last_offset() >= offset && stop(&found) {
                return Ok(());
            }
            (position, expected) = (behind, Some(header.next_offset()));
        }
        Ok(())
    }

    /// Returns the position from which to scan for `offset`. Falls back to the start of the segment if the index entry
    /// does not point to a batch or points too far.
    fn position_hint(&self, offset: Offset, window: &mut Window<'_, F>, wait: Wait) -> io::Result<u64> {
        let Some(relative) = self.relative(offset) else {
            return Ok(0);
        };
        let entries = match &*self.indexes.read().unwrap_or_else(PoisonError::into_inner) {
            Indexes::Memory { offsets, .. } => [
                offset_index::after_large_batch(offsets, relative),
                offset_index::floor(offsets, relative),
            ],
            Indexes::Files { offsets, .. } => [None, offset_floor(offsets, wait, relative)?.map(|(_, entry)| entry)],
        };
        for entry in entries.into_iter().flatten() {
            let position = u64::from(entry.position);
            let is_sound = position < self.size()
                && window.header(position)?.is_some_and(|header| {
                    header.first_offset() <= offset
                        && self.relative(header.last_offset()) == Some(entry.relative_offset)
                });
            if is_sound {
                return Ok(position);
            }
        }
        Ok(0)
    }

    /// Whether the offset index lists batches from `end` on that the segment has lost. If only the offset or only the
    /// position of an entry is past the end, the entry itself is corrupt. So is an index that does not match the log at
    /// all.
    pub(crate) fn lacks(&self, end: Offset, wait: Wait) -> io::Result<bool> {
        let size = self.size();
        let last = match &*self.indexes.read().unwrap_or_else(PoisonError::into_inner) {
            Indexes::Files { offsets, .. } => offset_floor(offsets, wait, u32::MAX)?,
            Indexes::Memory { .. } => None,
        };
        let Some((slot, last)) = last.filter(|(_, last)| u64::from(last.position) >= size) else {
            return Ok(false);
        };
        let last = self.base_offset.plus(i64::from(last.relative_offset));
        if last < end || self.limit().is_none_or(|limit| last >= limit) {
            return Ok(false);
        }
        let Some(before) = Offset::from_wire(end.get() - 1).filter(|_| size > 0 && slot > 0) else {
            return Ok(true);
        };
        let mut window = Window::new(&self.log, size, Check::Headers).nowait(wait == Wait::Refused);
        Ok(self.position_hint(before, &mut window, wait)? > 0)
    }

    /// The last time index entry at or below `timestamp`, and the one before it.
    fn time_floor(
        &self,
        timestamp: i64,
        wait: Wait,
    ) -> io::Result<Option<(time_index::Entry, Option<time_index::Entry>)>> {
        let indexes = self.indexes.read().unwrap_or_else(PoisonError::into_inner);
        match &*indexes {
            Indexes::Memory { times, .. } => {
                let after = times.partition_point(|entry| entry.timestamp <= timestamp);
                let before = after.checked_sub(2).map(|at| times[at]);
                Ok(after.checked_sub(1).map(|at| (times[at], before)))
            }
            Indexes::Files { times, .. } => {
                let parse = time_index::Entry::from_bytes;
                let floor = floor_in_file(times, wait, |it| parse(it).timestamp, timestamp)?;
                let Some((slot, entry)) = floor else { return Ok(None) };
                let before = match slot.checked_sub(1) {
                    Some(slot) => Some(parse(read_slot(times, wait, slot)?)),
                    None => None,
                };
                Ok(Some((parse(entry), before)))
            }
        }
    }

    /// Returns the timestamp of the last time index entry at or below `timestamp`, if the log confirms it, with the
    /// offset to scan from.
    ///
    /// The offset comes from the previous entry, because a corrupt entry that points too far would hide larger
    /// timestamps. At most one entry is assumed to be corrupt.
    fn verified_time_floor(&self, timestamp: i64, wait: Wait) -> io::Result<Option<time_index::Entry>> {
        let Some((entry, before)) = self.time_floor(timestamp, wait)? else {
            return Ok(None);
        };
        if before.is_some_and(|before| before.relative_offset > entry.relative_offset) {
            return Ok(None);
        }
        let offset = self.base_offset.plus(i64::from(entry.relative_offset));
        let found = self.find(offset, wait)?;
        let is_borne_out = found.is_some_and(|found| found.header.max_timestamp == entry.timestamp);
        Ok(is_borne_out.then_some(time_index::Entry {
            relative_offset: before.map_or(0, |before| before.relative_offset),
            ..entry
        }))
    }

    /// The first batch whose greatest timestamp is at or above `timestamp` and which ends at or above `from`.
    pub(crate) fn find_timestamp(
        &self,
        timestamp: i64,
        from: Offset,
        skips_markers: bool,
        wait: Wait,
    ) -> io::Result<Option<Found>> {
        // All records above the entry's timestamp come after its offset.
        let entry = self.verified_time_floor(timestamp.saturating_sub(1), wait)?;
        let start = entry.map_or(self.base_offset, |entry| {
            self.base_offset.plus(i64::from(entry.relative_offset))
        });
        let mut hit = None;
        self.visit_from(start.max(from), wait, |found| {
            if found.header.max_timestamp >= timestamp && !(skips_markers && found.header.attributes.is_control()) {
                hit = Some(*found);
            }
            hit.is_some()
        })?;
        Ok(hit)
    }
}

fn no_batch() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "no valid batch at the expected position")
}

fn hole_at(holes: &[Hole], position: u64) -> Option<&Hole> {
    holes.iter().find(|hole| hole.bytes.contains(&position))
}

/// Sets the limit of each segment to the base offset of the next.
pub(crate) fn set_limits<F: File>(segments: &[Arc<Segment<F>>]) {
    for pair in segments.windows(2) {
        pair[0].set_limit(pair[1].base_offset);
    }
    if let Some(last) = segments.last() {
        last.set_limit(Offset::MAX);
    }
}

/// The last entry at or below `relative_offset`, and its slot.
fn offset_floor<F: File>(file: &F, wait: Wait, relative_offset: u32) -> io::Result<Option<(u64, offset_index::Entry)>> {
    let parse = offset_index::Entry::from_bytes;
    let floor = floor_in_file(
        file,
        wait,
        |it| parse(it).relative_offset.into(),
        relative_offset.into(),
    )?;
    Ok(floor.map(|(slot, entry)| (slot, parse(entry))))
}

fn read_slot<F: File, const N: usize>(file: &F, wait: Wait, slot: u64) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    fill(file, &mut bytes, slot * N as u64, wait)?;
    Ok(bytes)
}

/// Fills `buffer` from `position`.
///
/// # Errors
/// Returns any I/O error, or [`io::ErrorKind::WouldBlock`] if a non-blocking read would block.
pub(crate) fn fill<F: File>(file: &F, buffer: &mut [u8], position: u64, wait: Wait) -> io::Result<()> {
    match wait {
        Wait::Allowed => read_exact_at(file, buffer, position),
        Wait::Refused if file.read_at_nowait(buffer, position)? == buffer.len() => Ok(()),
        Wait::Refused => Err(io::ErrorKind::WouldBlock.into()),
    }
}
