//! The step `sort`. A row waits until stream time reaches its event time plus the grace period, and a row that is further behind is late.
//!
//! ```text
//! Waiting | sequence number    ──►   time: its timestamp; value: key, value, then the name and the value of each header
//! Time                         ──►   time: the floor; value: the grace period, i64
//! ```
//! The key, the value and the headers of a waiting row are stored as [`parts`].
//!
//! Invariants:
//! - Each waiting row has a timer at its event time. Rows therefore leave by event time and then in the order in which they came,
//!   whatever the grace period is by then.
//! - No row is taken below a time up to which rows have left. The floor keeps that time when the grace period grows.

use bytes::{Buf, Bytes};
use model::{Offset, Timestamp};
use plugin::state::{Clock, StatePage, StateQuery};
use plugin::{Batch, Header, OutputRow, Row};

use super::entry_format::{Key, Stored, Table};
use super::operator::{Core, Operator};
use super::outcome::Outcome;
use super::setback::{Halt, Setback};
use super::step::Step;
use super::work::Remedy;
use super::{DeadLetter, DeadLetterSource, QueryError, Refused, ResultRow};
use crate::changelog::ChangelogError;
use crate::parts;
use crate::store::StoreError;
use crate::window::TIME_MS_MAX;

/// More than a row needs in the changelog beside its parts, with its timer.
const ROW_OVERHEAD_BYTES: usize = 128;

pub(super) struct Sorter {
    core: Core,
    grace_ms: i64,
    /// `None` until it has been read from the state.
    floor_ms: Option<i64>,
}

/// A row that is about to wait.
struct Admitted {
    sequence: Offset,
    time_ms: i64,
    stored: Stored,
}

impl Sorter {
    pub(super) fn new(core: Core, grace_ms: i64) -> Self {
        Sorter {
            core,
            grace_ms: grace_ms.clamp(0, TIME_MS_MAX),
            floor_ms: None,
        }
    }

    /// Rows up to this event time are due, and earlier ones are late.
    fn due_time_ms(&self, stream_time: Option<Timestamp>) -> i64 {
        let by_grace = match stream_time.map(Timestamp::millis) {
            None => -1,
            // Stream time can go no further.
            Some(TIME_MS_MAX..) => TIME_MS_MAX,
            Some(now_ms) => now_ms - self.grace_ms,
        };
        by_grace.max(self.floor_ms.filter(|floor_ms| *floor_ms > 0).unwrap_or(-1))
    }

    fn leaves_at(&self, time: Timestamp) -> Timestamp {
        Timestamp::from_millis((time.millis() + self.grace_ms).min(TIME_MS_MAX))
    }

    /// Reads the floor, and raises it if the grace period has changed. Stream time must still be that of the restore.
    fn load_floor(&mut self, step: &mut Step<'_>) -> Result<(), StoreError> {
        let key = Key::new(Table::Time);
        let mut floor_ms = 0;

        if let Some(stored) = self.core.entries.get(&key)? {
            let mut value = stored.value.unwrap_or_default();
            let earlier_grace_ms = value.try_get_i64().map_err(|_| ChangelogError::Length(value.len()))?;
            if earlier_grace_ms == self.grace_ms {
                self.floor_ms = Some(stored.time);
                return Ok(());
            }
            let now_ms = self.core.stream_time.map_or(0, Timestamp::millis);
            floor_ms = stored.time.max(now_ms.saturating_sub(earlier_grace_ms));
        }

        self.core.make_room(ROW_OVERHEAD_BYTES, step);
        let grace = Bytes::copy_from_slice(&self.grace_ms.to_be_bytes());
        self.core.entries.put(&key, &Stored::new(floor_ms, Some(grace)));
        self.core.uncommitted.is_changed = true;
        self.floor_ms = Some(floor_ms);
        Ok(())
    }

    /// `None` if the row does not wait, which `outcome` then tells. `earlier` are the rows of this call so far.
    fn admit(
        &self,
        row: &Row<'_>,
        earlier: &[Admitted],
        outcome: &mut Outcome,
    ) -> Result<Option<Admitted>, StoreError> {
        let stage = self.core.stage.as_deref().expect("only a stage sorts");
        outcome.stream_time = outcome.stream_time.max(stage.time_of(row.offset()));
        let mut timestamp = row.timestamp();
        let time_ms;

        if stage.has_time(row.offset()) {
            if let Some(reason) = self.core.range_rejection(timestamp) {
                outcome.give_up(row, reason);
                return Ok(None);
            }
            time_ms = timestamp.millis();
            outcome.observe(timestamp);
        } else {
            // A tombstone has no field for the time. It must follow all rows that came before it, and is never late.
            let latest = self.latest_time(earlier, outcome.stream_time)?;
            time_ms = latest.map_or(0, Timestamp::millis).max(self.due_time_ms(None));
            timestamp = latest.map_or(timestamp, |_| Timestamp::from_millis(time_ms));
        }

        if time_ms < self.due_time_ms(outcome.stream_time) {
            outcome.refuse(row, Refused::Late { windows: 1, of: 1 });
            outcome.keep_late(
                &self.core.options,
                row,
                timestamp,
                outcome.stream_time.unwrap_or(timestamp),
            );
            return Ok(None);
        }

        self.core.sample(row, row.key(), outcome);
        Ok(Some(Admitted {
            sequence: row.offset(),
            time_ms,
            stored: Stored::new(timestamp.millis().clamp(0, TIME_MS_MAX), Some(encode(row))),
        }))
    }

