//! A Kafka client: typed requests to any node, producers, a fetcher, a group member, queues and admin operations.
//!
//! A [`Client`] runs inside a node ([`Client::in_process`]) or outside the cluster ([`Client::connect`]). In-process
//! requests for the local node are not encoded. The client works with Millstream and with Kafka 2.8 or later. Each call
//! acts as the principal of its [`CallContext`].

pub mod admin;
mod back_off;
pub mod call;
pub mod clock;
pub mod conditional;
mod error;
pub mod fetcher;
pub mod follower;
pub mod group_member;
pub mod http;
pub mod log_bounds;
pub mod producer;
pub mod queue;
mod retry;
pub mod routing;
mod topic_rows;

#[cfg(test)]
mod fake_node;

pub use back_off::BackOff;
pub use call::{Client, Options, Target};
pub use error::Error;
pub use fetcher::{
    BatchProducers, CaughtUp, Chunk, FetchLimits, Fetched, Isolation, Keeping, LentRecords, MarkerScan, OutOfRange,
    Start, Tail, TailOptions,
};
pub use group_member::{GroupEvent, GroupMember, GroupMemberOptions};
pub use network::quotas::Budget;
pub use network::{CallError, Connector, TokenError, TokenSource};
pub use producer::{
    Acknowledged, BatchOutcome, EncodedBatch, Filled, Outcome, ProduceRecord, Producer, ProducerOptions, RecordError,
    RecordSlot, TransactionError, TransactionalProducer,
};
pub use routing::{Node, Partition, Topic};
pub use security::CallContext;

/// The future of a call that much code is behind. As an `async fn`, that code would be compiled again in each calling crate.
pub type Boxed<'a, T> = std::pin::Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The `client.id` of the requests that a node makes for its HTTP API and its processors.
pub const NODE_CLIENT_ID: &str = "millstream";
/// The client id under which HTTP requests count for quotas.
pub const HTTP_CLIENT_ID: &str = "http";
