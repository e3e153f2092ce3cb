//! Deletes segments that exceed the retention time or size, or are below the log start offset.
//!
//! Only whole segments below the high watermark are deleted, oldest first. They are renamed to `.deleted` immediately.
//! The caller unlinks them later, so that readers can finish.
//!
//! The age of a segment is that of its newest record. If no record has a timestamp, the file's modification time counts.
//! No segment is older than the restore of its log.
//!
//! A timestamp beyond the topic's limit for future timestamps is ignored, because it may come from another setting or
//! program. Such a segment is deleted when the next segment expires.
//!
//! A corrupt segment is deleted by size or by the age of its valid records. If it has no valid records, it is deleted
//! with the next segment.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::{Offset, Timestamp};
use tracing::{info, warn};

use crate::disk::{Disk, File};
use crate::file_names::{DELETED_SUFFIX, Kind, suffixed};
use crate::partition_log::PartitionLog;
use crate::segment::{Segment, Wait};

/// The segments that retention removed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Removed {
    /// Renamed files, to be unlinked after `file.delete.delay.ms`.
    pub files: Vec<PathBuf>,
    pub segments: usize,
    pub size_bytes: u64,
    /// The number of segments next in line that are kept because their timestamps are in the future.
    pub future_segments: usize,
}

/// Timestamps further ahead than this are reported even if allowed, because clock skew cannot explain them.
const FUTURE_MS: i64 = 3_600_000;
/// The time that compaction gets for a restored log, before `retention.bytes` applies to it.
const RESTORED_COMPACTION_MS: i64 = 24 * 60 * 60 * 1000;

/// The oldest segments that have expired.
#[derive(Default)]
struct Expired {
    count: usize,
    future_segments: usize,
}

/// An error deleting records from the start of a log.
#[derive(Debug, thiserror::Error)]
pub enum DeleteRecordsError {
    #[error("offset {offset} is above the high watermark {high_watermark}")]
    AboveHighWatermark { offset: Offset, high_watermark: Offset },
    #[error("cannot delete records")]
    Io(#[from] io::Error),
}

impl<D: Disk> PartitionLog<D> {
    /// Removes segments by `retention.ms`, by `retention.bytes` and below the log start offset. Rolls the active
    /// segment if it has fully expired. `now` is the wall-clock time.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn enforce_retention(&mut self, now: Timestamp, high_watermark: Offset) -> io::Result<Removed> {
        if self.is_offline() {
            return Ok(Removed::default());
        }
        let mut count = self.count_below_log_start();
        let mut future_segments = 0;
        if self.options().delete {
            let expired = self.expired(now)?;
            count = count.max(expired.count).max(self.count_oversize(now));
            future_segments = expired.future_segments;
        }
        let removed = self.remove_first(count, now, high_watermark)?;
        let offsets = self.log_start_offset()..self.log_end_offset();
        if let Err(error) = self.shared().arrival_times.shrink(offsets, self.size_bytes()) {
            warn!(%error, directory = %self.directory().display(), "cannot shrink the file of arrival times");
        }
        Ok(Removed {
            future_segments,
            ..removed
        })
    }

    /// Advances the log start offset to `offset` (DeleteRecords) and returns the result, which the caller must
    /// checkpoint. The next retention run removes the segments entirely below it.
    ///
    /// # Errors
    /// Fails if `offset` is above the high watermark.
    pub fn delete_records_before(
        &mut self,
        offset: Offset,
        high_watermark: Offset,
    ) -> Result<Offset, DeleteRecordsError> {
        if offset > high_watermark || offset > self.log_end_offset() {
            return Err(DeleteRecordsError::AboveHighWatermark { offset, high_watermark });
        }
        self.move_log_start(offset)?;
        Ok(self.log_start_offset())
    }

