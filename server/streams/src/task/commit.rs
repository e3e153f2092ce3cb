//! Decides when a task commits to its changelog and when it writes its local store.
//!
//! A commit is one batch, so it also comes early when the next change would not fit. The store is written far less
//! often, because a write to it costs several times as much as one to the changelog.
//!
//! Readers see the output of a transactional task only when it commits, so such output has a shorter interval of its own.
//!
//! A step of one writer sends progress records to all readers of its repartition topic. A reader that has got nothing else loses
//! nothing in a crash, so it has a longer interval.

use std::time::Duration;

use model::{Monotonic, Offset, Timestamp};

use super::operator::Core;
use super::schedule::Action;
use super::stage::{Staging, with_rejected_results};
use super::step::Step;
use super::{Commit, Effect, TaskOptions};
use crate::changelog::{ChangelogKey, ChangelogRecord, PaneRecords, Progress};
use crate::store::StoreError;

/// A checkpoint writes up to all state in memory. The interval grows with each step of this size, so that its share of the
/// task's time stays the same.
const CHECKPOINT_STEP_BYTES: usize = 8 << 20;
/// This bounds the changelog that is read after a crash.
const CHECKPOINT_STEPS_MAX: u32 = 8;
/// The least time between two commits for the sake of output. Each [`OUTPUT_STEP_BYTES`] of changed state add as much again.
const OUTPUT_INTERVAL: Duration = Duration::from_millis(100);
const OUTPUT_STEP_BYTES: usize = 1 << 20;
/// The interval is at least this many times as long as the last transaction took to commit, up to [`SLOW_INTERVAL_MAX`].
const TRANSACTION_COST_FACTOR: u32 = 4;
const SLOW_INTERVAL_MAX: Duration = Duration::from_secs(2);

/// Mere progress stays uncommitted for this many commit intervals.
const PROGRESS_INTERVALS: u32 = 20;

/// How long an idle task waits before it deletes further members of sets.
const DELETION_PAUSE: Duration = Duration::from_millis(50);

/// Changes since the last commit, apart from the panes in the cache.
#[derive(Default)]
pub(super) struct Uncommitted {
    pub tombstones: PaneRecords,
    /// Whether anything has changed, if only the position.
    pub is_changed: bool,
    /// Set in place of that by [mere progress](Core::note_progress), to the time of the first.
    progress_since: Option<Monotonic>,
    /// Whether a transaction is open.
    has_output: bool,
}

impl Core {
    /// See [`Task::checkpoint`](super::Task::checkpoint).
    pub(super) fn checkpoint(&mut self, changelog_end: Offset) -> Result<(), StoreError> {
        assert!(self.is_committed(), "a store holds only committed state");
        let progress = self.progress_record(self.tally.is_flushed);
        self.stored_time = self.latest_time();
        let cache_bytes = self.options.cache_bytes;
        // Freeing a quarter spreads the cost of a checkpoint over many rows.
        let kept_bytes = cache_bytes / 4 * 3;
        // Aligned windows with sets have both panes and entries. Each can then have half.
        let other_bytes = self.busy_keys.size_bytes(cache_bytes) + self.cache.size_bytes().min(kept_bytes / 2);
        self.entries.checkpoint(kept_bytes.saturating_sub(other_bytes))?;
        let store = self.entries.store.as_mut();
        self.cache.store(store)?;
        store.apply(&[progress])?;
        store.committed(changelog_end)?;
        (self.schedule.is_store_behind, self.buffered_tombstone_bytes) = (false, 0);
        self.schedule.done(Action::Checkpoint);
        if self.is_cache_full() {
            self.cache.evict(kept_bytes.saturating_sub(self.entries.memory_bytes()));
            // An emission may be under way, and eviction loses its order.
            if self.options.is_transactional {
                self.cache.sort_unemitted();
            }
        }
        Ok(())
    }

