//! A table with history (KIP-889): it keeps the values that a key had during the last `history_ms` of table time.
//!
//! Table time is the greatest event time of the table's own rows. The newest value of a key is kept for ever, unless it
//! is a tombstone.
//!
//! ```text
//! Right | key | time   ──►   the value from that time on, or null
//! ```

use deployment::operation::TimeSource;

use super::Event;
use super::call::Call;
use crate::task::entries::successor;
use crate::task::entry_format::{Key, Parts, Stored, Table};
use crate::task::setback::Setback;

#[derive(Clone, Copy)]
pub(super) struct Versions {
    pub history_ms: i64,
}

impl Versions {
    /// Stores a table row, unless it is older than the history.
    pub(super) fn put(self, key: &[u8], event: &Event<'_>, call: &mut Call<'_>) -> Result<(), Setback> {
        let Some(now) = advance_table_time(event, self.history_ms, call)? else {
            return Ok(());
        };
        let versions = Key::new(Table::Right).bytes(key);
        let entry = versions.clone().number(event.time);
        // A load of old rows has deleted the key and now writes it again.
        while event.has_time
            && (matches!(call.core.options.time, TimeSource::Field(_)) || call.core.stage.is_some())
            && let Some((later, version)) = call.entries().last(&entry, &versions.clone().end())?
            && event.follows_tombstone(&version)
        {
            call.entries().remove(&later);
        }
        if event.row.value().is_none() {
            call.set_timer_again(event.time + self.history_ms + 1, &entry);
        }
        call.entries().put(&entry, &event.version());
        // The last version at or before the start of the history still answers for that start.
        let start = versions.clone().number(now - self.history_ms + 1);
        if let Some((oldest_needed, _)) = call.entries().last(&versions, &start)? {
            call.remove_some(&versions, &oldest_needed)?;
        }
        Ok(())
    }

    /// The version of a key at `time`. Before the history, only a value that has never been replaced is known.
    pub(super) fn as_of(self, key: &[u8], time: i64, call: &mut Call<'_>) -> Result<Option<Stored>, Setback> {
        let versions = Key::new(Table::Right).bytes(key);
        let to = match time < table_time(call)? - self.history_ms {
            true => versions.clone().end(),
            false => versions.clone().number(time + 1),
        };
        let mut version = call.entries().last(&versions, &to)?.map(|(_, stored)| stored);
        // The value that the key had at that time may have been forgotten.
        call.outcome.unused.partly_late += u64::from(version.take_if(|stored| stored.time > time).is_some());
        Ok(version)
    }

    /// Whether the key has a later value than this row's, with a time that had not come when the row arrived.
    pub(super) fn has_future_version(
        self,
        key: &[u8],
        event: &Event<'_>,
        call: &mut Call<'_>,
    ) -> Result<bool, Setback> {
        let from = call
            .core
            .arrival(&event.row)
            .map_or(i64::MAX, |it| it.millis().max(event.time));
        if table_time(call)? <= from {
            return Ok(false);
        }
        let versions = Key::new(Table::Right).bytes(key);
        Ok(call
            .entries()
            .last(&versions.clone().number(from + 1), &versions.end())?
            .is_some())
    }

    /// Forgets a deleted key once stream time has passed the history of its tombstone.
    pub(super) fn on_timer(self, entry: &[u8], call: &mut Call<'_>) -> Result<(), Setback> {
        if call
            .entries()
            .get(entry)?
            .is_some_and(|version| version.value.is_none())
        {
            let versions = Key::new(Table::Right).bytes(&Parts::of(entry)?.bytes()?);
            if !call.remove_some(&versions, &successor(entry))? {
                call.set_timer_again(call.stream_time(), entry);
            }
        }
        Ok(())
    }
}

/// Records the time of a table row and returns table time. `None` if the row is older than the history.
fn advance_table_time(event: &Event<'_>, history_ms: i64, call: &mut Call<'_>) -> Result<Option<i64>, Setback> {
    let before = table_time(call)?;
    if event.time < before - history_ms {
        call.late(event, before);
        return Ok(None);
    }
    let time = event.time.min(call.core.table_time_ms_max());
    if time <= before || !event.has_time {
        return Ok(Some(before));
    }
    call.entries().put(&Key::new(Table::Time), &Stored::new(time, None));
    Ok(Some(time))
}

fn table_time(call: &mut Call<'_>) -> Result<i64, Setback> {
    Ok(call
        .entries()
        .get(&Key::new(Table::Time))?
        .map_or(0, |stored| stored.time))
}
