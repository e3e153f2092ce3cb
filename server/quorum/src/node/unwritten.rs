//! Buffers operations until the previous sync completes. They are already replayed and will be written as one batch.
//!
//! A leader never has more than one unsynced batch, because a power failure can keep a later write and lose an earlier
//! one. With one batch, the worst case is an incomplete tail, which is truncated. A gap followed by valid batches would
//! be indistinguishable from corruption of acknowledged records.

use std::collections::VecDeque;

use metadata::controller::RECORDS_PER_OPERATION_MAX;
use metadata::{Replay, SealedRecord};
use model::Timestamp;
use protocol::internal_records::control::ControlRecord;

use crate::metadata_log::BATCH_BYTES_MAX;

/// The maximum size of the records in a batch. The rest is room for their framing.
const RECORD_BYTES_MAX: usize = BATCH_BYTES_MAX / 2;

pub(super) enum Records {
    /// Whole operations, and their size in bytes.
    Operations(Vec<SealedRecord>, usize),
    /// A part of an operation that is too large for one batch.
    Part(Vec<SealedRecord>),
    Control(Vec<ControlRecord>),
}

/// A batch that is not written yet.
pub(super) struct Batch {
    pub(super) records: Records,
    /// The time of the batch's last operation, used as the timestamp of all its records.
    pub(super) at: Timestamp,
    /// The state to roll back to if the batch cannot be written.
    pub(super) before: Replay,
}

/// The batches in write order. The driver's limit on pending responses bounds them.
#[derive(Default)]
pub(super) struct Unwritten(VecDeque<Batch>);

impl Unwritten {
    /// Adds records, which stay together.
    pub(super) fn push(&mut self, mut batch: Batch) {
        if let Some(last) = self.0.back_mut()
            && let Records::Operations(records, size) = &mut last.records
            && let Records::Operations(more, more_size) = &mut batch.records
            && records.len() + more.len() <= RECORDS_PER_OPERATION_MAX
            && *size + *more_size <= RECORD_BYTES_MAX
        {
            records.append(more);
            *size += *more_size;
            last.at = batch.at;
        } else {
            self.0.push_back(batch);
        }
    }

    pub(super) fn pop(&mut self) -> Option<Batch> {
        self.0.pop_front()
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}

/// Splits the records of an operation into as few batches as their size allows.
pub(super) fn split(records: Vec<SealedRecord>) -> Vec<Vec<SealedRecord>> {
    let mut parts: Vec<Vec<SealedRecord>> = Vec::new();
    let mut size = 0;
    for record in records {
        size += record.bytes.len();
        match parts.last_mut() {
            Some(part) if size <= RECORD_BYTES_MAX => part.push(record),
            _ => {
                size = record.bytes.len();
                parts.push(vec![record]);
            }
        }
    }
    parts
}
