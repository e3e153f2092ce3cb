//! A task turns the rows of one partition of each input into effects.
//!
//! The caller executes effects in order. It produces the results and dead letters of each [`Delivery`] and waits for
//! their acknowledgement. It appends each [`Commit`] to the changelog as one batch. That append is the commit point:
//! rows below its positions are never read again. On failure the task is discarded and restored from the changelog, so
//! uncommitted rows are reprocessed (at least once). For a [transactional](TaskOptions::is_transactional) task, a delivery
//! opens a transaction, the next commit ends it, and a failure aborts it (exactly once).
//!
//! ```text
//! Task ──► work: cuts rows into calls, isolates bad rows ──► Operator: aligned | stepwise | transform
//!                                                                 └──► Core: progress, state, commits
//! ```
//!
//! The task of a pipeline's stage has steps before and after its operator, and takes its time from them.
//!
//! Results do not depend on how rows are batched, apart from what follows the clock. Invariants:
//! - Stream time and positions never decrease, and every commit includes them.
//! - A commit follows the output of the changes that it holds. A transactional task never repeats output that precedes a commit.
//! - Output never follows a flush without a commit in between, so a restored task knows whether it repeats any.
//! - A closed window is deleted in the first commit after its final result and never reopens.
//! - A failed plugin call has no effect, nor has a row that a transform rejects.

mod aligned;
mod busy_keys;
mod cache;
mod commit;
mod counters;
mod delay;
mod delayer;
mod effect;
mod entries;
mod entry_format;
mod fire;
mod idle;
mod late_keys;
mod merge;
mod merge_tree;
mod operator;
mod options;
mod outcome;
mod recent_lookups;
mod restore;
mod row_parts;
mod schedule;
mod setback;
mod sort;
mod stage;
mod step;
mod stepwise;
mod transform;
mod upstream;
mod waiting_rows;
mod work;

pub use counters::{Calls, Counters};
pub use effect::{Commit, DeadLetter, DeadLetterSource, Delivery, Effect, Refusal, Refused, ResultRow};
pub use merge::TOMBSTONE_RUN_MAX;
pub use operator::Plugin;
pub use options::{InvalidTimestamps, Limits, StageOptions, TaskOptions};
pub use restore::{Restoration, RestoreError};
pub use setback::QueryError;
pub use stage::{ClosingOrder, SILENT_AFTER, STAGE_HEADER, TopicEnds, committed_orders, is_progress};
pub use upstream::{TimeMark, Upstream};

use std::ops::Range;
use std::time::Duration;

use deployment::operation::TimeSource;
use deployment::tally::Tally;
use model::{Monotonic, Offset, Timestamp};
use plugin::Batch;
use plugin::state::{StatePage, StateQuery};

use crate::changelog::ChangelogRecord;
use crate::definition::Definition;
use crate::emit::Emit;
use crate::rejections::Rejections;
use crate::store::{Store, StoreError};
use operator::{Core, Operator};
use setback::Halt;
use step::Step;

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

/// One partition of one processor.
pub struct Task {
    operator: Box<dyn Operator>,
    /// Whether the task has yet to show in the changelog that it has taken over.
    is_inherited: bool,
    idle: idle::Idle,
    /// The results of the last step that their topic has refused. See [`Task::note_rejected_results`].
    rejected_results: Vec<u32>,
    /// The number of consecutive back-offs.
    attempt: u32,
    /// The calls in a row for which the plugin could not run. They have no limit.
    waits: u32,
    state: TaskState,
}

impl Task {
    /// Restores a task from its changelog, or creates one if that is empty. `store` must be empty or hold a prefix of
    /// the same changelog.
    ///
    /// # Errors
    /// If a record is invalid, or has a different definition or a later epoch.
    pub fn restore(
        options: TaskOptions,
        plugin: Plugin,
        store: Box<dyn Store>,
        changelog: impl IntoIterator<Item = ChangelogRecord>,
    ) -> Result<Task, RestoreError> {
        let mut restoration = Restoration::new(options, store)?;
        for record in changelog {
            restoration.apply(record)?;
        }
        restoration.finish(plugin)
    }

    /// Sets the time for processing time and wall-clock timers.
    pub fn set_wall_clock(&mut self, now: Timestamp) {
        self.operator.core_mut().wall_clock = Some(now);
    }

    /// Sets the number of partitions of the input, by which the task checks where its keys belong.
    pub fn set_partition_count(&mut self, count: u32) {
        let core = self.operator.core_mut();
        core.task_partition.count = count;
        core.tally
            .keys
            .iter_mut()
            .for_each(|sample| sample.move_to(core.task_partition));
    }

