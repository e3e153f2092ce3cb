//! Tracks partition moves between log directories: requested moves, running copies and old source directories.
//!
//! - A requested move survives a restart. The future directory is created with the request, and the copy starts over
//!   when that directory is found at startup.
//! - Only the mover modifies a future directory. Cancelled copies are queued for the mover to delete.
//! - The source directory is kept until the controller has recorded the new location. Until then, no new log is created
//!   in its place.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use metadata::Image;
use model::{BrokerId, DirectoryId, ErrorCode, Monotonic, Offset, Timestamp, TopicId, TopicPartition, Uuid};
use replication::Replica;
use storage::relocation::{
    CopyError, Copying, ExchangeError, MoveEndpoints, MoveMarkerState, Progress, exchange, read_note,
};
use storage::{LogDirectory, PartitionLog};
use tracing::{info, warn};

use super::{LogDirectories, LogDirectoriesError, PendingDeletion, State, unique};
use crate::partitions::LogDisk;

/// The maximum number of preferred directories kept for partitions that do not exist yet. Further preferences are
/// dropped.
const PREFERENCES_MAX: usize = 10_000;
/// Kafka rejects a move if the directory name with the future suffix would exceed this length.
const FOLDER_NAME_LENGTH_MAX: usize = 255;
/// The length of the suffix of a future directory: a dot, 32 digits and `-future`.
const FUTURE_SUFFIX_LENGTH: usize = 40;

/// A requested move of a partition to another directory.
#[derive(Clone, Debug)]
pub(crate) struct RequestedMove {
    pub(crate) topic_partition: TopicPartition,
    pub(crate) topic_id: TopicId,
    /// Distinguishes this move from earlier moves of the partition, and is part of the future directory's name.
    unique: Uuid,
    to: usize,
    pub(crate) future: PathBuf,
    /// The position in the queue. The lowest value runs first.
    turn: u64,
    figures: Arc<MoveFigures>,
}

#[derive(Debug, Default)]
struct MoveFigures {
    size_bytes: AtomicU64,
    end: AtomicI64,
}

/// The progress of a future replica, as reported to clients.
pub(crate) struct FutureState {
    pub(crate) topic_partition: TopicPartition,
    pub(crate) size_bytes: u64,
    pub(crate) end: Offset,
}

/// The reason why a move did not complete.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MoveError {
    #[error("the move was cancelled")]
    GivenUp,
    #[error("a log directory has failed")]
    DirectoryFailed,
    #[error("not enough free space on the target disk")]
    NoRoom,
    #[error(transparent)]
    Exchange(#[from] ExchangeError),
}

impl From<CopyError> for MoveError {
    fn from(error: CopyError) -> Self {
        MoveError::Exchange(error.into())
    }
}

/// The source directory of a completed move.
struct MoveSource {
    directory: usize,
    path: PathBuf,
    topic_partition: TopicPartition,
    topic_id: TopicId,
}

#[derive(Default)]
pub(super) struct Moves {
    wanted: Vec<RequestedMove>,
    next_turn: u64,
    /// The copies of moves that were running when the node stopped.
    leftover: Vec<(usize, TopicPartition, PathBuf)>,
    /// Cancelled copies for the mover to delete.
    abandoned: Vec<(usize, PathBuf)>,
    left: Vec<MoveSource>,
    preferences: Vec<(TopicPartition, usize)>,
}

impl Moves {
    /// Records `path` if it is the source directory of a move. Returns false otherwise.
    pub(super) fn note_move_source(
        &mut self,
        at: usize,
        directory: &LogDirectory<LogDisk>,
        topic_partition: &TopicPartition,
        path: &Path,
    ) -> Result<bool, LogDirectoriesError> {
        let is_left = matches!(read_note(directory.disk(), path)?, MoveMarkerState::Move(_));
        let topic_id = directory.topic_id_at(path)?.filter(|_| is_left);
        if let Some(topic_id) = topic_id {
            self.left.push(MoveSource {
                directory: at,
                path: path.to_owned(),
                topic_partition: topic_partition.clone(),
                topic_id,
            });
        }
        Ok(topic_id.is_some())
    }

