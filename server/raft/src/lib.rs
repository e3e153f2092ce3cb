//! Controller election and consensus on the metadata log: KRaft (KIP-595, KIP-630, KIP-853) without I/O.
//!
//! [`Raft`] takes inputs (`on_…`) and returns [`Effect`]s, which the caller executes in order. Each role has one file
//! with its actions and transitions:
//!
//! ```text
//!                  no other votes needed                 vote on disk
//!  unattached ─────────────────────────────▶ candidate ───────────────▶ leader ──shutdown──▶ resigned
//! ```
//!
//! Only a single-voter quorum is implemented. A voter set with other voters is rejected at startup
//! ([`StartError::OtherVoters`]), so the node can never win an election without their votes.
//!
//! Invariants:
//! - Each startup increments the epoch. The epoch and the vote are on disk before the vote counts.
//! - The high watermark covers only synced records, and advances only once they include a record of the leader's epoch.
//! - An epoch starts with a LeaderChange record, followed by the voter set if it is not in the log yet.

mod candidate;
mod control_records;
mod effect;
mod leader;
mod quorum_state;
mod raft;
mod resigned;
mod snapshot;
mod unattached;
mod voter_set;

pub use control_records::{ControlRecordError, QuorumRecords, epoch_start, snapshot_footer, snapshot_header};
pub use effect::Effect;
pub use leader::QuorumDescription;
pub use quorum_state::{QuorumState, QuorumStateError};
pub use raft::{NotLeader, Raft, RoleName, Start, StartError};
pub use snapshot::{SnapshotId, SnapshotIdError};
pub use voter_set::{KRaftVersion, ReplicaKey, Voter, VoterEndpoint, VoterSet, VoterSetSource};
