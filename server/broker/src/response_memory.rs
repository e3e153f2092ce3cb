//! Keeps the records of a fetch response within the memory budget.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use memory::{Charge, Purpose};
use network::{Answer, HeldRecords, StoredRecords};
use protocol::Response;
use storage::{ReadSource, SegmentBytes, Wait};
use tokio::time::timeout;

use crate::partitions::Slice;

/// A response gets its first batch whatever the budget says. Producers make batches of up to this size by default.
const FIRST_BATCH_BYTES: usize = 1 << 20;
/// After this, a fetch reads beyond the budget. Reads from a disk that hangs must not stop those from the others.
const DISK_TURN_WAIT_MAX: Duration = Duration::from_secs(5);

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

/// Waits for room for a first batch. Keep the charge until the read from the disk has returned.
///
/// A response frees its records as soon as its client is slow, but only once its task runs again. On a busy node, the finished reads
/// of hundreds of fetches would wait for that at once. The same holds for a reader in this process, which learns only then whether the
/// records fit.
pub(crate) async fn await_disk_turn() -> Charge {
    let mut charge = Purpose::KafkaResponses.account().charge(0);
    drop(timeout(DISK_TURN_WAIT_MAX, charge.await_set(FIRST_BATCH_BYTES)).await);
    charge
}

impl StoredRecords for InSegment {
    fn fill(&self, buffer: &mut [u8], skipped_bytes: usize, may_block: bool) -> io::Result<()> {
        let wait = if may_block { Wait::Allowed } else { Wait::Refused };
        self.0.fill(buffer, skipped_bytes, wait)
    }
}
