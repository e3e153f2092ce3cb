//! The results of a key with many rows per window (docs/decisions/0028).
//!
//! A row of a busy key only creates its own windows, without an accumulator. Each window is merged from the stored rows
//! when its result is due or it is queried. It shares most rows with the one before, so a [tree](crate::task::merge_tree) repeats few merges.
//!
//! ```text
//! Busy | key   ──►   time: the greatest event time since the key became busy
//! ```
//!
//! While a key has this entry, the values of its windows are ignored. The entry outlives every window that lacks a row.

use std::collections::btree_map::Entry;

use bytes::Bytes;
use model::Timestamp;
use plugin::state::StatePage;

use super::{Event, Kept, changed, layers_from};
use crate::definition::Sliding;
use crate::emit::Emit;
use crate::store::ScanLimit;
use crate::task::busy_keys::BusyKey;
use crate::task::entries::{Layers, PAGE_BYTES_MAX};
use crate::task::entry_format::{Key, Parts, Stored, Table};
use crate::task::merge_tree::NODE_BYTES;
use crate::task::setback::Setback;
use crate::task::stepwise::call::{Call, entry_bytes};

/// The slices of time per window size in which rows are counted.
const SLICES: i64 = 8;

/// The time in the key's entry, if the key is busy.
pub(super) fn busy_until(key: &[u8], call: &mut Call<'_>) -> Result<Option<i64>, Setback> {
    Ok(call.entries().get(&Key::new(Table::Busy).bytes(key))?.map(|it| it.time))
}

