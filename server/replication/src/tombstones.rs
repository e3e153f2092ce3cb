//! What the answer to a fetch says about compaction, so that no replica combines a value with the gap where its tombstone was.
//!
//! It is a tagged field of each partition, which Kafka ignores: one offset for a follower, and three for a repair.

use bytes::Bytes;
use model::Offset;
use model::record_batch::Batches;
use protocol::messages::fetch_response::PartitionData;
use storage::compaction::Compacted;

const TAG: u32 = 0x4d54;

/// The tombstones that a leader has removed beyond the end of a follower's log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RemovedTombstones {
    /// The leader's own cleaner has made all gaps there, and has kept the tombstones.
    None,
    Below(Offset),
    /// The leader has copied gaps, or found them in an older log. It removes no further tombstone without saying so.
    InOldGaps,
    /// The leader has no gaps, or is Apache Kafka or a release before 0.3.0.
    Untold,
}

impl RemovedTombstones {
    pub(crate) fn from_wire(data: &PartitionData) -> Self {
        match read(data).map(|[offset]| offset) {
            None => Self::Untold,
            Some(..0) => Self::InOldGaps,
            Some(0) => Self::None,
            Some(offset) => Self::Below(Offset::new(offset)),
        }
    }

    pub(crate) fn add_to(self, data: &mut PartitionData) {
        match self {
            Self::Untold => {}
            Self::InOldGaps => write(data, [-1]),
            Self::None => write(data, [0]),
            Self::Below(offset) => write(data, [offset.get()]),
        }
    }
}

/// Adds to the answer for a repair how far the log is compacted.
pub fn add_compacted(data: &mut PartitionData, log: Compacted) {
    let offsets = [log.tombstones_removed_to, log.foreign_gaps_to, log.cleaned_to];
    write(data, offsets.map(Offset::get));
}

/// How far the log is compacted that has answered a repair's fetch from `from`. If it does not tell, its gaps do.
#[must_use]
pub fn peer_compacted(data: &PartitionData, from: Offset) -> Compacted {
    let told = read(data).map(|offsets| offsets.map(|offset| Offset::from_wire(offset).unwrap_or_default()));
    let [tombstones_removed_to, foreign_gaps_to, cleaned_to] = told.unwrap_or_else(|| {
        let gaps_to = compacted_to(data.records.as_deref().unwrap_or_default(), from);
        [Offset::ZERO, gaps_to, gaps_to]
    });
    Compacted {
        tombstones_removed_to,
        foreign_gaps_to,
        cleaned_to,
    }
}

/// The offset after the last record that these batches lack from `from` on, or 0 if they lack none.
pub(crate) fn compacted_to(records: &[u8], from: Offset) -> Offset {
    let (mut compacted_to, mut next) = (Offset::ZERO, from);
    for header in Batches::new(records).map_while(Result::ok).map(|batch| batch.header) {
        if i64::from(header.record_count) < header.next_offset().since(header.first_offset()) {
            compacted_to = header.next_offset();
        } else if header.first_offset() > next {
            compacted_to = header.first_offset();
        }
        next = header.next_offset();
    }
    compacted_to
}

fn read<const N: usize>(data: &PartitionData) -> Option<[i64; N]> {
    let (numbers, _) = data.unknown_tagged_fields.get(TAG)?.as_chunks();
    Some(numbers.first_chunk()?.map(i64::from_be_bytes))
}

fn write<const N: usize>(data: &mut PartitionData, numbers: [i64; N]) {
    let field = Bytes::copy_from_slice(numbers.map(i64::to_be_bytes).as_flattened());
    data.unknown_tagged_fields.push(TAG, field);
}
