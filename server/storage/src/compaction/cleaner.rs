//! One cleaning round: reads the dirty part into the key map, then rewrites each group of segments.
//!
//! The round works on a snapshot of the segment list, without the log's lock. Concurrent appends are beyond the cleaned
//! range. Concurrent truncation or deletion is detected when a group is swapped in.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;

use model::record_batch::{Batch, BatchHeader, RecordReader};
use model::{Offset, Timestamp};

use super::batch_filter::{BatchAction, BatchContext, BatchFilter};
use super::key_map::KeyMap;
use super::plan::{ends, group_size};
use super::transactions::Transactions;
use super::{Backlog, CleanError, CleaningLimits, Pace};
use crate::batch_bases::{self, BatchBases};
use crate::disk::{Disk, File, OpenMode, remove_file_if_there};
use crate::file_names::{CLEANED_SUFFIX, Kind, suffixed};
use crate::log_reader::Shared;
use crate::options::LogOptions;
use crate::partition_log::{Active, PartitionLog, marker};
use crate::producer_state::ProducerStates;
use crate::scan::{Check, Window};
use crate::segment::{Indexes, Segment, Wait};
use crate::survey::first_disorder;
use crate::transactions::{IndexBuilder, OpenTransactions};

/// The statistics of a round.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Tally {
    /// The size of the rewritten segments before and after cleaning.
    pub bytes_before: u64,
    pub bytes_after: u64,
    /// Bytes that were read for the key map.
    pub bytes_mapped: u64,
    pub records_before: u64,
    pub records_after: u64,
    pub keys: usize,
    pub map_bytes: usize,
}

/// A cleaning round in progress.
pub struct Cleaning<D: Disk> {
    disk: D,
    directory: PathBuf,
    options: LogOptions,
    limits: CleaningLimits,
    now: Timestamp,
    /// Deleted records below this offset are not read, because they may be corrupt.
    log_start: Offset,
    shared: Arc<Shared<D>>,
    transactions: Transactions<D>,
    /// The cleanable segments, each with its end offset.
    segments: Vec<(Arc<Segment<D::File>>, Offset)>,
    /// The number of segments rewritten so far.
    done: usize,
    first_dirty: Offset,
    /// The ids of the producers in the log's producer state, ascending.
    active_producers: Vec<i64>,
    filter: BatchFilter,
    /// The end of the last batch that has lost a tombstone or marker in this round.
    tombstones_removed_to: Offset,
    tally: Tally,
}

/// A rewritten group of segments, synced to `.cleaned` files.
pub struct CleanedSegment<D: Disk> {
    pub(super) segment: Arc<Segment<D::File>>,
    /// The segments it replaces.
    pub(super) replaced: Vec<Arc<Segment<D::File>>>,
    pub(super) tombstones_removed_to: Offset,
}

impl<D: Disk> PartitionLog<D> {
    /// Starts a round over the range in `backlog`. `now` is the wall-clock time.
    #[must_use]
    pub fn begin_cleaning(&self, backlog: &Backlog, limits: CleaningLimits, now: Timestamp) -> Cleaning<D> {
        let all = self.segments();
        let (log_start, log_end) = (self.log_start_offset(), self.log_end_offset());
        let ends: Vec<Offset> = ends(&all, log_end).collect();
        let segments = all
            .iter()
            .cloned()
            .zip(ends)
            .skip_while(|(_, end)| *end <= log_start)
            .take_while(|(_, end)| *end <= backlog.end)
            .collect();
        Cleaning {
            disk: self.disk().clone(),
            directory: self.directory().to_owned(),
            options: self.options().clone(),
            limits,
            now,
            log_start,
            shared: self.reader().shared().clone(),
            transactions: Transactions::new(self.reader(), backlog.end),
            segments,
            done: 0,
            first_dirty: backlog.first_dirty,
            active_producers: self.producers().active().map(|producer| producer.id.get()).collect(),
            filter: BatchFilter {
                map: KeyMap::new(0, limits.map_load_factor, 0),
                mapped_to: backlog.first_dirty,
                removable_to: backlog.first_dirty,
                now,
                delete_retention_ms: self.options().compaction.delete_retention_ms,
                producers: BTreeMap::new(),
                limit: self.options().decompression_limit,
            },
            tombstones_removed_to: Offset::ZERO,
            tally: Tally::default(),
        }
    }
}