    /// Sets the time by which the task measures its intervals.
    pub fn set_clock(&mut self, now: Monotonic) {
        self.operator.core_mut().schedule.set_clock(now);
        self.idle.start(now);
    }

    /// Processes rows of one input, skipping those below its position. `next` is the position after the batch and may
    /// skip offsets.
    ///
    /// # Panics
    /// If `next` is not greater than the last row's offset, or the task has no such input or belongs to a stage.
    pub fn on_rows(&mut self, batch: &Batch, next: Offset, effects: &mut Vec<Effect>) {
        self.on_inputs(&[(batch, next)], effects);
    }

    /// Like [`Task::on_rows`], with one batch for each input that has rows. The rows are merged by event time until one
    /// batch is used up, because that input may have more early rows.
    ///
    /// # Panics
    /// See [`Task::on_rows`].
    pub fn on_inputs(&mut self, inputs: &[(&Batch, Offset)], effects: &mut Vec<Effect>) {
        assert!(self.core().stage.is_none(), "a stage takes its rows through its front");
        for (batch, next) in inputs {
            let last = batch.len().checked_sub(1).map(|last| batch.row(last).offset());
            assert!(
                last.is_none_or(|last| last < *next),
                "the next position must be greater than every row's offset"
            );
            self.operator.core_mut().arrivals[batch.input() as usize].clone_from(batch.arrivals());
        }
        self.idle = idle::Idle::since(self.core().schedule.now());
        self.operator.core_mut().permits.is_idle_allowed = false;
        self.advance(effects, |operator, step| {
            upstream::catch_up(operator, step)?;
            merge::work(operator, inputs, step)?;
            upstream::conclude(operator, step)
        });
    }

    /// Reports that the rows at these offsets were deleted before they could be read. Call it before the batch that skips them.
    pub fn note_deleted(&mut self, input: usize, offsets: Range<Offset>) {
        self.note_compacted();
        let gaps = &mut self.operator.core_mut().gaps;
        // A reader that has gone back to the position finds the same gap again, perhaps larger.
        gaps.retain(|(other, gap)| *other != input || gap.end <= offsets.start);
        gaps.push((input, offsets));
    }

    /// Reports that the next batch skips offsets which belong to neither markers nor aborted records.
    pub fn note_compacted(&mut self) {
        self.operator.core_mut().tally.has_seen_all_offsets = false;
    }

    /// Reports how long a commit took that ended a transaction.
    pub fn note_transaction_cost(&mut self, elapsed: Duration) {
        self.operator.core_mut().schedule.transaction_cost = Some(elapsed);
    }

    /// Reports the output of each result that its topic or its schema has refused. Call it after each delivery.
    pub fn note_rejected_results(&mut self, outputs: &[u32]) {
        self.rejected_results.extend(outputs);
        let core = self.operator.core_mut();
        core.tally.counts.rejected_results += outputs.len() as u64;
        if let (Some(staging), Some(options)) = (&mut core.stage, &core.options.stage) {
            staging.reject_results(&options.stage, outputs);
        }
        if let Some(reopening) = &mut core.reopening {
            reopening.count_rejected_results(&core.options, outputs);
        }
    }

    /// Counts the results that were refused since the last step in a commit of that step. Call it before the append.
    pub fn complete(&self, commit: &mut Commit) {
        commit.count_rejected_results(self.options(), &self.rejected_results);
    }

    /// Emits and commits what is due. Call it after a restore and after each back-off.
    pub fn resume(&mut self, effects: &mut Vec<Effect>) {
        if self.core().stage.is_some() {
            return self.resume_stage(effects);
        }
        self.advance(effects, |operator, step| {
            upstream::catch_up(operator, step)?;
            upstream::conclude(operator, step)
        });
    }

    /// Like [`Task::resume`], when all inputs have been read to their end. Call it by the [deadline](Task::deadline).
    pub fn on_idle(&mut self, effects: &mut Vec<Effect>) {
        if self.core().stage.is_some() {
            return self.on_stage_idle(effects);
        }
        let mut idle = self.idle;
        self.advance(effects, |operator, step| {
            upstream::catch_up(operator, step)?;
            if operator.core().may_follow_clock() {
                idle.follow_clock(operator, step)?;
            }
            operator.core_mut().permits.is_idle_allowed = false;
            upstream::conclude(operator, step)
        });
        self.idle = idle;
    }

