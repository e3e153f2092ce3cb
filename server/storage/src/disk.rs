//! The file system interface: a directory tree of files with positional reads and writes.
//!
//! All other code uses [`Disk`] and [`File`], so [`SimDisk`] can replace the real disk and simulate lost writes, torn
//! writes and errors. Calls are synchronous and may block. The caller runs blocking calls on its own threads.
//!
//! After a crash, a file has its contents as of the last [`File::sync`], plus any part of later writes. A directory has
//! its entries as of the last [`Disk::sync_directory`], or any later state.

mod guarded;
mod real;
mod sim;

use std::io::{self, IoSlice};
use std::path::Path;

use model::Timestamp;
use rustix::io::Errno;

pub use guarded::{DirectoryFailure, DiskStatistics, FailureKind, GuardedDisk, GuardedFile, RESERVE_FILE, Shortage};
pub use real::{OpenFiles, RealDisk, RealFile};
pub use sim::{Fault, Operation, SimDisk, SimFile};

/// How a file is opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OpenMode {
    Read,
    /// The file must exist.
    ReadWrite,
    /// Opens for reading and writing, and creates a missing file.
    Create,
    /// Opens for writing, and truncates an existing file.
    Replace,
}

/// A name in a directory.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DirectoryEntry {
    pub name: String,
    pub is_directory: bool,
}

/// The free space and capacity of a file system.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskSpace {
    pub available_bytes: u64,
    pub capacity_bytes: u64,
}

/// A file system, or a part of one.
pub trait Disk: Clone + Send + Sync + 'static {
    type File: File;

    /// # Errors
    /// Returns any I/O error.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Self::File>;

    /// Lists `directory`, sorted by name. Skips names that are not UTF-8, which this crate never creates.
    ///
    /// # Errors
    /// Returns any I/O error.
    fn list(&self, directory: &Path) -> io::Result<Vec<DirectoryEntry>>;

    /// Creates `directory` and any missing parents. Succeeds if it already exists.
    ///
    /// # Errors
    /// Returns any I/O error.
    fn create_directory(&self, directory: &Path) -> io::Result<()>;

    /// Renames a file or directory, replacing any file at `to`.
    ///
    /// # Errors
    /// Returns any I/O error.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// # Errors
    /// Returns any I/O error.
    fn remove_file(&self, path: &Path) -> io::Result<()>;

    /// Removes `directory` recursively.
    ///
    /// # Errors
    /// Returns any I/O error.
    fn remove_directory(&self, directory: &Path) -> io::Result<()>;

    /// Makes the entries of `directory` durable.
    ///
    /// # Errors
    /// Returns any I/O error.
    fn sync_directory(&self, directory: &Path) -> io::Result<()>;

    /// Copies `from` to `to`. Syncs the contents of the new file, but not its directory entry.
    ///
    /// # Errors
    /// Returns any I/O error.
    fn copy_file(&self, from: &Path, to: &Path) -> io::Result<()> {
        let source = self.open(from, OpenMode::Read)?;
        let target = self.open(to, OpenMode::Replace)?;
        let mut buffer = vec![0; COPY_BYTES];
        let mut position = 0;
        loop {
            let read = source.read_at(&mut buffer, position)?;
            if read == 0 {
                return target.sync();
            }
            target.write_all_at(&[IoSlice::new(&buffer[..read])], position)?;
            position += read as u64;
        }
    }

    /// Creates a hard link to `from` in the same file system.
    ///
    /// # Errors
    /// Returns any I/O error.
    fn link_file(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Returns the free space and capacity of the file system that contains `directory`.
    ///
    /// # Errors
    /// Returns any I/O error.
    fn room(&self, directory: &Path) -> io::Result<DiskSpace>;

    /// Returns the id of the current boot, or `None` if unknown. Unsynced writes are not lost within one boot.
    fn boot_id(&self) -> Option<String>;

    /// Whether there is space for new user data. Deletion and maintenance are attempted regardless.
    fn accepts_new_data(&self) -> bool {
        true
    }
}

/// The number of bytes copied at a time.
const COPY_BYTES: usize = 1 << 20;

