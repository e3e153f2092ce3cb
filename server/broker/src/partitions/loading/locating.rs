//! Finds the log directory that holds a partition's log, or the one in which to create it.

use std::path::Path;

use model::{DirectoryId, TopicId, TopicPartition};
use storage::LogDirectory;
use storage::relocation::{MoveMarkerState, read_note, settle};
use tracing::warn;

use super::{Directory, LogDirectoriesError, LogDisk, Placement, State, Stray, shown, unique};

impl State {
    /// Returns the directory of a log that has been opened.
    pub(super) fn home(&mut self, topic_partition: &TopicPartition) -> Option<&mut LogDirectory<LogDisk>> {
        let at = *self.locations.get(topic_partition)?;
        Some(&mut self.directories[at].log_directory)
    }

    /// Returns the log directories that contain this partition with this topic id.
    pub(super) fn holders(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<Vec<usize>, LogDirectoriesError> {
        let mut holders = Vec::new();
        for (at, directory) in self.directories.iter().enumerate().filter(|(_, it)| it.is_readable()) {
            if directory.log_directory.topic_id_of(topic_partition)? == Some(topic_id) {
                holders.push(at);
            }
        }
        Ok(holders)
    }

    /// Returns the log directory that holds the log of this partition and topic id. `assigned` is the controller's
    /// assignment. If there are several copies, those left by interrupted moves are renamed and not used.
    pub(super) fn holder(
        &mut self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        assigned: Option<DirectoryId>,
    ) -> Result<Option<usize>, LogDirectoriesError> {
        if let [only] = self.holders(topic_partition, topic_id)?[..] {
            let directory = &self.directories[only].log_directory;
            if read_note(directory.disk(), &directory.partition_path(topic_partition))? == MoveMarkerState::Nothing {
                return Ok(Some(only));
            }
        }
        let mut readable: Vec<Option<&mut LogDirectory<LogDisk>>> = Vec::with_capacity(self.directories.len());
        for directory in &mut self.directories {
            let is_readable = directory.is_readable();
            readable.push(is_readable.then_some(&mut directory.log_directory));
        }
        Ok(settle(&mut readable, topic_partition, topic_id, assigned, || {
            unique().ok()
        })?)
    }

    /// Returns the disk of the log directory that contains `path`.
    pub(super) fn disk_of(&self, path: &Path) -> Option<LogDisk> {
        let mut directories = self.directories.iter().map(|it| it.log_directory.disk());
        directories.find(|disk| path.starts_with(disk.directory())).cloned()
    }

    pub(super) fn all_are_online(&self) -> bool {
        self.missing.is_empty() && self.directories.iter().all(Directory::is_readable)
    }

    /// Returns the stray directories that hold a log of this partition and topic id.
    fn strays_of(&self, partition: &TopicPartition, topic_id: TopicId) -> Result<Vec<usize>, LogDirectoriesError> {
        let mut found = Vec::new();
        for (index, stray) in self.strays.iter().enumerate() {
            let directory = &self.directories[stray.directory];
            if stray.partition.partition == partition.partition
                && partition.topic.as_str().starts_with(stray.partition.topic.as_str())
                && directory.is_writable()
                && directory.log_directory.topic_id_at(&stray.path)? == Some(topic_id)
            {
                found.push(index);
            }
        }
        Ok(found)
    }

    pub(super) fn warn_of_strays(
        &self,
        partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<(), LogDirectoriesError> {
        for stray in self.strays_of(partition, topic_id)? {
            let folder = self.strays[stray].path.display();
            warn!(%partition, %folder, "this partition also has a stray log, which is not served");
        }
        Ok(())
    }

    /// Restores a log from the stray directories. The node previously ran with outdated metadata or that of another
    /// cluster, and now knows the topic again. Creating an empty log instead would reuse the offsets of existing
    /// records.
    fn take_back(
        &mut self,
        partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<Option<usize>, LogDirectoriesError> {
        // The log may be in a directory that is currently offline.
        if !self.all_are_online() {
            return Ok(None);
        }
        let index = match self.strays_of(partition, topic_id)?[..] {
            [] => return Ok(None),
            [only] => only,
            ref several => {
                let folders = several.iter().map(|index| shown(&self.strays[*index].path));
                return Err(LogDirectoriesError::SetAside(folders.collect::<Vec<_>>().join(", ")));
            }
        };
        let aside = &self.strays[index];
        // A crash can leave a partition directory without a topic id.
        if self.directories[aside.directory].log_directory.has_folder(partition)? {
            return Ok(None);
        }
        let Stray { directory, path, .. } = self.strays.swap_remove(index);
        let log_directory = &self.directories[directory].log_directory;
        log_directory.take_stray_back(&path, partition)?;
        warn!(folder = %path.display(), %partition, "the partition is in the metadata again: stray log restored");
        Ok(Some(directory))
    }

    /// Returns the directory that holds the partition, or else the one in which to create it. A partition directory of
    /// a deleted topic with the same name is marked as stray.
    pub(super) fn find(
        &mut self,
        partition: &TopicPartition,
        topic_id: TopicId,
        placement: Placement,
    ) -> Result<usize, LogDirectoriesError> {
        let assigned = match placement {
            Placement::At(id) => Some(id),
            Placement::Anywhere | Placement::WhereItWas => None,
        };
        for at in 0..self.directories.len() {
            if !self.directories[at].is_readable() {
                continue;
            }
            let directory = &mut self.directories[at].log_directory;
            match directory.topic_id_near(partition, topic_id)? {
                Some(found) if found == topic_id => {
                    self.warn_of_strays(partition, topic_id)?;
                    let holder = self.holder(partition, topic_id, assigned)?;
                    return holder.ok_or(LogDirectoriesError::Offline);
                }
                Some(_) => {
                    let path = directory.set_stray_aside(partition, unique()?)?;
                    warn!(folder = %path.display(), "the directory belongs to another topic with the same name: marked as stray");
                }
                None => {}
            }
        }
        if self.moves.has_left(partition, topic_id) {
            return Err(LogDirectoriesError::MovedAway);
        }
        if let Some(at) = self.take_back(partition, topic_id)? {
            return Ok(at);
        }
        match placement {
            Placement::Anywhere => {
                let preferred = self.moves.take_preference(partition);
                if let Some(at) = preferred.filter(|at| self.directories[*at].is_writable()) {
                    return Ok(at);
                }
                // Reuse a directory whose creation was interrupted by a crash.
                for (at, directory) in self.directories.iter().enumerate().filter(|(_, it)| it.is_writable()) {
                    if self.directories.len() > 1 && directory.log_directory.has_folder(partition)? {
                        return Ok(at);
                    }
                }
            }
            Placement::WhereItWas if self.all_are_online() => {}
            Placement::WhereItWas => return Err(LogDirectoriesError::Offline),
            Placement::At(id) => {
                let at = self.directories.iter().position(|it| it.id() == Some(id));
                return at
                    .filter(|at| self.directories[*at].is_writable())
                    .ok_or(LogDirectoriesError::Offline);
            }
        }
        let writable = self.directories.iter().enumerate().filter(|(_, it)| it.is_writable());
        let emptiest = writable.min_by_key(|(_, it)| (it.log_directory.disk().figures().is_full, it.partitions));
        emptiest.map(|(at, _)| at).ok_or(LogDirectoriesError::None)
    }
}
