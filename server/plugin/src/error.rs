//! Errors from plugin calls.
//!
//! - A [`Rejection`] affects one row, which goes to the dead-letter topic.
//! - A [`Failure`] is an error that the plugin returns for the whole call.
//! - A [`Trap`] aborts the call: a panic, timeout, memory limit or invalid reply. Its output is discarded, and the
//!   caller may search for the row that caused it.

use std::borrow::Cow;

use crate::columns::ColumnsError;

/// Maximum size of a plugin's error message in bytes. These messages appear in record headers and status pages.
pub const REASON_BYTES_MAX: usize = 4096;

/// A row rejected by the plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// Index into the batch of the call.
    pub row: u32,
    pub reason: String,
}

/// An error that a plugin returns for a whole call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// Back off, then redo the call.
    #[error("the plugin requested a retry: {0}")]
    Retry(String),
    /// Stop the task.
    #[error("the plugin reported a fatal error: {0}")]
    Fatal(String),
}

/// The cause of a trap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrapKind {
    /// A panic, an exception, an illegal instruction.
    Fault,
    /// The deadline expired. A busy machine can cause this for a valid row.
    Interrupted,
    /// The memory limit was exceeded.
    Memory,
    /// The call returned an invalid reply.
    BadReply,
    /// The instance for the call did not start, the schema registry did not answer it or the node lacks memory, so no row is to blame.
    Start,
}

impl TrapKind {
    /// Whether the same row may pass on a new instance. The machine may have been busy, or earlier calls have left garbage.
    #[must_use]
    pub fn is_transient(self) -> bool {
        matches!(self, TrapKind::Interrupted | TrapKind::Memory)
    }
}

/// An aborted call. The instance may be unusable, so implementations of the plugin traits replace it before the next
/// call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Trap {
    pub kind: TrapKind,
    pub reason: String,
}

impl Trap {
    #[must_use]
    pub fn new(kind: TrapKind, reason: impl Into<String>) -> Self {
        let mut reason = reason.into();
        shorten(&mut reason);
        Trap { kind, reason }
    }
}

impl From<ColumnsError> for Trap {
    fn from(error: ColumnsError) -> Self {
        Trap::new(TrapKind::BadReply, error.to_string())
    }
}

/// A failed plugin call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    #[error(transparent)]
    Failure(#[from] Failure),
    #[error(transparent)]
    Trap(#[from] Trap),
}

impl From<ColumnsError> for CallError {
    fn from(error: ColumnsError) -> Self {
        CallError::Trap(error.into())
    }
}

/// Truncates `reason` to [`REASON_BYTES_MAX`] bytes at a character boundary.
pub fn shorten(reason: &mut String) {
    shorten_to(reason, REASON_BYTES_MAX);
}

/// Truncates `text` to `limit` bytes at a character boundary.
pub(crate) fn shorten_to(text: &mut String, limit: usize) {
    if text.len() > limit {
        let end = text.floor_char_boundary(limit);
        text.truncate(end);
        // Logs and dead letters keep these texts, and count only their length.
        text.shrink_to_fit();
    }
}

/// Decodes UTF-8, replacing invalid sequences.
#[must_use]
pub fn lossy(bytes: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_reason_is_cut_at_a_characters_edge() {
        let trap = Trap::new(TrapKind::Fault, "ä".repeat(REASON_BYTES_MAX));
        assert_eq!(trap.reason.len(), REASON_BYTES_MAX);
        assert!(trap.reason.capacity() < 2 * REASON_BYTES_MAX);
        let odd = Trap::new(TrapKind::Fault, format!("x{}", "ä".repeat(REASON_BYTES_MAX)));
        assert_eq!(odd.reason.len(), REASON_BYTES_MAX - 1);
    }
}
