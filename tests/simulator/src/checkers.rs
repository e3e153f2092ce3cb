//! The rules that every run must keep, one in each file.

mod acknowledged_metadata;
mod committed_prefix;
pub(crate) mod liveness;
mod metadata_high_watermark;
mod one_leader;
mod one_vote;
mod one_voter_change;
mod synced_majority;

use storage::SimDisk;

use crate::event::ProcessId;

#[derive(Default)]
pub(crate) struct Checkers {
    pub(crate) acknowledged_metadata: acknowledged_metadata::AcknowledgedMetadata,
    pub(crate) committed_prefix: committed_prefix::CommittedPrefix,
    pub(crate) one_vote: one_vote::OneVote,
    high_watermark: metadata_high_watermark::MetadataHighWatermark,
    one_leader: one_leader::OneLeader,
    synced_majority: synced_majority::SyncedMajority,
}

impl Checkers {
    /// Checks a quorum node after an input.
    pub(crate) fn after_step(&mut self, process: ProcessId, node: &quorum::Node<SimDisk>) {
        let before = self.high_watermark.advance(process, node.high_watermark());
        self.one_leader.check(process, node.raft());
        one_voter_change::check(node);
        self.synced_majority.check(node, before);
        self.committed_prefix.check(node, before);
    }
}
