//! Why an expression does not compile, or has no result for a record.

/// The most characters of an expression or a value that a message quotes.
const QUOTED_CHARACTERS_MAX: usize = 120;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct CompileError {
    /// The byte offset in the source.
    pub at: usize,
    pub message: String,
}

/// Why an expression has no result for a record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Error {
    pub(crate) cause: Cause,
    pub(crate) text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    MissingField,
    /// An operation has met a null where it needs a value.
    Null,
    Other,
}

impl Error {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Error::of(Cause::Other, text)
    }

    pub(crate) fn of(cause: Cause, text: impl Into<String>) -> Self {
        let text = text.into();
        Error { cause, text }
    }

    /// Names the expression that has failed.
    pub(crate) fn within(self, source: &str) -> Self {
        Error::of(self.cause, format!("{}: {}", quoted(source.trim()), self.text))
    }
}

/// The beginning of a text, in backticks.
pub(crate) fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTED_CHARACTERS_MAX) {
        Some((end, _)) => format!("`{}…`", &text[..end]),
        None => format!("`{text}`"),
    }
}
