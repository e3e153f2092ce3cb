//! Closes windows. Each pane emits the result that it still owes, and is deleted.
//!
//! Windows close in the order of the store's keys. A jump in stream time can close many
//! panes, so they are closed in slices. A step or a commit can end between slices, because the remaining panes stay.

use std::cmp::Ordering;

use model::{Offset, Timestamp};
use plugin::Window;

use super::Aggregation;
use super::firing::{DuePane, DuePanes};
use crate::changelog::{PaneEncoder, pane_after, pane_bound, pane_record_bytes};
use crate::store::StoreError;
use crate::task::setback::Halt;
use crate::task::step::Step;

/// The memory of a tombstone in the store's buffer, apart from its record.
const BUFFERED_TOMBSTONE_BYTES: usize = 96;

/// A row that advanced stream time, and the new stream time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Advance {
    pub offset: Offset,
    pub stream_time: Timestamp,
}

impl Aggregation {
    /// Closes all expired panes.
    pub(super) fn close_due(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        let Some(bound) = self.watermark().closed_below(&self.rules.windows) else {
            return Ok(());
        };
        let to = pane_bound(bound);
        if to <= self.closed_below {
            return Ok(());
        }
        loop {
            let due = self.next_closed(bound, &to)?;
            if due.panes.is_empty() {
                break;
            }
            self.fire_due(&due, Aggregation::delete, step)?;
            // A full cache is no reason to yield: it shrinks when the window has closed.
            if step.is_full(&self.core.options.limits) || self.core.has_many_tombstones() {
                return Err(Halt::Yield);
            }
        }
        self.core.cache.forget_below(bound);
        self.closed_below = to;
        self.sweeper.queue_below(bound);
        Ok(())
    }

    /// The first row after which the window was closed, unless the task has been restored since.
    pub(super) fn closing_row(&self, window: Window) -> Option<Offset> {
        let closes_at = window.end.millis() + self.rules.grace_ms;
        let advances = &self.advances;
        let at = advances.partition_point(|advance| advance.stream_time.millis() < closes_at);
        advances.get(at).map(|advance| advance.offset)
    }

    /// Merges the next expired panes of the store and the cache. The cache has the newer version.
    fn next_closed(&mut self, bound: Timestamp, to: &[u8]) -> Result<DuePanes, StoreError> {
        let page = self.stored_page(&self.closed_below, to)?;
        let (mut stored, mut cached) = (page.iter().peekable(), self.core.cache.closed(bound).peekable());
        let mut due = DuePanes::default();
        loop {
            let order = match (stored.peek(), cached.peek()) {
                (Some(stored), Some((start, cached))) => {
                    (stored.window.start, &stored.key[..]).cmp(&(*start, cached.key()))
                }
                (Some(_), None) => Ordering::Less,
                // After a page, the store may have more panes that come before the next cached one.
                (None, Some(_)) if page.is_empty() => Ordering::Greater,
                (None, _) => return Ok(due),
            };
            let fits = match (stored.next_if(|_| order.is_le()), cached.next_if(|_| order.is_ge())) {
                (stored, Some(cached)) => due.push_cached(cached, stored.is_some(), &self.core.options),
                (stored, None) => {
                    stored.is_some_and(|pane| due.push_stored(pane, self.core.emitted_below, &self.core.options))
                }
            };
            if !fits {
                return Ok(due);
            }
        }
    }

    /// Deletes the next closed panes wherever they are.
    fn delete(&mut self, due: &DuePanes, panes: &[DuePane], step: &mut Step<'_>) -> Result<(), Halt> {
        let tombstone_bytes = panes.iter().map(|pane| pane_record_bytes(due.key(pane), None));
        self.core.make_room(tombstone_bytes.sum(), step);
        self.core.uncommitted.is_changed = true;
        let mut encoder = PaneEncoder::default();
        for pane in panes {
            // Making room may just have committed the pane, so only the cache knows.
            let is_in_changelog = !pane.is_cached || self.core.cache.remove_closed(pane.start);
            if !is_in_changelog {
                continue;
            }
            if pane.is_stored {
                let tombstone = encoder.record(pane.start, due.key(pane), None);
                self.core.entries.store.apply(std::slice::from_ref(&tombstone))?;
                self.core.buffered_tombstone_bytes += tombstone.size_bytes() + BUFFERED_TOMBSTONE_BYTES;
            }
            self.core.uncommitted.tombstones.push(pane.start, due.key(pane), None);
        }
        if let Some(last) = panes.last() {
            self.closed_below = pane_after(last.start, due.key(last));
        }
        Ok(())
    }
}
