//! Transactions (KIP-98, KIP-890): which producer owns a transactional id, and how its transaction ends.
//!
//! ```text
//!            add partitions            EndTxn, timeout or            all markers
//!                                      a new producer                are committed
//!   Empty ──────────────────▶ Ongoing ───────────────▶ PrepareCommit ───────────▶ CompleteCommit
//!     ▲                          ▲                     PrepareAbort               CompleteAbort
//!     │                          └───────────── add partitions ───────────────────────┤
//!     └──────────────────────────────────────── InitProducerId ───────────────────────┘
//! ```
//! [`TransactionShard`] is one partition of `__transaction_state`. Its invariants:
//! - A decision changes the state in memory at once. Responses and markers leave only when it is committed.
//! - Markers are sent until each partition has committed one. A new coordinator sends them again.
//! - A producer's next transaction begins only after that. Its requests wait here, where Kafka makes the client retry.
//!
//! With transactions V2, each end raises the producer's epoch, so no late request can reach the next transaction.

mod add_partitions;
mod config;
mod describe;
mod end;
mod expiry;
mod init_producer;
mod markers;
mod shard;
mod state;
#[cfg(test)]
mod tests;

pub use add_partitions::with_partition_codes;
pub use config::TransactionConfig;
pub use end::STALE_CONNECTION;
pub use init_producer::NEEDS_PRODUCER_ID;
pub use markers::{Markers, is_marker_settled};
pub use shard::TransactionShard;
pub(crate) use state::committing_producer;
pub use state::{Partitions, by_topic};
