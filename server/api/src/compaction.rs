//! The progress of compaction in a partition.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Extensible;

/// Compaction status of a partition. Present only if the topic is compacted and this node leads the partition.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
pub struct PartitionCompaction {
    #[schema(value_type = CompactionState)]
    pub state: Extensible<CompactionState>,
    /// The reason a compaction round failed or the partition is uncleanable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The data not yet compacted, or null if unknown.
    #[schema(required)]
    pub backlog: Option<CompactionBacklog>,
    /// The last round completed since the node started.
    #[schema(required)]
    pub last_round: Option<CompactionRound>,
}

/// Compaction state. `idle`: too little data is dirty. `due`: waiting for the cleaner. `cleaning`: a round is running.
/// `failed`: a round failed and will be retried. `uncleanable`: skipped until the node restarts. `disabled`: compaction
/// is turned off on this node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum CompactionState {
    Idle,
    Due,
    Cleaning,
    Failed,
    Uncleanable,
    Disabled,
}

/// The data in a partition that is not yet compacted.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CompactionBacklog {
    /// The log is compacted below this offset.
    pub first_dirty: i64,
    /// The log can currently be compacted below this offset.
    pub cleanable_end: i64,
    pub clean_bytes: u64,
    /// Dirty bytes that can be compacted now.
    pub dirty_bytes: u64,
    /// `dirty_bytes / (clean_bytes + dirty_bytes)`, from 0 to 1. Compaction is due above `min.cleanable.dirty.ratio`.
    pub dirty_ratio: f64,
    /// Bytes that cannot be compacted yet: the active segment, records newer than `min.compaction.lag.ms`, uncommitted
    /// records and open transactions.
    pub held_back_bytes: u64,
}

/// A completed compaction round.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct CompactionRound {
    /// End time in milliseconds since the Unix epoch.
    pub ended: i64,
    pub duration_ms: u64,
    /// Size of the processed segments before the round.
    pub bytes_before: u64,
    /// Size of the processed segments after the round.
    pub bytes_after: u64,
    pub records_removed: u64,
}
