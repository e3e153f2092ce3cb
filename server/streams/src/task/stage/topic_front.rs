//! The front of a stage that reads a user's topic. It runs the steps before the one with state, and gives each row its carried time.
//!
//! The steps run on many rows at once, but a commit can fall between any two rows of the operator. So whatever else a row causes
//! (routed records, a dead letter, counts) waits until the position passes that row.
//!
//! ```text
//! input      | 7 | 8 filtered | 9 routed | 10 exploded | 11 filtered |
//! operator   | a |                       | b | c       |
//! cursor         ▲ after a: 8, 0 taken       ▲ after b: 10, 1 taken
//! ```

use std::collections::VecDeque;

use bytes::{Buf, BufMut, BytesMut};
use deployment::stage::{CountChange, Fate, TIME_BLAME};
use model::{Arrivals, Offset, Timestamp};
use plugin::{Batch, OutputRow, Row};

use super::Front;
use super::counts::{ListCounts, count_lookups};
use super::envelope::{put_time, read_offset, read_time};
use super::outlet::{Passed, Sealer};
use super::released::{ReleasedRow, Releasing};
use super::steps::{Reply, StepList};
use crate::rejections::Rejections;
use crate::task::operator::Core;
use crate::task::outcome::{NINE_DIGITS_MS, Outcome, first_arrival, result_size_bytes};
use crate::task::setback::{Halt, Setback};
use crate::task::step::Step;
use crate::task::work::Remedy;
use crate::task::{DeadLetter, DeadLetterSource, ResultRow};

pub(super) struct TopicFront {
    steps: StepList,
    /// Whether an expression gives the event time.
    has_time_expression: bool,
    pub position: Offset,
    /// The operator has processed this many of the rows that the record at `position` gives.
    taken: u32,
    /// The highest event time that was not carried, because processors upstream may still send earlier ones.
    pub withheld_time: Option<Timestamp>,
    /// It shrinks while a trap is isolated.
    rows_per_call: usize,
    prepared: Option<Box<Prepared>>,
}

/// Rows on which the steps have run.
struct Prepared {
    rows: Batch,
    /// The position and the carried time after all of them.
    end: Offset,
    time: Option<Timestamp>,
    /// By released row.
    origins: Vec<Origin>,
    /// How many rows the position has passed. The queues hold what belongs to the others.
    passed: usize,
    uses: VecDeque<Use>,
    results: VecDeque<ResultRow>,
    changes: VecDeque<CountChange>,
}

#[derive(Clone, Copy)]
struct Origin {
    row: usize,
    /// The place among the operator's rows from that row.
    rank: u32,
    /// Whether that row has given nothing else.
    is_only: bool,
}

enum Use {
    /// The operator counts it.
    Released,
    Written,
    Filtered,
    Rejected(Flaw),
}

struct Flaw {
    reason: String,
    is_future: bool,
}

impl TopicFront {
    pub(super) fn new(steps: StepList, has_time_expression: bool, position: Offset) -> Self {
        TopicFront {
            steps,
            has_time_expression,
            position,
            taken: 0,
            withheld_time: None,
            rows_per_call: usize::MAX,
            prepared: None,
        }
    }

    pub(super) fn put(&self, bytes: &mut BytesMut) {
        bytes.put_i64(self.position.get());
        bytes.put_u32(self.taken);
        put_time(bytes, self.withheld_time);
    }

    /// `None` if the bytes are malformed.
    pub(super) fn restore(&mut self, bytes: &mut &[u8]) -> Option<()> {
        (self.position, self.taken) = (read_offset(bytes)?, bytes.try_get_u32().ok()?);
        self.withheld_time = read_time(bytes)?;
        Some(())
    }

    /// The carried time after the prepared rows. `None` if there are none.
    pub(super) fn prepared_time(&self) -> Option<Option<Timestamp>> {
        self.prepared.as_ref().map(|prepared| prepared.time)
    }

    /// Whether the operator has had some, and not all, of the prepared rows from one record.
    pub(super) fn is_inside_record(&self) -> bool {
        self.taken > 0 && self.prepared.is_some()
    }

    /// A redrive writes a dead letter to the input again, so it must hold the record as it was read. One of several rows from a
    /// record cannot be redriven without the others.
    pub(super) fn restore_original(&self, released_index: usize, letter: &mut DeadLetter) {
        let Some(prepared) = &self.prepared else { return };
        let Some(origin) = prepared.origins.get(released_index) else {
            return;
        };
        let row = prepared.rows.row(origin.row);
        if origin.is_only {
            (letter.key, letter.value) = (row.shared_key(), row.shared_value());
            letter.headers = row.copied_headers();
            letter.timestamp = row.timestamp();
        } else {
            letter.source = DeadLetterSource::Result(Some(row.offset()));
        }
    }

