//! Consumer groups: membership, assignments and committed offsets.
//!
//! [`GroupShard`] is one partition of `__consumer_offsets`. It holds two kinds of state:
//! - Replicated state covers offsets and the existence of groups. A record takes effect when it is committed. The same
//!   function in [`shard`] applies it on the leader and during replay after a failover.
//! - Local state covers a classic rebalance in progress: joined members, pending requests and timers. A new coordinator
//!   does not need it. The resulting generation, members and assignments are written as one record before any member
//!   receives its assignment.
//!
//! Each request or decision has its own file. The classic protocol is in [`classic`]. Consumer groups and share groups are in
//! `modern`, whose records take effect at once.

pub(crate) mod classic;
pub mod config;
mod delete_groups;
mod describe_groups;
mod list_groups;
mod modern;
pub mod offset_commit;
mod offset_delete;
mod offset_expiry;
mod offset_fetch;
mod offsets;
pub mod records;
pub mod shard;
mod topic_deletion;
mod transactional_offsets;
mod txn_offset_commit;
mod writes;

pub use config::GroupConfig;
pub use modern::HeartbeatContext;
pub use modern::share_offsets::{ShareGroupTopics, ShareWork};
pub use shard::GroupShard;
