//! The leader side of partition replication. It determines which records are committed and visible.
//!
//! The crate is deterministic and synchronous. Its inputs are appends, completed syncs and time. It returns effects,
//! which the caller executes in order. Each partition currently has one replica, so the high watermark follows the
//! local disk.

mod high_watermark;
pub mod replica;
pub mod waiters;

pub use replica::{Effect, Produced, Replica};
pub use waiters::WaiterId;
