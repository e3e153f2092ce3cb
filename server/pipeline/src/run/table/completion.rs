//! Keeps the rows of a table with a format. It gives each the columns that its event has left out because they have not changed, and
//! deletes them at a TRUNCATE.
//!
//! ```text
//!   rows          | id          ──►   | place | the row |
//!   truncations   | table u64   ──►   | place | event time i64 |     of the table's last TRUNCATE
//!   owed          | nothing     ──►   the id from which the rows have not been compared with it yet
//!
//!   place         | table u64 | time i64 | source u64 | sequence i64 |
//! ```
//! It comes before all other steps of the table, so it has the columns that they drop.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::PoisonError;

use bytes::{Buf, BufMut, Bytes};
use model::Timestamp;
use plugin::state::{KeyRange, SharedState, State, Timer};
use plugin::{Batch, CallError, Output, OutputRow, Rejection, Row, Transform};
use schemas::debezium::{self, Event};

use super::overtaking::{Overtaking, origin_of};
use super::{
    CallSize, DELETED_HEADER, EVENT_HEADER, Failure, ROW_BYTES_MAX, find, go_on_later, header, headers_without,
};
use crate::run::Label;
use crate::run::rows::{EventPlace, table_hash, time_ns};

const ROWS: &str = "rows";
const TRUNCATIONS: &str = "truncations";
const OWED: &str = "owed";

pub(in crate::run) struct Completion {
    label: Label,
    /// Whether a deletion goes on with the row's last value, because a join takes its key from that.
    keeps_deleted_values: bool,
    call_size: CallSize,
}

/// What a record still says of its event once it has become a row.
pub(in crate::run) struct EventHeader {
    is_incomplete: bool,
    table: u64,
    time_ns: i64,
}

#[derive(Clone, Copy)]
struct Truncation {
    place: EventPlace,
    time: Timestamp,
}

/// One call of the plugin.
struct Call<'a> {
    state: &'a mut dyn State,
    output: &'a mut Output,
    keeps_deleted_values: bool,
    /// By table, as far as they have been read.
    truncations: BTreeMap<u64, Option<Truncation>>,
}

impl Completion {
    pub(in crate::run) fn new(label: Label, keeps_deleted_values: bool) -> Self {
        Completion {
            label,
            keeps_deleted_values,
            call_size: CallSize::default(),
        }
    }

    fn call(
        &self,
        state: &SharedState,
        output: &mut Output,
        work: impl FnOnce(&mut Call<'_>) -> Result<(), Failure>,
    ) -> Result<(), CallError> {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        let mut call = Call {
            state: &mut *state,
            output,
            keeps_deleted_values: self.keeps_deleted_values,
            truncations: BTreeMap::new(),
        };
        work(&mut call).map_err(|failure| failure.blamed_on(self.label))
    }
}

impl Transform for Completion {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        self.call(state, output, |call| call.take_all(rows))?;
        Ok(Vec::new())
    }

    fn on_timers(&mut self, _timers: &[Timer], state: &SharedState, output: &mut Output) -> Result<(), CallError> {
        self.call(state, output, |call| call.delete_truncated(self.call_size.0))
    }

    fn inherits_headers(&self) -> bool {
        false
    }

    fn resize_calls(&mut self, has_failed: bool) -> bool {
        self.call_size.resize(has_failed)
    }
}

