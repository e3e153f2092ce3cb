//! The `-stray` directories: logs that the metadata does not assign to this broker.
//!
//! One is deleted only if the metadata log records the deletion of its topic. Any other may hold the last copy of its
//! records.

use std::path::Path;

use metadata::Image;
use model::causes::describe;
use model::{Monotonic, TopicPartition};
use storage::Disk;
use storage::log_directory::{Folder, FolderKind, read_topic_id};
use tracing::{info, warn};

use super::{LogDirectories, LogDirectoriesError, PendingDeletion, unique};

impl LogDirectories {
    /// Deletes the stray directories of deleted topics, after the usual delay. Returns the partitions of the others.
    /// Blocks on the disk.
    pub(crate) fn sweep_strays(&self, image: &Image, now: Monotonic) -> Vec<TopicPartition> {
        let disks: Vec<_> = {
            let state = self.lock();
            let writable = state.directories.iter().enumerate().filter(|(_, it)| it.is_writable());
            writable.map(|(at, it)| (at, it.log_directory.disk().clone())).collect()
        };
        let mut kept = Vec::new();
        for (at, disk) in disks {
            // The disk reports its own errors.
            let entries = disk.list(disk.directory()).unwrap_or_default();
            let folders = entries.iter().filter(|it| it.is_directory);
            let folders = folders.filter_map(|it| Folder::parse(&it.name));
            for folder in folders.filter(|it| it.kind == FolderKind::Stray) {
                let path = disk.directory().join(&folder.name);
                let topic_id = read_topic_id(&disk, &path).ok().flatten();
                if !topic_id.is_some_and(|id| image.topics.is_recorded_as_deleted(id)) {
                    kept.push(folder.partition);
                } else if let Err(error) = self.delete_stray(at, &path, now) {
                    warn!(folder = %path.display(), error = describe(&error), "cannot delete the stray directory");
                    kept.push(folder.partition);
                }
            }
        }
        kept
    }

    fn delete_stray(&self, directory: usize, stray: &Path, now: Monotonic) -> Result<(), LogDirectoriesError> {
        let mut state = self.lock();
        let path = state.directories[directory]
            .log_directory
            .delete_stray(stray, unique()?)?;
        info!(folder = %stray.display(), "deleting the stray directory of a deleted topic");
        state.strays.retain(|it| it.path != stray);
        let deletion = PendingDeletion::Folder { directory, path };
        state.pending_deletions.push((self.due(now), deletion));
        Ok(())
    }
}
