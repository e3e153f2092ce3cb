//! The requests and responses of the quorum, checked and without the protocol's sentinels.

use std::time::Duration;

use bytes::Bytes;
use model::{BrokerId, ControllerEpoch, ErrorCode, Offset};
use protocol::ApiKey;

use crate::{Address, CallId, LogEnd, ReplicaKey, SnapshotId, Voter};

/// The name of the metadata log's topic, which no client can use.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

/// What is needed to respond to a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller {
    pub(crate) id: CallId,
    pub(crate) api_key: ApiKey,
    pub(crate) version: i16,
}

/// A node's epoch and what it knows of that epoch's leader.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LeaderHint {
    pub(crate) epoch: ControllerEpoch,
    pub(crate) id: Option<BrokerId>,
    pub(crate) address: Option<Address>,
}

impl LeaderHint {
    pub(crate) fn leaderless(epoch: ControllerEpoch) -> Self {
        LeaderHint {
            epoch,
            id: None,
            address: None,
        }
    }
}

/// A request. An `addressee` is the replica for which the sender takes the receiver.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Rpc {
    Vote(Vote),
    BeginEpoch {
        leader: LeaderHint,
        addressee: Option<ReplicaKey>,
    },
    EndEpoch {
        leader: LeaderHint,
        successors: Vec<ReplicaKey>,
    },
    Fetch(Fetch),
    FetchSnapshot(FetchSnapshot),
    ChangeVoters(VoterChange),
    ApiVersions,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Vote {
    pub(crate) candidate: ReplicaKey,
    pub(crate) addressee: Option<ReplicaKey>,
    pub(crate) epoch: ControllerEpoch,
    pub(crate) log_end: LogEnd,
    pub(crate) is_pre_vote: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Fetch {
    /// `None` for a reader whose progress is not tracked.
    pub(crate) replica: Option<ReplicaKey>,
    pub(crate) epoch: ControllerEpoch,
    pub(crate) log_end: LogEnd,
    pub(crate) high_watermark: Option<Offset>,
    pub(crate) wait_max: Duration,
    pub(crate) bytes_max: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct FetchSnapshot {
    pub(crate) replica: Option<ReplicaKey>,
    pub(crate) epoch: ControllerEpoch,
    pub(crate) id: SnapshotId,
    pub(crate) position: u64,
    pub(crate) bytes_max: usize,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum VoterChange {
    Add {
        voter: Voter,
        timeout: Duration,
        awaits_commit: bool,
    },
    Remove(ReplicaKey),
    Update {
        voter: Voter,
        epoch: ControllerEpoch,
    },
}

/// A response.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Reply {
    pub(crate) code: ErrorCode,
    /// `None` if the request was refused as a whole.
    pub(crate) leader: Option<LeaderHint>,
    pub(crate) body: Body,
}

impl Reply {
    pub(crate) fn bare(code: ErrorCode, body: Body) -> Self {
        Reply {
            code,
            leader: None,
            body,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Body {
    None,
    Granted,
    Records {
        bytes: Bytes,
        log_start: Offset,
        high_watermark: Option<Offset>,
    },
    /// The logs differ. This is where the leader's greatest epoch up to the follower's last one ends.
    Diverging(LogEnd),
    /// The follower must fetch this snapshot first.
    Snapshot(SnapshotId),
    SnapshotPart {
        id: SnapshotId,
        position: u64,
        size: u64,
        bytes: Bytes,
    },
    /// The fetch went to a node that has neither records nor voters.
    EmptyNode,
    /// The response has the mark of another founding, so nothing else in it counts.
    OtherFounding,
    /// The least and greatest supported kraft.version.
    KRaftVersions(i16, i16),
    /// The explanation of an error.
    Reason(String),
}
