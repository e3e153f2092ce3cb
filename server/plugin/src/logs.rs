//! The recent log entries of one deployment.
//!
//! The rate and total size are limited. Entries dropped by the rate limit are counted.
//!
//! The plugin's errors, its other entries, the node's errors and the node's other entries each have a queue with its own rate.
//! The largest queue makes room, so a flood in one costs the others nothing.

mod transcript;

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::{PartitionIndex, Timestamp};

use self::transcript::Transcript;
use crate::error::shorten_to;

pub use self::transcript::Event;

/// Maximum log bytes retained per deployment.
pub const KEPT_BYTES_MAX: usize = 256 << 10;
/// Maximum entries retained per deployment.
pub const KEPT_ENTRIES_MAX: usize = 2_000;
/// Rate limit per queue, with a burst of one second.
pub const BYTES_PER_SECOND_MAX: usize = 64 << 10;
/// Longest message, and longest name or value of a field, in bytes.
pub const TEXT_BYTES_MAX: usize = 4 << 10;
/// Maximum fields per entry.
pub const FIELDS_MAX: usize = 32;
/// Overhead per entry.
const ENTRY_BYTES: usize = 64;
/// The entries that the reason of a failed start repeats.
const QUOTED_ENTRIES_MAX: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Trace,
    Debug,
    Info,
    Warn,
    Error,
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Level::Trace => "trace",
            Level::Debug => "debug",
            Level::Info => "info",
            Level::Warn => "warn",
            Level::Error => "error",
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// The zero-based sequence number within the deployment since the node started. Dropped entries leave gaps.
    pub sequence: u64,
    pub time: Timestamp,
    /// The partition of the task that logged the entry.
    pub partition: PartitionIndex,
    pub level: Level,
    pub message: String,
    pub fields: Vec<(String, String)>,
}

impl LogEntry {
    /// A remark about a transcript, which belongs to no time or task.
    #[must_use]
    pub fn notice(message: String) -> Self {
        LogEntry {
            sequence: 0,
            time: Timestamp::from_millis(0),
            partition: PartitionIndex::new(0),
            level: Level::Warn,
            message,
            fields: Vec::new(),
        }
    }

    fn size_bytes(&self) -> usize {
        let fields: usize = self.fields.iter().map(|(name, value)| name.len() + value.len()).sum();
        ENTRY_BYTES + self.message.len() + fields
    }
}

/// The latest entries of one deployment.
#[derive(Debug, Default)]
pub struct Logs {
    kept: Mutex<LogBuffer>,
    transcript: Option<Mutex<Transcript>>,
}

#[derive(Debug, Default)]
struct LogBuffer {
    queues: [Queue; 4],
    next: u64,
    left_out: u64,
}

#[derive(Clone, Copy)]
enum Author {
    Plugin,
    Node,
}

#[derive(Debug, Default)]
struct Queue {
    entries: VecDeque<LogEntry>,
    size_bytes: usize,
    /// The token bucket: last refill time and remaining bytes.
    allowance: Option<(Timestamp, usize)>,
}

impl Logs {
    #[must_use]
    pub fn new() -> Self {
        Logs::default()
    }

    /// A log that also has a [transcript](Logs::transcript). Its instances must run one at a time.
    #[must_use]
    pub fn with_transcript() -> Self {
        Logs {
            kept: Mutex::default(),
            transcript: Some(Mutex::default()),
        }
    }

    /// Only a transcript needs to know.
    pub fn note(&self, event: Event) {
        if let Some(mut transcript) = self.lock_transcript() {
            transcript.note(event);
        }
    }

    /// The first entries, without those that restarts and retries repeat.
    #[must_use]
    pub fn transcript(&self) -> Vec<LogEntry> {
        self.lock_transcript()
            .map(|transcript| transcript.entries())
            .unwrap_or_default()
    }

    /// Adds the latest entries to the reason why a plugin has not started, because nobody can read its log.
    #[must_use]
    pub fn explain(&self, mut reason: String) -> String {
        let entries = self.entries(0, QUOTED_ENTRIES_MAX);
        if !entries.is_empty() {
            reason += "\nits last printed lines:";
        }

        for entry in entries {
            reason += "\n    ";
            reason += &entry.message;
        }
        reason
    }

