//! The errors of the metadata log.

use std::io;

use metadata::ReplayError;
use model::Offset;
use model::record_batch::BatchError;
use protocol::DecodeError;
use raft::{ControlRecordError, QuorumStateError, SnapshotId};
use storage::{AppendError, CheckpointError, OpenError, ReadError};

use crate::snapshot_file::SnapshotError;

/// Why the metadata log cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum MetadataLogError {
    #[error("{what}")]
    Io {
        what: &'static str,
        #[source]
        error: io::Error,
    },
    #[error("cannot open the metadata log")]
    Open(#[from] OpenError),
    #[error("cannot read the metadata log")]
    Read(#[from] ReadError),
    #[error("cannot append to the metadata log")]
    Append(#[from] AppendError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    QuorumState(#[from] QuorumStateError),
    #[error("cannot read the recovery point of the metadata log")]
    Checkpoint(#[from] CheckpointError),
    #[error("the batch at offset {offset} is corrupt")]
    Batch {
        offset: Offset,
        #[source]
        error: BatchError,
    },
    #[error("cannot decode the record at offset {offset}")]
    Decode {
        offset: Offset,
        #[source]
        error: DecodeError,
    },
    #[error("the control record at offset {offset} is invalid")]
    Control {
        offset: Offset,
        #[source]
        error: ControlRecordError,
    },
    #[error("the record at offset {offset} is inconsistent with earlier records")]
    Replay {
        offset: Offset,
        #[source]
        error: ReplayError,
    },
    #[error("snapshot {id} has a record that is inconsistent with earlier records")]
    SnapshotReplay {
        id: SnapshotId,
        #[source]
        error: ReplayError,
    },
    #[error(
        "records are missing: the log starts at offset {log_start}, but the newest snapshot ends at {snapshot_end}"
    )]
    Gap { log_start: Offset, snapshot_end: Offset },
    #[error("the log is corrupt between offsets {from} and {to}")]
    Damaged { from: Offset, to: Offset },
    #[error("the metadata log {0} is missing")]
    Removed(std::path::PathBuf),
    #[error("no metadata checkpoint or log found: format the metadata directory first")]
    NotFormatted,
    #[error("the leader sent a batch at offset {offset} that does not continue the log")]
    OutOfOrder { offset: Offset },
}

impl MetadataLogError {
    /// Whether stored bytes are corrupt or missing. A copy from another node cures that, unlike a failing disk or a record
    /// that this release cannot read.
    #[must_use]
    pub fn is_data_loss(&self) -> bool {
        match self {
            MetadataLogError::Snapshot(error) => {
                matches!(error, SnapshotError::Batch { .. } | SnapshotError::Incomplete { .. })
            }
            MetadataLogError::QuorumState(error) => !matches!(error, QuorumStateError::Version(_)),
            MetadataLogError::Read(ReadError::Corrupt(_))
            | MetadataLogError::Checkpoint(CheckpointError::Malformed { .. })
            | MetadataLogError::Batch { .. }
            | MetadataLogError::Gap { .. }
            | MetadataLogError::Damaged { .. }
            | MetadataLogError::Removed(_) => true,
            _ => false,
        }
    }

    pub(crate) fn is_disk_full(&self) -> bool {
        match self {
            MetadataLogError::Io { error, .. } | MetadataLogError::Snapshot(SnapshotError::Io { error, .. }) => {
                storage::disk::is_full(error)
            }
            MetadataLogError::Append(error) => matches!(error, AppendError::DiskFull),
            _ => false,
        }
    }

    pub(crate) fn io(what: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |error| MetadataLogError::Io { what, error }
    }
}
