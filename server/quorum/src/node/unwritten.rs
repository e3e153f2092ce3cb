//! Buffers operations until the previous sync completes. They are already replayed and will be written as one batch.
//!
//! The log never holds more than one unsynced batch, because a power failure can keep a later write and lose an earlier
//! one. With one batch, the worst case is an incomplete tail, which is truncated. A gap followed by valid batches would
//! be indistinguishable from corruption of acknowledged records.

use std::collections::VecDeque;

use metadata::controller::RECORDS_PER_OPERATION_MAX;
use metadata::{Replay, SealedRecord};
use model::Timestamp;

/// A batch that is not written yet.
pub(super) struct Batch {
    pub(super) records: Vec<SealedRecord>,
    /// The time of the batch's last operation, used as the timestamp of all its records.
    pub(super) at: Timestamp,
    /// The state to roll back to if the batch cannot be written.
    pub(super) before: Replay,
}

/// The batches in write order. The driver's limit on pending responses bounds them.
#[derive(Default)]
pub(super) struct Unwritten(VecDeque<Batch>);

impl Unwritten {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn record_count(&self) -> usize {
        self.0.iter().map(|batch| batch.records.len()).sum()
    }

    /// Adds the records of one decision, which stay together.
    pub(super) fn push(&mut self, records: Vec<SealedRecord>, at: Timestamp, before: Replay) {
        match self.0.back_mut() {
            Some(last) if last.records.len() + records.len() <= RECORDS_PER_OPERATION_MAX => {
                last.records.extend(records);
                last.at = at;
            }
            _ => self.0.push_back(Batch { records, at, before }),
        }
    }

    pub(super) fn pop(&mut self) -> Option<Batch> {
        self.0.pop_front()
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}
