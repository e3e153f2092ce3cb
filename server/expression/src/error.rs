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

/// Why an expression has no result for a record. It is boxed, because each part of an expression returns a result with room for it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.1)]
pub struct Error(Box<(Cause, String)>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    MissingField,
    /// An operation has met a null where it needs a value.
    Null,
    Other,
}

impl Error {
    #[must_use]
    pub fn new(text: impl Into<String>) -> Self {
        Error::of(Cause::Other, text)
    }

    pub(crate) fn of(cause: Cause, text: impl Into<String>) -> Self {
        Error(Box::new((cause, text.into())))
    }

    pub(crate) fn cause(&self) -> Cause {
        self.0.0
    }

    /// Names the expression that has failed.
    pub(crate) fn within(self, source: &str) -> Self {
        Error::of(self.cause(), format!("{}: {self}", quoted(source.trim())))
    }
}

/// The beginning of a text, in backticks.
pub(crate) fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTED_CHARACTERS_MAX) {
        Some((end, _)) => format!("`{}…`", &text[..end]),
        None => format!("`{text}`"),
    }
}
