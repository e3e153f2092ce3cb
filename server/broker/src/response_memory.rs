//! Keeps the records of a fetch response within the memory budget.

use std::io;
use std::sync::Arc;

use memory::Purpose;
use network::{Answer, HeldRecords, StoredRecords};
use protocol::Response;
use storage::{ReadSource, SegmentBytes, Wait};

use crate::partitions::Slice;

/// Empty for a reader in this process, which accounts for its records itself.
pub(crate) struct ResponseMemory(Option<HeldRecords>);

struct InSegment(SegmentBytes);

impl ResponseMemory {
    pub(crate) fn new(is_remote: bool) -> Self {
        ResponseMemory(is_remote.then(|| HeldRecords::new(Purpose::KafkaResponses.account())))
    }

    /// Returns how many of `wanted_bytes` the next read may take.
    pub(crate) fn begin_read(&mut self, wanted_bytes: usize) -> usize {
        self.0
            .as_mut()
            .map_or(wanted_bytes, |held| held.begin_read(wanted_bytes))
    }

    /// `slice` is `None` if the response gets nothing of the read.
    pub(crate) fn end_read(&mut self, slice: Option<&Slice>) {
        let Some(held) = &mut self.0 else { return };
        let source = slice.and_then(|slice| slice.source.as_ref());
        held.end_read(source.map_or(0, |source| source.buffer_bytes));

        if let Some((slice, stored)) = slice.zip(source.and_then(ReadSource::open)) {
            held.note_stored(slice.records.clone(), Arc::new(InSegment(stored)));
        }
    }

    pub(crate) fn answer(self, response: impl Into<Response>) -> Answer {
        Answer::with_records(response, self.0)
    }
}

impl StoredRecords for InSegment {
    fn fill(&self, buffer: &mut [u8], skipped_bytes: usize, may_block: bool) -> io::Result<()> {
        let wait = if may_block { Wait::Allowed } else { Wait::Refused };
        self.0.fill(buffer, skipped_bytes, wait)
    }
}
