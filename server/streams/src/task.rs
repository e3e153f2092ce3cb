//! A task turns the rows of one partition into effects.
//!
//! The caller executes effects in order. For each [`Commit`] it produces the results and dead letters, waits for
//! acknowledgement, then appends the changelog records as one batch. That append is the commit point: rows below its
//! position are never read again. On failure the task is discarded and restored from the changelog, so uncommitted rows
//! are reprocessed (at least once).
//!
//! Results do not depend on how rows are batched. Invariants:
//! - Stream time and position never decrease, and every commit includes them.
//! - A closed pane is deleted in the commit that holds its final result and never reopens.
//! - A failed plugin call has no effect.

mod close;
mod commit;
mod effect;
mod fold;
mod options;
mod panes;
mod restore;
mod work;

pub use effect::{Commit, DeadLetter, DeadLetterSource, Effect, Refusal, Refused, ResultRow};
pub use options::{InvalidTimestamps, Limits, TaskOptions};
pub use restore::{Restoration, RestoreError};

use bytes::Bytes;
use model::{Offset, Timestamp};
use plugin::{Batch, Window, WindowAggregator};

use crate::changelog::{ChangelogKey, ChangelogRecord, PaneState, Progress, pane_bound, pane_key};
use crate::rejections::Rejections;
use crate::store::{ScanLimit, Store, StoreError};
use crate::watermark::Watermark;
use crate::window::TIME_MS_MAX;
use commit::OpenCommit;

/// Row counters. They are part of each commit, so a reprocessed row is counted once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Counters {
    /// All rows below the position, regardless of outcome.
    pub processed: u64,
    /// Late rows, counted once for each closed window that a row missed.
    pub late: u64,
    /// Rows that were late for all of their windows.
    pub late_rows: u64,
    /// Rows without a key.
    pub null_keys: u64,
    /// Rows and results that went to the dead-letter topic.
    pub rejected: u64,
    /// Rows whose event time was too far ahead of the wall clock. They are also counted in `rejected`.
    pub future_rows: u64,
}

impl Counters {
    fn add(&mut self, other: &Counters) {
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

/// Whether the task accepts rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TaskState {
    Running,
    /// Lasts until [`Task::resume`] is called or rows arrive.
    BackingOff {
        reason: String,
    },
    /// Permanent. To continue, restore a new task.
    Stopped {
        reason: String,
    },
}

/// A pane as the store holds it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredPane {
    pub window: Window,
    pub key: Bytes,
    pub accumulator: Bytes,
    /// The greatest event time among the rows in the pane.
    pub timestamp: Timestamp,
}

/// One partition of one windowed processor.
pub struct Task {
    options: TaskOptions,
    aggregator: Box<dyn WindowAggregator>,
    store: Box<dyn Store>,
    watermark: Watermark,
    position: Offset,
    counters: Counters,
    rejections: Rejections,
    has_changed_keys: bool,
    wall_clock: Option<Timestamp>,
    calls: Calls,
    /// The number of consecutive back-offs.
    attempt: u32,
    state: TaskState,
    /// All panes that start below this have been fired or dropped.
    done_below: Timestamp,
}

impl Task {
    /// Restores a task from its changelog, or creates one if that is empty. `store` must be empty or hold a prefix of
    /// the same changelog.
    ///
    /// # Errors
    /// If a record is invalid, or has different window settings or a later epoch.
    pub fn restore(
        options: TaskOptions,
        aggregator: Box<dyn WindowAggregator>,
        store: Box<dyn Store>,
        changelog: impl IntoIterator<Item = ChangelogRecord>,
    ) -> Result<Task, RestoreError> {
        let mut restoration = Restoration::new(options, store)?;
        for record in changelog {
            restoration.apply(record)?;
        }
        restoration.finish(aggregator)
    }

    /// Sets the time from which [`TaskOptions::max_future_ms`] is measured. Until it is set, there is no limit.
    pub fn set_wall_clock(&mut self, now: Timestamp) {
        self.wall_clock = Some(now);
    }

    /// Processes rows, skipping those below the task's position. `next` is the position after the batch and may skip
    /// offsets.
    ///
    /// # Panics
    /// If `next` is not greater than the last row's offset.
    pub fn on_rows(&mut self, batch: &Batch, next: Offset, effects: &mut Vec<Effect>) {
        let last = batch.len().checked_sub(1).map(|last| batch.row(last).offset());
        assert!(
            last.is_none_or(|last| last < next),
            "the next position must be greater than every row's offset"
        );
        self.advance(effects, |task, open, effects| task.work(batch, next, open, effects));
    }

    /// Emits pending results. Call it once after a restore and after each back-off.
    pub fn resume(&mut self, effects: &mut Vec<Effect>) {
        self.advance(effects, |task, open, effects| {
            task.close_due(&[], &mut work::TrapBudget::new(&task.options.limits), open, effects)
        });
    }

