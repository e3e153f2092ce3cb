//! Turns a guest's standard output and standard error into log entries, one for each line.

use plugin::logs::{Level, TEXT_BYTES_MAX};

use super::HostState;

/// Where the JavaScript interpreter panics to end a call with an uncaught exception.
const EXCEPTION_PANIC: &str = " panicked at crates/runtime/src/interpreter.rs:";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stream {
    Output,
    Error,
}

/// What the current call has printed.
#[derive(Default)]
pub(crate) struct Printed {
    /// The unfinished line of each stream. A long one is cut.
    lines: [Vec<u8>; 2],
    /// Standard error, from the first line in which a language's runtime says why it gives up.
    pub(crate) crash_report: Option<String>,
}

impl HostState {
    pub(super) fn print(&mut self, stream: Stream, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let line = &mut self.call.printed.lines[stream as usize];
            let room = TEXT_BYTES_MAX - line.len();
            line.extend_from_slice(&piece[..piece.len().min(room)]);

            if piece.ends_with(b"\n") {
                self.end_line(stream);
            }
        }
    }

    /// Logs the lines that a call has left unfinished.
    pub(crate) fn end_lines(&mut self) {
        self.end_line(Stream::Output);
        self.end_line(Stream::Error);
    }

    fn end_line(&mut self, stream: Stream) {
        let bytes = std::mem::take(&mut self.call.printed.lines[stream as usize]);
        if bytes.trim_ascii().is_empty() {
            return;
        }
        let line = String::from_utf8_lossy(bytes.trim_ascii_end()).into_owned();

        let level = match stream {
            Stream::Output => Level::Info,
            Stream::Error => {
                self.call.printed.note_error(&line);
                if self.repeats_logged_exception() {
                    return;
                }
                Level::Warn
            }
        };
        self.call.has_logged = true;
        let partition = self.settings.task.partition;
        self.settings
            .logs
            .push(super::now(), partition, level, line, Vec::new());
    }

    /// The SDK has logged the exception with its author's lines. The interpreter's own report has other numbers, and would mislead.
    fn repeats_logged_exception(&self) -> bool {
        let report = self.call.printed.crash_report.as_deref();
        self.call.last_error.is_some() && report.is_some_and(|report| report.contains(EXCEPTION_PANIC))
    }
}

impl Printed {
    fn note_error(&mut self, line: &str) {
        match &mut self.crash_report {
            // No guest has an environment, so Rust's advice to set a variable cannot be followed.
            Some(report) if report.len() < TEXT_BYTES_MAX && !line.contains("RUST_BACKTRACE") => {
                report.push(if report.ends_with(':') { ' ' } else { '\n' });
                report.push_str(line);
            }
            None if begins_crash_report(line) => self.crash_report = Some(line.to_owned()),
            _ => {}
        }
    }
}

fn begins_crash_report(line: &str) -> bool {
    let starts = ["panic: ", "fatal error: ", "Fatal Python error: ", "Assertion failed: "];
    starts.iter().any(|start| line.starts_with(start)) || is_rust_panic(line)
}

pub(crate) fn is_rust_panic(report: &str) -> bool {
    report.starts_with("thread '") && report.contains(" panicked at ")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn state() -> HostState {
        HostState::undeployed(0, Duration::ZERO)
    }

    #[test]
    fn each_line_is_one_entry_however_it_is_written() {
        let mut state = state();
        state.print(Stream::Output, b"caf\xc3");
        state.print(Stream::Error, b"careful\r\n\n");
        state.print(Stream::Output, b"\xa9\n");
        state.print(Stream::Output, &[b'x'; 2 * TEXT_BYTES_MAX]);
        state.end_lines();

        let entries = state.settings.logs.entries(0, usize::MAX);
        let lines = Vec::from_iter(entries.iter().map(|entry| format!("{} {}", entry.level, entry.message)));
        assert_eq!(
            lines,
            [
                "warn careful",
                "info café",
                &format!("info {}", "x".repeat(TEXT_BYTES_MAX))
            ]
        );
    }

    #[test]
    fn a_crash_report_leaves_out_what_was_printed_before() {
        let mut state = state();
        state.print(Stream::Output, b"panic: only a value\n");
        state.print(
            Stream::Error,
            b"debug\nthread 'a' panicked at src/lib.rs:7:1:\nboom\nnote: run with `RUST_BACKTRACE=1`\n",
        );
        assert_eq!(
            state.call.printed.crash_report.unwrap(),
            "thread 'a' panicked at src/lib.rs:7:1: boom"
        );
    }
}
