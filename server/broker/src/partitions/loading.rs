//! The node's log directories: partition placement, and opening, deleting and cleanly closing logs.
//!
//! A directory that has failed, or could not be opened at startup, is not searched or written. Its partitions are not
//! recreated in another directory.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use metadata::Image;
use model::{BrokerId, DirectoryId, Monotonic, PartitionIndex, Timestamp, TopicId, TopicName, TopicPartition, Uuid};
use storage::disk::FailureKind;
use storage::log_directory::{DirectoryError, FolderKind, read_topic_id};
use storage::relocation::{MoveMarkerState, SettleError, read_note};
use storage::{Disk, LogDirectory, LogOptions, OpenError, PartitionLog, Recovery};
use tokio::sync::Notify;
use tracing::{error, info, warn};

use super::{LogDisk, Partition};

mod checkpoints;
mod health;
mod known_time;
mod locating;
mod moves;
mod open_files;
mod strays;

pub use health::DirectoryFigures;
pub(crate) use health::{DirectoryState, FailedDirectory};
use moves::Moves;
pub(crate) use moves::{FutureState, MoveError, RequestedMove, shown};

/// The metadata log is in one of the directories but belongs to the controller.
const METADATA_TOPIC: &str = "__cluster_metadata";
/// The maximum attempts to generate a unique id for a renamed partition directory.
const UNIQUE_DRAWS_MAX: usize = 100;

/// The reason why a log is unavailable.
#[derive(Debug, thiserror::Error)]
pub enum LogDirectoriesError {
    #[error("no usable log directory")]
    None,
    #[error("the partition's log directory is offline")]
    Offline,
    #[error("the partition's directory was deleted; the replica is refilled when another one leads")]
    Deleted,
    #[error("the log was moved to a log directory that is missing")]
    MovedAway,
    #[error("directory {0} has the topic id of another existing topic: restore its original partition.metadata")]
    Foreign(PathBuf),
    #[error(
        "the partition has several stray logs and the correct one cannot be determined: remove or rename all but one \
         of {0}"
    )]
    SetAside(String),
    #[error(transparent)]
    Settle(#[from] SettleError),
    #[error("the open file limit is too low (ulimit -n): {limit}, of which {kept} are reserved for connections")]
    TooFewFiles { limit: u64, kept: u64 },
    #[error("cannot get random bytes from the operating system")]
    Entropy,
    #[error("the log is already closed, or its disk has failed")]
    Closed,
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error("cannot access a log directory")]
    Io(#[from] io::Error),
}

/// The directories in which a partition's log is searched for and may be created.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Placement {
    /// The partition is new.
    Anywhere,
    /// The partition existed before, but its directory is unknown.
    WhereItWas,
    At(DirectoryId),
}

struct Directory {
    log_directory: LogDirectory<LogDisk>,
    partitions: usize,
    /// The failure that has already been reported.
    told: Option<FailureKind>,
}

impl Directory {
    fn id(&self) -> Option<DirectoryId> {
        self.log_directory.properties().directory_id
    }

    fn failure_kind(&self) -> Option<FailureKind> {
        self.log_directory.disk().failure_kind()
    }

    fn is_writable(&self) -> bool {
        self.failure_kind().is_none()
    }

    /// Whether the logs in the directory can be read.
    fn is_readable(&self) -> bool {
        self.failure_kind() != Some(FailureKind::Dead)
    }

    /// Does nothing if the directory is not writable.
    fn write_checkpoints(&self) -> Result<(), LogDirectoriesError> {
        if self.is_writable() {
            self.log_directory.write_recovery_points()?;
            self.log_directory.write_log_starts()?;
            self.log_directory.write_high_watermarks()?;
        }
        Ok(())
    }
}

/// A partition directory that was marked as stray before this startup.
struct Stray {
    directory: usize,
    path: PathBuf,
    /// The topic name may be truncated.
    partition: TopicPartition,
}

/// A file or directory that is unlinked after a delay.
enum PendingDeletion {
    File(PathBuf),
    Folder { directory: usize, path: PathBuf },
}

impl PendingDeletion {
    fn path(&self) -> &Path {
        match self {
            PendingDeletion::File(path) | PendingDeletion::Folder { path, .. } => path,
        }
    }
}