    pub(super) fn note_leftover(&mut self, at: usize, topic_partition: TopicPartition, path: PathBuf) {
        self.leftover.push((at, topic_partition, path));
    }

    /// Whether the log has moved out of a directory and the controller has not yet confirmed the new location.
    pub(super) fn has_left(&self, topic_partition: &TopicPartition, topic_id: TopicId) -> bool {
        let mut left = self.left.iter();
        left.any(|left| left.topic_partition == *topic_partition && left.topic_id == topic_id)
    }

    pub(super) fn take_preference(&mut self, topic_partition: &TopicPartition) -> Option<usize> {
        let found = self
            .preferences
            .iter()
            .position(|(known, _)| known == topic_partition)?;
        Some(self.preferences.swap_remove(found).1)
    }

    fn prefer(&mut self, topic_partition: TopicPartition, at: usize) {
        self.take_preference(&topic_partition);
        if self.preferences.len() < PREFERENCES_MAX {
            self.preferences.push((topic_partition, at));
        }
    }

    fn find(&self, topic_partition: &TopicPartition) -> Option<&RequestedMove> {
        self.wanted
            .iter()
            .find(|wanted| wanted.topic_partition == *topic_partition)
    }

    fn is_wanted(&self, moving: &RequestedMove) -> bool {
        self.find(&moving.topic_partition)
            .is_some_and(|it| it.unique == moving.unique)
    }

    /// Cancels the partition's move, if there is one.
    pub(super) fn abandon(&mut self, topic_partition: &TopicPartition) {
        if let Some(at) = self
            .wanted
            .iter()
            .position(|wanted| wanted.topic_partition == *topic_partition)
        {
            let given_up = self.wanted.swap_remove(at);
            self.abandoned.push((given_up.to, given_up.future));
        }
    }

    fn turn(&mut self) -> u64 {
        self.next_turn += 1;
        self.next_turn
    }
}

impl LogDirectories {
    /// Returns the index of the directory whose path a client specified.
    ///
    /// # Errors
    /// LOG_DIR_NOT_FOUND if the node has no such directory. KAFKA_STORAGE_ERROR if it is not writable.
    pub(crate) fn target(&self, path: &str) -> Result<usize, ErrorCode> {
        let state = self.lock();
        let is_it = |known: &Path| shown(known) == path;
        match state.directories.iter().position(|it| is_it(it.log_directory.path())) {
            Some(at) if state.directories[at].is_writable() => Ok(at),
            None if !state.missing.iter().any(|known| is_it(known)) => Err(ErrorCode::LogDirNotFound),
            _ => Err(ErrorCode::KafkaStorageError),
        }
    }

    /// Records the preferred directory of a partition that does not exist yet.
    pub(crate) fn prefer(&self, topic_partition: TopicPartition, at: usize) {
        self.lock().moves.prefer(topic_partition, at);
    }

    /// Whether the topic name is too long for the name of a future directory.
    pub(crate) fn is_name_too_long(topic_partition: &TopicPartition) -> bool {
        topic_partition.to_string().len() + FUTURE_SUFFIX_LENGTH > FOLDER_NAME_LENGTH_MAX
    }

    /// Requests a move of an open partition to the directory with index `to`, and cancels any move to a different
    /// directory. No move starts if the partition is already there or is moving there. Returns true if the mover has
    /// work to do.
    pub(crate) fn request_move(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        to: usize,
    ) -> Result<bool, LogDirectoriesError> {
        let mut state = self.lock();
        let from = state
            .locations
            .get(topic_partition)
            .copied()
            .ok_or(LogDirectoriesError::Closed)?;
        if state.moves.find(topic_partition).is_some_and(|wanted| wanted.to == to) {
            return Ok(false);
        }
        let given_up = state.moves.find(topic_partition).is_some();
        state.moves.abandon(topic_partition);
        if from == to {
            return Ok(given_up);
        }
        if !state.directories[from].is_writable() {
            return Err(LogDirectoriesError::Offline);
        }
        state.want(topic_partition, topic_id, to)?;
        Ok(true)
    }

