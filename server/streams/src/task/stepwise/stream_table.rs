//! Joins each row of a stream with the value that its key has in a table. Only the stream gives results and moves
//! stream time.
//!
//! Without history, a row sees the table as it has been read so far. With history, it sees the value at its own event
//! time, and can wait a grace period for late table rows.
//!
//! ```text
//! Right   | key      ──►   event time, value              (with history: see `versions`)
//! Waiting | offset   ──►   event time, the row's key, value and headers
//! ```

use bytes::Bytes;
use deployment::operation::JoinKind;
use model::{Offset, Timestamp};
use plugin::Header;

use super::call::Call;
use super::results::{Match, Side};
use super::versions::Versions;
use super::{Event, Pattern};
use crate::changelog::ChangelogError;
use crate::definition::StreamTable;
use crate::parts;
use crate::store::StoreError;
use crate::task::DeadLetterSource;
use crate::task::delay::DELAY_ERROR_MS;
use crate::task::entries::{Entries, Layers, successor};
use crate::task::entry_format::{Key, Parts, Stored, Table};
use crate::task::setback::Setback;

struct StreamRow {
    key: Option<Bytes>,
    value: Bytes,
    headers: Vec<Header>,
}

impl StreamTable {
    fn versions(&self) -> Option<Versions> {
        self.history_ms.map(|history_ms| Versions { history_ms })
    }

    /// A history gives the same results whatever the order of arrival.
    fn delay_ms(&self, input: usize, call: &Call<'_>) -> Option<i64> {
        call.core.delays[input]
            .steady_ms()
            .filter(|_| self.history_ms.is_none())
    }

    fn on_table_row(&self, event: &Event<'_>, call: &mut Call<'_>) -> Result<(), Setback> {
        let Some(key) = call.key(event) else { return Ok(()) };
        let entry = Key::new(Table::Right).bytes(key);
        let late = call.outcome.unused.late;
        let is_older =
            self.history_ms.is_none() && call.replaces_later(&entry, event, call.core.delays[1].latest_time)?;
        if self.history_ms.is_none() && !call.core.tally.has_changed_value {
            // A read of the store for each new key would slow down the load of a large table.
            let known = call.entries().last_in(Layers::InMemory, &entry, &successor(&entry))?;
            call.outcome.has_changed_value |= known.is_some_and(|(_, old)| old.value.as_deref() != event.row.value());
        }
        match (self.versions(), event.row.shared_value()) {
            (Some(versions), _) => versions.put(key, event, call)?,
            (None, None) => call.entries().remove(&entry),
            (None, value) => call.entries().put(&entry, &Stored::new(event.time, value)),
        }
        if call.outcome.unused.late == late {
            // With a slow clock, the stream's rows from this time on arrived after this row.
            let arrival = call.core.arrival_at(1, event.row.offset());
            let later = arrival.zip(self.delay_ms(0, call));
            let later = later.map_or(i64::MAX, |(arrival, delay_ms)| {
                arrival.millis() - delay_ms + DELAY_ERROR_MS
            });
            let is_misordered = is_older
                || call.core.recent_lookups.has_passed(key, event.time.min(later))
                || self
                    .versions()
                    .map_or(Ok(false), |it| it.has_future_version(key, event, call))?;
            call.outcome.unused.table_updates += 1;
            call.outcome.unused.misordered += u64::from(is_misordered);
        }
        Ok(())
    }