struct State {
    directories: Vec<Directory>,
    /// The directories that could not be opened at startup.
    missing: Vec<PathBuf>,
    metadata_directory: Option<PathBuf>,
    /// The index of each partition's directory.
    locations: BTreeMap<TopicPartition, usize>,
    pending_deletions: Vec<(Monotonic, PendingDeletion)>,
    strays: Vec<Stray>,
    moves: Moves,
}

/// All `log.dirs` of a node.
pub struct LogDirectories {
    state: Mutex<State>,
    /// `file.delete.delay.ms` of the broker, for whole partitions.
    delete_delay: Duration,
    /// Notified when a directory fails.
    failure: Arc<Notify>,
}

impl LogDirectories {
    /// Takes ownership of opened directories. Deletions that were pending at shutdown are completed by the next
    /// cleanup.
    ///
    /// # Errors
    /// If a directory cannot be listed.
    pub fn new(directories: Vec<LogDirectory<LogDisk>>, delete_delay: Duration) -> Result<Self, LogDirectoriesError> {
        let (mut pending_deletions, mut strays) = (Vec::new(), Vec::new());
        let mut moves = Moves::default();
        let failure = Arc::new(Notify::new());
        for (at, directory) in directories.iter().enumerate() {
            let told = failure.clone();
            directory.disk().on_failure(move || told.notify_one());
            for folder in directory.folders()? {
                let path = directory.path().join(&folder.name);
                match folder.kind {
                    FolderKind::Deleted if moves.note_move_source(at, directory, &folder.partition, &path)? => {}
                    FolderKind::Deleted => {
                        pending_deletions.push((Monotonic::default(), PendingDeletion::Folder { directory: at, path }));
                    }
                    FolderKind::Future => moves.note_leftover(at, folder.partition, path),
                    FolderKind::Stray => strays.push(Stray {
                        directory: at,
                        path,
                        partition: folder.partition,
                    }),
                    FolderKind::Partition => {}
                }
            }
        }
        let directories = directories
            .into_iter()
            .map(|log_directory| Directory {
                log_directory,
                partitions: 0,
                told: None,
            })
            .collect();
        Ok(LogDirectories {
            state: Mutex::new(State {
                directories,
                missing: Vec::new(),
                metadata_directory: None,
                locations: BTreeMap::new(),
                pending_deletions,
                strays,
                moves,
            }),
            delete_delay,
            failure,
        })
    }

    /// Sets the directories that could not be opened and the directory of the metadata log.
    #[must_use]
    pub fn with(self, missing: Vec<PathBuf>, metadata_directory: &Path) -> Self {
        let mut state = self.lock();
        state.missing = missing;
        state.metadata_directory = Some(metadata_directory.to_owned());
        drop(state);
        self
    }

