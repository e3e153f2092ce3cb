//! After the faults have ended, the quorum commits again and every node follows it.

use model::Offset;
use storage::SimDisk;

use crate::scenario::{Membership, Scenario};

/// Returns what is still missing. `committed` is the committed offset at the time of healing.
pub(crate) fn check(
    running: &[&quorum::Node<SimDisk>],
    scenario: &Scenario,
    committed: Offset,
    has_new_write: bool,
) -> Result<(), String> {
    if running.len() < scenario.ids().len() {
        return Err("a node is down".to_owned());
    }
    if !has_new_write {
        return Err("no write is acknowledged".to_owned());
    }
    for node in running {
        let key = node.raft().node();
        if node.image().end_offset <= committed {
            return Err(format!("node {} does not catch up", key.id));
        }
        let must_vote = scenario.membership == Membership::AutoJoin && key.id.get() <= scenario.controllers;
        if must_vote && !node.log().voters().is_voter(key) {
            return Err(format!("node {} does not become a voter", key.id));
        }
    }
    Ok(())
}
