//! Turns panes into results, and isolates the panes on which the plugin traps.

use std::ops::Range;

use model::{Offset, Timestamp};
use plugin::{Firing, FiringReason, Trap, TrapKind};

use super::Aggregation;
use super::stored::StoredPane;
use crate::changelog::{PaneState, pane_record_bytes};
use crate::emit::{Emit, update_reason};
use crate::task::cache::{CachedPane, Flag};
use crate::task::fire::{fire, letter};
use crate::task::outcome::{Outcome, result_size_bytes};
use crate::task::setback::{Halt, Setback};
use crate::task::step::Step;
use crate::task::{Limits, ResultRow, TaskOptions};
use crate::window::Windows;

/// A pane that is to be closed or to emit an update.
pub(super) struct DuePane {
    pub start: Timestamp,
    /// Ranges of [`DuePanes::bytes`].
    key: Range<usize>,
    accumulator: Range<usize>,
    timestamp: Timestamp,
    updated_by: Option<Offset>,
    /// Whether the pane has a result that has not been emitted.
    pub owes_result: bool,
    pub is_cached: bool,
    pub is_stored: bool,
}

/// As many panes as fit into one call, and their tombstones into one commit.
#[derive(Default)]
pub(super) struct DuePanes {
    pub panes: Vec<DuePane>,
    bytes: Vec<u8>,
    size_bytes: usize,
}

impl DuePanes {
    pub(super) fn key(&self, pane: &DuePane) -> &[u8] {
        &self.bytes[pane.key.clone()]
    }

    /// Returns false if there is no room. `is_stored` tells that the store has a version of the pane.
    pub(super) fn push_cached(
        &mut self,
        (start, pane): (Timestamp, &CachedPane),
        is_stored: bool,
        options: &TaskOptions,
    ) -> bool {
        let state = pane.state().expect("only panes with a state are due");
        let Some(due) = self.push(start, pane.key(), &state, &options.limits) else {
            return false;
        };
        due.owes_result = options.definition.emit() == Some(Emit::Final) || pane.is(Flag::Unemitted);
        (due.is_cached, due.is_stored) = (true, is_stored);
        true
    }

    /// Returns false if there is no room.
    pub(super) fn push_stored(&mut self, pane: &StoredPane, emitted_below: Offset, options: &TaskOptions) -> bool {
        let Some(due) = self.push(pane.window.start, &pane.key, &pane.state(), &options.limits) else {
            return false;
        };
        due.owes_result = options.definition.emit() == Some(Emit::Final) || pane.updated_by >= Some(emitted_below);
        true
    }

    fn push(&mut self, start: Timestamp, key: &[u8], state: &PaneState<'_>, limits: &Limits) -> Option<&mut DuePane> {
        self.size_bytes += pane_record_bytes(key, Some(state));
        let is_full =
            self.panes.len() >= limits.firings_per_call || self.size_bytes > limits.pane_bytes.min(limits.commit_bytes);
        if is_full && !self.panes.is_empty() {
            return None;
        }
        let mut copy = |part: &[u8]| {
            self.bytes.extend_from_slice(part);
            self.bytes.len() - part.len()..self.bytes.len()
        };
        let pane = DuePane {
            start,
            key: copy(key),
            accumulator: copy(state.accumulator),
            timestamp: state.timestamp,
            updated_by: state.updated_by,
            owes_result: false,
            is_cached: false,
            is_stored: true,
        };
        self.panes.push(pane);
        self.panes.last_mut()
    }
}

