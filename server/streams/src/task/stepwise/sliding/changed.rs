//! The updates of a [busy](super::busy) key with `emit=interval`.
//!
//! A row only notes the range of the window starts that it has changed. Such a window is merged when it closes or at the next
//! emission, and its result then [waits](crate::task::stepwise::updates) like that of any other key.

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::definition::Sliding;
use crate::emit::Emit;
use crate::store::ScanLimit;
use crate::task::entry_format::{Key, Parts, Stored, Table, time_of};
use crate::task::setback::Setback;
use crate::task::stepwise::call::Call;
use crate::task::stepwise::updates::{Update, changed_range};

/// A call can be full after any window, so a larger page could be read in vain.
const PAGE: ScanLimit = ScanLimit {
    entries: 64,
    bytes: 64 << 10,
};

/// Adds a range, and merges it with those that it overlaps.
pub(super) fn note(key: &[u8], starts: RangeInclusive<i64>, call: &mut Call<'_>) -> Result<(), Setback> {
    let (mut first, mut last) = starts.into_inner();
    while let Some(other) = range_up_to(key, last, call)?.filter(|other| *other.end() >= first) {
        (first, last) = (first.min(*other.start()), last.max(*other.end()));
        call.entries().remove(&changed_range(key, *other.start()));
    }
    insert(key, first, last, call);
    call.core.has_unemitted_entries = true;
    Ok(())
}

pub(super) fn contains(key: &[u8], start: i64, call: &mut Call<'_>) -> Result<bool, Setback> {
    Ok(range_up_to(key, start, call)?.is_some_and(|range| range.contains(&start)))
}

/// All windows of the key must have closed. Release 0.2.0 could restore the task again, and would misread a range.
pub(super) fn forget_all(key: &[u8], call: &mut Call<'_>) -> Result<(), Setback> {
    while let Some(range) = range_up_to(key, i64::MAX - 1, call)? {
        call.entries().remove(&changed_range(key, *range.start()));
    }
    Ok(())
}

/// The last range that begins at or before `start`.
fn range_up_to(key: &[u8], start: i64, call: &mut Call<'_>) -> Result<Option<RangeInclusive<i64>>, Setback> {
    let Some((entry, stored)) = call
        .entries()
        .last(&changed_range(key, 0), &changed_range(key, start + 1))?
    else {
        return Ok(None);
    };
    let mut parts = Parts::of(&entry)?;
    let (_, _, first) = (parts.bytes()?, parts.number()?, parts.number()?);
    Ok(Some(first..=stored.time))
}

fn insert(key: &[u8], first: i64, last: i64, call: &mut Call<'_>) {
    let stored = Stored {
        is_marked: true,
        ..Stored::new(last, None)
    };
    call.entries().insert(&changed_range(key, first), &stored);
}

impl Sliding {
    /// Merges up to `limit` windows of a range whose entry has been removed, and notes the rest of the range again.
    pub(super) fn merge_changed(
        &self,
        key: &[u8],
        starts: RangeInclusive<i64>,
        limit: usize,
        call: &mut Call<'_>,
    ) -> Result<(), Setback> {
        let (mut first, last) = starts.into_inner();
        let at = |start| Key::new(Table::Windows).bytes(key).number(start);
        loop {
            let windows = call.entries().scan(&at(first), &at(last + 1), PAGE)?;
            if windows.is_empty() {
                return Ok(());
            }
            for (entry, window) in windows {
                let start = time_of(&entry)?;
                if call.handled > 0 && (call.handled >= limit || call.is_full()) {
                    insert(key, start, last, call);
                    return Ok(());
                }
                call.handled += 1;
                self.merge_update(key, start, window.time, call)?;
                first = start + 1;
            }
        }
    }

    /// A window that is given up becomes a dead letter with `time`.
    pub(super) fn merge_update(&self, key: &[u8], start: i64, time: i64, call: &mut Call<'_>) -> Result<(), Setback> {
        let window = self.window(start);
        let Some(Stored { time, value, .. }) = self.merge_window(key, start, call)? else {
            call.fire(key, window, Bytes::new(), time, false);
            return Ok(());
        };
        let update = Update {
            window,
            accumulator: value.unwrap_or_default(),
            time,
            is_new: false,
        };
        call.update(Emit::Interval, key, update)
    }
}
