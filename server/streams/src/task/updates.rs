//! Emits the updates of [`Emit::Interval`](crate::Emit::Interval): one for each pane that has changed since the last time.
//!
//! An emission can span several steps, but no row is processed until it has ended. Its end therefore covers all rows
//! below the position. A full cache starts an emission early, because a pane that owes an update cannot be evicted.

use bytes::Bytes;
use model::Timestamp;

use super::Task;
use super::firing::{DuePane, DuePanes};
use super::schedule::Action;
use super::step::Step;
use super::work::Halt;
use crate::changelog::{pane_after, pane_bound};
use crate::window::TIME_MS_MAX;

/// An emission in progress.
pub(super) enum Emission {
    Cached,
    /// After a restore, the store is searched from this key on.
    Stored(Bytes),
}

impl Task {
    pub(super) fn emit_if_due(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        let is_due = self.schedule.is_due(Action::Emit, self.options.emit_interval) || self.is_cache_full();
        match is_due {
            true => self.emit_now(step),
            false => Ok(()),
        }
    }

    /// All expired panes must have been closed.
    pub(super) fn emit_now(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        if self.cache.owes_updates() {
            self.emission = Some(Emission::Cached);
        }
        self.continue_emission(step)
    }

    pub(super) fn continue_emission(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        while let Some(emission) = &self.emission {
            let mut due = DuePanes::default();
            match emission {
                Emission::Cached => {
                    let mut panes = self.cache.unemitted();
                    panes.all(|pane| due.push_cached(pane, false, &self.options));
                }
                Emission::Stored(from) => {
                    let page = self.stored_page(from, &pane_bound(Timestamp::from_millis(TIME_MS_MAX + 1)))?;
                    let mut panes = page.iter();
                    panes.all(|pane| due.push_stored(pane, self.emitted_below, &self.options));
                }
            }
            if due.panes.is_empty() {
                (self.emission, self.emitted_below) = (None, self.position);
                self.uncommitted.is_changed = true;
                self.schedule.done(Action::Emit);
                break;
            }
            self.fire_due(&due, Task::mark_emitted, step)?;
            if step.is_full(&self.options.limits) {
                return Err(Halt::Yield);
            }
        }
        Ok(())
    }

    fn mark_emitted(&mut self, due: &DuePanes, panes: &[DuePane], _: &mut Step<'_>) -> Result<(), Halt> {
        match (&mut self.emission, panes.last()) {
            (Some(Emission::Stored(from)), Some(last)) => *from = pane_after(last.start, due.key(last)),
            _ => panes.iter().for_each(|pane| self.cache.mark_emitted(pane.start)),
        }
        Ok(())
    }
}
