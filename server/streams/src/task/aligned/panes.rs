//! Groups one call's rows into panes and interprets the plugin's reply. Nothing is allocated for a single row or pane.

use bytes::Bytes;
use model::{Offset, Timestamp};
use plugin::{Batch, Firing, Pane};

use crate::changelog::PaneState;
use crate::emit::{Emit, update_reason};
use crate::store::{Store, StoreError};
use crate::task::cache::{Cache, PaneId, Touched};
use crate::window::Windows;

/// One row in one pane.
struct Fold {
    row: u32,
    /// The pane's index in the call.
    index: u32,
    event_time: Timestamp,
    /// Stream time after the row.
    stream_time: Timestamp,
}

/// A row that has been admitted to at least one window.
pub(super) struct KeyedRow<'a> {
    pub index: u32,
    pub key: &'a [u8],
    pub hash: u64,
    pub event_time: Timestamp,
    /// Stream time after the row.
    pub stream_time: Timestamp,
}

/// The new state of a pane.
#[derive(Clone)]
pub(super) struct Change {
    pub id: PaneId,
    timestamp: Timestamp,
    updated_by: Option<Offset>,
    /// An index into the plugin's reply.
    accumulator: usize,
}

impl Change {
    pub(super) fn state<'a>(&self, accumulators: &'a [Bytes]) -> PaneState<'a> {
        PaneState {
            timestamp: self.timestamp,
            updated_by: self.updated_by,
            accumulator: &accumulators[self.accumulator],
        }
    }
}

pub(super) struct Panes {
    windows: Windows,
    emit: Emit,
    /// Each pane and its number of rows.
    panes: Vec<(PaneId, u32)>,
    /// Row by row, and within a row by window start.
    folds: Vec<Fold>,
    size_bytes: usize,
}

impl Panes {
    pub(super) fn new(windows: Windows, emit: Emit, rows: usize) -> Self {
        Panes {
            windows,
            emit,
            panes: Vec::new(),
            folds: Vec::with_capacity(rows),
            size_bytes: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.panes.is_empty()
    }

    /// Bytes of the accumulators before these rows.
    pub(super) fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// Puts the next row into the window that begins at `start`.
    pub(super) fn put(
        &mut self,
        start: Timestamp,
        row: &KeyedRow<'_>,
        cache: &mut Cache,
        store: &dyn Store,
    ) -> Result<(), StoreError> {
        let index = match cache.touch(start, (row.key, row.hash), store)? {
            Touched::Again(index) => index,
            Touched::First(id) => {
                self.size_bytes += cache.get(id).state().map_or(0, |state| state.accumulator.len());
                self.panes.push((id, 0));
                u32::try_from(self.panes.len() - 1).expect("the folds of a call are bounded")
            }
        };
        self.panes[index as usize].1 += 1;
        self.folds.push(Fold {
            row: row.index,
            index,
            event_time: row.event_time,
            stream_time: row.stream_time,
        });
        Ok(())
    }

    pub(super) fn has_row(&self, row: usize) -> bool {
        let found = self.folds.binary_search_by_key(&row, |fold| fold.row as usize);
        found.is_ok()
    }

    /// The rows of the first pane, then those of the second, and so on.
    pub(super) fn rows_by_pane(&self) -> Vec<u32> {
        let mut next = self.first_indexes(|rows| rows);
        let mut rows = vec![0; self.folds.len()];
        for fold in &self.folds {
            rows[next[fold.index as usize]] = fold.row;
            next[fold.index as usize] += 1;
        }
        rows
    }

    /// The panes as the plugin takes them. `rows` is [`Panes::rows_by_pane`].
    pub(super) fn arguments<'a>(&self, mut rows: &'a [u32], cache: &'a Cache) -> Vec<Pane<'a>> {
        let argument = |&(id, count): &(PaneId, u32)| {
            let pane = cache.get(id);
            Pane {
                window: self.windows.starting_at(id.start),
                key: pane.key(),
                accumulator: pane.state().map(|state| state.accumulator),
                rows: rows.split_off(..count as usize).expect("each fold has a row"),
                each: self.emit == Emit::Update,
            }
        };
        self.panes.iter().map(argument).collect()
    }

    /// Interprets accumulators whose count is already validated. Returns the changed panes and, with [`Emit::Update`],
    /// the firings with their rows in row order.
    pub(super) fn settle<'a>(
        &self,
        batch: &Batch,
        accumulators: &'a [Bytes],
        cache: &'a Cache,
        is_rejected: impl Fn(usize) -> bool,
    ) -> (Vec<Change>, Vec<Firing<'a>>, Vec<Offset>) {
        let each = self.emit == Emit::Update;
        let mut next = self.first_indexes(|rows| if each { rows } else { 1 });
        let mut changes: Vec<Option<Change>> = vec![None; self.panes.len()];
        let (mut firings, mut causes) = (Vec::new(), Vec::new());
        for fold in &self.folds {
            let index = fold.index as usize;
            let (id, accumulator) = (self.panes[index].0, next[index]);
            next[index] += usize::from(each);
            if is_rejected(fold.row as usize) {
                continue;
            }
            let before = changes[index].as_ref().map(|change| change.timestamp);
            let before = before.or_else(|| Some(cache.get(id).state()?.timestamp));
            let timestamp = before.map_or(fold.event_time, |before| before.max(fold.event_time));
            let offset = || batch.row(fold.row as usize).offset();
            changes[index] = Some(Change {
                id,
                timestamp,
                updated_by: (self.emit == Emit::Interval).then(offset),
                accumulator,
            });
            if each {
                let window = self.windows.starting_at(id.start);
                firings.push(Firing {
                    window,
                    key: cache.get(id).key(),
                    accumulator: &accumulators[accumulator],
                    timestamp,
                    reason: update_reason(window, fold.stream_time),
                });
                causes.push(offset());
            }
        }
        (changes.into_iter().flatten().collect(), firings, causes)
    }

    /// Where each pane begins in a list that has `length(rows)` entries for it.
    fn first_indexes(&self, length: impl Fn(usize) -> usize) -> Vec<usize> {
        let mut end = 0;
        let first = |(_, rows): &(PaneId, u32)| {
            let next = end + length(*rows as usize);
            std::mem::replace(&mut end, next)
        };
        self.panes.iter().map(first).collect()
    }
}
