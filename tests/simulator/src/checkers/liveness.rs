//! After the faults have ended, the quorum commits again and every node follows it. Every partition takes writes and
//! has all its replicas in sync.

use metadata::Image;
use model::Offset;
use storage::SimDisk;

use crate::scenario::{Membership, Scenario, TOPIC};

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

/// Returns what is still missing, given each partition's acknowledgements at the time of healing and now.
pub(crate) fn check_partitions(image: &Image, before: &[u64], now: &[u64]) -> Result<(), String> {
    let topic = image.topics.by_name(TOPIC).ok_or("the topic is not created")?;
    for ((index, partition), (before, now)) in topic.partitions.iter().zip(before.iter().zip(now)) {
        // If the last leader lost its disk and all others crashed, only an operator may choose the next (KIP-966).
        let has_lost_disk = |id: &_| !image.cluster.has_online_directory(*id, partition.directory_of(*id));
        let mut candidates = partition
            .eligible_leader_replicas
            .iter()
            .chain(&partition.last_known_leaders)
            .peekable();
        if partition.leader.is_none() && candidates.peek().is_some() && candidates.all(has_lost_disk) {
            continue;
        }
        if before == now || partition.in_sync_replicas.len() < partition.replicas.len() {
            return Err(format!("partition {index} does not recover: {partition:?}"));
        }
    }
    Ok(())
}
