//! What one plugin call has produced, apart from its state. It is applied only if the whole call succeeds.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use deployment::dead_letter::REKEY_ARRIVAL;
use deployment::operation::TimeSource;
use deployment::tally::{RecordCounts, SampledKey};
use deployment::time_fields::TimeField;
use model::{Offset, Timestamp};
use plugin::calendar::unix_millis;
use plugin::json_field::{JsonFields, split_unit};
use plugin::{Batch, Header, Keys, Row};

use super::operator::Core;
use super::row_parts::{header_bytes, reasons};
use super::setback::Setback;
use super::stage::{Partial, ResultCounts};
use super::step::Step;
use super::{Counters, DeadLetter, DeadLetterSource, InvalidTimestamps, Refusal, Refused, ResultRow, TaskOptions};
use crate::definition::Definition;
use crate::emit::{WINDOW_PARTIAL, window_header_bytes};
use crate::window::TIME_MS_MAX;

/// A Unix time of this size is read as milliseconds, and the next larger one as seconds.
pub(super) const NINE_DIGITS_MS: Range<i64> = 100_000_000..1_000_000_000;

/// A task looks for a time field in the first rows of each input, and then in one row of each interval.
const FIRST_INSPECTED_ROWS: u64 = 128;
const INSPECTION_INTERVAL_ROWS: u64 = 4_096;
/// A row that is further behind has a time that was never set or has the wrong unit. It says nothing about the grace period.
pub(super) const DISORDER_MS_MAX: u64 = 30 * 365 * 86_400_000;

#[derive(Clone, Default)]
pub(super) struct Outcome {
    pub stream_time: Option<Timestamp>,
    /// See [`Core::withholds_time`] and [`deployment::tally::Tally::withheld_time`].
    withholds_time: bool,
    withheld_time: Option<Timestamp>,
    /// The task's very first event time, if this call has seen it.
    first_time: Option<Timestamp>,
    /// See [`deployment::tally::Tally::behind_ms`].
    behind_ms: u64,
    pub had_harmful_disorder: bool,
    pub has_found_partner: bool,
    pub has_changed_value: bool,
    unused_time: Option<TimeField>,
    pub results: Vec<ResultRow>,
    /// Set by [`Core::finish_results`].
    pub result_bytes: usize,
    pub of_results: ResultCounts,
    pub dead_letters: Vec<DeadLetter>,
    pub late: Vec<DeadLetter>,
    pub refusals: Vec<Refusal>,
    /// The rows that count as late, in order.
    late_offsets: Vec<Offset>,
    pub counters: Counters,
    /// The rows that are not simply used.
    pub unused: RecordCounts,
    /// The number of rows that wait no longer.
    pub released: u64,
    sampled_keys: Vec<SampledKey>,
    has_changed_keys: bool,
}

type KeyAndTime<'a> = (Option<&'a [u8]>, Timestamp);

/// The keys, event times and rejections that a plugin has assigned to the rows of a call.
#[derive(Default)]
pub(super) struct Assigned {
    keys: Option<Keys>,
    pub rejected: BTreeMap<usize, String>,
}

impl Assigned {
    pub(super) fn new(keys: Option<Keys>) -> Self {
        let rejected = reasons(keys.as_ref().map_or(&[], Keys::rejections));
        Assigned { keys, rejected }
    }

    #[inline]
    pub(super) fn key<'a>(&'a self, row: &Row<'a>) -> Option<&'a [u8]> {
        let assigned = self.keys.as_ref().and_then(|keys| keys.key(row.index()));
        assigned.unwrap_or_else(|| row.key())
    }

    #[inline]
    pub(super) fn time(&self, row: &Row<'_>) -> Timestamp {
        let assigned = self.keys.as_ref().and_then(|keys| keys.timestamp(row.index()));
        assigned.unwrap_or_else(|| row.timestamp())
    }
}

