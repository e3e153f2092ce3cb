//! Splits rows into plugin calls, applies the outcomes and isolates bad rows.
//!
//! A call that traps is rolled back and bisected until one row traps on its own. That row goes to the dead-letter topic
//! and the others are processed. A call whose state does not fit in one commit is split the same way.

use std::borrow::Cow;
use std::ops::Range;

use model::Offset;
use plugin::{Batch, Failure, Trap, TrapKind};

use super::Task;
use super::fold::FoldOutcome;
use super::step::Step;
use crate::store::StoreError;

/// The reason a step ended early. Outcomes that were already applied are kept.
pub(super) enum Halt {
    /// The effects or the cache have reached their size limit.
    Yield,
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

impl Task {
    /// Finishes what an earlier step left undone, and emits the updates that are due.
    pub(super) fn catch_up(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        self.close_due(step)?;
        self.continue_emission(step)?;
        self.emit_if_due(step)
    }

    pub(super) fn count_trap(&mut self, trap: &Trap, step: &mut Step<'_>) -> Result<(), Halt> {
        self.calls.traps += 1;
        step.traps_left = step.traps_left.saturating_sub(1);
        match (step.traps_left, step.any_succeeded) {
            (1.., _) => Ok(()),
            (0, true) => Err(Halt::BackOff(format!("too many traps; last trap: {trap}"))),
            (0, false) => Err(Halt::Stop(format!("the plugin traps on every call; last trap: {trap}"))),
        }
    }

    pub(super) fn work(&mut self, batch: &Batch, next: Offset, step: &mut Step<'_>) -> Result<(), Halt> {
        self.close_due(step)?;
        self.continue_emission(step)?;
        let first = batch
            .rows()
            .position(|row| row.offset() >= self.position)
            .unwrap_or(batch.len());
        let mut ranges = cut(first..batch.len(), self.options.rows_per_call());
        // A busy machine can cause a timeout, so an isolated row is retried once.
        let mut interrupted = None;
        let position = self.position;
        while let Some(range) = ranges.pop() {
            if self.position > position && (step.is_full(&self.options.limits) || self.is_cache_full()) {
                self.emit_if_due(step)?;
                return Err(Halt::Yield);
            }
            let end = ranges
                .last()
                .map_or(next, |following| batch.row(following.start).offset());
            let rows = match range.len() == batch.len() {
                true => Cow::Borrowed(batch),
                false => Cow::Owned(batch.slice(range.clone())),
            };
            let setback = match self.fold(&rows) {
                Ok(unit) => {
                    step.any_succeeded = true;
                    self.settle(unit, &rows, end, step)?;
                    continue;
                }
                Err(setback) => setback,
            };
            if let FoldError::Trap { trap, .. } = &setback {
                self.count_trap(trap, step)?;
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
                    self.settle(unit, &rows, end, step)?;
                }
            }
        }
        if self.position < next {
            self.position = next;
            self.uncommitted.is_changed = true;
        }
        self.emit_if_due(step)
    }

    /// Applies an outcome to the task, then closes expired windows.
    fn settle(&mut self, unit: FoldOutcome, rows: &Batch, end: Offset, step: &mut Step<'_>) -> Result<(), Halt> {
        self.make_room(unit.change_bytes, step);
        for change in &unit.changes {
            self.cache.update(change.id, &change.state(&unit.accumulators));
        }
        self.watermark = unit.watermark;
        self.counters.add(&unit.counters);
        self.has_changed_keys |= unit.has_changed_keys;
        unit.track_rejections(rows, &mut self.rejections);
        (self.position, self.advances) = (end, unit.advances);
        self.uncommitted.is_changed = true;
        step.add_results(unit.results, unit.result_bytes);
        step.delivery.dead_letters.extend(unit.dead_letters);
        step.delivery.refusals.extend(unit.refusals);
        self.close_due(step)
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
