//! What a repair means for transactions.
//!
//! A start or a truncation may have replayed the log across the corrupt range and missed its markers. The first producer
//! snapshot after the repaired segment shows that: it then differs from a replay of the repaired batches.

use std::io;
use std::ops::Range;

use model::Offset;
use model::record_batch::Batches;

use crate::disk::Disk;
use crate::log_reader::LogReader;
use crate::partition_log::marker;
use crate::transactions::OpenTransactions;

/// Returns the offset up to which the snapshots and indexes after the segment `base..end` cannot be trusted, or the
/// maximum offset if the producer state cannot be either. `open` is the state at `end`.
pub(super) fn untrusted_to<D: Disk>(
    reader: &LogReader<D>,
    Range { start: base, end }: Range<Offset>,
    mut open: OpenTransactions,
) -> io::Result<Offset> {
    let shared = reader.shared();
    let active = shared.segments.load().last().map_or(end, |it| it.base_offset);
    for at in shared.snapshots()?.into_iter().filter(|at| (end..=active).contains(at)) {
        let Some(mut recorded) = shared.open_in_snapshot(at)? else {
            continue;
        };
        shared.replay(&mut open, end..at)?;
        // No lookup passes another corrupt range, and its repair compares again.
        if reader.damage().iter().any(|it| it.from < at && it.to > end) {
            return Ok(at);
        }
        if reader.may_have_gaps() {
            recorded.drop_compacted(&shared.segments.load_full(), at)?;
        }
        // The peer's copy may have batches whose marker the cleaner has removed here. A replay would leave them open.
        let has_lost_markers = base < reader.tombstones_removed_to() && open.has_producers_of(&recorded);
        return Ok(if open == recorded || has_lost_markers {
            at
        } else {
            Offset::MAX
        });
    }
    Ok(Offset::MAX)
}

/// Whether a peer's cleaner may have removed, from its `copy` of the corrupt range at `from`, the marker of a transaction
/// that has batches in this log.
pub(super) fn may_lack_markers<D: Disk>(reader: &LogReader<D>, from: Offset, copy: &[u8]) -> bool {
    let Some(range) = reader.damage().iter().find(|it| it.from == from).copied() else {
        return false;
    };
    let Ok(mut open) = reader.shared().open_at(from) else {
        return true;
    };
    let (mut next, mut has_gap) = (from, false);
    for batch in Batches::new(copy).map_while(Result::ok) {
        let is_emptied = batch.header.attributes.is_control() && batch.header.record_count == 0;
        has_gap |= next < range.to && (batch.header.first_offset() > next || is_emptied);
        next = batch.header.next_offset();
        if let found @ Some(_) = marker(&batch.header, batch.payload()) {
            open.note(&batch.header, found);
        }
    }
    has_gap && open.first_unstable().is_some()
}
