//! Reads the batches of a partition's log.

use std::collections::BTreeSet;
use std::ops::Range;

use model::Offset;
use model::record_batch::{Batch, BatchHeader, Batches, ControlType, DecompressionLimit, RecordReader};
use replication::Replica;
use storage::{LogReader, PartitionLog, Read, ReadError, ReadRequest, SimDisk, Wait};

/// The header of a batch's first record that has the checkers' number of its transaction.
pub(crate) const TRANSACTION_HEADER: &str = "t";

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Record {
    pub(crate) offset: Offset,
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Option<Vec<u8>>,
}

/// A decoded batch.
pub(crate) struct Content {
    pub(crate) header: BatchHeader,
    pub(crate) records: Vec<Record>,
    pub(crate) transaction: Option<usize>,
    /// The outcome, if this is a marker.
    pub(crate) commits: Option<bool>,
}

impl Content {
    pub(crate) fn of(batch: Batch<'_>) -> anyhow::Result<Self> {
        let (header, mut records, mut transaction, mut commits) = (batch.header, Vec::new(), None, None);
        let mut reader = RecordReader::new(batch, DecompressionLimit::DEFAULT)?;
        while let Some(mut record) = reader.next_record()? {
            if header.attributes.is_control() {
                commits = Some(record.key.and_then(ControlType::from_key) == Some(ControlType::Commit));
                continue;
            }
            let number = record.headers.next().and_then(|it| it.value?.try_into().ok());
            transaction = transaction.or(number.map(usize::from_be_bytes));
            records.push(Record {
                offset: record.offset,
                key: record.key.map(<[u8]>::to_vec),
                value: record.value.map(<[u8]>::to_vec),
            });
        }
        Ok(Content {
            header,
            records,
            transaction,
            commits,
        })
    }
}

/// Reads up to the last stable offset, and drops aborted records as Kafka's consumer does.
pub(crate) fn visible_records(
    replica: &Replica<SimDisk>,
    from: Offset,
    max_bytes: usize,
) -> anyhow::Result<Vec<Record>> {
    let (reader, up_to) = (replica.log().reader(), replica.last_stable_offset());
    let (mut next, mut visible) = (from, Vec::new());
    while next < up_to {
        let (read, mut aborted) = reader.read_committed(ReadRequest {
            from: next,
            max_bytes,
            up_to,
            min_one: true,
            wait: Wait::Allowed,
        })?;
        if read.bytes.is_empty() {
            break;
        }
        let mut aborting = BTreeSet::new();
        for batch in Batches::new(&read.bytes) {
            let Content {
                header,
                records,
                commits,
                ..
            } = Content::of(batch?)?;
            let begun = aborted.extract_if(.., |it| it.first_offset <= header.last_offset());
            aborting.extend(begun.map(|it| it.producer_id.get()));
            if commits == Some(false) {
                aborting.remove(&header.producer_id);
            } else if !(header.attributes.is_transactional() && aborting.contains(&header.producer_id)) {
                visible.extend(records.into_iter().filter(|it| it.offset >= from));
            }
        }
        next = read.next_offset;
    }
    Ok(visible)
}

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
