//! Runs a transform: whole batches go to the plugin, which may keep state and set timers.
//!
//! An event-time timer fires right after the row that makes it due. A call that turns out to have gone past such a row
//! is taken back and repeated up to it, so results do not depend on how rows are batched. The same is done for a rejected
//! row if the call has changed the state. In a stage, the timer fires right before that row.
//!
//! The plugins of a table are different: a row that they reject keeps its effect, which is to delete its earlier value.
//!
//! The plugin forgets each call that is taken back, so its memory is never ahead of its stores.

mod stores;

use std::sync::{Arc, Mutex, PoisonError};

use deployment::stage::{DEDUPE_KEY_HEADER, StateAction};
use model::{Offset, Timestamp};
use plugin::output::OUTPUT_BYTES_MAX;
use plugin::state::{Clock, SharedState, StatePage, StateQuery, Timer};
use plugin::{Batch, CallError, Output, OutputBounds, Row, Transform};

use super::operator::{Core, Operator};
use super::outcome::Outcome;
use super::row_parts::{header_bytes, reasons};
use super::setback::{Halt, Setback};
use super::step::Step;
use super::work::Remedy;
use super::{DeadLetter, DeadLetterSource, QueryError, Refused, ResultRow};
use crate::store::StoreError;
use crate::window::TIME_MS_MAX;
use stores::Stores;

/// After a call was cut short, this many rows get a call each. They cost about as much as one restart of an interpreter, and such
/// a call is taken back only if its row changes the state and is then rejected.
const SINGLE_ROWS: usize = 512;

pub(super) struct Transforming {
    core: Core,
    plugin: Box<dyn Transform>,
    /// See [`SINGLE_ROWS`].
    single_rows_left: usize,
    /// The rows whose state would fill half of a call, judging by the last one. A call that needs more than all of it fails.
    fitting_rows: usize,
}

impl Transforming {
    pub(super) fn new(core: Core, plugin: Box<dyn Transform>) -> Self {
        Transforming {
            core,
            plugin,
            single_rows_left: 0,
            fitting_rows: usize::MAX,
        }
    }

    /// Undoes a failed call, in the stores and in the plugin.
    fn take_back(&mut self) {
        self.core.entries.roll_back();
        self.plugin.forget();
    }

    /// Undoes a call that has succeeded, but has gone too far.
    fn cut_short(&mut self, step: &mut Step<'_>) {
        self.take_back();

        if self.plugin.restarts_to_forget() {
            self.single_rows_left = SINGLE_ROWS;
            step.traps += 1;
        }
    }

    /// Whether the failed call is worth repeating, because the plugin would now leave a part of its results for later.
    fn can_do_less(&mut self, setback: &Setback) -> bool {
        !matches!(setback, Setback::Halt(_)) && self.plugin.resize_calls(true)
    }

    fn note_success(&mut self, rows: usize) {
        self.plugin.resize_calls(false);
        self.core.tally.has_found_partner |= self.plugin.has_found_partner();

        let room_bytes = self.core.options.limits.call_state_bytes() / 2;
        let fitting = rows
            .saturating_mul(room_bytes)
            .checked_div(self.core.entries.written_bytes());
        self.fitting_rows = fitting.unwrap_or(usize::MAX);
    }

    /// Calls the plugin with the task's state. Also returns the earliest event-time timer that it has set.
    fn call<T>(
        &mut self,
        call: impl FnOnce(&mut dyn Transform, &SharedState) -> Result<T, CallError>,
    ) -> Result<(T, Option<Timestamp>), Setback> {
        self.core.calls.guest_calls += 1;
        let (returned, earliest) = self.lend_state(call)?;
        Ok((returned?, earliest))
    }

    fn lend_state<T>(
        &mut self,
        call: impl FnOnce(&mut dyn Transform, &SharedState) -> T,
    ) -> Result<(T, Option<Timestamp>), Setback> {
        let stores = Arc::new(Mutex::new(Stores::borrow(&mut self.core)));
        let returned = call(self.plugin.as_mut(), &(stores.clone() as SharedState));

        let mut stores = stores.lock().unwrap_or_else(PoisonError::into_inner);
        Ok((returned, stores.give_back(&mut self.core)?))
    }

