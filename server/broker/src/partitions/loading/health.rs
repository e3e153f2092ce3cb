//! The health of the log directories: failed disks, full disks and error counts.

use std::path::PathBuf;

use model::DirectoryId;
use storage::Disk;
use storage::disk::{DirectoryFailure, DiskSpace, DiskStatistics, Shortage};

use super::{Directory, LogDirectories};
use crate::partitions::LogDisk;

/// The disk metrics of all log directories since the node started.
#[derive(Clone, Copy, Debug, Default)]
pub struct DirectoryFigures {
    /// The directories that have failed or could not be opened at startup. They accept no records.
    pub offline: usize,
    /// The directories that accept no records until space is freed.
    pub full: usize,
    pub read_errors: u64,
    pub write_errors: u64,
    pub reserve_bytes: u64,
}

/// A directory that has failed.
pub(crate) struct FailedDirectory {
    pub(crate) path: PathBuf,
    pub(crate) failure: DirectoryFailure,
    /// The directory holds the metadata log.
    pub(crate) holds_metadata: bool,
}

/// The state of a directory, as reported to clients.
pub(crate) struct DirectoryState {
    pub(crate) path: PathBuf,
    pub(crate) is_offline: bool,
    pub(crate) room: Option<DiskSpace>,
}

impl LogDirectories {
    /// Returns once a directory has failed since the last call.
    pub(crate) async fn failed(&self) {
        self.failure.notified().await;
    }

    /// Returns the directories that have failed, or whose failure has become worse, since the last call.
    pub(crate) fn take_failures(&self) -> Vec<FailedDirectory> {
        let mut state = self.lock();
        let metadata = state.metadata_directory.clone();
        let mut failed = Vec::new();
        for directory in &mut state.directories {
            let kind = directory.failure_kind();
            let Some(failure) = directory
                .log_directory
                .disk()
                .failure()
                .filter(|_| kind > directory.told)
            else {
                continue;
            };
            directory.told = kind;
            let path = directory.log_directory.path().to_owned();
            failed.push(FailedDirectory {
                holds_metadata: metadata.as_ref() == Some(&path),
                path,
                failure,
            });
        }
        failed
    }

    /// Returns the ids of the offline directories.
    pub(crate) fn offline_ids(&self) -> Vec<DirectoryId> {
        let state = self.lock();
        let dead = state.directories.iter().filter(|it| !it.is_readable());
        dead.filter_map(Directory::id).collect()
    }

    /// Whether any directory is writable.
    pub(crate) fn has_writable(&self) -> bool {
        self.lock().directories.iter().any(Directory::is_writable)
    }

    /// Rechecks the free space of full directories. In those that are still full, pending deletions are unlinked
    /// immediately, which is safe because readers hold the files open. If `tells` is set, logs a warning for each of
    /// them.
    pub(crate) fn recheck_full_disks(&self, tells: bool) {
        let state = self.lock();
        let disks: Vec<LogDisk> = state
            .directories
            .iter()
            .map(|it| it.log_directory.disk().clone())
            .collect();
        drop(state);
        let full: Vec<LogDisk> = disks.into_iter().filter(|disk| !disk.recheck_free_space()).collect();
        for disk in full.iter().filter(|_| tells) {
            disk.warn_if_full();
        }
        if !full.is_empty() {
            self.unlink_where(|_, path| full.iter().any(|disk| path.starts_with(disk.directory())));
        }
    }

    /// Returns the directories that take no records for lack of space. May block on the disk.
    pub(crate) fn shortages(&self) -> Vec<(PathBuf, Shortage)> {
        let state = self.lock();
        let disks = Vec::from_iter(
            state
                .directories
                .iter()
                .map(|directory| directory.log_directory.disk().clone()),
        );
        drop(state);

        let shortage = |disk: &LogDisk| Some((disk.directory().to_owned(), disk.shortage()?));
        disks.iter().filter_map(shortage).collect()
    }

    /// Returns the disk metrics, summed over all directories.
    pub(crate) fn figures(&self) -> DirectoryFigures {
        let state = self.lock();
        let mut sum = DirectoryFigures {
            offline: state.missing.len(),
            ..DirectoryFigures::default()
        };
        for directory in &state.directories {
            let DiskStatistics {
                read_errors,
                write_errors,
                reserve_bytes,
                is_full,
            } = directory.log_directory.disk().figures();
            sum.offline += usize::from(!directory.is_writable());
            sum.full += usize::from(is_full);
            sum.read_errors += read_errors;
            sum.write_errors += write_errors;
            sum.reserve_bytes += reserve_bytes;
        }
        sum
    }

    /// Returns the state of every directory. May block on the disk.
    pub(crate) fn states(&self) -> Vec<DirectoryState> {
        let state = self.lock();
        let mut states: Vec<DirectoryState> = Vec::new();
        for directory in &state.directories {
            let path = directory.log_directory.path();
            states.push(DirectoryState {
                path: path.to_owned(),
                is_offline: !directory.is_readable(),
                room: directory.log_directory.disk().room(path).ok(),
            });
        }
        states.extend(state.missing.iter().map(|path| DirectoryState {
            path: path.clone(),
            is_offline: true,
            room: None,
        }));
        states
    }
}
