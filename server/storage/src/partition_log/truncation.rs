//! Truncates uncommitted records from the end of the log.

use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::{LeaderEpoch, Offset, Timestamp};

use super::{Active, PartitionLog};
use crate::disk::{Disk, File, OpenMode, read_exact_at, remove_file_if_there};
use crate::file_names::{Kind, TRUNCATED_SUFFIX, suffixed};
use crate::producer_state::ProducerStates;
use crate::recovery;
use crate::segment::{Segment, Wait};

/// The size of each read and write of a copy.
const COPY_BYTES: usize = 1 << 20;

impl<D: Disk> PartitionLog<D> {
    /// Truncates the log to the start of the batch that contains `target`, and returns the new log end offset. Blocks
    /// until the truncation is durable.
    ///
    /// If the checkpointed recovery point is above the new end, `record` is called first. It must durably store the
    /// lower point, or a restart would report the truncated records as lost.
    ///
    /// # Errors
    /// If `record` fails, nothing changes. If the disk fails, the log goes offline.
    pub fn truncate_to(
        &mut self,
        target: Offset,
        now: Timestamp,
        record: impl FnOnce(Offset) -> io::Result<()>,
    ) -> io::Result<Offset> {
        if self.is_offline() {
            return Err(io::Error::other("the log is offline"));
        }
        if target >= self.log_end_offset() {
            self.change_epochs(|epochs| epochs.truncate_from_end(target))?;
            return Ok(self.log_end_offset());
        }
        let segments = self.segments();
        let Some(kept) = segments
            .partition_point(|segment| segment.base_offset <= target)
            .checked_sub(1)
        else {
            return self.restart_at(target, now, record);
        };
        let segment = segments[kept].clone();
        let found = match segment.find(target, Wait::Allowed) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                self.shared.examine(&segment)?;
                segment.find(target, Wait::Allowed)?
            }
            found => found?,
        };
        let hole = segment
            .holes()
            .iter()
            .find(|hole| (hole.from..hole.to).contains(&target))
            .cloned();
        let (position, end) = match (hole, found) {
            // The batch boundaries within a corrupt range are unknown, so all of it goes.
            (Some(hole), _) => (hole.bytes.start, hole.from),
            // The target is in a gap after the segment's last batch, so the whole segment is kept.
            (None, None) => (segment.size(), target),
            (None, Some(found)) => (found.position, found.header.first_offset().min(target)),
        };
        self.lower_recovery_point(end, record)?;
        let cut = self.cut(&segments, kept, &segment, position, end, now);
        if cut.is_err() {
            self.shared.offline.store(true, Ordering::Release);
        }
        cut.map(|()| end)
    }

    /// Durably copies the batches from `from` on to `OFFSET.log.EPOCH.truncated` files, which only an operator reads or
    /// removes.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn save_tail(&self, from: Offset, epoch: LeaderEpoch) -> io::Result<()> {
        for segment in self.segments().iter().filter(|it| it.end_max() > from) {
            let first = from.max(segment.base_offset);
            let path = suffixed(
                &Kind::Log.path(&self.directory, first),
                &format!(".{epoch}{TRUNCATED_SUFFIX}"),
            );
            let file = self.disk.open(&path, OpenMode::Create)?;
            let start = segment
                .find(first, Wait::Allowed)
                .ok()
                .flatten()
                .map_or(0, |it| it.position);
            for position in (start..segment.size()).step_by(COPY_BYTES) {
                let mut buffer = vec![0; COPY_BYTES.min((segment.size() - position) as usize)];
                read_exact_at(&segment.log, &mut buffer, position)?;
                file.write_all_at(&[IoSlice::new(&buffer)], position - start)?;
            }
            file.sync()?;
        }
        self.shared.has_saved_tails.store(true, Ordering::Release);
        self.disk.sync_directory(&self.directory)
    }

    /// Lists the files of [`PartitionLog::save_tail`] that the operator has not removed. Reads the directory only if
    /// there may be some.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn saved_tails(&self) -> io::Result<Vec<PathBuf>> {
        if !self.shared.has_saved_tails.load(Ordering::Acquire) {
            return Ok(Vec::new());
        }
        let mut entries = self.disk.list(&self.directory)?;
        entries.retain(|entry| entry.name.ends_with(TRUNCATED_SUFFIX));
        self.shared
            .has_saved_tails
            .store(!entries.is_empty(), Ordering::Release);
        Ok(entries.iter().map(|entry| self.directory.join(&entry.name)).collect())
    }

    /// Deletes all records and restarts the log at `start`. Used when the leader's log starts above this log's end.
    ///
    /// # Errors
    /// See [`PartitionLog::truncate_to`].
    pub fn restart_at(
        &mut self,
        start: Offset,
        now: Timestamp,
        record: impl FnOnce(Offset) -> io::Result<()>,
    ) -> io::Result<Offset> {
        if self.is_offline() {
            return Err(io::Error::other("the log is offline"));
        }
        self.lower_recovery_point(start.min(self.log_start_offset()), record)?;
        let restarted = self.replace_all(start, now);
        if restarted.is_err() {
            self.shared.offline.store(true, Ordering::Release);
        }
        restarted.map(|()| start)
    }

    fn lower_recovery_point(&mut self, end: Offset, record: impl FnOnce(Offset) -> io::Result<()>) -> io::Result<()> {
        if self.sync.recorded() > end {
            record(end)?;
            self.recovery_point_recorded(end);
        }
        Ok(())
    }

    fn cut(
        &mut self,
        segments: &[Arc<Segment<D::File>>],
        kept: usize,
        segment: &Arc<Segment<D::File>>,
        position: u64,
        end: Offset,
        now: Timestamp,
    ) -> io::Result<()> {
        let shared = self.shared.clone();
        let names = shared.transaction_files.lock();
        // Hide the records from readers before removing them.
        self.shared.log_end.store(end.get(), Ordering::Release);
        // The log start offset may be inside the removed batch.
        self.shared.log_start.fetch_min(end.get(), Ordering::AcqRel);
        self.shared.truncations.fetch_add(1, Ordering::AcqRel);
        self.sync.note_truncation(end);
        self.opened_at = self.opened_at.min(end);
        self.shared.synced.fetch_min(end.get(), Ordering::AcqRel);
        self.remove_snapshots(|offset| offset > end)?;
        for gone in segments[kept + 1..].iter().rev() {
            self.remove_segment_files(gone.base_offset)?;
        }
        if segment.bases().is_some() {
            // The list would fit again if the segment grew back to its size, and then vouch for an end that has changed.
            self.mark_gaps_in(segment.base_offset)?;
            remove_file_if_there(&self.disk, &Kind::Bases.path(&self.directory, segment.base_offset))?;
        }
        remove_file_if_there(
            &self.disk,
            &Kind::TransactionSum.path(&self.directory, segment.base_offset),
        )?;
        // Removal of the later segments must be durable before this one is truncated. Otherwise a crash could leave
        // records after a gap, which looks like corruption.
        self.disk.sync_directory(&self.directory)?;
        segment.publish_size(position);
        segment.log.truncate(position)?;
        segment.log.sync()?;
        self.shared.arrival_times.truncate(end)?;
        // Truncate the epochs last, so they always cover the records on disk.
        self.change_epochs(|epochs| epochs.truncate_from_end(end))?;
        // The segment becomes active again. It keeps its file, and its indexes are loaded into memory.
        let reopened = recovery::reopen_segment(&self.disk, &self.directory, segment, position, &self.options, now)?;
        self.active = reopened;
        self.active.segment.publish(position, end);
        let mut list = segments[..kept].to_vec();
        list.push(self.active.segment.clone());
        self.publish_segments(list);
        self.shared.forget_lost(end, Offset::MAX);
        self.shared.truncations.fetch_add(1, Ordering::AcqRel);
        self.closed_at = None;
        drop(names);
        self.reload_producers()?;
        self.cut_transactions(segment)
    }

    fn replace_all(&mut self, start: Offset, now: Timestamp) -> io::Result<()> {
        let (segments, shared) = (self.segments(), self.shared.clone());
        let _names = shared.transaction_files.lock();
        self.shared.truncations.fetch_add(1, Ordering::AcqRel);
        self.change_epochs(|epochs| {
            epochs.clear();
            true
        })?;
        self.remove_snapshots(|_| true)?;
        self.shared.arrival_times.truncate(Offset::ZERO)?;
        for gone in segments.iter().rev() {
            self.remove_segment_files(gone.base_offset)?;
        }
        self.active = Active::create(&self.disk, &self.directory, start, now)?;
        self.disk.sync_directory(&self.directory)?;
        self.publish_segments(vec![self.active.segment.clone()]);
        self.shared.log_start.store(start.get(), Ordering::Release);
        self.shared.log_end.store(start.get(), Ordering::Release);
        self.shared.synced.store(start.get(), Ordering::Release);
        self.sync.note_truncation(start);
        self.opened_at = self.opened_at.min(start);
        self.shared.forget_lost(Offset::ZERO, Offset::MAX);
        self.producers = ProducerStates::default();
        self.begin_transactions();
        Ok(())
    }

    fn remove_segment_files(&self, base_offset: Offset) -> io::Result<()> {
        // The log goes last. Indexes without it would look like a lost segment after a crash.
        for kind in Kind::OF_SEGMENT.into_iter().rev() {
            remove_file_if_there(&self.disk, &kind.path(&self.directory, base_offset))?;
        }
        Ok(())
    }

    pub(crate) fn remove_snapshots(&self, goes: impl Fn(Offset) -> bool) -> io::Result<()> {
        for entry in self.disk.list(&self.directory)? {
            if let Some((Kind::ProducerSnapshot, offset)) = Kind::parse(&entry.name)
                && goes(offset)
            {
                remove_file_if_there(&self.disk, &self.directory.join(&entry.name))?;
            }
        }
        Ok(())
    }

    /// Rebuilds the producer state and the transaction indexes after the batches from `from` on have changed.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn reload_producers_from(&mut self, from: Offset) -> io::Result<()> {
        self.discard_derived(from..Offset::MAX)?;
        self.reload_producers()
    }

    fn reload_producers(&mut self) -> io::Result<()> {
        let (mut producers, from) = self.replay_from_snapshot(self.log_end_offset())?;
        producers.recent_markers.prepend(&self.producers.recent_markers, from);
        self.producers = producers;
        Ok(())
    }

    /// Returns the producer state at the log end, replayed from the last snapshot at or below `offset`, and the offset of
    /// that snapshot.
    pub(super) fn replay_from_snapshot(&self, offset: Offset) -> io::Result<(ProducerStates, Offset)> {
        let (mut producers, from) = recovery::load_snapshot(&self.disk, &self.directory, offset)?;
        let (offsets, has_gaps) = (from..self.log_end_offset(), self.reader().may_have_gaps());
        for suspect in recovery::replay_producers(&self.segments(), offsets, has_gaps, &mut producers)? {
            self.shared.examine(&suspect)?;
        }
        Ok((producers, from))
    }
}

/// Rewrites the index files of a segment from the entries in memory.
pub(crate) fn rewrite_index_files<D: Disk>(
    disk: &D,
    directory: &std::path::Path,
    active: &mut Active<D::File>,
) -> io::Result<()> {
    for kind in [Kind::OffsetIndex, Kind::TimeIndex] {
        disk.open(&kind.path(directory, active.base_offset()), OpenMode::Replace)?;
    }
    active.rewrite_indexes();
    active.write_indexes(disk, directory)
}