    fn look_up(&self, row: StreamRow, time: i64, offset: Offset, call: &mut Call<'_>) -> Result<(), Setback> {
        let found = match (&row.key, self.versions()) {
            (None, _) => None,
            (Some(key), Some(versions)) => versions.as_of(key, time, call)?,
            (Some(key), None) => call.entries().get(&Key::new(Table::Right).bytes(key))?,
        };
        let found = found.and_then(|found| {
            Some(Side {
                value: found.value?,
                time: found.time,
            })
        });
        // A row from a fast clock, on either side, has its place in the order by its arrival.
        let arrival_ms = call.core.arrival_at(0, offset).map_or(i64::MAX, Timestamp::millis);
        if let Some(key) = row.key.as_ref().filter(|_| time <= arrival_ms) {
            call.core.recent_lookups.note(key, time);
        }
        // With a slow clock, the table's rows from this time on arrived after this row.
        let later = self
            .delay_ms(1, call)
            .map(|delay_ms| arrival_ms.saturating_add(DELAY_ERROR_MS - delay_ms));
        let is_newer = |it: &Side| time.min(later.unwrap_or(time)) < it.time && it.time <= arrival_ms;
        call.outcome.unused.misordered += u64::from(found.as_ref().is_some_and(is_newer));
        if found.is_none() {
            *call.alone(row.key.is_some()) += 1;
        }
        if found.is_some() || self.kind == JoinKind::Left {
            call.join(Match {
                key: row.key,
                sides: [Some(Side { value: row.value, time }), found],
                time,
                input: 0,
                headers: row.headers,
                source: DeadLetterSource::Row(offset),
            });
        }
        Ok(())
    }
}

impl Pattern for StreamTable {
    fn on_row(&self, event: &Event<'_>, call: &mut Call<'_>) -> Result<(), Setback> {
        call.core.note_delay(&event.row, event.time);
        if event.row.input() == 1 {
            return self.on_table_row(event, call);
        }
        if self.kind == JoinKind::Inner && call.key(event).is_none() {
            return Ok(());
        }
        let Some(value) = call.value(event) else { return Ok(()) };
        let row = StreamRow {
            key: event.key.map(Bytes::copy_from_slice),
            value,
            headers: event.row.copied_headers(),
        };
        let (due, offset) = (event.time + self.grace_ms, event.row.offset());
        // Without a grace period, a row does not wait for a stream time that is held back.
        if call.observe(event).max(event.time) >= due || row.key.is_none() {
            return self.look_up(row, event.time, offset, call);
        }
        let entry = Key::new(Table::Waiting).number(offset.get());
        call.entries()
            .insert(&entry, &Stored::new(event.time, Some(row.encode())));
        call.set_timer(due, &entry);
        call.outcome.unused.waiting += 1;
        Ok(())
    }

    fn releases_at(&self, due: i64, entry: &[u8], _entries: &Entries) -> Result<Option<i64>, StoreError> {
        Ok(Parts::of(entry)?.is_in(Table::Waiting).then_some(due))
    }

    fn on_timer(&self, entry: &[u8], call: &mut Call<'_>) -> Result<(), Setback> {
        let mut parts = Parts::of(entry)?;
        if let (false, Some(versions)) = (parts.is_in(Table::Waiting), self.versions()) {
            return versions.on_timer(entry, call);
        }
        let Some(waiting) = call.entries().get(entry)? else {
            return Ok(());
        };
        call.entries().remove(entry);
        call.outcome.released += 1;
        let row = StreamRow::decode(waiting.value.unwrap_or_default())?;
        self.look_up(row, waiting.time, Offset::new(parts.number()?), call)
    }
}

/// The key, the value, and the name and value of each header. Each has a length u32 before it.
impl StreamRow {
    fn encode(&self) -> Bytes {
        let headers = self
            .headers
            .iter()
            .flat_map(|header| [Some(header.name.as_bytes()), header.value.as_deref()]);
        let mut bytes = Vec::new();
        for part in [self.key.as_deref(), Some(&self.value)].into_iter().chain(headers) {
            parts::put(part, &mut bytes);
        }
        bytes.into()
    }

    fn decode(mut bytes: Bytes) -> Result<Self, ChangelogError> {
        let key = parts::take(&mut bytes)?;
        let value = parts::take(&mut bytes)?.unwrap_or_default();

        let mut headers = Vec::new();
        while !bytes.is_empty() {
            let name = plugin::error::lossy(&parts::take(&mut bytes)?.unwrap_or_default()).into_owned();
            headers.push(Header {
                name: name.into(),
                value: parts::take(&mut bytes)?,
            });
        }
        Ok(StreamRow { key, value, headers })
    }
}
