//! Splits rows into plugin calls and isolates bad rows.
//!
//! A call that traps is rolled back and bisected until one row traps on its own. That row goes to the dead-letter topic
//! and the others are processed. A call whose state does not fit in one commit is split the same way.

use std::borrow::Cow;
use std::ops::Range;

use model::Offset;
use plugin::{Batch, Trap, TrapKind};

use super::operator::{Core, Operator};
use super::setback::{Halt, Setback};
use super::stage::advance_time;
use super::step::Step;

/// A timeout takes much longer than a restart, so a step allows fewer of them.
const TRAPS_PER_TIMEOUT: u32 = 4;

/// What to do after a setback.
pub(super) enum Remedy {
    Repeat,
    Split,
    GiveUp(String),
}

impl Core {
    pub(super) fn count_trap(&mut self, trap: &Trap, step: &mut Step<'_>) -> Result<(), Halt> {
        self.calls.traps += 1;
        match trap.kind {
            TrapKind::Start => return Err(Halt::Wait(format!("the plugin cannot run: {trap}"))),
            TrapKind::Interrupted => step.traps += TRAPS_PER_TIMEOUT,
            TrapKind::Fault | TrapKind::Memory | TrapKind::BadReply => step.traps += 1,
        }
        Ok(())
    }

    /// An item that has timed out twice has also used up the time for a first use. That fills a step, so other tasks get their turn.
    pub(super) fn count_given_up(&self, trap: &Trap, step: &mut Step<'_>) {
        if trap.kind == TrapKind::Interrupted {
            step.traps = step.traps.max(self.options.limits.traps_per_step);
        }
    }

    /// Judges the setback of a call with `items` rows or timers. A busy machine can cause a timeout, so an isolated item
    /// is repeated once.
    pub(super) fn remedy(
        &mut self,
        setback: Setback,
        items: usize,
        is_repeated: bool,
        step: &mut Step<'_>,
    ) -> Result<Remedy, Halt> {
        if let Setback::Trap(trap) = &setback {
            self.count_trap(trap, step)?;
        }
        match setback {
            Setback::Halt(halt) => Err(halt),
            _ if items > 1 => Ok(Remedy::Split),
            Setback::Trap(trap) if trap.kind.is_transient() && !is_repeated => Ok(Remedy::Repeat),
            Setback::Invalid(reason) => Err(Halt::Stop(reason)),
            Setback::Trap(trap) => {
                self.count_given_up(&trap, step);
                Ok(Remedy::GiveUp(trap.reason))
            }
            Setback::TooLarge(reason) => Ok(Remedy::GiveUp(reason)),
        }
    }

    /// Ends a step that has done some work and reached a limit.
    pub(super) fn is_step_full(&self, step: &Step<'_>) -> bool {
        let (limits, calls) = (&self.options.limits, self.calls.guest_calls - step.calls_before);
        step.has_progressed && (step.is_full(limits) || calls >= limits.step_calls || self.is_cache_full())
    }
}

/// Processes a range of rows. `next` is the position after the whole batch.
pub(super) fn work(
    operator: &mut dyn Operator,
    (batch, next): (&Batch, Offset),
    range: Range<usize>,
    step: &mut Step<'_>,
) -> Result<(), Halt> {
    // The ends of the ranges that remain, the nearest last.
    let (mut start, mut ends, mut repeated) = (range.start, vec![range.end], None);
    while let Some(&end) = ends.last() {
        if start == end {
            ends.pop();
            continue;
        }
        if operator.core().is_step_full(step) {
            operator.emit_if_due(step)?;
            return Err(Halt::Yield);
        }
        if let Some(stage) = &operator.core().stage {
            let time = stage.time_of(batch.row(start).offset());
            advance_time(operator, time, step)?;
        }
        let end = end.min(start + operator.rows_per_call().min(operator.core().call_rows));
        let flaw = batch.next_flaw(start).filter(|(index, _)| *index < end);
        let end = flaw.map_or(end, |(index, _)| index.max(start + 1));
        let position = if end < batch.len() {
            batch.row(end).offset()
        } else {
            next
        };
        let rows = match end - start == batch.len() {
            true => Cow::Borrowed(batch),
            false => Cow::Owned(batch.slice(start..end)),
        };
        let processed = match flaw.filter(|(index, _)| *index == start) {
            Some((_, reason)) => {
                let mut outcome = operator.core().outcome();
                outcome.give_up(&rows.row(0), reason.to_owned());
                operator.core_mut().settle_rows(outcome, &rows, 1, position, step);
                Ok(1)
            }
            None => operator.process(&rows, position, step),
        };
        // Bad rows often come in runs, and the search must go on if the step yields.
        if matches!(processed, Err(Setback::Trap(_))) {
            operator.core_mut().call_rows = rows.len().div_ceil(2);
        }
        match processed {
            Ok(count) => {
                let core = operator.core_mut();
                core.call_rows = if count < rows.len() {
                    2 * count
                } else {
                    core.call_rows.max(2 * count)
                };
                start += count;
            }
            Err(setback) => match operator
                .core_mut()
                .remedy(setback, rows.len(), repeated == Some(start), step)?
            {
                Remedy::Repeat => {
                    repeated = Some(start);
                    continue;
                }
                Remedy::Split => {
                    ends.extend([end, start + rows.len().div_ceil(2)]);
                    continue;
                }
                Remedy::GiveUp(reason) => {
                    operator.give_up(&rows, position, reason, step);
                    start = end;
                }
            },
        }
        step.has_progressed = true;
        operator.catch_up(step)?;
    }
    Ok(())
}
