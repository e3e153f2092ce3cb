//! Decides when a task commits to its changelog and when it writes its local store.
//!
//! A commit is one batch, so it also comes early when the next change would not fit. The store is written far less
//! often, because a write to it costs several times as much as one to the changelog.

use model::{Monotonic, Offset};

use super::schedule::Action;
use super::step::Step;
use super::{Commit, Effect, Task};
use crate::changelog::ChangelogRecord;
use crate::emit::Emit;
use crate::store::StoreError;

/// Changes since the last commit, apart from the panes in the cache.
#[derive(Default)]
pub(super) struct Uncommitted {
    tombstones: Vec<ChangelogRecord>,
    tombstone_bytes: usize,
    /// Whether anything has changed, if only the progress.
    pub is_changed: bool,
}

impl Uncommitted {
    pub(super) fn add_tombstone(&mut self, tombstone: ChangelogRecord) {
        self.tombstone_bytes += tombstone.size_bytes();
        self.tombstones.push(tombstone);
    }
}

impl Task {
    /// Emits outstanding interval updates, commits and asks for a checkpoint, regardless of the intervals. Call it
    /// before the task pauses or ends.
    pub fn flush(&mut self, effects: &mut Vec<Effect>) {
        self.advance(effects, |task, step| {
            if task.options.emit == Emit::Interval {
                task.close_due(step)?;
                task.emit_now(step)?;
            }
            task.schedule.is_checkpoint_forced = true;
            task.commit(step);
            Ok(())
        });
    }

    /// Commits if the changelog was last written in an earlier epoch. Call it first after a restore: if a last commit of
    /// the previous owner is on its way, one of the two is refused before this task has written any result.
    pub fn claim(&mut self, effects: &mut Vec<Effect>) {
        self.uncommitted.is_changed |= std::mem::take(&mut self.is_inherited);
        self.commit_now(effects);
    }

    /// Commits regardless of the interval.
    pub fn commit_now(&mut self, effects: &mut Vec<Effect>) {
        self.advance(effects, |task, step| {
            task.commit(step);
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
        assert!(self.is_committed(), "a store holds only committed state");
        self.cache.store(self.store.as_mut())?;
        self.store.apply(&[self.progress_record()])?;
        self.store.committed(changelog_end)?;
        (self.schedule.is_store_behind, self.buffered_tombstone_bytes) = (false, 0);
        self.schedule.done(Action::Checkpoint);
        if self.is_cache_full() {
            // Freeing a quarter spreads the cost of a checkpoint over many rows.
            self.cache.evict(self.options.cache_bytes / 4 * 3);
        }
        Ok(())
    }

    /// Whether the position, stream time and counters are those of the last commit.
    #[must_use]
    pub fn is_committed(&self) -> bool {
        !self.uncommitted.is_changed
    }

    /// When to call [`Task::resume`] if no rows arrive. `None` if nothing is outstanding.
    #[must_use]
    pub fn deadline(&self) -> Option<Monotonic> {
        let (schedule, options) = (&self.schedule, &self.options);
        let actions = [
            (self.cache.owes_updates(), Action::Emit, options.emit_interval),
            (!self.is_committed(), Action::Commit, options.commit_interval),
            (
                self.is_committed() && schedule.is_store_behind,
                Action::Checkpoint,
                options.checkpoint_interval,
            ),
        ];
        let outstanding = actions.into_iter().filter(|(is_outstanding, ..)| *is_outstanding);
        outstanding
            .map(|(_, action, interval)| schedule.next(action, interval))
            .min()
    }

    /// Ends a step with a commit and a checkpoint, as far as they are due.
    pub(super) fn commit_if_due(&mut self, is_halting: bool, step: &mut Step<'_>) {
        let options = &self.options;
        let is_due = is_halting
            || self.is_cache_full()
            || self.uncommitted_bytes() >= options.commit_after_bytes
            || self.schedule.is_due(Action::Commit, options.commit_interval);
        if is_due && !self.is_committed() {
            self.commit(step);
            self.schedule.done(Action::Commit);
        }
        let is_store_due = std::mem::take(&mut self.schedule.is_checkpoint_forced)
            || self
                .schedule
                .is_due(Action::Checkpoint, self.options.checkpoint_interval);
        let is_store_due = is_store_due && self.schedule.is_store_behind;
        if self.is_committed() && (is_store_due || self.is_cache_full()) {
            step.push(Effect::Checkpoint);
        }
    }

    /// Commits first if changes of this size would not fit into the commit.
    pub(super) fn make_room(&mut self, size_bytes: usize, step: &mut Step<'_>) {
        let uncommitted_bytes = self.uncommitted_bytes();
        if uncommitted_bytes > 0 && uncommitted_bytes + size_bytes > self.options.limits.commit_bytes {
            self.commit(step);
        }
    }

    /// Whether the next checkpoint will evict panes.
    #[must_use]
    pub fn is_cache_full(&self) -> bool {
        self.cache.size_bytes() + self.buffered_tombstone_bytes > self.options.cache_bytes
    }

    fn uncommitted_bytes(&self) -> usize {
        self.cache.uncommitted_bytes() + self.uncommitted.tombstone_bytes
    }

    fn commit(&mut self, step: &mut Step<'_>) {
        let uncommitted = std::mem::take(&mut self.uncommitted);
        if !uncommitted.is_changed {
            return;
        }
        let mut changelog = vec![self.progress_record()];
        changelog.extend(uncommitted.tombstones);
        self.cache.commit(&mut changelog);
        self.schedule.is_store_behind = true;
        step.commit(Commit {
            changelog,
            position: self.position,
        });
    }
}
