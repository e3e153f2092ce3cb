//! What a task counts.

/// Row counters. They are part of each commit, so a reprocessed row is counted once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Counters {
    /// All rows below the positions, regardless of outcome.
    pub processed: u64,
    /// Late rows. In aligned windows, a row counts once for each closed window that it missed.
    pub late: u64,
    /// Rows that were too late to have any effect.
    pub late_rows: u64,
    /// Rows without a key.
    pub null_keys: u64,
    /// Rows and results that went to the dead-letter topic.
    pub rejected: u64,
    /// Rows whose event time was too far ahead of the wall clock. They are also counted in `rejected`.
    pub future_rows: u64,
}

impl Counters {
    pub(super) fn add(&mut self, other: &Counters) {
        self.processed += other.processed;
        self.late += other.late;
        self.late_rows += other.late_rows;
        self.null_keys += other.null_keys;
        self.rejected += other.rejected;
        self.future_rows += other.future_rows;
    }
}

/// Plugin call counts since the task started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Calls {
    pub guest_calls: u64,
    pub traps: u64,
}