impl Sliding {
    /// Handles a row that has just been stored as `row`. Without `until`, the key becomes busy.
    pub(super) fn on_busy_row(
        &self,
        (key, until): (&[u8], Option<i64>),
        (event, row): (&Event<'_>, &[u8]),
        call: &mut Call<'_>,
    ) -> Result<(), Setback> {
        let (entry, stored) = (Key::new(Table::Busy).bytes(key), Stored::new(event.time, None));
        match until {
            None => {
                call.entries().insert(&entry, &stored);
                call.set_timer(self.closes_at(event.time + 1), &entry);
            }
            Some(until) if until < event.time => call.entries().put(&entry, &stored),
            Some(_) => {}
        }
        let mut busy = call.take_busy(key);
        if let Some((rows, bytes)) = busy.slices.get_mut(&self.slice_of(event.time)) {
            *rows += 1;
            *bytes += entry_bytes(row, &Stored::new(event.time, Some(event.accumulator.clone())));
        }
        self.check_reach(key, event.time, &mut busy, call)?;
        if event.time < busy.merged_below {
            busy.insert(event.time, event.row.offset().get(), &event.accumulator);
        }
        call.keep_busy(key, busy);
        self.create_windows(key, event, row, call)
    }

    /// Ends the key's busy time, unless it has had later rows.
    pub(super) fn on_busy_timer(&self, entry: &[u8], call: &mut Call<'_>) -> Result<(), Setback> {
        let key = Parts::of(entry)?.bytes()?;
        match busy_until(&key, call)?.map(|until| self.closes_at(until + 1)) {
            Some(due) if due > call.due => call.set_timer(due, entry),
            _ => {
                call.entries().remove(entry);
                drop(call.take_busy(&key));
                changed::forget_all(&key, call)?;
            }
        }
        Ok(())
    }

    /// The greatest event time and the accumulator of a window. `None` if it is given up without them.
    pub(super) fn merge_window(&self, key: &[u8], start: i64, call: &mut Call<'_>) -> Result<Option<Stored>, Setback> {
        let mut busy = call.take_busy(key);
        let merged = match self.slide(key, start, &mut busy, call) {
            Err(Setback::Trap(_) | Setback::TooLarge(_)) if call.is_giving_up => return Ok(None),
            merged => merged?,
        };
        call.keep_busy(key, busy);
        Ok(Some(merged))
    }

    /// Gives the windows of busy keys their accumulators. The page ends early if that takes too many bytes.
    pub(super) fn merge_page(&self, page: &mut StatePage, call: &mut Call<'_>) -> Result<(), Setback> {
        let (mut key, mut busy, mut page_bytes) = (None, None, 0);
        for (index, entry) in page.entries.iter_mut().enumerate() {
            let start = entry.window.expect("a sliding window has bounds").start.millis();
            let is_new_key = key.as_ref() != Some(&entry.key);
            if page_bytes > PAGE_BYTES_MAX || (is_new_key && call.has_loaded_enough()) {
                let next = Key::new(Table::Windows).bytes(&entry.key).number(start);
                page.next = Some(Bytes::copy_from_slice(&next));
                page.entries.truncate(index);
                break;
            }
            if is_new_key {
                // The key's own tree is at the window that closed last, and would have to be built again.
                busy = busy_until(&entry.key, call)?.map(|_| BusyKey::default());
                key = Some(entry.key.clone());
            }
            if let Some(busy) = &mut busy {
                let Stored { time, value, .. } = self.slide(&entry.key, start, busy, call)?;
                page_bytes += value.as_ref().map_or(0, Bytes::len);
                (entry.timestamp, entry.value) = (Some(Timestamp::from_millis(time)), value);
            }
        }
        Ok(())
    }

    fn create_windows(&self, key: &[u8], event: &Event<'_>, row: &[u8], call: &mut Call<'_>) -> Result<(), Setback> {
        let (time, first_open) = (event.time, self.first_open(call));
        let at = |time| Key::new(Table::Rows).bytes(key).number(time);
        let earliest = at((time - self.size_ms).max(first_open) - 1);
        let before = match call.entries().last_in(Layers::InMemory, &earliest, row)? {
            Some(found) if layers_from(found.1.time, call) == Layers::InMemory => Some(found),
            _ => call.entries().last(&earliest, row)?,
        };
        let (layers, one) = (layers_from(time + 1, call), ScanLimit { entries: 1, bytes: 0 });
        let mut after = call
            .entries()
            .scan_in(layers, &at(time + 1), &at(time + self.size_ms + 2), one)?;
        let starts = [
            Some(self.left_start(time)),
            before
                .as_ref()
                .map(|(_, it)| it.time + 1)
                .filter(|start| *start <= time),
            after.first().map(|_| time + 1),
        ];
        let mut last_changed = time;
        for start in starts.into_iter().flatten().filter(|start| *start >= first_open) {
            let entry = Key::new(Table::Windows).bytes(key).number(start);
            if call.entries().get(&entry)?.is_none() {
                call.entries().insert(&entry, &Stored::new(time.max(start), None));
                call.set_timer(self.closes_at(start), &entry);
                last_changed = last_changed.max(start);
            }
        }
        if self.emit == Emit::Interval {
            changed::note(key, self.left_start(time)..=last_changed, call)?;
        }
        // A row that `merge` cannot handle must fail now. Later, it would fail each of its windows.
        if let Some((_, neighbour)) = before.or(after.pop()) {
            call.merge(vec![vec![
                neighbour.value.unwrap_or_default(),
                event.accumulator.clone(),
            ]])?;
        }
        Ok(())
    }

    /// Rejects a row with too many rows in reach. They are read only if the counts of their slices are too high.
    fn check_reach(&self, key: &[u8], time: i64, busy: &mut BusyKey, call: &mut Call<'_>) -> Result<(), Setback> {
        let first_kept = self.slice_of(self.first_open(call) - 1);
        while let Some(closed) = busy.slices.first_entry().filter(|slice| *slice.key() < first_kept) {
            closed.remove();
        }
        let at = |slice: i64| Key::new(Table::Rows).bytes(key).number(slice * self.slice_ms());
        let (mut rows, mut bytes) = (0, 0);
        for slice in self.slice_of(time - self.size_ms - 1).max(first_kept)..=self.slice_of(time + self.size_ms + 1) {
            let counts = match busy.slices.entry(slice) {
                Entry::Occupied(counts) => *counts.get(),
                Entry::Vacant(counts) => {
                    let (found, found_bytes) = call.up_to_limits(Layers::All, &at(slice), &at(slice + 1))?;
                    call.loaded_bytes += found_bytes;
                    *counts.insert((found.len(), found_bytes))
                }
            };
            (rows, bytes) = (rows + counts.0, bytes + counts.1);
        }
        if call.check_limits(rows, bytes).is_err() {
            self.rows_in_reach(key, time, call)?;
            call.loaded_bytes += bytes;
        }
        Ok(())
    }

    /// Moves the tree to the window that begins at `start`, and returns what that window would store.
    fn slide(&self, key: &[u8], start: i64, busy: &mut BusyKey, call: &mut Call<'_>) -> Result<Stored, Setback> {
        let end = start + self.size_ms + 1;
        if end < busy.merged_below {
            *busy = BusyKey {
                slices: std::mem::take(&mut busy.slices),
                ..BusyKey::default()
            };
        }
        while let Some(&(_, offset)) = busy.times.first().filter(|(time, _)| *time < start) {
            busy.times.pop_first();
            busy.tree.remove(offset);
        }
        for Kept {
            offset,
            time,
            accumulator,
        } in super::rows(key, start.max(busy.merged_below)..end, call)?
        {
            call.loaded_bytes += accumulator.len() + 2 * NODE_BYTES;
            busy.insert(time, offset, &accumulator);
        }
        busy.merged_below = end;
        // This holds all nodes of the largest window, unless accumulators grow with their rows.
        let tree_bytes_max = call.core.options.limits.call_bytes.saturating_mul(4);
        let accumulator = busy.tree.merged(tree_bytes_max, |pairs| call.merge(pairs))?;
        let time = busy.times.last().map_or(start, |(time, _)| *time);
        Ok(Stored::new(time, Some(accumulator)))
    }

    fn slice_of(&self, time: i64) -> i64 {
        time.max(0) / self.slice_ms()
    }

    fn slice_ms(&self) -> i64 {
        self.size_ms / SLICES + 1
    }
}
