//! Chooses the order in which the rows of two inputs are processed.
//!
//! The next row is the one with the lower event time. The right side goes first in a tie, so that a stream sees a table
//! update with its own timestamp. Each input keeps its order.

use model::{Offset, Timestamp};
use plugin::Batch;

use super::operator::{Core, Operator};
use super::step::Step;
use super::work::{self, Halt};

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
    while inputs.iter().zip(&heads).all(|((batch, _), head)| *head < batch.len()) {
        let core = operator.core();
        let (side, end) = match inputs {
            [] => break,
            [(only, _)] => (0, only.len()),
            [(one, _), (other, _), ..] => {
                let ranks = [rank(core, one, heads[0]), rank(core, other, heads[1])];
                let side = usize::from(ranks[1] < ranks[0]);
                let batch = inputs[side].0;
                let is_later = |row: &usize| rank(core, batch, *row) > ranks[1 - side];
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

/// A row that will be rejected for its time comes first, so that it cannot hold its input back.
fn rank(core: &Core, batch: &Batch, index: usize) -> (Option<Timestamp>, bool) {
    let row = batch.row(index);
    let time = match core.options.time {
        // All rows have the same processing time.
        plugin::operation::TimeSource::Processing => Some(row.timestamp()),
        _ => core.event_time(&row, row.timestamp()).ok(),
    };
    (
        time.filter(|time| core.future_rejection(*time).is_none()),
        batch.input() == 0,
    )
}
