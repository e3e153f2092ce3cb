//! The error of this crate.

/// Why keys or certificates cannot be used. The text names the configuration key, and holds no secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub(crate) String);
