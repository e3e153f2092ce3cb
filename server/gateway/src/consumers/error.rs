//! Why a consumer refuses a request.

use std::sync::Arc;

use model::{BrokerId, GroupId};

#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    InvalidName(String),
    #[error("{0}")]
    InvalidPattern(String),
    #[error("group {0} has no consumer {1}; it may have expired, or its node may have stopped")]
    Unknown(GroupId, String),
    #[error("group {0} already has a consumer {1}")]
    Exists(GroupId, String),
    #[error("this node has reached its limit of {0}; delete some, or wait until they expire")]
    TooMany(String),
    /// The request does not fit what the consumer is doing.
    #[error("{0}")]
    IllegalState(String),
    #[error("{0}")]
    NotDelivered(String),
    #[error("{0}")]
    NotAssigned(String),
    #[error("{0}")]
    AlreadyCommitted(String),
    #[error("group {0} is still rebalancing")]
    Rebalancing(GroupId),
    #[error("cannot reach the HTTP listener of broker {0}, which may run this consumer: {1}")]
    Unreachable(BrokerId, String),
    #[error(transparent)]
    Client(Arc<client::Error>),
}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Self {
        Error::Client(Arc::new(error))
    }
}