    /// Adds an entry of the plugin, or counts it as dropped if it exceeds the rate limit.
    pub fn push(
        &self,
        now: Timestamp,
        partition: PartitionIndex,
        level: Level,
        message: String,
        fields: Vec<(String, String)>,
    ) {
        self.add(Author::Plugin, now, partition, level, message, fields);
    }

    /// Like [`Logs::push`], for what the node says about the plugin.
    pub fn push_from_node(
        &self,
        now: Timestamp,
        partition: PartitionIndex,
        level: Level,
        message: String,
        fields: Vec<(String, String)>,
    ) {
        self.add(Author::Node, now, partition, level, message, fields);
    }

    /// Says that the lines of the last call will come again. A transcript leaves those out instead.
    pub fn note_repetition(&self, now: Timestamp, partition: PartitionIndex) {
        if self.transcript.is_none() {
            let message = "a call ran out of time or memory and has no effect; its records are tried again, so their lines can repeat";
            self.push_from_node(now, partition, Level::Info, message.to_owned(), Vec::new());
        }
    }

    fn add(
        &self,
        author: Author,
        now: Timestamp,
        partition: PartitionIndex,
        level: Level,
        mut message: String,
        mut fields: Vec<(String, String)>,
    ) {
        let is_cut = message.len() > TEXT_BYTES_MAX;
        shorten_to(&mut message, TEXT_BYTES_MAX);
        fields.truncate(FIELDS_MAX);
        fields.shrink_to_fit();
        for text in fields.iter_mut().flat_map(|(name, value)| [name, value]) {
            shorten_to(text, TEXT_BYTES_MAX);
        }
        let mut kept = self.lock();
        let entry = LogEntry {
            sequence: kept.next,
            time: now,
            partition,
            level,
            message,
            fields,
        };
        kept.next += 1;

        if let Some(mut transcript) = self.lock_transcript() {
            let mut copy = entry.clone();
            if is_cut {
                copy.message.push('…');
            }
            transcript.push(copy);
        }

        let size = entry.size_bytes();
        let queue = &mut kept.queues[2 * author as usize + usize::from(level == Level::Error)];
        if !queue.allow(now, size) {
            kept.left_out += 1;
            return;
        }

        queue.size_bytes += size;
        queue.entries.push_back(entry);
        kept.trim(KEPT_ENTRIES_MAX, |queue| queue.entries.len());
        kept.trim(KEPT_BYTES_MAX, |queue| queue.size_bytes);
    }

    /// Up to `limit` of the latest entries from sequence `from` on, the oldest first.
    #[must_use]
    pub fn entries(&self, from: u64, limit: usize) -> Vec<LogEntry> {
        let kept = self.lock();
        let all = kept.queues.iter().flat_map(|queue| &queue.entries);
        let mut entries: Vec<&LogEntry> = all.filter(|entry| entry.sequence >= from).collect();
        entries.sort_by_key(|entry| entry.sequence);

        let skipped = entries.len().saturating_sub(limit);
        entries.into_iter().skip(skipped).cloned().collect()
    }

    /// The number of entries dropped by the rate limit.
    #[must_use]
    pub fn left_out(&self) -> u64 {
        self.lock().left_out
    }

