//! A mistake in a file, and how much of it is reported.

use serde::Serialize;

use crate::yaml::Position;

/// The most errors that are reported.
pub(super) const ERRORS_MAX: usize = 50;
/// The most characters of a user's text that a message repeats.
const BRIEF_LENGTH_MAX: usize = 120;

/// A mistake in a file. Lines and columns start at 1, and a column counts characters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, thiserror::Error)]
#[error("line {line}, column {column}: {message}")]
pub struct FileError {
    pub line: usize,
    pub column: usize,
    pub message: String,
    /// What the whole line should be, where that is clear.
    pub corrected_line: Option<String>,
}

impl FileError {
    pub(crate) fn new(at: Position, message: impl Into<String>) -> Self {
        FileError {
            line: at.line,
            column: at.column,
            message: message.into(),
            corrected_line: None,
        }
    }

    pub(super) fn corrected(self, corrected_line: Option<String>) -> Self {
        FileError { corrected_line, ..self }
    }
}

/// Sorts errors and applies their limit. An alias repeats the errors of its anchor.
pub(crate) fn reported(mut errors: Vec<FileError>) -> Vec<FileError> {
    errors.sort();
    errors.dedup();
    errors.truncate(ERRORS_MAX);
    errors
}

/// A user's text on one line and of bounded length.
pub(crate) fn brief(text: &str) -> String {
    let words = text.split(|it: char| it.is_whitespace() || it.is_control());
    let line = Vec::from_iter(words.filter(|word| !word.is_empty())).join(" ");
    match line.char_indices().nth(BRIEF_LENGTH_MAX) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}
