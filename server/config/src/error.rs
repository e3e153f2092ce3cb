//! Configuration errors and their Kafka error codes.

use model::ErrorCode;

/// An invalid configuration. Messages match Kafka's where Kafka has the same check.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    #[error("Invalid value {value} for configuration {name}: {reason}")]
    Invalid {
        name: String,
        value: String,
        reason: String,
    },
    /// An unknown key. The hint suggests the intended one.
    #[error("Unknown {scope} config name: {name}{}", .hint.as_ref().map_or(String::new(), |hint| format!(" ({hint})")))]
    Unknown {
        scope: &'static str,
        name: String,
        hint: Option<String>,
    },
    #[error("Missing required configuration \"{0}\" which has no default value.")]
    Missing(&'static str),
    /// A violated rule between keys, or any other error.
    #[error("{0}")]
    Rule(String),
}

/// Values in messages are truncated, because they are external input of any size.
const SHOWN_BYTES_MAX: usize = 256;

impl ConfigError {
    pub(crate) fn invalid(name: &str, value: &str, reason: impl Into<String>) -> Self {
        ConfigError::Invalid {
            name: cut(name),
            value: cut(value),
            reason: reason.into(),
        }
    }

    pub(crate) fn plain(message: impl Into<String>) -> Self {
        ConfigError::Rule(message.into())
    }
}

pub(crate) fn cut(text: &str) -> String {
    if text.len() <= SHOWN_BYTES_MAX {
        return text.to_owned();
    }
    format!("{}…", &text[..text.floor_char_boundary(SHOWN_BYTES_MAX)])
}

/// A rejected configuration change.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AlterError {
    /// INVALID_REQUEST: the request is malformed, or a broker value is invalid.
    #[error("{0}")]
    Request(String),
    /// INVALID_CONFIG: the resulting configuration is invalid.
    #[error("{0}")]
    Config(String),
}

impl AlterError {
    #[must_use]
    pub const fn code(&self) -> ErrorCode {
        match self {
            AlterError::Request(_) => ErrorCode::InvalidRequest,
            AlterError::Config(_) => ErrorCode::InvalidConfig,
        }
    }
}

impl From<ConfigError> for AlterError {
    fn from(error: ConfigError) -> Self {
        AlterError::Config(error.to_string())
    }
}
