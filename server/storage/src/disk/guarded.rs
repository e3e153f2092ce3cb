//! Wraps the disk of one log directory to detect when it fails or fills up.
//!
//! ```text
//!             a write fails with EROFS                 any other device failure, or a failed sync
//!  healthy ─────────────────────────────▶ read-only ─────────────────────────────────────────────────▶ dead
//!    └───────────────────────────────────────────────────────────────────────────────────────────────▶
//!
//!           ENOSPC: release the reserve                free space is twice the size of the reserve
//!  open  ───────────────────────────────▶ full      ─────────────────────────────────────────────────▶ open
//! ```
//! - After a failed write or sync, all writes fail until the directory is reopened. The kernel marks unwritten pages as
//!   clean, so a second sync would falsely report success.
//! - A read error is counted and affects only that read.
//! - A full disk is not a failure. The reserve file is released and the call is retried. Code that adds records checks
//!   [`Disk::accepts_new_data`] first, which keeps the released space for deletion and maintenance.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use model::Timestamp;
use rustix::io::Errno;
use tracing::{error, info, warn};

use super::{DirectoryEntry, Disk, DiskSpace, File, OpenMode, is_full};

/// The file that reserves space for when the disk is full. It is in the root of the log directory, where only
/// subdirectories count as partitions.
pub const RESERVE_FILE: &str = ".millstream_reserve";
/// The reserve is at most the file system's capacity divided by this value.
const CAPACITY_PER_RESERVE_MIN: u64 = 16;

/// The severity of a directory failure.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FailureKind {
    /// Writes fail, but existing data can be read.
    ReadOnly,
    /// The state on disk is unknown.
    Dead,
}

/// The failure that stopped writes to a directory.
#[derive(Clone, Debug)]
pub struct DirectoryFailure {
    pub kind: FailureKind,
    /// The failed operation and its error.
    pub cause: String,
}

/// Disk statistics since the directory was opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DiskStatistics {
    pub read_errors: u64,
    pub write_errors: u64,
    /// The current size of the reserve.
    pub reserve_bytes: u64,
    pub is_full: bool,
}

/// The free space on a disk, and the space needed to restore the reserve and accept records again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shortage {
    pub available_bytes: u64,
    pub needed_bytes: u64,
}

/// The monitored disk of one log directory. Clones share its state.
pub struct GuardedDisk<D: Disk> {
    disk: D,
    guard: Arc<Guard<D>>,
}

/// An open file of a [`GuardedDisk`].
pub struct GuardedFile<D: Disk> {
    file: D::File,
    guard: Arc<Guard<D>>,
}

const SOUND: u8 = 0;
const READ_ONLY: u8 = 1;
const DEAD: u8 = 2;

struct Guard<D: Disk> {
    disk: D,
    directory: PathBuf,
    state: AtomicU8,
    cause: Mutex<Option<String>>,
    /// Called on each state change, on the thread that hit the failure.
    on_failure: OnceLock<Box<dyn Fn() + Send + Sync>>,
    full: AtomicBool,
    /// The number of times the reserve was released.
    releases: AtomicU64,
    reserve: Mutex<Reserve<D::File>>,
    read_errors: AtomicU64,
    write_errors: AtomicU64,
}

struct Reserve<F> {
    wanted_bytes: u64,
    held_bytes: u64,
    file: Option<F>,
}

impl<D: Disk> Clone for GuardedDisk<D> {
    fn clone(&self) -> Self {
        GuardedDisk {
            disk: self.disk.clone(),
            guard: self.guard.clone(),
        }
    }
}

impl<D: Disk> Clone for GuardedFile<D> {
    fn clone(&self) -> Self {
        GuardedFile {
            file: self.file.clone(),
            guard: self.guard.clone(),
        }
    }
}