    /// Like [`Task::on_idle`], when an input waits for an open transaction. Its rows may be of any time, so the task is not idle.
    pub fn on_held_back(&mut self, effects: &mut Vec<Effect>) {
        // Those rows will get a later processing time.
        if self.options().time == TimeSource::Processing {
            return self.on_idle(effects);
        }
        self.idle = idle::Idle::since(self.core().schedule.now());
        self.operator.core_mut().permits.is_idle_allowed = false;
        self.operator.core_mut().defer_silence();
        self.resume(effects);
    }

    /// Emits outstanding interval updates, commits and asks for a checkpoint, regardless of the intervals. Call it
    /// before the task pauses or ends.
    pub fn flush(&mut self, effects: &mut Vec<Effect>) {
        self.advance(effects, |operator, step| {
            stage::finish_record(operator, step)?;
            operator.emit_outstanding(step)?;
            if operator.core().options.definition.emit() == Some(Emit::Interval) {
                operator.core_mut().note_closed();
            }
            operator.core_mut().flush(step);
            step.wants_checkpoint = true;
            Ok(())
        });
    }

    /// Commits if the changelog was last written in an earlier epoch. Call it first after a restore: if a last commit of
    /// the previous owner is on its way, one of the two is refused before this task has written any result.
    ///
    /// A transactional task always commits, so that its successor knows to end its transaction.
    pub fn claim(&mut self, effects: &mut Vec<Effect>) {
        self.operator.core_mut().uncommitted.is_changed |= std::mem::take(&mut self.is_inherited);
        self.commit_now(effects);
    }

    /// Commits regardless of the interval.
    pub fn commit_now(&mut self, effects: &mut Vec<Effect>) {
        self.advance(effects, |operator, step| {
            operator.core_mut().commit(step);
            Ok(())
        });
    }

    /// Executes [`Effect::Checkpoint`]: brings the store up to the changelog, which ends at `changelog_end`, and frees
    /// memory if the cache is full.
    ///
    /// # Errors
    /// If the local store cannot be written. The task must then be restored.
    ///
    /// # Panics
    /// If the task has uncommitted changes.
    pub fn checkpoint(&mut self, changelog_end: Offset) -> Result<(), StoreError> {
        self.operator.core_mut().checkpoint(changelog_end)
    }

    /// When to call [`Task::on_idle`] if no rows arrive. `None` if nothing is outstanding.
    #[must_use]
    pub fn deadline(&self) -> Option<Monotonic> {
        let core = self.core();
        let wall_timer = core.entries.next_wall_timer().map(|at| core.monotonic(at));
        let at_once =
            (!self.rejected_results.is_empty() || core.released_time().is_some()).then(|| core.schedule.now());
        let idle = self.idle.deadline(&core.options).filter(|_| core.may_follow_clock());
        [core.deadline(), wall_timer, idle, core.silence_deadline(), at_once]
            .into_iter()
            .flatten()
            .min()
    }

    /// Reads the current state, which may be ahead of the last commit. An aggregation gives its results.
    ///
    /// # Errors
    /// If the query is invalid, or the store or the plugin fails.
    pub fn query(&mut self, query: &StateQuery) -> Result<StatePage, QueryError> {
        let mut page = self.entries(query)?;
        self.operator.render(&mut page)?;
        Ok(page)
    }

    /// Like [`Task::query`], but an aggregation gives its accumulators.
    ///
    /// # Errors
    /// See [`Task::query`].
    pub fn entries(&mut self, query: &StateQuery) -> Result<StatePage, QueryError> {
        // Only its module knows the stores of a transform. Any other name is an empty store.
        let definition = &self.options().definition;
        match *definition == Definition::Transform || definition.stores().contains(&query.store.as_str()) {
            true => self.operator.entries(query),
            false => Err(QueryError::UnknownStore(query.store.clone())),
        }
    }

    /// Whether the positions, stream time and counters are those of the last commit.
    #[must_use]
    pub fn is_committed(&self) -> bool {
        self.core().is_committed()
    }

    /// Whether a crash would take back more than the progress of the writers of a repartition topic.
    #[must_use]
    pub fn has_uncommitted_work(&self) -> bool {
        self.core().uncommitted.is_changed
    }

    /// Changes the size of the cache. The next call asks for a checkpoint if the state in memory no longer fits.
    pub fn set_cache_bytes(&mut self, bytes: usize) {
        self.operator.core_mut().options.cache_bytes = bytes;
    }

    /// The state in memory.
    #[must_use]
    pub fn cached_bytes(&self) -> usize {
        self.core().cached_bytes()
    }

