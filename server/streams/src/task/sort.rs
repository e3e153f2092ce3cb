//! The step `sort`. A row waits until stream time reaches its event time plus the grace period, and a row that is further behind is late.
//!
//! ```text
//! Waiting | sequence number    ──►   the row, as in [`waiting_rows`]
//! Time                         ──►   time: the floor; value: the grace period, i64
//! ```
//!
//! Invariants:
//! - Each waiting row has a timer at its event time. Rows therefore leave by event time and then in the order in which they came,
//!   whatever the grace period is by then.
//! - No row is taken below a time up to which rows have left. The floor keeps that time when the grace period grows.

use bytes::{Buf, Bytes};
use model::{Offset, Timestamp};
use plugin::state::{Clock, StatePage, StateQuery};
use plugin::{Batch, Row};

use super::entry_format::{Key, Stored, Table};
use super::operator::{Core, Operator};
use super::outcome::Outcome;
use super::setback::{Halt, Setback};
use super::step::Step;
use super::waiting_rows::{self, Due, ROW_OVERHEAD_BYTES, encode};
use super::{QueryError, Refused};
use crate::changelog::ChangelogError;
use crate::store::StoreError;
use crate::window::TIME_MS_MAX;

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
            stored: Stored::new(
                timestamp.millis().clamp(0, TIME_MS_MAX),
                Some(encode(row, row.headers())),
            ),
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
            let row_bytes = waiting_rows::size_bytes(&row);
            if count > 0 && size_bytes + row_bytes > limits.call_state_bytes() {
                break;
            }
            size_bytes += row_bytes;
            count += 1;

            if let Some(reason) = waiting_rows::size_rejection(row_bytes, limits) {
                outcome.give_up(&row, reason);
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

        // The next stage then gets each row at its event time.
        let delay_ms = Some(self.grace_ms);
        waiting_rows::release(
            &mut self.core,
            Due {
                clock: Clock::EventTime,
                until,
                delay_ms,
            },
            step,
        )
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
