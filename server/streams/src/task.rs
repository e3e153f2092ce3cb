//! A task turns the rows of one partition into effects.
//!
//! The caller executes effects in order. It produces the results and dead letters of each [`Delivery`] and waits for
//! their acknowledgement. It appends each [`Commit`] to the changelog as one batch. That append is the commit point:
//! rows below its position are never read again. On failure the task is discarded and restored from the changelog, so
//! uncommitted rows are reprocessed (at least once).
//!
//! Results do not depend on how rows are batched, apart from the timing of interval updates. Invariants:
//! - Stream time and position never decrease, and every commit includes them.
//! - A commit follows the output of the changes that it holds, so one transaction could cover both.
//! - A closed pane is deleted in the first commit after its final result and never reopens.
//! - A failed plugin call has no effect.

mod cache;
mod close;
mod commit;
mod effect;
mod firing;
mod fold;
mod options;
mod panes;
mod restore;
mod schedule;
mod step;
mod stored;
mod updates;
mod work;

pub use effect::{Commit, DeadLetter, DeadLetterSource, Delivery, Effect, Refusal, Refused, ResultRow};
pub use options::{InvalidTimestamps, Limits, TaskOptions};
pub use restore::{Restoration, RestoreError};
pub use stored::StoredPane;

use bytes::Bytes;
use model::{Monotonic, Offset, Timestamp};
use plugin::{Batch, WindowAggregator};

use crate::changelog::{ChangelogKey, ChangelogRecord, Progress};
use crate::rejections::Rejections;
use crate::store::Store;
use crate::watermark::Watermark;
use step::Step;
use work::Halt;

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

/// One partition of one windowed processor.
pub struct Task {
    options: TaskOptions,
    aggregator: Box<dyn WindowAggregator>,
    store: Box<dyn Store>,
    cache: cache::Cache,
    uncommitted: commit::Uncommitted,
    schedule: schedule::Schedule,
    /// The memory of the tombstones that the store has buffered since the last checkpoint.
    buffered_tombstone_bytes: usize,
    watermark: Watermark,
    position: Offset,
    counters: Counters,
    rejections: Rejections,
    /// Whether the task was restored from the commit of an earlier epoch.
    is_inherited: bool,
    has_changed_keys: bool,
    wall_clock: Option<Timestamp>,
    calls: Calls,
    /// The number of consecutive back-offs.
    attempt: u32,
    state: TaskState,
    /// All panes with a lower changelog key have been closed.
    closed_below: Bytes,
    /// How the latest plugin call's rows advanced stream time.
    advances: Vec<close::Advance>,
    emission: Option<updates::Emission>,
    /// The rows below this offset are in an emitted update, with [`Emit::Interval`](crate::Emit::Interval).
    emitted_below: Offset,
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

    /// Sets the time by which the task measures its intervals.
    pub fn set_clock(&mut self, now: Monotonic) {
        self.schedule.set_clock(now);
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
        self.advance(effects, |task, step| task.work(batch, next, step));
    }

    /// Emits and commits what is due. Call it after a restore, after each back-off and at the [deadline](Task::deadline).
    pub fn resume(&mut self, effects: &mut Vec<Effect>) {
        self.advance(effects, Task::catch_up);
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

    /// Runs one step, commits if that is due and reports the outcome.
    fn advance(&mut self, effects: &mut Vec<Effect>, work: impl FnOnce(&mut Task, &mut Step<'_>) -> Result<(), Halt>) {
        if matches!(self.state, TaskState::Stopped { .. }) {
            return;
        }
        let before = self.position;
        let mut step = Step::new(effects, &self.options.limits);
        let outcome = work(self, &mut step);
        // A failed store may have interrupted a change.
        if !matches!(outcome, Err(Halt::Store(_))) {
            self.commit_if_due(matches!(outcome, Err(Halt::BackOff(_) | Halt::Stop(_))), &mut step);
        }
        step.deliver();
        if matches!(outcome, Ok(()) | Err(Halt::Yield)) {
            (self.attempt, self.state) = (0, TaskState::Running);
        }
        effects.extend(outcome.err().map(|halt| match halt {
            Halt::Yield => Effect::Yield,
            Halt::BackOff(reason) => self.back_off(self.position > before, reason),
            Halt::Stop(reason) => self.stop(reason),
            Halt::Store(reason) => {
                self.state = TaskState::Stopped { reason: reason.clone() };
                Effect::StoreFailed { reason }
            }
        }));
    }

    fn back_off(&mut self, progressed: bool, reason: String) -> Effect {
        self.attempt = if progressed { 1 } else { self.attempt + 1 };
        let limits = &self.options.limits;
        if self.attempt > limits.retries {
            return self.stop(format!("failed after {} retries: {reason}", limits.retries));
        }
        self.state = TaskState::BackingOff { reason: reason.clone() };
        Effect::BackOff {
            wait: limits.back_off(self.attempt),
            attempt: self.attempt,
            reason,
        }
    }

    fn stop(&mut self, reason: String) -> Effect {
        self.state = TaskState::Stopped { reason: reason.clone() };
        Effect::Stop { reason }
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
            emitted_below: self.emitted_below,
            counters: self.counters,
            rejections: self.rejections.clone(),
            revision: self.options.revision,
        }
    }
}