    /// The bytes of all segments.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.segments().iter().map(|segment| segment.size()).sum()
    }

    fn count_below_log_start(&self) -> usize {
        let log_start = self.log_start_offset();
        let segments = self.segments();

        // The active segment usually waits for its roll, but a full disk takes no records that would cause one.
        let has_active_data = segments.last().is_some_and(|active| active.size() > 0);
        if log_start == self.log_end_offset() && has_active_data && !self.disk().accepts_new_data() {
            return segments.len();
        }

        segments
            .iter()
            .skip(1)
            .take_while(|next| next.base_offset <= log_start)
            .count()
    }

    fn expired(&self, now: Timestamp) -> io::Result<Expired> {
        let Some(retention_ms) = self.options().retention_ms else {
            return Ok(Expired::default());
        };
        let restored_at = self.options().restored_at;
        if restored_at.is_some_and(|time| now.millis().saturating_sub(time.millis()) <= retention_ms) {
            return Ok(Expired::default());
        }

        let mut expired = Expired::default();
        for (index, segment) in self.segments().iter().enumerate() {
            let largest = match self.largest_timestamp(segment)? {
                Some(largest) => largest,
                // An empty or wholly damaged segment expires together with the next one.
                None if segment.size() <= damaged_bytes(segment) => continue,
                None => match segment.log.modified()? {
                    Some(modified) => modified,
                    None if segment.holes().is_empty() => break,
                    None => continue,
                },
            };
            let ahead_ms = largest.millis().saturating_sub(now.millis());
            expired.future_segments += usize::from(ahead_ms > FUTURE_MS);
            if ahead_ms > self.options().timestamp_after_max_ms {
                continue;
            }
            if segment.size() == 0 || now.millis().saturating_sub(largest.millis()) <= retention_ms {
                break;
            }
            expired = Expired {
                count: index + 1,
                future_segments: 0,
            };
        }
        Ok(expired)
    }

    /// Returns the largest timestamp of a segment, quarantining any corruption found.
    fn largest_timestamp(&self, segment: &Arc<Segment<D::File>>) -> io::Result<Option<Timestamp>> {
        match segment.largest_timestamp(Wait::Allowed) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                self.shared().examine(segment)?;
                segment.largest_timestamp(Wait::Allowed)
            }
            largest => largest,
        }
    }

    fn count_oversize(&self, now: Timestamp) -> usize {
        // An archive also has records that compaction has replaced. Until they are gone, their size would cost live keys.
        let is_recent = |time: Timestamp| now.millis().saturating_sub(time.millis()) <= RESTORED_COMPACTION_MS;
        if self.options().compact && self.options().restored_at.is_some_and(is_recent) {
            return 0;
        }

        let Some(retention_bytes) = self.options().retention_bytes else {
            return 0;
        };
        let mut excess = self.size_bytes().saturating_sub(retention_bytes);
        let segments = self.segments();
        segments
            .iter()
            .take_while(|segment| {
                let goes = excess > 0 && segment.size() <= excess;
                excess = excess.saturating_sub(segment.size());
                goes
            })
            .count()
    }

    fn remove_first(&mut self, count: usize, now: Timestamp, high_watermark: Offset) -> io::Result<Removed> {
        let segments = self.segments();
        let log_end = self.log_end_offset();
        let end_of = |index: usize| segments.get(index + 1).map_or(log_end, |next| next.base_offset);
        let count = (0..count.min(segments.len()))
            .take_while(|index| end_of(*index) <= high_watermark)
            .count();
        if count == 0 {
            return Ok(Removed::default());
        }
        if count == segments.len() {
            self.roll(now)?;
        }
        let (gone, kept) = segments.split_at(count);
        let first_kept = kept.first().map_or(log_end, |segment| segment.base_offset);
        self.move_log_start(first_kept)?;
        let kept: Vec<Arc<Segment<D::File>>> = self.segments().iter().skip(count).cloned().collect();
        // No reader saves the index of a segment that has left the list.
        let names = self.shared().transaction_files.lock();
        self.publish_segments(kept);
        drop(names);
        let mut removed = Removed::default();
        for segment in gone {
            removed.segments += 1;
            removed.size_bytes += segment.size();
            if !segment.holes().is_empty() {
                let (directory, offset) = (self.directory().display(), segment.base_offset);
                info!(%directory, %offset, "retention is deleting a quarantined segment");
            }
            self.rename_deleted(segment.base_offset, &mut removed.files)?;
        }
        self.note_names();
        self.shared().refresh_damage();
        Ok(removed)
    }

    fn rename_deleted(&self, base_offset: Offset, files: &mut Vec<PathBuf>) -> io::Result<()> {
        let kinds = Kind::OF_SEGMENT.into_iter().chain([Kind::ProducerSnapshot]);
        rename_deleted(self.disk(), self.directory(), base_offset, kinds, files)
    }

    fn move_log_start(&mut self, offset: Offset) -> io::Result<()> {
        if offset <= self.log_start_offset() {
            return Ok(());
        }
        self.change_epochs(|epochs| epochs.truncate_from_start(offset))?;
        self.shared().log_start.store(offset.get(), Ordering::Release);
        Ok(())
    }
}

fn damaged_bytes<F: File>(segment: &Segment<F>) -> u64 {
    segment
        .holes()
        .iter()
        .map(|hole| hole.bytes.end - hole.bytes.start)
        .sum()
}

/// Renames a segment's existing files to `.deleted`, and adds them to `files` for later removal.
pub(crate) fn rename_deleted<D: Disk>(
    disk: &D,
    directory: &Path,
    base_offset: Offset,
    kinds: impl Iterator<Item = Kind>,
    files: &mut Vec<PathBuf>,
) -> io::Result<()> {
    for kind in kinds {
        let path = kind.path(directory, base_offset);
        let deleted = suffixed(&path, DELETED_SUFFIX);
        match disk.rename(&path, &deleted) {
            Ok(()) => files.push(deleted),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