impl<D: Disk> Cleaning<D> {
    /// Makes this round keep all tombstones and transaction markers.
    pub fn keep_tombstones(&mut self) {
        self.filter.removable_to = Offset::ZERO;
    }

    /// The first dirty offset of the next round, once all groups of this round are swapped in.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.filter.mapped_to
    }

    #[must_use]
    pub fn tally(&self) -> Tally {
        self.tally
    }

    /// Reads the keys of the dirty part until the map is full.
    ///
    /// # Errors
    /// Fails if the log cannot be read, or if the map cannot hold the keys of even one batch.
    pub fn map_keys(&mut self, pace: &mut Pace<'_>) -> Result<(), CleanError> {
        self.remove_leftovers()?;
        self.scan_headers()?;
        let bound = self.segments.last().map_or(self.first_dirty, |(_, end)| *end);
        let offsets = u64::try_from(bound.since(self.first_dirty)).unwrap_or(0);
        self.filter.map = KeyMap::new(self.limits.map_bytes, self.limits.map_load_factor, offsets);
        let mut filled = false;
        for (segment, end) in &self.segments {
            if *end <= self.first_dirty {
                continue;
            }
            filled = map_segment(
                segment,
                self.first_dirty,
                &mut self.filter,
                &mut self.transactions,
                &mut self.tally,
                self.limits.buffer_bytes,
                pace,
            )?;
            if filled {
                break;
            }
            self.filter.mapped_to = *end;
        }
        if filled && self.filter.mapped_to <= self.first_dirty {
            return Err(CleanError::MapTooSmall(self.first_dirty));
        }
        let mapped_to = self.filter.mapped_to;
        self.segments.retain(|(segment, _)| segment.base_offset < mapped_to);
        self.tally.keys = self.filter.map.len();
        self.tally.map_bytes = self.filter.map.size_bytes();
        Ok(())
    }

    /// Checks the base offsets of all batches and finds the last batch of each producer.
    ///
    /// Base offsets decide which record of a key is kept, and no checksum covers them. A producer's last batch is taken
    /// from the cleanable range, which is durable. A later batch could be lost in a crash after its predecessor has
    /// been removed.
    fn scan_headers(&mut self) -> Result<(), CleanError> {
        let mut producers = ProducerStates::default();
        for (segment, end) in &self.segments {
            let disorder = first_disorder(segment, self.start_in(segment)?, *end, |header| {
                if self.active_producers.binary_search(&header.producer_id).is_ok() {
                    producers.note(header, None);
                }
            })?;
            if let Some(offset) = disorder {
                return Err(CleanError::Damaged(offset));
            }
        }
        self.filter.producers = producers.last_of_each().collect();
        Ok(())
    }

    /// Rewrites the next group, or returns `None` if none is left. Skips a group that is a single unchanged segment.
    ///
    /// # Errors
    /// See [`Cleaning::map_keys`]. Groups that were already swapped in remain.
    pub fn clean_group(&mut self, pace: &mut Pace<'_>) -> Result<Option<CleanedSegment<D>>, CleanError> {
        loop {
            let count = group_size(&self.segments[self.done..], &self.options)?;
            if count == 0 {
                return Ok(None);
            }
            let (output, count, changed) = self.write_group(count, pace)?;
            let group = &self.segments[self.done..self.done + count];
            let replaced: Vec<_> = group.iter().map(|(segment, _)| segment.clone()).collect();
            self.done += count;
            self.tally.bytes_after += output.size;
            if !changed && replaced.len() == 1 {
                remove_cleaned(&self.disk, &self.directory, replaced[0].base_offset)?;
                continue;
            }
            // Records without timestamps expire by the file's modification time, which compaction must not reset.
            if output.active.largest_timestamp() < 0
                && let Some(modified) = replaced[count - 1].log.modified()?
            {
                output.active.segment.log.set_modified(modified);
            }
            let (next_base, open) = (self.segments[self.done - 1].1, &self.transactions.observed);
            let segment = output.finish(&self.disk, &self.directory, Some(next_base), Some(open))?;
            return Ok(Some(CleanedSegment {
                segment,
                replaced,
                tombstones_removed_to: self.tombstones_removed_to,
            }));
        }
    }

    /// Rewrites the next `group` segments. Adds further segments while no record has been kept, because a consumer may
    /// mistake empty batches for the end of the log. Also returns the number of segments and whether anything changed.
    fn write_group(&mut self, mut group: usize, pace: &mut Pace<'_>) -> Result<(Output<D>, usize, bool), CleanError> {
        let segments = self.segments[self.done..].to_vec();
        let base = segments
            .first()
            .map_or(Offset::ZERO, |(segment, _)| segment.base_offset);
        let mut output = Output::create(&self.disk, &self.directory, base, self.limits.buffer_bytes, self.now)?;
        let (mut changed, mut index) = (false, 0);
        let records_before = self.tally.records_after;
        while index < group {
            let segment = &segments[index].0;
            let last_segment = segments[..group].iter().rposition(|(segment, _)| segment.size() > 0);
            let size = segment.size();
            let mut window = Window::new(&segment.log, size, Check::Checksums).chunk(self.limits.buffer_bytes);
            let (mut position, _) = self.start_in(segment)?;
            changed |= position > 0;
            while position < size {
                let batch = read_batch(&mut window, position, segment.base_offset)?;
                let next = position + batch.bytes().len() as u64;
                fail_if_stopped(pace(batch.bytes().len()))?;
                let is_last = last_segment == Some(index) && next == size;
                let further = (is_last && self.tally.records_after == records_before)
                    .then(|| further(&segments, group, output.size))
                    .flatten();
                let marker = marker(&batch.header, batch.payload());
                let circumstances = BatchContext {
                    aborted: self.transactions.is_aborted(&batch.header)?,
                    bare_marker: self.transactions.is_bare_marker(&batch.header, marker),
                    last: is_last && further.is_none(),
                };
                let aborted = self.transactions.observed.note(&batch.header, marker);
                output.transactions.note(&batch.header, aborted)?;
                let verdict = self
                    .filter
                    .judge(&batch, circumstances)
                    .map_err(|_| CleanError::Damaged(batch.header.first_offset()))?;
                self.tally.records_before += count(&batch.header);
                changed |= verdict != BatchAction::KeepWhole;
                if verdict != BatchAction::KeepWhole && self.filter.is_expired(&batch.header) {
                    self.tombstones_removed_to = batch.header.next_offset();
                }
                match verdict {
                    BatchAction::Drop => {}
                    BatchAction::KeepWhole => {
                        self.tally.records_after += count(&batch.header);
                        output.append(&batch.header, batch.bytes(), &self.options, pace)?;
                    }
                    BatchAction::Write(bytes) => {
                        let header =
                            BatchHeader::parse(&bytes).map_err(|_| CleanError::Damaged(batch.header.first_offset()))?;
                        self.tally.records_after += count(&header);
                        output.append(&header, &bytes, &self.options, pace)?;
                    }
                }
                if self.tally.records_after == records_before {
                    group = further.unwrap_or(group);
                }
                position = next;
            }
            self.tally.bytes_before += size;
            index += 1;
        }
        output.flush(pace)?;
        Ok((output, group, changed))
    }

    /// Returns the position and offset of the batch at the log start offset, or else the start of the segment.
    fn start_in(&self, segment: &Arc<Segment<D::File>>) -> io::Result<(u64, Offset)> {
        if self.log_start <= segment.base_offset {
            return Ok((0, segment.base_offset));
        }
        let found = match segment.find(self.log_start, Wait::Allowed) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                self.shared.examine(segment)?;
                segment.find(self.log_start, Wait::Allowed)?
            }
            found => found?,
        };
        Ok(found.map_or((0, segment.base_offset), |found| {
            (found.position, found.header.first_offset())
        }))
    }

    /// Removes the files left by an unfinished round.
    fn remove_leftovers(&self) -> io::Result<()> {
        for entry in self.disk.list(&self.directory)? {
            if entry.name.ends_with(CLEANED_SUFFIX) {
                self.disk.remove_file(&self.directory.join(&entry.name))?;
            }
        }
        Ok(())
    }
}

