//! The checkpoint files of the log directories: recovery points, high watermarks, log start and cleaner offsets,
//! and in-sync epochs.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use model::{LeaderEpoch, Offset, TopicPartition};

use super::{LogDirectories, LogDirectoriesError, Partition};

impl LogDirectories {
    /// Checkpoints the recovery point, log start offset and high watermark of each log.
    pub(crate) fn write_checkpoints(&self, partitions: &[Arc<Partition>]) -> Result<(), LogDirectoriesError> {
        let mut recorded = Vec::with_capacity(partitions.len());
        let mut state = self.lock();
        for partition in partitions.iter().filter(|it| !it.is_deleted()) {
            let topic_partition = partition.topic_partition();
            let at = state.locations.get(&topic_partition).copied();
            let Some(at) = at.filter(|at| state.directories[*at].is_writable()) else {
                continue;
            };
            let (recovery_point, ends) = (partition.reader().synced_offset(), partition.ends());
            let directory = &mut state.directories[at].log_directory;
            directory.set_recovery_point(&topic_partition, recovery_point);
            directory.set_log_start(&topic_partition, ends.log_start_offset);
            directory.set_high_watermark(&topic_partition, ends.high_watermark);
            recorded.push((at, partition, recovery_point));
        }
        // A failure in one directory must not affect the others.
        let mut outcome = Ok(());
        let mut failed = Vec::new();
        for (at, directory) in state.directories.iter().enumerate() {
            if let Err(error) = directory.write_checkpoints() {
                failed.push(at);
                outcome = Err(error);
            }
        }
        drop(state);
        for (at, partition, point) in recorded {
            if !failed.contains(&at) {
                partition.with_replica(|replica| replica.log_mut().recovery_point_recorded(point));
            }
        }
        outcome
    }

    /// Checkpoints a new log start offset immediately, so that deleted records do not reappear after a crash.
    pub(crate) fn write_log_start(&self, partition: &Partition, start: Offset) -> Result<(), LogDirectoriesError> {
        let topic_partition = partition.topic_partition();
        if let Some(directory) = self.lock().home(&topic_partition) {
            directory.set_log_start(&topic_partition, start);
            directory.write_log_starts()?;
        }
        Ok(())
    }

    /// Returns the last checkpointed offset up to which a compacted log is clean.
    pub(crate) fn cleaned_to(&self, topic_partition: &TopicPartition) -> Option<Offset> {
        self.lock().home(topic_partition)?.cleaned_to(topic_partition)
    }

    pub(crate) fn write_cleaned_to(
        &self,
        topic_partition: &TopicPartition,
        offset: Offset,
    ) -> Result<(), LogDirectoriesError> {
        if let Some(directory) = self.lock().home(topic_partition) {
            directory.set_cleaned_to(topic_partition, offset);
            directory.write_cleaned_to()?;
        }
        Ok(())
    }

    /// Writes only the checkpoint of this partition's directory, so that a failure of another does not stop its cleaning.
    pub(crate) fn write_high_watermark(&self, partition: &Partition) -> Result<(), LogDirectoriesError> {
        let (mut state, topic_partition) = (self.lock(), partition.topic_partition());
        if let Some(directory) = state.home(&topic_partition).filter(|_| !partition.is_deleted()) {
            directory.set_high_watermark(&topic_partition, partition.ends().high_watermark);
            directory.write_high_watermarks()?;
        }
        Ok(())
    }

    /// Returns the checkpointed high watermark of an open log.
    pub(crate) fn high_watermark_of(&self, topic_partition: &TopicPartition) -> Offset {
        let mut state = self.lock();
        let directory = state.home(topic_partition);
        directory.map_or(Offset::ZERO, |it| it.high_watermark_of(topic_partition))
    }

    pub(crate) fn in_sync_epoch_of(&self, topic_partition: &TopicPartition) -> Option<LeaderEpoch> {
        self.lock().home(topic_partition)?.in_sync_epoch_of(topic_partition)
    }

    /// Checkpoints the leader epochs in which open logs are in sync, before their replicas act on them. A replica goes on
    /// if that fails, because the partition may have no other. Each call tries again, and returns the failures.
    pub(crate) fn write_in_sync_epochs(&self, epochs: &[(TopicPartition, LeaderEpoch)]) -> Vec<(PathBuf, io::Error)> {
        let state = &mut *self.lock();
        let directories = state.directories.iter_mut().enumerate();
        let mut failures = Vec::new();
        for (at, directory) in directories.filter(|(_, it)| it.is_writable()) {
            let here = epochs.iter().filter(|(name, _)| state.locations.get(name) == Some(&at));
            let directory = &mut directory.log_directory;
            if let Err(error) = directory.write_in_sync_epochs(here.map(|(name, epoch)| (name, *epoch))) {
                failures.push((directory.path().to_owned(), error));
            }
        }
        failures
    }

    /// Checkpoints the high watermarks that have moved.
    pub(crate) fn write_high_watermarks(&self, partitions: &[Arc<Partition>]) -> io::Result<()> {
        let mut state = self.lock();
        let mut changed = BTreeSet::new();
        for partition in partitions.iter().filter(|it| it.is_writable()) {
            let (topic_partition, high_watermark) = (partition.topic_partition(), partition.ends().high_watermark);
            let Some(at) = state.locations.get(&topic_partition).copied() else {
                continue;
            };
            let directory = &mut state.directories[at].log_directory;
            if directory.high_watermark_of(&topic_partition) != high_watermark {
                directory.set_high_watermark(&topic_partition, high_watermark);
                changed.insert(at);
            }
        }
        let written = changed
            .iter()
            .map(|at| state.directories[*at].log_directory.write_high_watermarks());
        written.reduce(Result::and).unwrap_or(Ok(()))
    }

    /// Returns the function that lowers a log's checkpoints before a truncation. From its first call until it is dropped,
    /// no checkpoint is written, because one would record the offsets from before the truncation again.
    pub(crate) fn checkpoint_lowering(&self, partition: &Partition) -> impl FnMut(Offset) -> io::Result<()> {
        let mut locked = None;
        move |end| {
            let (state, topic_partition) = (locked.get_or_insert_with(|| self.lock()), partition.topic_partition());
            let directory = state.home(&topic_partition).ok_or(io::ErrorKind::NotFound)?;
            directory.lower_checkpoints(&topic_partition, end)
        }
    }
}
