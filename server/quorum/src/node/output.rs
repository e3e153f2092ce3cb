//! What a node returns to its caller.

use std::sync::Arc;

use metadata::{Delta, Image};
use model::Offset;
use protocol::{Request, Response};
use raft::{Address, CallId, RequestId};

use crate::metadata_log::MetadataLogError;

/// An action for the caller. An image comes before the responses that depend on it.
#[derive(Debug)]
pub enum Output {
    /// Metadata was committed. The first delta of a node covers the whole image.
    Committed(Delta, Arc<Image>),
    /// `response` is `None` if the node does not handle the request's API, or cannot write `quorum-state`.
    Respond {
        call: CallId,
        response: Option<Box<Response>>,
    },
    /// Send a request in the highest common version. Report its response, failure or timeout to
    /// [`crate::Node::on_response`].
    Send {
        id: RequestId,
        to: Address,
        request: Box<Request>,
    },
}

/// A fatal error of a quorum node.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error(transparent)]
    Log(#[from] MetadataLogError),
    #[error(transparent)]
    Raft(#[from] raft::StartError),
    #[error("the metadata log has no metadata.version that this node supports")]
    NoMetadataVersion,
    #[error("this node belongs to cluster {cluster_id}, but the controller at {address} has another cluster id")]
    WrongCluster { cluster_id: String, address: Address },
    #[error(
        "the controller at {address} belongs to another founding of cluster {cluster_id}: the controllers have started on \
         empty disks, or were recovered separately. Start them on their original disks, or see `millstream cluster recover \
         --help`. To join them and give up this node's data, start it with empty log directories"
    )]
    OtherFounding { cluster_id: String, address: Address },
    #[error(
        "the quorum was replaced by `millstream cluster recover`, from a shorter metadata log than this node's. If other \
         nodes have all its partitions, start it with empty log directories. To keep the partitions, move only \
         __cluster_metadata-0 away and start it again"
    )]
    Recovered,
    #[error(
        "the cluster has had two histories, and this node's partitions may belong to the one that was given up. They cannot be \
         merged with the others. Save the records that you need with `millstream log dump`, and start this node with empty log \
         directories"
    )]
    OtherHistory,
    #[error(
        "the controllers have lost metadata that this node has at offset {0}: one of them was restored from a snapshot, or \
         they founded the cluster again. This node has kept its partitions, and may have the only copy of their latest records. \
         Save those with `millstream log dump` before you start it with empty log directories. To keep its state in place of \
         theirs, see `millstream cluster recover --help`"
    )]
    Diverged(Offset),
    #[error("cannot encode a metadata record")]
    Record(#[source] metadata::RecordError),
    #[error("cannot start the quorum's thread")]
    Thread(#[source] std::io::Error),
    #[error("the controller task ended unexpectedly")]
    Panicked,
}
