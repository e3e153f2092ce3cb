//! An epoch of the quorum has at most one leader, and no node returns to an earlier epoch.

use std::collections::BTreeMap;

use model::ControllerEpoch;
use raft::{Raft, ReplicaKey, RoleName};

use crate::event::ProcessId;

#[derive(Default)]
pub(crate) struct OneLeader {
    leaders: BTreeMap<ControllerEpoch, ProcessId>,
    epochs: BTreeMap<ReplicaKey, ControllerEpoch>,
}

impl OneLeader {
    pub(crate) fn check(&mut self, process: ProcessId, raft: &Raft) {
        let epoch = raft.epoch();
        let before = self.epochs.insert(raft.node(), epoch).unwrap_or_default();
        assert!(before <= epoch, "{process:?} went back from epoch {before} to {epoch}");
        if raft.role() == RoleName::Leader {
            assert_eq!(
                *self.leaders.entry(epoch).or_insert(process),
                process,
                "epoch {epoch} has two leaders"
            );
        }
    }
}