impl Outcome {
    /// Records an event time. Returns whether stream time advanced.
    #[inline]
    pub(super) fn observe(&mut self, event_time: Timestamp) -> bool {
        let is_ahead = self.stream_time < Some(event_time);
        if is_ahead {
            if self.stream_time.is_none() && self.withheld_time.is_none() {
                self.first_time = Some(event_time);
            }
            match self.withholds_time {
                true => self.withheld_time = self.withheld_time.max(Some(event_time)),
                false => self.stream_time = Some(event_time),
            }
        } else if let Some(now) = self.stream_time
            && let behind_ms @ ..DISORDER_MS_MAX = now.millis().abs_diff(event_time.millis())
        {
            self.behind_ms = self.behind_ms.max(behind_ms);
        }
        is_ahead && !self.withholds_time
    }

    /// Records the disorder of a partial result's records.
    pub(super) fn observe_partial(&mut self, partial: Partial) {
        if self.stream_time.is_some() {
            self.behind_ms = self.behind_ms.max(partial.behind_ms.into());
        }
    }

    /// See [`Core::latest_time`].
    #[inline]
    pub(super) fn latest_time(&self) -> Option<Timestamp> {
        self.stream_time.max(self.withheld_time)
    }

    /// The row goes to the dead-letter topic.
    pub(super) fn give_up(&mut self, row: &Row<'_>, reason: String) {
        self.bury(letter(row, reason));
    }

    pub(super) fn bury(&mut self, mut letter: DeadLetter) {
        plugin::error::shorten(&mut letter.reason);
        self.counters.rejected += 1;
        match letter.source {
            DeadLetterSource::Row(_) => self.unused.rejected += 1,
            DeadLetterSource::Window(_) | DeadLetterSource::Result(_) => self.unused.rejected_results += 1,
        }
        self.dead_letters.push(letter);
    }

    /// Counts and logs a skipped row.
    pub(super) fn refuse(&mut self, row: &Row<'_>, why: Refused) {
        match why {
            Refused::NullKey => {
                self.counters.null_keys += 1;
                self.unused.without_key += 1;
            }
            Refused::NullValue => self.unused.filtered += 1,
            Refused::Late { windows, of } => {
                self.counters.late += u64::from(windows);
                self.counters.late_rows += u64::from(windows == of);
                match windows == of {
                    true => self.count_late(row),
                    false => self.unused.partly_late += 1,
                }
            }
        }
        let (input, offset) = (row.input(), row.offset());
        self.refusals.push(Refusal { input, offset, why });
    }

    pub(super) fn count_late(&mut self, row: &Row<'_>) {
        self.unused.late += 1;
        self.late_offsets.push(row.offset());
    }

    /// Keeps a row that was too late to have any effect, if the task has a late topic.
    pub(super) fn keep_late(&mut self, options: &TaskOptions, row: &Row<'_>, event_time: Timestamp, now: Timestamp) {
        if options.keeps_late_rows {
            let behind_ms = now.millis().saturating_sub(event_time.millis());
            let reason = format!("event time {event_time} is {behind_ms} ms behind stream time {now}");
            self.late.push(letter(row, reason));
        }
    }

    /// Each result must fit into a record.
    pub(super) fn check_results(&mut self, options: &TaskOptions) -> Result<(), Setback> {
        let limit = options.limits.result_bytes;
        for result in &self.results {
            let size = result_size_bytes(result, options);
            if size > limit {
                let reason = format!("a result for this record is {size} bytes, the limit is {limit}");
                return Err(Setback::TooLarge(reason));
            }
            self.result_bytes += size;
        }
        Ok(())
    }
}

impl Core {
    pub(super) fn outcome(&self) -> Outcome {
        Outcome {
            stream_time: self.stream_time,
            withholds_time: self.withholds_time,
            withheld_time: self.tally.withheld_time,
            ..Outcome::default()
        }
    }