    /// Resumes a move that was running when the node stopped. The copy starts over.
    pub(crate) fn resume_move(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<(), LogDirectoriesError> {
        let mut state = self.lock();
        let Some(from) = state.locations.get(topic_partition).copied() else {
            return Ok(());
        };
        let leftover = std::mem::take(&mut state.moves.leftover);
        let (mine, others) = leftover.into_iter().partition(|(_, known, _)| known == topic_partition);
        state.moves.leftover = others;
        let mut wanted = None;
        for (at, _, path) in mine {
            let directory = &state.directories[at];
            let is_of_it = directory.is_writable() && directory.log_directory.topic_id_at(&path)? == Some(topic_id);
            if is_of_it && at != from {
                wanted = Some(at);
            }
            state.moves.abandoned.push((at, path));
        }
        if let Some(to) = wanted.filter(|_| state.directories[from].is_writable()) {
            info!(partition = %topic_partition, "restarting the move to another log directory");
            state.want(topic_partition, topic_id, to)?;
        }
        Ok(())
    }

    /// Discards the unfinished copies of partitions that are not in the metadata or are assigned to other brokers. The
    /// other copies are kept until their logs are opened.
    pub(crate) fn abandon_leftovers(&self, image: &Image, broker: BrokerId) {
        let mut state = self.lock();
        let Moves {
            leftover, abandoned, ..
        } = &mut state.moves;
        let gone = leftover.extract_if(.., |(_, it, _)| {
            let partition = image.topics.partition(it.topic.as_str(), it.partition);
            !partition.is_some_and(|partition| partition.replicas.contains(&broker))
        });
        abandoned.extend(gone.map(|(at, _, path)| (at, path)));
    }

    /// Deletes cancelled copies. Only the mover may call this.
    pub(crate) fn discard_abandoned(&self) {
        let mut state = self.lock();
        for (at, path) in std::mem::take(&mut state.moves.abandoned) {
            let directory = &mut state.directories[at];
            if !directory.is_writable() {
                continue;
            }
            if let Err(error) = directory.log_directory.discard_future(&path) {
                warn!(path = %path.display(), %error, "cannot delete the partial copy of a log");
            }
        }
    }

    /// Returns the next move in the queue.
    pub(crate) fn next_move(&self) -> Option<RequestedMove> {
        let state = self.lock();
        state.moves.wanted.iter().min_by_key(|wanted| wanted.turn).cloned()
    }

    /// Sends a move to the back of the queue.
    pub(crate) fn postpone(&self, moving: &RequestedMove) {
        let mut state = self.lock();
        let turn = state.moves.turn();
        let mut wanted = state.moves.wanted.iter_mut();
        if let Some(known) = wanted.find(|wanted| wanted.unique == moving.unique) {
            known.turn = turn;
        }
    }

    pub(crate) fn is_wanted(&self, moving: &RequestedMove) -> bool {
        self.lock().moves.is_wanted(moving)
    }

    /// Cancels the move.
    pub(crate) fn give_up(&self, moving: &RequestedMove) {
        if self.is_wanted(moving) {
            self.lock().moves.abandon(&moving.topic_partition);
        }
    }

    /// Returns the target disk of a move, or `None` if it is not writable.
    pub(crate) fn target_disk(&self, moving: &RequestedMove) -> Option<LogDisk> {
        let state = self.lock();
        let directory = &state.directories[moving.to];
        directory.is_writable().then(|| directory.log_directory.disk().clone())
    }

    /// Returns the id of the directory that holds a partition.
    pub(crate) fn current_directory(&self, topic_partition: &TopicPartition) -> Option<DirectoryId> {
        let state = self.lock();
        let at = state.locations.get(topic_partition)?;
        state.directories[*at].id()
    }

    /// Returns the future replicas in a directory.
    pub(crate) fn futures(&self, directory: &Path) -> Vec<FutureState> {
        let state = self.lock();
        let wanted = state.moves.wanted.iter();
        let here = wanted.filter(|it| state.directories[it.to].log_directory.path() == directory);
        here.map(|wanted| FutureState {
            topic_partition: wanted.topic_partition.clone(),
            size_bytes: wanted.figures.size_bytes.load(Ordering::Relaxed),
            end: Offset::new(wanted.figures.end.load(Ordering::Relaxed)),
        })
        .collect()
    }

    /// Replaces the log with its copy. The caller holds the partition lock.
    pub(crate) fn exchange(
        &self,
        moving: &RequestedMove,
        copying: &mut Copying<LogDisk>,
        replica: &Replica<LogDisk>,
        bytes_max: u64,
        now: Timestamp,
    ) -> Result<PartitionLog<LogDisk>, MoveError> {
        let mut state = self.lock();
        let from = state.locations.get(&moving.topic_partition).copied();
        let (Some(from), to) = (from.filter(|_| state.moves.is_wanted(moving)), moving.to) else {
            return Err(MoveError::GivenUp);
        };
        if !state.directories[from].is_writable() || !state.directories[to].is_writable() {
            return Err(MoveError::DirectoryFailed);
        }
        let Ok([source, target]) = state.directories.get_disjoint_mut([from, to]) else {
            return Err(MoveError::GivenUp);
        };
        let sides = MoveEndpoints {
            from: &mut source.log_directory,
            to: &mut target.log_directory,
            place: &moving.topic_partition,
        };
        let (log, high_watermark) = (replica.log(), replica.high_watermark());
        let moved = exchange(sides, copying, log, high_watermark, (moving.unique, bytes_max), now)?;
        source.partitions = source.partitions.saturating_sub(1);
        target.partitions += 1;
        state.locations.insert(moving.topic_partition.clone(), to);
        state.moves.wanted.retain(|wanted| wanted.unique != moving.unique);
        state.moves.left.extend(moved.set_aside.map(|path| MoveSource {
            directory: from,
            path,
            topic_partition: moving.topic_partition.clone(),
            topic_id: moving.topic_id,
        }));
        Ok(moved.log)
    }

    /// Schedules the source directories of moves for deletion once the controller has recorded the new locations.
    pub(crate) fn release_move_sources(&self, image: &Image, broker: BrokerId, now: Monotonic) {
        let state = &mut *self.lock();
        let released = state.moves.left.extract_if(.., |left| {
            let topic = image.topics.by_id(left.topic_id);
            let partition = topic.and_then(|topic| topic.partitions.get(&left.topic_partition.partition));
            let known = partition.map(|partition| partition.directory_of(broker));
            let current_directory = state.locations.get(&left.topic_partition);
            known.is_none_or(|known| current_directory.is_some_and(|at| state.directories[*at].id() == Some(known)))
        });
        for MoveSource { directory, path, .. } in released {
            let deletion = PendingDeletion::Folder { directory, path };
            state.pending_deletions.push((self.due(now), deletion));
        }
    }
}

impl State {
    fn want(
        &mut self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        to: usize,
    ) -> Result<(), LogDirectoriesError> {
        let unique = unique()?;
        let directory = &mut self.directories[to].log_directory;
        // This is an old copy that a disk failure left in place, or the directory of a deleted topic.
        if directory.has_folder(topic_partition)? {
            let path = directory.set_stray_aside(topic_partition, super::unique()?)?;
            warn!(folder = %path.display(), "the move target contains an outdated directory of this partition: marked as stray");
        }
        let future = directory.create_future(topic_partition, topic_id, unique)?;
        let turn = self.moves.turn();
        self.moves.wanted.push(RequestedMove {
            topic_partition: topic_partition.clone(),
            topic_id,
            unique,
            to,
            future,
            turn,
            figures: Arc::default(),
        });
        Ok(())
    }
}

impl RequestedMove {
    /// Publishes the progress of the copy.
    pub(crate) fn note(&self, progress: &Progress) {
        self.figures.size_bytes.store(progress.size_bytes, Ordering::Relaxed);
        self.figures.end.store(progress.end.get(), Ordering::Relaxed);
    }
}

/// Returns a directory's path as reported to clients.
pub(crate) fn shown(path: &Path) -> String {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    absolute.to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests;
