//! Progress messages for the commands that read or copy whole logs.

use cli::output::tell;

pub(super) struct Progress {
    done: u64,
    total: u64,
    /// Number of bytes between messages.
    step: u64,
}

impl Progress {
    pub(super) fn new(total: u64, step: u64) -> Self {
        Progress { done: 0, total, step }
    }

    pub(super) fn add(&mut self, bytes: u64) {
        let before = self.done / self.step;
        self.done += bytes;
        if self.done / self.step > before {
            tell(&format!("{} of {} MiB", self.done >> 20, self.total >> 20));
        }
    }
}
