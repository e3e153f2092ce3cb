//! The single writer of a partition's log.
//!
//! ```text
//! log start            recovery point     synced          log end
//! |----- segment -----|----- segment -----|--- active segment ---|
//!                      recorded in a      durable         written
//!                      checkpoint file
//! ```
//! - Offsets only increase. A batch is written in one call, past the end that readers see, and is then made visible.
//! - Records below the synced offset have been through fdatasync. The caller runs each sync on a separate thread and
//!   reports the result. Appends continue meanwhile and wait for the next sync (group commit).
//! - The synced offset is checkpointed periodically ([`PartitionLog::recovery_point_due`]). Corrupt data below that
//!   recovery point is never truncated.
//! - After a failed sync the state on disk is unknown, and the log stays offline.

mod active;
mod duplicates;
mod leading;
mod sync;
mod transactions;
mod truncation;
mod validation;

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};

use model::record_batch::{Batch, BatchError, BatchHeader, Batches, ControlType, HEADER_BYTES, TimestampType};
use model::{Arrival, LeaderEpoch, Offset, Timestamp};
use tracing::warn;

use crate::disk::{self, Disk, File, OpenMode};
use crate::epoch_files;
use crate::file_names::Kind;
use crate::log_reader::{DamagedRange, LogReader, Shared};
use crate::options::{Durability, LogOptions};
use crate::producer_state::ProducerStates;
use crate::segment::{Indexes, Segment, set_limits};
use crate::segment_list::SegmentList;

pub(crate) use active::Active;
pub(crate) use sync::SyncState;
pub use sync::{SyncDone, SyncHandle};
pub(crate) use truncation::rewrite_index_files;
pub use validation::{AppendError, IncomingBatch, ValidatedBatch};

/// The source of a batch appended to a leader's log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin {
    /// A producer: base offset 0, no control batches, sequences checked.
    Client,
    /// A coordinator or the broker itself: may write transaction markers. Epochs are checked, sequences are not.
    Coordinator,
    /// The controller quorum: any size and timestamp is allowed, and only the checksum is verified.
    Quorum,
}

/// The role in which a batch is appended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AppendAs {
    /// Appends exactly one batch. The log assigns its offsets and leader epoch.
    Leader { epoch: LeaderEpoch, origin: Origin },
    /// The leader has assigned offsets and epochs. Gaps are allowed, and an incomplete last batch is ignored.
    Follower,
}

/// The result of an append.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Appended {
    pub first_offset: Offset,
    pub last_offset: Offset,
    /// Set if the log assigned the batch's timestamp.
    pub log_append_time: Option<Timestamp>,
    pub max_timestamp: Option<Timestamp>,
    /// The batch was already in the log. Nothing was written, and the offsets are those of the original.
    pub is_duplicate: bool,
    pub size_bytes: usize,
}

/// One partition's log on one disk.
pub struct PartitionLog<D: Disk> {
    disk: D,
    directory: PathBuf,
    options: LogOptions,
    shared: Arc<Shared<D>>,
    active: Active<D::File>,
    producers: ProducerStates,
    sync: SyncState<D::File>,
    /// The epoch files lack the latest epoch, which has no batch yet, or were written in an earlier boot.
    epochs_unwritten: bool,
    /// The log end offset at the last clean close, if any.
    closed_at: Option<Offset>,
    /// See [`SegmentList::last_with_gaps`].
    last_with_gaps: Option<Offset>,
    /// Whether this process has durably written the segment list.
    has_durable_list: bool,
    has_transactions: bool,
    /// The offset of the producer snapshot from which the log was opened.
    opened_from: Offset,
    /// The log end offset when the log was opened, or that of a truncation below it.
    opened_at: Offset,
}

/// The state that recovery passes to a newly opened log.
pub(crate) struct Parts<D: Disk> {
    pub(crate) disk: D,
    pub(crate) directory: PathBuf,
    pub(crate) options: LogOptions,
    pub(crate) shared: Arc<Shared<D>>,
    pub(crate) active: Active<D::File>,
    pub(crate) producers: ProducerStates,
    pub(crate) recovery_point: Offset,
    /// Files besides the active segment's that are to be synced first.
    pub(crate) unsynced: Vec<D::File>,
    /// Whether the next sync must include the directory.
    pub(crate) names_changed: bool,
    /// Whether [`PartitionLog::close`] has nothing to do.
    pub(crate) is_closed: bool,
    /// Whether the epoch files are valid and were written during the current boot.
    pub(crate) are_epochs_written: bool,
    pub(crate) last_with_gaps: Option<Offset>,
    pub(crate) has_transactions: bool,
    pub(crate) opened_from: Offset,
}

