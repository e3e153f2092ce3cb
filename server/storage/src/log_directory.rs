//! One of a node's `log.dirs`: its identity, clean shutdown marker and partition directories.
//!
//! ```text
//! meta.properties                     cluster, node and directory id
//! .kafka_cleanshutdown                exists only after a clean shutdown; removed at startup
//! .millstream_time                    the node's last known time
//! recovery-point-offset-checkpoint    and the other checkpoints
//! first-0/                            one directory per partition; its partition.metadata has the topic id
//! first-0.0123…-delete/               deleted, pending removal
//! first-0.0123…-stray/                not in the metadata; kept for the operator
//! first-0.0123…-future/               being moved here from another log directory of the node
//! ```

mod checked_offsets;
mod clean_shutdown;
mod folder;
mod known_time;
mod meta_properties;

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::slice;

use model::{LeaderEpoch, Offset, TopicId, TopicPartition, Uuid};
use tracing::{error, warn};

use crate::checkpoint::{
    CLEANER_CHECKPOINT, CheckpointError, HIGH_WATERMARK_CHECKPOINT, IN_SYNC_EPOCH_CHECKPOINT, LOG_START_CHECKPOINT,
    Offsets, RECOVERY_POINT_CHECKPOINT, read_checkpoint, write_checkpoint,
};
use crate::disk::{Disk, File, OpenMode, is_full, read_file_if_there, replace_file};
use crate::file_names::Kind;
use crate::recovery::Start;

pub use clean_shutdown::CLEAN_SHUTDOWN_FILE;
pub use folder::{Folder, FolderKind};
pub use known_time::{KNOWN_TIME_FILE, KnownTime};
pub use meta_properties::{META_PROPERTIES, MetaProperties, MetaPropertiesError};

pub(crate) const PARTITION_METADATA: &str = "partition.metadata";
pub(crate) const LOCK_FILE: &str = ".lock";
pub(crate) const SMALL_FILE_BYTES_MAX: usize = 64 << 10;

/// An error using a log directory.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    #[error(transparent)]
    MetaProperties(#[from] MetaPropertiesError),
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error("directory {folder} has topic id {found}, expected {expected}")]
    TopicId {
        folder: String,
        found: TopicId,
        expected: TopicId,
    },
    #[error("partition.metadata of {0} is corrupt: rewrite it with the topic's id")]
    PartitionMetadata(String),
    #[error("{} is in use by another process", .0.display())]
    Locked(PathBuf),
    #[error("cannot access the log directory")]
    Io(#[from] io::Error),
}

/// An open log directory.
pub struct LogDirectory<D: Disk> {
    disk: D,
    /// Held for as long as the directory is open.
    _lock: D::File,
    path: PathBuf,
    properties: MetaProperties,
    /// The broker epoch at the last shutdown, or -1 if unknown. `None` if the shutdown was unclean.
    previous_broker_epoch: Option<i64>,
    recovery_points: Offsets,
    log_starts: Offsets,
    high_watermarks: Offsets,
    cleaned_to: Offsets,
    /// Leader epochs in the format of the offset checkpoints.
    in_sync_epochs: Offsets,
    has_unwritten_epochs: bool,
}

