//! A snapshot of a node's partitions and checkpoints. The metadata log is on another volume, which is not restored.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};

use storage::disk::{OpenMode, read_small_file};
use storage::{Disk, File, SimDisk};

use crate::scenario::LOG_DIRECTORY;

/// The metadata log, and the file that names its founding.
const METADATA_VOLUME: [&str; 2] = ["__cluster_metadata", ".millstream_quorum"];

/// Each directory, before its contents, and each file with its bytes.
pub(crate) struct Snapshot(Vec<(PathBuf, Option<Vec<u8>>)>);

impl Snapshot {
    pub(crate) fn take(disk: &SimDisk) -> io::Result<Self> {
        let (mut entries, mut directories) = (Vec::new(), vec![PathBuf::from(LOG_DIRECTORY)]);
        while let Some(directory) = directories.pop() {
            for entry in disk.list(&directory)? {
                let path = directory.join(&entry.name);
                if METADATA_VOLUME.iter().any(|name| entry.name.starts_with(name)) {
                    continue;
                }
                if !entry.is_directory {
                    entries.push((path.clone(), Some(read_small_file(disk, &path, usize::MAX)?)));
                } else {
                    entries.push((path.clone(), None));
                    directories.push(path);
                }
            }
        }
        Ok(Snapshot(entries))
    }

    pub(crate) fn restore(&self, disk: &SimDisk) -> io::Result<()> {
        for (path, bytes) in Snapshot::take(disk)?.0.iter().rev() {
            match bytes {
                Some(_) => disk.remove_file(path)?,
                None => disk.remove_directory(path)?,
            }
        }
        for (path, bytes) in &self.0 {
            let Some(bytes) = bytes else {
                disk.create_directory(path)?;
                continue;
            };
            let file = disk.open(path, OpenMode::Replace)?;
            file.write_all_at(&[IoSlice::new(bytes)], 0)?;
            file.sync()?;
        }
        let mut directories = self.0.iter().filter(|(_, bytes)| bytes.is_none());
        disk.sync_directory(Path::new(LOG_DIRECTORY))?;
        directories.try_for_each(|(path, _)| disk.sync_directory(path))
    }
}
