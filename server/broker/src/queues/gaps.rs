//! Finds the offsets inside a batch whose records compaction has removed.
//!
//! ```text
//!   batch    | 0  1  2  3  4  5  6  7 |     with records at 2, 3 and 6
//!   parts    | -  -| 2  3| -  -| 6| - |     the hidden ones are finished without a lock
//! ```
//! A fetch with a strict limit would otherwise lock these offsets as if they were records, and need a round trip for each.

use coordinator::share::LogBatch;
use model::record_batch::{Batch, BatchError, BatchHeader, Batches, DecompressionLimit, RecordReader};

pub(super) fn has_gaps(header: &BatchHeader) -> bool {
    i64::from(header.record_count) < header.next_offset().get() - header.base_offset
}

/// Splits `batches`, which describe `bytes`, at their gaps. It looks only at the first `records_max` records from the offset `from` on.
pub(super) fn split(bytes: &[u8], batches: Vec<LogBatch>, from: i64, records_max: i64) -> Vec<LogBatch> {
    let mut parts = Vec::new();
    let mut records_left = records_max;

    for (batch, whole) in Batches::new(bytes).map_while(Result::ok).zip(batches) {
        if whole.is_hidden || records_left <= 0 {
            parts.push(whole);
        } else if !has_gaps(&batch.header) {
            records_left -= whole.offsets.end - whole.offsets.start.max(from);
            parts.push(whole);
        } else {
            // The consumer reports a batch that cannot be decoded.
            parts.extend(split_batch(batch, from, &mut records_left).unwrap_or_else(|_| vec![whole]));
        }
    }
    parts
}

fn split_batch(batch: Batch<'_>, from: i64, records_left: &mut i64) -> Result<Vec<LogBatch>, BatchError> {
    let end = batch.header.next_offset().get();
    let mut next = batch.header.base_offset.max(from);
    let mut reader = RecordReader::new(batch, DecompressionLimit::DEFAULT)?;
    let mut parts = Vec::new();
    let mut push = |offsets, is_hidden| parts.push(LogBatch { offsets, is_hidden });

    while let Some(record) = reader.next_record()? {
        let offset = record.offset.get();
        if !(next..end).contains(&offset) {
            continue;
        }
        if next < offset {
            push(next..offset, true);
        }

        // The rest of the batch stays whole.
        next = if *records_left > 0 { offset + 1 } else { end };
        push(offset..next, false);
        *records_left -= 1;
        if next == end {
            break;
        }
    }

    if next < end {
        push(next..end, true);
    }
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use model::record_batch::{HEADER_BYTES, LENGTH_PREFIX_BYTES};

    use super::*;

    /// A batch for the offsets 0 to 49, with empty records at these offsets.
    fn compacted(offsets: &[u8]) -> Vec<u8> {
        let mut builder = model::record_batch::BatchBuilder::new(Default::default());
        builder
            .append(model::Timestamp::from_millis(0), None, None, &[])
            .unwrap();
        let one = builder.build().unwrap();

        let mut payload = Vec::new();
        for offset in offsets {
            // The length, the attributes and the timestamp precede the offset delta, which is a zigzag varint.
            let mut record = one[HEADER_BYTES..].to_vec();
            record[3] = offset * 2;
            payload.extend(record);
        }

        let mut header = BatchHeader::parse(&one).unwrap();
        header.last_offset_delta = 49;
        header.record_count = offsets.len() as i32;
        header.batch_length = (HEADER_BYTES - LENGTH_PREFIX_BYTES + payload.len()) as i32;
        header.seal(&payload);
        [&header.to_bytes()[..], &payload].concat()
    }

    fn parts(bytes: &[u8], from: i64, records_max: i64) -> Vec<(Range<i64>, bool)> {
        let whole = LogBatch {
            offsets: 0..50,
            is_hidden: false,
        };
        let parts = split(bytes, vec![whole], from, records_max).into_iter();
        parts.map(|part| (part.offsets, part.is_hidden)).collect()
    }

    #[test]
    fn the_offsets_without_a_record_are_hidden() {
        let expected = [
            (0..20, true),
            (20..21, false),
            (21..22, false),
            (22..40, true),
            (40..41, false),
            (41..50, true),
        ];
        assert_eq!(parts(&compacted(&[20, 21, 40]), 0, 10), expected);
    }

    #[test]
    fn a_batch_is_split_only_as_far_as_the_fetch_can_get() {
        let expected = [(15..20, true), (20..21, false), (21..30, true), (30..50, false)];
        assert_eq!(parts(&compacted(&[10, 20, 30, 40]), 15, 1), expected);
    }
}
