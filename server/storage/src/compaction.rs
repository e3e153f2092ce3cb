//! Log compaction, which keeps only the last record of each key (KIP-58, KIP-280's default strategy, KIP-534).
//!
//! ```text
//! log start        first dirty offset        bound: last stable offset, age
//! |----- clean part -----|------ dirty part ------|--- left alone ---|-- active segment --|
//!                        |---- as much as the key map holds ---->|
//! ```
//! A cleaning round has four steps. Only the first and the last need the log's lock:
//! 1. [`PartitionLog::compaction_view`] and [`View::backlog`] measure the dirty part. [`PartitionLog::begin_cleaning`]
//!    takes a snapshot of the segments to clean.
//! 2. [`Cleaning::map_keys`] reads the dirty part and records the last offset of each key.
//! 3. [`Cleaning::clean_group`] rewrites a group of adjacent segments as one, into `.cleaned` files.
//! 4. [`PartitionLog::swap_in`] replaces the group. It renames `.cleaned` to `.swap`, the old files to `.deleted`, and
//!    `.swap` to the final names. A crash leaves either the old segments or the new one. If a `.swap` log exists, the
//!    next start completes the swap.
//!
//! Invariants:
//! - Offsets never change. The last batch of a group is kept, even if empty, so no gap between segments can be mistaken
//!   for data loss.
//! - Groups are swapped in offset order, and each swap is durable before the next. A crash therefore never drops a
//!   tombstone while the records it deletes remain.
//! - A tombstone is removed in a later round than the records it deletes, so no follower copies one without the other.
//! - A marker is removed like a tombstone, once its transaction has no batches left.
//! - The last batch of each producer is kept, even if empty, so its sequence number outlives the producer snapshots.
//! - Batches keep their producer, epoch, sequence, leader epoch, timestamp type and compression.

mod batch_filter;
mod cleaner;
mod key_map;
mod plan;
mod removed_tombstones;
mod repair;
mod restored_transactions;
mod swap;
mod transactions;

use std::io;
use std::ops::ControlFlow;

use model::Offset;

use crate::log_reader::ReadError;

pub use cleaner::{CleanedSegment, Cleaning, Tally};
pub use plan::{Backlog, View};
pub(crate) use removed_tombstones::read_removed_tombstones;
pub use repair::{Compacted, PeerCopies, Repair, RepairedSegment};
pub use swap::SwapError;
pub(crate) use swap::complete_swaps;

/// The compaction settings of a topic.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct CompactionOptions {
    /// `min.cleanable.dirty.ratio`
    pub dirty_ratio_min: f64,
    /// `min.compaction.lag.ms`
    pub lag_ms_min: i64,
    /// `max.compaction.lag.ms`; `None` for no limit.
    pub lag_ms_max: Option<i64>,
    /// `delete.retention.ms`
    pub delete_retention_ms: i64,
}

impl Default for CompactionOptions {
    fn default() -> Self {
        CompactionOptions {
            dirty_ratio_min: 0.5,
            lag_ms_min: 0,
            lag_ms_max: None,
            delete_retention_ms: 24 * 3_600_000,
        }
    }
}

/// The resource limits of one cleaning round.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct CleaningLimits {
    /// Memory of the key map: `log.cleaner.dedupe.buffer.size`, divided by the threads.
    pub map_bytes: usize,
    /// `log.cleaner.io.buffer.load.factor`
    pub map_load_factor: f64,
    /// The size of each read and write: half of `log.cleaner.io.buffer.size`, divided by the number of threads. A
    /// larger batch is read in one piece.
    pub buffer_bytes: usize,
}

impl Default for CleaningLimits {
    fn default() -> Self {
        CleaningLimits {
            map_bytes: 128 << 20,
            map_load_factor: 0.9,
            buffer_bytes: 256 << 10,
        }
    }
}

/// A throttle, called with the byte count of each read or write. It may block or stop the round.
pub type Pace<'a> = dyn FnMut(usize) -> ControlFlow<()> + 'a;

/// An error that ended a cleaning round early.
#[derive(Debug, thiserror::Error)]
pub enum CleanError {
    #[error("the batch at offset {0} is corrupt")]
    Damaged(Offset),
    #[error("the keys of the batch at offset {0} do not fit into the map: log.cleaner.dedupe.buffer.size is too small")]
    MapTooSmall(Offset),
    /// The throttle stopped the round.
    #[error("stopped")]
    Stopped,
    #[error("cannot clean the log")]
    Io(#[from] io::Error),
}

impl From<ReadError> for CleanError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Corrupt(offset) => CleanError::Damaged(offset),
            ReadError::Io(error) => CleanError::Io(error),
            // Retention or truncation has removed the records.
            ReadError::OutOfRange { .. } | ReadError::WouldBlock => CleanError::Stopped,
        }
    }
}

#[cfg(test)]
mod tests;
