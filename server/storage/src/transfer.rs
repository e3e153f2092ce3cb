//! Lists and copies a whole log directory that was shut down cleanly.
//!
//! ```text
//!  stock ──▶ Inventory ──(the caller decides)──▶ Staging: TARGET/log.unfinished ──rename──▶ TARGET/log
//! ```
//! - The source is only read, under the same lock that a node takes.
//! - The target gets its final name only when all of it is durable, so it is either complete or absent. Leftovers from
//!   a crash are recognized by name, and the next attempt starts over.
//! - Active segments are copied. Sealed segments may be hard-linked, because they are never written to.

mod inventory;
mod staging;

use std::io;
use std::path::{Path, PathBuf};

use crate::checkpoint::CheckpointError;
use crate::disk::{Disk, File, OpenMode};
use crate::log_directory::LOCK_FILE;

pub use inventory::{FileToCopy, Inventory, LeftOut, PartitionFolder, stock};
pub use staging::{CopyOptions, Staging, Tally, unfinished_directory};

/// An empty directory that the file system creates, owned by root.
const LOST_AND_FOUND: &str = "lost+found";

/// An error listing or copying a log directory.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    #[error("{} is in use by a running node or another command: stop it first", .0.display())]
    InUse(PathBuf),
    #[error("{} is not empty: it holds {found}", .path.display())]
    NotEmpty { path: PathBuf, found: String },
    #[error("{} and {} are not in the same file system: segments cannot be linked", .from.display(), .to.display())]
    OtherFileSystem { from: PathBuf, to: PathBuf },
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error("partition.metadata of {0} is malformed")]
    PartitionMetadata(String),
    #[error("cannot access {}", .path.display())]
    Io {
        path: PathBuf,
        #[source]
        error: io::Error,
    },
}

impl TransferError {
    fn io(path: &Path) -> impl FnOnce(io::Error) -> Self + '_ {
        move |error| TransferError::Io {
            path: path.to_owned(),
            error,
        }
    }
}

/// Locks a log directory without modifying it.
#[derive(Debug)]
pub struct SourceLock<F> {
    _lock: Option<F>,
}

/// Locks a directory that must not be modified. Takes no lock if the lock file is missing or the file system is
/// read-only.
///
/// # Errors
/// Returns [`TransferError::InUse`] if a Millstream or Apache Kafka node is using the directory.
pub fn lock_source<D: Disk>(disk: &D, directory: &Path) -> Result<SourceLock<D::File>, TransferError> {
    let path = directory.join(LOCK_FILE);
    let file = match disk.open(&path, OpenMode::ReadWrite) {
        Ok(file) => file,
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::ReadOnlyFilesystem
            ) =>
        {
            return Ok(SourceLock { _lock: None });
        }
        Err(error) => return Err(TransferError::io(&path)(error)),
    };
    file.lock().map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => TransferError::InUse(directory.to_owned()),
        _ => TransferError::io(&path)(error),
    })?;
    Ok(SourceLock { _lock: Some(file) })
}

#[cfg(test)]
mod tests;
