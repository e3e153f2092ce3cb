//! The leader commits only what a majority of the voters has synced, and only up to a record of its own epoch.

use std::collections::BTreeMap;

use model::Offset;
use raft::{ReplicaKey, VoterSet};
use storage::SimDisk;

/// The synced offset of each replica after its last step.
#[derive(Default)]
pub(crate) struct SyncedMajority(BTreeMap<ReplicaKey, Offset>);

impl SyncedMajority {
    /// `before` is the node's previous high watermark.
    pub(crate) fn check(&mut self, node: &quorum::Node<SimDisk>, before: Offset) {
        let (log, committed) = (node.log(), node.high_watermark());
        self.0.insert(node.raft().node(), log.synced_offset());
        if !node.is_active() || committed == before {
            return;
        }
        let is_majority = |voters: &VoterSet| {
            voters
                .iter()
                .filter(|voter| self.0.get(&voter.key) >= Some(&committed))
                .count()
                > voters.len() / 2
        };
        // The step may have appended the next voter set after the commit.
        let is_synced = is_majority(log.voters()) || log.history().voters_at(committed).is_some_and(is_majority);
        assert!(
            is_synced,
            "offset {committed} is committed, but the replicas have synced {:?}",
            self.0
        );
        assert_eq!(
            node.image().epoch,
            node.raft().epoch(),
            "the leader committed up to an earlier epoch"
        );
    }
}
