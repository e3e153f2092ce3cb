//! Maps internal errors to the Kafka error codes and messages that clients see. No other module does this mapping.

use model::causes::describe;
use model::record_batch::BatchError;
use model::{ErrorCode, Offset};
use storage::{AppendError, ReadError};

const TIMESTAMP_KEYS: &str = "message.timestamp.before.max.ms, message.timestamp.after.max.ms";

/// The error for a request, or for one partition of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) code: ErrorCode,
    pub(crate) message: Option<String>,
    /// The index within the batch and the error message of each invalid record (KIP-467).
    pub(crate) record_errors: Vec<(i32, String)>,
    pub(crate) log_start_offset: Option<Offset>,
}

impl Refusal {
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Refusal {
            message: Some(message.into()),
            ..Refusal::from(code)
        }
    }
}

impl From<ErrorCode> for Refusal {
    fn from(code: ErrorCode) -> Self {
        Refusal {
            code,
            message: None,
            record_errors: Vec::new(),
            log_start_offset: None,
        }
    }
}

impl From<AppendError> for Refusal {
    fn from(error: AppendError) -> Self {
        let code = error.error_code();
        let message = match (&error, code) {
            // This text replaces the Java client's own, so it keeps the phrase that applications look for.
            (
                AppendError::TooLarge {
                    size_bytes,
                    size_bytes_max,
                },
                _,
            ) => Some(format!(
                "record batch of {size_bytes} bytes is larger than the max message size the server will accept: \
                 {size_bytes_max} bytes (max.message.bytes)"
            )),
            (AppendError::Corrupt(BatchError::DecompressedTooLarge { limit }), _) => Some(format!(
                "decompressed records exceed the limit of {limit} bytes (max.decompressed.message.bytes)"
            )),
            (AppendError::InvalidTimestamp { .. }, _) => Some(format!("{error} ({TIMESTAMP_KEYS})")),
            (_, ErrorCode::InvalidRecord | ErrorCode::InvalidTimestamp) => Some(describe(&error)),
            // For the other codes, clients have their own message, which says what to do.
            _ => None,
        };
        let record_errors = match &error {
            AppendError::InvalidRecords { what, records } => {
                records.iter().map(|record| (*record, (*what).to_owned())).collect()
            }
            AppendError::InvalidTimestamp { records } => {
                let what = format!("the timestamp is outside of the allowed range ({TIMESTAMP_KEYS})");
                records.iter().map(|record| (*record, what.clone())).collect()
            }
            AppendError::InvalidTimestampType { records } => {
                records.iter().map(|record| (*record, error.to_string())).collect()
            }
            _ => Vec::new(),
        };
        Refusal {
            message,
            record_errors,
            ..Refusal::from(code)
        }
    }
}

impl From<ReadError> for Refusal {
    fn from(error: ReadError) -> Self {
        let code = match &error {
            ReadError::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
            ReadError::Corrupt(_) => ErrorCode::CorruptMessage,
            ReadError::WouldBlock | ReadError::Io(_) => ErrorCode::KafkaStorageError,
        };
        Refusal::new(code, describe(&error))
    }
}
