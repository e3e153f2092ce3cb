//! Keeps a node running while its disk is too full for `quorum-state`.
//!
//! The core goes on with the new epoch or vote in memory. Until that is saved, none of its messages leave and it begins
//! no epoch. To the other nodes this looks like a broken network, so a crash may safely forget the state. The core
//! still hears who leads, which lets the node's broker reach the active controller.

use model::Offset;
use raft::{Identity, Log, QuorumState};
use storage::Disk;
use tracing::{info, warn};

use super::Node;
use super::output::NodeError;
use crate::metadata_log::MetadataLogError;

impl<D: Disk> Node<D> {
    /// Writes `quorum-state`, or keeps `state` for the next tick if the disk is full.
    pub(super) fn save(&mut self, state: QuorumState) -> Result<(), NodeError> {
        match self.log.save_quorum_state(&state) {
            Ok(()) => {
                if self.unsaved.take().is_some() {
                    info!("wrote quorum-state; taking part in the controller quorum again");
                }
            }
            Err(error) if self.can_wait_out(&error) => {
                if self.unsaved.replace(state).is_none() {
                    warn!("cannot write quorum-state: the disk is full; not voting or fetching until space is freed");
                }
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Writes the identity, or leaves that to the next tick if the disk is full. No message depends on it.
    pub(super) fn save_identity(&mut self, identity: Identity) -> Result<(), NodeError> {
        let saved = self.log.save_identity(&identity);
        self.is_identity_unsaved = saved.as_ref().is_err_and(MetadataLogError::is_disk_full);
        if self.is_identity_unsaved { Ok(()) } else { Ok(saved?) }
    }

    /// Whether a full disk keeps this node from voting or from copying the log.
    pub(crate) fn waits_for_space(&self) -> bool {
        self.unsaved.is_some() || self.full_at == Some(self.log.end())
    }

    /// Whether free space is all that is missing. The only voter must lead in order to start, so it cannot wait then.
    pub(super) fn can_wait_out(&self, error: &MetadataLogError) -> bool {
        let starts_alone = self.latest.end_offset == Offset::ZERO && self.log.voters().is_only(self.raft.node());
        error.is_disk_full() && !self.log.is_offline() && !starts_alone
    }
}
