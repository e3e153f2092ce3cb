//! The compaction state of one partition: the cleaner's internal state and the progress shown to operators.
//!
//! - The partition owns its [`CleaningState`], so a deleted topic leaves no state behind.
//! - Only the cleaned offset is persisted. An uncleanable log is retried after a restart.

use std::time::{Duration, Instant};

use model::{Offset, Timestamp};
use storage::compaction::Backlog;

/// The cleaner's state for one partition.
#[derive(Default)]
pub(crate) struct CleaningState {
    /// A cleaner thread or a repair has claimed the partition.
    pub(crate) busy: bool,
    /// The log is moving to another directory. A thread that has claimed it releases it soon, and no other thread
    /// claims it.
    pub(crate) moving: bool,
    /// The reason why the partition is skipped until the node restarts.
    pub(crate) uncleanable: Option<String>,
    /// The end of the current backoff, and its reason.
    pub(crate) resting: Option<(Instant, String)>,
    pub(crate) last_round: Option<CompactionRound>,
    /// The offset up to which the log is clean. Set once the checkpoint has been read.
    pub(crate) cleaned_to: Option<Option<Offset>>,
}

impl CleaningState {
    /// Whether a thread may claim the partition.
    pub(crate) fn is_free(&self, now: Instant) -> bool {
        !self.busy && !self.moving && self.uncleanable.is_none() && !self.is_resting(now)
    }

    /// Claims the partition for a repair, unless it is being cleaned or moved.
    pub(crate) fn claim(&mut self) -> bool {
        !self.moving && !std::mem::replace(&mut self.busy, true)
    }

    fn is_resting(&self, now: Instant) -> bool {
        self.resting.as_ref().is_some_and(|(until, _)| *until > now)
    }
}

/// The compaction state of a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CompactionState {
    /// The log is not dirty enough to be cleaned.
    Idle,
    /// The partition is waiting for a cleaner thread.
    Due,
    Cleaning,
    /// A round failed with a retriable error and will be retried.
    Failed(String),
    /// The partition is skipped until the node restarts.
    Uncleanable(String),
    /// The cleaner is disabled on this node.
    Disabled,
}

/// The compaction progress of a partition.
#[derive(Clone, PartialEq, Debug)]
pub struct CompactionProgress {
    pub state: CompactionState,
    /// The dirty part of the log, or `None` if the cleaner cannot use the log.
    pub backlog: Option<Backlog>,
    /// The last round completed since the node started.
    pub last_round: Option<CompactionRound>,
}

/// A completed cleaning round of one partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CompactionRound {
    pub ended: Timestamp,
    pub duration: Duration,
    /// The size of the cleaned segments before and after the round.
    pub bytes_before: u64,
    pub bytes_after: u64,
    pub records_removed: u64,
}