impl<D: Disk> PartitionLog<D> {
    pub(crate) fn from_parts(parts: Parts<D>) -> Self {
        let sync = SyncState::new(parts.recovery_point, parts.unsynced, parts.names_changed);
        let closed_at = parts.is_closed.then(|| parts.shared.log_end_offset());
        PartitionLog {
            epochs_unwritten: !parts.are_epochs_written,
            closed_at,
            last_with_gaps: parts.last_with_gaps,
            has_durable_list: false,
            has_transactions: parts.has_transactions,
            opened_from: parts.opened_from,
            opened_at: parts.shared.log_end_offset(),
            disk: parts.disk,
            directory: parts.directory,
            options: parts.options,
            shared: parts.shared,
            active: parts.active,
            producers: parts.producers,
            sync,
        }
    }

    /// Returns a read handle that stays valid as long as it is held.
    #[must_use]
    pub fn reader(&self) -> LogReader<D> {
        LogReader::new(self.shared.clone())
    }

    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    #[must_use]
    pub fn options(&self) -> &LogOptions {
        &self.options
    }

    /// Changes the settings, effective from the next call.
    pub fn set_options(&mut self, options: LogOptions) {
        self.shared.has_gaps.fetch_or(options.compact, Ordering::Relaxed);
        self.options = options;
    }

    /// Marks the log as previously compacted, regardless of its current options. Gaps between segments then do not
    /// count as data loss.
    pub fn note_compacted(&self) {
        self.shared.has_gaps.store(true, Ordering::Relaxed);
    }

    #[must_use]
    pub fn log_start_offset(&self) -> Offset {
        self.shared.log_start_offset()
    }

    #[must_use]
    pub fn log_end_offset(&self) -> Offset {
        self.shared.log_end_offset()
    }

    #[must_use]
    pub fn synced_offset(&self) -> Offset {
        self.shared.synced_offset()
    }

    /// Whether all records in the log are durable.
    #[must_use]
    pub fn is_synced(&self) -> bool {
        self.synced_offset() >= self.log_end_offset()
    }

    #[must_use]
    pub fn is_offline(&self) -> bool {
        self.shared.offline.load(Ordering::Acquire)
    }

    /// Whether the file that takes the appends is no longer in the log's directory. Writes and syncs of a deleted file
    /// succeed, but its records end with the process. Other I/O errors prove nothing.
    #[must_use]
    pub fn is_unlinked(&self) -> bool {
        let path = Kind::Log.path(&self.directory, self.active.base_offset());
        match self.disk.open(&path, OpenMode::Read).and_then(|file| file.size_bytes()) {
            // A copy that has replaced the file lacks the later appends.
            Ok(size_bytes) => size_bytes < self.active.segment.size(),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        }
    }

    /// The known corrupt ranges. Other records are still served, and appends continue.
    #[must_use]
    pub fn damage(&self) -> Arc<Vec<DamagedRange>> {
        self.shared.damage.load_full()
    }

    /// Whether some of the [`PartitionLog::damage`] is records that are missing from the files altogether.
    #[must_use]
    pub fn has_lost_files(&self) -> bool {
        self.shared.quarantine.has_lost()
    }

    #[must_use]
    pub fn producers(&self) -> &ProducerStates {
        &self.producers
    }

    /// Removes producers that have been idle too long.
    pub fn remove_expired_producers(&mut self, now: Timestamp) {
        self.producers
            .remove_expired(now, self.options.producer_id_expiration_ms);
    }

