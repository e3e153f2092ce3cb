//! Recovers the leader epochs and the log start offset from the two epoch files and the batches.

use std::io;
use std::sync::Arc;

use model::Offset;
use model::record_batch::BatchHeader;
use tracing::warn;

use super::{Opened, Opening, WrongLogStart, visit_headers};
use crate::disk::{Disk, File, OpenMode, read_file_if_there};
use crate::epoch_files::{self, CHECKPOINT_BYTES_MAX};
use crate::file_names::{Kind, LEADER_EPOCH_CHECKPOINT};
use crate::leader_epochs::LeaderEpochs;
use crate::scan::{Check, Window};
use crate::segment::{Segment, Wait};

/// The leader epoch state during recovery.
#[derive(Default)]
pub(super) struct Epochs {
    /// The recovered epochs of the log.
    pub(super) all: LeaderEpochs,
    /// The epochs read from the files.
    pub(super) known: LeaderEpochs,
    /// A checksum confirms the epochs, so a batch that contradicts them is corrupt.
    pub(super) are_trusted: bool,
    /// The files were written during this boot, so they cannot be older than the log.
    pub(super) are_of_this_boot: bool,
    /// The two files match.
    agree: bool,
    /// The first epoch starts at the log start offset, regardless of the log start offset checkpoint.
    know_start: bool,
    /// The epochs in the checkpoint, if they differ from the copy.
    others: Option<LeaderEpochs>,
    /// The recovered epochs differ from the files.
    are_changed: bool,
}