/// Writes the identity of a directory, as `storage format` does.
///
/// # Errors
/// Fails if the directory is already formatted, or on an I/O error.
pub fn format<D: Disk>(disk: &D, path: &Path, properties: &MetaProperties) -> Result<(), DirectoryError> {
    disk.create_directory(path)?;
    match MetaProperties::read(disk, path) {
        Err(MetaPropertiesError::Missing(_)) => {}
        Ok(_) => return Err(MetaPropertiesError::AlreadyFormatted(path.to_owned()).into()),
        Err(error) => return Err(error.into()),
    }
    properties.write(disk, path)?;
    for above in path.ancestors().skip(1) {
        let is_here = above.as_os_str().is_empty();
        match disk.sync_directory(if is_here { Path::new(".") } else { above }) {
            Ok(()) => {}
            // This ancestor belongs to another user, so it already existed.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => break,
            // So did one on a read-only volume, such as the root of macOS.
            Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => break,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Whether the file system of a formatted directory ignores the case of names, as that of macOS does by default.
pub fn ignores_case<D: Disk>(disk: &D, path: &Path) -> bool {
    let upper_case = path.join(META_PROPERTIES.to_ascii_uppercase());
    disk.open(&upper_case, OpenMode::Read).is_ok()
}

impl<D: Disk> LogDirectory<D> {
    /// Opens a formatted directory and removes the clean shutdown marker, which the next clean shutdown writes again. A
    /// directory without an id gets `new_directory_id`.
    ///
    /// # Errors
    /// Fails if the directory is not formatted or its files cannot be read.
    pub fn open(disk: D, path: &Path, new_directory_id: Uuid) -> Result<Self, DirectoryError> {
        let mut properties = MetaProperties::read(&disk, path)?;
        if properties.directory_id.is_none() || properties.version == 0 {
            properties.directory_id.get_or_insert(new_directory_id);
            properties.version = 1;
            properties.write(&disk, path)?;
        }
        let lock = disk.open(&path.join(LOCK_FILE), OpenMode::Create)?;
        lock.lock().map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => DirectoryError::Locked(path.to_owned()),
            _ => error.into(),
        })?;
        let previous_broker_epoch = clean_shutdown::take(&disk, path)?;
        // Every checkpoint can be rebuilt: the valid range by reading the logs, the log start offsets from the leader
        // epochs, and the cleaner offsets by cleaning again.
        let recovery_points = read_checkpoint_or_empty(&disk, path, RECOVERY_POINT_CHECKPOINT)?;
        let log_starts = checked_offsets::log_starts(&disk, path)?;
        let high_watermarks = read_checkpoint_or_empty(&disk, path, HIGH_WATERMARK_CHECKPOINT)?;
        let cleaned_to = checked_offsets::cleaned_to(&disk, path)?;
        let in_sync_epochs = read_checkpoint_or_empty(&disk, path, IN_SYNC_EPOCH_CHECKPOINT)?;
        let path = path.to_owned();
        Ok(LogDirectory {
            disk,
            _lock: lock,
            path,
            properties,
            previous_broker_epoch,
            recovery_points,
            log_starts,
            high_watermarks,
            cleaned_to,
            in_sync_epochs,
            has_unwritten_epochs: false,
        })
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    #[must_use]
    pub fn disk(&self) -> &D {
        &self.disk
    }

    #[must_use]
    pub fn properties(&self) -> &MetaProperties {
        &self.properties
    }

    /// Whether the last shutdown was clean.
    #[must_use]
    pub fn was_clean(&self) -> bool {
        self.previous_broker_epoch.is_some()
    }

    /// The broker epoch of the last clean stop: PreviousBrokerEpoch of the registration.
    #[must_use]
    pub fn previous_broker_epoch(&self) -> Option<i64> {
        self.previous_broker_epoch.filter(|epoch| *epoch >= 0)
    }

    /// Writes the clean shutdown marker. Call this last, after closing all logs and writing the checkpoints.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn mark_clean(&self, broker_epoch: Option<i64>) -> io::Result<()> {
        clean_shutdown::put(&self.disk, &self.path, broker_epoch)
    }

    /// Returns the node's last known time, or `None` if the file is missing or invalid.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn known_time(&self) -> io::Result<Option<KnownTime>> {
        known_time::read(&self.disk, &self.path)
    }

    /// # Errors
    /// Returns any I/O error. The previous time then remains.
    pub fn write_known_time(&self, known: KnownTime) -> io::Result<()> {
        known_time::write(&self.disk, &self.path, known)
    }

    /// Returns the checkpointed state needed to open the log of `partition`.
    ///
    /// A lower high watermark overrides the recovery point, so a corrupt digit cannot cause a false report of lost
    /// records. A higher one does not, because replicas may hold records in memory that are not on disk.
    #[must_use]
    pub fn start_of(&self, partition: &TopicPartition) -> Start {
        let recovery_point = self.recovery_points.get(partition).copied();
        let high_watermark = self.high_watermarks.get(partition).copied();
        let synced = recovery_point.map(|point| high_watermark.map_or(point, |watermark| point.min(watermark)));
        Start {
            clean: self.was_clean(),
            recovery_point: synced.unwrap_or_default(),
            log_start_offset: self.log_starts.get(partition).copied().unwrap_or_default(),
            had_segment_list: self.in_sync_epochs.contains_key(partition),
        }
    }

    /// The high watermark that was recorded last; 0 if there is none.
    #[must_use]
    pub fn high_watermark_of(&self, partition: &TopicPartition) -> Offset {
        self.high_watermarks.get(partition).copied().unwrap_or_default()
    }

    /// Returns the last recorded offset up to which the log was cleaned.
    #[must_use]
    pub fn cleaned_to(&self, partition: &TopicPartition) -> Option<Offset> {
        self.cleaned_to.get(partition).copied()
    }

    pub fn set_cleaned_to(&mut self, partition: &TopicPartition, offset: Offset) {
        self.cleaned_to.insert(partition.clone(), offset);
    }

    /// # Errors
    /// Returns any I/O error.
    pub fn write_cleaned_to(&self) -> io::Result<()> {
        write_checkpoint(&self.disk, &self.path, CLEANER_CHECKPOINT, &self.cleaned_to)
    }

    /// The last leader epoch that [`LogDirectory::write_in_sync_epochs`] has recorded for the partition.
    #[must_use]
    pub fn in_sync_epoch_of(&self, partition: &TopicPartition) -> Option<LeaderEpoch> {
        LeaderEpoch::from_wire(self.in_sync_epochs.get(partition)?.get().try_into().ok()?)
    }

    /// Durably records the leader epochs in which replicas are in sync, if any is new.
    ///
    /// # Errors
    /// Returns any I/O error. The next call then tries again, also without epochs.
    pub fn write_in_sync_epochs<'a>(
        &mut self,
        epochs: impl IntoIterator<Item = (&'a TopicPartition, LeaderEpoch)>,
    ) -> io::Result<()> {
        for (partition, epoch) in epochs {
            let epoch = Offset::new(epoch.get().into());
            self.has_unwritten_epochs |= self.in_sync_epochs.insert(partition.clone(), epoch) != Some(epoch);
        }
        if self.has_unwritten_epochs {
            write_checkpoint(&self.disk, &self.path, IN_SYNC_EPOCH_CHECKPOINT, &self.in_sync_epochs)?;
            self.has_unwritten_epochs = false;
        }
        Ok(())
    }

    pub fn set_recovery_point(&mut self, partition: &TopicPartition, offset: Offset) {
        self.recovery_points.insert(partition.clone(), offset);
    }

    /// Only logs whose start is above their first segment's need this.
    pub fn set_log_start(&mut self, partition: &TopicPartition, offset: Offset) {
        self.log_starts.insert(partition.clone(), offset);
    }

    pub fn set_high_watermark(&mut self, partition: &TopicPartition, offset: Offset) {
        self.high_watermarks.insert(partition.clone(), offset);
    }

    /// Durably lowers each checkpoint of a partition that is above `end`, before its log is truncated there.
    ///
    /// # Errors
    /// Returns any I/O error. The log must then not be truncated.
    pub fn lower_checkpoints(&mut self, partition: &TopicPartition, end: Offset) -> io::Result<()> {
        self.lower(
            partition,
            end,
            |it| &mut it.recovery_points,
            Self::write_recovery_points,
        )?;
        self.lower(
            partition,
            end,
            |it| &mut it.high_watermarks,
            Self::write_high_watermarks,
        )?;
        self.lower(partition, end, |it| &mut it.log_starts, Self::write_log_starts)?;
        self.lower(partition, end, |it| &mut it.cleaned_to, Self::write_cleaned_to)
    }

    fn lower(
        &mut self,
        partition: &TopicPartition,
        end: Offset,
        offsets: fn(&mut Self) -> &mut Offsets,
        write: fn(&Self) -> io::Result<()>,
    ) -> io::Result<()> {
        let Some(recorded) = offsets(self).get(partition).copied().filter(|recorded| *recorded > end) else {
            return Ok(());
        };
        offsets(self).insert(partition.clone(), end);
        // After a failure the file may still have the old value, so the next attempt must write again.
        write(self).inspect_err(|_| {
            offsets(self).insert(partition.clone(), recorded);
        })
    }

    /// Removes partitions that are being deleted from the checkpoints, so stale entries do not apply to later logs of
    /// the same name. On a full disk, the checkpoints are written once space is available.
    ///
    /// # Errors
    /// Returns any I/O error except a full disk.
    pub fn forget(&mut self, partitions: &[TopicPartition]) -> io::Result<()> {
        for (name, offsets) in [
            (RECOVERY_POINT_CHECKPOINT, &mut self.recovery_points),
            (LOG_START_CHECKPOINT, &mut self.log_starts),
            (HIGH_WATERMARK_CHECKPOINT, &mut self.high_watermarks),
            (CLEANER_CHECKPOINT, &mut self.cleaned_to),
            (IN_SYNC_EPOCH_CHECKPOINT, &mut self.in_sync_epochs),
        ] {
            let forgotten = partitions
                .iter()
                .filter_map(|partition| offsets.remove_entry(partition));
            let forgotten: Vec<_> = forgotten.collect();
            if forgotten.is_empty() {
                continue;
            }
            match write_checkpoint(&self.disk, &self.path, name, offsets) {
                Err(error) if is_full(&error) => {
                    warn!(name, %error, "cannot remove stale checkpoint entries for deleted logs")
                }
                Err(error) => {
                    offsets.extend(forgotten);
                    return Err(error);
                }
                Ok(()) => {}
            }
        }
        Ok(())
    }

    /// # Errors
    /// Returns any I/O error.
    pub fn write_recovery_points(&self) -> io::Result<()> {
        write_checkpoint(&self.disk, &self.path, RECOVERY_POINT_CHECKPOINT, &self.recovery_points)
    }

    /// # Errors
    /// Returns any I/O error.
    pub fn write_log_starts(&self) -> io::Result<()> {
        write_checkpoint(&self.disk, &self.path, LOG_START_CHECKPOINT, &self.log_starts)
    }

    /// # Errors
    /// Returns any I/O error.
    pub fn write_high_watermarks(&self) -> io::Result<()> {
        write_checkpoint(&self.disk, &self.path, HIGH_WATERMARK_CHECKPOINT, &self.high_watermarks)
    }

    /// Returns the directory of `partition`.
    #[must_use]
    pub fn partition_path(&self, partition: &TopicPartition) -> PathBuf {
        self.path.join(partition.to_string())
    }

    /// Creates a partition directory and writes its topic id, or checks the id if it exists. Nothing is synced here.
    /// The log's first sync does that before any record counts as durable.
    ///
    /// # Errors
    /// Fails if the directory belongs to another topic of the same name, or on an I/O error.
    pub fn create_partition(&self, partition: &TopicPartition, topic_id: TopicId) -> Result<PathBuf, DirectoryError> {
        let path = self.partition_path(partition);
        match self.topic_id_near(partition, topic_id)? {
            Some(found) if found == topic_id => return Ok(path),
            Some(found) => {
                return Err(DirectoryError::TopicId {
                    folder: partition.to_string(),
                    found,
                    expected: topic_id,
                });
            }
            None => {}
        }
        self.disk.create_directory(&path)?;
        let text = format!("version: 0\ntopic_id: {topic_id}");
        let file = self.disk.open(&path.join(PARTITION_METADATA), OpenMode::Replace)?;
        file.write_all_at(&[IoSlice::new(text.as_bytes())], 0)?;
        Ok(path)
    }

    /// Creates the `-future` directory for a log that is being moved to this log directory.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn create_future(&self, partition: &TopicPartition, topic_id: TopicId, unique: Uuid) -> io::Result<PathBuf> {
        let name = folder::set_aside_name(partition, unique, FolderKind::Future);
        let path = self.path.join(name);
        self.disk.create_directory(&path)?;
        let text = format!("version: 0\ntopic_id: {topic_id}");
        replace_file(&self.disk, &path.join(PARTITION_METADATA), text.as_bytes())?;
        self.disk.sync_directory(&self.path)?;
        Ok(path)
    }

    /// Removes a `-future` directory recursively. If the log never arrived, its checkpoint entries are removed first so
    /// that they do not apply to a later log of the same name.
    ///
    /// # Errors
    /// Fails if `path` is not a `-future` directory of this log directory, or on an I/O error.
    pub fn discard_future(&mut self, path: &Path) -> io::Result<()> {
        let folder = self.folder_at(path, FolderKind::Future)?;
        if !self.has_folder(&folder.partition)? {
            self.forget(&[folder.partition])?;
        }
        match self.disk.remove_directory(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    /// Durably renames a `-future` directory to the partition's name.
    pub(crate) fn adopt_future(&self, path: &Path, partition: &TopicPartition) -> io::Result<PathBuf> {
        self.folder_at(path, FolderKind::Future)?;
        let target = self.partition_path(partition);
        self.disk.rename(path, &target)?;
        self.disk.sync_directory(&self.path)?;
        Ok(target)
    }

    fn folder_at(&self, path: &Path, kind: FolderKind) -> io::Result<Folder> {
        let folder = path.file_name().and_then(|name| name.to_str()).and_then(Folder::parse);
        let folder = folder.filter(|folder| path.parent() == Some(&self.path) && folder.kind == kind);
        folder.ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::InvalidInput,
                "the partition directory is not of the expected kind",
            )
        })
    }

    /// Reads the topic id of a partition directory, in use or not. Returns `None` if the id is missing or malformed.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn topic_id_at(&self, path: &Path) -> io::Result<Option<TopicId>> {
        let bytes = read_file_if_there(&self.disk, &path.join(PARTITION_METADATA), SMALL_FILE_BYTES_MAX)?;
        Ok(bytes.as_deref().and_then(parse_partition_metadata))
    }

    /// Like [`LogDirectory::topic_id_of`], for a directory that should have the id `expected`.
    ///
    /// # Errors
    /// Also fails if the stored id is `expected` with a few flipped bits.
    pub fn topic_id_near(
        &self,
        partition: &TopicPartition,
        expected: TopicId,
    ) -> Result<Option<TopicId>, DirectoryError> {
        match self.topic_id_of(partition)? {
            Some(found) if found != expected && is_damaged_form(found, expected) => {
                Err(DirectoryError::PartitionMetadata(partition.to_string()))
            }
            found => Ok(found),
        }
    }

    /// Whether the partition's directory exists, with or without a topic id.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn has_folder(&self, partition: &TopicPartition) -> io::Result<bool> {
        match self.disk.list(&self.partition_path(partition)) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Reads the topic id from the directory of `partition`.
    ///
    /// # Errors
    /// See [`read_topic_id`].
    pub fn topic_id_of(&self, partition: &TopicPartition) -> Result<Option<TopicId>, DirectoryError> {
        match read_topic_id(&self.disk, &self.partition_path(partition)) {
            Err(DirectoryError::PartitionMetadata(_)) if self.has_torn_topic_id(partition)? => Ok(None),
            read => read,
        }
    }

    /// A power loss before a log's first sync can keep some records and only a part of the topic id. Like an empty
    /// file, that is no corruption.
    fn has_torn_topic_id(&self, partition: &TopicPartition) -> io::Result<bool> {
        const HEAD: &[u8] = b"version: 0\ntopic_id: ";
        const ID_BYTES: usize = 22;
        if self.recovery_points.get(partition) > Some(&Offset::ZERO) {
            return Ok(false);
        }
        let path = self.partition_path(partition).join(PARTITION_METADATA);
        let mut bytes = read_file_if_there(&self.disk, &path, SMALL_FILE_BYTES_MAX)?.unwrap_or_default();
        // The file's size may have reached the disk without its content.
        while bytes.pop_if(|byte| *byte == 0).is_some() {}
        Ok(HEAD.starts_with(&bytes) || bytes.strip_prefix(HEAD).is_some_and(|id| id.len() < ID_BYTES))
    }

    /// Lists the partition directories, including deleted and stray ones.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn folders(&self) -> io::Result<Vec<Folder>> {
        let entries = self.disk.list(&self.path)?;
        Ok(entries
            .into_iter()
            .filter(|entry| entry.is_directory)
            .filter_map(|entry| Folder::parse(&entry.name))
            .collect())
    }

    /// Renames a partition directory with the suffix `-delete`. Returns the new path, to pass to
    /// [`LogDirectory::remove_folder`] after `file.delete.delay.ms`. `unique` distinguishes repeated deletions.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn delete_partition(&mut self, partition: &TopicPartition, unique: Uuid) -> io::Result<PathBuf> {
        self.set_aside(partition, unique, FolderKind::Deleted)
    }

    /// Renames a partition directory that is not in the metadata with the suffix `-stray`. Its contents are kept.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn set_stray_aside(&mut self, partition: &TopicPartition, unique: Uuid) -> io::Result<PathBuf> {
        self.set_aside(partition, unique, FolderKind::Stray)
    }

    /// Renames a `-stray` directory back to the partition's name, which must be unused.
    ///
    /// # Errors
    /// Fails if `path` is not a `-stray` directory of this log directory, or on an I/O error.
    pub fn take_stray_back(&self, path: &Path, partition: &TopicPartition) -> io::Result<()> {
        self.folder_at(path, FolderKind::Stray)?;
        self.disk.rename(path, &self.partition_path(partition))?;
        self.disk.sync_directory(&self.path)
    }

    /// Renames a `-stray` directory with the suffix `-delete`, like [`LogDirectory::delete_partition`].
    ///
    /// # Errors
    /// Fails if `path` is not a `-stray` directory of this log directory, or on an I/O error.
    pub fn delete_stray(&self, path: &Path, unique: Uuid) -> io::Result<PathBuf> {
        let partition = self.folder_at(path, FolderKind::Stray)?.partition;
        let name = folder::set_aside_name(&partition, unique, FolderKind::Deleted);
        let target = self.path.join(name);
        self.disk.rename(path, &target)?;
        Ok(target)
    }

    pub(crate) fn set_aside(
        &mut self,
        partition: &TopicPartition,
        unique: Uuid,
        kind: FolderKind,
    ) -> io::Result<PathBuf> {
        let target = self.path.join(folder::set_aside_name(partition, unique, kind));
        self.forget(slice::from_ref(partition))?;
        self.disk.rename(&self.partition_path(partition), &target)?;
        self.disk.sync_directory(&self.path)?;
        Ok(target)
    }

    /// Removes a `-delete` directory recursively.
    ///
    /// # Errors
    /// Fails if `path` is not a `-delete` directory of this log directory, or on an I/O error.
    pub fn remove_folder(&self, path: &Path) -> io::Result<()> {
        let name = path.file_name().and_then(|name| name.to_str()).and_then(Folder::parse);
        if path.parent() != Some(&self.path) || !name.is_some_and(|folder| folder.kind == FolderKind::Deleted) {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "only directories marked for deletion can be removed",
            ));
        }
        self.disk.remove_directory(path)
    }
}

