//! The rules that every run must keep, one in each file.

mod aborted_records;
mod acknowledged_commits;
mod acknowledged_metadata;
mod archive_objects;
pub(crate) mod balanced_replicas;
mod committed_prefix;
mod committed_records;
pub(crate) mod complete_leader;
mod due_markers;
mod electable_replicas;
pub(crate) mod ended_transactions;
mod exact_results;
mod fresh_metadata;
pub(crate) mod fresh_reports;
mod group_offset;
mod high_watermark;
mod history;
mod kept_tombstones;
pub(crate) mod latest_values;
pub(crate) mod liveness;
mod metadata_high_watermark;
mod named_objects;
mod one_history;
mod one_instant;
mod one_leader;
mod one_vote;
mod one_voter_change;
mod restored_log;
mod restored_positions;
mod restored_records;
mod restored_transactions;
mod stable_offset;
pub(crate) mod stopped_broker;
mod synced_majority;
mod transactional_offsets;
mod whole_transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use archive::PointId;
use metadata::{Delta, Image};
use model::{BrokerId, Monotonic, Offset, PartitionIndex};
use replication::Replica;
use storage::{Durability, SimDisk};

use crate::batches::Record;
use crate::event::ProcessId;
use crate::scenario::{GROUPS_PARTITION, TRANSACTIONS_PARTITION};
use crate::transactions::processor::INPUT;
use committed_records::CommittedRecords;

#[derive(Default)]
pub(crate) struct Checkers {
    pub(crate) acknowledged_metadata: acknowledged_metadata::AcknowledgedMetadata,
    pub(crate) committed_prefix: committed_prefix::CommittedPrefix,
    pub(crate) complete_leader: complete_leader::CompleteLeader,
    pub(crate) fresh_reports: fresh_reports::FreshReports,
    pub(crate) one_vote: one_vote::OneVote,
    pub(crate) group_offset: group_offset::GroupOffset,
    pub(crate) acknowledged_commits: acknowledged_commits::AcknowledgedCommits,
    pub(crate) transactions: whole_transactions::WholeTransactions,
    pub(crate) results: exact_results::ExactResults,
    pub(crate) named_objects: named_objects::NamedObjects,
    pub(crate) one_history: one_history::OneHistory,
    pub(crate) one_instant: one_instant::OneInstant,
    pub(crate) restored_transactions: restored_transactions::RestoredTransactions,
    /// The backup points that have passed all checks.
    pub(crate) whole_points: BTreeSet<PointId>,
    /// The newest image that any node has seen committed.
    pub(crate) image: Arc<Image>,
    /// The nodes that have applied committed metadata.
    pub(crate) nodes_with_commits: BTreeSet<BrokerId>,
    /// Whether only the planners move replicas.
    pub(crate) is_balancing: bool,
    records: BTreeMap<PartitionIndex, CommittedRecords>,
    stable_offsets: BTreeMap<PartitionIndex, Offset>,
    electable: electable_replicas::ElectableReplicas,
    fresh_metadata: fresh_metadata::FreshMetadata,
    high_watermark: metadata_high_watermark::MetadataHighWatermark,
    one_leader: one_leader::OneLeader,
    restored_records: restored_records::RestoredRecords,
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
        self.nodes_with_commits.insert(node);
        if image.end_offset > self.image.end_offset {
            if !self.complete_leader.has_lost_records {
                self.complete_leader
                    .check((&self.image, delta, image), &self.records, running, &self.fresh_reports);
            }
            self.fresh_reports.check((&self.image, delta, image));
            if self.is_balancing {
                balanced_replicas::check_change(&self.image, image);
            }
            self.image = image.clone();
        }
    }

    pub(crate) fn records(&mut self, index: PartitionIndex) -> &mut CommittedRecords {
        self.records.entry(index).or_default()
    }

    /// Returns, for each partition, a number that changes with every acknowledgement.
    pub(crate) fn acknowledgements(&mut self) -> Vec<u64> {
        let counts = (0..=TRANSACTIONS_PARTITION.get())
            .map(PartitionIndex::new)
            .map(|index| match index {
                GROUPS_PARTITION => self.group_offset.acknowledged.1 as u64,
                TRANSACTIONS_PARTITION => self.records.get(&index).map_or(0, |it| it.end.get() as u64),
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
        let mut news = history::News::default();
        let read = records.check(replica, before, &mut news);
        for (transaction, commits) in news.ended {
            self.transactions.on_outcome(transaction, commits, "a marker");
        }
        for record in &news.visible {
            records.values.apply(record);
            self.results.on_visible(index, record);
        }
        self.restored_records.on_visible(index, news.visible);
        self.one_instant.on_committed(index, records.end);
        stable_offset::check(replica, records, self.stable_offsets.entry(index).or_default());
        high_watermark::check(replica, before, records);
        self.electable.check(index, replica, records.end, &self.image);
        read
    }

    /// Checks what a committed read has returned between `from` and the replica's last stable offset.
    pub(crate) fn on_committed_read(
        &self,
        index: PartitionIndex,
        replica: &Replica<SimDisk>,
        from: Offset,
        read: &[Record],
    ) {
        if !self.complete_leader.has_lost_records {
            let history = &self.records[&index].history;
            aborted_records::check(index, replica.broker(), read, history);
            acknowledged_commits::check_read(replica, from, read, history);
        }
    }

    pub(crate) fn on_end_acknowledged(&mut self, id: &'static str, transaction: usize, commits: bool) {
        self.transactions.on_outcome(transaction, commits, "the coordinator");
        if commits {
            self.acknowledged_commits.on_commit(id, transaction, &self.records);
        }
    }

    /// Returns the offset below which neither the processor nor a transactional producer needs a record.
    pub(crate) fn deletable(&self, index: PartitionIndex) -> Offset {
        let history = &self.records[&index].history;
        let processed = match index {
            INPUT => self.results.last.position,
            _ => self.results.state_offset,
        };
        history
            .last_batches
            .values()
            .copied()
            .fold(processed.min(history.stable()), Offset::min)
    }

    /// Checks a replica after a round of compaction in which it removed tombstones.
    pub(crate) fn after_tombstone_removal(&self, index: PartitionIndex, replica: &Replica<SimDisk>) {
        kept_tombstones::check(index, replica, &self.image, &self.complete_leader.last_logs);
    }

    /// Checks a quorum node after an input.
    pub(crate) fn after_step(&mut self, process: ProcessId, node: &quorum::Node<SimDisk>, now: Monotonic) {
        self.fresh_metadata.check(node, now);
        let before = self.high_watermark.advance(process, node.high_watermark());
        self.one_leader.check(process, node.raft());
        one_voter_change::check(node);
        self.synced_majority.check(node, before);
        self.committed_prefix.check(node, before);
    }
}
