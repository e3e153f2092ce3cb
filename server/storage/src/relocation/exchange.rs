//! Replaces a log with its complete copy: steps 1 to 5 of the diagram in [`super`].

use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

use model::{Offset, Timestamp, TopicPartition, Uuid};
use tracing::{error, warn};

use super::copying::{CopyError, Copying};
use super::note::{MoveMarker, remove_note};
use crate::disk::Disk;
use crate::log_directory::{FolderKind, LogDirectory};
use crate::partition_log::PartitionLog;
use crate::recovery::{OpenError, Start};

/// The log in its new directory.
pub struct Exchanged<D: Disk> {
    pub log: PartitionLog<D>,
    /// The renamed old directory, to remove once the controller knows the new location. `None` if the rename failed, in
    /// which case the next start retries it.
    pub set_aside: Option<PathBuf>,
}

/// An error that prevented a move.
#[derive(Debug, thiserror::Error)]
pub enum ExchangeError {
    #[error(transparent)]
    Copy(#[from] CopyError),
    /// The log is offline, a log directory has no id, or the destination already has the partition.
    #[error("the log cannot be moved: {0}")]
    Unfit(&'static str),
    #[error("the copy does not match the log: the copy has {copy}; the log has {log}")]
    Differs { copy: String, log: String },
    #[error("cannot open the copy")]
    Open(#[from] OpenError),
    #[error("cannot replace the log with its copy")]
    Io(#[from] io::Error),
}

/// The source directory, destination directory and partition of a move.
pub struct MoveEndpoints<'a, D: Disk> {
    pub from: &'a mut LogDirectory<D>,
    pub to: &'a mut LogDirectory<D>,
    pub place: &'a TopicPartition,
}

/// Completes the copy and makes it the current log. The caller must hold the log's lock with no sync running, and must
/// send later appends to the returned log. `unique` identifies the move in markers and directory names.
///
/// # Errors
/// On error the log stays in its old directory, or goes offline if the rollback cannot be written.
/// [`CopyError::Behind`] means that more than `bytes_max` bytes remained and nothing changed.
pub fn exchange<D: Disk>(
    sides: MoveEndpoints<'_, D>,
    copying: &mut Copying<D>,
    log: &PartitionLog<D>,
    high_watermark: Offset,
    (unique, bytes_max): (Uuid, u64),
    now: Timestamp,
) -> Result<Exchanged<D>, ExchangeError> {
    let MoveEndpoints { from, to, place } = sides;
    if log.is_offline() {
        return Err(ExchangeError::Unfit("it is offline"));
    }
    let directory_id = |directory: &LogDirectory<D>| directory.properties().directory_id;
    let Some((from_id, to_id)) = directory_id(from).zip(directory_id(to)) else {
        return Err(ExchangeError::Unfit("a directory has no id"));
    };
    let note = MoveMarker {
        id: unique,
        from: from_id,
        to: to_id,
    };
    if to.has_folder(place)? {
        return Err(ExchangeError::Unfit(
            "the destination already has a directory for this partition",
        ));
    }
    copying.complete(log, bytes_max)?;
    note.write(to.disk(), copying.directory())?;
    record(from, to, place, log, high_watermark)?;
    match promote(from, to, place, copying, log, note, now) {
        Ok(moved) => Ok(Exchanged {
            log: moved,
            set_aside: leave(from, to, place, unique),
        }),
        Err(error) => {
            withdraw(from, to, place, log, unique);
            Err(error)
        }
    }
}

/// Step 1: durably writes the checkpoints that the next start needs.
fn record<D: Disk>(
    from: &LogDirectory<D>,
    to: &mut LogDirectory<D>,
    place: &TopicPartition,
    log: &PartitionLog<D>,
    high_watermark: Offset,
) -> io::Result<()> {
    to.set_recovery_point(place, log.log_end_offset());
    to.set_log_start(place, log.log_start_offset());
    // The whole copy is durable, so it is committed as soon as it becomes the current log.
    to.set_high_watermark(place, high_watermark.max(log.log_end_offset()));
    to.write_recovery_points()?;
    to.write_log_starts()?;
    to.write_high_watermarks()?;
    if let Some(offset) = from.cleaned_to(place) {
        to.set_cleaned_to(place, offset);
        to.write_cleaned_to()?;
    }
    to.write_in_sync_epochs(from.in_sync_epoch_of(place).map(|epoch| (place, epoch)))
}

/// Runs steps 2 and 3 and verifies the result.
fn promote<D: Disk>(
    from: &LogDirectory<D>,
    to: &LogDirectory<D>,
    place: &TopicPartition,
    copying: &Copying<D>,
    log: &PartitionLog<D>,
    note: MoveMarker,
    now: Timestamp,
) -> Result<PartitionLog<D>, ExchangeError> {
    note.write(from.disk(), log.directory())?;
    let path = to.adopt_future(copying.directory(), place)?;
    let start = Start {
        clean: true,
        recovery_point: log.log_end_offset(),
        log_start_offset: log.log_start_offset(),
        had_segment_list: false,
    };
    let (mut moved, _) = PartitionLog::open(to.disk().clone(), &path, log.options().clone(), start, now)?;
    // An epoch without records is not restored when the copy is opened.
    if let Some(epoch) = log.latest_epoch() {
        moved.begin_epoch(epoch);
    }
    moved.inherit_markers(log);
    let (copy, original) = (describe(&moved), describe(log));
    if copy != original {
        return Err(ExchangeError::Differs { copy, log: original });
    }
    Ok(moved)
}

/// Describes the properties that a move must preserve.
fn describe<D: Disk>(log: &PartitionLog<D>) -> String {
    let (start, end) = (log.log_start_offset(), log.log_end_offset());
    let epochs = log.shared().with_epochs(|epochs| epochs.to_text().replace('\n', " "));
    let damage = log.damage();
    let bytes = log.size_bytes();
    format!("offsets {start} to {end}, {bytes} bytes, epochs {epochs}, corrupt ranges {damage:?}")
}

/// Runs steps 4 and 5. The move stands even if they fail, and the next start completes them.
fn leave<D: Disk>(
    from: &mut LogDirectory<D>,
    to: &LogDirectory<D>,
    place: &TopicPartition,
    unique: Uuid,
) -> Option<PathBuf> {
    let set_aside = match from.delete_partition(place, unique) {
        Ok(path) => path,
        Err(error) => {
            error!(partition = %place, %error, "the log was moved, but its old directory cannot be marked for deletion");
            return None;
        }
    };
    if let Err(error) = remove_note(to.disk(), &to.partition_path(place)) {
        warn!(partition = %place, %error, "cannot remove the marker file of a finished move");
    }
    Some(set_aside)
}

/// Rolls back a move: removes the source's marker first, then the promoted copy if there is one.
fn withdraw<D: Disk>(
    from: &LogDirectory<D>,
    to: &mut LogDirectory<D>,
    place: &TopicPartition,
    log: &PartitionLog<D>,
    unique: Uuid,
) {
    if let Err(error) = remove_note(from.disk(), &from.partition_path(place)) {
        // The next start may choose the copy, so this log must not acknowledge any more records.
        error!(partition = %place, %error, "cannot roll back a failed move: the log is offline");
        log.shared().offline.store(true, Ordering::Release);
        return;
    }
    // Rename before removing, so a crash cannot leave a partial copy under the partition's name.
    let aside = match to.has_folder(place) {
        Ok(true) => to
            .set_aside(place, unique, FolderKind::Deleted)
            .and_then(|path| to.remove_folder(&path)),
        Ok(false) => Ok(()),
        Err(error) => Err(error),
    };
    if let Err(error) = aside {
        warn!(partition = %place, %error, "cannot remove the copy left by a failed move");
    }
}
