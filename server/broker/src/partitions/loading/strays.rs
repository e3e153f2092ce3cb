//! The `-stray` directories: logs that the metadata does not assign to this broker.
//!
//! One is deleted only if the metadata log records the deletion of its topic, or if other brokers have all its committed records.
//! Any other may hold the last copy of its records.

use std::path::Path;

use metadata::Image;
use metadata::image::PartitionImage;
use model::causes::describe;
use model::{LeaderEpoch, Monotonic, TopicPartition};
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
                } else if let Err(error) = self.delete_stray(at, &path, "its topic was deleted", now) {
                    warn!(folder = %path.display(), error = describe(&error), "cannot delete the stray directory");
                    kept.push(folder.partition);
                }
            }
        }
        kept
    }

    pub(super) fn delete_stray(
        &self,
        directory: usize,
        stray: &Path,
        reason: &str,
        now: Monotonic,
    ) -> Result<(), LogDirectoriesError> {
        let mut state = self.lock();
        let path = state.directories[directory]
            .log_directory
            .delete_stray(stray, unique()?)?;
        info!(folder = %stray.display(), reason, "deleting a stray directory");
        state.strays.retain(|it| it.path != stray);
        let deletion = PendingDeletion::Folder { directory, path };
        state.pending_deletions.push((self.due(now), deletion));
        Ok(())
    }
}

/// Whether the replicas of `partition` have every committed record of a log that is no longer one of them. That log was last in sync in
/// `in_sync_epoch`.
///
/// An unclean election since then may have lost records that only this log has. So may metadata that is older than the log.
pub(super) fn is_replaced(partition: &PartitionImage, in_sync_epoch: Option<LeaderEpoch>) -> bool {
    let mut established = partition
        .replicas
        .iter()
        .filter(|id| !partition.adding_replicas.contains(id));
    partition.leader.is_some()
        && established.all(|id| partition.in_sync_replicas.contains(id))
        && partition.last_unclean_election.0 <= in_sync_epoch
        && in_sync_epoch <= Some(partition.leader_epoch)
}
