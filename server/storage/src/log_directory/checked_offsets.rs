//! Detects damage in the two checkpoints where a wrong digit can bring deleted records back.
//!
//! A log start offset that is too low exposes trimmed records. A cleaner offset that is too high lets old values outlive
//! their tombstones. Kafka's format has no checksum, so each of these checkpoints has a checksummed copy next to it.
//!
//! A valid copy can still be stale, because Kafka and older releases update only the checkpoint. The copy therefore
//! overrides a well-formed checkpoint only where that cannot hide a record.

use std::path::Path;

use model::Offset;
use tracing::{error, warn};

use super::{DirectoryError, read_checkpoint_or_empty};
use crate::checkpoint::{
    CLEANER_CHECKPOINT, CheckpointError, LOG_START_CHECKPOINT, Offsets, read_checkpoint, read_copy,
};
use crate::disk::Disk;
use crate::epoch_files;

/// Reads the log start offsets and restores damaged entries from the copy.
pub(super) fn log_starts<D: Disk>(disk: &D, path: &Path) -> Result<Offsets, DirectoryError> {
    let copy = read_copy(disk, path, LOG_START_CHECKPOINT)?.unwrap_or_default();
    let mut offsets = match read_checkpoint(disk, path, LOG_START_CHECKPOINT) {
        Err(error @ CheckpointError::Malformed { .. }) => {
            error!(path = %path.display(), %error, "checkpoint is corrupt; rebuilding it from its copy and the leader epochs");
            return Ok(copy);
        }
        read => read?,
    };
    for (partition, copied) in copy {
        let recorded = offsets.get(&partition).copied().unwrap_or(Offset::ZERO);
        // An entry that is too high is corrected from the leader epochs when the log opens.
        if copied > recorded && epochs_start(disk, &path.join(partition.to_string())) >= Some(copied) {
            warn!(%partition, %recorded, log_start = %copied, "restored the log start offset from the checkpoint's copy");
            offsets.insert(partition, copied);
        }
    }
    Ok(offsets)
}

/// The start of the oldest leader epoch. Epochs are trimmed with the log, so they show whether the copy describes this log
/// or an earlier topic of the same name. A read error is reported when the partition opens.
fn epochs_start<D: Disk>(disk: &D, partition_path: &Path) -> Option<Offset> {
    let copy = epoch_files::read_copy(disk, partition_path).ok()??;
    copy.epochs.entries().first().map(|first| first.start_offset)
}

/// Reads the cleaner offsets. An entry that differs from the copy is dropped, and that log is cleaned from its start.
pub(super) fn cleaned_to<D: Disk>(disk: &D, path: &Path) -> Result<Offsets, DirectoryError> {
    let mut offsets = read_checkpoint_or_empty(disk, path, CLEANER_CHECKPOINT)?;
    if let Some(copy) = read_copy(disk, path, CLEANER_CHECKPOINT)? {
        offsets.retain(|partition, offset| copy.get(partition) == Some(offset));
    }
    Ok(offsets)
}