    /// When the next update, commit, checkpoint or deletion is due.
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        let (schedule, options) = (&self.schedule, &self.options);
        let actions = [
            (self.owes_updates(), Action::Emit, options.emit_interval),
            (self.uncommitted.is_changed, Action::Commit, options.commit_interval),
            (self.uncommitted.has_output, Action::Commit, self.output_interval()),
            (
                self.is_committed() && schedule.is_store_behind,
                Action::Checkpoint,
                self.checkpoint_interval(),
            ),
        ];
        let outstanding = actions.into_iter().filter(|(is_outstanding, ..)| *is_outstanding);
        let deletion = self.owes_deletions.then(|| schedule.now().plus(DELETION_PAUSE));
        outstanding
            .map(|(_, action, interval)| schedule.next(action, interval))
            .chain(deletion)
            .chain(self.progress_deadline())
            .min()
    }

    /// Notes that the reader of a repartition topic has read on, or has moved stream time, without any effect on its state or output.
    pub(super) fn note_progress(&mut self) {
        self.uncommitted.progress_since.get_or_insert(self.schedule.now());
        // Only a commit counts the records that were deleted unread.
        self.uncommitted.is_changed |= !self.gaps.is_empty();
    }

    fn progress_deadline(&self) -> Option<Monotonic> {
        let interval = self.options.commit_interval.saturating_mul(PROGRESS_INTERVALS);
        Some(self.uncommitted.progress_since?.plus(interval))
    }

    /// Ends a step with a commit and a checkpoint, as far as they are due.
    pub(super) fn commit_if_due(&mut self, is_halting: bool, step: &mut Step<'_>) {
        if self.options.is_transactional && step.delivery.has_records() {
            (self.uncommitted.has_output, self.uncommitted.is_changed) = (true, true);
        }
        // Stream time can make an operator delete state without an outcome.
        if self.uncommitted.progress_since.is_some() && self.uncommitted_bytes() > 0 {
            self.uncommitted.is_changed = true;
        }

        let (options, needs_checkpoint) = (&self.options, self.is_cache_full() || self.has_many_tombstones());
        let is_due = is_halting
            || needs_checkpoint
            || self.is_output_due()
            || self.uncommitted_bytes() >= options.commit_after_bytes
            || (self.uncommitted.is_changed && self.schedule.is_due(Action::Commit, options.commit_interval))
            || self.progress_deadline().is_some_and(|at| at <= self.schedule.now());
        if is_due && !self.is_committed() {
            self.commit(step);
            self.schedule.done(Action::Commit);
        }
        let is_store_due =
            step.wants_checkpoint || self.schedule.is_due(Action::Checkpoint, self.checkpoint_interval());
        if self.is_committed() && (needs_checkpoint || (is_store_due && self.schedule.is_store_behind)) {
            step.push(Effect::Checkpoint);
        }
    }

    /// Whether a transaction is open and should commit now.
    pub(super) fn is_output_due(&self) -> bool {
        self.uncommitted.has_output && self.schedule.is_due(Action::Commit, self.output_interval())
    }

    /// The first output of a run commits at once. Each run then makes progress, even if its next step outlasts a transaction.
    fn output_interval(&self) -> Duration {
        let cost = self.schedule.transaction_cost;
        cost.map_or(Duration::ZERO, |cost| output_interval(self.uncommitted_bytes(), cost))
    }

    /// Commits first if changes of this size would not fit into the commit.
    pub(super) fn make_room(&mut self, size_bytes: usize, step: &mut Step<'_>) {
        let uncommitted_bytes = self.uncommitted_bytes();
        if uncommitted_bytes > 0 && uncommitted_bytes + size_bytes > self.options.limits.commit_bytes {
            self.commit(step);
        }
    }

    pub(super) fn is_cache_full(&self) -> bool {
        self.cached_bytes() > self.options.cache_bytes
    }

    pub(super) fn cached_bytes(&self) -> usize {
        let stepwise_bytes = self.entries.memory_bytes() + self.busy_keys.size_bytes(self.options.cache_bytes);
        self.cache.size_bytes() + self.buffered_tombstone_bytes + stepwise_bytes
    }

    /// Whether the tombstones of closed panes call for a checkpoint on their own.
    pub(super) fn has_many_tombstones(&self) -> bool {
        self.buffered_tombstone_bytes > self.options.cache_bytes / 4
    }

    fn checkpoint_interval(&self) -> Duration {
        let steps = (self.cache.size_bytes() + self.entries.memory_bytes()) / CHECKPOINT_STEP_BYTES;
        let steps = u32::try_from(steps).unwrap_or(u32::MAX).clamp(1, CHECKPOINT_STEPS_MAX);
        self.options.checkpoint_interval.saturating_mul(steps)
    }

    pub(super) fn is_committed(&self) -> bool {
        !self.uncommitted.is_changed && self.uncommitted.progress_since.is_none()
    }

    fn uncommitted_bytes(&self) -> usize {
        self.cache.uncommitted_bytes() + self.uncommitted.tombstones.size_bytes() + self.entries.uncommitted_bytes()
    }

    fn progress_record(&self, is_flushed: bool) -> ChangelogRecord {
        let mut tally = self.tally.clone();
        tally.is_flushed = is_flushed;
        let progress = Progress {
            tally: Some(tally),
            stream_time: self.stream_time,
            emitted_below: self.emitted_below,
            counters: self.counters,
            rejections: self.rejections.clone(),
            stage: self.stage.as_deref().map(Staging::encode),
            ..Progress::initial(&self.options, self.positions.clone())
        };
        ChangelogRecord {
            key: ChangelogKey::Progress.encode(),
            value: Some(progress.encode()),
        }
    }

    pub(super) fn commit(&mut self, step: &mut Step<'_>) {
        if !self.is_committed() {
            self.commit_as(false, step);
        }
    }

    /// Commits, and records that no output follows. The next run then knows that it repeats nothing.
    pub(super) fn flush(&mut self, step: &mut Step<'_>) {
        if !self.is_committed() || !self.tally.is_flushed {
            self.commit_as(true, step);
        }
    }

    /// Sets whether the last commit was a flush. Everything must be committed.
    pub(super) fn set_flushed(&mut self, is_flushed: bool) {
        self.tally.is_flushed = is_flushed;
        self.reopening = (is_flushed && !self.options.is_transactional)
            .then(|| Commit::new(vec![self.progress_record(false)], self.input_positions()[0]));
    }

    /// Puts `reopening` before the effects of a step if they begin with output.
    pub(super) fn reopen(&mut self, reopening: Commit, effects: &mut Vec<Effect>, first: usize) {
        if let Some(Effect::Deliver(_)) = effects.get(first) {
            if !effects[first..].iter().any(|it| matches!(it, Effect::Commit(_))) {
                (self.tally.is_flushed, self.reopening, self.schedule.is_store_behind) = (false, None, true);
            }
            effects.insert(first, Effect::Commit(reopening));
        }
    }

    fn count_gaps(&mut self) {
        let positions = self.stage.as_deref().map_or(&self.positions[..], Staging::positions);
        for (_, gap) in self.gaps.extract_if(.., |(input, gap)| gap.end <= positions[*input]) {
            self.tally.counts.deleted_unread += gap.end.since(gap.start).unsigned_abs();
            self.tally.deleted_at_ms = Some(self.wall_clock.map_or(0, Timestamp::millis));
        }
    }

    fn commit_as(&mut self, is_flush: bool, step: &mut Step<'_>) {
        let uncommitted = std::mem::take(&mut self.uncommitted);
        if uncommitted.has_output {
            self.schedule.transaction_cost.get_or_insert_default();
        }
        // After a crash, no reader sees the output that followed the last commit of a transactional task.
        let is_flush = is_flush || self.options.is_transactional;
        let joined_at = self.joined_at();
        if let Some(stage) = &mut self.stage {
            stage.update_position();
            stage.announce(joined_at, self.schedule.now(), step);
        }
        self.count_gaps();
        self.set_flushed(is_flush);
        let (mut records, mut panes) = (vec![self.progress_record(is_flush)], uncommitted.tombstones);
        self.cache.commit(&mut panes);
        self.entries.commit(&mut records);
        self.schedule.is_store_behind = true;
        step.commit(Commit {
            records,
            panes,
            position: self.input_positions()[0],
        });
    }
}

