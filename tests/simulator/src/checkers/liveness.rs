//! After the faults have ended, the quorum commits again and every node follows it. Every partition takes writes and
//! has all its replicas in sync, except for a node that is dead.

use metadata::Image;
use model::{BrokerId, Offset};
use replication::PartitionState;
use storage::SimDisk;

use crate::scenario::{Membership, Scenario, TOPIC, TRANSACTIONS_PARTITION};

/// Returns what is still missing. `committed` is the committed offset at the time of healing.
pub(crate) fn check(
    running: &[&quorum::Node<SimDisk>],
    scenario: &Scenario,
    dead: Option<BrokerId>,
    committed: Offset,
    has_new_write: bool,
) -> Result<(), String> {
    if running.len() + usize::from(dead.is_some()) < scenario.ids().len() {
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
pub(crate) fn check_partitions(
    image: &Image,
    scenario: &Scenario,
    dead: Option<BrokerId>,
    before: &[u64],
    now: &[u64],
) -> Result<(), String> {
    let topic = image.topics.by_name(TOPIC).ok_or("the topic is not created")?;
    for ((index, partition), (before, now)) in topic.partitions.iter().zip(before.iter().zip(now)) {
        let live: Vec<_> = partition.replicas.iter().filter(|id| Some(**id) != dead).collect();
        // A replica that has withdrawn cannot lead, not even at an operator's command.
        let has_disk = |id: &&BrokerId| image.cluster.has_online_directory(**id, partition.directory_of(**id));
        if partition.leader.is_none() && !live.iter().any(has_disk) {
            continue;
        }
        let can_commit = live.len() >= PartitionState::of(partition, scenario.in_sync_min).in_sync_min;
        // Transactions may all wait for another partition. `EndedTransactions` checks that they go on when they can.
        let must_grow = can_commit && *index != TRANSACTIONS_PARTITION;
        if (must_grow && before == now) || !live.iter().all(|id| partition.in_sync_replicas.contains(id)) {
            return Err(format!("partition {index} does not recover: {partition:?}"));
        }
    }
    Ok(())
}
