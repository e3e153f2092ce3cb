//! Runs the operators that take one row at a time: sliding and session windows, tables, joins and re-keying.
//!
//! ```text
//! plugin: keys, one accumulator for each row ──► pattern: state, row by row ──► plugin: results
//! ```
//!
//! A [`Pattern`] holds the rules of one operator and keeps all its state in [`Entries`]. A
//! timer fires right after the row that makes it due, so results do not depend on where a call ends.

mod call;
mod prepared;
mod rekey;
mod results;
mod session;
mod sliding;
mod stream_stream;
mod stream_table;
mod table;
mod table_table;
mod updates;
mod versions;

use std::ops::RangeInclusive;

use bytes::Bytes;
use model::{Offset, Timestamp};
use plugin::state::{Clock, LEFT_STORE, StateEntry, StatePage, StateQuery, WINDOWS_STORE};
use plugin::{Batch, CallError, Row, Window};

use super::QueryError;
use super::entries::Entries;
use super::entry_format::{Key, Parts, Stored, Table};
use super::operator::{Core, Operator, Plugin};
use super::outcome::Outcome;
use super::schedule::Action;
use super::setback::{Halt, Setback};
use super::step::Step;
use super::work::Remedy;
use crate::changelog::ChangelogError;
use crate::definition::Definition;
use crate::emit::Emit;
use crate::store::StoreError;
use call::Call;
use prepared::Prepared;

/// A row costs far more than a call, so larger calls would only make a rollback dearer.
const ROWS_PER_CALL_MAX: usize = 2_048;

/// A row with a valid event time.
struct Event<'a> {
    row: Row<'a>,
    key: Option<&'a [u8]>,
    time: i64,
    /// See [`Core::has_event_time`].
    has_time: bool,
    /// The accumulator of this row alone. Empty unless the operator aggregates.
    accumulator: Bytes,
}

impl Event<'_> {
    /// The row as a value of a table. A tombstone without an event time is marked.
    fn version(&self) -> Stored {
        Stored {
            is_marked: !self.has_time,
            ..Stored::new(self.time, self.row.shared_value())
        }
    }

    /// Whether `version` is a tombstone without an event time that was written before this row.
    fn follows_tombstone(&self, version: &Stored) -> bool {
        version.is_marked && version.time <= self.row.timestamp().millis()
    }
}

trait Pattern: Send + Sync {
    fn on_row(&self, event: &Event<'_>, call: &mut Call<'_>) -> Result<(), Setback>;

    /// Handles the timer of an entry. Stream time has reached it, and it has been removed.
    fn on_timer(&self, _entry: &[u8], _call: &mut Call<'_>) -> Result<(), Setback> {
        Ok(())
    }

    /// Turns up to `limit` changed windows of a key into waiting results.
    fn on_changed(
        &self,
        _key: &[u8],
        _starts: RangeInclusive<i64>,
        _limit: usize,
        _call: &mut Call<'_>,
    ) -> Result<(), Setback> {
        Ok(())
    }

    /// When the timer of an entry is due with the current grace period, if that can have been raised since the timer was set.
    fn due_at(&self, _entry: &[u8]) -> Result<Option<i64>, ChangelogError> {
        Ok(None)
    }

    /// When the timer of an entry closes a window or releases a row. `None` if it only deletes the entry.
    fn releases_at(&self, _due: i64, entry: &[u8], _entries: &Entries) -> Result<Option<i64>, StoreError> {
        if !Parts::of(entry)?.is_in(Table::Windows) {
            return Ok(None);
        }
        Ok(self.due_at(entry)?)
    }

    /// Adds what the stored entries of a query's page lack. It must not write.
    fn complete(&self, _page: &mut StatePage, _call: &mut Call<'_>) -> Result<(), Setback> {
        Ok(())
    }

    /// The table of one of [`Definition::stores`].
    fn table(&self, store: &str) -> Table {
        match store {
            WINDOWS_STORE => Table::Windows,
            LEFT_STORE => Table::Left,
            _ => Table::Right,
        }
    }

    /// The window and the event time of an entry, from the rest of its key and its stored time.
    fn window_and_time(&self, _rest: Parts<'_>, time: i64) -> Result<(Option<Window>, i64), ChangelogError> {
        Ok((None, time))
    }
}

pub(super) struct Stepwise {
    core: Core,
    pattern: Box<dyn Pattern>,
    plugin: Plugin,
    /// An emission is in progress, and has reached this entry. No row is processed until it has ended.
    emission: Option<Bytes>,
    /// The rows that the last call has left over.
    prepared: Option<Prepared<'static>>,
}

/// Work that comes before the next row.
enum Due {
    Timers,
    /// The waiting results from this entry on.
    Updates(Bytes),
}