impl Commit {
    pub(super) fn count_rejected_results(&mut self, options: &TaskOptions, outputs: &[u32]) {
        if outputs.is_empty() {
            return;
        }
        // Each commit begins with its progress record.
        let value = &mut self.records[0].value;
        let decoded = value.take().and_then(|it| Progress::decode(it).ok());
        let mut progress = decoded.expect("the task has just encoded its progress");
        if let Some(tally) = &mut progress.tally {
            tally.counts.rejected_results += outputs.len() as u64;
        }
        if let (Some(encoded), Some(options)) = (&mut progress.stage, &options.stage) {
            *encoded = with_rejected_results(encoded, &options.stage, outputs);
        }
        *value = Some(progress.encode());
    }
}

/// The time from one commit to the next while output waits. A commit writes every changed pane and waits for several syncs, so
/// the interval grows with both costs.
fn output_interval(uncommitted_bytes: usize, transaction_cost: Duration) -> Duration {
    let steps = u32::try_from(1 + uncommitted_bytes / OUTPUT_STEP_BYTES).unwrap_or(u32::MAX);
    let by_cost = transaction_cost.saturating_mul(TRANSACTION_COST_FACTOR);
    OUTPUT_INTERVAL
        .saturating_mul(steps)
        .max(by_cost.min(SLOW_INTERVAL_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_waits_longer_when_commits_are_large_or_slow() {
        for (bytes, cost_ms, expected_ms) in [
            (0, 0, 100),
            (1_000, 25, 100),
            (3 << 20, 0, 400),
            (0, 80, 320),
            (0, 60_000, 2_000),
        ] {
            let interval = output_interval(bytes, Duration::from_millis(cost_ms));
            assert_eq!(
                interval,
                Duration::from_millis(expected_ms),
                "{bytes} bytes, {cost_ms} ms"
            );
        }
    }
}