/// The offsets of a checkpoint; none if it is malformed.
fn read_checkpoint_or_empty<D: Disk>(disk: &D, path: &Path, name: &str) -> Result<Offsets, CheckpointError> {
    match read_checkpoint(disk, path, name) {
        Err(error @ CheckpointError::Malformed { .. }) => {
            error!(path = %path.display(), %error, "rebuilding a corrupt checkpoint");
            Ok(Offsets::new())
        }
        read => read,
    }
}

/// Reads the topic id from a partition directory. Returns `None` if the directory or id is missing, for example after a
/// crash before the log's first sync.
///
/// # Errors
/// Fails if `partition.metadata` is malformed or unreadable.
pub fn read_topic_id<D: Disk>(disk: &D, folder: &Path) -> Result<Option<TopicId>, DirectoryError> {
    let Some(bytes) = read_file_if_there(disk, &folder.join(PARTITION_METADATA), SMALL_FILE_BYTES_MAX)? else {
        return Ok(None);
    };
    match parse_partition_metadata(&bytes) {
        Some(id) => Ok(Some(id)),
        None if bytes.is_empty() || has_no_records(disk, folder)? => Ok(None),
        None => {
            let name = folder.file_name().unwrap_or(folder.as_os_str());
            Err(DirectoryError::PartitionMetadata(name.display().to_string()))
        }
    }
}

fn has_no_records<D: Disk>(disk: &D, folder: &Path) -> io::Result<bool> {
    for entry in disk.list(folder)? {
        if let Some((Kind::Log, _)) = Kind::parse(&entry.name)
            && disk.open(&folder.join(&entry.name), OpenMode::Read)?.size_bytes()? > 0
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether two random ids are so similar that one must be a corrupt copy of the other.
fn is_damaged_form(found: TopicId, expected: TopicId) -> bool {
    const DIFFERING_BYTES_MAX: usize = 2;
    let pairs = found.as_bytes().iter().zip(expected.as_bytes());
    pairs.filter(|(one, other)| one != other).count() <= DIFFERING_BYTES_MAX
}

/// The topic's id in a `partition.metadata`; `None` if it is malformed.
pub(crate) fn parse_partition_metadata(bytes: &[u8]) -> Option<TopicId> {
    let text = std::str::from_utf8(bytes).ok()?;
    let mut lines = text.lines();
    lines.next().filter(|line| *line == "version: 0")?;
    lines.next()?.strip_prefix("topic_id: ")?.parse().ok()
}

#[cfg(test)]
mod tests;
