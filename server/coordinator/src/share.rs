//! Queues: which records of a partition a share group has finished, and who works on the others (KIP-932).
//!
//! ```text
//!   consumer ──ShareFetch, ShareAcknowledge──▶ the partition's leader ──WriteShareGroupState──▶ the share coordinator
//!                                              SharePartition, with the locks                   ShareShard, in __share_group_state
//! ```
//!
//! Locks are not stored, so a new leader delivers the locked records again. The members of a group are in [`crate::group`].

mod partition;
pub mod requests;
mod runs;
mod shard;
mod state;

pub use partition::{Acknowledgement, Acquired, DeadLetters, Limits, LogBatch, SharePartition, Wanted};
pub use shard::ShareShard;
pub use state::StoredState;

use crate::PartitionId;

/// The start offset until the leader has applied `share.auto.offset.reset`.
pub const NO_START: i64 = -1;
/// The state epoch of offsets that no operator has set.
pub const FIRST_STATE_EPOCH: i32 = 0;
const MEMBER_ID_BYTES_MAX: usize = 36;

/// The text whose hash chooses the partition of `__share_group_state`.
#[must_use]
pub fn coordinator_key(group_id: &str, (topic_id, index): PartitionId) -> String {
    format!("{group_id}:{topic_id}:{index}")
}

#[must_use]
pub fn is_member_id(text: &str) -> bool {
    (1..=MEMBER_ID_BYTES_MAX).contains(&text.len())
}