    /// The time by which a row can move stream time. An invalid or future time does not count, but its row is transformed all
    /// the same.
    fn counted_time(&self, row: &Row<'_>) -> Option<Timestamp> {
        let (time, core) = (row.timestamp(), &self.core);
        if let Some(stage) = &core.stage {
            return stage.time_of(row.offset());
        }
        let is_valid = (0..=TIME_MS_MAX).contains(&time.millis()) && core.future_rejection(row, time).is_none();
        (is_valid && core.has_event_time(row)).then_some(time)
    }

    /// Returns the outcome of all rows, or the number of rows with which to repeat the call.
    fn transform(&mut self, rows: &Batch, step: &mut Step<'_>) -> Result<Result<Outcome, usize>, Setback> {
        let times: Vec<_> = rows
            .rows()
            .map(|row| self.core.event_time(&row, row.timestamp()))
            .collect();
        let mut outcome = self.core.outcome();
        if let Some(invalid) = times.iter().position(Result::is_err) {
            let (Err(reason), 1) = (&times[0], rows.len()) else {
                return Ok(Err(invalid.max(1)));
            };
            outcome.give_up(&rows.row(0), reason.clone());
            return Ok(Ok(outcome));
        }
        let timed = rows.with_timestamps(times.into_iter().flatten());
        let (before, counted) = (
            outcome.stream_time,
            Vec::from_iter(timed.rows().map(|row| self.counted_time(&row))),
        );
        let mut reached = before;
        for (row, time) in timed.rows().zip(&counted) {
            self.core.check_time_unit(&row, row.timestamp(), reached)?;
            reached = reached.max(*time);
        }
        let fires_after_row = self.core.stage.is_none();
        let rows_until = |due: Option<Timestamp>| {
            let due = Some(due?);
            let first = counted.iter().position(|time| before.max(*time) >= due)?;
            let count = if fires_after_row { first + 1 } else { first.max(1) };
            (count < rows.len()).then_some(count)
        };
        if let Some(count) = rows_until(self.core.entries.next_event_timer()?) {
            return Ok(Err(count));
        }
        if self.core.options.runs_script()
            && let Some(count) = rows_that_show_stream_time(&timed, before, &counted)
        {
            return Ok(Err(count));
        }
        if let Some(late) = self.refuse_late(&timed, &counted) {
            return Ok(late);
        }
        let mut output = Output::of_rows(self.core.options.outputs, &timed);
        let (rejections, earliest) = self.call(|plugin, state| plugin.transform(&timed, state, &mut output))?;
        plugin::keying::check_rejections(&rejections, rows.len())?;
        if let Some(count) = rows_until(earliest) {
            self.cut_short(step);
            return Ok(Err(count));
        }
        let (rejected, mut header_total) = (reasons(&rejections), 0);
        let has_rows = self.core.options.has_rows();
        if let Some(first) = rejected
            .keys()
            .next()
            .filter(|_| !has_rows && self.core.entries.written_bytes() > 0)
        {
            self.cut_short(step);
            if rows.len() > 1 {
                return Ok(Err((*first).max(1)));
            }
        }
        // Without state, it does not matter which task gets a key.
        if self.core.entries.written_bytes() > 0 {
            timed
                .rows()
                .for_each(|row| self.core.sample(&row, row.key(), &mut outcome));
        }
        let latest = timed
            .rows()
            .map(|row| row.timestamp())
            .max()
            .unwrap_or(Timestamp::from_millis(0));
        let (mut has_result, mut knows_origins) = (vec![has_rows; rows.len()], true);
        for row in output.into_rows() {
            let origin = row.origin.map(|origin| timed.row(origin as usize));
            match origin {
                Some(origin) => has_result[origin.index()] = true,
                None => knows_origins = false,
            }
            if !has_rows && origin.is_some_and(|origin| rejected.contains_key(&origin.index())) {
                continue;
            }
            let mut result = ResultRow::of(row, origin.map_or(latest, |origin| origin.timestamp()));
            result.cause = origin.map(|origin| origin.offset());
            result.headers.splice(
                ..0,
                origin
                    .iter()
                    .filter(|_| self.plugin.inherits_headers())
                    .flat_map(Row::copied_headers),
            );
            if let Some(origin) = origin {
                origin.disown(result.value.as_deref(), &mut result.headers);
                origin.restore(&mut result.value, &mut result.headers);
            }
            header_total += header_bytes(&result.headers) + size_of_val(&result.headers[..]);
            if header_total > OUTPUT_BYTES_MAX {
                return Err(Setback::TooLarge(format!(
                    "the headers of the record's results exceed {OUTPUT_BYTES_MAX} bytes"
                )));
            }
            outcome.results.push(result);
        }
        let accepted = (0..rows.len()).filter(|row| !rejected.contains_key(row));
        outcome.unused.filtered = accepted
            .clone()
            .filter(|row| knows_origins && !has_result[*row])
            .count() as u64;
        outcome.stream_time = accepted.map(|row| counted[row]).fold(before, Option::max);
        for (row, reason) in rejected {
            outcome.give_up(&rows.row(row), reason);
        }
        self.core.finish_results(&mut outcome)?;
        Ok(Ok(outcome))
    }