    /// The latest leader epoch of the log's records, or assigned since.
    #[must_use]
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.shared
            .with_epochs(|epochs| epochs.latest().map(|start| start.epoch))
    }

    /// Starts `epoch` at the log end offset. A new leader calls this before its first append. The epoch checkpoint is
    /// written only with that append, because every node start begins an epoch in every log and most stay empty.
    ///
    /// Epochs never decrease, even with stale metadata. The log then keeps its latest epoch, because out-of-order
    /// epochs would look like corruption.
    pub fn begin_epoch(&mut self, epoch: LeaderEpoch) {
        let end = self.log_end_offset();
        let mut epochs = self.shared.epochs.write().unwrap_or_else(PoisonError::into_inner);
        match epochs.latest().map(|latest| latest.epoch) {
            Some(latest) if latest > epoch => {
                let directory = self.directory.display();
                warn!(%directory, %epoch, %latest, "the log has a later leader epoch than the current leader");
            }
            Some(latest) if latest == epoch => {}
            _ => self.epochs_unwritten |= epochs.assign(epoch, end),
        }
    }

    /// Appends `records` in the given role. `now` is the wall-clock time.
    ///
    /// # Errors
    /// Nothing is appended on error. [`AppendError::error_code`] returns the code for the client.
    pub fn append(&mut self, records: &[u8], role: AppendAs, now: Timestamp) -> Result<Appended, AppendError> {
        match role {
            AppendAs::Leader { .. } if self.is_offline() => Err(AppendError::Offline),
            AppendAs::Leader { epoch, origin } => {
                let mut outcomes = self.append_all([records], epoch, origin, now);
                outcomes.pop().expect("each batch has an outcome")
            }
            AppendAs::Follower => self.append_as_follower(records, &[], now),
        }
    }

    /// Appends batches of the leader's log. Records that its `arrivals` do not cover count as arriving now.
    ///
    /// # Errors
    /// See [`PartitionLog::append`].
    pub fn append_as_follower(
        &mut self,
        records: &[u8],
        arrivals: &[Arrival],
        now: Timestamp,
    ) -> Result<Appended, AppendError> {
        if self.is_offline() {
            return Err(AppendError::Offline);
        }
        let mut notes = Vec::new();
        let (mut size, mut has_gap) = (0, false);
        let mut log_end = self.log_end_offset();
        for batch in Batches::new(records) {
            let batch = match batch {
                Ok(batch) => batch,
                Err(BatchError::Truncated { .. }) if size > 0 => break,
                Err(error) => return Err(error.into()),
            };
            batch.check_crc()?;
            let first = batch.header.first_offset();
            if first < log_end {
                return Err(AppendError::OffsetsGoBack { first, log_end });
            }
            has_gap |= first > log_end;
            log_end = batch.header.next_offset();
            size += batch.bytes().len();
            notes.push((batch.header, marker(&batch.header, batch.payload())));
        }
        if notes.is_empty() {
            return Err(AppendError::InvalidBatch("there is no batch to append"));
        }
        if has_gap {
            self.note_gap(&notes, size, now).map_err(AppendError::from_write)?;
        }
        self.write(&[IoSlice::new(&records[..size])], &notes, arrivals, now)
    }

    /// Durably marks the segment that these batches go to. After a crash, their gap would look like a corrupt offset.
    fn note_gap(&mut self, notes: &[Note], size_bytes: usize, now: Timestamp) -> io::Result<()> {
        self.note_compacted();
        self.roll_if_full(notes, size_bytes, now)?;
        let end = notes.last().map_or(Offset::ZERO, |(header, _)| header.next_offset());
        self.note_foreign_gaps(self.active.base_offset(), end)
    }

    /// Durably records that the segment at `base` has gaps below `end` which were copied from another replica.
    pub(crate) fn note_foreign_gaps(&mut self, base: Offset, end: Offset) -> io::Result<()> {
        self.shared.foreign_gaps_to.fetch_max(end.get(), Ordering::AcqRel);
        self.mark_gaps_in(base)
    }

    /// Durably records that the segments up to `base` can have gaps which no `.bases` file lists.
    pub(crate) fn mark_gaps_in(&mut self, base: Offset) -> io::Result<()> {
        if self.last_with_gaps < Some(base) {
            self.note_compacted();
            self.write_segment_list(Some(base), self.active.base_offset())?;
            self.last_with_gaps = Some(base);
        }
        Ok(())
    }

    /// Makes sure that the segment list exists, and survives a crash if the log can have gaps.
    pub(crate) fn keep_segment_list(&mut self) -> io::Result<()> {
        match self.has_durable_list {
            true => Ok(()),
            false => self.write_segment_list(self.last_with_gaps, self.active.base_offset()),
        }
    }

    /// Lists the segments before `next_base`.
    fn write_segment_list(&mut self, last_with_gaps: Option<Offset>, next_base: Offset) -> io::Result<()> {
        let segments = self.segments();
        let sealed = segments.iter().filter(|it| it.base_offset < next_base && it.size() > 0);
        let sealed = sealed.map(|segment| segment.base_offset).collect();
        let has_gaps = self.shared.has_gaps.load(Ordering::Relaxed);
        SegmentList { last_with_gaps, sealed }.write(&self.disk, &self.directory, has_gaps)?;
        self.has_durable_list = has_gaps;
        Ok(())
    }

    /// Rolls the active segment if it has no room for these batches. Returns their greatest timestamp.
    #[inline]
    fn roll_if_full(&mut self, notes: &[Note], size_bytes: usize, now: Timestamp) -> io::Result<i64> {
        let max_timestamp = notes.iter().map(|(header, _)| header.max_timestamp).max().unwrap_or(-1);
        if let (Some((first, _)), Some((last, _))) = (notes.first(), notes.last())
            && self
                .active
                .is_full_for(size_bytes, last.last_offset(), max_timestamp, &self.options, now)
        {
            self.roll_to(first.first_offset(), now)?;
        }
        if is_transactional(notes) {
            self.prepare_transactions(notes[0].0.first_offset(), now)?;
        }
        Ok(max_timestamp)
    }

    /// Writes finalized batches and updates the indexes, epochs and producer state.
    fn write(
        &mut self,
        parts: &[IoSlice<'_>],
        notes: &[Note],
        arrivals: &[Arrival],
        now: Timestamp,
    ) -> Result<Appended, AppendError> {
        let (first, last) = match notes {
            [(first, _), .., (last, _)] => (first, last),
            [(only, _)] => (only, only),
            [] => return Err(AppendError::InvalidBatch("there is no batch to append")),
        };
        let size_bytes = parts.iter().map(|part| part.len()).sum();
        let max_timestamp = self
            .roll_if_full(notes, size_bytes, now)
            .map_err(AppendError::from_write)?;
        self.write_epochs(notes).map_err(AppendError::from_write)?;
        if self.active.is_empty()
            && let Err(error) = self.active.make_index_files(&self.disk, &self.directory)
        {
            return Err(AppendError::from_write(error));
        }
        let segment = self.active.segment.clone();
        let position = segment.size();
        self.active.preallocate(position + size_bytes as u64);
        if let Err(error) = segment.log.write_all_at(parts, position) {
            return Err(self.undo_write(position, error));
        }
        let (mut at, mut aborted) = (position, Vec::new());
        for (header, marker) in notes {
            self.active.note(header, at, &self.options);
            at += header.size_bytes() as u64;
            if let Some(entry) = self.producers.note(header, *marker) {
                aborted.push(entry);
            }
        }
        if self.options.keeps_arrival_times {
            let own = Arrival::new(last.next_offset(), now);
            let cut = |it: &Arrival| Arrival {
                end: it.end.min(own.end),
                ..*it
            };
            self.shared.arrival_times.note(arrivals.iter().map(cut).chain([own]));
        }
        segment.publish(at, last.next_offset());
        if is_transactional(notes) {
            self.index_transactions(&aborted);
        }
        self.shared.log_end.store(last.next_offset().get(), Ordering::Release);
        self.sync.note_append(at - position, now);
        if self.active.indexes_are_due() {
            self.write_indexes();
        }
        let stamped = last.attributes.timestamp_type() == TimestampType::LogAppendTime;
        Ok(Appended {
            first_offset: first.first_offset(),
            last_offset: last.last_offset(),
            log_append_time: stamped.then(|| Timestamp::from_millis(last.max_timestamp)),
            max_timestamp: Timestamp::from_wire(max_timestamp),
            is_duplicate: false,
            size_bytes,
        })
    }

    /// Writes pending index entries. On failure they stay in memory and are retried with the next entries. This is safe
    /// because the index can be rebuilt.
    fn write_indexes(&mut self) {
        if let Err(error) = self.active.write_indexes(&self.disk, &self.directory) {
            warn!(%error, directory = %self.directory.display(), "cannot write index entries");
        }
    }

    /// Truncates any bytes left by a failed write. A full disk may recover. Any other error, or a failed truncation,
    /// takes the log offline.
    fn undo_write(&mut self, position: u64, error: io::Error) -> AppendError {
        let undone = self.active.segment.log.truncate(position);
        if undone.is_err() || !disk::is_full(&error) {
            self.shared.offline.store(true, Ordering::Release);
        }
        AppendError::from_write(error)
    }

    /// Rolls a new segment at the log end offset. Does nothing if the active segment is empty.
    ///
    /// # Errors
    /// Returns any I/O error. The old segment then stays active.
    pub fn roll(&mut self, now: Timestamp) -> io::Result<()> {
        self.roll_to(self.log_end_offset(), now)
    }

    fn roll_to(&mut self, base_offset: Offset, now: Timestamp) -> io::Result<()> {
        let base_offset = base_offset.max(self.log_end_offset());
        if base_offset == self.active.base_offset() {
            return Ok(());
        }
        let index_files = self.active.finish_indexes(&self.disk, &self.directory)?;
        let snapshot = self.write_snapshot(base_offset)?;
        let sum = self.finish_transactions()?;
        self.shared.arrival_times.save();
        self.active.release_preallocation()?;
        if self.options.durability == Durability::Fsync
            && let Err(error) = self.active.segment.log.sync()
        {
            self.shared.offline.store(true, Ordering::Release);
            return Err(error);
        }
        if self.options.is_replicated || self.shared.has_gaps.load(Ordering::Relaxed) {
            self.write_segment_list(self.last_with_gaps, base_offset)?;
        }
        let next = Active::create(&self.disk, &self.directory, base_offset, now)?;
        let left = std::mem::replace(&mut self.active, next);
        self.begin_transactions();
        let others = [&index_files[..], &[snapshot], sum.as_slice()].concat();
        self.sync.note_roll(left.segment.log.clone(), others);
        let [offsets, times] = index_files;
        left.segment
            .with_indexes(|indexes| *indexes = Indexes::Files { offsets, times });
        let mut segments = self.segments().to_vec();
        segments.push(self.active.segment.clone());
        self.publish_segments(segments);
        Ok(())
    }

    /// Durably adds a sealed segment for records that are known to be lost. A repair then fills it.
    pub(crate) fn insert_empty_segment(&mut self, base_offset: Offset) -> io::Result<()> {
        let create = |kind: Kind| {
            self.disk
                .open(&kind.path(&self.directory, base_offset), OpenMode::Create)
        };
        let (offsets, times) = (create(Kind::OffsetIndex)?, create(Kind::TimeIndex)?);
        let segment = Segment::new(base_offset, create(Kind::Log)?, 0, Indexes::Files { offsets, times });
        self.disk.sync_directory(&self.directory)?;
        let mut segments = self.segments().to_vec();
        let at = segments.partition_point(|it| it.base_offset < base_offset);
        segments.insert(at, Arc::new(segment));
        self.publish_segments(segments);
        Ok(())
    }

    fn write_snapshot(&self, offset: Offset) -> io::Result<D::File> {
        let path = Kind::ProducerSnapshot.path(&self.directory, offset);
        let file = self.disk.open(&path, OpenMode::Replace)?;
        file.write_all_at(&[IoSlice::new(&self.producers.to_snapshot())], 0)?;
        Ok(file)
    }

    pub(crate) fn segments(&self) -> Arc<Vec<Arc<Segment<D::File>>>> {
        self.shared.segments.load_full()
    }

    pub(crate) fn publish_segments(&self, segments: Vec<Arc<Segment<D::File>>>) {
        set_limits(&segments);
        self.shared.segments.store(Arc::new(segments));
    }

    pub(crate) fn shared(&self) -> &Shared<D> {
        &self.shared
    }

    /// The disk that stores the log.
    #[must_use]
    pub fn disk(&self) -> &D {
        &self.disk
    }

    /// Adds the epochs of the batches about to be written to the epoch files. The next sync makes them durable.
    fn write_epochs(&mut self, notes: &[Note]) -> io::Result<()> {
        let latest = self.latest_epoch();
        let is_known = |(header, _): &Note| header.leader_epoch().is_none_or(|epoch| Some(epoch) == latest);
        if !self.epochs_unwritten && notes.iter().all(is_known) {
            return Ok(());
        }
        let mut epochs = self.shared.with_epochs(Clone::clone);
        let log_start = self.log_start_offset();
        for (header, _) in notes {
            if let Some(epoch) = header.leader_epoch() {
                // The first epoch starts at the log start offset, even if compaction removed the leader's first
                // batches.
                let is_first = epochs.entries().is_empty() && self.log_end_offset() == log_start;
                epochs.assign(epoch, if is_first { log_start } else { header.first_offset() });
            }
        }
        let written = epoch_files::write(&self.disk, &self.directory, &epochs)?;
        self.sync.note_epochs(written);
        self.epochs_unwritten = false;
        *self.shared.epochs.write().unwrap_or_else(PoisonError::into_inner) = epochs;
        Ok(())
    }

    /// Applies `change` to the epochs and durably writes their files if needed. The epochs are unchanged if the write
    /// fails.
    pub(crate) fn change_epochs(&mut self, change: impl FnOnce(&mut crate::LeaderEpochs) -> bool) -> io::Result<()> {
        let mut changed = self.shared.with_epochs(Clone::clone);
        if !change(&mut changed) {
            return Ok(());
        }
        epoch_files::write_durably(&self.disk, &self.directory, &changed)?;
        self.epochs_unwritten = false;
        *self.shared.epochs.write().unwrap_or_else(PoisonError::into_inner) = changed;
        Ok(())
    }

    /// Closes the log cleanly: completes the indexes, writes a producer snapshot and syncs everything. The log can then
    /// be opened as clean. Readers stay valid.
    ///
    /// # Errors
    /// Fails if anything could not be made durable. The shutdown is then unclean.
    pub fn close(&mut self) -> io::Result<Offset> {
        if self.is_offline() {
            return Err(io::Error::other("the log is offline"));
        }
        let log_end = self.log_end_offset();
        if self.closed_at == Some(log_end) && self.active.is_finished() && !self.sync.is_pending() {
            return Ok(log_end);
        }
        let index_files = self.active.finish_indexes(&self.disk, &self.directory)?;
        let snapshot = self.write_snapshot(log_end)?;
        let sum = self.finish_transactions()?;
        self.shared.arrival_times.save();
        self.active.release_preallocation()?;
        self.sync
            .note_files([&index_files[..], &[snapshot], sum.as_slice()].concat());
        self.sync_now()?;
        // Otherwise closing many logs in a row would leave all their index files open.
        self.active.release_index_files();
        self.closed_at = Some(log_end);
        Ok(log_end)
    }
}

type Note = (BatchHeader, Option<(ControlType, i32)>);

#[inline]
fn is_transactional(notes: &[Note]) -> bool {
    notes.iter().any(|(header, _)| header.attributes.is_transactional())
}

/// Parses a transaction marker into its type (commit or abort) and coordinator epoch.
pub(crate) fn marker(header: &BatchHeader, payload: &[u8]) -> Option<(ControlType, i32)> {
    if !header.attributes.is_control() || !header.attributes.is_transactional() || header.producer_id().is_none() {
        return None;
    }
    let bytes = [&header.to_bytes()[..HEADER_BYTES], payload].concat();
    let (batch, _) = Batch::split_first(&bytes).ok()?;
    let mut reader = model::record_batch::RecordReader::new(batch, crate::scan::MARKER_LIMIT).ok()?;
    let record = reader.next_record().ok()??;
    let control = ControlType::from_key(record.key?)?;
    let coordinator_epoch = record
        .value?
        .get(2..6)?
        .first_chunk::<4>()
        .map(|bytes| i32::from_be_bytes(*bytes))?;
    matches!(control, ControlType::Abort | ControlType::Commit).then_some((control, coordinator_epoch))
}

#[cfg(test)]
mod tests;