/// Extends a group of `count` segments, with `written` bytes of output, to the next non-empty segment. Returns the new
/// count, or `None` if there is no such segment or offsets or positions would overflow.
fn further<F: File>(segments: &[(Arc<Segment<F>>, Offset)], count: usize, written: u64) -> Option<usize> {
    let base = segments.first()?.0.base_offset;
    let rest = segments.get(count..)?;
    let at = rest.iter().position(|(segment, _)| segment.size() > 0)?;
    let (next, end) = &rest[at];
    let is_small = written + next.size() <= i32::MAX.unsigned_abs().into();
    (is_small && end.since(base) <= i64::from(i32::MAX)).then_some(count + at + 1)
}

/// Adds a segment's keys from `first_dirty` on to the map. Returns true if the map is full.
fn map_segment<D: Disk>(
    segment: &Segment<D::File>,
    first_dirty: Offset,
    filter: &mut BatchFilter,
    transactions: &mut Transactions<D>,
    tally: &mut Tally,
    buffer_bytes: usize,
    pace: &mut Pace<'_>,
) -> Result<bool, CleanError> {
    let size = segment.size();
    let from = segment.find(first_dirty, Wait::Allowed)?;
    let mut position = from.map_or(size, |found| found.position);
    let mut window = Window::new(&segment.log, size, Check::Checksums).chunk(buffer_bytes);
    while position < size {
        let batch = read_batch(&mut window, position, segment.base_offset)?;
        let header = batch.header;
        fail_if_stopped(pace(batch.bytes().len()))?;
        tally.bytes_mapped += batch.bytes().len() as u64;
        if !header.attributes.is_control() && !transactions.is_aborted(&header)? {
            let damaged = |_| CleanError::Damaged(header.first_offset());
            let mut reader = RecordReader::new(batch, filter.limit).map_err(damaged)?;
            while let Some(record) = reader.next_record().map_err(damaged)? {
                if let Some(key) = record.key
                    && record.offset >= first_dirty
                    && !filter.map.put(key, record.offset)
                {
                    return Ok(true);
                }
            }
        }
        filter.mapped_to = header.next_offset();
        position += batch.bytes().len() as u64;
    }
    Ok(false)
}

