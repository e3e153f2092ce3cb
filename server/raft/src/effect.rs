//! The effects that the Raft core asks its caller to execute.

use model::{ControllerEpoch, Offset};
use protocol::internal_records::control::ControlRecord;

use crate::QuorumState;

/// An action for the caller. The caller executes effects in order and reports completion as each variant describes.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Write, sync and rename the file, then call [`crate::Raft::on_quorum_state_saved`] with its epoch. A failure is
    /// fatal, because the vote may or may not be on disk.
    SaveQuorumState(QuorumState),
    /// Append the records as one control batch of this epoch, then call [`crate::Raft::on_appended`].
    AppendControl {
        epoch: ControllerEpoch,
        records: Vec<ControlRecord>,
    },
    /// Sync the whole log, then call [`crate::Raft::on_synced`]. One sync may cover several of these effects.
    Sync,
    /// Everything below this offset is committed.
    AdvanceHighWatermark(Offset),
    /// Activate the controller. The first batch of this node's epoch is committed.
    Lead { epoch: ControllerEpoch },
    /// The controller stops: nothing more may be appended in this epoch.
    Resign { epoch: ControllerEpoch },
}
