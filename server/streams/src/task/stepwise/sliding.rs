//! Sliding windows: one window for each different set of rows that fits into the size (KIP-450).
//!
//! A window is `[start, start + size]` with both ends included. It closes when stream time exceeds its end plus the
//! grace period. A row at time `t` has up to two windows of its own:
//!
//! ```text
//!     [t - size ─────── t]                        always
//!                          [t + 1 ─────── t + 1 + size]    once another row lies in it
//!
//! Windows | key | start          ──►   time: the greatest event time, value: accumulator
//! Rows    | key | time | offset  ──►   value: the row's accumulator, kept while a new window could need it
//! ```
//!
//! A row is merged into all its windows when it arrives, unless its key is [busy].

mod busy;
mod changed;

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};

use bytes::Bytes;
use model::Timestamp;
use plugin::Window;
use plugin::state::StatePage;

use super::call::Call;
use super::updates::Update;
use super::{Event, Pattern};
use crate::changelog::ChangelogError;
use crate::definition::Sliding;
use crate::emit::Emit;
use crate::task::Refused;
use crate::task::entries::Layers;
use crate::task::entry_format::{Key, Parts, Stored, Table, time_of};
use crate::task::setback::Setback;
use busy::busy_until;

/// A window that a row changes or creates.
struct Changed {
    start: i64,
    time: i64,
    is_new: bool,
}

/// A stored row.
struct Kept {
    offset: i64,
    time: i64,
    accumulator: Bytes,
}

impl Sliding {
    fn closes_at(&self, start: i64) -> i64 {
        start + self.size_ms + self.grace_ms + 1
    }

    fn window(&self, start: i64) -> Window {
        Window {
            start: Timestamp::from_millis(start),
            end: Timestamp::from_millis(start + self.size_ms),
        }
    }

    /// The start of the earliest window that has not closed. It may be negative.
    fn first_open(&self, call: &Call<'_>) -> i64 {
        call.stream_time() - self.size_ms - self.grace_ms
    }

    fn left_start(&self, time: i64) -> i64 {
        (time - self.size_ms).max(0)
    }

    /// The rows that can share a window with a row at `time`, or begin one for it.
    fn rows_in_reach(&self, key: &[u8], time: i64, call: &Call<'_>) -> Result<Vec<Kept>, Setback> {
        rows(key, time - self.size_ms - 1..time + self.size_ms + 2, call)
    }

    /// Merges a row into the open windows that cover it, and creates its own from the `rows` in reach.
    fn update_windows(&self, key: &[u8], event: &Event<'_>, rows: &[Kept], call: &mut Call<'_>) -> Result<(), Setback> {
        let (time, left, first_open) = (event.time, self.left_start(event.time), self.first_open(call));
        let windows = Key::new(Table::Windows).bytes(key);
        let previous = rows.iter().map(|row| row.time).filter(|other| *other < time).max();
        let own = [left, time + 1]
            .into_iter()
            .chain(previous.map(|previous| previous + 1));
        let mut missing: BTreeSet<i64> = own.filter(|start| *start >= first_open).collect();
        let (mut changed, mut lists) = (Vec::new(), Vec::new());
        let (from, to) = (
            windows.clone().number(left.max(first_open)),
            windows.clone().number(time + 2),
        );
        for (entry, window) in call.all(&from, &to)? {
            let start = time_of(&entry)?;
            missing.remove(&start);
            if start <= time {
                changed.push(Changed {
                    start,
                    time: window.time.max(time),
                    is_new: false,
                });
                lists.push(vec![window.value.unwrap_or_default(), event.accumulator.clone()]);
            }
        }
        for start in missing {
            let inside = rows
                .iter()
                .filter(|row| (start..=start + self.size_ms).contains(&row.time));
            if let Some(time) = inside.clone().map(|row| row.time).max() {
                changed.push(Changed {
                    start,
                    time,
                    is_new: true,
                });
                lists.push(inside.map(|row| row.accumulator.clone()).collect());
            }
        }
        for (Changed { start, time, is_new }, accumulator) in changed.into_iter().zip(call.merge(lists)?) {
            let (entry, stored) = (
                windows.clone().number(start),
                Stored::new(time, Some(accumulator.clone())),
            );
            if is_new {
                call.entries().insert(&entry, &stored);
                call.set_timer(self.closes_at(start), &entry);
            } else {
                call.entries().put(&entry, &stored);
            }
            let update = Update {
                window: self.window(start),
                accumulator,
                time,
                is_new,
            };
            call.update(self.emit, key, update)?;
        }
        Ok(())
    }