    /// Ignores lock poisoning, because a panic cannot leave a partial update.
    fn lock(&self) -> MutexGuard<'_, LogBuffer> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_transcript(&self) -> Option<MutexGuard<'_, Transcript>> {
        Some(self.transcript.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl LogBuffer {
    /// Removes the oldest entries of the largest queue until all queues together are within the limit.
    fn trim(&mut self, limit: usize, measure: fn(&Queue) -> usize) {
        while self.queues.iter().map(measure).sum::<usize>() > limit {
            let largest = self
                .queues
                .iter_mut()
                .max_by_key(|queue| measure(queue))
                .expect("there are four queues");
            let oldest = largest.entries.pop_front().expect("the largest queue has an entry");
            largest.size_bytes -= oldest.size_bytes();
        }
    }
}

impl Queue {
    fn allow(&mut self, now: Timestamp, size: usize) -> bool {
        let (since, left) = self.allowance.unwrap_or((now, BYTES_PER_SECOND_MAX));
        let waited_ms = usize::try_from(now.millis().saturating_sub(since.millis())).unwrap_or(0);
        let gained = waited_ms.min(1_000) * BYTES_PER_SECOND_MAX / 1_000;
        let allowance = (left + gained).min(BYTES_PER_SECOND_MAX);
        let left = allowance.checked_sub(size);
        self.allowance = Some((now.max(since), left.unwrap_or(allowance)));
        left.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(logs: &Logs, now: i64, message: &str) {
        let partition = PartitionIndex::new(0);
        logs.push(
            Timestamp::from_millis(now),
            partition,
            Level::Info,
            message.to_owned(),
            Vec::new(),
        );
    }

    #[test]
    fn a_flood_is_cut_to_its_rate_and_counted() {
        let logs = Logs::new();
        let line = "x".repeat(1_024 - ENTRY_BYTES);
        (0..100).for_each(|_| push(&logs, 0, &line));
        assert_eq!(logs.entries(0, usize::MAX).len(), BYTES_PER_SECOND_MAX / 1_024);
        assert_eq!(logs.left_out(), 36);
        push(&logs, 15, &line);
        assert_eq!(logs.left_out(), 37, "15 ms give no whole line");
        push(&logs, 31, &line);
        let last = logs.entries(0, 1).remove(0);
        assert_eq!((last.sequence, last.time.millis()), (101, 31));
    }

    #[test]
    fn a_clock_that_goes_back_gives_nothing() {
        let logs = Logs::new();
        let line = "x".repeat(TEXT_BYTES_MAX);
        (0..20).for_each(|_| push(&logs, 1_000, &line));
        let before = logs.entries(0, usize::MAX).len();
        (0..20).for_each(|_| push(&logs, 0, &line));
        (0..20).for_each(|_| push(&logs, 1_000, &line));
        assert_eq!(logs.entries(0, usize::MAX).len(), before);
    }

    #[test]
    fn the_oldest_make_room() {
        let logs = Logs::new();
        for now in 0..2 * i64::try_from(KEPT_ENTRIES_MAX).unwrap() {
            push(&logs, now * 100, "short");
        }
        let entries = logs.entries(0, usize::MAX);
        assert_eq!(entries.len(), KEPT_ENTRIES_MAX);
        assert_eq!(entries[0].sequence, KEPT_ENTRIES_MAX as u64);
        assert_eq!(
            logs.entries(entries[5].sequence, usize::MAX).len(),
            KEPT_ENTRIES_MAX - 5
        );
        (0..100).for_each(|second| push(&logs, 10_000_000 + second * 1_000, &"x".repeat(2 * TEXT_BYTES_MAX)));
        let bytes: usize = logs.entries(0, usize::MAX).iter().map(LogEntry::size_bytes).sum();
        assert!(
            (KEPT_BYTES_MAX - 2 * TEXT_BYTES_MAX..=KEPT_BYTES_MAX).contains(&bytes),
            "{bytes}"
        );
    }

    #[test]
    fn errors_and_the_lines_of_the_node_survive_a_flood() {
        let logs = Logs::new();
        let now = Timestamp::from_millis(0);
        let partition = PartitionIndex::new(0);

        (0..2_000).for_each(|_| push(&logs, 0, "x"));
        logs.push_from_node(now, partition, Level::Warn, "the warning".into(), Vec::new());
        logs.push(now, partition, Level::Error, "the error".into(), Vec::new());
        (0..5_000).for_each(|second| push(&logs, second * 1_000, "x"));

        let entries = logs.entries(0, usize::MAX);
        assert_eq!(entries.len(), KEPT_ENTRIES_MAX);
        assert_eq!(entries[0].message, "the warning");
        assert_eq!(entries[1].message, "the error");
    }
}