fn read_batch<'w, F: File>(
    window: &'w mut Window<'_, F>,
    position: u64,
    base_offset: Offset,
) -> Result<Batch<'w>, CleanError> {
    let header = window.header(position)?.ok_or(CleanError::Damaged(base_offset))?;
    let damaged = || CleanError::Damaged(header.first_offset());
    let bytes = window.at(position, header.size_bytes())?;
    let (batch, _) = Batch::split_first(bytes).map_err(|_| damaged())?;
    batch.check_crc().map_err(|_| damaged())?;
    Ok(batch)
}

fn count(header: &BatchHeader) -> u64 {
    u64::try_from(header.record_count).unwrap_or(0)
}

fn fail_if_stopped(pace: std::ops::ControlFlow<()>) -> Result<(), CleanError> {
    if pace.is_break() {
        return Err(CleanError::Stopped);
    }
    Ok(())
}

fn cleaned_path(kind: Kind, directory: &std::path::Path, base: Offset) -> PathBuf {
    suffixed(&kind.path(directory, base), CLEANED_SUFFIX)
}

pub(super) fn remove_cleaned<D: Disk>(disk: &D, directory: &std::path::Path, base: Offset) -> io::Result<()> {
    for kind in Kind::OF_SEGMENT {
        remove_file_if_there(disk, &cleaned_path(kind, directory, base))?;
    }
    Ok(())
}

/// The segment that is being written.
pub(super) struct Output<D: Disk> {
    active: Active<D::File>,
    buffer: Vec<u8>,
    buffer_bytes: usize,
    /// The bytes in the file plus the bytes in the buffer.
    pub(super) size: u64,
    /// The offset after the last batch.
    end: Offset,
    bases: batch_bases::Writer,
    pub(super) transactions: IndexBuilder<D>,
}