impl<D: Disk> Opening<'_, D> {
    /// Determines the log start offset. The epochs are truncated to that offset before it is checkpointed, so valid
    /// epochs are a second source. A corrupt digit in the checkpoint therefore cannot hide records or restore deleted
    /// ones.
    pub(super) fn log_start(&mut self, opened: &Opened<D::File>) -> io::Result<Offset> {
        let first = opened
            .segments
            .first()
            .map_or(Offset::ZERO, |segment| segment.base_offset);
        let recorded = self.start.log_start_offset;
        // An offset outside the log's range is stale.
        let recorded = if recorded > opened.end {
            first
        } else {
            recorded.max(first)
        };
        let oldest = self.epochs.known.entries().first();
        let oldest = oldest.filter(|_| self.epochs.know_start);
        let Some(oldest) = oldest
            .map(|entry| entry.start_offset)
            .filter(|oldest| *oldest != recorded)
        else {
            return Ok(recorded);
        };
        if oldest > recorded {
            // Batches before the first epoch count as deleted, unless they have no leader epoch.
            let before = batch_before(&opened.segments, recorded, oldest)?;
            if oldest > opened.end || before.is_some_and(|it| it.leader_epoch().is_none()) {
                return Ok(recorded);
            }
        }

        // A crash can come between the change of the epochs and the checkpoint.
        let log_start = oldest.max(first);
        let is_only_behind = recorded < log_start && !self.start.clean;
        if log_start != recorded && !is_only_behind {
            self.recovery.wrong_log_start = Some(WrongLogStart {
                checkpointed: recorded,
                corrected: log_start,
            });
        }
        Ok(log_start)
    }

    /// Returns the checkpointed epochs if their checksum or the batches below `end` confirm them.
    pub(super) fn fitting(
        &mut self,
        epochs: Option<LeaderEpochs>,
        segments: &[Arc<Segment<D::File>>],
        end: Offset,
    ) -> io::Result<Option<LeaderEpochs>> {
        let Some(epochs) = epochs else {
            self.epochs.are_trusted = false;
            return Ok(None);
        };
        if self.epochs.know_start && self.begin_behind_segments(&epochs, segments) {
            let directory = self.directory.display();
            warn!(%directory, "found segments before the first leader epoch that were absent when the epoch checkpoint was written");
            (self.epochs.are_trusted, self.epochs.know_start) = (false, false);
        }
        if self.epochs.are_trusted {
            let is_outdated = is_outdated(&epochs, segments, end)?;
            self.epochs.are_trusted = !is_outdated;
            self.epochs.know_start &= !is_outdated;
            return Ok(Some(epochs).filter(|_| !is_outdated));
        }
        if self.is_fitting(&epochs, segments, end)? {
            return Ok(Some(epochs));
        }
        self.epochs.know_start = false;
        if let Some(others) = self.epochs.others.take()
            && self.is_fitting(&others, segments, end)?
        {
            return Ok(Some(others));
        }
        let directory = self.directory.display();
        warn!(%directory, "the leader epoch checkpoint does not match the log: rebuilding it from the batches");
        Ok(None)
    }

    /// Whether a whole segment precedes the first epoch but not the checkpointed log start offset. Such a segment was
    /// restored by hand, because normal deletion leaves it only below the checkpointed offset.
    fn begin_behind_segments(&self, epochs: &LeaderEpochs, segments: &[Arc<Segment<D::File>>]) -> bool {
        let Some(first) = epochs.entries().first().map(|first| first.start_offset) else {
            return false;
        };
        let mut neighbours = segments.iter().zip(segments.iter().skip(1));
        neighbours.any(|(segment, next)| {
            segment.size() > 0 && next.base_offset <= first && next.base_offset > self.start.log_start_offset
        })
    }

    /// Checks a sample of the batches below `end` against their listed epochs.
    fn is_fitting(&self, epochs: &LeaderEpochs, segments: &[Arc<Segment<D::File>>], end: Offset) -> io::Result<bool> {
        let base = segments.first().map_or(Offset::ZERO, |segment| segment.base_offset);
        if let Some(first) = epochs.entries().first().filter(|_| !self.epochs.know_start) {
            // If Kafka loses its checkpoint, it starts a new one with only the latest epoch.
            let log_start = self.start.log_start_offset.max(base);
            let before = batch_before(segments, log_start, first.start_offset)?;
            // The log may begin within a batch.
            let before = before.filter(|before| before.last_offset() < first.start_offset);
            if before.is_some_and(|before| before.leader_epoch().is_some()) {
                return Ok(false);
            }
        }
        for (index, entry) in epochs.entries().iter().enumerate() {
            let start = entry.start_offset;
            if start >= end {
                break;
            }
            let first = header_at(segments, start.max(base))?.filter(|first| first.last_offset() < end);
            // If compaction removed all batches of an epoch, the batch found has a later epoch.
            let is_first = first.is_none_or(|first| {
                let listed = epochs.epoch_of(first.last_offset());
                first.leader_epoch().is_none_or(|epoch| Some(epoch) == listed)
                    && (first.first_offset() >= start || index == 0)
            });
            // A start offset that is too high would assign the epoch's first batches to the previous epoch.
            let before = match Offset::from_wire(start.get() - 1) {
                Some(last) if index > 0 => header_at(segments, last)?,
                _ => None,
            };
            let before = before.filter(|before| before.last_offset() < start);
            let is_later = before.is_none_or(|before| before.leader_epoch().is_none_or(|epoch| epoch < entry.epoch));
            if !is_first || !is_later {
                return Ok(false);
            }
        }
        // A stale checkpoint lacks the last epoch.
        let last = Offset::from_wire(end.get() - 1);
        let header = last.map_or(Ok(None), |last| header_at(segments, last))?;
        let header = header.filter(|header| header.last_offset() < end);
        Ok(header.is_none_or(|header| {
            let epoch = header.leader_epoch();
            epoch.is_none() || epoch == epochs.epoch_of(header.last_offset())
        }))
    }

    /// Reads the epoch files. Returns `None` if they are invalid, or if the checkpoint was removed to force a rebuild.
    pub(super) fn read_epochs(&mut self, bases: &[Offset]) -> io::Result<Option<LeaderEpochs>> {
        let path = self.directory.join(LEADER_EPOCH_CHECKPOINT);
        let Some(text) = read_file_if_there(self.disk, &path, CHECKPOINT_BYTES_MAX)? else {
            return Ok(None);
        };
        let mut epochs = std::str::from_utf8(&text).ok().and_then(LeaderEpochs::from_text);
        if let Some(copy) = epoch_files::read_copy(self.disk, self.directory)? {
            match epochs {
                Some(checkpoint) if checkpoint != copy.epochs => {
                    // Both files are well formed, so the batches decide. After a power loss, the copy is the newer one.
                    let start = |epochs: &LeaderEpochs| epochs.entries().first().map(|first| first.start_offset);
                    self.epochs.know_start = !copy.is_of_this_boot && start(&checkpoint) <= start(&copy.epochs);
                    self.epochs.others = Some(checkpoint);
                }
                checkpoint => {
                    (self.epochs.agree, self.epochs.know_start) = (checkpoint.is_some(), true);
                    (self.epochs.are_trusted, self.epochs.are_of_this_boot) = (true, copy.is_of_this_boot);
                }
            }
            epochs = Some(copy.epochs);
        }
        if let Some(epochs) = epochs.as_ref().filter(|_| self.epochs.are_trusted)
            && self.is_of_another_log(epochs, bases)?
        {
            warn!(path = %path.display(), "no batch matches its listed leader epoch: the checkpoint belongs to another log");
            (self.epochs.are_trusted, self.epochs.know_start) = (false, false);
        }
        Ok(epochs)
    }

    /// Whether no batch has its listed epoch. One mismatch is not enough, because that batch may be corrupt. If the
    /// epochs match the log, this usually reads a single header.
    fn is_of_another_log(&self, epochs: &LeaderEpochs, bases: &[Offset]) -> io::Result<bool> {
        let mut others = 0;
        for base in bases.iter().rev() {
            let log = self.disk.open(&Kind::Log.path(self.directory, *base), OpenMode::Read)?;
            let size = log.size_bytes()?;
            let mut window = Window::new(&log, size, Check::Headers);
            let mut at = 0;
            while at < size
                && let Some(header) = window.header(at)?
            {
                at += header.size_bytes() as u64;
                let listed = epochs.epoch_of(header.last_offset());
                match header.leader_epoch().zip(listed) {
                    Some((epoch, listed)) if epoch == listed => return Ok(false),
                    Some(_) => others += 1,
                    None => {}
                }
            }
        }
        Ok(others > 1)
    }

    /// Takes the epochs of the batches below `end` from the segments.
    pub(super) fn visit_epochs(&mut self, segments: &[Arc<Segment<D::File>>], end: Offset) -> io::Result<()> {
        let replay = &mut self.replay;
        visit_headers(segments, Offset::ZERO, end, |header, _| {
            replay.note_epoch(header);
            Ok(())
        })?;
        Ok(())
    }

    /// Combines the checkpointed epochs with those of the scanned batches, for a log that ends at `end`. Without a
    /// checksum, checkpoint entries from `known_to` on may describe a lost tail.
    pub(super) fn finish_epochs(&mut self, on_disk: Option<LeaderEpochs>, known_to: Offset, end: Offset) {
        let mut epochs = on_disk.clone().unwrap_or_default();
        match (&on_disk, self.epochs.are_trusted) {
            (Some(_), true) => {
                epochs.truncate_from_end(end);
                if epochs.entries().is_empty() {
                    self.replay.assign_to(&mut epochs, Offset::ZERO);
                } else {
                    self.replay.assign_later(&mut epochs);
                }
            }
            (Some(_), false) => {
                epochs.truncate_from_end(end);
                if !self.replay.confirms(&epochs) {
                    epochs.truncate_from_end(known_to.min(end));
                    self.replay.assign_to(&mut epochs, known_to.min(end));
                }
            }
            (None, _) => self.replay.assign_to(&mut epochs, Offset::ZERO),
        }
        let is_new = !self.epochs.are_trusted || !self.epochs.agree || on_disk.as_ref() != Some(&epochs);
        self.epochs.are_changed = is_new && !(on_disk.is_none() && epochs.entries().is_empty());
        self.epochs.all = epochs;
    }

    /// Returns the start of the last epoch, if a replica has had to take that epoch from its batches. They were never synced.
    /// A torn batch before them may be of either epoch, so no peer's copy can be trusted to be the same.
    pub(super) fn unsynced_epoch_start(&self) -> Option<Offset> {
        let latest = self.epochs.all.latest().filter(|_| self.options.is_replicated)?;
        let is_listed = self
            .epochs
            .known
            .latest()
            .is_some_and(|known| known.epoch >= latest.epoch);
        (!is_listed).then_some(latest.start_offset)
    }

    /// Aligns the first epoch with the log start offset and updates the epoch files.
    pub(super) fn write_epochs(&mut self, log_start: Offset, segments: &[Arc<Segment<D::File>>]) -> io::Result<()> {
        self.epochs.are_changed |= self.epochs.all.truncate_from_start(log_start);
        let first = self.epochs.all.entries().first().map(|first| first.start_offset);
        if let Some(first) = first.filter(|first| *first > log_start)
            && batch_before(segments, log_start, first)?.is_none()
        {
            self.epochs.are_changed |= self.epochs.all.reach_back_to(log_start);
        }
        if self.epochs.are_changed {
            epoch_files::write_durably(self.disk, self.directory, &self.epochs.all)?;
            self.epochs.are_of_this_boot = true;
        }
        Ok(())
    }
}

