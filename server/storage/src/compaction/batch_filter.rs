//! Decides which records of a batch survive compaction, and rewrites the batch without the others.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::record_batch::{
    Batch, BatchBuilder, BatchError, BatchHeader, BatchOptions, BatchProducer, DecompressionLimit, RecordReader,
    TimestampType,
};
use model::{Offset, Timestamp};

use super::key_map::KeyMap;
use crate::producer_state::LastOfProducer;

/// The filter state shared by all batches of a round.
pub(super) struct BatchFilter {
    pub(super) map: KeyMap,
    /// The key map covers the dirty part up to this offset.
    pub(super) mapped_to: Offset,
    /// Tombstones and markers from this offset on are kept, whatever their delete horizon.
    pub(super) removable_to: Offset,
    pub(super) now: Timestamp,
    pub(super) delete_retention_ms: i64,
    pub(super) producers: BTreeMap<i64, LastOfProducer>,
    pub(super) limit: DecompressionLimit,
}

/// Facts about a batch that are not stored in the batch itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchContext {
    /// The batch belongs to an aborted transaction.
    pub(super) aborted: bool,
    /// A marker whose transaction has no batches left.
    pub(super) bare_marker: bool,
    /// The batch is the last in its group of segments.
    pub(super) last: bool,
}

/// The action to take for a batch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum BatchAction {
    Drop,
    KeepWhole,
    /// Some or all records were removed, or a delete horizon was set.
    Write(Bytes),
}

/// The records to keep from a batch.
struct RetainedRecords {
    /// One flag per record.
    records: Vec<bool>,
    count: usize,
    needs_horizon: bool,
}

impl BatchFilter {
    /// # Errors
    /// If the records cannot be read.
    pub(super) fn judge(&self, batch: &Batch<'_>, circumstances: BatchContext) -> Result<BatchAction, BatchError> {
        let kept = self.kept(batch, circumstances)?;
        let is_whole = kept.count == kept.records.len();
        if kept.count == 0 {
            if !circumstances.last && !self.is_last_of_producer(batch) {
                return Ok(BatchAction::Drop);
            }
            let emptied = batch.header.emptied();
            return Ok(if emptied == batch.header {
                BatchAction::KeepWhole
            } else {
                BatchAction::Write(Bytes::copy_from_slice(&emptied.to_bytes()))
            });
        }
        let needs_horizon = kept.needs_horizon && !batch.header.attributes.has_delete_horizon();
        if is_whole && !needs_horizon {
            return Ok(BatchAction::KeepWhole);
        }
        self.rewrite(batch, &kept).map(BatchAction::Write)
    }

    fn kept(&self, batch: &Batch<'_>, circumstances: BatchContext) -> Result<RetainedRecords, BatchError> {
        let header = &batch.header;
        let count = usize::try_from(header.record_count).unwrap_or(0);
        let all = |keep: bool| RetainedRecords {
            records: vec![keep; count],
            count: if keep { count } else { 0 },
            needs_horizon: false,
        };
        if circumstances.aborted {
            return Ok(all(false));
        }
        let is_over = self.is_expired(header);
        if header.attributes.is_control() {
            return Ok(RetainedRecords {
                needs_horizon: circumstances.bare_marker,
                ..all(!(circumstances.bare_marker && is_over))
            });
        }
        let mut kept = RetainedRecords {
            records: Vec::with_capacity(count.min(batch.bytes().len())),
            count: 0,
            needs_horizon: false,
        };
        let mut reader = RecordReader::new(*batch, self.limit)?;
        while let Some(record) = reader.next_record()? {
            let keep = if record.offset >= self.mapped_to {
                true
            } else {
                // A record without a key was written before compaction was enabled.
                let is_last = record
                    .key
                    .is_some_and(|key| self.map.get(key).is_none_or(|last| record.offset >= last));
                is_last && (record.value.is_some() || !is_over)
            };
            kept.records.push(keep);
            kept.count += usize::from(keep);
            // Set the horizon only in the round that removes the key's older values. Otherwise the next round could
            // remove those values and the tombstone together.
            kept.needs_horizon |= keep && record.value.is_none() && record.offset < self.mapped_to;
        }
        Ok(kept)
    }

    /// Whether the batch's tombstones or marker may go. Consumers rely on them being kept until the delete horizon.
    pub(super) fn is_expired(&self, header: &BatchHeader) -> bool {
        header.next_offset() <= self.removable_to && header.delete_horizon().is_some_and(|horizon| horizon <= self.now)
    }

    fn is_last_of_producer(&self, batch: &Batch<'_>) -> bool {
        let header = &batch.header;
        self.producers
            .get(&header.producer_id)
            .is_some_and(|last| match last.data_offset {
                Some(offset) => offset == header.last_offset(),
                None => header.attributes.is_control() && header.producer_epoch == last.epoch.get(),
            })
    }

    fn rewrite(&self, batch: &Batch<'_>, kept: &RetainedRecords) -> Result<Bytes, BatchError> {
        let header = &batch.header;
        let horizon = if kept.needs_horizon {
            let from_now = self.now.millis().saturating_add(self.delete_retention_ms);
            header.delete_horizon().or(Some(Timestamp::from_millis(from_now)))
        } else {
            header.delete_horizon()
        };
        let stamped = header.attributes.timestamp_type() == TimestampType::LogAppendTime;
        let producer = header
            .producer_id()
            .zip(header.producer_epoch())
            .map(|(id, epoch)| BatchProducer {
                id,
                epoch,
                base_sequence: header.base_sequence(),
            });
        let mut builder = BatchBuilder::new(BatchOptions {
            base_offset: header.first_offset(),
            partition_leader_epoch: header.leader_epoch(),
            compression: header.attributes.compression()?,
            compression_level: None,
            log_append_time: stamped.then(|| Timestamp::from_millis(header.max_timestamp)),
            producer,
            transactional: header.attributes.is_transactional(),
            control: header.attributes.is_control(),
            delete_horizon: horizon,
        });
        // Keep the delta, because the last sequence is the base sequence plus this value.
        builder.cover(header.last_offset_delta);
        let mut reader = RecordReader::new(*batch, self.limit)?;
        let mut keep = kept.records.iter();
        while let Some(record) = reader.next_record()? {
            if keep.next() != Some(&true) {
                continue;
            }
            let delta = i32::try_from(record.offset.since(header.first_offset()))
                .map_err(|_| BatchError::Unbuildable("offset delta is too large"))?;
            let headers: Vec<_> = record.headers.map(|header| (header.key, header.value)).collect();
            builder.append_at(delta, record.timestamp, record.key, record.value, headers.into_iter())?;
        }
        builder.build()
    }
}
