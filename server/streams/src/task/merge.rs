//! Chooses the order in which the rows of two inputs are processed.
//!
//! The next row is the one with the lower event time. The right side goes first in a tie, so that a stream sees a table
//! update with its own timestamp. Each input keeps its order.
//!
//! A tombstone without an event time goes by its timestamp, but never after the next row of its input that has a time.

use model::{Offset, Timestamp};
use plugin::Batch;

use super::operator::{Core, Operator};
use super::step::Step;
use super::work::{self, Halt};

/// A batch should not end with a tombstone that lacks an event time while its input has more rows, unless it ends with this
/// many. Those do not wait for the other input.
pub const TOMBSTONE_RUN_MAX: usize = 16_384;

/// The index of the row that ends the latest run of tombstones, and the time that they do not exceed.
type RunEnd = (usize, Option<Timestamp>);

/// Processes rows until one of the batches is used up.
pub(super) fn work(operator: &mut dyn Operator, inputs: &[(&Batch, Offset)], step: &mut Step<'_>) -> Result<(), Halt> {
    let first = |(batch, _): &(&Batch, Offset)| {
        let position = operator.core().positions[batch.input() as usize];
        batch
            .rows()
            .position(|row| row.offset() >= position)
            .unwrap_or(batch.len())
    };
    let mut heads: Vec<usize> = inputs.iter().map(first).collect();
    let mut run_ends: [RunEnd; 2] = Default::default();
    while inputs.iter().zip(&heads).all(|((batch, _), head)| *head < batch.len()) {
        let core = operator.core();
        let (side, end) = match inputs {
            [] => break,
            [(only, _)] => (0, only.len()),
            [_, _, ..] => {
                let ranks = [0, 1].map(|side| rank(core, inputs[side].0, heads[side], &mut run_ends[side]));
                let side = usize::from(ranks[1] < ranks[0]);
                let batch = inputs[side].0;
                let is_later = |row: &usize| rank(core, batch, *row, &mut run_ends[side]) > ranks[1 - side];
                (
                    side,
                    (heads[side] + 1..batch.len()).find(is_later).unwrap_or(batch.len()),
                )
            }
        };
        work::work(operator, inputs[side], heads[side]..end, step)?;
        heads[side] = end;
    }
    let core = operator.core_mut();
    for ((batch, next), head) in inputs.iter().zip(heads) {
        let position = &mut core.positions[batch.input() as usize];
        if head == batch.len() && *position < *next {
            (*position, core.uncommitted.is_changed) = (*next, true);
        }
    }
    Ok(())
}

/// The indexes of successive calls must not decrease.
fn rank(core: &Core, batch: &Batch, index: usize, run_end: &mut RunEnd) -> (Option<Timestamp>, bool) {
    let has_time = |index: &usize| core.has_event_time(&batch.row(*index));
    let mut time = time_of(core, batch, index);
    if !has_time(&index) {
        if run_end.0 <= index {
            let run = || (0..batch.len()).rev().take_while(|it| !has_time(it)).count();
            *run_end = match (index..batch.len()).find(has_time) {
                Some(next) => (next, time_of(core, batch, next)),
                None => (
                    batch.len(),
                    (run() < TOMBSTONE_RUN_MAX).then_some(Timestamp::from_millis(i64::MAX)),
                ),
            };
        }
        time = time.min(run_end.1);
    }
    (time, batch.input() == 0)
}

/// A row with an invalid or future time has none. It comes first, so that it cannot hold its input back.
fn time_of(core: &Core, batch: &Batch, index: usize) -> Option<Timestamp> {
    let row = batch.row(index);
    let time = match core.options.time {
        // All rows have the same processing time.
        plugin::operation::TimeSource::Processing => Some(row.timestamp()),
        _ => core.event_time(&row, row.timestamp()).ok(),
    };
    time.filter(|time| core.future_rejection(*time).is_none())
}