    /// Gives the final result of a window, or the update that it still owes.
    fn close_window(&self, entry: &[u8], (key, start): (&[u8], i64), call: &mut Call<'_>) -> Result<(), Setback> {
        if self.emit == Emit::Interval {
            if changed::contains(key, start, call)? {
                let time = call.entries().get(entry)?.map_or(start, |window| window.time);
                self.merge_update(key, start, time, call)?;
            }
            return Ok(());
        }
        let window = match busy_until(key, call)? {
            None => call.entries().get(entry)?,
            Some(_) => match self.merge_window(key, start, call)? {
                None => call
                    .entries()
                    .get(entry)?
                    .map(|given_up| Stored::new(given_up.time, None)),
                merged => merged,
            },
        };
        if let Some(Stored { time, value, .. }) = window {
            call.fire(key, self.window(start), value.unwrap_or_default(), time, true);
        }
        Ok(())
    }
}

impl Pattern for Sliding {
    fn on_row(&self, event: &Event<'_>, call: &mut Call<'_>) -> Result<(), Setback> {
        let Some(key) = call.key(event) else { return Ok(()) };
        if call.value(event).is_none() {
            return Ok(());
        }
        let (time, now) = (event.time, call.observe(event));
        if now >= self.closes_at(time) {
            call.late(event, now);
            return Ok(());
        }
        let row = Key::new(Table::Rows)
            .bytes(key)
            .number(time)
            .number(event.row.offset().get());
        call.entries()
            .insert(&row, &Stored::new(time, Some(event.accumulator.clone())));
        call.set_timer(self.closes_at(time + 1), &row);
        if self.left_start(time) < self.first_open(call) {
            call.outcome.refuse(&event.row, Refused::Late { windows: 1, of: 2 });
        }

        // With `emit=update`, a row has a result in each of its windows.
        let can_be_busy = self.emit != Emit::Update;
        if can_be_busy && let Some(until) = busy_until(key, call)? {
            return self.on_busy_row((key, Some(until)), (event, &row), call);
        }
        let rows = self.rows_in_reach(key, time, call)?;
        if can_be_busy && rows.len() > call.core.options.limits.quiet_key_rows {
            return self.on_busy_row((key, None), (event, &row), call);
        }
        self.update_windows(key, event, &rows, call)
    }

    fn on_timer(&self, entry: &[u8], call: &mut Call<'_>) -> Result<(), Setback> {
        let mut parts = Parts::of(entry)?;
        if parts.is_in(Table::Busy) {
            return self.on_busy_timer(entry, call);
        }
        if parts.is_in(Table::Windows) && self.emit != Emit::Update {
            self.close_window(entry, (&parts.bytes()?, parts.number()?), call)?;
        }
        call.entries().remove(entry);
        Ok(())
    }

    fn on_changed(
        &self,
        key: &[u8],
        starts: RangeInclusive<i64>,
        limit: usize,
        call: &mut Call<'_>,
    ) -> Result<(), Setback> {
        self.merge_changed(key, starts, limit, call)
    }

    fn due_at(&self, entry: &[u8]) -> Result<Option<i64>, ChangelogError> {
        let mut parts = Parts::of(entry)?;
        if parts.is_in(Table::Busy) {
            return Ok(None);
        }
        // A row is kept until the window that starts after it has closed.
        let after_ms = i64::from(parts.is_in(Table::Rows));
        parts.bytes()?;
        Ok(Some(self.closes_at(parts.number()? + after_ms)))
    }

    fn complete(&self, page: &mut StatePage, call: &mut Call<'_>) -> Result<(), Setback> {
        self.merge_page(page, call)
    }

    fn window_and_time(&self, mut rest: Parts<'_>, time: i64) -> Result<(Option<Window>, i64), ChangelogError> {
        Ok((Some(self.window(rest.number()?)), time))
    }
}

/// The layers that can hold rows from `time` on.
fn layers_from(time: i64, call: &Call<'_>) -> Layers {
    match call.core.stored_time < Some(Timestamp::from_millis(time)) {
        true => Layers::InMemory,
        false => Layers::All,
    }
}

/// The stored rows of a key in a range of time, in the order of their arrival.
fn rows(key: &[u8], times: Range<i64>, call: &Call<'_>) -> Result<Vec<Kept>, Setback> {
    let at = |time| Key::new(Table::Rows).bytes(key).number(time);
    let mut kept = Vec::new();
    for (entry, row) in call.all_in(layers_from(times.start, call), &at(times.start), &at(times.end))? {
        let mut parts = Parts::of(&entry)?;
        let (_, time, offset) = (parts.bytes()?, parts.number()?, parts.number()?);
        kept.push(Kept {
            offset,
            time,
            accumulator: row.value.unwrap_or_default(),
        });
    }
    kept.sort_unstable_by_key(|row| row.offset);
    Ok(kept)
}
