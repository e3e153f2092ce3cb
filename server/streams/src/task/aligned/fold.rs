//! Processes one call's rows: assigns keys and windows, accumulates, and emits results in update mode.
//!
//! The task's state is not changed, apart from loading panes into the cache. The caller applies or discards the result.

use bytes::Bytes;
use model::Timestamp;
use plugin::{Batch, Row};

use super::Aggregation;
use super::close::Advance;
use super::members::{CallSets, NewMembers};
use super::panes::{Change, KeyedRow, Panes};
use crate::changelog::pane_record_bytes;
use crate::task::fire::fire;
use crate::task::outcome::{Assigned, Outcome};
use crate::task::row_parts::reasons;
use crate::task::setback::Setback;
use crate::task::{DeadLetterSource, Refused};
use crate::watermark::Watermark;
use crate::window::Windows;

/// The outcome of processing some rows, with the changes to their panes.
#[derive(Clone, Default)]
pub(super) struct Folded {
    pub outcome: Outcome,
    pub advances: Vec<Advance>,
    pub changes: Vec<Change>,
    /// The plugin's reply, to which `changes` refer.
    pub accumulators: Vec<Bytes>,
    pub members: NewMembers,
    /// The size of `changes` and `members` in the changelog.
    pub change_bytes: usize,
}

impl Aggregation {
    pub(super) fn fold(&mut self, batch: &Batch) -> Result<Folded, Setback> {
        let mut folded = Folded {
            outcome: self.core.outcome(),
            ..Folded::default()
        };
        self.admitted = folded.clone();
        let keying = self.aggregator.keying();
        self.core.calls.guest_calls += u64::from(keying.is_some());
        let assigned = Assigned::new(keying.map(|keying| keying.assign(batch)).transpose()?);
        let mut panes = Panes::new(self.rules.windows, self.rules.emit, batch.len());
        self.admit_rows(batch, &assigned, &mut folded, &mut panes)?;
        if panes.is_empty() {
            return Ok(folded);
        }
        if batch.len() == 1 {
            self.admitted = folded.clone();
        }
        self.accumulate(batch, &panes, &mut folded)?;
        let is_partial = batch.len() == 1 && self.core.partial(&batch.row(0)).is_some();
        self.check_sizes(&mut folded, is_partial)?;
        Ok(folded)
    }

    /// Advances stream time row by row and adds each row to its open windows.
    fn admit_rows(
        &mut self,
        batch: &Batch,
        assigned: &Assigned,
        folded: &mut Folded,
        panes: &mut Panes,
    ) -> Result<(), Setback> {
        self.core.cache.begin_call();
        let outcome = &mut folded.outcome;
        let skips_tombstones = self.rules.windows == Windows::Global;
        for row in batch.rows() {
            // The windows that this closes take no more rows, and emit after the call.
            if let Some(stage) = &self.core.stage {
                outcome.stream_time = outcome.stream_time.max(stage.time_of(row.offset()));
            }
            let Some((key, event_time)) = self.core.admit(&row, assigned, outcome)? else {
                continue;
            };
            let Some(key) = key else {
                outcome.refuse(&row, Refused::NullKey);
                continue;
            };
            if skips_tombstones && row.value().is_none() {
                outcome.refuse(&row, Refused::NullValue);
                continue;
            }
            if self.core.has_event_time(&row) && outcome.observe(event_time) {
                folded.advances.push(Advance {
                    offset: row.offset(),
                    stream_time: event_time,
                });
            }
            self.admit_row(&row, key, event_time, outcome, panes)?;
            if panes.size_bytes() > self.core.options.limits.call_bytes && batch.len() > 1 {
                return Err(Setback::TooLarge(
                    "the windows of these records are too large for one call".to_owned(),
                ));
            }
        }
        Ok(())
    }

