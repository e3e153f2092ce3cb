//! Below their high watermarks, all replicas have the same batches for good. Each acknowledged batch is among them,
//! once and in its producer's order.

use std::collections::BTreeMap;
use std::ops::Range;

use model::record_batch::BatchHeader;
use model::{LeaderEpoch, Offset};
use replication::Replica;
use storage::{LogReader, SimDisk};

use super::history::{History, News};
use super::latest_values::LatestValues;
use crate::batches::{Content, for_each_batch};
use crate::workload::Write;

/// The committed log of one partition.
#[derive(Default)]
pub(crate) struct CommittedRecords {
    /// A header includes the checksum of the records.
    batches: BTreeMap<Offset, BatchHeader>,
    pub(super) values: LatestValues,
    pub(super) history: History,
    next_sequences: BTreeMap<(i64, i16), i32>,
    /// Below `end` if the power failed while the batches were read.
    pub(super) read_to: Offset,
    pub(crate) end: Offset,
    /// The epoch of the leader that committed last.
    pub(crate) epoch: LeaderEpoch,
    pub(crate) acknowledgements: u64,
}

impl CommittedRecords {
    /// Reads what a replica has committed since `from`.
    pub(crate) fn check(&mut self, replica: &Replica<SimDisk>, from: Offset, news: &mut News) -> anyhow::Result<()> {
        let broker = replica.broker();
        if replica.high_watermark() > self.end {
            assert!(replica.is_leader(), "broker {broker} commits records without leading");
            (self.end, self.epoch) = (replica.high_watermark(), replica.state().leader_epoch);
        }
        for_each_batch(replica.log(), from..replica.high_watermark(), |batch| {
            let (header, offset) = (batch.header, batch.header.first_offset());
            if offset < self.read_to {
                // Compaction rewrites batches. The values are compared instead.
                let identity =
                    |it: &BatchHeader| (it.leader_epoch(), it.last_offset(), it.producer_id, it.base_sequence);
                let is_same = |it: &BatchHeader| {
                    *it == header || (replica.log().options().compact && identity(it) == identity(&header))
                };
                assert!(
                    self.batches.get(&offset).is_some_and(is_same),
                    "broker {broker} has another committed batch at {offset}"
                );
                return Ok(());
            }
            assert_eq!(offset, self.read_to, "broker {broker} skips offsets");
            let content = Content::of(batch)?;
            // Markers and the group coordinator's batches have no sequence.
            if content.transaction.is_some() || (header.producer_id >= 0 && !header.attributes.is_transactional()) {
                let producer = (header.producer_id, header.producer_epoch);
                let next = self.next_sequences.entry(producer).or_default();
                assert_eq!(header.base_sequence, *next, "a batch is duplicated or out of order");
                *next += header.record_count;
            }
            self.batches.insert(offset, header);
            self.read_to = header.next_offset();
            self.history.apply(content, news);
            Ok(())
        })
    }

    pub(crate) fn check_values(&self, replica: &Replica<SimDisk>) -> anyhow::Result<()> {
        match replica.high_watermark() == self.end && self.read_to == self.end {
            true => self.values.check(replica),
            false => Ok(()),
        }
    }

    /// The batches that have an offset in the range.
    pub(super) fn batches_in(&self, offsets: Range<Offset>) -> impl Iterator<Item = &BatchHeader> {
        let batches = self.batches.range(..offsets.end).map(|(_, header)| header);
        batches.filter(move |header| header.last_offset() >= offsets.start)
    }

    /// The epoch in which the last committed batch was written.
    pub(crate) fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.batches.values().next_back()?.leader_epoch()
    }

    /// Whether a log has all committed records, except those that were deleted.
    pub(crate) fn are_in(&self, log: Option<&LogReader<SimDisk>>) -> bool {
        let Some(log) = log else {
            return self.end == Offset::ZERO;
        };
        let has = |last: &BatchHeader| {
            last.next_offset() <= log.log_start_offset() || log.epoch_of(last.last_offset()) == last.leader_epoch()
        };
        log.log_end_offset() >= self.end && self.batches.values().next_back().is_none_or(has)
    }

    pub(crate) fn on_acknowledged(&mut self, write: Write, offset: Offset) {
        let found = self.batches.get(&offset).map(|it| (it.producer_id, it.base_sequence));
        assert_eq!(
            found,
            Some((write.producer, write.sequence)),
            "an acknowledged batch is not committed"
        );
        self.acknowledgements += 1;
    }
}