    /// Returns the id of the directory that holds a partition, whether or not its log is open.
    pub(crate) fn directory_of(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<Option<DirectoryId>, LogDirectoriesError> {
        let mut state = self.lock();
        let at = match state.locations.get(topic_partition) {
            Some(at) => Some(*at),
            None => state.holder(topic_partition, topic_id, None)?,
        };
        Ok(at.and_then(|at| state.directories[at].id()))
    }

    /// Whether a log is gone although the checkpoint in its directory says that it had committed records.
    pub(crate) fn has_lost(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        directory: DirectoryId,
    ) -> Result<bool, LogDirectoriesError> {
        let state = self.lock();
        let assigned = state
            .directories
            .iter()
            .find(|it| it.id() == Some(directory) && it.is_readable());
        let Some(Directory { log_directory, .. }) = assigned else {
            return Ok(false);
        };
        Ok(log_directory.high_watermark_of(topic_partition).get() > 0
            && !log_directory.has_folder(topic_partition)?
            && state.holders(topic_partition, topic_id)?.is_empty())
    }

    /// Whether all of `log.dirs` are online and none of them is this one.
    pub(crate) fn is_replaced(&self, id: DirectoryId) -> bool {
        let state = self.lock();
        !id.is_reserved() && state.all_are_online() && state.directories.iter().all(|it| it.id() != Some(id))
    }

    /// Whether this is the node's only directory, so that no log can be elsewhere.
    pub(crate) fn has_only(&self, id: DirectoryId) -> bool {
        let state = self.lock();
        state.missing.is_empty() && matches!(&state.directories[..], [only] if only.id() == Some(id))
    }

    /// Returns the directory ids to register with the controller.
    #[must_use]
    pub fn ids(&self) -> Vec<Uuid> {
        let state = self.lock();
        let mut ids: Vec<Uuid> = state.directories.iter().filter_map(Directory::id).collect();
        ids.sort_unstable();
        ids
    }

    /// How many directories are in use.
    pub(crate) fn count(&self) -> usize {
        self.lock().directories.len()
    }

    /// Returns the broker epoch of the last clean shutdown, or `None` if any directory was not shut down cleanly.
    #[must_use]
    pub fn previous_broker_epoch(&self) -> Option<i64> {
        let state = self.lock();
        let opened = state.directories.iter();
        let epochs = opened.map(|it| it.log_directory.previous_broker_epoch());
        epochs.min().flatten()
    }

    /// # Errors
    /// [`LogDirectoriesError::Foreign`] if the partition directory has the id of another existing topic. In that case
    /// an id was overwritten or directories were swapped, and a new log would reuse acknowledged offsets. A directory
    /// left by a deleted and recreated topic is different: no topic has its id, so it is marked as stray.
    pub(crate) fn refuse_foreign(
        &self,
        topic_partition: &TopicPartition,
        image: &Image,
    ) -> Result<(), LogDirectoriesError> {
        let state = self.lock();
        for directory in state.directories.iter().filter(|it| it.is_readable()) {
            let found = directory.log_directory.topic_id_of(topic_partition)?;
            if found.is_some_and(|id| names_another(image, id, &topic_partition.topic)) {
                let folder = directory.log_directory.partition_path(topic_partition);
                return Err(LogDirectoriesError::Foreign(folder));
            }
        }
        Ok(())
    }

    /// Opens a partition's log, or creates it as `placement` allows. By default a new log goes to the directory with
    /// the fewest partitions.
    pub(crate) fn open(
        &self,
        topic: &TopicName,
        topic_id: TopicId,
        index: PartitionIndex,
        placement: Placement,
        options: LogOptions,
        now: Timestamp,
    ) -> Result<PartitionLog<LogDisk>, LogDirectoriesError> {
        let partition = topic.partition(index);
        open_files::check_for_log()?;
        let mut state = self.lock();
        let at = state.find(&partition, topic_id, placement)?;
        state.directories[at]
            .log_directory
            .create_partition(&partition, topic_id)?;
        open_at(state, at, partition, options, now)
    }

    /// The fast path at startup. Opens the log if exactly one directory has the partition's name, its topic id matches
    /// and it has no move marker. Returns `None` otherwise. Several calls can run in parallel.
    pub(crate) fn open_settled(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        options: &LogOptions,
        now: Timestamp,
    ) -> Result<Option<PartitionLog<LogDisk>>, LogDirectoriesError> {
        let disks: Vec<LogDisk> = {
            let state = self.lock();
            let disks = state.directories.iter().map(|it| it.log_directory.disk());
            disks.cloned().collect()
        };
        let name = topic_partition.to_string();
        let mut home = None;
        for (at, disk) in disks.iter().enumerate() {
            if disk.failure_kind() == Some(FailureKind::Dead) {
                continue;
            }
            let folder = disk.directory().join(&name);
            match read_topic_id(disk, &folder) {
                Ok(None) => {}
                Ok(Some(found)) if found == topic_id && home.is_none() => home = Some((at, folder)),
                Ok(Some(_)) | Err(_) => return Ok(None),
            }
        }
        let Some((at, folder)) = home else {
            return Ok(None);
        };
        if read_note(&disks[at], &folder)? != MoveMarkerState::Nothing {
            return Ok(None);
        }
        open_files::check_for_log()?;
        let state = self.lock();
        state.warn_of_strays(topic_partition, topic_id)?;
        open_at(state, at, topic_partition.clone(), options.clone(), now).map(Some)
    }

    /// Removes all partitions of a deleted topic from the checkpoints at once. Removing them one by one would rewrite
    /// the checkpoint files for each partition.
    pub(crate) fn forget(&self, partitions: &[TopicPartition], topic_id: TopicId) -> Result<(), LogDirectoriesError> {
        let mut state = self.lock();
        for directory in state.directories.iter_mut().filter(|it| it.is_writable()) {
            let mut theirs = Vec::with_capacity(partitions.len());
            for topic_partition in partitions {
                if directory.log_directory.topic_id_of(topic_partition)? == Some(topic_id) {
                    theirs.push(topic_partition.clone());
                }
            }
            directory.log_directory.forget(&theirs)?;
        }
        Ok(())
    }

    /// Renames the directory of a deleted partition and unlinks it later, so that running reads can finish. The log
    /// does not have to be open. Does nothing if the directory is missing or belongs to another topic.
    pub(crate) fn delete(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        now: Monotonic,
    ) -> Result<(), LogDirectoriesError> {
        let mut state = self.lock();
        state.moves.abandon(topic_partition);
        let holders = state.holders(topic_partition, topic_id)?;
        if holders.is_empty() {
            return Ok(());
        }
        if let Some(at) = state.locations.remove(topic_partition) {
            let directory = &mut state.directories[at];
            directory.partitions = directory.partitions.saturating_sub(1);
        }
        let mut outcome = Ok(());
        for at in holders {
            let directory = &mut state.directories[at];
            match directory.log_directory.delete_partition(topic_partition, unique()?) {
                Ok(path) => state
                    .pending_deletions
                    .push((self.due(now), PendingDeletion::Folder { directory: at, path })),
                Err(error) => outcome = Err(error.into()),
            }
        }
        outcome
    }

    /// Marks partitions as stray if they are not in the metadata or are assigned to other brokers. Deletes those that have been
    /// replaced. See [`LogDirectories::sweep_strays`] for the others.
    pub(crate) fn set_strays_aside(
        &self,
        image: &Image,
        broker: BrokerId,
        now: Monotonic,
    ) -> Result<(), LogDirectoriesError> {
        let mut state = self.lock();
        let mut replaced = Vec::new();
        let directories = state.directories.iter_mut().enumerate();
        for (at, directory) in directories.filter(|(_, directory)| directory.is_writable()) {
            let mut strays = BTreeMap::new();
            for folder in directory.log_directory.folders()? {
                let partition = &folder.partition;
                if folder.kind != FolderKind::Partition || partition.topic.as_str() == METADATA_TOPIC {
                    continue;
                }
                let expected = image.topics.by_name(partition.topic.as_str()).map(|topic| topic.id);
                let topic_id = match expected {
                    Some(expected) => directory.log_directory.topic_id_near(partition, expected),
                    None => directory.log_directory.topic_id_of(partition),
                };
                let topic_id = match topic_id {
                    Ok(Some(id)) if names_another(image, id, &partition.topic) => {
                        let error = LogDirectoriesError::Foreign(directory.log_directory.partition_path(partition));
                        error!(%error, "leaving the partition directory unchanged");
                        continue;
                    }
                    Err(error @ DirectoryError::PartitionMetadata(_)) => {
                        error!(%error, "leaving the partition directory unchanged");
                        continue;
                    }
                    read => read?,
                };
                // A crash may have happened before the topic id, or any record, reached the disk.
                let id = topic_id.or(expected);
                let known = id.and_then(|id| image.topics.by_id(id)?.partitions.get(&partition.partition));
                if known.is_some_and(|partition| partition.replicas.contains(&broker)) {
                    continue;
                }
                let in_sync_epoch = directory.log_directory.in_sync_epoch_of(partition);
                let is_replaced =
                    topic_id.is_some() && known.is_some_and(|known| strays::is_replaced(known, in_sync_epoch));
                strays.insert(folder.partition, is_replaced);
            }
            directory
                .log_directory
                .forget(&Vec::from_iter(strays.keys().cloned()))?;
            for (partition, is_replaced) in &strays {
                let path = directory.log_directory.set_stray_aside(partition, unique()?)?;
                if *is_replaced {
                    replaced.push((at, path));
                    continue;
                }
                warn!(folder = %path.display(), "the metadata does not assign this partition to this broker: directory marked as stray, not \
                     deleted");
            }
        }

        drop(state);
        for (at, path) in replaced {
            self.delete_stray(at, &path, "its replica has moved to other brokers", now)?;
        }
        Ok(())
    }

    /// Schedules files that retention removed from a log to be unlinked.
    pub(crate) fn unlink_at(&self, due: Monotonic, files: Vec<PathBuf>) {
        self.lock()
            .pending_deletions
            .extend(files.into_iter().map(|file| (due, PendingDeletion::File(file))));
    }

    /// Whether any pending deletion is due.
    pub(crate) fn has_due(&self, now: Monotonic) -> bool {
        self.lock().pending_deletions.iter().any(|(at, _)| *at <= now)
    }

    /// Unlinks the files and directories that are due.
    pub(crate) fn unlink_due(&self, now: Monotonic) {
        self.unlink_where(|at, _| at <= now);
    }

    fn unlink_where(&self, is_due: impl Fn(Monotonic, &Path) -> bool) {
        let mut state = self.lock();
        let pending_deletions = std::mem::take(&mut state.pending_deletions);
        let (due, kept): (Vec<_>, Vec<_>) = pending_deletions
            .into_iter()
            .partition(|(at, deletion)| is_due(*at, deletion.path()));
        state.pending_deletions = kept;
        for (_, deletion) in due {
            let unlinked = match &deletion {
                PendingDeletion::File(path) => state.disk_of(path).map_or(Ok(()), |disk| disk.remove_file(path)),
                PendingDeletion::Folder { directory, path } => {
                    state.directories[*directory].log_directory.remove_folder(path)
                }
            };
            match unlinked {
                Ok(()) => {}
                // The parent directory may have been deleted first.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => warn!(path = %deletion.path().display(), %error, "cannot delete the file or directory"),
            }
        }
    }

    /// Closes the logs and writes their checkpoints.
    pub(crate) fn close(&self, partitions: &[Arc<Partition>]) -> Result<(), LogDirectoriesError> {
        let mut outcome = Ok(());
        for partition in partitions {
            if let Err(error) = partition.close() {
                warn!(topic = %partition.topic(), partition = %partition.index(), %error, "cannot close the log cleanly");
                outcome = Err(error.into());
            }
        }
        self.write_checkpoints(partitions)?;
        outcome
    }

    /// Writes the clean shutdown markers. This is the last step of a shutdown, after all logs are closed.
    ///
    /// # Errors
    /// If a marker cannot be written.
    pub fn mark_clean(&self, broker_epoch: i64) -> Result<(), LogDirectoriesError> {
        for directory in self.lock().directories.iter().filter(|it| it.is_writable()) {
            directory.log_directory.mark_clean(Some(broker_epoch))?;
        }
        Ok(())
    }

    fn due(&self, now: Monotonic) -> Monotonic {
        now.plus(self.delete_delay)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Opens a partition's log in the directory with index `at`. Releases the state lock first.
fn open_at(
    mut state: MutexGuard<'_, State>,
    at: usize,
    partition: TopicPartition,
    options: LogOptions,
    now: Timestamp,
) -> Result<PartitionLog<LogDisk>, LogDirectoriesError> {
    let directory = &state.directories[at].log_directory;
    let (disk, path) = (directory.disk().clone(), directory.partition_path(&partition));
    let start = directory.start_of(&partition);
    let was_compacted = directory.cleaned_to(&partition).is_some();
    if state.locations.insert(partition.clone(), at).is_none() {
        state.directories[at].partitions += 1;
    }
    drop(state);
    let (log, recovery) =
        PartitionLog::open(disk, &path, options, start, now).map_err(open_files::classify_open_error)?;
    if was_compacted {
        log.note_compacted();
    }
    report(&partition, &recovery);
    Ok(log)
}

/// Whether the id belongs to a topic with a different name.
fn names_another(image: &Image, id: TopicId, topic: &TopicName) -> bool {
    image.topics.by_id(id).is_some_and(|known| known.name != *topic)
}

fn report(partition: &TopicPartition, recovery: &Recovery) {
    if recovery.bytes_read > 0 || recovery.indexes_rebuilt > 0 {
        info!(
            partition = %partition,
            bytes_read = recovery.bytes_read,
            bytes_cut = recovery.bytes_cut,
            indexes_rebuilt = recovery.indexes_rebuilt,
            "log recovered"
        );
    }
    if let Some(wrong) = recovery.wrong_log_start {
        warn!(
            topic = %partition.topic,
            partition = %partition.partition,
            checkpointed = %wrong.checkpointed,
            corrected = %wrong.corrected,
            "the checkpointed log start offset was wrong; took it from the leader epochs"
        );
    }
    if !recovery.damage.is_empty() {
        let ranges = recovery.damage.len();
        warn!(topic = %partition.topic, partition = %partition.partition, ranges, "the log has damaged records");
    }
}

fn unique() -> Result<Uuid, LogDirectoriesError> {
    let draws = (0..UNIQUE_DRAWS_MAX).map_while(|_| {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).ok().map(|()| bytes)
    });
    Uuid::from_entropy(draws).ok_or(LogDirectoriesError::Entropy)
}

#[cfg(test)]
mod tests;
