//! Client errors and their classification.

use std::time::Duration;

use model::record_batch::BatchError;
use model::{BrokerId, ErrorCode, Offset, TopicPartition};
use network::CallError;
use protocol::ApiKey;
use security::Denial;

const TOPIC_RIGHTS_HINT: &str = "the user lacks a right on this topic, such as Read to consume or Write to produce";
const GROUP_RIGHTS_HINT: &str = "the user lacks a right on this group, such as Read to consume";
const NO_COORDINATOR_HINT: &str = "if this persists, check that offsets.topic.replication.factor (for transactions, \
    transaction.state.log.replication.factor) does not exceed the number of brokers";
const TOO_FEW_REPLICAS_HINT: &str = "the partition has fewer in-sync replicas than min.insync.replicas";

/// An error from a client operation.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The node returned an error code.
    #[error("{what}: {code}{}", said(message.as_deref()))]
    Refused {
        what: String,
        code: ErrorCode,
        /// The node's error message.
        message: Option<String>,
    },
    #[error("calling broker at {address}")]
    Call {
        address: String,
        #[source]
        source: CallError,
    },
    #[error("no broker could be reached at {addresses}")]
    NoBroker {
        addresses: String,
        #[source]
        source: Option<CallError>,
    },
    #[error("the broker at {address} did not answer and has left the cluster")]
    Fenced { address: String },
    #[error("the node does not support {:?}{}", .0, unsupported_hint(*.0))]
    Unsupported(ApiKey),
    #[error("{what} timed out after {} ms", waited.as_millis())]
    Timeout { what: String, waited: Duration },
    #[error("broker {0} is not in the cluster's metadata")]
    UnknownBroker(BrokerId),
    #[error("the {api_key:?} response is missing {lacking}")]
    MalformedAnswer { api_key: ApiKey, lacking: String },
    #[error("the node sent no response to {0:?}: it cannot reach an active controller, or it is stopping")]
    Closed(ApiKey),
    /// The partition cannot get a leader: its brokers are live, but its log is offline.
    #[error("{partition} has no leader: {}", missing_log(*broker, directories))]
    Offline {
        partition: TopicPartition,
        broker: BrokerId,
        /// The broker's failed log directories, if reported.
        directories: Vec<String>,
    },
    /// The requested offset is outside the log.
    #[error("offset {offset} of {partition} {}", out_of_range(*log_start, *log_end, *truncated_to))]
    OutOfRange {
        partition: TopicPartition,
        offset: Offset,
        log_start: Offset,
        log_end: Offset,
        /// The log has lost the records from this offset on, which the reader has passed. New records continue here.
        truncated_to: Option<Offset>,
    },
    #[error("a batch of {partition} at or after offset {offset} cannot be read")]
    Batch {
        partition: TopicPartition,
        offset: Offset,
        #[source]
        source: BatchError,
    },
    #[error("{0}")]
    Invalid(String),
}

fn said(message: Option<&str>) -> String {
    message.map(|message| format!(" ({message})")).unwrap_or_default()
}

fn out_of_range(log_start: Offset, log_end: Offset, truncated_to: Option<Offset>) -> String {
    match truncated_to {
        Some(end) => format!(
            "is no longer valid: the partition has lost its records from offset {end} on, and new records start there"
        ),
        None => format!("is outside the log, which starts at {log_start} and ends at {log_end}"),
    }
}

fn unsupported_hint(unsupported: ApiKey) -> String {
    let version = match unsupported {
        // Every broker serves it.
        ApiKey::Metadata => return "; this may be a controller listener, so use the address of a broker".to_owned(),
        ApiKey::DescribeTransactions | ApiKey::ListTransactions => "3.0 or later",
        ApiKey::DescribeQuorum | ApiKey::UnregisterBroker => "3.3 or later, with KRaft",
        ApiKey::DescribeUserScramCredentials | ApiKey::AlterUserScramCredentials => {
            "3.5 or later, or 2.8 with ZooKeeper"
        }
        ApiKey::AddRaftVoter | ApiKey::RemoveRaftVoter => "3.9 or later, with KRaft",
        ApiKey::ConsumerGroupDescribe | ApiKey::DescribeTopicPartitions => "4.0 or later",
        ApiKey::ShareFetch
        | ApiKey::ShareAcknowledge
        | ApiKey::ShareGroupHeartbeat
        | ApiKey::ShareGroupDescribe
        | ApiKey::DescribeShareGroupOffsets => "4.2 or later",
        _ => "2.8 or later",
    };
    format!(", which needs Kafka {version}")
}