/// An open file. Clones share it, and it stays readable after it is unlinked.
pub trait File: Clone + Send + Sync + 'static {
    /// # Errors
    /// Returns any I/O error.
    fn size_bytes(&self) -> io::Result<u64>;

    /// The file's modification time, or `None` if it is unknown.
    ///
    /// # Errors
    /// If the file system fails.
    fn modified(&self) -> io::Result<Option<Timestamp>>;

    /// Sets the modification time if the file system allows it. Otherwise the file only looks newer than it is.
    fn set_modified(&self, time: Timestamp);

    /// Reads up to `buffer.len()` bytes at `position`. Returns 0 at the end of the file.
    ///
    /// # Errors
    /// Returns any I/O error.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;

    /// Like [`File::read_at`], but does not wait for the device.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::WouldBlock`] if no data is available without waiting.
    fn read_at_nowait(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;

    /// Writes all `parts` in order, starting at `position`.
    ///
    /// # Errors
    /// Returns any I/O error. The write may be partial.
    fn write_all_at(&self, parts: &[IoSlice<'_>], position: u64) -> io::Result<()>;

    /// # Errors
    /// Returns any I/O error.
    fn truncate(&self, size_bytes: u64) -> io::Result<()>;

    /// Allocates disk space for the first `size_bytes` and extends the file to that size.
    ///
    /// # Errors
    /// Returns any I/O error. The allocation may be partial.
    fn allocate(&self, size_bytes: u64) -> io::Result<()>;

    /// Preallocates `bytes` at `position` without changing the file's size or contents. Failure is ignored, because
    /// this only speeds up later writes. [`File::truncate`] releases the space.
    fn preallocate(&self, _position: u64, _bytes: u64) {}

    /// Locks the file until this handle is closed. The lock excludes other processes and other handles in this process.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::WouldBlock`] if the file is already locked.
    fn lock(&self) -> io::Result<()>;

    /// Makes the file's contents durable (fdatasync, or `F_FULLFSYNC` on macOS).
    ///
    /// # Errors
    /// Returns any I/O error. The state on disk is then unknown.
    fn sync(&self) -> io::Result<()>;
}

/// Fills `buffer` from `position` on.
///
/// # Errors
/// [`io::ErrorKind::UnexpectedEof`] if the file ends before.
pub fn read_exact_at(file: &impl File, buffer: &mut [u8], position: u64) -> io::Result<()> {
    let mut filled = 0;
    while filled < buffer.len() {
        let read = file.read_at(&mut buffer[filled..], position + filled as u64)?;
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        filled += read;
    }
    Ok(())
}

/// Reads an entire small file.
///
/// # Errors
/// Returns [`io::ErrorKind::NotFound`] if it does not exist, or [`io::ErrorKind::FileTooLarge`] if it exceeds
/// `size_max`.
pub fn read_small_file<D: Disk>(disk: &D, path: &Path, size_max: usize) -> io::Result<Vec<u8>> {
    let file = disk.open(path, OpenMode::Read)?;
    let size = usize::try_from(file.size_bytes()?).unwrap_or(usize::MAX);
    if size > size_max {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let mut content = vec![0; size];
    read_exact_at(&file, &mut content, 0)?;
    Ok(content)
}

/// Reads an entire small file, or returns `None` if it does not exist.
///
/// # Errors
/// See [`read_small_file`] for other errors.
pub fn read_file_if_there<D: Disk>(disk: &D, path: &Path, size_max: usize) -> io::Result<Option<Vec<u8>>> {
    match read_small_file(disk, path, size_max) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

/// Atomically replaces the file at `path`, so a crash leaves either the old or the new contents. Writes and syncs a
/// `.tmp` file, renames it, and syncs the directory.
///
/// # Errors
/// Returns any I/O error. The old contents then remain.
pub fn replace_file<D: Disk>(disk: &D, path: &Path, content: &[u8]) -> io::Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    let temporary = Path::new(&temporary);
    let file = disk.open(temporary, OpenMode::Replace)?;
    file.write_all_at(&[IoSlice::new(content)], 0)?;
    file.sync()?;
    disk.rename(temporary, path)?;
    match path.parent() {
        Some(directory) => disk.sync_directory(directory),
        None => Ok(()),
    }
}

/// Removes a file if it exists.
///
/// # Errors
/// Returns any I/O error.
pub(crate) fn remove_file_if_there<D: Disk>(disk: &D, path: &Path) -> io::Result<()> {
    match disk.remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// Whether `error` means that the disk is full. This may be temporary and is not a disk failure.
#[must_use]
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Whether `error` means that the process or the system has reached its open file limit. This is not a disk failure.
#[must_use]
pub fn is_out_of_files(error: &io::Error) -> bool {
    let code = error.raw_os_error();
    [Errno::MFILE, Errno::NFILE]
        .iter()
        .any(|it| Some(it.raw_os_error()) == code)
}

#[cfg(test)]
mod tests;