impl<D: Disk> Output<D> {
    pub(super) fn create(
        disk: &D,
        directory: &std::path::Path,
        base: Offset,
        buffer_bytes: usize,
        now: Timestamp,
    ) -> io::Result<Self> {
        let open = |kind| disk.open(&cleaned_path(kind, directory, base), OpenMode::Replace);
        let log = open(Kind::Log)?;
        let (offsets, times) = (open(Kind::OffsetIndex)?, open(Kind::TimeIndex)?);
        let indexes = Indexes::Memory {
            offsets: Vec::new(),
            times: Vec::new(),
        };
        let segment = Arc::new(Segment::new(base, log, 0, indexes));
        Ok(Output {
            active: Active::resume(segment, now).with_index_files(offsets, times),
            buffer: Vec::with_capacity(buffer_bytes),
            buffer_bytes,
            size: 0,
            end: base,
            bases: batch_bases::Writer::default(),
            transactions: IndexBuilder::new(disk, cleaned_path(Kind::TransactionIndex, directory, base)),
        })
    }

    pub(super) fn append(
        &mut self,
        header: &BatchHeader,
        bytes: &[u8],
        options: &LogOptions,
        pace: &mut Pace<'_>,
    ) -> Result<(), CleanError> {
        if self.buffer.len() + bytes.len() > self.buffer_bytes {
            self.flush(pace)?;
        }
        let segment = &self.active.segment;
        let relative = segment
            .relative(header.first_offset())
            .ok_or(CleanError::Damaged(header.first_offset()))?;
        self.bases.note(header, relative);
        self.active.note(header, self.size, options);
        self.size += bytes.len() as u64;
        self.end = header.next_offset();
        if bytes.len() > self.buffer_bytes {
            self.write(bytes, pace)
        } else {
            self.buffer.extend_from_slice(bytes);
            Ok(())
        }
    }

    pub(super) fn flush(&mut self, pace: &mut Pace<'_>) -> Result<(), CleanError> {
        let buffer = std::mem::take(&mut self.buffer);
        self.write(&buffer, pace)?;
        self.buffer = buffer;
        self.buffer.clear();
        Ok(())
    }

    fn write(&mut self, bytes: &[u8], pace: &mut Pace<'_>) -> Result<(), CleanError> {
        if bytes.is_empty() {
            return Ok(());
        }
        fail_if_stopped(pace(bytes.len()))?;
        let segment = &self.active.segment;
        segment.log.write_all_at(&[IoSlice::new(bytes)], segment.size())?;
        segment.publish_size(segment.size() + bytes.len() as u64);
        Ok(())
    }

    /// Syncs all files and the directory.
    ///
    /// The segment gets a `.bases` file if its last batch ends at `next_base`. That file makes a gap before the next
    /// segment count as a loss, and a follower has such gaps where it copied a compacted log. It gets a transaction index if
    /// the transactions that are `open` at its end are known.
    pub(super) fn finish(
        mut self,
        disk: &D,
        directory: &std::path::Path,
        next_base: Option<Offset>,
        open: Option<&OpenTransactions>,
    ) -> io::Result<Arc<Segment<D::File>>> {
        let [offsets, times] = self.active.finish_indexes(disk, directory)?;
        let segment = self.active.segment;
        let list_path = cleaned_path(Kind::Bases, directory, segment.base_offset);
        if next_base == Some(self.end) {
            let list = disk.open(&list_path, OpenMode::Replace)?;
            list.write_all_at(&[IoSlice::new(&self.bases.finish(segment.size()))], 0)?;
            list.sync()?;
            segment.set_bases(BatchBases::open(list, segment.size())?);
        } else {
            remove_file_if_there(disk, &list_path)?;
        }
        let [index_path, sum_path] = [Kind::TransactionIndex, Kind::TransactionSum]
            .map(|kind| cleaned_path(kind, directory, segment.base_offset));
        let mut index = self
            .transactions
            .finish(open.and_then(OpenTransactions::first_unstable));
        index.sync(disk, &index_path)?;
        let sum = index.write_sum(disk, &sum_path, (&segment.log, segment.size()))?;
        if index.is_empty() {
            // A failed round may have left one. Its checksum file would match no segment.
            remove_file_if_there(disk, &index_path)?;
        }
        if open.is_some() {
            segment.transactions.set(index);
        }
        for file in [&segment.log, &offsets, &times].into_iter().chain(&sum) {
            file.sync()?;
        }
        disk.sync_directory(directory)?;
        segment.with_indexes(|indexes| *indexes = Indexes::Files { offsets, times });
        Ok(segment)
    }
}
