//! Why a read or a search fails.

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A search needs a schema, and the registry cannot be read.
    #[error("{}", .0.detail())]
    Registry(crate::problem::Problem),
    /// The parameters contradict each other or the topic.
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    InvalidFilter(String),
    #[error("{0}")]
    SerdeUnavailable(String),
    #[error("{0}")]
    UnknownPartition(String),
    #[error("the cursor belongs to another topic, or {0} was deleted and created again; start a new read")]
    ForeignCursor(model::TopicName),
    #[error("topic {0} was deleted and created again; start a new read")]
    TopicReplaced(model::TopicName),
    #[error("{0} offline; select another partition with `partition`, or see /api/v1/cluster/health")]
    Offline(String),
    #[error("the new leader of {0} does not serve offset {1} yet")]
    LeaderBehind(model::TopicPartition, model::Offset),
    #[error("timed out reading records")]
    Timeout,
    #[error("too many requests wait for records; retry later, or raise millstream.http.connections.max")]
    TooManyWaiting,
    /// A leader has lost records that the reader had passed, or has deleted unread ones. The cursor continues at those that it has.
    #[error("{cause}")]
    RecordsLost { cause: Box<client::Error>, cursor: String },
    #[error(transparent)]
    Client(#[from] client::Error),
}
