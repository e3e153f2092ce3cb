//! A model of a log's transactions, and what a `read_committed` consumer must see.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use model::record_batch::{BatchBuilder, BatchHeader, BatchOptions, BatchProducer, Batches, ControlType};
use model::{Offset, ProducerEpoch, ProducerId, Timestamp};
use storage::inspect::visit_transaction_index;
use storage::{Disk, PartitionLog, ReadError, ReadRequest, SimDisk, Wait};

/// The value of a marker's record: version 0 and coordinator epoch 0.
pub(crate) const MARKER_VALUE: &str = "\0\0\0\0\0\0";

pub(crate) fn marker(producer: i64, epoch: i16, commits: bool, now: i64) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions {
        producer: Some(BatchProducer {
            id: ProducerId::new(producer),
            epoch: ProducerEpoch::new(epoch),
            base_sequence: None,
        }),
        transactional: true,
        control: true,
        ..BatchOptions::default()
    });
    let control = if commits {
        ControlType::Commit
    } else {
        ControlType::Abort
    };
    let time = Timestamp::from_millis(now);
    builder.append_control(control, time, MARKER_VALUE.as_bytes()).unwrap();
    builder.build().unwrap()
}

/// The producer of each transactional batch by its first offset, and for a marker whether it commits.
#[derive(Default)]
pub(crate) struct Ledger(BTreeMap<i64, (i64, Option<bool>)>);

impl Ledger {
    /// Records a batch that is appended at `offset`, in place of all from there on.
    pub(crate) fn note(&mut self, offset: i64, batch: &[u8]) {
        self.truncate(offset);
        let header = BatchHeader::parse(batch).unwrap();
        if header.attributes.is_transactional() {
            let commit = marker(header.producer_id, header.producer_epoch, true, header.max_timestamp);
            let commits = header.attributes.is_control().then(|| batch == commit);
            self.0.insert(offset, (header.producer_id, commits));
        }
    }

    pub(crate) fn truncate(&mut self, end: i64) {
        self.0.split_off(&end);
    }

    /// The offset of the marker that ends the transaction at `offset`, and whether it commits.
    pub(crate) fn outcome(&self, offset: i64) -> Option<(i64, bool)> {
        let (_, (producer, _)) = self.0.range(..=offset).next_back()?;
        let mut later = self.0.range(offset..).filter(|(_, (of, _))| of == producer);
        later.find_map(|(at, (_, commits))| Some((*at, (*commits)?)))
    }

    /// The last stable offset, if only the batches from `from` on count.
    pub(crate) fn stable(&self, from: i64, high_watermark: i64) -> i64 {
        let mut offsets = self.0.range(from..).map(|(offset, _)| *offset);
        let unstable = offsets.find(|offset| self.outcome(*offset).is_none_or(|(at, _)| at >= high_watermark));
        unstable.unwrap_or(high_watermark).min(high_watermark)
    }

    /// Checks the last stable offset. A transaction whose batches are deleted may or may not hold it back.
    pub(crate) fn check_stable(&self, log: &PartitionLog<SimDisk>, high_watermark: i64) {
        let (start, found) = (
            log.log_start_offset().get(),
            log.last_stable_offset(Offset::new(high_watermark)),
        );
        let allowed = self.stable(0, high_watermark).max(start)..=self.stable(start, high_watermark);
        assert!(
            allowed.contains(&found.get()),
            "stable {found} below {high_watermark}, not in {allowed:?}"
        );
    }

    /// Reads the log as consumers do, with small and large fetches. Only corruption excuses a refusal.
    pub(crate) fn check(&self, log: &PartitionLog<SimDisk>) {
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        let up_to = Offset::new(self.stable(0, end.get())).max(log.last_stable_offset(end));
        for max_bytes in [1, 500] {
            let mut from = start;
            while from < up_to {
                let request = ReadRequest {
                    from,
                    max_bytes,
                    up_to,
                    min_one: true,
                    wait: Wait::Allowed,
                };
                from = match self.check_fetch(log, request) {
                    Ok(next) => next.max(from.plus(1)),
                    Err(ReadError::Corrupt(_)) if log.damage().iter().any(|it| it.to > from) => from.plus(1),
                    Err(error) => panic!("reading {from}: {error:?}"),
                };
            }
        }
        if log.damage().is_empty() {
            self.check_stable(log, end.get());
        }
    }

    /// Drops aborted batches as Kafka's consumer does. Returns the offset to continue from.
    fn check_fetch(&self, log: &PartitionLog<SimDisk>, request: ReadRequest) -> Result<Offset, ReadError> {
        let (read, mut aborted) = log.reader().read_committed(request)?;
        let mut dropping = BTreeSet::new();
        for header in Batches::new(&read.bytes).map(|batch| batch.unwrap().header) {
            let begun = aborted.extract_if(.., |it| it.first_offset <= header.last_offset());
            dropping.extend(begun.map(|it| it.producer_id.get()));
            let (offset, commits) = (header.base_offset, self.outcome(header.base_offset).map(|it| it.1));
            if header.record_count == 0 || !header.attributes.is_transactional() {
                continue;
            }
            if !header.attributes.is_control() {
                let is_shown = !dropping.contains(&header.producer_id);
                assert_eq!(Some(is_shown), commits, "the batch at {offset} in {request:?}");
            } else if commits == Some(false) {
                dropping.remove(&header.producer_id);
            }
        }
        Ok(read.next_offset)
    }

    /// Checks the `.txnindex` files as Kafka would take them, without any verification.
    pub(crate) fn check_files(&self, log: &PartitionLog<SimDisk>) {
        let mut listed = BTreeMap::new();
        for entry in log.disk().list(log.directory()).unwrap() {
            if entry.name.ends_with(".txnindex") {
                let visited = visit_transaction_index(log.disk(), &log.directory().join(entry.name), |it| {
                    assert_eq!(self.0.get(&it.last_offset), Some(&(it.producer_id, Some(false))));
                    assert_eq!(listed.insert(it.last_offset, it.first_offset), None);
                    Ok(())
                });
                visited.unwrap();
            }
        }
        let batches = self
            .0
            .range(log.log_start_offset().get()..)
            .filter(|(_, it)| it.1.is_none());
        for from in batches.map(|(offset, _)| Offset::new(*offset)) {
            let (Some((marker, commits)), up_to) = (self.outcome(from.get()), Offset::MAX) else {
                continue;
            };
            let (max_bytes, min_one, wait) = (1, true, Wait::Allowed);
            let read = log
                .reader()
                .read(ReadRequest {
                    from,
                    max_bytes,
                    up_to,
                    min_one,
                    wait,
                })
                .unwrap();
            if read.first_offset == from && read.record_count > 0 {
                let is_listed = listed.get(&marker).is_some_and(|first| *first <= from.get());
                assert_eq!(is_listed, !commits, "the batch at {from} in {listed:?}");
            }
        }
    }
}