impl<D: Disk> GuardedDisk<D> {
    /// Monitors operations under `directory` while it is open.
    #[must_use]
    pub fn new(disk: D, directory: &Path) -> Self {
        let guard = Guard {
            disk: disk.clone(),
            directory: directory.to_owned(),
            state: AtomicU8::new(SOUND),
            cause: Mutex::new(None),
            on_failure: OnceLock::new(),
            full: AtomicBool::new(false),
            releases: AtomicU64::new(0),
            reserve: Mutex::new(Reserve {
                wanted_bytes: 0,
                held_bytes: 0,
                file: None,
            }),
            read_errors: AtomicU64::new(0),
            write_errors: AtomicU64::new(0),
        };
        GuardedDisk {
            disk,
            guard: Arc::new(guard),
        }
    }

    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.guard.directory
    }

    /// Returns the failure that stopped writes, or `None` if the disk is healthy.
    #[must_use]
    pub fn failure(&self) -> Option<DirectoryFailure> {
        let kind = match self.guard.state.load(Ordering::Acquire) {
            SOUND => return None,
            READ_ONLY => FailureKind::ReadOnly,
            _ => FailureKind::Dead,
        };
        let cause = self.guard.cause.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Some(DirectoryFailure {
            kind,
            cause: cause.unwrap_or_default(),
        })
    }

    #[must_use]
    pub fn failure_kind(&self) -> Option<FailureKind> {
        match self.guard.state.load(Ordering::Acquire) {
            SOUND => None,
            READ_ONLY => Some(FailureKind::ReadOnly),
            _ => Some(FailureKind::Dead),
        }
    }

    /// Calls `act` when the directory fails, or immediately if it already has. Only the first callback is registered.
    pub fn on_failure(&self, act: impl Fn() + Send + Sync + 'static) {
        if self.guard.on_failure.set(Box::new(act)).is_ok()
            && self.failure_kind().is_some()
            && let Some(act) = self.guard.on_failure.get()
        {
            act();
        }
    }

    /// Marks the directory as failed for a reason detected elsewhere.
    pub fn fail(&self, kind: FailureKind, cause: &str) {
        self.guard.fail(kind, cause.to_owned());
    }

    /// Reserves `wanted_bytes`, or less on a small file system. 0 disables the reserve. The directory starts out full
    /// unless there is space for twice the reserve.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn set_reserve(&self, wanted_bytes: u64) -> io::Result<()> {
        let path = self.guard.directory.join(RESERVE_FILE);
        if wanted_bytes == 0 {
            return super::remove_file_if_there(&self.disk, &path);
        }
        let room = self.disk.room(&self.guard.directory)?;
        let wanted_bytes = wanted_bytes.min(room.capacity_bytes / CAPACITY_PER_RESERVE_MIN);
        let file = self.disk.open(&path, OpenMode::Create)?;
        let mut held_bytes = file.size_bytes()?;
        if held_bytes > wanted_bytes {
            file.truncate(wanted_bytes)?;
            held_bytes = wanted_bytes;
        }
        let mut reserve = self.guard.reserve();
        *reserve = Reserve {
            wanted_bytes,
            held_bytes,
            file: Some(file),
        };
        drop(reserve);
        if held_bytes < wanted_bytes && !self.fill_reserve() {
            self.guard.full.store(true, Ordering::Release);
            self.warn_if_full();
        }
        Ok(())
    }

    /// Returns whether the disk has space. If it was full, checks the file system again and refills the reserve.
    pub fn recheck_free_space(&self) -> bool {
        if !self.guard.full.load(Ordering::Acquire) {
            return true;
        }
        let has_room = self.fill_reserve();
        if has_room && self.guard.full.swap(false, Ordering::AcqRel) {
            info!(directory = %self.guard.directory.display(), "the disk has free space again");
        }
        has_room
    }

    /// Allocates the reserve if there is space for twice its size.
    fn fill_reserve(&self) -> bool {
        let mut reserve = self.guard.reserve();
        let shortage = self.guard.shortage(&reserve);
        if !shortage.is_ok_and(|it| it.available_bytes >= it.needed_bytes) {
            return false;
        }
        if let Some(file) = &reserve.file
            && let Err(error) = file.allocate(reserve.wanted_bytes)
        {
            if !is_full(&error) {
                warn!(directory = %self.guard.directory.display(), %error, "cannot allocate the disk space reserve");
            }
            // Release a partial allocation so that it does not waste space.
            let _ = file.truncate(0);
            reserve.held_bytes = 0;
            return false;
        }
        reserve.held_bytes = reserve.wanted_bytes;
        true
    }

    /// Returns the available and required space, or `None` if the disk is not full.
    #[must_use]
    pub fn shortage(&self) -> Option<Shortage> {
        let is_full = self.guard.full.load(Ordering::Acquire);
        is_full.then(|| self.guard.shortage(&self.guard.reserve()).ok())?
    }

    /// Logs a warning with the required space if the disk is full.
    pub fn warn_if_full(&self) {
        if let Some(shortage) = self.shortage() {
            self.guard.warn_full(shortage);
        }
    }

    /// Whether at least half of the reserve's space is still free on a full disk.
    #[must_use]
    pub fn has_half_of_reserve(&self) -> bool {
        let half = self.guard.reserve().wanted_bytes / 2;
        let room = self.disk.room(&self.guard.directory);
        room.is_ok_and(|room| room.available_bytes >= half)
    }

    #[must_use]
    pub fn figures(&self) -> DiskStatistics {
        DiskStatistics {
            read_errors: self.guard.read_errors.load(Ordering::Relaxed),
            write_errors: self.guard.write_errors.load(Ordering::Relaxed),
            reserve_bytes: self.guard.reserve().held_bytes,
            is_full: self.guard.full.load(Ordering::Acquire),
        }
    }

    fn guarded(&self, file: D::File) -> GuardedFile<D> {
        GuardedFile {
            file,
            guard: self.guard.clone(),
        }
    }
}

