//! Verifies the batches and indexes of one segment in a single pass.

use std::io;
use std::path::Path;

use model::Offset;
use model::record_batch::{Batch, BatchHeader, DecompressionLimit, RecordReader};

use super::partition::PartitionCheck;
use crate::batch_bases::{Bases, BatchBases};
use crate::disk::{Disk, File};
use crate::file_names::Kind;
use crate::inspect::batch_file::{BatchAt, BatchFile, ReadBatchError, Step, UnreadableRange};
use crate::inspect::finding::Fault;
use crate::inspect::index_check::{AbortCheck, OffsetIndexCheck, TimeIndexCheck, check_transaction_index};
use crate::recovery::read_marker;

/// The number of bytes between progress reports.
const PROGRESS_STEP_BYTES: u64 = 8 << 20;
/// The maximum number of times to recheck the end of a file that a node is writing to.
const GROWTHS_MAX: u32 = 100;

/// The checks for the index files that exist.
struct Indexes<'f, F> {
    offsets: Option<OffsetIndexCheck<'f, F>>,
    times: Option<TimeIndexCheck<'f, F>>,
    aborts: AbortCheck<'f, F>,
}

impl<F: File> Indexes<'_, F> {
    /// Skips unreadable bytes up to `position`.
    fn pass_over(&mut self, position: u64) -> io::Result<()> {
        if let Some(times) = &mut self.times {
            times.pass_over_damage();
        }
        match &mut self.offsets {
            Some(offsets) => offsets.pass_over(position),
            None => Ok(()),
        }
    }
}

/// The progress of the scan through a segment.
struct SegmentScan<'p> {
    path: &'p Path,
    base: Offset,
    is_last: bool,
    batches: u64,
    /// The position of the last batch.
    last_position: u64,
    /// The batch base offsets from the `.bases` file, if there is one.
    bases: Option<Bases>,
}