    /// Moves the cursor behind the first `done` released rows, or behind all prepared rows. Returns how many rows it has counted.
    pub(super) fn pass(
        &mut self,
        done: Option<usize>,
        counts: &mut ListCounts,
        rejections: &mut Rejections,
        outcome: &mut Outcome,
    ) -> u64 {
        let Some(prepared) = &mut self.prepared else { return 0 };
        let (end, taken) = match done.map(|done| (prepared.origins[done - 1], prepared.origins.get(done))) {
            Some((last, Some(next))) if next.row == last.row => (next.row, next.rank),
            Some((last, _)) => (last.row + 1, 0),
            None => (prepared.rows.len(), 0),
        };
        let position = match end < prepared.rows.len() {
            true => prepared.rows.row(end).offset(),
            false => prepared.end,
        };
        (self.position, self.taken) = (position, taken);
        let (start, mut counted) = (std::mem::replace(&mut prepared.passed, end), 0);
        for (index, used) in (start..end).zip(prepared.uses.drain(..end - start)) {
            match used {
                Use::Released => continue,
                Use::Written => rejections.accept(),
                Use::Filtered => {
                    rejections.accept();
                    outcome.unused.filtered += 1;
                }
                Use::Rejected(Flaw { reason, is_future }) => {
                    rejections.reject(&reason);
                    outcome.counters.future_rows += u64::from(is_future);
                    outcome.give_up(&prepared.rows.row(index), reason);
                }
            }
            counted += 1;
        }
        counts.entered += (end - start) as u64;
        let changes = prepared.changes.partition_point(|it| (it.row as usize) < end);
        count_lookups(&prepared.changes.make_contiguous()[..changes], &mut outcome.unused);
        prepared.changes.drain(..changes).for_each(|it| counts.note(it));
        let results = prepared.results.partition_point(|it| it.cause < Some(position));
        outcome.results = prepared.results.drain(..results).collect();
        if done.is_none() {
            self.prepared = None;
        }
        counted
    }
}

impl Core {
    /// Runs the steps on the next rows of a batch. Returns false if the batch has none left. `next` is the position after it.
    pub(super) fn prepare_rows(&mut self, batch: &Batch, next: Offset, step: &mut Step<'_>) -> Result<bool, Halt> {
        let most = self.options.limits.rows_per_call.max(1);
        let (columns, position) = (batch.columns(), self.topic_front().position);
        let rows_below = |offset: Offset| {
            let is_below = |delta: &u32| columns.base_offset + i64::from(*delta) < offset.get();
            columns.offset_deltas.partition_point(is_below)
        };
        let next = self.read_limit().map_or(next, |limit| limit.min(next));
        let start = rows_below(position);
        let length = rows_below(next);
        if start >= length {
            if position < next {
                let front = self.topic_front();
                (front.position, front.taken) = (next, 0);
                self.uncommitted.is_changed = true;
            }
            return Ok(false);
        }
        if self.is_step_full(step) {
            return Err(Halt::Yield);
        }
        let mut is_repeated = false;
        // Each round has fewer rows, apart from one repeat, and a single row always has a reply.
        let (rows, reply) = loop {
            self.calls.guest_calls += 1;
            let front = self.topic_front();
            let count = (length - start).min(front.rows_per_call).min(most);
            let rows = batch.slice(start..start + count);
            let setback = match front.steps.run(&rows) {
                Ok(reply) => {
                    front.rows_per_call = front.rows_per_call.max(2 * count);
                    break (rows, reply);
                }
                Err(error) => Setback::from(error),
            };
            match self.remedy(setback, count, is_repeated, step)? {
                Remedy::Split => self.topic_front().rows_per_call = count.div_ceil(2),
                Remedy::Repeat => is_repeated = true,
                Remedy::GiveUp(reason) => {
                    let reply = self.topic_front().steps.given_up(&rows, reason);
                    break (rows, reply);
                }
            }
        };
        let end = match start + rows.len() {
            end if end < length => batch.row(end).offset(),
            _ => next,
        };
        let front = self.topic_front();
        let (has_time_expression, skipped) = (front.has_time_expression, (front.position, front.taken));
        let mut sorting = Sorting {
            core: self,
            arrivals: batch.arrivals(),
            has_time_expression,
            has_state: self.staging().has_state(),
            skipped,
            sealer: self.sealer(),
            releasing: Releasing::new(self),
            time: self.stream_time,
            withheld_time: self.staging().withheld_time(),
            has_skipped: self.has_skipped_to(rows.row(0).offset()),
            joined_at: self.joined_at(),
            origins: Vec::new(),
            results: VecDeque::new(),
        };
        let (uses, changes) = sorting.sort(&rows, reply);
        let prepared = Prepared {
            rows,
            end,
            time: sorting.time,
            origins: sorting.origins,
            passed: 0,
            uses,
            results: sorting.results,
            changes,
        };
        let (released, withheld_time) = (sorting.releasing.finish(), sorting.withheld_time);
        self.tally.joined_at_ms = sorting.joined_at.map(Timestamp::millis);
        self.topic_front().withheld_time = withheld_time;
        self.topic_front().prepared = Some(Box::new(prepared));
        self.staging_mut().released = released;
        Ok(true)
    }