    /// A `dedupe` step may have forgotten what a row repeats that is behind stream time by more than its span. `times` has the
    /// stream time at each row. Returns `None` if no row is late, and otherwise what [`Transforming::transform`] does.
    fn refuse_late(&self, rows: &Batch, times: &[Option<Timestamp>]) -> Option<Result<Outcome, usize>> {
        let &StateAction::Dedupe { within_ms } = self.core.options.state_action()? else {
            return None;
        };
        let late_at = |row: &Row<'_>| {
            let is_far_ahead = |now: &Timestamp| now.millis().saturating_sub(row.timestamp().millis()) > within_ms;
            times[row.index()].filter(|now| row.value().is_some() && is_far_ahead(now))
        };
        let is_late = late_at(&rows.row(0)).is_some();
        if let Some(count) = rows.rows().position(|row| late_at(&row).is_some() != is_late) {
            return Some(Err(count));
        }
        let mut outcome = is_late.then(|| self.core.outcome())?;
        for row in rows.rows() {
            let now = late_at(&row)?;
            outcome.stream_time = outcome.stream_time.max(Some(now));
            outcome.observe(row.timestamp());
            outcome.refuse(&row, Refused::Late { windows: 1, of: 1 });
            outcome.keep_late(&self.core.options, &row, row.timestamp(), now);
        }
        for letter in &mut outcome.late {
            if let Some(at) = letter.headers.iter().rposition(|it| it.name == DEDUPE_KEY_HEADER) {
                letter.key = letter.headers.remove(at).value;
            }
        }
        Some(Ok(outcome))
    }

    fn begin_call(&mut self, step: &mut Step<'_>) {
        self.core.make_room(self.core.options.limits.call_state_bytes(), step);
        self.core.entries.begin_call();
    }

    /// The clock that has a due timer, and its time.
    fn due_clock(&mut self) -> Result<Option<(Clock, Timestamp)>, StoreError> {
        for (clock, now) in [
            (Clock::EventTime, self.core.stream_time),
            (Clock::WallClock, self.core.wall_clock),
        ] {
            if let Some(now) = now
                && self.core.entries.first_timer(clock, now)?.is_some()
            {
                return Ok(Some((clock, now)));
            }
        }
        Ok(None)
    }

    fn fire(&mut self, timers: &[Timer]) -> Result<Outcome, Setback> {
        let mut outcome = self.core.outcome();
        let Some(last) = timers.last() else { return Ok(outcome) };
        let mut output = Output::new(OutputBounds {
            outputs: self.core.options.outputs,
            origins: 0,
        });
        self.call(|plugin, state| plugin.on_timers(timers, state, &mut output))?;
        let rows = output.into_rows().into_iter();
        outcome.results = rows.map(|row| ResultRow::of(row, last.at)).collect();
        self.core.finish_results(&mut outcome)?;
        Ok(outcome)
    }

    fn give_up_timers(&self, timers: Vec<Timer>, reason: &str) -> Outcome {
        let mut outcome = self.core.outcome();
        for timer in timers {
            outcome.bury(DeadLetter {
                input: 0,
                source: DeadLetterSource::Result(None),
                key: Some(timer.key),
                value: Some(timer.tag.into()),
                headers: Vec::new(),
                timestamp: timer.at,
                reason: format!("a timer failed: {reason}"),
            });
        }
        outcome
    }
}

