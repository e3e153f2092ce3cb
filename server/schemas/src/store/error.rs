//! Why the registry refuses a request, with the codes of Confluent's API.

use crate::schema::InvalidSchema;

/// The first three digits are the HTTP status.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Code {
    UnknownSubject = 40401,
    UnknownVersion = 40402,
    UnknownSchema = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    NoSubjectConfig = 40408,
    NoSubjectMode = 40409,
    Incompatible = 40901,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidLevel = 42203,
    InvalidMode = 42204,
    NotPermitted = 42205,
    ReferenceExists = 42206,
    IdMismatch = 42207,
    InvalidSubject = 42208,
    TooLarge = 42209,
    ContextNotEmpty = 42211,
    Storage = 50001,
    /// The node cannot tell the current state, or a write may have taken effect.
    Timeout = 50002,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub code: Code,
    pub message: String,
}

impl Code {
    /// For the native API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Code::UnknownSubject => "unknown_subject",
            Code::UnknownVersion => "unknown_schema_version",
            Code::UnknownSchema => "unknown_schema",
            Code::Incompatible => "incompatible_schema",
            Code::InvalidSchema => "invalid_schema",
            Code::TooLarge => "schema_too_large",
            Code::Storage | Code::Timeout => "registry_unavailable",
            _ => "refused_by_registry",
        }
    }

    pub fn because(self, message: impl Into<String>) -> Error {
        Error {
            code: self,
            message: message.into(),
        }
    }
}

impl From<InvalidSchema> for Error {
    fn from(error: InvalidSchema) -> Self {
        Code::InvalidSchema.because(format!("the schema is invalid: {error}"))
    }
}
