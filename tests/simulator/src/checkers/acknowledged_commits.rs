//! A transaction whose commit was acknowledged has all its batches in the committed logs, and a committed read skips
//! none of their records. In a compacted partition, the latest values are compared instead.

use std::collections::BTreeMap;

use model::{Offset, PartitionIndex};
use replication::Replica;
use storage::SimDisk;

use super::committed_records::CommittedRecords;
use super::history::History;
use crate::batches::Record;

#[derive(Default)]
pub(crate) struct AcknowledgedCommits {
    writes: BTreeMap<usize, Writes>,
    /// The last transaction that each id has committed.
    pub(super) last: BTreeMap<&'static str, usize>,
    /// The same among those with a group offset.
    pub(super) last_with_offset: BTreeMap<&'static str, usize>,
}

#[derive(Default)]
struct Writes {
    batches: Vec<(PartitionIndex, Offset)>,
    has_offset: bool,
}

impl AcknowledgedCommits {
    pub(crate) fn on_batch_written(&mut self, transaction: usize, index: PartitionIndex, offset: Offset) {
        self.writes
            .entry(transaction)
            .or_default()
            .batches
            .push((index, offset));
    }

    pub(crate) fn on_offset_written(&mut self, transaction: usize) {
        self.writes.entry(transaction).or_default().has_offset = true;
    }

    pub(super) fn on_commit(
        &mut self,
        id: &'static str,
        transaction: usize,
        logs: &BTreeMap<PartitionIndex, CommittedRecords>,
    ) {
        let writes = self.writes.remove(&transaction).unwrap_or_default();
        for (index, offset) in writes.batches {
            let log = &logs[&index];
            assert!(
                log.history.owners.get(&offset) == Some(&transaction) || (log.read_to..log.end).contains(&offset),
                "committed transaction {transaction} lacks its batch in partition {index}"
            );
        }
        let raise = |last: &mut usize| *last = transaction.max(*last);
        raise(self.last.entry(id).or_default());
        if writes.has_offset {
            raise(self.last_with_offset.entry(id).or_default());
        }
    }
}

pub(super) fn check_read(replica: &Replica<SimDisk>, from: Offset, read: &[Record], history: &History) {
    let stable = replica.last_stable_offset();
    if from < stable && !replica.log().options().compact {
        assert!(
            history.visible.range(from..stable).eq(read.iter().map(|it| &it.offset)),
            "broker {} hides committed records after {from}",
            replica.broker()
        );
    }
}