    /// Returns the row's key and event time, or `None` if the row has become a dead letter.
    #[inline]
    pub(super) fn admit<'a>(
        &self,
        row: &Row<'a>,
        assigned: &'a Assigned,
        outcome: &mut Outcome,
    ) -> Result<Option<KeyAndTime<'a>>, Setback> {
        let time = match assigned.rejected.get(&row.index()) {
            Some(reason) => Err(reason.clone()),
            None => self.event_time(row, assigned.time(row)),
        };
        if let Ok(time) = time {
            self.check_time_unit(row, time, outcome.latest_time())?;
            let number = self.rows_since_start[row.input() as usize] + row.index() as u64;
            if number < FIRST_INSPECTED_ROWS || number.is_multiple_of(INSPECTION_INTERVAL_ROWS) {
                self.look_for_time_field(row, time, outcome);
            }
        }
        let reason = match time {
            Err(reason) => reason,
            Ok(time) if let Some(reason) = self.range_rejection(time) => {
                if self.options.invalid_timestamps == InvalidTimestamps::Stop {
                    return Err(Setback::Invalid(format!("offset {}: {reason}", row.offset())));
                }
                reason
            }
            Ok(time) => match self.future_rejection(row, time) {
                Some(reason) if self.options.definition.closes_by_time() => {
                    outcome.counters.future_rows += 1;
                    reason
                }
                future => match (assigned.key(row), self.key_bytes_max()) {
                    (Some(key), limit) if key.len() > limit => {
                        format!("the key has {} bytes, the limit is {limit}", key.len())
                    }
                    (Some(key), _) if assigned.keys.is_some() && self.stage.is_some() && Some(key) != row.key() => {
                        "the module has chosen another key than the record's, which would give a partial result for each \
                         partition; add a `key` step with the same key before this step"
                            .to_owned()
                    }
                    (key, _) => {
                        outcome.has_changed_keys |= assigned.keys.is_some() && key.is_some() && key != row.key();
                        self.sample(row, key, outcome);
                        return Ok(Some((key, future.map_or(time, |_| self.time_of_future_row(row, time)))));
                    }
                },
            },
        };
        outcome.give_up(row, reason);
        Ok(None)
    }

    #[cold]
    fn look_for_time_field(&self, row: &Row<'_>, time: Timestamp, outcome: &mut Outcome) {
        let needs_time = match &self.options.definition {
            Definition::Transform => false,
            Definition::StreamTable(_) => true,
            other => other.closes_by_time(),
        };
        // The rows of a stage get their timestamps from its front.
        let uses_timestamp = self.options.time == TimeSource::Record && time == row.timestamp() && self.stage.is_none();
        if needs_time
            && uses_timestamp
            && self.tally.unused_times[row.input() as usize].is_none()
            && outcome.unused_time.is_none()
        {
            let arrival_ms = self.arrival(row).map(Timestamp::millis);
            outcome.unused_time = row
                .value()
                .and_then(|value| TimeField::find(value, time.millis(), arrival_ms));
        }
    }

    /// A rekey keeps no state by key, so its input may have a key in any partition.
    #[inline]
    pub(super) fn sample(&self, row: &Row<'_>, key: Option<&[u8]>, outcome: &mut Outcome) {
        if !matches!(self.options.definition, Definition::Rekey { .. })
            && let Some(key) = key.filter(|key| !self.options.is_placed_by_fields(key))
            && let Some(key) = self.tally.keys[row.input() as usize].candidate(key, self.task_partition)
        {
            outcome.sampled_keys.push(key);
        }
    }

    /// Without a unit, a number of 9 digits is milliseconds and one of 10 is seconds. Times that grow from the one to the other
    /// would jump by 31 years.
    #[inline]
    pub(super) fn check_time_unit(
        &self,
        row: &Row<'_>,
        time: Timestamp,
        before: Option<Timestamp>,
    ) -> Result<(), Setback> {
        const TEN_DIGITS_AS_SECONDS_MS: i64 = 1_000_000_000_000;
        if let TimeSource::Field(name) = &self.options.time
            && before.is_some_and(|before| NINE_DIGITS_MS.contains(&before.millis()))
            && time.millis() >= TEN_DIGITS_AS_SECONDS_MS
            && split_unit(name).is_none()
            && is_read_as_seconds(row, name, time)
        {
            return Err(Setback::Invalid(format!(
                "offset {}: the times in field {name:?} have grown beyond 9 digits, so their unit is unclear; set time to \
                 field:{name}:ms if they are milliseconds, or to field:{name}:s and replay the processor",
                row.offset()
            )));
        }
        Ok(())
    }

    /// Running totals and joined tables give all later results of a key its latest time, which the output could reject.
    fn time_of_future_row(&self, row: &Row<'_>, time: Timestamp) -> Timestamp {
        match self.options.definition {
            Definition::Aligned(_) | Definition::TableTable(_) => self.arrival(row).unwrap_or(time),
            _ => time,
        }
    }

    /// A tombstone has no time field. Its timestamp stands in, but may be that of a load of old rows, so it moves no clock.
    #[inline]
    pub(super) fn has_event_time(&self, row: &Row<'_>) -> bool {
        row.value().is_some()
            || match &self.stage {
                Some(stage) => stage.has_time(row.offset()),
                None => !matches!(self.options.time, TimeSource::Field(_)),
            }
    }

    /// `assigned` is the time from the record or the plugin. Fails with the reason to reject the row.
    #[inline]
    pub(super) fn event_time(&self, row: &Row<'_>, assigned: Timestamp) -> Result<Timestamp, String> {
        match (&self.options.time, row.value()) {
            (TimeSource::Record, _) => Ok(assigned),
            (TimeSource::Append, _) | (TimeSource::Field(_), None) => Ok(row.timestamp()),
            // A clock that is set back must not make rows late.
            (TimeSource::Processing, _) => Ok(self.wall_clock.max(self.stream_time).unwrap_or(assigned)),
            (TimeSource::Field(name), Some(value)) => JsonFields::parse_for(value, name)?
                .time(name)
                .map(Timestamp::from_millis),
        }
    }

    /// The reason to reject an event time that has no window.
    #[inline]
    pub(super) fn range_rejection(&self, event_time: Timestamp) -> Option<String> {
        let max_ms = self.time_ms_max();
        (!(0..=max_ms).contains(&event_time.millis()))
            .then(|| format!("the event time {event_time} is not between 0 and {max_ms}"))
    }

    /// The reason to reject an event time that would close the windows of all rows with a correct clock.
    #[inline]
    pub(super) fn future_rejection(&self, row: &Row<'_>, event_time: Timestamp) -> Option<String> {
        let arrival = self.options.max_future_ms.and_then(|_| self.arrival(row))?;
        self.rejection_by_arrival(event_time, arrival)
    }

    #[inline]
    pub(super) fn rejection_by_arrival(&self, event_time: Timestamp, arrival: Timestamp) -> Option<String> {
        let limit_ms = self.options.max_future_ms?;
        let ahead_ms = event_time.millis().saturating_sub(arrival.millis());
        (ahead_ms > limit_ms && self.options.time != TimeSource::Processing)
            .then(|| format!("event time {event_time} is {ahead_ms} ms in the future; max_future_ms is {limit_ms}"))
    }

    /// When the row, or the original that a rekey has copied, arrived at its broker.
    #[inline]
    pub(super) fn arrival(&self, row: &Row<'_>) -> Option<Timestamp> {
        first_arrival(row, self.arrival_at(row.input(), row.offset()))
    }

    /// The node's clock would give a row another verdict in a backlog or a replay, so it only stands in. The operator of a stage
    /// knows no arrivals, because the first stage has judged them.
    #[inline]
    pub(super) fn arrival_at(&self, input: u32, offset: Offset) -> Option<Timestamp> {
        let arrival = self.arrivals[input as usize].time_of(offset).or(self.wall_clock);
        arrival.filter(|_| self.stage.is_none())
    }

    /// The local store takes keys below 64 KiB. An entry's key can be twice as long as the row's.
    fn key_bytes_max(&self) -> usize {
        match self.options.definition {
            Definition::Aligned(_) => 65_526,
            _ => 32_000,
        }
    }

    #[inline]
    pub(super) fn time_ms_max(&self) -> i64 {
        match &self.options.definition {
            Definition::Aligned(aligned) => aligned.windows.time_ms_max(),
            _ => TIME_MS_MAX,
        }
    }

    /// Applies the outcome of the first `count` rows. `end` is the position after all of `rows`.
    pub(super) fn settle_rows(
        &mut self,
        mut outcome: Outcome,
        rows: &Batch,
        count: usize,
        end: Offset,
        step: &mut Step<'_>,
    ) {
        let last = rows.row(count - 1).offset();
        let records = self.record_count(rows, count);
        if self.stage.is_some() {
            self.pass_released(last, &mut outcome, step);
        } else {
            if outcome.first_time.is_some() && self.has_skipped_to(rows.row(0).offset()) {
                self.tally.joined_at_ms = outcome.first_time.map(Timestamp::millis);
            }
            self.positions[rows.input() as usize] = if count < rows.len() {
                rows.row(count).offset()
            } else {
                end
            };
        }
        self.track_rejections(&outcome, rows, count);
        self.track_late_keys(&mut outcome, rows, count);
        self.counters.processed += records;
        self.rows_since_start[rows.input() as usize] += count as u64;
        self.last_row = Some((rows.input(), last));
        if let Some(field) = outcome.unused_time.take() {
            self.tally.unused_times[rows.input() as usize] = Some(field);
        }
        for key in &outcome.sampled_keys {
            self.tally.keys[rows.input() as usize].add(*key, self.task_partition);
        }
        self.settle_counted(outcome, records, step);
    }

    /// `None` unless the row is a partial result.
    #[inline]
    pub(super) fn partial(&self, row: &Row<'_>) -> Option<Partial> {
        self.stage.as_ref()?.partial(row.offset())
    }

    /// The number of records that the first `count` rows stand for.
    fn record_count(&self, rows: &Batch, count: usize) -> u64 {
        if !self.options.takes_partials() {
            return count as u64;
        }
        let records = |row| self.partial(&row).map_or(1, |partial| partial.records.get());
        rows.rows().take(count).map(records).map(u64::from).sum()
    }

    pub(super) fn settle(&mut self, outcome: Outcome, step: &mut Step<'_>) {
        self.settle_counted(outcome, 0, step);
    }

    fn settle_counted(&mut self, mut outcome: Outcome, rows: u64, step: &mut Step<'_>) {
        self.mark_partial(&mut outcome.results);
        if let Some(stage) = &mut self.stage {
            stage.account(&mut outcome, rows, &self.options);
        }
        self.apply(outcome, rows, step);
    }

    /// Applies an outcome whose offsets are those of the input.
    pub(super) fn apply(&mut self, outcome: Outcome, rows: u64, step: &mut Step<'_>) {
        self.tally.add(rows, outcome.released, outcome.unused, self.wall_clock);
        self.tally.behind_ms = self.tally.behind_ms.max(outcome.behind_ms);
        self.tally.had_harmful_disorder |= outcome.had_harmful_disorder;
        self.tally.has_found_partner |= outcome.has_found_partner;
        self.tally.has_changed_value |= outcome.has_changed_value;
        self.stream_time = outcome.stream_time;
        self.tally.withheld_time = outcome.withheld_time.filter(|it| Some(*it) > outcome.stream_time);
        step.traps += outcome.of_results.traps;
        self.counters.add(&outcome.counters);
        self.has_changed_keys |= outcome.has_changed_keys;
        self.uncommitted.is_changed = true;
        step.add_results(outcome.results, outcome.result_bytes);
        step.delivery.dead_letters.extend(outcome.dead_letters);
        step.delivery.late.extend(outcome.late);
        step.delivery.refusals.extend(outcome.refusals);
    }

    /// Whether the input had records before `offset` that this task has not read.
    pub(super) fn has_skipped_to(&self, offset: Offset) -> bool {
        !self.tally.has_seen_all_offsets && offset.get().unsigned_abs() > self.counters.processed
    }

    pub(super) fn joined_at(&self) -> Option<Timestamp> {
        self.tally.joined_at_ms.map(Timestamp::from_millis)
    }

    /// Marks the results of windows that may lack records from before the task's start.
    pub(super) fn mark_partial(&self, results: &mut [ResultRow]) {
        let Some(joined_ms) = self.tally.joined_at_ms else {
            return;
        };
        let last_start_ms = match self.options.definition {
            Definition::Session(rules) => joined_ms.saturating_add(rules.gap_ms),
            _ => joined_ms,
        };
        let is_partial = |it: &&mut ResultRow| it.window.is_some_and(|window| window.start.millis() <= last_start_ms);
        for result in results.iter_mut().filter(is_partial) {
            let (name, value) = (WINDOW_PARTIAL.into(), Some(Bytes::from_static(b"true")));
            result.headers.insert(0, Header { name, value });
        }
    }

    fn track_late_keys(&mut self, outcome: &mut Outcome, rows: &Batch, count: usize) {
        if outcome.late_offsets.is_empty() && self.late_keys.is_empty() {
            return;
        }
        let mut late = outcome.late_offsets.iter().peekable();
        for row in rows.rows().take(count) {
            // A partial result is late once for each of its records.
            let late_count = std::iter::from_fn(|| late.next_if_eq(&&row.offset())).count();
            let Some(key) = row.key() else { continue };
            for _ in 0..late_count.max(1) {
                outcome.unused.late_in_a_row += self.late_keys.note(row.input(), key, late_count > 0);
            }
        }
    }

    /// Records the outcome of each row, in offset order.
    fn track_rejections(&mut self, outcome: &Outcome, rows: &Batch, count: usize) {
        if outcome.dead_letters.is_empty() && outcome.refusals.is_empty() {
            return self.rejections.accept();
        }
        let letters = outcome
            .dead_letters
            .iter()
            .filter(|letter| letter.input == rows.input());
        let dead = letters.filter_map(|letter| match letter.source {
            DeadLetterSource::Row(offset) => Some((offset, letter.reason.as_str())),
            DeadLetterSource::Window(_) | DeadLetterSource::Result(_) => None,
        });
        let keyless = outcome
            .refusals
            .iter()
            .filter(|refusal| refusal.why == Refused::NullKey);
        let why = match &self.options.definition {
            Definition::Rekey { field: Some(field) } => format!("the value has no field {field:?} to use as the key"),
            _ => "the record has no key".to_owned(),
        };
        let keyless = keyless.map(|refusal| (refusal.offset, why.as_str()));
        let reasons: BTreeMap<_, _> = keyless.chain(dead).collect();
        for row in rows.rows().take(count) {
            match reasons.get(&row.offset()) {
                Some(reason) => self.rejections.reject(reason),
                None => self.rejections.accept(),
            }
        }
    }
}

