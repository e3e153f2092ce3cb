//! Reads, replaces and deletes the files of an archive. The version of a file is derived from its content.
//!
//! ```text
//! write a draft ──► lock .millstream-locks/NN ──► compare the version ──► rename the draft ──► unlock ──► sync the directory
//! ```
//! The lock is `flock`, which NFS passes to its server and which ends with its process. The lock files are never removed. The
//! directories are opened after the lock is taken, because that makes an NFS client check its cache.

use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use archive::{Condition, Object, Version};
use bytes::Bytes;
use model::checksum::{crc32, crc32c};
use rustix::fs::{AtFlags, OFlags, renameat, unlinkat};

use super::{ARCHIVE_MODE, Directory, Draft, create, descend, if_there, open_at, open_folder, read, split};
use crate::{Creation, Error, ObjectName};

const LOCKS: &str = ".millstream-locks";
const LOCK_FILES: u32 = 256;
/// A process that is frozen keeps its lock.
const LOCK_ATTEMPTS_MAX: u32 = 2_000;
const LOCK_PAUSE: Duration = Duration::from_millis(5);
/// It differs from the prefixes of `create`, which removes the drafts of its rivals.
const DRAFT_PREFIX: &str = "next-";

impl Directory {
    pub(crate) async fn get(&self, name: &ObjectName) -> Result<Option<Object>, Error> {
        let root = self.root.clone();
        let name = name.clone();
        let reading =
            move || get(&root, &name).map_err(|error| Error::of_file("read", &root.join(name.as_str()), &error));
        self.on_thread(reading).await
    }

    pub(crate) async fn put(
        &self,
        name: &ObjectName,
        content: Bytes,
        condition: Condition,
    ) -> Result<Option<Version>, Error> {
        let root = self.root.clone();
        let name = name.clone();
        let writing = move || {
            let is_written = match condition {
                Condition::Absent => create(&root, &name, &content, ARCHIVE_MODE)? == Creation::Created,
                Condition::Is(expected) => {
                    let draft = Draft::write(&root, &name, DRAFT_PREFIX, &content, ARCHIVE_MODE)?;
                    let replaced = replace(&root, &name, &draft, &expected);
                    replaced.map_err(|error| Error::of_file("replace", &root.join(name.as_str()), &error))?
                }
            };
            Ok(is_written.then(|| version_of(&content)))
        };
        self.on_thread(writing).await
    }

    pub(crate) async fn delete(&self, name: &ObjectName) -> Result<(), Error> {
        let root = self.root.clone();
        let name = name.clone();
        let deleting = move || match if_there(&root, delete(&root, &name)) {
            Ok(_) => Ok(()),
            Err(error) => Err(Error::of_file("delete", &root.join(name.as_str()), &error)),
        };
        self.on_thread(deleting).await
    }
}

fn get(root: &Path, name: &ObjectName) -> io::Result<Option<Object>> {
    let content = if_there(root, read(root, name))?;
    Ok(content.map(|content| Object {
        version: version_of(&content),
        content,
    }))
}

/// Returns whether the file had the expected version.
fn replace(root: &Path, name: &ObjectName, draft: &Draft, expected: &Version) -> io::Result<bool> {
    let lock = lock(root, name)?;
    if get(root, name)?.is_none_or(|current| current.version != *expected) {
        return Ok(false);
    }

    let (folders, file_name) = split(name);
    let directory = open_folder(root, folders, false)?;
    renameat(&draft.folder, &draft.name, &directory, file_name)?;
    drop(lock);

    directory.sync_all()?;
    Ok(true)
}

fn delete(root: &Path, name: &ObjectName) -> io::Result<()> {
    let (folders, file_name) = split(name);
    let lock = lock(root, name)?;
    let directories = descend(root, folders, false)?;
    let directory = directories.last().expect("it has at least the root");
    unlinkat(directory, file_name, AtFlags::empty())?;
    drop(lock);
    directory.sync_all()?;

    // Only an empty folder can be removed. A writer that loses its folder makes it again.
    for (parent, folder) in directories.iter().rev().skip(1).zip(folders.rsplit('/')) {
        if unlinkat(parent, folder, AtFlags::REMOVEDIR).is_err() {
            break;
        }
    }
    Ok(())
}

/// The lock is held until the file is dropped.
fn lock(root: &Path, name: &ObjectName) -> io::Result<File> {
    let file_name = format!("{:02x}", crc32c(name.as_str().as_bytes()) % LOCK_FILES);
    let file = open_at(
        &open_folder(root, LOCKS, true)?,
        &file_name,
        OFlags::RDWR | OFlags::CREATE | OFlags::NONBLOCK,
    )?;

    for _ in 0..LOCK_ATTEMPTS_MAX {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_PAUSE),
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
    Err(io::Error::new(
        ErrorKind::TimedOut,
        format!("another process holds the lock {LOCKS}/{file_name}"),
    ))
}

fn version_of(content: &[u8]) -> Version {
    Version(format!(
        "{}-{:08x}{:08x}",
        content.len(),
        crc32c(content),
        crc32(content)
    ))
}
