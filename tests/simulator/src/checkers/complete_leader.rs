//! No committed record is lost while a replica that has all of them is up.
//!
//! If none is up, an election may lose records only after a disk was lost or at an operator's command.

use std::collections::BTreeMap;

use metadata::Image;
use metadata::image::LeaderRecoveryState;
use model::{BrokerId, PartitionIndex};
use storage::{LogReader, SimDisk};

use super::committed_records::CommittedRecords;
use crate::scenario::TOPIC;

pub(crate) type Logs = BTreeMap<(PartitionIndex, BrokerId), LogReader<SimDisk>>;

#[derive(Default)]
pub(crate) struct CompleteLeader {
    /// The last log that each replica had open.
    pub(super) last_logs: Logs,
    pub(crate) has_lost_disk: bool,
    /// An election has lost records, and was allowed to. The other rules no longer hold.
    pub(crate) has_lost_records: bool,
}

impl CompleteLeader {
    /// Checks the elections between two images. `running` has the logs that are open now.
    pub(crate) fn check(
        &mut self,
        (before, after): (&Image, &Image),
        committed: &BTreeMap<PartitionIndex, CommittedRecords>,
        running: &Logs,
    ) {
        for (&index, records) in committed {
            let Some(partition) = after.topics.partition(TOPIC, index) else {
                continue;
            };
            let is_complete = |logs: &Logs, id| records.are_in(logs.get(&(index, id)));
            let is_new = before
                .topics
                .partition(TOPIC, index)
                .is_some_and(|it| it.leader_epoch != partition.leader_epoch);
            let Some(leader) = partition
                .leader
                .filter(|id| is_new && !is_complete(&self.last_logs, *id))
            else {
                continue;
            };
            for &id in &partition.replicas {
                let is_up = before.cluster.is_active(id)
                    && before.cluster.broker(id) == after.cluster.broker(id)
                    && after.cluster.has_online_directory(id, partition.directory_of(id));
                assert!(
                    !(is_up && is_complete(running, id)),
                    "leader {leader} of partition {index} lacks committed records that broker {id} has"
                );
            }
            assert!(
                self.has_lost_disk || partition.leader_recovery_state == LeaderRecoveryState::Recovering,
                "leader {leader} of partition {index} lacks committed records"
            );
            self.has_lost_records = true;
        }
    }
}
