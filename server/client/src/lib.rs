//! A Kafka client: typed requests to any node, a producer, a fetcher, a group member and admin operations.
//!
//! A [`Client`] runs inside a node ([`Client::in_process`]) or outside the cluster ([`Client::connect`]). In-process
//! requests for the local node are not encoded. The client works with Millstream and with Kafka 3.0 or later. Each call
//! acts as the principal of its [`CallContext`].

pub mod admin;
pub mod call;
pub mod conditional;
mod error;
pub mod fetcher;
pub mod group_member;
pub mod producer;
mod retry;
pub mod routing;

#[cfg(test)]
mod fake_node;

pub use call::{CallContext, Client, Options, Target};
pub use error::Error;
pub use fetcher::{Chunk, FetchLimits, Fetched, Isolation, OutOfRange, Start, Tail, TailOptions};
pub use group_member::{GroupEvent, GroupMember, GroupMemberOptions};
pub use producer::{Acknowledged, Outcome, ProduceRecord, Producer, ProducerOptions, RecordError};
pub use routing::{Node, Partition, Topic};
