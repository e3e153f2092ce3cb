//! The candidate role: the node has incremented the epoch and votes for itself.
//!
//! Its own vote counts once it is on disk. It becomes leader with a majority of votes. With one voter, its own vote is
//! the majority.

use model::ControllerEpoch;

use crate::leader::Leader;
use crate::{QuorumState, ReplicaKey};

#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub(crate) epoch: ControllerEpoch,
}

impl Candidate {
    /// Returns the state that must be on disk before the vote counts.
    pub(crate) fn vote(&self, node: ReplicaKey) -> QuorumState {
        QuorumState {
            epoch: self.epoch,
            leader: None,
            voted: Some((node.id, Some(node.directory))),
        }
    }

    /// Becomes leader after receiving all votes.
    pub(crate) fn win(&self) -> Leader {
        Leader::new(self.epoch)
    }
}