impl<D: Disk> PartitionCheck<'_, D> {
    /// Checks the segment at `base`. `is_last` is true for the active segment.
    pub(super) fn check_segment(&mut self, base: Offset, is_last: bool) {
        let path = Kind::Log.path(self.directory, base);
        // Read the index sizes before the log size, because a running node writes the log first.
        let offset_file = self.open_sized(Kind::OffsetIndex, base);
        let time_file = self.open_sized(Kind::TimeIndex, base);
        let transaction_file = self.open_sized(Kind::TransactionIndex, base);
        let mut log = match BatchFile::open(self.disk, &path) {
            Ok(log) => log,
            // A running node has deleted it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return,
            Err(error) => {
                self.found(path, Fault::Io(error.to_string()));
                return;
            }
        };
        self.looked.segments += 1;
        if log.size_bytes() > 0 {
            self.find_index(Kind::OffsetIndex, base, offset_file.is_some());
            self.find_index(Kind::TimeIndex, base, time_file.is_some());
        }
        let offsets = offset_file
            .as_ref()
            .map(|(file, size)| OffsetIndexCheck::new(file, *size, base));
        let times = time_file
            .as_ref()
            .map(|(file, size)| TimeIndexCheck::new(file, *size, base));
        let mut indexes = Indexes {
            offsets: self.readable(Kind::OffsetIndex, base, offsets),
            times: self.readable(Kind::TimeIndex, base, times),
            aborts: AbortCheck::new(transaction_file.as_ref()),
        };
        let mut place = SegmentScan {
            path: &path,
            base,
            is_last,
            batches: 0,
            last_position: 0,
            bases: self.read_bases(base, &log),
        };
        if log.size_bytes() == 0 {
            self.check_empty(&path, base);
        }
        if let Err(error) = self.walk_segment(&mut log, &mut place, &mut indexes) {
            self.found(path.clone(), Fault::Io(error.to_string()));
            self.snapshots.stop_comparing();
        }
        // The index of the active segment is written after its markers, and rebuilt after a crash.
        let unlisted = indexes.aborts.unlisted.filter(|_| !is_last || self.recorded.clean);
        self.finish_indexes(&place, indexes, log.size_bytes());
        let transactions = self.check_transactions(base, transaction_file, unlisted);
        self.readable(Kind::TransactionIndex, base, Some(transactions));
    }

    /// Reports an I/O error as a finding.
    fn readable<T>(&mut self, kind: Kind, base: Offset, read: Option<io::Result<T>>) -> Option<T> {
        match read? {
            Ok(read) => Some(read),
            Err(error) => {
                self.found(kind.path(self.directory, base), Fault::Io(error.to_string()));
                None
            }
        }
    }

    fn read_bases(&mut self, base: Offset, log: &BatchFile<D::File>) -> Option<Bases> {
        let path = Kind::Bases.path(self.directory, base);
        let file = self.open(&path);
        let file = self.readable(Kind::Bases, base, Some(file))??;
        let size = log.size_bytes();
        let loaded = BatchBases::open(file, size).and_then(|bases| match bases {
            Some(bases) => bases.load(log.file(), size, base),
            None => Ok(None),
        });
        let bases = self.readable(Kind::Bases, base, Some(loaded))?;
        if bases.is_none() {
            self.found(path, Fault::Bases);
        }
        bases
    }

    /// Checks an empty segment, whose name still marks an offset in the log.
    fn check_empty(&mut self, path: &Path, base: Offset) {
        let end = self.expected.unwrap_or(base);
        if end < base && !self.is_compacted {
            let count = base.since(end);
            self.found_at(path, 0, Some((end, base)), Fault::OffsetGap { count });
            self.snapshots.stop_comparing();
            self.open_transactions = None;
        }
        self.expect_at_least(base);
    }

    fn expect_at_least(&mut self, base: Offset) {
        self.expected = Some(self.expected.map_or(base, |expected| expected.max(base)));
    }

    fn walk_segment(
        &mut self,
        log: &mut BatchFile<D::File>,
        place: &mut SegmentScan<'_>,
        indexes: &mut Indexes<'_, D::File>,
    ) -> io::Result<()> {
        let mut from = 0;
        for _ in 0..GROWTHS_MAX {
            let mut tail = None;
            let size = log.size_bytes();
            log.walk(from, |step| -> io::Result<bool> {
                // An incomplete batch at the end of the last segment may be a write in progress.
                let is_whole = matches!(&step, Step::Batch(batch) if batch.is_sound);
                if !is_whole && step.bytes().end == size && place.is_last {
                    tail = Some(step);
                    return Ok(false);
                }
                self.step(log, place, indexes, step)?;
                Ok(true)
            })?;
            let Some(tail) = tail else { return Ok(()) };
            if !log.grow()? {
                return self.check_tail(log, place, indexes, tail);
            }
            from = tail.bytes().start;
        }
        // The file grows faster than it is read. The data read so far is in order.
        Ok(())
    }

    /// Handles invalid bytes at the end of the last segment. They are a torn tail from a crash, unless they were
    /// recorded as synced.
    fn check_tail(
        &mut self,
        log: &BatchFile<D::File>,
        place: &mut SegmentScan<'_>,
        indexes: &mut Indexes<'_, D::File>,
        tail: Step,
    ) -> io::Result<()> {
        let end = self.expected.unwrap_or(place.base);
        let was_synced = self.recorded.clean || self.recorded.recovery_point.is_some_and(|point| point > end);
        if was_synced {
            return self.step(log, place, indexes, tail);
        }
        let position = tail.bytes().start;
        let bytes = log.size_bytes() - position;
        self.expect_at_least(place.base);
        self.found_at(place.path, position, None, Fault::TornTail { bytes });
        // Index entries that point into the tail are removed with it.
        indexes.pass_over(log.size_bytes())
    }

    fn step(
        &mut self,
        log: &BatchFile<D::File>,
        place: &mut SegmentScan<'_>,
        indexes: &mut Indexes<'_, D::File>,
        step: Step,
    ) -> io::Result<()> {
        let bytes = step.bytes();
        self.looked.bytes += bytes.end - bytes.start;
        self.bytes_untold += bytes.end - bytes.start;
        if self.bytes_untold >= PROGRESS_STEP_BYTES {
            self.report_progress();
        }
        match step {
            Step::Batch(batch) if batch.is_sound => self.sound(log, place, indexes, &batch),
            Step::Batch(batch) => {
                let offsets = (batch.header.first_offset(), batch.header.next_offset());
                self.found_at(place.path, batch.position, Some(offsets), Fault::Checksum);
                self.damaged(indexes, batch.end())?;
                // The checksum does not cover the offsets. The next batch shows whether they are correct.
                if self.expected.is_none_or(|expected| expected <= offsets.0) {
                    self.expected = Some(offsets.1);
                }
                Ok(())
            }
            Step::Unreadable(stretch) => self.unreadable(place, indexes, &stretch),
        }
    }

    fn unreadable(
        &mut self,
        place: &SegmentScan<'_>,
        indexes: &mut Indexes<'_, D::File>,
        stretch: &UnreadableRange,
    ) -> io::Result<()> {
        let bytes = stretch.to - stretch.from;
        let reason = stretch.reason.clone();
        self.found_at(place.path, stretch.from, None, Fault::Unreadable { bytes, reason });
        self.expect_at_least(place.base);
        self.damaged(indexes, stretch.to)
    }

    fn damaged(&mut self, indexes: &mut Indexes<'_, D::File>, to: u64) -> io::Result<()> {
        self.snapshots.stop_comparing();
        self.open_transactions = None;
        indexes.pass_over(to)
    }

    fn sound(
        &mut self,
        log: &BatchFile<D::File>,
        place: &mut SegmentScan<'_>,
        indexes: &mut Indexes<'_, D::File>,
        batch: &BatchAt,
    ) -> io::Result<()> {
        let BatchAt { header, position, .. } = batch;
        let offsets = (header.first_offset(), header.next_offset());
        self.looked.batches += 1;
        place.batches += 1;
        place.last_position = *position;
        if i64::from(header.record_count) != i64::from(header.last_offset_delta) + 1 {
            self.note_compaction();
        }
        let goes_back = self.check_order(place, header, *position);
        if goes_back {
            // Either batch could be wrong. Continue from this one so that the fault is reported once.
            self.expected = Some(offsets.1);
            return self.damaged(indexes, batch.end());
        }
        if let Some(bases) = &place.bases
            && bases.next_from(offsets.0) != Some(offsets.0)
        {
            self.found_at(place.path, *position, Some(offsets), Fault::OffsetMoved);
        }
        if let Some(epoch) = header.leader_epoch() {
            self.check_epoch(place.path, *position, offsets, epoch);
        }
        self.snapshots.before(offsets.0, self.watcher);
        let marker = read_marker(log.file(), header, *position)?;
        self.snapshots.note(header, marker);
        let first = *self.first_offset.get_or_insert(offsets.0);
        if let Some(aborted) = self
            .open_transactions
            .as_mut()
            .and_then(|open| open.note(header, marker))
        {
            indexes
                .aborts
                .visit(aborted, if self.is_compacted { Offset::MAX } else { first })?;
        }
        self.expected = Some(offsets.1);
        if let Some(index) = &mut indexes.offsets {
            index.visit(header, *position)?;
        }
        if let Some(index) = &mut indexes.times {
            index.visit(header)?;
        }
        if self.options.records {
            self.check_records(log, place, batch)?;
        }
        Ok(())
    }

    fn note_compaction(&mut self) {
        if !self.is_compacted {
            self.is_compacted = true;
            self.snapshots.stop_comparing();
        }
    }

    /// Returns true if the batch starts below the expected offset.
    fn check_order(&mut self, place: &SegmentScan<'_>, header: &BatchHeader, position: u64) -> bool {
        let first = header.first_offset();
        let expected = match self.expected {
            Some(expected) if place.batches > 1 => expected,
            Some(expected) => expected.max(place.base),
            None => place.base,
        };
        if first < expected {
            let offsets = Some((first, header.next_offset()));
            self.found_at(place.path, position, offsets, Fault::OffsetsGoBack { expected });
            return true;
        }
        // Offsets before the first segment were deleted and are not a gap.
        let from = self.expected.unwrap_or(place.base);
        let is_gap = first > from && !self.is_compacted;
        if is_gap {
            let count = first.since(from);
            self.found_at(place.path, position, Some((from, first)), Fault::OffsetGap { count });
            self.snapshots.stop_comparing();
            self.open_transactions = None;
        }
        false
    }

    fn check_records(&mut self, log: &BatchFile<D::File>, place: &SegmentScan<'_>, batch: &BatchAt) -> io::Result<()> {
        let offsets = Some((batch.header.first_offset(), batch.header.next_offset()));
        let bytes = match log.read(batch) {
            Ok(bytes) => bytes,
            Err(ReadBatchError::TooLarge { .. }) => {
                self.found_at(place.path, batch.position, offsets, Fault::TooLargeToRead);
                return Ok(());
            }
            Err(ReadBatchError::Io(error)) => return Err(error),
        };
        let read = Batch::split_first(&bytes).and_then(|(batch, _)| {
            let mut reader = RecordReader::new(batch, DecompressionLimit::DEFAULT)?;
            while reader.next_record()?.is_some() {}
            Ok(())
        });
        if let Err(error) = read {
            self.found_at(place.path, batch.position, offsets, Fault::Records(error));
        }
        Ok(())
    }

    /// Reports a missing index of a non-empty segment. Checks again first, because the first append may have just
    /// created it.
    fn find_index(&mut self, kind: Kind, base: Offset, is_open: bool) {
        let path = kind.path(self.directory, base);
        if !is_open && matches!(self.open(&path), Ok(None)) {
            self.found(path, Fault::IndexMissing);
        }
    }

    fn open_sized(&mut self, kind: Kind, base: Offset) -> Option<(D::File, u64)> {
        let path = kind.path(self.directory, base);
        let opened = self
            .open(&path)
            .and_then(|file| file.map(|file| file.size_bytes().map(|size| (file, size))).transpose());
        match opened {
            Ok(opened) => return opened,
            Err(error) => self.found(path, Fault::Io(error.to_string())),
        }
        None
    }

    fn finish_indexes(&mut self, place: &SegmentScan<'_>, indexes: Indexes<'_, D::File>, log_bytes: u64) {
        if let Some(offsets) = indexes.offsets {
            let path = Kind::OffsetIndex.path(self.directory, place.base);
            // The first entry is added only after one index interval, and the active segment buffers some entries in
            // memory.
            let wants_entries = place.last_position > 2 * u64::from(self.options.index_interval_bytes)
                && (!place.is_last || self.recorded.clean);
            if wants_entries && offsets.is_empty() {
                self.found(path, Fault::IndexEmpty { log_bytes });
            } else if let Some((position, fault)) = offsets.finish() {
                self.found_at(&path, position, None, fault);
            }
        }
        if let Some((position, fault)) = indexes.times.and_then(|times| times.finish(!place.is_last)) {
            let path = Kind::TimeIndex.path(self.directory, place.base);
            self.found_at(&path, position, None, fault);
        }
    }

    fn check_transactions(
        &mut self,
        base: Offset,
        file: Option<(D::File, u64)>,
        unlisted: Option<Offset>,
    ) -> io::Result<()> {
        let path = Kind::TransactionIndex.path(self.directory, base);
        let end = self.expected.unwrap_or(base);
        let malformed = file.map(|(file, size)| check_transaction_index(&file, size, base, end));
        match (malformed.transpose()?.flatten(), unlisted) {
            (Some((position, fault)), _) => self.found_at(&path, position, None, fault),
            (None, Some(marker)) => self.found(path, Fault::TransactionIndexIncomplete { marker }),
            (None, None) => {}
        }
        Ok(())
    }
}
