//! Why an operation has failed. Any user who may see the status of a sink reads these texts.

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The transport has refused to send it.
    #[error("a request was for another address than the endpoint")]
    OtherAddress,
    #[error("cannot connect to {origin}: {cause}")]
    NoConnection { origin: String, cause: String },
    #[error("no answer from {origin}: {cause}")]
    NoAnswer { origin: String, cause: String },
    #[error("{origin} answers {status}{}", code.as_ref().map(|code| format!(" {code}")).unwrap_or_default())]
    Refused {
        origin: String,
        status: u16,
        /// Such as `AccessDenied`.
        code: Option<String>,
    },
    #[error("an answer is not one of S3 or STS; check the endpoint")]
    InvalidAnswer,
    #[error("the store ignores If-None-Match, so it could replace an object")]
    IgnoresCondition,
    #[error("the store does not honour If-Match, so a former leader could overwrite the manifest of its successor")]
    IgnoresVersion,
    #[error("{0:?} is not a valid name of an object")]
    InvalidName(String),
    #[error("the object or the answer is too large")]
    TooLarge,
    #[error("cannot {action} {path}: {cause}")]
    File {
        action: &'static str,
        path: String,
        cause: String,
    },
    #[error("the node is stopping")]
    Stopping,
}

impl Error {
    /// The status of the store's response, if there was one.
    #[must_use]
    pub fn status(&self) -> Option<u16> {
        match self {
            Error::Refused { status, .. } => Some(*status),
            _ => None,
        }
    }

    pub(crate) fn of_file(action: &'static str, path: &std::path::Path, cause: &std::io::Error) -> Self {
        Error::File {
            action,
            path: path.display().to_string(),
            cause: cause.to_string(),
        }
    }
}
