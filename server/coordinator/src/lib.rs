//! Coordinators: group membership and offsets as state replayed from a log.
//!
//! A coordinator owns one partition of an internal topic. It appends each decision to that partition and confirms it to
//! the client only after the records are committed. The broker owns the log, the clock and the sockets, and drives this
//! crate through [`shard::Shard`].
//!
//! The crate is deterministic: time, random bytes and the cluster's topics are arguments.

pub mod group;
pub mod pending;
pub mod routing;
pub mod shard;
mod timers;

pub use group::GroupShard;
pub use shard::{Effect, Now, Record, Shard, Token, WriteId};
