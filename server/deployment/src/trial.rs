//! The report of a trial: what a processor would write for some rows. A trial writes nothing.

use bytes::Bytes;
use model::{Offset, Timestamp};

use plugin::logs::LogEntry;
use plugin::state::StatePage;
use plugin::window_aggregator::Window;

#[derive(Clone, Debug, Default)]
pub struct TrialReport {
    pub results: Vec<TrialRecord>,
    /// What would go to the dead-letter topic.
    pub rejections: Vec<TrialRecord>,
    pub late: Vec<TrialRecord>,
    /// Whether one of the three lists was cut short.
    pub is_truncated: bool,
    /// Rows that had no key or no value, or were late for any of their windows.
    pub skipped: usize,
    /// The first entries of each store, after the last row.
    pub state: Vec<(String, StatePage)>,
    pub logs: Vec<LogEntry>,
    /// Why the task could not go on.
    pub error: Option<String>,
}

#[derive(Clone, Debug)]
pub struct TrialRecord {
    /// The index of the output, for a result.
    pub output: u32,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub timestamp: Timestamp,
    pub window: Option<Window>,
    /// The input and offset of the row that led to the record.
    pub input: u32,
    pub offset: Option<Offset>,
    /// Why the row was rejected or late.
    pub reason: Option<String>,
}