    /// Reports that all commits are in the changelog, which ends at `changelog_end`. Also stores the latest progress,
    /// so that the store holds a complete prefix of the changelog.
    ///
    /// # Errors
    /// If the local store cannot be written. The task must then be restored.
    pub fn on_committed(&mut self, changelog_end: Offset) -> Result<(), StoreError> {
        self.store.apply(&[self.progress_record()])?;
        self.store.committed(changelog_end)
    }

    /// The next row to read.
    #[must_use]
    pub fn position(&self) -> Offset {
        self.position
    }

    #[must_use]
    pub fn stream_time(&self) -> Option<Timestamp> {
        self.watermark.stream_time()
    }

    #[must_use]
    pub fn watermark(&self) -> Watermark {
        self.watermark
    }

    #[must_use]
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// The most recent rows that went to the dead-letter topic or had no key.
    #[must_use]
    pub fn rejections(&self) -> &Rejections {
        &self.rejections
    }

    /// Whether a row was grouped by a key other than its record key since the task was restored.
    #[must_use]
    pub fn has_changed_keys(&self) -> bool {
        self.has_changed_keys
    }

    #[must_use]
    pub fn calls(&self) -> Calls {
        self.calls
    }

    #[must_use]
    pub fn state(&self) -> &TaskState {
        &self.state
    }

    #[must_use]
    pub fn options(&self) -> &TaskOptions {
        &self.options
    }

    /// Returns up to `limit` stored panes after `after`, sorted by window start and key. Large panes can shorten a
    /// page, so only an empty page marks the end.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub fn panes(&self, after: Option<(Timestamp, &[u8])>, limit: usize) -> Result<Vec<StoredPane>, StoreError> {
        let from = match after {
            None => pane_bound(Timestamp::from_millis(0)),
            // Appending a zero byte gives the next possible key.
            Some((start, key)) => pane_key(start, &[key, &[0]].concat()),
        };
        let to = pane_bound(Timestamp::from_millis(TIME_MS_MAX + 1));
        self.stored(
            &from,
            &to,
            ScanLimit {
                entries: limit,
                bytes: self.options.limits.call_bytes,
            },
        )
    }

    fn stored(&self, from: &[u8], to: &[u8], limit: ScanLimit) -> Result<Vec<StoredPane>, StoreError> {
        let entries = self.store.scan(from, to, limit)?;
        entries
            .into_iter()
            .map(|(key, value)| {
                let state = PaneState::decode(value).map_err(|error| StoreError(error.into()))?;
                match ChangelogKey::decode(key).map_err(|error| StoreError(error.into()))? {
                    ChangelogKey::Pane { start, key } => Ok(StoredPane {
                        window: self.options.windows().starting_at(start),
                        key,
                        accumulator: state.accumulator,
                        timestamp: state.timestamp,
                    }),
                    ChangelogKey::Progress => Err(StoreError("unexpected progress record in a pane scan".into())),
                }
            })
            .collect()
    }

    /// Runs one step, flushes its last commit and reports the outcome.
    fn advance(
        &mut self,
        effects: &mut Vec<Effect>,
        step: impl FnOnce(&mut Task, &mut OpenCommit, &mut Vec<Effect>) -> Result<(), work::Halt>,
    ) {
        if matches!(self.state, TaskState::Stopped { .. }) {
            return;
        }
        let before = self.position;
        let mut open = OpenCommit::default();
        let outcome = step(self, &mut open, effects);
        self.flush(&mut open, effects);
        match outcome {
            Ok(()) => {
                self.attempt = 0;
                self.state = TaskState::Running;
            }
            Err(work::Halt::BackOff(reason)) => self.back_off(self.position > before, reason, effects),
            Err(work::Halt::Stop(reason)) => self.stop(reason, effects),
            Err(work::Halt::Store(reason)) => {
                self.state = TaskState::Stopped { reason: reason.clone() };
                effects.push(Effect::StoreFailed { reason });
            }
        }
    }

    fn back_off(&mut self, progressed: bool, reason: String, effects: &mut Vec<Effect>) {
        self.attempt = if progressed { 1 } else { self.attempt + 1 };
        let limits = &self.options.limits;
        if self.attempt > limits.retries {
            let reason = format!("failed after {} retries: {reason}", limits.retries);
            return self.stop(reason, effects);
        }
        let wait = limits.back_off(self.attempt);
        self.state = TaskState::BackingOff { reason: reason.clone() };
        effects.push(Effect::BackOff {
            wait,
            attempt: self.attempt,
            reason,
        });
    }

    fn stop(&mut self, reason: String, effects: &mut Vec<Effect>) {
        self.state = TaskState::Stopped { reason: reason.clone() };
        effects.push(Effect::Stop { reason });
    }

    fn progress_record(&self) -> ChangelogRecord {
        ChangelogRecord {
            key: ChangelogKey::Progress.encode(),
            value: Some(self.progress().encode()),
        }
    }

    fn progress(&self) -> Progress {
        Progress {
            epoch: self.options.epoch,
            position: self.position,
            stream_time: self.watermark.stream_time(),
            windows: self.options.windows(),
            grace_ms: self.options.grace_ms(),
            emit: self.options.emit,
            counters: self.counters,
            rejections: self.rejections.clone(),
            revision: self.options.revision,
        }
    }
}