fn missing_log(broker: BrokerId, directories: &[String]) -> String {
    let failed = match directories {
        [] => "a log directory".to_owned(),
        [one] => format!("the log directory {one}"),
        more => format!("one of the log directories {}", more.join(", ")),
    };
    format!(
        "its log is in {failed} of broker {broker}, and that directory is offline; repair it and restart the broker"
    )
}

impl From<Denial> for Error {
    fn from(Denial { code, reason }: Denial) -> Self {
        Error::Refused {
            what: reason,
            code,
            message: None,
        }
    }
}

impl Error {
    /// The error for a response in which `what` is missing.
    pub(crate) fn lacking(api_key: ApiKey, what: impl Into<String>) -> Error {
        let lacking = what.into();
        Error::MalformedAnswer { api_key, lacking }
    }

    /// Converts a response's error code to a result. `what` describes the operation.
    pub(crate) fn check(code: i16, message: Option<&str>, what: impl FnOnce() -> String) -> Result<(), Error> {
        if code == ErrorCode::None.code() {
            return Ok(());
        }
        Err(Error::refused(code, message, what()))
    }

    pub(crate) fn refused(code: i16, message: Option<&str>, what: impl Into<String>) -> Error {
        let known = ErrorCode::from_code(code);
        let message = match (message, known) {
            (Some(message), _) if !message.is_empty() && known.is_none_or(|code| code.name() != message) => {
                Some(message.to_owned())
            }
            (_, Some(ErrorCode::CoordinatorNotAvailable)) => Some(NO_COORDINATOR_HINT.to_owned()),
            (_, Some(ErrorCode::NotEnoughReplicas | ErrorCode::NotEnoughReplicasAfterAppend)) => {
                Some(TOO_FEW_REPLICAS_HINT.to_owned())
            }
            (_, Some(ErrorCode::TopicAuthorizationFailed)) => Some(TOPIC_RIGHTS_HINT.to_owned()),
            (_, Some(ErrorCode::GroupAuthorizationFailed)) => Some(GROUP_RIGHTS_HINT.to_owned()),
            (_, None) => Some(format!("error code {code}")),
            _ => None,
        };
        Error::Refused {
            what: what.into(),
            code: known.unwrap_or(ErrorCode::UnknownServerError),
            message,
        }
    }

    /// An error with the same code and text, for a cause that is reported more than once.
    pub(crate) fn duplicate(&self) -> Error {
        let (what, message) = match self {
            Error::Refused { what, message, .. } => (what.clone(), message.clone()),
            other => (model::causes::describe(other), None),
        };
        let code = self.code();
        Error::Refused { what, code, message }
    }

