//! No committed record is lost while a replica that has all of them is up.
//!
//! If none is up, an election may lose records only at an operator's command, or after a disk was lost and most replicas lack
//! them. Where logs are not synced, one replica that has them is enough.
//!
//! The exception is the case that no election can decide (docs/decisions/0026): a snapshot has erased the only trace of the epoch
//! that committed records of an earlier one, and the winner has records of an epoch in between.

use std::collections::BTreeMap;

use metadata::image::LeaderRecoveryState;
use metadata::{Delta, Image};
use model::{BrokerId, Offset, PartitionIndex};
use replication::Replica;
use storage::{LogReader, SimDisk};

use super::committed_records::CommittedRecords;
use super::fresh_reports::FreshReports;
use crate::scenario::TOPIC;

pub(crate) type Logs = BTreeMap<(PartitionIndex, BrokerId), LogReader<SimDisk>>;

#[derive(Default)]
pub(crate) struct CompleteLeader {
    /// The last log that each replica had open.
    pub(super) last_logs: Logs,
    pub(crate) has_lost_disk: bool,
    pub(super) is_durable: bool,
    /// An election has lost records, and was allowed to. The other rules no longer hold.
    pub(crate) has_lost_records: bool,
}

impl CompleteLeader {
    /// A deposed leader can still commit what its followers had confirmed. If one of them has lost its disk and a comparison has
    /// gone without these records, that is the loss which the election was allowed, seen late.
    pub(crate) fn check_late_commit(&mut self, index: PartitionIndex, replica: &Replica<SimDisk>, image: &Image) {
        let Some(partition) = image.topics.partition(TOPIC, index) else {
            return;
        };
        if self.has_lost_disk
            && replica.is_leader()
            && Some(replica.state().leader_epoch) < partition.last_comparison.0
            && let Some(last) = Offset::from_wire(replica.high_watermark().get() - 1)
        {
            let epoch = replica.log().reader().epoch_of(last);
            let others = partition.replicas.iter().filter(|id| **id != replica.broker());
            let mut logs = others.filter_map(|id| self.last_logs.get(&(index, *id)));
            let has_it = |log: &LogReader<SimDisk>| {
                last < log.log_start_offset() || (last < log.log_end_offset() && log.epoch_of(last) == epoch)
            };
            self.has_lost_records |= !logs.any(has_it);
        }
    }

    /// Checks the elections between two images. `running` has the logs that are open now.
    pub(crate) fn check(
        &mut self,
        (before, delta, after): (&Image, &Delta, &Image),
        committed: &BTreeMap<PartitionIndex, CommittedRecords>,
        running: &Logs,
        reports: &FreshReports,
    ) {
        for (&index, records) in committed {
            let Some(partition) = after.topics.partition(TOPIC, index) else {
                continue;
            };
            let is_complete = |logs: &Logs, id| records.are_in(logs.get(&(index, id)));
            let earlier = before.topics.partition(TOPIC, index);
            let Some(earlier) = earlier.filter(|earlier| earlier.leader_epoch != partition.leader_epoch) else {
                continue;
            };

            // One commit can have an election, and the fencing that leaves its winner only eligible.
            let has_compared = earlier.last_comparison.0 != partition.last_comparison.0;
            let fenced_winner = partition.eligible_leader_replicas.last().filter(|_| has_compared);
            let winner = partition.leader.or(fenced_winner.copied());
            let Some(leader) = winner.filter(|id| !is_complete(&self.last_logs, *id)) else {
                continue;
            };

            let log = self.last_logs.get(&(index, leader));
            let winning_epoch = log.and_then(|log| log.epoch_of(Offset::from_wire(log.log_end_offset().get() - 1)?));
            if self.has_lost_disk
                && (records.last_epoch() < winning_epoch && winning_epoch < Some(records.epoch))
                && reports.have_forgotten(index, partition.leader_epoch, records.epoch)
            {
                self.has_lost_records = true;
                continue;
            }
            for &id in &partition.replicas {
                // A broker that was fenced and unfenced between the images may have been down at the election.
                let is_up = before.cluster.is_active(id)
                    && !delta.brokers.contains(&id)
                    && after.cluster.has_online_directory(id, partition.directory_of(id));
                assert!(
                    !(is_up && is_complete(running, id)),
                    "leader {leader} of partition {index} lacks committed records that broker {id} has"
                );
            }
            let established = partition
                .replicas
                .iter()
                .filter(|id| !partition.adding_replicas.contains(id));
            let copies = established.clone().filter(|id| {
                let log = self.last_logs.get(&(index, **id));
                after.cluster.has_online_directory(**id, partition.directory_of(**id))
                    && records.are_in(log)
                    && log.is_some_and(|log| !self.is_durable || log.synced_offset() >= records.end)
            });
            let copies_max = if self.is_durable { established.count() / 2 } else { 0 };
            let is_beyond_help = self.has_lost_disk && copies.count() <= copies_max;
            assert!(
                is_beyond_help || partition.leader_recovery_state == LeaderRecoveryState::Recovering,
                "leader {leader} of partition {index} lacks committed records"
            );
            self.has_lost_records = true;
        }
    }
}
