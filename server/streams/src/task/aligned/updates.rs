//! Emits the updates of [`Emit::Interval`](crate::Emit::Interval): one for each pane that has changed since the last time.
//!
//! An emission can span several steps, but no row is processed until it has ended. Its end therefore covers all rows
//! below the position. A full cache starts an emission early, because a pane that owes an update cannot be evicted.
//!
//! A commit can fall into an emission. A transactional task therefore emits in the order of the store, and commits how many
//! panes it has done. A restore finds the same changed panes in the same order, and skips that many.

use bytes::Bytes;

use super::Aggregation;
use super::firing::{DuePane, DuePanes};
use super::stored::pane_end;
use crate::changelog::pane_after;
use crate::store::StoreError;
use crate::task::schedule::Action;
use crate::task::setback::Halt;
use crate::task::step::Step;

/// An emission in progress.
pub(super) enum Emission {
    Cached,
    /// After a restore, the store is searched from this key on.
    Stored(Bytes),
}

impl Aggregation {
    pub(super) fn is_emission_due(&self) -> bool {
        self.core.schedule.is_due(Action::Emit, self.core.options.emit_interval) || self.core.is_cache_full()
    }

    /// All expired panes must have been closed.
    pub(super) fn emit_now(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        if self.core.cache.owes_updates() {
            self.emission = Some(Emission::Cached);
            if self.core.options.is_transactional {
                self.core.cache.sort_unemitted();
            }
        }
        self.continue_emission(step)
    }

    pub(super) fn continue_emission(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        self.skip_emitted()?;
        while let Some(emission) = &self.emission {
            let mut due = DuePanes::default();
            match emission {
                Emission::Cached => {
                    let mut panes = self.core.cache.unemitted();
                    panes.all(|pane| due.push_cached(pane, false, &self.core.options));
                }
                Emission::Stored(from) => {
                    let page = self.stored_page(from, &pane_end())?;
                    let mut panes = page.iter();
                    panes.all(|pane| due.push_stored(pane, self.core.emitted_below, &self.core.options));
                }
            }
            if due.panes.is_empty() {
                (self.emission, self.core.emitted_below) = (None, self.core.positions[0]);
                (self.core.tally.emitted_panes, self.core.uncommitted.is_changed) = (0, true);
                self.core.schedule.done(Action::Emit);
                break;
            }
            self.fire_due(&due, Aggregation::mark_emitted, step)?;
            if step.is_full(&self.core.options.limits) {
                return Err(Halt::Yield);
            }
        }
        Ok(())
    }

    fn skip_emitted(&mut self) -> Result<(), StoreError> {
        while self.panes_to_skip > 0
            && let Some(Emission::Stored(from)) = &self.emission
        {
            let page = self.stored_page(from, &pane_end())?;
            if page.is_empty() {
                break;
            }
            for pane in page {
                if self.panes_to_skip > 0 {
                    self.panes_to_skip -= u64::from(pane.updated_by >= Some(self.core.emitted_below));
                    self.emission = Some(Emission::Stored(pane_after(pane.window.start, &pane.key)));
                }
            }
        }
        Ok(())
    }

    fn mark_emitted(&mut self, due: &DuePanes, panes: &[DuePane], _: &mut Step<'_>) -> Result<(), Halt> {
        if self.core.options.is_transactional {
            self.core.tally.emitted_panes += panes.iter().filter(|pane| pane.owes_result).count() as u64;
            self.core.uncommitted.is_changed = true;
        }
        match (&mut self.emission, panes.last()) {
            (Some(Emission::Stored(from)), Some(last)) => *from = pane_after(last.start, due.key(last)),
            _ => panes.iter().for_each(|pane| self.core.cache.mark_emitted(pane.start)),
        }
        Ok(())
    }
}