    /// See [`TopicFront::pass`]. It does nothing in a stage that reads a repartition topic.
    pub(super) fn pass_rows(&mut self, done: Option<usize>, step: &mut Step<'_>) {
        let mut outcome = self.outcome();
        let Some(stage) = self.stage.as_deref_mut() else { return };
        let Front::Topic(front) = &mut stage.front else { return };
        let counted = front.pass(done, &mut stage.counts.before, &mut self.rejections, &mut outcome);
        let sizes = outcome.results.iter().map(|it| result_size_bytes(it, &self.options));
        outcome.result_bytes = sizes.sum();
        self.counters.processed += counted;
        self.apply(outcome, counted, step);
    }

    fn topic_front(&mut self) -> &mut TopicFront {
        match &mut self.staging_mut().front {
            Front::Topic(front) => front,
            Front::Repartition(_) => unreachable!("only the rows of a user's topic are prepared"),
        }
    }
}

/// Sorts the reply of the steps into rows for the operator, results and rejections.
struct Sorting<'a> {
    core: &'a Core,
    arrivals: &'a Arrivals,
    has_time_expression: bool,
    has_state: bool,
    /// The cursor. The operator has had some rows from the record there before a restore.
    skipped: (Offset, u32),
    sealer: Option<Sealer>,
    releasing: Releasing,
    /// The carried time so far.
    time: Option<Timestamp>,
    withheld_time: Option<Timestamp>,
    /// Whether the task has left out records before these rows.
    has_skipped: bool,
    joined_at: Option<Timestamp>,
    origins: Vec<Origin>,
    results: VecDeque<ResultRow>,
}

