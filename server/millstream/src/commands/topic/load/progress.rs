//! A line of progress on a terminal. The cursor stays at its start, so any message replaces it.

use std::io::{self, IsTerminal, Write};

pub(super) struct Progress {
    activity: &'static str,
    total: u64,
    is_terminal: bool,
    shown_percent: Option<u64>,
}

impl Progress {
    pub(super) fn new(activity: &'static str, total: u64) -> Self {
        Progress {
            activity,
            total,
            is_terminal: io::stderr().is_terminal(),
            shown_percent: None,
        }
    }

    pub(super) fn show(&mut self, done: u64) {
        let percent = 100 * done / self.total.max(1);
        if self.is_terminal && self.shown_percent.replace(percent) != Some(percent) {
            draw(&format!("{} {percent}%", self.activity));
        }
    }

    pub(super) fn clear(&mut self) {
        if self.shown_percent.take().is_some() {
            draw("");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.clear();
    }
}

fn draw(text: &str) {
    // A failure to write to standard error cannot be reported.
    let _ = io::stderr().write_all(format!("{text:16}\r").as_bytes());
}
