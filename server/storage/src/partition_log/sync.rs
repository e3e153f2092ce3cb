//! Group commit: one sync makes all earlier writes durable.
//!
//! The log issues at most one [`SyncHandle`] at a time. It contains all files to sync, with rolled segments and their
//! indexes before the active segment. The caller runs it on any thread and reports the [`SyncDone`].

use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

use model::{Offset, Timestamp};

use super::PartitionLog;
use crate::disk::{Disk, File, OpenMode};
use crate::log_directory::PARTITION_METADATA;

/// The number of synced bytes after which the recovery point should be checkpointed.
const RECOVERY_POINT_STEP_BYTES: u64 = 8 << 20;

/// The files to make durable in one sync.
#[derive(Debug)]
pub struct SyncHandle<D: Disk> {
    up_to: Offset,
    files: Vec<D::File>,
    directory: Option<Folder<D>>,
}

/// The log's directory, whose entries have changed since the last sync.
#[derive(Debug)]
struct Folder<D> {
    disk: D,
    path: PathBuf,
    /// Whether the directory itself and its `partition.metadata` may not be durable yet.
    is_new: bool,
}

impl<D: Disk> Folder<D> {
    fn sync(&self) -> io::Result<()> {
        if self.is_new {
            match self.disk.open(&self.path.join(PARTITION_METADATA), OpenMode::Read) {
                Ok(file) => file.sync()?,
                // The metadata log may not have this file.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        self.disk.sync_directory(&self.path)?;
        match self.path.parent() {
            Some(parent) if self.is_new => self.disk.sync_directory(parent),
            _ => Ok(()),
        }
    }
}

/// The outcome of a sync, to be reported to [`PartitionLog::synced`].
#[derive(Debug)]
#[must_use = "the log waits for the outcome of its sync"]
pub struct SyncDone {
    up_to: Offset,
    result: io::Result<()>,
}

impl SyncDone {
    #[must_use]
    pub fn is_ok(&self) -> bool {
        self.result.is_ok()
    }
}

impl<D: Disk> SyncHandle<D> {
    /// The offset below which all records are durable once this sync succeeds.
    #[must_use]
    pub fn up_to(&self) -> Offset {
        self.up_to
    }

    /// Runs the sync, blocking until it completes. A failed sync is not retried, because the kernel may have dropped
    /// the unwritten pages.
    pub fn run(self) -> SyncDone {
        let mut result = self.files.iter().try_for_each(File::sync);
        if let (Ok(()), Some(directory)) = (&result, &self.directory) {
            result = directory.sync();
        }
        SyncDone {
            up_to: self.up_to,
            result,
        }
    }
}

#[derive(Debug)]
pub(crate) struct SyncState<F> {
    /// The unsynced files of rolled segments.
    files: Vec<F>,
    /// Whether `files` may keep a segment open that retention or compaction deletes.
    holds_segments: bool,
    directory_changed: bool,
    is_new: bool,
    in_flight: bool,
    /// The highest offset that the running sync can confirm. A truncation may have replaced the records after it.
    cap: Offset,
    unsynced_since: Option<Timestamp>,
    unrecorded_bytes: u64,
    rolled: bool,
    recorded: Offset,
}

impl<F> SyncState<F> {
    /// Creates the state of a log that is synced up to `recorded`, except for `files`. If nothing is synced, the
    /// directory itself may be new.
    pub(crate) fn new(recorded: Offset, files: Vec<F>, directory_changed: bool) -> Self {
        SyncState {
            holds_segments: !files.is_empty(),
            files,
            directory_changed,
            is_new: recorded == Offset::ZERO,
            in_flight: false,
            cap: Offset::MAX,
            unsynced_since: None,
            unrecorded_bytes: 0,
            rolled: false,
            recorded,
        }
    }

    /// Whether a sync is pending for anything other than appended records or a new, unused directory.
    pub(super) fn is_pending(&self) -> bool {
        self.in_flight || self.directory_changed || !self.files.is_empty()
    }

    pub(super) fn note_append(&mut self, size_bytes: u64, now: Timestamp) {
        self.unrecorded_bytes += size_bytes;
        self.unsynced_since.get_or_insert(now);
    }

    pub(super) fn note_roll(&mut self, log: F, others: Vec<F>) {
        self.files.push(log);
        self.holds_segments = true;
        self.note_files(others);
    }

    /// Adds newly created files to the next sync of the active segment.
    pub(super) fn note_files(&mut self, files: Vec<F>) {
        self.files.extend(files);
        self.directory_changed = true;
        self.rolled = true;
    }

    /// Adds the checksummed epoch file to the next sync. Its directory entry may be new.
    pub(super) fn note_epochs(&mut self, file: F) {
        self.files.push(file);
        self.directory_changed = true;
    }

    pub(super) fn note_truncation(&mut self, log_end: Offset) {
        self.cap = self.cap.min(log_end);
        self.directory_changed = true;
    }

    pub(super) fn recorded(&self) -> Offset {
        self.recorded
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Adds the directory to the next sync.
    pub(crate) fn note_names(&mut self) {
        self.sync.directory_changed = true;
    }

    /// Starts a sync of all records and rolled segments so far. Returns `None` if they are already durable or a sync is running.
    /// Call again after reporting the running sync.
    pub fn begin_sync(&mut self) -> Option<SyncHandle<D>> {
        if self.sync.in_flight || self.is_offline() || (self.is_synced() && !self.sync.holds_segments) {
            return None;
        }
        Some(self.take_sync())
    }

    fn take_sync(&mut self) -> SyncHandle<D> {
        if self.active.indexes_are_due_at_sync() {
            self.write_indexes();
        }
        let mut files = std::mem::take(&mut self.sync.files);
        self.sync.holds_segments = false;
        files.push(self.active.segment.log.clone());
        let has_changed = std::mem::take(&mut self.sync.directory_changed);
        let is_new = std::mem::take(&mut self.sync.is_new);
        self.sync.in_flight = true;
        self.sync.cap = self.log_end_offset();
        self.sync.unsynced_since = None;
        SyncHandle {
            up_to: self.log_end_offset(),
            files,
            directory: (has_changed || is_new).then(|| Folder {
                disk: self.disk.clone(),
                path: self.directory.clone(),
                is_new,
            }),
        }
    }

    /// Applies the result of a sync and returns the synced offset.
    ///
    /// # Errors
    /// Returns the sync's error and takes the log offline.
    pub fn synced(&mut self, done: SyncDone) -> io::Result<Offset> {
        self.sync.in_flight = false;
        if let Err(error) = done.result {
            self.shared.offline.store(true, Ordering::Release);
            return Err(error);
        }
        let synced = done.up_to.min(self.sync.cap);
        self.shared.synced.fetch_max(synced.get(), Ordering::AcqRel);
        Ok(self.synced_offset())
    }

    /// Syncs on the current thread.
    ///
    /// # Errors
    /// See [`PartitionLog::synced`]. Also fails if another sync is running.
    pub fn sync_now(&mut self) -> io::Result<()> {
        if self.is_offline() {
            return Err(io::Error::other("the log is offline"));
        }
        if self.sync.in_flight {
            return Err(io::Error::other("a sync of the log is running"));
        }
        let done = self.take_sync().run();
        self.synced(done).map(|_| ())
    }

    /// Whether `flush.messages` or `flush.ms` requires a sync, even if no request is waiting for one. So do the files of a rolled segment:
    /// they stay open until then, and deleting them would free no space.
    #[must_use]
    pub fn sync_is_due(&self, now: Timestamp) -> bool {
        if self.sync.holds_segments {
            return true;
        }

        let unsynced = self.log_end_offset().since(self.synced_offset());
        let waited = self
            .sync
            .unsynced_since
            .map_or(0, |since| match now.millis().saturating_sub(since.millis()) {
                // The clock moved backwards, so the elapsed time is unknown.
                waited if waited < 0 => i64::MAX,
                waited => waited,
            });
        unsynced > 0 && (unsynced >= self.options.flush_messages || waited >= self.options.flush_ms)
    }

    /// Whether neither a sync nor the recovery point can become due before the log changes.
    #[inline]
    #[must_use]
    pub fn is_at_rest(&self) -> bool {
        self.is_synced() && !self.sync.holds_segments && !self.recovery_point_due()
    }

    /// The offset to write into the directory's recovery point checkpoint: all below is durable.
    #[must_use]
    pub fn recovery_point(&self) -> Offset {
        self.synced_offset()
    }

    /// Whether the recovery point should be checkpointed, because a segment has rolled or several megabytes were
    /// synced.
    #[must_use]
    pub fn recovery_point_due(&self) -> bool {
        self.synced_offset() > self.sync.recorded
            && (self.sync.rolled || self.sync.unrecorded_bytes >= RECOVERY_POINT_STEP_BYTES)
    }

    /// Records that `point` was written to the checkpoint.
    pub fn recovery_point_recorded(&mut self, point: Offset) {
        self.sync.recorded = point;
        self.sync.rolled = false;
        self.sync.unrecorded_bytes = 0;
    }
}