impl<D: Disk> Guard<D> {
    fn reserve(&self) -> MutexGuard<'_, Reserve<D::File>> {
        self.reserve.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn shortage(&self, reserve: &Reserve<D::File>) -> io::Result<Shortage> {
        let missing = reserve.wanted_bytes.saturating_sub(reserve.held_bytes);
        Ok(Shortage {
            available_bytes: self.disk.room(&self.directory)?.available_bytes,
            needed_bytes: missing + reserve.wanted_bytes,
        })
    }

    fn warn_full(&self, shortage: Shortage) {
        let Shortage {
            available_bytes,
            needed_bytes,
        } = shortage;
        warn!(
            directory = %self.directory.display(),
            available_bytes,
            needed_bytes,
            "the disk is full: records are rejected until space is freed"
        );
    }

    fn fail(&self, kind: FailureKind, cause: String) {
        let state = match kind {
            FailureKind::ReadOnly => READ_ONLY,
            FailureKind::Dead => DEAD,
        };
        let before = {
            let mut known = self.cause.lock().unwrap_or_else(PoisonError::into_inner);
            let before = self.state.fetch_max(state, Ordering::AcqRel);
            if before < state {
                error!(directory = %self.directory.display(), ?kind, cause, "the log directory has failed");
                *known = Some(cause);
            }
            before
        };
        if before < state
            && let Some(act) = self.on_failure.get()
        {
            act();
        }
    }

    /// Fails if the directory no longer accepts writes.
    fn check(&self) -> io::Result<()> {
        match self.state.load(Ordering::Acquire) {
            SOUND => Ok(()),
            READ_ONLY => Err(io::ErrorKind::ReadOnlyFilesystem.into()),
            _ => Err(io::Error::other("the log directory has failed")),
        }
    }

    /// Runs a write operation. Retries once if the disk was full and releasing the reserve freed space.
    fn write<T>(&self, what: &str, act: impl Fn() -> io::Result<T>) -> io::Result<T> {
        self.check()?;
        let releases = self.releases.load(Ordering::Acquire);
        let result = match act() {
            Err(error) if is_full(&error) && self.make_room(releases) => act(),
            result => result,
        };
        self.note_write(what, result)
    }

    fn note_write<T>(&self, what: &str, result: io::Result<T>) -> io::Result<T> {
        if let Err(error) = &result
            && let Some(kind) = failure_kind(error)
        {
            self.write_errors.fetch_add(1, Ordering::Relaxed);
            self.fail(kind, format!("{what}: {error}"));
        }
        result
    }

    /// Any sync error fails the directory, because the state on disk is then unknown.
    fn note_sync(&self, result: io::Result<()>) -> io::Result<()> {
        if let Err(error) = &result {
            self.write_errors.fetch_add(1, Ordering::Relaxed);
            let kind = failure_kind(error).unwrap_or(FailureKind::Dead);
            self.fail(kind, format!("syncing a file: {error}"));
        }
        result
    }

    fn note_read<T>(&self, what: &str, result: io::Result<T>) -> io::Result<T> {
        if let Err(error) = &result
            && failure_kind(error).is_some()
        {
            // Log at exponentially growing intervals so that a bad block does not flood the log.
            let count = self.read_errors.fetch_add(1, Ordering::Relaxed) + 1;
            if count.is_power_of_two() {
                error!(directory = %self.directory.display(), what, %error, count, "disk read failed");
            }
        }
        result
    }

    /// Releases the reserve. Returns true if it has been released since `releases_seen`.
    fn make_room(&self, releases_seen: u64) -> bool {
        let mut reserve = self.reserve();
        if reserve.file.is_none() {
            return false;
        }
        // Set the flag first so that new appends do not use the released space.
        let was_full = self.full.swap(true, Ordering::AcqRel);
        if reserve.held_bytes > 0 && reserve.file.as_ref().is_some_and(|file| file.truncate(0).is_ok()) {
            reserve.held_bytes = 0;
            self.releases.fetch_add(1, Ordering::AcqRel);
        }
        if !was_full && let Ok(shortage) = self.shortage(&reserve) {
            self.warn_full(shortage);
        }
        self.releases.load(Ordering::Acquire) != releases_seen
    }
}

