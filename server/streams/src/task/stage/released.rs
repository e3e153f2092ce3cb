//! The rows that a front has handed to the operator. Their offsets are sequence numbers, which rise across both sides of a join.

use std::ops::Range;
use std::sync::Arc;

use model::{Offset, Timestamp};
use plugin::{Batch, BatchBuilder};

use super::envelope::Partial;
use crate::task::operator::Core;

#[derive(Default)]
pub(super) struct Released {
    /// By input. They are shared because the operator borrows them while it changes the task.
    batches: Option<Arc<[Batch; 2]>>,
    first: Offset,
    /// In the order of their sequence numbers, each with its input and its index in that batch.
    rows: Vec<(ReleasedRow, usize, usize)>,
    /// How many of them the operator has processed.
    pub done: usize,
}

#[derive(Clone, Copy)]
pub(super) struct ReleasedRow {
    /// The stream time at which the operator handles the row.
    pub time: Option<Timestamp>,
    /// The offset of the record that it comes from.
    pub offset: Offset,
    /// False for a tombstone under a time expression.
    pub has_time: bool,
    /// Set if its value is a partial result.
    pub partial: Option<Partial>,
}

/// Consecutive rows of one input.
pub(super) struct Run {
    pub batches: Arc<[Batch; 2]>,
    pub input: usize,
    pub indexes: Range<usize>,
}

impl Released {
    /// `None` for a row that was released earlier.
    #[inline]
    pub(super) fn row(&self, sequence: Offset) -> Option<&ReleasedRow> {
        let (row, ..) = self.rows.get(usize::try_from(sequence.since(self.first)).ok()?)?;
        Some(row)
    }

    /// The place of a row among the released ones.
    pub(super) fn index(&self, sequence: Offset) -> Option<usize> {
        let index = usize::try_from(sequence.since(self.first)).ok()?;
        (index < self.rows.len()).then_some(index)
    }

    pub(super) fn next_run(&self) -> Option<Run> {
        let &(_, input, start) = self.rows.get(self.done)?;
        let rest = self.rows[self.done..].iter();
        let length = rest.take_while(|(_, other, _)| *other == input).count();
        Some(Run {
            batches: self.batches.clone()?,
            input,
            indexes: start..start + length,
        })
    }
}

/// Builds a [`Released`] once the operator has processed the last one.
pub(super) struct Releasing {
    builders: [BatchBuilder; 2],
    released: Released,
    next: Offset,
    time: Option<Timestamp>,
    time_max: Timestamp,
}

/// The key, the value and the timestamp of a row.
pub(super) type Parts<'a> = (Option<&'a [u8]>, Option<&'a [u8]>, Timestamp);

impl Releasing {
    pub(super) fn new(core: &Core) -> Self {
        let first = core.positions[0];
        Releasing {
            builders: [0, 1].map(|input| BatchBuilder::new(input, core.options.partition, first)),
            released: Released {
                first,
                ..Released::default()
            },
            next: first,
            time: core.stream_time,
            time_max: Timestamp::from_millis(core.time_ms_max()),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.released.rows.len()
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.builders.iter().map(BatchBuilder::arena_bytes).sum()
    }

    /// A row whose time is behind stream time is handled at stream time.
    pub(super) fn push<'h>(
        &mut self,
        input: usize,
        row: ReleasedRow,
        (key, value, timestamp): Parts<'_>,
        headers: impl Iterator<Item = (&'h [u8], Option<&'h [u8]>)> + Clone,
    ) {
        self.time = self.time.max(row.time.min(Some(self.time_max)));
        let (builder, time) = (&mut self.builders[input], self.time);
        self.released
            .rows
            .push((ReleasedRow { time, ..row }, input, builder.len()));
        builder
            .push(self.next, timestamp, key, value, headers)
            .expect("a front releases less than a batch can hold");
        self.next = self.next.plus(1);
    }

    pub(super) fn finish(self) -> Released {
        Released {
            batches: Some(Arc::new(self.builders.map(BatchBuilder::finish))),
            ..self.released
        }
    }
}