    /// The error code from the response, or the closest match for a client-side error.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Error::Refused { code, .. } => *code,
            Error::Call { source, .. } => match source {
                CallError::Timeout { .. } => ErrorCode::RequestTimedOut,
                CallError::Unsupported { .. } | CallError::TooOld { .. } => ErrorCode::UnsupportedVersion,
                CallError::Login { .. } => ErrorCode::SaslAuthenticationFailed,
                _ => ErrorCode::NetworkException,
            },
            Error::Fenced { .. } => ErrorCode::NetworkException,
            Error::NoBroker { .. } | Error::Closed(_) | Error::UnknownBroker(_) => ErrorCode::BrokerNotAvailable,
            Error::Unsupported(_) => ErrorCode::UnsupportedVersion,
            Error::Timeout { .. } => ErrorCode::RequestTimedOut,
            Error::MalformedAnswer { .. } => ErrorCode::UnknownServerError,
            Error::Offline { .. } => ErrorCode::LeaderNotAvailable,
            Error::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
            Error::Batch { .. } => ErrorCode::CorruptMessage,
            Error::Invalid(_) => ErrorCode::InvalidRequest,
        }
    }

    /// The node's error message, if any.
    #[must_use]
    pub fn message(&self) -> Option<&str> {
        match self {
            Error::Refused { message, .. } => message.as_deref(),
            _ => None,
        }
    }

    /// Whether a retry may succeed. Kafka marks CORRUPT_MESSAGE as retriable for corruption in transit. It is not
    /// retriable here, because corruption on disk persists.
    #[must_use]
    pub fn is_retriable(&self) -> bool {
        match self {
            Error::Refused {
                code: ErrorCode::CorruptMessage,
                ..
            } => false,
            Error::Refused { code, .. } => code.is_retriable(),
            Error::Call { source, .. } => match source {
                CallError::Connect { .. } | CallError::Timeout { .. } | CallError::Disconnected { .. } => true,
                CallError::Unsupported { .. }
                | CallError::TooOld { .. }
                | CallError::Encode { .. }
                | CallError::Decode { .. }
                | CallError::Login { .. }
                | CallError::Refused { .. } => false,
            },
            Error::NoBroker { .. } | Error::Fenced { .. } | Error::Timeout { .. } | Error::UnknownBroker(_) => true,
            Error::Unsupported(_)
            | Error::MalformedAnswer { .. }
            | Error::Closed(_)
            | Error::Offline { .. }
            | Error::OutOfRange { .. }
            | Error::Batch { .. }
            | Error::Invalid(_) => false,
        }
    }

    /// Whether the node may have executed the request despite the error.
    #[must_use]
    pub fn leaves_outcome_open(&self) -> bool {
        match self {
            Error::Call { source, .. } => matches!(
                source,
                CallError::Timeout { .. } | CallError::Disconnected { .. } | CallError::Decode { .. }
            ),
            Error::Timeout { .. } | Error::Fenced { .. } | Error::MalformedAnswer { .. } | Error::Closed(_) => true,
            Error::Refused { code, .. } => matches!(
                code,
                ErrorCode::RequestTimedOut | ErrorCode::NotEnoughReplicasAfterAppend | ErrorCode::UnknownServerError
            ),
            _ => false,
        }
    }

    /// Whether a group member's generation is stale, so that it must rejoin.
    #[must_use]
    pub fn ends_generation(&self) -> bool {
        matches!(
            self.code(),
            ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration | ErrorCode::UnknownMemberId
        )
    }

    #[must_use]
    pub fn is_unknown_topic(&self) -> bool {
        matches!(
            self.code(),
            ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId
        )
    }

    /// Whether the cached route may be stale.
    pub(crate) fn invalidates_route(&self) -> bool {
        match self {
            Error::Refused { code, .. } => matches!(
                code,
                ErrorCode::NotLeaderOrFollower
                    | ErrorCode::LeaderNotAvailable
                    | ErrorCode::UnknownTopicOrPartition
                    | ErrorCode::UnknownTopicId
                    | ErrorCode::InconsistentTopicId
                    | ErrorCode::FencedLeaderEpoch
                    | ErrorCode::UnknownLeaderEpoch
                    | ErrorCode::ReplicaNotAvailable
                    | ErrorCode::KafkaStorageError
                    | ErrorCode::NotController
                    | ErrorCode::NotCoordinator
                    | ErrorCode::CoordinatorNotAvailable
            ),
            Error::Call { .. } | Error::Fenced { .. } | Error::Timeout { .. } | Error::UnknownBroker(_) => true,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_repeats_the_code_is_replaced() {
        let shown = |code: ErrorCode| Error::refused(code.code(), Some(code.name()), "a").to_string();
        assert_eq!(shown(ErrorCode::InvalidRequest), "a: INVALID_REQUEST");
        assert!(shown(ErrorCode::CoordinatorNotAvailable).contains("offsets.topic.replication.factor"));
    }

    #[test]
    fn an_unknown_code_keeps_its_number() {
        let error = Error::refused(9999, None, "creating topic a");
        assert_eq!(
            error.to_string(),
            "creating topic a: UNKNOWN_SERVER_ERROR (error code 9999)"
        );
    }

    #[test]
    fn the_nodes_message_follows_the_error_code() {
        let error = Error::refused(36, Some("Topic 'a' already exists."), "creating topic a");
        assert_eq!(
            error.to_string(),
            "creating topic a: TOPIC_ALREADY_EXISTS (Topic 'a' already exists.)"
        );
        assert_eq!(error.code(), ErrorCode::TopicAlreadyExists);
        assert!(!error.is_retriable());
    }

    #[test]
    fn a_refusal_to_connect_leaves_nothing_open() {
        let source = CallError::Connect {
            address: "a:1".into(),
            source: std::io::ErrorKind::ConnectionRefused.into(),
        };
        let error = Error::Call {
            address: "a:1".into(),
            source,
        };
        assert!(error.is_retriable() && !error.leaves_outcome_open());
        let source = CallError::Disconnected { address: "a:1".into() };
        let error = Error::Call {
            address: "a:1".into(),
            source,
        };
        assert!(error.is_retriable() && error.leaves_outcome_open());
    }
}
