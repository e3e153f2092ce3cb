//! Decides which of a partition's directories holds the current log after a crash during a move.
//!
//! Duplicate directories that do not come from a move were added manually, for example from an old disk image. The
//! current log cannot be identified then, and appending to the wrong one would reuse acknowledged offsets. The
//! partition stays unavailable until an operator decides.
//!
//! A directory that never held records causes no conflict. Such directories are recreated wherever the partition is
//! assigned, even while its previous log directory is unavailable.

use std::io;
use std::path::{Path, PathBuf};

use model::{DirectoryId, Offset, TopicId, TopicPartition, Uuid};
use tracing::{info, warn};

use super::note::{MoveMarkerState, read_note, remove_note};
use crate::disk::{Disk, File, OpenMode};
use crate::file_names::Kind;
use crate::log_directory::{DirectoryError, FolderKind, LogDirectory};

/// A log directory that contains a directory for the partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogCandidate {
    pub directory: DirectoryId,
    pub noted: MoveMarkerState,
    /// The directory never held a record, so discarding it loses nothing.
    pub is_new: bool,
}

/// The decision on which directory holds the current log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LogLocation {
    /// No directory has the log.
    Nowhere,
    /// The candidate at index `log` has the log. The others are renamed as listed in `aside`. The log's marker can be
    /// removed if `note_is_over` is set.
    At {
        log: usize,
        aside: Vec<(usize, FolderKind)>,
        note_is_over: bool,
    },
    /// The decision needs this log directory, which is unavailable.
    WaitsFor(DirectoryId),
    /// There are two directories and a corrupt marker.
    Unreadable,
    /// Any of these candidates could have the log, and no marker decides between them.
    Ambiguous(Vec<usize>),
}

/// An error identifying the current log of a partition.
#[derive(Debug, thiserror::Error)]
pub enum SettleError {
    #[error(
        "the log was being moved when the node stopped, and log directory {0} is unavailable, so the current copy \
         cannot be identified"
    )]
    WaitsFor(DirectoryId),
    #[error("two log directories hold the log, and its move marker file is corrupt")]
    Unreadable,
    #[error(
        "the log exists in {}, and the current copy cannot be identified: inspect them (millstream log dump) and \
         move the stale ones out of the log directories",
        shown(.0)
    )]
    Ambiguous(Vec<PathBuf>),
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error("cannot locate the log")]
    Io(#[from] io::Error),
}

fn shown(folders: &[PathBuf]) -> String {
    let names: Vec<String> = folders.iter().map(|folder| folder.display().to_string()).collect();
    names.join(" and ")
}

/// Picks the current log. `is_there` returns whether a log directory is readable, and so would be in `holders` if it
/// had the partition. `assigned` is the controller's directory assignment.
#[must_use]
pub fn judge(
    holders: &[LogCandidate],
    is_there: impl Fn(DirectoryId) -> bool,
    assigned: Option<DirectoryId>,
) -> LogLocation {
    match holders {
        [] => LogLocation::Nowhere,
        [only] => judge_one(*only, is_there, assigned),
        several => judge_several(several, assigned),
    }
}

fn judge_one(
    holder: LogCandidate,
    is_there: impl Fn(DirectoryId) -> bool,
    assigned: Option<DirectoryId>,
) -> LogLocation {
    let here = |note_is_over| LogLocation::At {
        log: 0,
        aside: Vec::new(),
        note_is_over,
    };
    let MoveMarkerState::Move(note) = holder.noted else {
        return here(true);
    };
    let has_arrived = note.to == holder.directory;
    let other = if has_arrived { note.from } else { note.to };
    // The other log directory does not have the partition. Its directory was already renamed, or was only a copy.
    if is_there(other) || other == holder.directory {
        return here(true);
    }
    // The controller's assignment changes only after a move has finished.
    match has_arrived && assigned == Some(holder.directory) {
        true => here(false),
        false => LogLocation::WaitsFor(other),
    }
}