impl Call<'_> {
    fn take_all(&mut self, rows: &Batch) -> Result<(), Failure> {
        let mut overtaking = Overtaking::begin(self.state)?;
        for row in rows.rows() {
            let event = find(row.headers(), EVENT_HEADER).and_then(EventHeader::read);
            let event = event.ok_or(Failure::Damaged)?;
            let place = EventPlace {
                table: event.table,
                time_ns: event.time_ns,
                source: origin_of(&row).map_or(0, |origin| origin.position.source),
                sequence: row.offset().get(),
            };

            match row.key() {
                None => self.truncate(place, row.timestamp())?,
                Some(id) if overtaking.admit(&row, id, self.state)? => {
                    self.take(&row, id, place, event.is_incomplete)?
                }
                Some(_) => {}
            }
        }
        overtaking.end(self.state)
    }

    fn take(&mut self, row: &Row<'_>, id: &[u8], place: EventPlace, is_incomplete: bool) -> Result<(), Failure> {
        // An event from another partition can come after a TRUNCATE that has followed it.
        let is_truncated = self.truncation_after(&place)?.is_some();
        let mut value = row.shared_value().filter(|_| !is_truncated);

        let mut previous = None;
        if is_incomplete || (value.is_none() && self.keeps_deleted_values) {
            previous = self.state.get(ROWS, id)?;
            previous.as_mut().map(read_place).transpose()?;
        }
        if let Some(incomplete) = value.as_ref().filter(|_| is_incomplete) {
            value = Some(debezium::complete(incomplete, previous.as_deref()).into());
        }

        let result = OutputRow {
            origin: Some(row.index() as u32),
            key: row.shared_key(),
            value,
            headers: headers_without(row, &[EVENT_HEADER]),
            ..OutputRow::default()
        };
        let Some(value) = &result.value else {
            return self.delete(id, previous, result);
        };

        // The next version of a row that is too large lacks its unchanged columns. It must not get those of an earlier one.
        let mut stored = write_place(place);
        stored.put_slice(if value.len() <= ROW_BYTES_MAX { value } else { &[] });
        self.state.put(ROWS, id, &stored, None)?;
        Ok(self.output.send(result)?)
    }

    fn delete(&mut self, id: &[u8], last_value: Option<Bytes>, mut tombstone: OutputRow) -> Result<(), Failure> {
        self.state.remove(ROWS, id)?;

        if self.keeps_deleted_values {
            let Some(last_value) = last_value else { return Ok(()) };
            tombstone.value = Some(last_value);
            tombstone.headers.push(header(DELETED_HEADER, &[]));
        }
        Ok(self.output.send(tombstone)?)
    }

    fn truncate(&mut self, place: EventPlace, time: Timestamp) -> Result<(), Failure> {
        if self.truncation_after(&place)?.is_some() {
            return Ok(());
        }

        let mut stored = write_place(place);
        stored.put_i64(time.millis());
        self.state.put(TRUNCATIONS, &place.table.to_be_bytes(), &stored, None)?;
        self.truncations.insert(place.table, Some(Truncation { place, time }));

        self.state.put(OWED, &[], &[], None)?;
        go_on_later(self.state)
    }

    /// Compares the next `count` rows with the last TRUNCATE of their table.
    fn delete_truncated(&mut self, count: usize) -> Result<(), Failure> {
        let Some(start) = self.state.get(OWED, &[])? else {
            return Ok(());
        };
        let (rows, has_more) = self.state.scan(ROWS, &KeyRange { start, end: None }, count, false)?;

        match rows.last().filter(|_| has_more) {
            Some((last, _)) => {
                self.state.put(OWED, &[], &[&last[..], &[0]].concat(), None)?;
                go_on_later(self.state)?;
            }
            None => self.state.remove(OWED, &[])?,
        }

        for (id, mut stored) in rows {
            let Some(truncation) = self.truncation_after(&read_place(&mut stored)?)? else {
                continue;
            };
            let tombstone = OutputRow {
                key: Some(id.clone()),
                timestamp: Some(truncation.time),
                ..OutputRow::default()
            };
            self.delete(&id, Some(stored), tombstone)?;
        }
        Ok(())
    }

    fn truncation_after(&mut self, place: &EventPlace) -> Result<Option<Truncation>, Failure> {
        let last = match self.truncations.entry(place.table) {
            Entry::Occupied(entry) => *entry.get(),
            Entry::Vacant(entry) => {
                let stored = self.state.get(TRUNCATIONS, &place.table.to_be_bytes())?;
                *entry.insert(stored.map(Truncation::read).transpose()?)
            }
        };
        Ok(last.filter(|last| place.precedes(&last.place)))
    }
}

impl EventHeader {
    pub(in crate::run) fn of(event: &Event, timestamp: Timestamp) -> Self {
        EventHeader {
            is_incomplete: matches!(&event.change, debezium::Change::Row(row) if row.is_incomplete),
            table: table_hash(event),
            time_ns: time_ns(event, timestamp),
        }
    }

    pub(in crate::run) fn write(&self) -> Vec<u8> {
        let mut bytes = vec![u8::from(self.is_incomplete)];
        bytes.put_u64(self.table);
        bytes.put_i64(self.time_ns);
        bytes
    }

    fn read(mut bytes: &[u8]) -> Option<Self> {
        Some(EventHeader {
            is_incomplete: bytes.try_get_u8().ok()? != 0,
            table: bytes.try_get_u64().ok()?,
            time_ns: bytes.try_get_i64().ok()?,
        })
    }
}

impl Truncation {
    fn read(mut stored: Bytes) -> Result<Self, Failure> {
        Ok(Truncation {
            place: read_place(&mut stored)?,
            time: Timestamp::from_millis(stored.try_get_i64()?),
        })
    }
}

fn write_place(place: EventPlace) -> Vec<u8> {
    let mut bytes = Vec::new();
    bytes.put_u64(place.table);
    bytes.put_i64(place.time_ns);
    bytes.put_u64(place.source);
    bytes.put_i64(place.sequence);
    bytes
}

/// Takes it off the front.
fn read_place(stored: &mut Bytes) -> Result<EventPlace, Failure> {
    Ok(EventPlace {
        table: stored.try_get_u64()?,
        time_ns: stored.try_get_i64()?,
        source: stored.try_get_u64()?,
        sequence: stored.try_get_i64()?,
    })
}