    /// Rows are ahead of stream time while it waits for processors upstream.
    fn latest_time(
        &self,
        earlier: &[Admitted],
        stream_time: Option<Timestamp>,
    ) -> Result<Option<Timestamp>, StoreError> {
        let of_call = earlier.iter().map(|row| Timestamp::from_millis(row.time_ms)).max();
        Ok(stream_time.max(of_call).max(self.core.entries.last_event_timer()?))
    }

    /// Takes up to `limit` due rows out of the state.
    fn take_due(&mut self, until: Timestamp, limit: usize) -> Result<Vec<ResultRow>, StoreError> {
        let limits = &self.core.options.limits;
        let entries = &mut self.core.entries;
        let mut results = Vec::new();
        let mut size_bytes = 0;

        while results.len() < limit
            && (results.is_empty() || size_bytes < limits.call_state_bytes())
            && let Some((time, key)) = entries.first_timer(Clock::EventTime, until)?
        {
            let stored = entries.get(&key)?.ok_or(ChangelogError::Length(0))?;
            entries.cancel_timer(Clock::EventTime, time.millis(), &key);
            entries.remove(&key);
            size_bytes += stored.size_bytes() + ROW_OVERHEAD_BYTES;

            let row = decode(stored.value.unwrap_or_default())?;
            results.push(ResultRow {
                // The next stage then gets the row at its event time.
                due: Some(Timestamp::from_millis(time.millis() + self.grace_ms)),
                ..ResultRow::of(row, Timestamp::from_millis(stored.time))
            });
        }
        Ok(results)
    }

    /// Makes dead letters of rows that the later steps cannot take.
    fn give_up_results(&self, results: Vec<ResultRow>, reason: &str) -> Outcome {
        let mut outcome = self.core.outcome();
        for result in results {
            outcome.bury(DeadLetter {
                input: 0,
                source: DeadLetterSource::Result(None),
                key: result.key,
                value: result.value,
                headers: result.headers,
                timestamp: result.timestamp,
                reason: reason.to_owned(),
            });
        }
        outcome
    }

    fn emit(&mut self, results: Vec<ResultRow>) -> Result<Outcome, Setback> {
        let mut outcome = self.core.outcome();
        outcome.results = results;
        self.core.calls.guest_calls += 1;
        self.core.finish_results(&mut outcome)?;
        Ok(outcome)
    }
}

impl Operator for Sorter {
    fn core(&self) -> &Core {
        &self.core
    }

    fn core_mut(&mut self) -> &mut Core {
        &mut self.core
    }

    fn rows_per_call(&self) -> usize {
        self.core.options.limits.rows_per_call.max(1)
    }

    /// No row of a call is earlier than one that is due before it, so all due rows can leave after the call.
    fn process(&mut self, rows: &Batch, end: Offset, step: &mut Step<'_>) -> Result<usize, Setback> {
        let limits = &self.core.options.limits;
        let mut outcome = self.core.outcome();
        let mut admitted = Vec::new();
        let mut size_bytes = 0;
        let mut count = 0;

        for row in rows.rows() {
            let row_bytes = encoded_bytes(&row) + ROW_OVERHEAD_BYTES;
            if count > 0 && size_bytes + row_bytes > limits.call_state_bytes() {
                break;
            }
            size_bytes += row_bytes;
            count += 1;

            if row_bytes > limits.pane_bytes {
                let limit = limits.pane_bytes;
                outcome.give_up(
                    &row,
                    format!("the record needs {row_bytes} bytes to wait, the limit is {limit}"),
                );
                continue;
            }
            let waiting = self.admit(&row, &admitted, &mut outcome)?;
            admitted.extend(waiting);
        }

        self.core.make_room(size_bytes, step);
        self.core.entries.begin_call();
        for row in admitted {
            let key = Key::new(Table::Waiting).number(row.sequence.get());
            self.core.entries.insert(&key, &row.stored);
            self.core.entries.set_timer(Clock::EventTime, row.time_ms, &key);
        }

        self.core.calls.guest_calls += 1;
        self.core.settle_rows(outcome, rows, count, end, step);
        Ok(count)
    }

