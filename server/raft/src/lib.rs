//! Controller election and consensus on the metadata log: KRaft (KIP-595, KIP-630, KIP-853, KIP-996) without I/O.
//!
//! [`Raft`] takes requests, responses and the time, reads the log through [`Log`], and returns [`Effect`]s. The caller
//! executes them in order and then calls [`Raft::poll`] until it has no more effects. Each role has one file:
//!
//! ```text
//!              timeout               pre-votes              votes            no majority, shutdown
//!  unattached ────────▶ prospective ──────────▶ candidate ───────▶ leader ───────────────────────▶ resigned
//!      │                   ▲     │
//!      │ leader found      │     │ rejected          A higher epoch ends every role: the node follows that
//!      └──────▶ follower ──┘ ◀───┘                   epoch's leader, or is unattached until it finds one.
//! ```
//!
//! An observer is a node outside the voter set. It is only ever unattached or a follower.
//!
//! Invariants:
//! - An epoch and a vote are on disk before any message that depends on them is sent.
//! - The high watermark covers only records that a majority has synced, and advances only once they include a record of
//!   the leader's epoch. It never moves back.
//! - A voter set takes effect when it is appended. At most one change of its members is uncommitted, and it concerns one
//!   voter.
//! - A node takes no epoch, leader or record from a node with the [`Mark`] of another founding.
//! - A node whose configuration has none of the addresses in its log sends nothing to those addresses.
//!
//! An election takes these steps:
//!
//! 1. A voter's fetch from the leader fails or times out. It asks for pre-votes.
//! 2. With a majority, it raises the epoch, syncs its own vote and asks for votes. A single voter wins at once.
//! 3. The winner appends a LeaderChange record. Once a majority has synced it, the controller becomes active and fences the
//!    brokers that it knows to be dead.
//!
//! `discovery` finds the leader and founds clusters, and `wire` converts to Kafka's messages. `identity` tells one founding from
//! another (docs/decisions/0025), and `relocation` keeps a backup on new addresses apart from the original.

mod ballot;
mod candidate;
mod cold_start;
mod control_records;
mod discovery;
mod effect;
mod follower;
mod identity;
mod leader;
mod local;
mod log;
mod message;
mod options;
mod prospective;
mod quorum_state;
mod raft;
mod relocation;
mod resigned;
mod snapshot;
mod unattached;
mod voter_history;
mod voter_set;
mod wire;

pub use control_records::{ControlRecordError, QuorumRecords, recovery_records, snapshot_footer, snapshot_header};
pub use effect::{CallId, Effect, Exclusion, RequestId, SendError};
pub use identity::{Identity, Mark, Recovery};
pub use leader::{QuorumDescription, ReplicaProgress};
pub use local::Step;
pub use log::{Log, LogEnd};
pub use message::METADATA_TOPIC;
pub use options::{Options, Tuning};
pub use quorum_state::{QuorumState, QuorumStateError};
pub use raft::{Raft, RoleName, StartError};
pub use snapshot::{SnapshotId, SnapshotIdError};
pub use voter_history::VoterHistory;
pub use voter_set::{Address, KRaftVersion, ReplicaKey, Voter, VoterEndpoint, VoterSet};
pub use wire::{APIS, refused};