/// When a row that reached this topic at `own` arrived, or the original that a rekey has copied.
#[inline]
pub(super) fn first_arrival(row: &Row<'_>, own: Option<Timestamp>) -> Option<Timestamp> {
    let copied = row.headers().find(|(name, _)| *name == REKEY_ARRIVAL.as_bytes());
    let original = copied.and_then(|(_, value)| {
        let (time, arrival) = std::str::from_utf8(value?).ok()?.split_once(',')?;
        // Later processors pass the header on, also to results with another time.
        Timestamp::from_wire(arrival.parse().ok()?).filter(|_| time.parse() == Ok(row.timestamp().millis()))
    });
    own.min(original.or(own))
}

fn is_read_as_seconds(row: &Row<'_>, field: &str, time: Timestamp) -> bool {
    let json = row
        .value()
        .and_then(|value| JsonFields::parse_for(value, field).ok()?.get(field));
    json.and_then(|json| unix_millis(json.get().trim_matches('"'), Some("s"))) == Some(time.millis())
}

fn letter(row: &Row<'_>, reason: String) -> DeadLetter {
    let row = &row.stored();
    DeadLetter {
        input: row.input(),
        source: DeadLetterSource::Row(row.offset()),
        key: row.shared_key(),
        value: row.shared_value(),
        headers: row.copied_headers(),
        timestamp: row.timestamp(),
        reason,
    }
}

pub(super) fn result_size_bytes(result: &ResultRow, options: &TaskOptions) -> usize {
    let length = |part: &Option<Bytes>| part.as_ref().map_or(0, Bytes::len);
    let window = result.window.zip(options.definition.emit());
    let window_bytes = window.map_or(0, |(window, emit)| window_header_bytes(window, emit));
    length(&result.key) + length(&result.value) + window_bytes + header_bytes(&result.headers)
}