fn judge_several(holders: &[LogCandidate], assigned: Option<DirectoryId>) -> LogLocation {
    let moves = |holder: &LogCandidate| match holder.noted {
        MoveMarkerState::Move(note) => Some(note),
        MoveMarkerState::Nothing | MoveMarkerState::Damaged => None,
    };
    if holders.iter().any(|holder| holder.noted == MoveMarkerState::Damaged) {
        return LogLocation::Unreadable;
    }
    let mut aside: Vec<(usize, FolderKind)> = Vec::new();
    for (at, holder) in holders.iter().enumerate() {
        let Some(note) = moves(holder).filter(|note| note.to == holder.directory) else {
            continue;
        };
        let source = holders.iter().position(|other| other.directory == note.from);
        let Some(source) = source.filter(|source| *source != at) else {
            continue;
        };
        // Matching markers commit the move. Otherwise it was rolled back and the source is still current.
        match moves(&holders[source]) == Some(note) {
            true => aside.push((source, FolderKind::Deleted)),
            false => aside.push((at, FolderKind::Stray)),
        }
    }
    let is_left = |at: &usize| !aside.iter().any(|(gone, _)| gone == at);
    let left: Vec<usize> = (0..holders.len()).filter(is_left).collect();
    let (new, written): (Vec<usize>, Vec<usize>) = left.iter().partition(|at| holders[**at].is_new);
    let left = match (&new[..], written.is_empty()) {
        ([first, ..], true) => {
            let is_assigned = |at: &&usize| Some(holders[**at].directory) == assigned;
            vec![*new.iter().find(is_assigned).unwrap_or(first)]
        }
        _ => written,
    };
    let others = new.iter().filter(|at| !left.contains(at));
    aside.extend(others.map(|at| (*at, FolderKind::Stray)));
    match left[..] {
        [log] => LogLocation::At {
            log,
            note_is_over: true,
            aside,
        },
        // A move never leaves markers that form a cycle.
        [] => LogLocation::Unreadable,
        _ => LogLocation::Ambiguous(left),
    }
}

/// Returns the index of the log directory with the partition's current log, and renames the other copies. Pass `None`
/// for an unreadable directory.
///
/// # Errors
/// Returns a [`SettleError`]. A failed rename is only logged, and the next start retries it.
pub fn settle<D: Disk>(
    directories: &mut [Option<&mut LogDirectory<D>>],
    place: &TopicPartition,
    topic_id: TopicId,
    assigned: Option<DirectoryId>,
    mut unique: impl FnMut() -> Option<Uuid>,
) -> Result<Option<usize>, SettleError> {
    let mut holders = Vec::new();
    let mut places = Vec::new();
    for (at, directory) in directories.iter().enumerate() {
        let Some(directory) = directory else { continue };
        if directory.topic_id_near(place, topic_id)? != Some(topic_id) {
            continue;
        }
        let folder = directory.partition_path(place);
        holders.push(LogCandidate {
            directory: directory.properties().directory_id.unwrap_or(Uuid::ZERO),
            noted: read_note(directory.disk(), &folder)?,
            is_new: is_new(directory.disk(), &folder)?,
        });
        places.push(at);
    }
    let ids: Vec<Option<DirectoryId>> = directories
        .iter()
        .flatten()
        .map(|directory| directory.properties().directory_id)
        .collect();
    match judge(&holders, |id| ids.contains(&Some(id)), assigned) {
        LogLocation::Nowhere => Ok(None),
        LogLocation::WaitsFor(other) => Err(SettleError::WaitsFor(other)),
        LogLocation::Unreadable => Err(SettleError::Unreadable),
        LogLocation::Ambiguous(logs) => {
            let directories = logs.iter().filter_map(|log| directories[places[*log]].as_deref());
            let folders = directories.map(|directory| directory.partition_path(place));
            Err(SettleError::Ambiguous(folders.collect()))
        }
        LogLocation::At {
            log,
            aside,
            note_is_over,
        } => {
            let mut is_settled = true;
            for (at, kind) in aside {
                let directory = directories[places[at]].as_deref_mut();
                let named = directory.zip(unique());
                let set = named.map(|(directory, unique)| directory.set_aside(place, unique, kind));
                match set {
                    Some(Ok(path)) => {
                        info!(partition = %place, folder = %path.display(), "renamed a stale copy of the log after an interrupted move");
                    }
                    Some(Err(error)) => {
                        warn!(partition = %place, %error, "cannot rename a stale copy of the log");
                        is_settled = false;
                    }
                    None => is_settled = false,
                }
            }
            let directory = directories[places[log]].as_deref();
            if note_is_over
                && is_settled
                && holders[log].noted != MoveMarkerState::Nothing
                && let Some(directory) = directory
                && let Err(error) = remove_note(directory.disk(), &directory.partition_path(place))
            {
                warn!(partition = %place, %error, "cannot remove the marker file of a finished move");
            }
            Ok(Some(places[log]))
        }
    }
}

/// Whether the directory has at most an empty segment at offset 0. A log whose records were all deleted is not new,
/// because it still records its end offset.
fn is_new<D: Disk>(disk: &D, folder: &Path) -> io::Result<bool> {
    for entry in disk.list(folder)? {
        if let Some((Kind::Log, base_offset)) = Kind::parse(&entry.name) {
            let size = disk.open(&folder.join(&entry.name), OpenMode::Read)?.size_bytes()?;
            if size > 0 || base_offset > Offset::ZERO {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests;
