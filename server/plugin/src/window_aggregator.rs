//! Aggregates rows in windows (`aggregation`, optionally with `keying`).
//!
//! The plugin is stateless. The caller manages windows, accumulators and time, and passes each pane (one window of one
//! key) to [`WindowAggregator::accumulate`] with its rows and current accumulator. Accumulators are opaque bytes.
//! [`WindowAggregator::fire`] converts them to output rows.

use bytes::Bytes;
use model::Timestamp;

use crate::batch::Batch;
use crate::columns::{self, ColumnsError};
use crate::error::{CallError, Rejection, Trap};
use crate::keying::{Keying, check_rejections};
use crate::output::Output;

/// A span of event time: start inclusive, end exclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Window {
    pub start: Timestamp,
    pub end: Timestamp,
}

/// One window of one key, and the rows that fall into it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pane<'a> {
    pub window: Window,
    pub key: &'a [u8],
    /// `None`: the pane is new.
    pub accumulator: Option<&'a [u8]>,
    /// Ascending indexes into the batch.
    pub rows: &'a [u32],
    /// If true, return the accumulator after each row instead of only the final one.
    pub each: bool,
}

impl Pane<'_> {
    /// The number of accumulators expected for this pane.
    #[must_use]
    pub fn accumulators(&self) -> usize {
        if self.each { self.rows.len() } else { 1 }
    }
}

/// The result of [`WindowAggregator::accumulate`].
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Accumulated {
    /// The accumulators in pane order. In an `each` pane, a rejected row still has an entry, which is ignored.
    pub accumulators: Vec<Bytes>,
    /// Rows that are left out of every accumulator.
    pub rejections: Vec<Rejection>,
}

impl Accumulated {
    /// # Errors
    /// If the accumulator count is wrong or a rejection refers to a row outside the batch.
    pub fn check(&self, panes: &[Pane<'_>], rows: usize) -> Result<(), ColumnsError> {
        let expected = panes.iter().map(Pane::accumulators).sum();
        columns::check_length("accs", self.accumulators.len(), expected)?;
        check_rejections(&self.rejections, rows)
    }
}

/// The reason a window emits a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FiringReason {
    /// The window closed: this is its only and final result.
    OnTime,
    /// The window may still change, and stream time has not passed its end.
    Early,
    /// The window may still change, though stream time has passed its end.
    Late,
}

/// A request to emit one window's result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Firing<'a> {
    pub window: Window,
    pub key: &'a [u8],
    pub accumulator: &'a [u8],
    /// The greatest event time among the rows in the window: the result's timestamp unless the plugin gives another.
    pub timestamp: Timestamp,
    pub reason: FiringReason,
}

/// The hash of a value in a set.
pub type Member = [u8; 8];

/// The sets that a task keeps for the panes of one call, because they can outgrow an accumulator.
pub trait Sets {
    /// Returns whether the member is new. `pane` is an index into the call's panes, and `set` is one of
    /// [`WindowAggregator::sets`].
    ///
    /// # Errors
    /// If the call must end with this trap.
    fn insert(&mut self, pane: usize, set: u32, member: Member) -> Result<bool, Trap>;
}

/// A windowed processor. A failed call has no effect, so it can be retried with the same or fewer rows.
pub trait WindowAggregator: Send {
    /// The keying interface, if the plugin assigns keys or event times.
    fn keying(&mut self) -> Option<&mut dyn Keying> {
        None
    }

    /// # Errors
    /// If the plugin fails, traps or returns an invalid reply.
    fn accumulate(&mut self, rows: &Batch, panes: &[Pane<'_>]) -> Result<Accumulated, CallError>;

    /// The numbers of the sets that it uses. A task deletes the members of all others.
    fn sets(&self) -> Vec<u32> {
        Vec::new()
    }

    /// A task whose accumulators are never merged calls this in place of [`WindowAggregator::accumulate`].
    ///
    /// The value of each row in `partials` is an accumulator that `accumulate` has made of other rows. The indexes ascend. Only the
    /// aggregate of a pipeline gets such rows.
    ///
    /// # Errors
    /// As for that function, or if `sets` fails.
    fn accumulate_with_sets(
        &mut self,
        rows: &Batch,
        panes: &[Pane<'_>],
        _partials: &[u32],
        _sets: &mut dyn Sets,
    ) -> Result<Accumulated, CallError> {
        self.accumulate(rows, panes)
    }

    /// See [`Transform::forget`](crate::Transform::forget).
    fn forget(&mut self) {}

    /// Merges each pair of accumulators.
    ///
    /// # Errors
    /// If the plugin traps or returns an invalid reply.
    fn merge(&mut self, pairs: &[(Bytes, Bytes)]) -> Result<Vec<Bytes>, Trap>;

    /// Emits results. A row's `origin` is the index of its firing. A plugin that sets no origins must emit exactly one
    /// row per firing, in order.
    ///
    /// # Errors
    /// If the plugin fails, traps or returns an invalid reply.
    fn fire(&mut self, firings: &[Firing<'_>], output: &mut Output) -> Result<(), CallError>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_each_pane_wants_an_accumulator_a_row() {
        let window = Window {
            start: Timestamp::from_millis(0),
            end: Timestamp::from_millis(5),
        };
        let pane = |each| Pane {
            window,
            key: b"",
            accumulator: None,
            rows: &[0, 1],
            each,
        };
        let panes = [pane(true), pane(false)];
        let answer = |count| Accumulated {
            accumulators: vec![Bytes::new(); count],
            rejections: vec![],
        };
        assert_eq!(answer(3).check(&panes, 2), Ok(()));
        assert!(answer(2).check(&panes, 2).is_err());
        let mut rejecting = answer(3);
        rejecting.rejections.push(Rejection {
            row: 2,
            reason: String::new(),
        });
        assert!(rejecting.check(&panes, 2).is_err());
    }
}