    /// A row can be late for older windows and on time for newer ones. Stream time must already include the row.
    fn admit_row(
        &mut self,
        row: &Row<'_>,
        key: &[u8],
        event_time: Timestamp,
        outcome: &mut Outcome,
        panes: &mut Panes,
    ) -> Result<(), Setback> {
        let core = &mut self.core;
        let keyed = KeyedRow {
            index: u32::try_from(row.index()).expect("a batch's rows are bounded"),
            key,
            hash: core.cache.hash(key),
            event_time,
            stream_time: outcome.stream_time.unwrap_or(event_time),
        };
        let (watermark, mut late, mut all) = (Watermark::new(outcome.stream_time, self.rules.grace_ms), 0, 0);
        for window in self.rules.windows.of(event_time) {
            all += 1;
            match watermark.has_closed(window) {
                true => late += 1,
                false => panes.put(window.start, &keyed, &mut core.cache, core.entries.store.as_ref())?,
            }
        }

        let partial = core.partial(row);
        if let Some(partial) = partial {
            outcome.observe_partial(partial);
        }
        if late > 0 {
            for _ in 0..partial.map_or(1, |partial| partial.records.get()) {
                outcome.refuse(row, Refused::Late { windows: late, of: all });
            }
        }
        // An edit has added the late topic after these records were combined.
        if late == all && partial.is_none() {
            outcome.keep_late(&core.options, row, event_time, keyed.stream_time);
        }
        Ok(())
    }

    /// Records the plugin's rejections and the new pane states. In update mode, also records the results.
    fn accumulate(&mut self, batch: &Batch, panes: &Panes, folded: &mut Folded) -> Result<(), Setback> {
        let (core, outcome) = (&mut self.core, &mut folded.outcome);
        let rows = panes.rows_by_pane();
        let arguments = panes.arguments(&rows, &core.cache);
        core.calls.guest_calls += 1;

        let mut partials = Vec::new();
        if core.options.takes_partials() {
            let indexed = (0..).zip(batch.rows());
            partials.extend(indexed.filter_map(|(index, row)| core.partial(&row).map(|_| index)));
        }

        let mut sets = CallSets {
            entries: &core.entries,
            panes: &arguments,
            added: &mut folded.members,
            bytes_max: core.options.limits.call_state_bytes(),
            setback: None,
        };
        let reply = self
            .aggregator
            .accumulate_with_sets(batch, &arguments, &partials, &mut sets);
        if let Some(setback) = sets.setback {
            self.rows_for_sets = batch.len() / 2;
            return Err(setback);
        }
        if sets.added.size_bytes < sets.bytes_max / 4 {
            self.rows_for_sets = self.rows_for_sets.max(2 * batch.len());
        }
        folded.change_bytes = folded.members.size_bytes;

        let reply = reply?;
        reply.check(&arguments, batch.len())?;
        // Ignore rejections of rows that are in no pane. Whether the plugin sees those rows depends on batching.
        let mut rejected = reasons(&reply.rejections);
        rejected.retain(|row, _| panes.has_row(*row));
        for (row, reason) in &rejected {
            outcome.give_up(&batch.row(*row), reason.clone());
        }
        outcome.dead_letters.sort_by_key(|letter| match letter.source {
            DeadLetterSource::Row(offset) => Some(offset),
            DeadLetterSource::Window(_) | DeadLetterSource::Result(_) => None,
        });
        let is_rejected = |row| rejected.contains_key(&row);
        let (changes, firings, causes) = panes.settle(batch, &reply.accumulators, &core.cache, is_rejected);
        if !firings.is_empty() {
            core.calls.guest_calls += 1;
            let cause = |at: usize| Some(causes[at]);
            let (results, _) = fire(self.aggregator.as_mut(), &core.options, &firings, cause, outcome)?;
            outcome.results = results;
        }
        (folded.changes, folded.accumulators) = (changes, reply.accumulators);
        Ok(())
    }

    /// State must fit into a commit and each result into a record.
    ///
    /// A partial result cannot become dead letters, so it may add its few bytes to a pane that large records have filled.
    fn check_sizes(&mut self, folded: &mut Folded, is_partial: bool) -> Result<(), Setback> {
        let (core, mut largest) = (&self.core, 0);
        for change in &folded.changes {
            let size = pane_record_bytes(
                core.cache.get(change.id).key(),
                Some(&change.state(&folded.accumulators)),
            );
            (folded.change_bytes, largest) = (folded.change_bytes + size, size.max(largest));
        }
        let limits = &core.options.limits;
        let pane_bytes = if is_partial {
            limits.commit_bytes
        } else {
            limits.pane_bytes
        };
        let checks = [(largest, pane_bytes), (folded.change_bytes, limits.commit_bytes)];
        if let Some((size, limit)) = checks.into_iter().find(|(size, limit)| size > limit) {
            return Err(Setback::TooLarge(format!(
                "the record's window state needs {size} bytes, the limit is {limit}"
            )));
        }
        self.core.finish_results(&mut folded.outcome)
    }
}
