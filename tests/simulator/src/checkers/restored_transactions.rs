//! A whole point that has a commit marker of a transaction, or the decision to commit it, has all its batches.

use std::collections::{BTreeMap, BTreeSet};

use coordinator::transaction::Markers;
use model::{Offset, PartitionIndex};

use super::Checkers;
use super::restored_log::RestoredLog;
use crate::scenario::TRANSACTIONS_PARTITION;

#[derive(Default)]
pub(crate) struct RestoredTransactions {
    /// The last transaction that each producer id has asked to commit, and the end of the coordinator's log at that time.
    asked: BTreeMap<i64, (usize, Offset)>,
    /// An end of the coordinator's log that has the decision.
    decided: BTreeMap<usize, Offset>,
}

impl RestoredTransactions {
    pub(crate) fn on_markers_sent(&mut self, markers: &Markers) {
        // A deposed coordinator can send the markers of an earlier transaction.
        if let Some((transaction, asked_at)) = self.asked.get(&markers.producer.id.get())
            && markers.commits
            && markers.decision > *asked_at
        {
            self.decided.entry(*transaction).or_insert(markers.decision);
        }
    }
}

impl Checkers {
    pub(crate) fn on_commit_asked(&mut self, producer_id: i64, transaction: usize) {
        let end = self.records(TRANSACTIONS_PARTITION).end;
        let asked = &mut self.restored_transactions.asked;
        if asked.get(&producer_id).is_none_or(|(last, _)| *last != transaction) {
            asked.insert(producer_id, (transaction, end));
        }
    }

    pub(super) fn check_restored_transactions(&self, logs: &BTreeMap<PartitionIndex, RestoredLog>) {
        let end_of = |index: &PartitionIndex| logs.get(index).map_or(Offset::ZERO, |log| log.end);

        let decisions = self.restored_transactions.decided.iter();
        let decided = decisions.filter(|(_, decision)| **decision <= end_of(&TRANSACTIONS_PARTITION));
        let mut committing: BTreeSet<usize> = decided.map(|(transaction, _)| *transaction).collect();
        for (index, records) in &self.records {
            let markers = records.history.commit_markers.range(..end_of(index));
            committing.extend(markers.map(|(_, transaction)| transaction));
        }

        for (index, records) in &self.records {
            for (offset, transaction) in records.history.owners.range(end_of(index)..) {
                assert!(
                    !committing.contains(transaction),
                    "a point commits transaction {transaction} without its batch at {offset} of partition {index}"
                );
            }
        }
    }
}