/// A script counts a key's idle time from stream time, which it takes to be the latest timestamp so far. Returns the number of rows
/// for which that holds, unless it does for all. A filtered record, for example, moves stream time without a row.
fn rows_that_show_stream_time(rows: &Batch, before: Option<Timestamp>, counted: &[Option<Timestamp>]) -> Option<usize> {
    let mut shown = before;
    let mut stream_time = before;
    rows.rows().zip(counted).position(|(row, time)| {
        let own = Some(row.timestamp());
        shown = shown.max(own);
        stream_time = stream_time.max(*time);
        row.index() > 0 && shown != stream_time.max(own)
    })
}

impl Operator for Transforming {
    fn core(&self) -> &Core {
        &self.core
    }

    fn core_mut(&mut self) -> &mut Core {
        &mut self.core
    }

    fn rows_per_call(&self) -> usize {
        if self.single_rows_left > 0 {
            return 1;
        }
        self.core.options.limits.rows_per_call.min(self.fitting_rows).max(1)
    }

    fn process(&mut self, all: &Batch, end: Offset, step: &mut Step<'_>) -> Result<usize, Setback> {
        self.begin_call(step);
        let mut fewer: Option<Batch> = None;
        // Each round has fewer rows or results, and one row always has an outcome.
        loop {
            let rows = fewer.as_ref().unwrap_or(all);
            let count = rows.len();
            let transformed = match self.transform(rows, step).inspect_err(|_| self.take_back()) {
                Err(setback) if count == 1 && self.can_do_less(&setback) => continue,
                other => other?,
            };
            match transformed {
                Ok(outcome) => {
                    self.note_success(count);
                    self.single_rows_left = self.single_rows_left.saturating_sub(1);
                    self.core.settle_rows(outcome, all, count, end, step);
                    return Ok(count);
                }
                Err(count) => {
                    self.core.entries.roll_back();
                    fewer = Some(all.slice(0..count));
                }
            }
        }
    }

    fn catch_up(&mut self, step: &mut Step<'_>) -> Result<(), Halt> {
        let most = self.core.options.limits.firings_per_call.max(1);
        let (mut limit, mut is_repeated, mut given_up) = (most, false, None::<String>);
        while let Some((clock, now)) = self.due_clock()? {
            if given_up.is_none() && self.core.is_step_full(step) {
                return Err(Halt::Yield);
            }
            self.begin_call(step);
            let timers = stores::take_timers(&mut self.core, clock, now, limit)?;
            let count = timers.len();
            let fired = match given_up.take() {
                Some(reason) => Ok(self.give_up_timers(timers, &reason)),
                None => self.fire(&timers),
            };
            match fired.inspect_err(|_| self.take_back()) {
                Ok(outcome) => {
                    self.plugin.resize_calls(false);
                    self.core.settle(outcome, step);
                    step.has_progressed = true;
                    (limit, is_repeated) = (most.min(2 * limit), false);
                }
                Err(setback) if self.can_do_less(&setback) => {}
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
        self.core.entries.next_event_timer()
    }

    fn needed_time(&self) -> Result<Option<Timestamp>, StoreError> {
        // The timers of `dedupe` only forget ids.
        if self.core.options.state_action() != Some(&StateAction::Module) || self.core.options.runs_script() {
            return Ok(None);
        }

        // A timer at the end of all times would make every later record late.
        let time_ms_max = self.core.time_ms_max();
        self.core
            .entries
            .latest_of_event_timers(|due, _| Ok((due < time_ms_max).then_some(due)))
    }

    fn entries(&mut self, query: &StateQuery) -> Result<StatePage, QueryError> {
        let mut page = stores::page(&self.core, query)?;
        let (rendered, _) = self.lend_state(|plugin, state| plugin.render(&query.store, &mut page, state))?;
        rendered?;
        Ok(page)
    }
}