impl Stepwise {
    /// `None` if the definition is not stepwise, or needs another kind of plugin.
    pub(super) fn new(core: Core, plugin: Plugin) -> Option<Self> {
        let pattern: Box<dyn Pattern> = match (core.options.definition.clone(), &plugin) {
            (Definition::Rekey { field }, Plugin::None) => Box::new(rekey::Rekey { field }),
            (Definition::Table(table), Plugin::None) => Box::new(table),
            (Definition::Sliding(sliding), Plugin::Aggregator(_)) => Box::new(sliding),
            (Definition::Session(session), Plugin::Aggregator(_)) => Box::new(session),
            (Definition::StreamTable(join), Plugin::Joiner(_)) => Box::new(join),
            (Definition::StreamStream(join), Plugin::Joiner(_)) => Box::new(join),
            (Definition::TableTable(kind), Plugin::Joiner(_)) => Box::new(table_table::TableTable { kind }),
            _ => return None,
        };
        // The last owner may have been interrupted in an emission.
        let emission = (core.options.definition.emit() == Some(Emit::Interval)).then(first_update);
        Some(Stepwise {
            core,
            pattern,
            plugin,
            emission,
            prepared: None,
        })
    }

    fn next_due(&mut self) -> Result<Option<Due>, StoreError> {
        if let Some(now) = self.core.stream_time
            && self.core.entries.first_timer(Clock::EventTime, now)?.is_some()
        {
            return Ok(Some(Due::Timers));
        }
        if let Some(from) = &self.emission {
            self.emission = updates::first_unemitted(&self.core.entries, from)?;
        }
        if self.emission.is_some() {
            self.core.schedule.done(Action::Emit);
        }
        Ok(self.emission.clone().map(Due::Updates))
    }

    /// Runs `work` as one call. Its writes are taken back if it fails.
    fn attempt<T>(
        &mut self,
        step: &mut Step<'_>,
        work: impl FnOnce(&dyn Pattern, &mut Call<'_>) -> Result<T, Setback>,
    ) -> Result<(T, Outcome), Setback> {
        self.core.make_room(self.core.options.limits.call_state_bytes(), step);
        self.core.entries.begin_call();
        let mut call = Call::new(&mut self.core, &mut self.plugin);
        let done = work(self.pattern.as_ref(), &mut call).and_then(|done| Ok((done, call.finish()?)));
        if done.is_err() {
            self.core.entries.roll_back();
            self.plugin.forget();
            self.prepared = None;
        }
        done
    }
}

fn first_update() -> Bytes {
    Bytes::copy_from_slice(&Key::new(Table::Unemitted))
}

/// Processes the first rows, while they are prepared and the call has room. Returns how many.
fn take_rows(
    pattern: &dyn Pattern,
    call: &mut Call<'_>,
    rows: &Batch,
    prepared: &Prepared<'_>,
) -> Result<usize, Setback> {
    // A row on its own leaves the timers to `catch_up`, so that it is not blamed for their traps.
    let timers_max = if rows.len() > 1 { usize::MAX } else { 0 };

    for row in rows.rows() {
        let seen = prepared.rows.row(prepared.done + row.index());
        (call.cause, call.timer) = (Some((row.input(), row.offset())), None);
        if let Some((key, time)) = call.core.admit(&seen, &prepared.assigned, &mut call.outcome)? {
            let accumulator = prepared.accumulators.get(seen.index()).cloned().unwrap_or_default();
            pattern.on_row(
                &Event {
                    row,
                    key,
                    time: time.millis(),
                    has_time: call.core.has_event_time(&row),
                    accumulator,
                },
                call,
            )?;
        }
        // In a stage, the timers that the next row makes due fire before it.
        if let Some(stage) = call.core.stage.as_deref().filter(|_| row.index() + 1 < rows.len()) {
            let time = stage.time_of(rows.row(row.index() + 1).offset());
            call.outcome.stream_time = call.outcome.stream_time.max(time);
        }
        if !fire_timers(pattern, call, timers_max)? || call.is_full() || seen.index() + 1 == prepared.rows.len() {
            return Ok(row.index() + 1);
        }
    }
    Ok(rows.len())
}

/// Fires up to `limit` timers, while the call has room. Returns whether none remains due.
fn fire_timers(pattern: &dyn Pattern, call: &mut Call<'_>, limit: usize) -> Result<bool, Setback> {
    let Some(now) = call.outcome.stream_time else {
        return Ok(true);
    };
    let mut left = limit;
    while let Some((due, entry)) = call.entries().first_timer(Clock::EventTime, now)? {
        if left == 0 || call.is_full() {
            return Ok(false);
        }
        call.entries().cancel_timer(Clock::EventTime, due.millis(), &entry);
        // A timer that fails is counted, so that the one before it is not blamed.
        (left, call.handled, call.due) = (left - 1, call.handled + 1, due.millis());
        call.timer = call.core.stage.is_some().then_some(due);
        match pattern.due_at(&entry)?.filter(|later| *later > call.due) {
            Some(later) => call.set_timer_again(later, &entry),
            None => pattern.on_timer(&entry, call)?,
        }
    }
    Ok(true)
}

impl Operator for Stepwise {
    fn core(&self) -> &Core {
        &self.core
    }

