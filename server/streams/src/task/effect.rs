//! The effects that a task asks its caller to execute.

use std::time::Duration;

use bytes::Bytes;
use deployment::Deployment;
use deployment::dead_letter::{REDRIVE_OFFSET, REDRIVE_TARGET};
use deployment::field_order::{self, may_have_fields};
use deployment::table::PIPELINE_HEADER;
use deployment::typed_keys::{key_before_join, value_before_join};
use model::{Offset, PartitionIndex, Timestamp, partition_for_key};
use plugin::{Header, OutputRow, Window};

use crate::changelog::{ChangelogRecord, PaneRecords};

/// To be executed in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    Deliver(Delivery),
    Commit(Commit),
    /// Call [`checkpoint`](super::Task::checkpoint) before anything else.
    Checkpoint,
    /// The task has stopped early to bound its memory, or to commit. Repeat the call.
    Yield,
    /// Wait, call [`resume`](super::Task::resume), then continue from the task's position.
    BackOff {
        wait: Duration,
        attempt: u32,
        reason: String,
    },
    /// The task takes no more rows.
    Stop {
        reason: String,
    },
    /// The task stopped because its local store failed. Clear the store and restore the task from the changelog.
    StoreFailed {
        reason: String,
    },
}

/// Records to produce. They must be acknowledged before the next commit, and are repeated if the task fails before it.
/// For a [transactional](super::TaskOptions::is_transactional) task, they belong to the transaction of that commit.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Delivery {
    pub results: Vec<ResultRow>,
    pub dead_letters: Vec<DeadLetter>,
    /// Rows for the late topic, with [`keeps_late_rows`](super::TaskOptions::keeps_late_rows).
    pub late: Vec<DeadLetter>,
    /// Rows skipped for some or all of their windows, for logging. The counters already include them.
    pub refusals: Vec<Refusal>,
    /// Write a record with only this header to every partition of output 0, after the results.
    pub progress: Option<Header>,
}

impl Delivery {
    /// Whether there is anything to write.
    #[must_use]
    pub fn has_records(&self) -> bool {
        !(self.results.is_empty() && self.dead_letters.is_empty() && self.late.is_empty() && self.progress.is_none())
    }
}

/// The state that has changed since the last commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The progress record, then the entries and timers.
    pub records: Vec<ChangelogRecord>,
    pub panes: PaneRecords,
    /// The next offset to read from the first input after this commit.
    pub position: Offset,
}

impl Commit {
    /// A commit without panes.
    #[must_use]
    pub fn new(records: Vec<ChangelogRecord>, position: Offset) -> Self {
        Commit {
            records,
            panes: PaneRecords::default(),
            position,
        }
    }

    /// The keys and values to append as one batch.
    pub fn changelog(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        let records = self.records.iter().map(|it| (&it.key[..], it.value.as_deref()));
        records.chain(self.panes.iter())
    }

    /// Like [`Commit::changelog`], for a caller that keeps the records.
    pub fn copy_changelog(&self) -> impl Iterator<Item = ChangelogRecord> {
        self.changelog().map(|(key, value)| ChangelogRecord {
            key: Bytes::copy_from_slice(key),
            value: value.map(Bytes::copy_from_slice),
        })
    }

    #[must_use]
    pub fn record_count(&self) -> usize {
        self.records.len() + self.panes.count()
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.records.iter().map(ChangelogRecord::size_bytes).sum::<usize>() + self.panes.size_bytes()
    }
}

/// One record for an output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultRow {
    /// The zero-based index of the processor's output.
    pub output: u32,
    /// `None` partitions by key.
    pub partition: Option<PartitionIndex>,
    pub timestamp: Timestamp,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    /// `None` unless the result is that of a window with bounds.
    pub window: Option<Window>,
    /// The plugin's headers. They follow the [window's](crate::emit::window_headers).
    pub headers: Vec<Header>,
    /// The input of `cause`.
    pub input: u32,
    /// The row that led to the result. `None` if the clock did, or a row from before a restore.
    pub cause: Option<Offset>,
    /// In a stage: when the timer was due that led to the result.
    pub due: Option<Timestamp>,
}

impl ResultRow {
    /// Whether one of its headers goes to the topic. The marks of a redriven record and of a table's row mean nothing in another one.
    #[inline]
    #[must_use]
    pub fn is_written(header: &Header) -> bool {
        !matches!(&*header.name, REDRIVE_TARGET | REDRIVE_OFFSET | PIPELINE_HEADER)
    }

    /// Chooses the partitions in a repartition topic, for the results that must not go by the bytes of their keys.
    #[must_use]
    pub fn place(mut results: Vec<Self>, writer: &Deployment, partitions: i32) -> Vec<Self> {
        let Some(stage) = &writer.stage else {
            return results;
        };

        if stage.ignores_field_order && stage.writes_as.is_some() {
            for result in results.iter_mut().filter(|result| result.output == 0) {
                if let Some(key) = result.key.as_deref().filter(|key| may_have_fields(key)) {
                    let sorted = field_order::sorted(key, stage.stores_typed_keys);
                    result.partition = partition_for_key(&sorted, partitions.unsigned_abs());
                }
            }
        }

        if stage.writes_truncations() {
            return Self::spread_truncations(results, partitions);
        }
        results
    }

    /// Copies each TRUNCATE to all partitions of the first output, because any of them can have rows of its table.
    fn spread_truncations(results: Vec<Self>, partitions: i32) -> Vec<Self> {
        let mut all = Vec::with_capacity(results.len());
        for result in results {
            if result.output != 0 || result.key.is_some() {
                all.push(result);
                continue;
            }
            all.extend((0..partitions).map(|partition| ResultRow {
                partition: Some(PartitionIndex::new(partition)),
                ..result.clone()
            }));
        }
        all
    }

    /// `timestamp` is for a row that has none of its own.
    #[inline]
    pub(super) fn of(row: OutputRow, timestamp: Timestamp) -> Self {
        ResultRow {
            output: row.output,
            partition: row.partition,
            timestamp: row.timestamp.unwrap_or(timestamp),
            key: row.key,
            value: row.value,
            window: None,
            headers: row.headers,
            input: 0,
            cause: None,
            due: None,
        }
    }
}

/// A row or result that the plugin rejected or trapped on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    /// The input that `source` refers to.
    pub input: u32,
    pub source: DeadLetterSource,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    /// The row's headers. Invalid UTF-8 in names is replaced.
    pub headers: Vec<Header>,
    pub timestamp: Timestamp,
    pub reason: String,
}

impl DeadLetter {
    /// Undoes [`deployment::typed_keys::marked_for_join`].
    pub(super) fn unmark(&mut self) {
        let value = self.value.take();
        self.key = self.key.take().map(|key| key_before_join(key, value.as_deref()));
        self.value = value.map(value_before_join);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeadLetterSource {
    /// The row of the input at this offset, unchanged.
    Row(Offset),
    /// The final result of this window: the value is the accumulator.
    Window(Window),
    /// Another result that could not be computed: a match with the row at this offset, or a timer.
    Result(Option<Offset>),
}

/// A skipped row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub input: u32,
    pub offset: Offset,
    pub why: Refused,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    NullKey,
    /// The operator has no use for a tombstone.
    NullValue,
    /// Late for `windows` of the `of` windows that hold its event time.
    Late {
        windows: u32,
        of: u32,
    },
}
