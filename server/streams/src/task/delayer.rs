//! The step `delay`. A row waits until the wall clock reaches the due time in its header [`DUE_TIME_HEADER`].
//!
//! ```text
//! Waiting | due time | sequence number    ──►   the row without that header, as in [`waiting_rows`]
//! ```
//! The due time comes first, so the rows that leave next are read together, and are the ones that stay in memory.
//!
//! Invariants:
//! - Each waiting row has a wall-clock timer at its due time. Rows therefore leave by due time, and then in the order in which they came.
//! - A row that comes after its due time is due at once. Its order then does not depend on the other rows of its batch.
//! - Stream time releases nothing, so neither does a request to close the windows. Only the end of a trial does.

use deployment::stage::DUE_TIME_HEADER;
use model::{Offset, Timestamp};
use plugin::state::{Clock, StatePage, StateQuery};
use plugin::{Batch, Row};

use super::QueryError;
use super::entry_format::{Key, Stored, Table};
use super::operator::{Core, Operator};
use super::setback::{Halt, Setback};
use super::step::Step;
use super::waiting_rows::{self, Due};
use crate::store::StoreError;
use crate::window::TIME_MS_MAX;

pub(super) struct Delayer {
    core: Core,
}

/// A row that is about to wait.
struct Admitted {
    sequence: Offset,
    due_ms: i64,
    stored: Stored,
}

impl Delayer {
    pub(super) fn new(core: Core) -> Self {
        Delayer { core }
    }

    /// Fails with the reason to reject the row.
    fn admit(&self, row: &Row<'_>, row_bytes: usize) -> Result<Admitted, String> {
        if let Some(reason) = waiting_rows::size_rejection(row_bytes, &self.core.options.limits) {
            return Err(reason);
        }
        let (header_index, due_ms) = due_time(row).ok_or("the record has no due time")?;
        let now_ms = self.core.wall_clock.map_or(0, Timestamp::millis);

        let headers = row.headers().enumerate().filter(|(index, _)| *index != header_index);
        let value = waiting_rows::encode(row, headers.map(|(_, header)| header));
        Ok(Admitted {
            sequence: row.offset(),
            due_ms: due_ms.max(now_ms).clamp(0, TIME_MS_MAX),
            stored: Stored::new(row.timestamp().millis().clamp(0, TIME_MS_MAX), Some(value)),
        })
    }
}

impl Operator for Delayer {
    fn core(&self) -> &Core {
        &self.core
    }

    fn core_mut(&mut self) -> &mut Core {
        &mut self.core
    }

    fn rows_per_call(&self) -> usize {
        self.core.options.limits.rows_per_call.max(1)
    }

    fn process(&mut self, rows: &Batch, end: Offset, step: &mut Step<'_>) -> Result<usize, Setback> {
        let mut outcome = self.core.outcome();
        let mut admitted = Vec::new();
        let mut size_bytes = 0;
        let mut count = 0;

        for row in rows.rows() {
            let row_bytes = waiting_rows::size_bytes(&row);
            if count > 0 && size_bytes + row_bytes > self.core.options.limits.call_state_bytes() {
                break;
            }
            size_bytes += row_bytes;
            count += 1;

            match self.admit(&row, row_bytes) {
                Ok(waiting) => admitted.push(waiting),
                Err(reason) => outcome.give_up(&row, reason),
            }
        }
        outcome.unused.waiting = admitted.len() as u64;
        for letter in &mut outcome.dead_letters {
            letter.headers.retain(|header| header.name != DUE_TIME_HEADER);
        }

        self.core.make_room(size_bytes, step);
        self.core.entries.begin_call();
        for row in admitted {
            let key = Key::new(Table::Waiting).number(row.due_ms).number(row.sequence.get());
            self.core.entries.insert(&key, &row.stored);
            self.core.entries.set_timer(Clock::WallClock, row.due_ms, &key);
        }

        self.core.calls.guest_calls += 1;
        self.core.settle_rows(outcome, rows, count, end, step);
        Ok(count)
    }

    fn catch_up(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        let has_ended = self.core.stage.as_deref().is_some_and(|stage| stage.has_ended());
        let end = has_ended.then(|| Timestamp::from_millis(TIME_MS_MAX));
        let Some(until) = end.or(self.core.wall_clock) else {
            return Ok(());
        };

        let due = Due {
            clock: Clock::WallClock,
            until,
            delay_ms: None,
        };
        waiting_rows::release(&mut self.core, due, step)
    }

    fn next_close(&mut self) -> Result<Option<Timestamp>, StoreError> {
        Ok(None)
    }

    fn needed_time(&self) -> Result<Option<Timestamp>, StoreError> {
        Ok(None)
    }

    fn entries(&mut self, query: &StateQuery) -> Result<StatePage, QueryError> {
        Err(QueryError::UnknownStore(query.store.clone()))
    }
}

/// The index of the header, and its time. An earlier header of that name is the record's own.
fn due_time(row: &Row<'_>) -> Option<(usize, i64)> {
    let named = row
        .headers()
        .enumerate()
        .filter(|(_, (name, _))| *name == DUE_TIME_HEADER.as_bytes());
    let (index, (_, value)) = named.last()?;
    Some((index, i64::from_be_bytes(value?.try_into().ok()?)))
}
