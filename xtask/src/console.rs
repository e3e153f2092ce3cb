//! Prints results to stdout and errors to stderr. A closed pipe is ignored.

use std::io::Write;

pub(crate) fn line(text: &str) {
    // The test harness hides only what the print macros write. A passing test must not show the failures that it provokes.
    if cfg!(test) {
        eprintln!("{text}");
        return;
    }
    let _ = writeln!(std::io::stdout(), "{text}");
}

pub(crate) fn error(text: &str) {
    let _ = writeln!(std::io::stderr(), "xtask: {text}");
}
