//! The high watermark: the offset up to which all in-sync replicas have the log. No election can discard records below
//! it.
//!
//! ```text
//!   log start        high watermark        synced        log end
//!   ├── readable ───────┤                    │              │
//!                       └─ the minimum over all in-sync replicas of
//!                          `fsync`: the synced offset, `replicated`: the log end offset
//! ```
//! It stands still while fewer than `min.insync.replicas` replicas are in sync (KIP-966). It decreases only when an
//! unclean election has discarded committed records.

use model::Offset;
use storage::{Disk, Durability, PartitionLog, ReadRequest, Wait};

/// Returns this replica's contribution to the high watermark. `fsync` counts records after fdatasync, so acknowledged
/// records survive a power failure. `replicated` counts records in the page cache, as Kafka does, so they survive a
/// process crash.
pub(crate) fn counted(durability: Durability, synced: Offset, log_end: Offset) -> Offset {
    match durability {
        Durability::Fsync => synced,
        Durability::Replicated => log_end,
    }
}

/// Returns the high watermark of a newly opened log, whose `checkpoint` may be seconds old.
///
/// Compaction handles only committed records, and keeps the last batch that it has handled. So the batch after a gap is
/// committed. That matters where an epoch seems to begin: it may have begun inside the gap, and a follower doubts its own
/// records there only if the leader's high watermark has passed them.
pub(crate) fn known_committed<D: Disk>(log: &PartitionLog<D>, checkpoint: Offset) -> Offset {
    let reader = log.reader();
    // Lost records look like a gap.
    if !reader.may_have_gaps() || !reader.damage().is_empty() {
        return checkpoint;
    }
    let epochs = reader.epochs();
    let starts = epochs.entries().iter().rev().map(|entry| entry.start_offset);
    starts
        .take_while(|start| *start >= checkpoint)
        .find(|start| *start > log.log_start_offset() && *start < log.log_end_offset() && reader.follows_gap(*start))
        .and_then(|start| batch_end(log, start))
        .unwrap_or(checkpoint)
}

/// The end of the batch that has `offset`, or of the next one if it lies in a gap. `None` if no such batch can be read.
pub(crate) fn batch_end<D: Disk>(log: &PartitionLog<D>, offset: Offset) -> Option<Offset> {
    let request = ReadRequest {
        from: offset,
        max_bytes: 1,
        up_to: Offset::MAX,
        min_one: true,
        wait: Wait::Allowed,
    };
    Some(log.reader().read(request).ok()?.next_offset)
}
