//! The disk implementation for the real file system. `system` has the operations that differ between Linux and macOS.
//!
//! Every sync goes through `sync_data` or `sync_all` of the standard library, which use `F_FULLFSYNC` on macOS. A plain
//! `fsync` there leaves the data in the drive's cache.
#![allow(clippy::disallowed_types, reason = "this is the one module that opens files")]

#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "macos")]
mod macos;
mod portable;

use std::fs;
use std::io::{self, IoSlice};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use model::Timestamp;

#[cfg(target_os = "linux")]
use self::linux as system;
#[cfg(target_os = "macos")]
use self::macos as system;
use super::{DirectoryEntry, Disk, DiskSpace, File, OpenMode, is_out_of_files};

/// The real file system. Paths are used unchanged.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

/// An open file on the real file system.
#[derive(Clone, Debug)]
pub struct RealFile(Arc<fs::File>);

/// The maximum number of buffers per write call. Linux and macOS accept 1024.
const PARTS_MAX: usize = 64;

/// The number of files that this process has open, including sockets, and its limit (`ulimit -n`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OpenFiles {
    pub count: u64,
    pub limit: u64,
}

impl OpenFiles {
    /// Estimates the count from the lowest free file descriptor, so it may be too low after files were closed.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn now() -> io::Result<Self> {
        let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
        let limit = limit.unwrap_or(u64::MAX);
        let count = match fs::File::open("/") {
            Ok(next) => u64::from(next.as_raw_fd().unsigned_abs()),
            Err(error) if is_out_of_files(&error) => limit,
            Err(error) => return Err(error),
        };
        Ok(OpenFiles { count, limit })
    }
}

impl Disk for RealDisk {
    type File = RealFile;

    fn boot_id(&self) -> Option<String> {
        static ID: OnceLock<Option<String>> = OnceLock::new();
        ID.get_or_init(system::boot_id).clone()
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<RealFile> {
        let mut options = fs::OpenOptions::new();
        // Opening a pipe or device must not block.
        options.custom_flags(rustix::fs::OFlags::NONBLOCK.bits().cast_signed());
        match mode {
            OpenMode::Read => options.read(true),
            OpenMode::ReadWrite => options.read(true).write(true),
            OpenMode::Create => options.read(true).write(true).create(true).truncate(false),
            OpenMode::Replace => options.read(true).write(true).create(true).truncate(true),
        };
        let file = options.open(path)?;
        let kind = file.metadata()?.file_type();
        if !kind.is_file() && !kind.is_dir() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "not a regular file"));
        }
        Ok(RealFile(Arc::new(file)))
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<DirectoryEntry>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let is_directory = entry.file_type()?.is_dir();
            if let Ok(name) = entry.file_name().into_string() {
                entries.push(DirectoryEntry { name, is_directory });
            }
        }
        entries.sort();
        Ok(entries)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        fs::create_dir_all(directory)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_directory(&self, directory: &Path) -> io::Result<()> {
        fs::remove_dir_all(directory)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        fs::File::open(directory)?.sync_all()
    }

    fn copy_file(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut source = fs::File::open(from)?;
        let mut target = fs::File::create(to)?;
        // On Linux this uses copy_file_range, so the files share blocks if the file system supports it.
        io::copy(&mut source, &mut target)?;
        target.sync_data()
    }

    fn link_file(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(from, to)
    }

    fn room(&self, directory: &Path) -> io::Result<DiskSpace> {
        let found = rustix::fs::statvfs(directory)?;
        Ok(DiskSpace {
            available_bytes: found.f_bavail.saturating_mul(found.f_frsize),
            capacity_bytes: found.f_blocks.saturating_mul(found.f_frsize),
        })
    }
}

impl File for RealFile {
    fn size_bytes(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn modified(&self) -> io::Result<Option<Timestamp>> {
        let elapsed = self.0.metadata()?.modified()?.duration_since(UNIX_EPOCH).ok();
        let millis = elapsed.and_then(|elapsed| i64::try_from(elapsed.as_millis()).ok());
        Ok(millis.map(Timestamp::from_millis))
    }

    fn set_modified(&self, time: Timestamp) {
        if let Ok(millis) = u64::try_from(time.millis()) {
            let _ = self.0.set_modified(UNIX_EPOCH + Duration::from_millis(millis));
        }
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        loop {
            match self.0.read_at(buffer, position) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => return result,
            }
        }
    }

    fn read_at_nowait(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        system::read_at_nowait(&self.0, buffer, position)
    }

    fn write_all_at(&self, parts: &[IoSlice<'_>], mut position: u64) -> io::Result<()> {
        for parts in parts.chunks(PARTS_MAX) {
            let mut parts = parts.to_vec();
            let mut parts = &mut parts[..];
            IoSlice::advance_slices(&mut parts, 0);
            while !parts.is_empty() {
                match rustix::io::pwritev(&*self.0, parts, position) {
                    Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                    Ok(written) => {
                        position += written as u64;
                        IoSlice::advance_slices(&mut parts, written);
                    }
                    Err(rustix::io::Errno::INTR) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(())
    }

    fn truncate(&self, size_bytes: u64) -> io::Result<()> {
        self.0.set_len(size_bytes)
    }

    fn allocate(&self, size_bytes: u64) -> io::Result<()> {
        system::allocate(&self.0, size_bytes)
    }

    fn preallocate(&self, position: u64, bytes: u64) {
        system::preallocate(&self.0, position, bytes);
    }

    fn lock(&self) -> io::Result<()> {
        system::lock(&self.0)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}
