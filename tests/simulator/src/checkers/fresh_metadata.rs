//! A node that claims to have been caught up at some time knows all metadata that was committed before that time. Its lease on the
//! users and ACLs rests on this claim. A follower can lag by the time that a deposed leader takes to resign.

use std::collections::BTreeMap;

use model::{Monotonic, Offset};
use storage::SimDisk;

/// The times at which the highest committed offset of any node has grown.
#[derive(Default)]
pub(crate) struct FreshMetadata(BTreeMap<Monotonic, Offset>);

impl FreshMetadata {
    pub(crate) fn check(&mut self, node: &quorum::Node<SimDisk>, now: Monotonic) {
        let known = node.high_watermark();
        if self.0.last_key_value().is_none_or(|(_, highest)| *highest < known) {
            self.0.insert(now, known);
        }
        let Some(claimed) = node.raft().caught_up_at() else {
            return;
        };
        let timeout = raft::Tuning::default().fetch_timeout;
        let is_owed = |(at, _): &(&Monotonic, &Offset)| at.plus(timeout + timeout / 2) < claimed;
        let committed = self.0.range(..claimed).rev().find(is_owed).map(|(_, offset)| *offset);
        assert!(
            committed <= Some(known),
            "node {} has {known} and claims to be caught up at {claimed:?}, when {committed:?} was committed",
            node.raft().node().id
        );
    }
}
