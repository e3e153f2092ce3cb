//! The effects that the Raft core asks its caller to execute.

use bytes::Bytes;
use model::{ControllerEpoch, Offset};
use protocol::internal_records::control::ControlRecord;
use protocol::{Request, Response};

use crate::{Address, Identity, QuorumState, SnapshotId, VoterSet};

/// Identifies a request that this node received. The caller chooses it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct CallId(pub u64);

/// Identifies a request that this node sent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct RequestId(pub(crate) u64);

/// The reason why a request has no response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SendError {
    /// The host refused the connection, so no process listens there.
    Refused,
    /// The request timed out or its connection broke. It may have been handled.
    Lost,
}

/// An action for the caller. Each must be complete before the next begins.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Write, sync and rename the file. Until that succeeds, no message may leave and nothing may be appended.
    SaveQuorumState(QuorumState),
    /// Write, sync and rename the file. If the disk is full, the node may go on and try again later.
    SaveIdentity(Identity),
    /// Send a request and report its outcome to [`crate::Raft::on_response`].
    Send {
        id: RequestId,
        to: Address,
        request: Box<Request>,
    },
    Respond {
        call: CallId,
        response: Box<Response>,
    },
    /// Append the records as one control batch of the current epoch, after any batches that wait to be written.
    AppendControl(Vec<ControlRecord>),
    /// Append the leader's batches unchanged.
    AppendFetched(Bytes),
    /// Remove the records from this offset on.
    Truncate(Offset),
    /// Write part of the leader's snapshot. After the last part, replace the log with the snapshot.
    WriteSnapshot {
        id: SnapshotId,
        position: u64,
        bytes: Bytes,
        is_last: bool,
    },
    /// Write the bootstrap checkpoint of a new cluster with these voters.
    Found(VoterSet),
    /// Everything below this offset is committed.
    AdvanceHighWatermark(Offset),
    /// Activate the controller. The whole log is committed.
    Lead {
        epoch: ControllerEpoch,
    },
    /// The controller stops: nothing more may be appended in this epoch.
    Resign {
        epoch: ControllerEpoch,
    },
    /// Stop the node.
    Exclude(Exclusion),
}

/// The reason why a node must stay out of the quorum that it finds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exclusion {
    /// Most controllers that the node knows have another cluster id. This is one of them.
    OtherCluster(Address),
    /// Likewise, with the same cluster id and the mark of another founding.
    OtherFounding(Address),
    /// The quorum was recovered from a shorter log than this node's.
    Recovered,
    /// The quorum was recovered from one of two histories, and this node's partitions may be of the other.
    RecoveredFromFork,
    /// The leader has another batch of the same epoch at this offset.
    Forked(Offset),
}
