//! What the plugin has said about the rows of a call: their keys, times and accumulators.
//!
//! A call can be full before its last row. The next call then uses the rest, so that the plugin gets no row twice.

use std::borrow::Cow;

use bytes::Bytes;
use plugin::Batch;

use super::call::Call;
use crate::task::operator::Plugin;
use crate::task::outcome::Assigned;
use crate::task::setback::Setback;

pub(super) struct Prepared<'a> {
    pub rows: Cow<'a, Batch>,
    /// How many of the rows earlier calls have processed.
    pub done: usize,
    pub assigned: Assigned,
    /// By row. Empty unless the operator aggregates.
    pub accumulators: Vec<Bytes>,
}

impl<'a> Prepared<'a> {
    pub(super) fn new(rows: &'a Batch, call: &mut Call<'_>) -> Result<Self, Setback> {
        let (assigned, accumulators) = call.prepare(rows)?;
        Ok(Prepared {
            rows: Cow::Borrowed(rows),
            done: 0,
            assigned,
            accumulators,
        })
    }

    /// Whether `rows` begin where the last call has ended.
    pub(super) fn continues_with(&self, rows: &Batch) -> bool {
        let mut pairs = (self.done..self.rows.len()).zip(rows.rows());
        self.rows.input() == rows.input() && pairs.all(|(index, row)| self.rows.row(index).offset() == row.offset())
    }

    /// What remains after `count` more rows. `None` if the plugin has seen no further row.
    pub(super) fn rest(self, count: usize, plugin: &mut Plugin) -> Option<Prepared<'static>> {
        let has_seen_rows = match plugin {
            Plugin::Aggregator(_) => true,
            Plugin::Joiner(joiner) => joiner.keying().is_some(),
            Plugin::None | Plugin::Transform(_) => false,
        };
        let done = self.done + count;
        if !has_seen_rows || done == self.rows.len() {
            return None;
        }

        Some(Prepared {
            rows: Cow::Owned(self.rows.into_owned()),
            done,
            assigned: self.assigned,
            accumulators: self.accumulators,
        })
    }
}