    /// Whether the next checkpoint will evict state from memory.
    #[must_use]
    pub fn is_cache_full(&self) -> bool {
        self.core().is_cache_full()
    }

    /// The next row to read from the first input.
    #[must_use]
    pub fn position(&self) -> Offset {
        self.positions()[0]
    }

    /// The next row to read from each input. In a repartition topic, it is the first one that has not been processed.
    #[must_use]
    pub fn positions(&self) -> &[Offset] {
        self.core().input_positions()
    }

    #[must_use]
    pub fn stream_time(&self) -> Option<Timestamp> {
        self.core().stream_time
    }

    #[must_use]
    pub fn counters(&self) -> Counters {
        self.core().counters
    }

    #[must_use]
    pub fn tally(&self) -> &Tally {
        &self.core().tally
    }

    /// The most recent rows that went to the dead-letter topic or had no key.
    #[must_use]
    pub fn rejections(&self) -> &Rejections {
        &self.core().rejections
    }

    /// Whether a row was grouped by a key other than its record key since the task was restored.
    #[must_use]
    pub fn has_changed_keys(&self) -> bool {
        self.core().has_changed_keys
    }

    #[must_use]
    pub fn calls(&self) -> Calls {
        self.core().calls
    }

    #[must_use]
    pub fn state(&self) -> &TaskState {
        &self.state
    }

    #[must_use]
    pub fn options(&self) -> &TaskOptions {
        &self.core().options
    }

    fn core(&self) -> &Core {
        self.operator.core()
    }

    /// Runs one step, commits if that is due and reports the outcome.
    fn advance(
        &mut self,
        effects: &mut Vec<Effect>,
        work: impl FnOnce(&mut dyn Operator, &mut Step<'_>) -> Result<(), Halt>,
    ) {
        if matches!(self.state, TaskState::Stopped { .. }) {
            return;
        }
        if !std::mem::take(&mut self.rejected_results).is_empty() {
            self.operator.core_mut().uncommitted.is_changed = true;
        }
        let (before, first, reopening) = (self.counters(), effects.len(), self.core().reopening.clone());
        let mut step = Step::new(effects, self.calls().guest_calls);
        // The step may be long, and an open transaction holds readers back.
        let outcome = match self.core().is_output_due() {
            true => Err(Halt::Yield),
            false => work(self.operator.as_mut(), &mut step),
        };
        self.operator.core_mut().update_position();
        // A failed store may have interrupted a change.
        if !matches!(outcome, Err(Halt::Store(_))) {
            let is_halting = matches!(outcome, Err(Halt::BackOff(_) | Halt::Wait(_) | Halt::Stop(_)));
            self.operator.core_mut().commit_if_due(is_halting, &mut step);
        }
        step.deliver();
        if let Some(stage) = &mut self.operator.core_mut().stage {
            stage.combine(&mut effects[first..]);
        }
        if let Some(reopening) = reopening {
            self.operator.core_mut().reopen(reopening, effects, first);
        }
        if matches!(outcome, Ok(()) | Err(Halt::Yield)) {
            (self.attempt, self.state) = (0, TaskState::Running);
            self.waits = 0;
        }
        effects.extend(outcome.err().map(|halt| match halt {
            Halt::Yield => Effect::Yield,
            Halt::BackOff(reason) => self.back_off(self.counters().processed > before.processed, reason),
            Halt::Wait(reason) => {
                self.waits = self.waits.saturating_add(1);
                self.pause(self.waits, reason)
            }
            Halt::Stop(reason) => self.stop(reason),
            Halt::Store(reason) => {
                self.state = TaskState::Stopped { reason: reason.clone() };
                Effect::StoreFailed { reason }
            }
        }));
    }

    fn back_off(&mut self, progressed: bool, reason: String) -> Effect {
        self.attempt = if progressed { 1 } else { self.attempt + 1 };
        let limits = &self.operator.core().options.limits;
        if self.attempt > limits.retries {
            return self.stop(format!("failed after {} retries: {reason}", limits.retries));
        }
        self.pause(self.attempt, reason)
    }

    fn pause(&mut self, attempt: u32, reason: String) -> Effect {
        self.state = TaskState::BackingOff { reason: reason.clone() };
        Effect::BackOff {
            wait: self.options().limits.back_off(attempt),
            attempt,
            reason,
        }
    }

    fn stop(&mut self, reason: String) -> Effect {
        self.state = TaskState::Stopped { reason: reason.clone() };
        Effect::Stop { reason }
    }
}
