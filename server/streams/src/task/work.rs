//! Splits rows into plugin calls, applies the outcomes and isolates bad rows.
//!
//! A call that traps is rolled back and bisected until one row traps on its own. That row goes to the dead-letter topic
//! and the others are processed. A call whose state does not fit in one commit is split the same way.

use std::ops::Range;

use model::Offset;
use plugin::{Batch, Failure, Trap, TrapKind};

use super::commit::OpenCommit;
use super::fold::FoldOutcome;
use super::{Effect, Limits, Task};
use crate::store::StoreError;

/// The reason a step ended early. Outcomes that were already applied are kept.
pub(super) enum Halt {
    BackOff(String),
    Stop(String),
    /// The local store cannot be read.
    Store(String),
}

impl From<StoreError> for Halt {
    fn from(error: StoreError) -> Self {
        Halt::Store(describe(&error))
    }
}

fn describe(error: &dyn std::error::Error) -> String {
    match error.source() {
        None => error.to_string(),
        Some(source) => format!("{error}: {source}"),
    }
}

/// The reason a call failed.
pub(super) enum FoldError {
    /// The plugin trapped. `given_up` is the outcome to apply if the call's only row becomes a dead letter.
    Trap {
        trap: Trap,
        given_up: Box<FoldOutcome>,
    },
    /// The state or the results of these rows are too large for one commit.
    TooLarge {
        reason: String,
        given_up: Box<FoldOutcome>,
    },
    /// A row has no valid event time, and the task is to stop there.
    Invalid(String),
    Halt(Halt),
}

impl From<StoreError> for FoldError {
    fn from(error: StoreError) -> Self {
        FoldError::Halt(error.into())
    }
}

impl From<Failure> for Halt {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Retry(reason) => Halt::BackOff(reason),
            Failure::Fatal(reason) => Halt::Stop(reason),
        }
    }
}

/// The number of traps still allowed in a step.
pub(super) struct TrapBudget {
    left: u32,
    /// Whether any call in this step has succeeded.
    pub any_succeeded: bool,
}

impl TrapBudget {
    pub(super) fn new(limits: &Limits) -> Self {
        TrapBudget {
            left: limits.traps_per_step,
            any_succeeded: false,
        }
    }

    pub(super) fn spend(&mut self, trap: &Trap) -> Result<(), Halt> {
        self.left = self.left.saturating_sub(1);
        match (self.left, self.any_succeeded) {
            (1.., _) => Ok(()),
            (0, true) => Err(Halt::BackOff(format!("too many traps; last trap: {trap}"))),
            (0, false) => Err(Halt::Stop(format!("the plugin traps on every call; last trap: {trap}"))),
        }
    }
}

impl Task {
    pub(super) fn work(
        &mut self,
        batch: &Batch,
        next: Offset,
        open: &mut OpenCommit,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Halt> {
        let mut budget = TrapBudget::new(&self.options.limits);
        self.close_due(&[], &mut budget, open, effects)?;
        let first = batch
            .rows()
            .position(|row| row.offset() >= self.position)
            .unwrap_or(batch.len());
        let mut ranges = cut(first..batch.len(), self.options.rows_per_call());
        // A busy machine can cause a timeout, so an isolated row is retried once.
        let mut interrupted = None;
        while let Some(range) = ranges.pop() {
            let end = ranges
                .last()
                .map_or(next, |following| batch.row(following.start).offset());
            let rows = batch.slice(range.clone());
            let setback = match self.fold(&rows) {
                Ok(unit) => {
                    budget.any_succeeded = true;
                    self.settle(unit, &rows, end, &mut budget, open, effects)?;
                    continue;
                }
                Err(setback) => setback,
            };
            if let FoldError::Trap { trap, .. } = &setback {
                self.calls.traps += 1;
                budget.spend(trap)?;
                let alone = range.len() == 1 && trap.kind == TrapKind::Interrupted;
                if alone && interrupted.replace(range.start) != Some(range.start) {
                    ranges.push(range);
                    continue;
                }
            }
            match setback {
                FoldError::Halt(halt) => return Err(halt),
                _ if range.len() > 1 => ranges.extend(cut(range.clone(), range.len().div_ceil(2))),
                FoldError::Invalid(reason) => return Err(Halt::Stop(reason)),
                FoldError::Trap {
                    trap: Trap { reason, .. },
                    given_up,
                }
                | FoldError::TooLarge { reason, given_up } => {
                    let mut unit = *given_up;
                    unit.give_up(&batch.row(range.start), reason);
                    self.settle(unit, &rows, end, &mut budget, open, effects)?;
                }
            }
        }
        if self.position < next {
            self.position = next;
            open.touch();
        }
        Ok(())
    }

    /// Applies an outcome to the task and the open commit, then closes expired windows.
    fn settle(
        &mut self,
        unit: FoldOutcome,
        rows: &Batch,
        end: Offset,
        budget: &mut TrapBudget,
        open: &mut OpenCommit,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Halt> {
        if open.would_exceed(self.options.limits.commit_bytes, &unit.changes) {
            self.flush(open, effects);
        }
        self.store.apply(&unit.changes)?;
        self.watermark = unit.watermark;
        self.counters.add(&unit.counters);
        self.has_changed_keys |= unit.has_changed_keys;
        unit.track_rejections(rows, &mut self.rejections);
        self.position = end;
        open.take_changes(unit.changes);
        open.take_results(unit.results);
        open.dead_letters.extend(unit.dead_letters);
        open.refusals.extend(unit.refusals);
        if open.has_results_beyond(self.options.limits.results_bytes) {
            self.flush(open, effects);
        }
        self.close_due(&unit.advances, budget, open, effects)
    }
}

/// Splits `range` into pieces of at most `length`, in reverse order.
fn cut(range: Range<usize>, length: usize) -> Vec<Range<usize>> {
    let end = range.end;
    let mut pieces: Vec<_> = range
        .step_by(length)
        .map(|start| start..end.min(start + length))
        .collect();
    pieces.reverse();
    pieces
}
