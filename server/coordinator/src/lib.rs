//! Coordinators: groups, offsets, transactions and queues as state replayed from a log.
//!
//! A coordinator owns one partition of an internal topic. It appends each decision to that partition and confirms it to
//! the client only after the records are committed. Its logic is a [`Shard`], and a [`Runner`] connects that to
//! the log. The broker and the simulator own the log and the clock.
//!
//! The crate is deterministic: time, random bytes and the cluster's topics are arguments.

pub mod archived;
pub mod fan_out;
pub mod group;
mod loader;
mod runner;
pub mod shard;
pub mod share;
mod timers;
pub mod transaction;

pub use group::GroupShard;
pub use loader::{LoadError, Loader};
pub use runner::{Log, PartialWrite, Runner};
pub use shard::{Call, Effect, Now, PartitionId, Producer, Record, Shard, Token, TopicLookup, WriteId, refusal};
pub use transaction::TransactionShard;