    fn catch_up(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        if self.floor_ms.is_none() {
            self.load_floor(step)?;
        }
        let Some(until) = Timestamp::from_wire(self.due_time_ms(self.core.stream_time)) else {
            return Ok(());
        };

        let most = self.core.options.limits.firings_per_call.max(1);
        let mut limit = most;
        let mut is_repeated = false;
        let mut given_up: Option<String> = None;

        while self.core.entries.first_timer(Clock::EventTime, until)?.is_some() {
            if given_up.is_none() && self.core.is_step_full(step) {
                return Err(Halt::Yield);
            }
            self.core.make_room(self.core.options.limits.call_state_bytes(), step);
            self.core.entries.begin_call();

            let results = self.take_due(until, limit);
            let results = results.inspect_err(|_| self.core.entries.roll_back())?;
            let count = results.len();
            let emitted = match given_up.take() {
                Some(reason) => Ok(self.give_up_results(results, &reason)),
                None => self.emit(results),
            };

            match emitted.inspect_err(|_| self.core.entries.roll_back()) {
                Ok(outcome) => {
                    self.core.settle(outcome, step);
                    step.has_progressed = true;
                    (limit, is_repeated) = (most.min(2 * limit), false);
                }
                Err(setback) => match self.core.remedy(setback, count, is_repeated, step)? {
                    Remedy::Split => limit = count.div_ceil(2),
                    Remedy::Repeat => (limit, is_repeated) = (1, true),
                    Remedy::GiveUp(reason) => (limit, given_up) = (1, Some(reason)),
                },
            }
        }
        Ok(())
    }

    fn next_close(&mut self) -> Result<Option<Timestamp>, StoreError> {
        Ok(self.core.entries.next_event_timer()?.map(|time| self.leaves_at(time)))
    }

    fn needed_time(&self) -> Result<Option<Timestamp>, StoreError> {
        Ok(self.core.entries.last_event_timer()?.map(|time| self.leaves_at(time)))
    }

    fn entries(&mut self, query: &StateQuery) -> Result<StatePage, QueryError> {
        Err(QueryError::UnknownStore(query.store.clone()))
    }
}

fn parts_of<'a>(row: &Row<'a>) -> impl Iterator<Item = Option<&'a [u8]>> {
    let headers = row.headers().flat_map(|(name, value)| [Some(name), value]);
    [row.key(), row.value()].into_iter().chain(headers)
}

fn encoded_bytes(row: &Row<'_>) -> usize {
    parts_of(row)
        .map(|part| size_of::<u32>() + part.map_or(0, <[u8]>::len))
        .sum()
}

fn encode(row: &Row<'_>) -> Bytes {
    let mut bytes = Vec::with_capacity(encoded_bytes(row));
    for part in parts_of(row) {
        parts::put(part, &mut bytes);
    }
    bytes.into()
}

fn decode(mut bytes: Bytes) -> Result<OutputRow, ChangelogError> {
    let mut row = OutputRow {
        key: parts::take(&mut bytes)?,
        value: parts::take(&mut bytes)?,
        ..OutputRow::default()
    };

    while !bytes.is_empty() {
        let name = parts::take(&mut bytes)?.unwrap_or_default();
        row.headers.push(Header {
            name: plugin::error::lossy(&name).into_owned().into(),
            value: parts::take(&mut bytes)?,
        });
    }
    Ok(row)
}

#[cfg(test)]
mod tests {
    use model::PartitionIndex;
    use plugin::BatchBuilder;

    use super::*;

    /// This format is persisted.
    #[test]
    fn the_bytes_of_a_waiting_row_stay_and_damaged_ones_are_refused() {
        let mut builder = BatchBuilder::new(0, PartitionIndex::new(0), Offset::ZERO);
        let headers = [(&b"h"[..], Some(&b""[..]))].into_iter();
        let time = Timestamp::from_millis(1);
        builder.push(Offset::ZERO, time, None, Some(b"v"), headers).unwrap();

        let bytes = encode(&builder.finish().row(0));
        assert_eq!(bytes, &b"\xff\xff\xff\xff\0\0\0\x01v\0\0\0\x01h\0\0\0\0"[..]);

        let row = decode(bytes.clone()).unwrap();
        assert_eq!((row.key, row.value), (None, Some("v".into())));
        assert_eq!(
            (&*row.headers[0].name, &row.headers[0].value),
            ("h", &Some(Bytes::new()))
        );

        let readable = (0..bytes.len()).filter(|length| decode(bytes.slice(..*length)).is_ok());
        assert_eq!(Vec::from_iter(readable), [9]);
    }
}