/// Returns the kind of device failure that `error` indicates, or `None` if only the call failed.
fn failure_kind(error: &io::Error) -> Option<FailureKind> {
    match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem => return Some(FailureKind::ReadOnly),
        // ETIMEDOUT from a block device, or ESTALE from a network file system.
        io::ErrorKind::TimedOut | io::ErrorKind::StaleNetworkFileHandle => return Some(FailureKind::Dead),
        _ => {}
    }
    let broken = [
        Errno::IO,
        Errno::NXIO,
        Errno::NODEV,
        Errno::NODATA,
        // File systems report corruption of their own structures with these codes.
        #[cfg(target_os = "linux")]
        Errno::UCLEAN,
        Errno::BADMSG,
        Errno::ILSEQ,
        #[cfg(target_os = "linux")]
        Errno::REMOTEIO,
        #[cfg(target_os = "linux")]
        Errno::NOMEDIUM,
    ];
    let code = error.raw_os_error()?;
    broken
        .iter()
        .any(|errno| errno.raw_os_error() == code)
        .then_some(FailureKind::Dead)
}

impl<D: Disk> Disk for GuardedDisk<D> {
    type File = GuardedFile<D>;

    fn boot_id(&self) -> Option<String> {
        self.disk.boot_id()
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<GuardedFile<D>> {
        let open = || self.disk.open(path, mode);
        let opened = match mode {
            OpenMode::Read => self.guard.note_read("opening a file", open()),
            OpenMode::ReadWrite | OpenMode::Create | OpenMode::Replace => {
                self.guard.write("opening a file for writing", open)
            }
        };
        Ok(self.guarded(opened?))
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<DirectoryEntry>> {
        self.guard.note_read("listing a directory", self.disk.list(directory))
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        self.guard
            .write("creating a directory", || self.disk.create_directory(directory))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.guard.write("renaming", || self.disk.rename(from, to))
    }

    fn link_file(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.guard.write("linking", || self.disk.link_file(from, to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.guard.write("removing a file", || self.disk.remove_file(path))
    }

    fn remove_directory(&self, directory: &Path) -> io::Result<()> {
        self.guard
            .write("removing a directory", || self.disk.remove_directory(directory))
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        self.guard.check()?;
        let synced = self.disk.sync_directory(directory);
        // A directory may be renamed before it is synced. That is not a disk failure.
        self.guard.note_write("syncing a directory", synced)
    }

    fn room(&self, directory: &Path) -> io::Result<DiskSpace> {
        self.disk.room(directory)
    }

    fn accepts_new_data(&self) -> bool {
        self.recheck_free_space()
    }
}

impl<D: Disk> File for GuardedFile<D> {
    fn size_bytes(&self) -> io::Result<u64> {
        self.guard.note_read("reading a file's size", self.file.size_bytes())
    }

    fn modified(&self) -> io::Result<Option<Timestamp>> {
        self.guard
            .note_read("reading a modification time", self.file.modified())
    }

    fn set_modified(&self, time: Timestamp) {
        if self.guard.check().is_ok() {
            self.file.set_modified(time);
        }
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.guard.note_read("reading", self.file.read_at(buffer, position))
    }

    fn read_at_nowait(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.guard
            .note_read("reading", self.file.read_at_nowait(buffer, position))
    }

    fn write_all_at(&self, parts: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.guard.write("writing", || self.file.write_all_at(parts, position))
    }

    fn truncate(&self, size_bytes: u64) -> io::Result<()> {
        self.guard.write("truncating a file", || self.file.truncate(size_bytes))
    }

    fn allocate(&self, size_bytes: u64) -> io::Result<()> {
        self.guard
            .write("allocating disk space", || self.file.allocate(size_bytes))
    }

    fn preallocate(&self, position: u64, bytes: u64) {
        // Do not preallocate on a full disk, where other writes need the space.
        if self.guard.check().is_ok() && !self.guard.full.load(Ordering::Acquire) {
            self.file.preallocate(position, bytes);
        }
    }

    fn lock(&self) -> io::Result<()> {
        self.file.lock()
    }

    fn sync(&self) -> io::Result<()> {
        self.guard.check()?;
        self.guard.note_sync(self.file.sync())
    }
}

#[cfg(test)]
mod tests;
