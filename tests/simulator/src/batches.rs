//! Reads the batches of a partition's log.

use std::ops::Range;

use model::Offset;
use model::record_batch::{Batch, Batches};
use storage::{LogReader, PartitionLog, Read, ReadError, ReadRequest, SimDisk, Wait};

pub(crate) fn read(reader: &LogReader<SimDisk>, range: Range<Offset>) -> Result<Read, ReadError> {
    reader.read(ReadRequest {
        from: range.start,
        max_bytes: 1 << 16,
        up_to: range.end,
        min_one: true,
        wait: Wait::Allowed,
    })
}

/// Visits the batches in `range` that have not been deleted. Fails if any offset is missing, unless the log is compacted.
pub(crate) fn for_each_batch(
    log: &PartitionLog<SimDisk>,
    range: Range<Offset>,
    mut visit: impl FnMut(Batch<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut next = range.start.max(log.log_start_offset());
    while next < range.end {
        // A follower's high watermark can be a log start offset inside a batch.
        let found = read(&log.reader(), next..Offset::MAX)?;
        anyhow::ensure!(!found.bytes.is_empty(), "offset {next} is missing");
        for batch in Batches::new(&found.bytes) {
            let batch = batch?;
            if batch.header.first_offset() > next {
                anyhow::ensure!(next >= range.end || log.options().compact, "offset {next} is missing");
                next = batch.header.first_offset();
            }
            if next < range.end {
                next = batch.header.next_offset();
                visit(batch)?;
            }
        }
    }
    Ok(())
}