/// Records that some panes need no further firing. It may commit the state from before.
pub(super) type Finish = fn(&mut Aggregation, &DuePanes, &[DuePane], &mut Step<'_>) -> Result<(), Halt>;

impl Aggregation {
    /// Emits the results that the panes owe, and finishes all of them in order. A pane that traps on its own goes to the
    /// dead-letter topic.
    pub(super) fn fire_due(&mut self, due: &DuePanes, finish: Finish, step: &mut Step<'_>) -> Result<(), Halt> {
        let mut ranges: Vec<Range<usize>> = std::iter::once(0..due.panes.len()).collect();
        let mut interrupted = None;
        while let Some(range) = ranges.pop() {
            if range.start > 0 && step.traps >= self.core.options.limits.traps_per_step {
                return Err(Halt::Yield);
            }

            let panes = &due.panes[range.clone()];
            let owing = panes.iter().filter(|pane| pane.owes_result);
            let (firings, causes): (Vec<_>, Vec<_>) = owing.map(|pane| self.firing(due, pane)).unzip();
            if firings.is_empty() {
                finish(self, due, panes, step)?;
                continue;
            }
            let fired = self.results_of(&firings, &causes);
            let trap = match fired.inspect_err(|_| self.aggregator.forget()) {
                Ok((outcome, origins)) => {
                    finish(self, due, panes, step)?;
                    match self.core.stage.is_some() {
                        true => self.core.settle(outcome, step),
                        false => self.take_results(outcome.results, origins.into_iter().map(|at| &firings[at]), step),
                    }
                    continue;
                }
                Err(Setback::Halt(halt)) => return Err(halt),
                Err(Setback::Trap(trap)) => trap,
                Err(Setback::TooLarge(reason) | Setback::Invalid(reason)) => Trap::new(TrapKind::BadReply, reason),
            };
            self.core.count_trap(&trap, step)?;
            if range.len() > 1 {
                let middle = range.start + range.len() / 2;
                ranges.extend([middle..range.end, range.start..middle]);
            } else if trap.kind.is_transient() && interrupted.replace(range.start) != Some(range.start) {
                ranges.push(range);
            } else {
                finish(self, due, panes, step)?;
                self.core.count_given_up(&trap, step);
                self.give_up_window(&firings[0], trap.reason, step);
            }
        }
        Ok(())
    }

    /// Also returns the index of the firing of each result, which the steps of a stage make void.
    fn results_of(
        &mut self,
        firings: &[Firing<'_>],
        causes: &[Option<Offset>],
    ) -> Result<(Outcome, Vec<usize>), Setback> {
        let (core, aggregator) = (&mut self.core, self.aggregator.as_mut());
        let mut outcome = core.outcome();
        core.calls.guest_calls += 1;
        let (results, origins) = fire(aggregator, &core.options, firings, |at| causes[at], &mut outcome)?;
        outcome.results = results;
        if core.stage.is_some() {
            core.finish_results(&mut outcome)?;
        }
        Ok((outcome, origins))
    }

    /// Returns the firing and the row that caused it.
    fn firing<'a>(&self, due: &'a DuePanes, pane: &DuePane) -> (Firing<'a>, Option<Offset>) {
        let window = self.rules.windows.starting_at(pane.start);
        let (reason, cause) = match self.rules.emit {
            Emit::Final => (FiringReason::OnTime, self.closing_row(window)),
            Emit::Update | Emit::Interval => {
                let stream_time = self.core.stream_time.unwrap_or(pane.timestamp);
                (update_reason(window, stream_time), pane.updated_by)
            }
        };
        let firing = Firing {
            window,
            key: due.key(pane),
            accumulator: &due.bytes[pane.accumulator.clone()],
            timestamp: pane.timestamp,
            reason,
        };
        (firing, cause)
    }

    /// Results that are too large for a record become dead letters. `firings` has an entry for each result.
    fn take_results<'a>(
        &mut self,
        mut results: Vec<ResultRow>,
        mut firings: impl Iterator<Item = &'a Firing<'a>>,
        step: &mut Step<'_>,
    ) {
        let (limit, mut taken_bytes) = (self.core.options.limits.result_bytes, 0);
        results.retain(|result| {
            let firing = firings.next().expect("each result has a firing");
            let size = result_size_bytes(result, &self.core.options);
            if size > limit {
                let reason = format!("the window's result is {size} bytes, the limit is {limit}");
                self.give_up_window(firing, reason, step);
                return false;
            }
            taken_bytes += size;
            true
        });
        self.hide_global_window(&mut results);
        self.core.mark_partial(&mut results);
        step.add_results(results, taken_bytes);
    }

    /// The bounds of the global window would tell a reader nothing.
    pub(super) fn hide_global_window(&self, results: &mut [ResultRow]) {
        if self.rules.windows == Windows::Global {
            results.iter_mut().for_each(|result| result.window = None);
        }
    }

    fn give_up_window(&mut self, firing: &Firing<'_>, reason: String, step: &mut Step<'_>) {
        let mut outcome = self.core.outcome();
        outcome.bury(letter(firing, reason));
        self.core.settle(outcome, step);
    }
}