    fn core_mut(&mut self) -> &mut Core {
        &mut self.core
    }

    fn rows_per_call(&self) -> usize {
        self.core.options.limits.rows_per_call.clamp(1, ROWS_PER_CALL_MAX)
    }

    fn process(&mut self, rows: &Batch, end: Offset, step: &mut Step<'_>) -> Result<usize, Setback> {
        if self.prepared.take_if(|rest| !rest.continues_with(rows)).is_some() {
            self.plugin.forget();
        }

        let rest = self.prepared.take();
        let ((count, rest), outcome) = self.attempt(step, |pattern, call| {
            let prepared = match rest {
                Some(rest) => rest,
                None => Prepared::new(rows, call)?,
            };
            let count = take_rows(pattern, call, rows, &prepared)?;
            Ok((count, prepared.rest(count, call.plugin)))
        })?;

        self.prepared = rest;
        self.core.settle_rows(outcome, rows, count, end, step);
        Ok(count)
    }

    fn catch_up(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        let most = self.core.options.limits.firings_per_call.max(1);
        let (mut limit, mut is_repeated, mut given_up) = (most, false, None::<String>);
        while let Some(due) = self.next_due()? {
            if given_up.is_none() && self.core.is_step_full(step) {
                return Err(Halt::Yield);
            }
            let (mut handled, is_giving_up) = (0, given_up.is_some());
            let done = self.attempt(step, |pattern, call| {
                call.is_giving_up = is_giving_up;
                let done = match due {
                    Due::Timers => fire_timers(pattern, call, limit).map(drop),
                    Due::Updates(from) => call.emit_updates(pattern, &from, limit),
                };
                handled = call.handled;
                if let Some(reason) = given_up.take() {
                    call.give_up_pending(&reason);
                }
                done
            });
            match done {
                Ok(((), outcome)) => {
                    self.core.settle(outcome, step);
                    step.has_progressed = true;
                    (limit, is_repeated) = (most.min(2 * limit), false);
                }
                Err(setback) => match self.core.remedy(setback, handled, is_repeated, step)? {
                    Remedy::Split => limit = handled.div_ceil(2),
                    Remedy::Repeat => (limit, is_repeated) = (1, true),
                    Remedy::GiveUp(reason) if is_giving_up => return Err(Halt::Stop(reason)),
                    Remedy::GiveUp(reason) => (limit, given_up) = (1, Some(reason)),
                },
            }
        }
        Ok(())
    }

    fn emit_if_due(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        match self.core.schedule.is_due(Action::Emit, self.core.options.emit_interval) {
            true => self.emit_outstanding(step),
            false => Ok(()),
        }
    }

    fn emit_outstanding(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        if std::mem::take(&mut self.core.has_unemitted_entries) {
            // After a crash, the rows could be cut into other intervals. The task would then not know that it has emitted
            // this session, and would never withdraw it.
            if matches!(self.core.options.definition, Definition::Session(_)) {
                self.core.commit(step);
            }
            self.emission = Some(first_update());
        }
        match self.emission {
            Some(_) => self.catch_up(step),
            None => Ok(()),
        }
    }

    fn next_close(&mut self) -> Result<Option<Timestamp>, StoreError> {
        self.core.entries.next_event_timer()
    }

    fn needed_time(&self) -> Result<Option<Timestamp>, StoreError> {
        let entries = &self.core.entries;
        entries.latest_of_event_timers(|due, entry| self.pattern.releases_at(due, entry, entries))
    }

    fn entries(&mut self, query: &StateQuery) -> Result<StatePage, QueryError> {
        let table = Key::new(self.pattern.table(&query.store));
        let mut page = self
            .core
            .entries
            .page(table, query, |mut parts, Stored { time, value, .. }| {
                let key = parts.bytes()?;
                let (window, time) = self.pattern.window_and_time(parts, time)?;
                let timestamp = Some(Timestamp::from_millis(time));
                Ok(Some(StateEntry {
                    key,
                    window,
                    timestamp,
                    value,
                }))
            })?;
        let mut call = Call::new(&mut self.core, &mut self.plugin);
        self.pattern.complete(&mut page, &mut call)?;
        Ok(page)
    }

    fn render(&mut self, page: &mut StatePage) -> Result<(), CallError> {
        match &mut self.plugin {
            Plugin::Aggregator(aggregator) => super::fire::render(aggregator.as_mut(), &self.core.options, page),
            _ => Ok(()),
        }
    }
}
