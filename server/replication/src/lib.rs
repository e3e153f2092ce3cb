//! Partition replication: which records are committed, which replicas are in sync, and how followers copy the leader.
//!
//! The crate is deterministic and synchronous. Its inputs are metadata, appends, fetches, completed syncs and time. It
//! returns effects, which the caller executes in order. `docs/operations/replication.md` states the rules.

pub mod alter_partition;
mod fetch;
mod fetch_session;
mod fetcher;
mod follower;
mod high_watermark;
mod in_sync_replicas;
mod leader;
mod partition_state;
mod reachability;
mod refused_batches;
mod replica;
mod shared_reads;
mod throttle;
mod tombstones;
mod transactions;
mod waiters;

pub use fetch::{FetchPosition, Fetched, FollowerIdentity, LogEnds};
pub use fetch_session::{FetchSession, SessionRead};
pub use fetcher::{Fetcher, FetcherOptions};
pub use follower::FollowError;
pub use in_sync_replicas::{Proposal, ProposalOutcome};
pub use leader::FollowerStatus;
pub use partition_state::{PartitionKey, PartitionState};
pub use reachability::{FollowerSilence, Reachability};
pub use refused_batches::{BatchSequence, ProducerHistory, RefusedBatches};
pub use replica::{Effect, FollowerRead, Produced, Replica};
pub use shared_reads::{ReadStart, SharedReads};
pub use throttle::Throttle;
pub use tombstones::{RemovedTombstones, add_compacted, peer_compacted};
pub use transactions::{Marker, MarkerCondition, VerificationGuard};
pub use waiters::WaiterId;
