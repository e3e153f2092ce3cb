//! Prints results to stdout and errors to stderr. A closed pipe is ignored.

use std::io::Write;

pub(crate) fn line(text: &str) {
    let _ = writeln!(std::io::stdout(), "{text}");
}

pub(crate) fn error(text: &str) {
    let _ = writeln!(std::io::stderr(), "xtask: {text}");
}
