//! The rules that every run must keep, one in each file.

mod acknowledged_metadata;
mod committed_prefix;
mod committed_records;
pub(crate) mod complete_leader;
mod electable_replicas;
pub(crate) mod fresh_reports;
mod group_offset;
mod high_watermark;
mod kept_tombstones;
pub(crate) mod latest_values;
pub(crate) mod liveness;
mod metadata_high_watermark;
mod one_leader;
mod one_vote;
mod one_voter_change;
pub(crate) mod stopped_broker;
mod synced_majority;

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata::{Delta, Image};
use model::{BrokerId, Offset, PartitionIndex};
use replication::Replica;
use storage::{Durability, SimDisk};

use crate::event::ProcessId;
use crate::scenario::{GROUPS_PARTITION, PARTITIONS};
use committed_records::CommittedRecords;

#[derive(Default)]
pub(crate) struct Checkers {
    pub(crate) acknowledged_metadata: acknowledged_metadata::AcknowledgedMetadata,
    pub(crate) committed_prefix: committed_prefix::CommittedPrefix,
    pub(crate) complete_leader: complete_leader::CompleteLeader,
    pub(crate) fresh_reports: fresh_reports::FreshReports,
    pub(crate) one_vote: one_vote::OneVote,
    pub(crate) group_offset: group_offset::GroupOffset,
    /// The newest image that any node has seen committed.
    pub(crate) image: Arc<Image>,
    records: BTreeMap<PartitionIndex, CommittedRecords>,
    electable: electable_replicas::ElectableReplicas,
    high_watermark: metadata_high_watermark::MetadataHighWatermark,
    one_leader: one_leader::OneLeader,
    synced_majority: synced_majority::SyncedMajority,
}

impl Checkers {
    pub(crate) fn new(durability: Durability) -> Self {
        let mut checkers = Checkers::default();
        checkers.complete_leader.is_durable = durability == Durability::Fsync;
        checkers
    }

    pub(crate) fn on_image(
        &mut self,
        node: BrokerId,
        delta: &Delta,
        image: &Arc<Image>,
        running: &complete_leader::Logs,
    ) {
        self.committed_prefix.on_image(node, image);
        if image.end_offset > self.image.end_offset {
            if !self.complete_leader.has_lost_records {
                self.complete_leader
                    .check((&self.image, delta, image), &self.records, running, &self.fresh_reports);
            }
            self.fresh_reports.check((&self.image, delta, image));
            self.image = image.clone();
        }
    }

    pub(crate) fn records(&mut self, index: PartitionIndex) -> &mut CommittedRecords {
        self.records.entry(index).or_default()
    }

    /// Returns, for each partition, a number that changes with every acknowledgement.
    pub(crate) fn acknowledgements(&mut self) -> Vec<u64> {
        let counts = (0..PARTITIONS).map(PartitionIndex::new).map(|index| match index {
            GROUPS_PARTITION => self.group_offset.acknowledged.1 as u64,
            _ => self.records(index).acknowledgements,
        });
        counts.collect()
    }

    /// Checks a replica after an input. `checked` is its high watermark at the previous check.
    pub(crate) fn after_replica_step(
        &mut self,
        index: PartitionIndex,
        replica: &Replica<SimDisk>,
        checked: &mut Offset,
    ) -> anyhow::Result<()> {
        self.complete_leader
            .last_logs
            .insert((index, replica.broker()), replica.log().reader());
        self.complete_leader.check_late_commit(index, replica, &self.image);
        if self.complete_leader.has_lost_records {
            return Ok(());
        }
        let records = self.records.entry(index).or_default();
        let before = std::mem::replace(checked, replica.high_watermark());
        let read = records.check(replica, before);
        high_watermark::check(replica, before, records);
        self.electable.check(index, replica, records.end, &self.image);
        read
    }

    /// Checks a replica after a round of compaction in which it removed tombstones.
    pub(crate) fn after_tombstone_removal(&self, index: PartitionIndex, replica: &Replica<SimDisk>) {
        kept_tombstones::check(index, replica, &self.image, &self.complete_leader.last_logs);
    }

    /// Checks a quorum node after an input.
    pub(crate) fn after_step(&mut self, process: ProcessId, node: &quorum::Node<SimDisk>) {
        let before = self.high_watermark.advance(process, node.high_watermark());
        self.one_leader.check(process, node.raft());
        one_voter_change::check(node);
        self.synced_majority.check(node, before);
        self.committed_prefix.check(node, before);
    }
}