impl Sorting<'_> {
    fn sort(&mut self, rows: &Batch, mut reply: Reply) -> (VecDeque<Use>, VecDeque<CountChange>) {
        let (mut uses, mut changes) = (
            VecDeque::with_capacity(rows.len()),
            VecDeque::with_capacity(reply.changes.len()),
        );
        if !self.has_state {
            self.results.reserve(reply.rows.len());
        }
        let (mut written, mut noted) = (reply.rows.into_iter(), reply.changes.into_iter().peekable());
        for (index, row) in (0u32..).zip(rows.rows()) {
            let count = written
                .as_slice()
                .iter()
                .take_while(|it| it.origin == Some(index))
                .count();
            let event_time = reply.times.get(row.index()).copied().unwrap_or(Some(row.timestamp()));
            let has_time = !self.has_time_expression || row.value().is_some();
            let bad_time = self
                .unclear_unit(index, &reply.rows_in_seconds)
                .or_else(|| self.observe(&row, event_time?, has_time));
            let flaw = self.flaw(&written.as_slice()[..count], bad_time);
            while let Some(change) = noted.next_if(|it| it.row == index) {
                changes.extend(flaw.is_none().then_some(change));
            }
            changes.extend(flaw.is_some().then_some(CountChange {
                row: index,
                step: None,
                fate: Fate::Rejected,
            }));
            let is_future = false;
            let rejection = reply.rejected.remove(&row.index());
            let own = written.by_ref().take(count);
            uses.push_back(match flaw.or(rejection.map(|reason| Flaw { reason, is_future })) {
                Some(flaw) => {
                    self.delete_rows(&row, own);
                    Use::Rejected(flaw)
                }
                None => self.take(&row, own, event_time.unwrap_or(row.timestamp()), has_time),
            });
        }
        (uses, changes)
    }

    /// Times that grow from 9 digits to 10 would jump from 1970 to 2001, and close all windows.
    #[inline]
    fn unclear_unit(&self, index: u32, rows_in_seconds: &[u32]) -> Option<Flaw> {
        let latest = self.time.max(self.withheld_time)?;
        if !NINE_DIGITS_MS.contains(&latest.millis()) || rows_in_seconds.binary_search(&index).is_err() {
            return None;
        }

        let reason = format!(
            "{TIME_BLAME}the times have grown beyond 9 digits, so their unit is unclear; write timestamp(NUMBER, \"ms\") or \
             timestamp(NUMBER, \"s\"), and replay the pipeline"
        );
        Some(Flaw {
            reason,
            is_future: false,
        })
    }

    /// A table must not keep the earlier value of a row whose new one is rejected.
    #[cold]
    fn delete_rows(&mut self, row: &Row<'_>, written: impl Iterator<Item = OutputRow>) {
        let stage = self.core.options.stage.as_ref();
        let has_rows = stage.is_some_and(|options| options.stage.begins_table_before_state());

        let mut tombstones = Vec::from_iter(written.filter(|made| has_rows && made.output == 0));
        for tombstone in &mut tombstones {
            // Its event time may be the flaw.
            tombstone.timestamp = None;
            tombstone.value = None;
        }
        self.take(row, tombstones.into_iter(), row.timestamp(), false);
    }

    /// Advances the carried time, or returns why this time does not count.
    #[inline]
    fn observe(&mut self, row: &Row<'_>, time: Timestamp, has_time: bool) -> Option<Flaw> {
        if let Some(reason) = self.core.range_rejection(time) {
            let (reason, is_future) = (format!("{TIME_BLAME}{reason}"), false);
            return Some(Flaw { reason, is_future });
        }
        if has_time {
            let arrival = first_arrival(row, self.arrivals.time_of(row.offset()).or(self.core.wall_clock));
            if let Some(reason) = arrival.and_then(|arrival| self.core.rejection_by_arrival(time, arrival)) {
                let (reason, is_future) = (format!("{TIME_BLAME}{reason}"), true);
                return Some(Flaw { reason, is_future });
            }
            if self.has_skipped && self.time.or(self.withheld_time).or(self.joined_at).is_none() {
                self.joined_at = Some(time);
                if let Some(sealer) = &mut self.sealer {
                    sealer.joined_at = Some(time);
                }
            }
            match self.core.permits.holds_time {
                true => self.withheld_time = self.withheld_time.max(Some(time)),
                false => self.time = self.time.max(Some(time)),
            }
        }
        None
    }

    /// Why a row that the steps have accepted cannot go on. A bad time matters only to a step with state.
    #[inline]
    fn flaw(&self, written: &[OutputRow], bad_time: Option<Flaw>) -> Option<Flaw> {
        let meets_state = || (self.has_state || self.sealer.is_some()) && written.iter().any(|it| it.output == 0);
        if bad_time.is_some() && meets_state() {
            return bad_time;
        }
        let limit = self.core.options.limits.result_bytes;
        let results = written.iter().filter(|it| !self.has_state || it.output != 0);
        let size = results.map(OutputRow::size_bytes).find(|size| *size > limit)?;
        Some(Flaw {
            reason: format!("a result for this record is {size} bytes, the limit is {limit}"),
            is_future: false,
        })
    }

    #[inline]
    fn take(
        &mut self,
        row: &Row<'_>,
        written: impl ExactSizeIterator<Item = OutputRow>,
        event_time: Timestamp,
        has_time: bool,
    ) -> Use {
        let (count, offset, time, mut released) = (written.len(), row.offset(), self.time, 0);
        let skipped = if self.skipped.0 == offset { self.skipped.1 } else { 0 };
        for it in written {
            let timestamp = it.timestamp.unwrap_or(event_time);
            if !self.has_state || it.output != 0 {
                let mut result = ResultRow::of(it, timestamp);
                result.cause = Some(offset);
                if let Some(sealer) = &mut self.sealer {
                    sealer.seal(&mut result, Passed { time, has_time });
                }
                self.results.push_back(result);
                continue;
            }
            if released >= skipped {
                let headers = it.headers.iter().map(|it| (it.name.as_bytes(), it.value.as_deref()));
                let parts = (it.key.as_deref(), it.value.as_deref(), timestamp);
                self.releasing.push(
                    0,
                    ReleasedRow {
                        time,
                        offset,
                        has_time,
                        partial: None,
                    },
                    parts,
                    headers,
                );
                self.origins.push(Origin {
                    row: row.index(),
                    rank: released,
                    is_only: count == 1,
                });
            }
            released += 1;
        }
        match (released, count) {
            (1.., _) => Use::Released,
            (0, 0) => Use::Filtered,
            (0, _) => Use::Written,
        }
    }
}