/// The header of the first batch that ends at or above `offset`; `None` also where damage hides it.
fn header_at<F: File>(segments: &[Arc<Segment<F>>], offset: Offset) -> io::Result<Option<BatchHeader>> {
    let after = segments.partition_point(|segment| segment.base_offset <= offset);
    let Some(at) = after.checked_sub(1) else {
        return Ok(None);
    };
    match segments[at].find(offset, Wait::Allowed) {
        Ok(found) => Ok(found.map(|found| found.header)),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Ok(None),
        Err(error) => Err(error),
    }
}

/// The first batch from `start` on, if it begins before `end`.
fn batch_before<F: File>(segments: &[Arc<Segment<F>>], start: Offset, end: Offset) -> io::Result<Option<BatchHeader>> {
    Ok(header_at(segments, start)?.filter(|header| header.first_offset() < end))
}

/// Whether the last two batches below `end` have a later epoch than any in `epochs`. A single such batch could be
/// corrupt.
fn is_outdated<F: File>(epochs: &LeaderEpochs, segments: &[Arc<Segment<F>>], end: Offset) -> io::Result<bool> {
    let mut end = end;
    for _ in 0..2 {
        let last = Offset::from_wire(end.get() - 1);
        let header = last.map_or(Ok(None), |last| header_at(segments, last))?;
        let Some(header) = header.filter(|header| header.last_offset() < end) else {
            return Ok(false);
        };
        let latest = epochs.latest().map(|latest| latest.epoch);
        if header.leader_epoch() <= latest {
            return Ok(false);
        }
        end = header.first_offset();
    }
    Ok(true)
}
