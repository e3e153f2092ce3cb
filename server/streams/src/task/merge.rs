//! Chooses the order in which the rows of two inputs are processed.
//!
//! The next row is the one with the lower event time. The right side goes first in a tie, so that a stream sees a table
//! update with its own timestamp. Each input keeps its order.
//!
//! A tombstone without an event time goes by its timestamp, and a row from a fast clock by its arrival. Neither goes after
//! the next row of its input that has a proper time.
//!
//! A table with history is read ahead of the stream, so that its rows count even if they are out of order. The table gets half of
//! the history that the grace period leaves. The other half is for stream rows that are out of order.

use deployment::operation::TimeSource;
use model::{Offset, Timestamp};
use plugin::Batch;

use super::operator::{Core, Operator};
use super::setback::Halt;
use super::step::Step;
use super::work;
use crate::definition::Definition;

/// A batch should not end with a tombstone that lacks an event time while its input has more rows, unless it ends with this
/// many. Those do not wait for the other input.
pub const TOMBSTONE_RUN_MAX: usize = 16_384;

/// The index of the row that ends the latest run of rows without a proper time, and the time that they do not exceed.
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

/// The indexes of successive calls must not decrease. The row's own time orders the rows of fast clocks within a second.
fn rank(core: &Core, batch: &Batch, index: usize, run_end: &mut RunEnd) -> (Option<(Timestamp, Timestamp)>, bool) {
    let times = match Place::of(core, batch, index) {
        Place::Rejected => None,
        Place::At(time) => Some((time, time)),
        Place::NotAfter { bound, own } => {
            if run_end.0 <= index {
                *run_end = end_of_run(core, batch, index);
            }
            Some(bound)
                .min(run_end.1)
                .map(|time| (time, if own > bound { own } else { time }))
        }
    };
    let lead_ms = match core.options.definition {
        Definition::StreamTable(join) if batch.input() == 1 => join.history_ms.map_or(0, |it| (it - join.grace_ms) / 2),
        _ => 0,
    };
    let earlier = |time: Timestamp| Timestamp::from_millis(time.millis().saturating_sub(lead_ms));
    (times.map(|(time, own)| (earlier(time), own)), batch.input() == 0)
}

fn end_of_run(core: &Core, batch: &Batch, index: usize) -> RunEnd {
    let timed = |index: usize| match Place::of(core, batch, index) {
        Place::At(time) => Some((index, time)),
        _ => None,
    };
    if let Some((next, time)) = (index..batch.len()).find_map(timed) {
        return (next, Some(time));
    }
    let tombstones = (0..batch.len())
        .rev()
        .take_while(|it| !core.has_event_time(&batch.row(*it)));
    let arrival_ms = |index: usize| Some(core.arrival(&batch.row(index))?.millis());
    // In a load of old events, a row from a fast clock must not wait for all rows of the other input.
    let by_previous_row = || {
        let (previous, time) = (0..index).rev().find_map(timed)?;
        Some(
            time.millis()
                .saturating_add(arrival_ms(batch.len() - 1)? - arrival_ms(previous)?),
        )
    };
    let end_ms = match tombstones.count() {
        0 if core.has_event_time(&batch.row(index)) => by_previous_row().or(Some(i64::MAX)),
        0..TOMBSTONE_RUN_MAX => Some(i64::MAX),
        _ => None,
    };
    (batch.len(), end_ms.map(Timestamp::from_millis))
}

/// What a row says about its place in the order.
enum Place {
    /// It comes first, so that it cannot hold its input back.
    Rejected,
    At(Timestamp),
    /// A tombstone without an event time, or a row from a fast clock.
    NotAfter {
        bound: Timestamp,
        own: Timestamp,
    },
}

impl Place {
    fn of(core: &Core, batch: &Batch, index: usize) -> Place {
        let row = batch.row(index);
        let own = match core.options.time {
            // All rows have the same processing time.
            TimeSource::Processing => return Place::At(row.timestamp()),
            _ => core.event_time(&row, row.timestamp()),
        };
        let Ok(own) = own else { return Place::Rejected };
        let is_ahead = |arrival: &Timestamp| own > *arrival && core.options.max_future_ms.is_some();
        match core.arrival(&row).filter(is_ahead) {
            Some(_) if core.options.definition.closes_by_time() && core.future_rejection(&row, own).is_some() => {
                Place::Rejected
            }
            Some(bound) => Place::NotAfter { bound, own },
            None if core.has_event_time(&row) => Place::At(own),
            None => Place::NotAfter { bound: own, own },
        }
    }
}
