//! The processor's visible results are one for each visible input record, in their order and with the exact count.

use std::collections::VecDeque;

use model::{Offset, PartitionIndex};

use crate::batches::Record;
use crate::transactions::processor::{CHANGELOG, Count, INPUT, STATE_KEY};

#[derive(Default)]
pub(crate) struct ExactResults {
    /// The input records that have no result yet.
    pending: VecDeque<Offset>,
    pub(crate) last: Count,
    /// The offset of the last committed state in the changelog.
    pub(super) state_offset: Offset,
}

impl ExactResults {
    pub(super) fn on_visible(&mut self, index: PartitionIndex, record: &Record) {
        match (index, Count::of(record)) {
            (INPUT, None) => self.pending.push_back(record.offset),
            (INPUT, Some(result)) => {
                let expected = self.pending.pop_front().map(|offset| Count {
                    position: offset.plus(1),
                    records: self.last.records + 1,
                });
                assert_eq!(Some(result), expected, "a result is repeated, missing or wrong");
                self.last = result;
            }
            (CHANGELOG, _) if record.key.as_deref() == Some(STATE_KEY) => self.state_offset = record.offset,
            _ => {}
        }
    }

    pub(super) fn has_pending_below(&self, offset: Offset) -> bool {
        self.pending.front().is_some_and(|it| *it < offset)
    }
}
