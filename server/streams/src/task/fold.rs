//! Processes one call's rows: assigns keys and windows, accumulates, and emits results in update mode.
//!
//! The task's state is not changed, apart from loading panes into the cache. The caller applies or discards the resulting [`FoldOutcome`].

use std::collections::BTreeMap;

use bytes::Bytes;
use model::Timestamp;
use plugin::{Batch, CallError, Header, Keys, Row, Trap};

use super::close::Advance;
use super::firing::{fire, result_size_bytes};
use super::panes::{Change, KeyedRow, Panes};
use super::work::FoldError;
use super::{Counters, DeadLetter, DeadLetterSource, InvalidTimestamps, Refusal, Refused, ResultRow, Task};
use crate::changelog::pane_record_bytes;
use crate::rejections::Rejections;
use crate::watermark::Watermark;
use crate::window::TIME_MS_MAX;

/// The outcome of processing some rows.
#[derive(Clone)]
pub(super) struct FoldOutcome {
    pub watermark: Watermark,
    pub advances: Vec<Advance>,
    pub changes: Vec<Change>,
    /// The plugin's reply, to which `changes` refer.
    pub accumulators: Vec<Bytes>,
    /// The size of `changes` in the changelog.
    pub change_bytes: usize,
    pub results: Vec<ResultRow>,
    pub result_bytes: usize,
    pub dead_letters: Vec<DeadLetter>,
    pub refusals: Vec<Refusal>,
    pub counters: Counters,
    pub has_changed_keys: bool,
}

impl FoldOutcome {
    fn new(watermark: Watermark, rows: usize) -> Self {
        FoldOutcome {
            watermark,
            advances: Vec::new(),
            changes: Vec::new(),
            accumulators: Vec::new(),
            change_bytes: 0,
            results: Vec::new(),
            result_bytes: 0,
            dead_letters: Vec::new(),
            refusals: Vec::new(),
            has_changed_keys: false,
            counters: Counters {
                processed: rows as u64,
                ..Counters::default()
            },
        }
    }

    /// Records the outcome of each of this unit's `rows`, in offset order.
    pub(super) fn track_rejections(&self, rows: &Batch, rejections: &mut Rejections) {
        if self.dead_letters.is_empty() && self.refusals.is_empty() {
            return rejections.accept();
        }
        let dead = self.dead_letters.iter().filter_map(|letter| match letter.source {
            DeadLetterSource::Row(offset) => Some((offset, letter.reason.as_str())),
            DeadLetterSource::Window(_) => None,
        });
        let keyless = self.refusals.iter().filter(|refusal| refusal.why == Refused::NullKey);
        let reasons: BTreeMap<_, _> = keyless
            .map(|refusal| (refusal.offset, "the row has no key"))
            .chain(dead)
            .collect();
        for row in rows.rows() {
            match reasons.get(&row.offset()) {
                Some(reason) => rejections.reject(reason),
                None => rejections.accept(),
            }
        }
    }

    /// The row goes to the dead-letter topic.
    pub(super) fn give_up(&mut self, row: &Row<'_>, mut reason: String) {
        plugin::error::shorten(&mut reason);
        self.counters.rejected += 1;
        let text = |name| plugin::error::lossy(name).into_owned().into();
        let share = |value: Option<&[u8]>| value.map(Bytes::copy_from_slice);
        self.dead_letters.push(DeadLetter {
            source: DeadLetterSource::Row(row.offset()),
            key: row.shared_key(),
            value: row.shared_value(),
            headers: row
                .headers()
                .map(|(name, value)| Header {
                    name: text(name),
                    value: share(value),
                })
                .collect(),
            timestamp: row.timestamp(),
            reason,
        });
    }
}

impl Task {
    pub(super) fn fold(&mut self, batch: &Batch) -> Result<FoldOutcome, FoldError> {
        let mut unit = FoldOutcome::new(self.watermark, batch.len());
        let keys = self.assign_keys(batch).map_err(|trap| FoldError::Trap {
            trap,
            given_up: Box::new(unit.clone()),
        })?;
        let mut panes = Panes::new(self.options.windows(), self.options.emit, batch.len());
        self.admit_rows(batch, keys.as_ref(), &mut unit, &mut panes)?;
        if panes.is_empty() {
            return Ok(unit);
        }
        // A row that fails after this point still advances stream time and keeps its late counts.
        let given_up = unit.clone();
        match self.accumulate(batch, &panes, &mut unit) {
            Ok(()) => self.check_sizes(unit, given_up),
            Err(CallError::Failure(failure)) => Err(FoldError::Halt(failure.into())),
            Err(CallError::Trap(trap)) => Err(FoldError::Trap {
                trap,
                given_up: Box::new(given_up),
            }),
        }
    }

    fn assign_keys(&mut self, batch: &Batch) -> Result<Option<Keys>, Trap> {
        let Some(keying) = self.aggregator.keying() else {
            return Ok(None);
        };
        self.calls.guest_calls += 1;
        keying.assign(batch).map(Some)
    }

    /// Advances stream time row by row and adds each row to its open windows.
    fn admit_rows(
        &mut self,
        batch: &Batch,
        keys: Option<&Keys>,
        unit: &mut FoldOutcome,
        panes: &mut Panes,
    ) -> Result<(), FoldError> {
        self.cache.begin_call();
        let rejected = rejections(keys.map_or(&[], Keys::rejections));
        for row in batch.rows() {
            if let Some(reason) = rejected.get(&row.index()) {
                unit.give_up(&row, (*reason).to_owned());
                continue;
            }
            let event_time = keys
                .and_then(|keys| keys.timestamp(row.index()))
                .unwrap_or(row.timestamp());
            if !(0..=TIME_MS_MAX).contains(&event_time.millis()) {
                let reason = format!("the event time {event_time} is not between 0 and {TIME_MS_MAX}");
                if self.options.invalid_timestamps == InvalidTimestamps::Stop {
                    return Err(FoldError::Invalid(format!("offset {}: {reason}", row.offset())));
                }
                unit.give_up(&row, reason);
                continue;
            }
            if let Some(reason) = self.future_rejection(event_time) {
                unit.counters.future_rows += 1;
                unit.give_up(&row, reason);
                continue;
            }
            let key = keys.and_then(|keys| keys.key(row.index())).unwrap_or_else(|| row.key());
            let Some(key) = key else {
                unit.counters.null_keys += 1;
                unit.refusals.push(Refusal {
                    offset: row.offset(),
                    why: Refused::NullKey,
                });
                continue;
            };
            unit.has_changed_keys |= keys.is_some() && row.key() != Some(key);
            if unit.watermark.observe(event_time) {
                unit.advances.push(Advance {
                    offset: row.offset(),
                    stream_time: event_time,
                });
            }
            self.admit_row(&row, key, event_time, unit, panes)?;
            if panes.size_bytes() > self.options.limits.call_bytes && batch.len() > 1 {
                let reason = "the windows of these rows are too large for one call".to_owned();
                return Err(FoldError::TooLarge {
                    reason,
                    given_up: Box::new(unit.clone()),
                });
            }
        }
        Ok(())
    }

    /// The reason to reject an event time that would close the windows of all rows with a correct clock.
    fn future_rejection(&self, event_time: Timestamp) -> Option<String> {
        let limit_ms = self.options.max_future_ms?;
        let ahead_ms = event_time.millis().saturating_sub(self.wall_clock?.millis());
        (ahead_ms > limit_ms)
            .then(|| format!("event time {event_time} is {ahead_ms} ms in the future; max_future_ms is {limit_ms}"))
    }

    /// A row can be late for older windows and on time for newer ones. Stream time must already include the row.
    fn admit_row(
        &mut self,
        row: &Row<'_>,
        key: &[u8],
        event_time: Timestamp,
        unit: &mut FoldOutcome,
        panes: &mut Panes,
    ) -> Result<(), FoldError> {
        let keyed = KeyedRow {
            index: u32::try_from(row.index()).expect("a batch's rows are bounded"),
            key,
            hash: self.cache.hash(key),
            event_time,
            stream_time: unit.watermark.stream_time().unwrap_or(event_time),
        };
        let (mut late, mut all) = (0, 0);
        for window in self.options.windows().of(event_time) {
            all += 1;
            match unit.watermark.has_closed(window) {
                true => late += 1,
                false => panes.put(window.start, &keyed, &mut self.cache, self.store.as_ref())?,
            }
        }
        if late > 0 {
            unit.refusals.push(Refusal {
                offset: row.offset(),
                why: Refused::Late { windows: late, of: all },
            });
            unit.counters.late += u64::from(late);
            unit.counters.late_rows += u64::from(late == all);
        }
        Ok(())
    }

    /// Records the plugin's rejections and the new pane states. In update mode, also records the results.
    fn accumulate(&mut self, batch: &Batch, panes: &Panes, unit: &mut FoldOutcome) -> Result<(), CallError> {
        let rows = panes.rows_by_pane();
        let arguments = panes.arguments(&rows, &self.cache);
        self.calls.guest_calls += 1;
        let reply = self.aggregator.accumulate(batch, &arguments)?;
        reply.check(&arguments, batch.len())?;
        // Ignore rejections of rows that are in no pane. Whether the plugin sees those rows depends on batching.
        let mut rejected = rejections(&reply.rejections);
        rejected.retain(|row, _| panes.has_row(*row));
        for (row, reason) in &rejected {
            unit.give_up(&batch.row(*row), (*reason).to_owned());
        }
        unit.dead_letters.sort_by_key(|letter| match letter.source {
            DeadLetterSource::Row(offset) => Some(offset),
            DeadLetterSource::Window(_) => None,
        });
        let is_rejected = |row| rejected.contains_key(&row);
        let (changes, firings, causes) = panes.settle(batch, &reply.accumulators, &self.cache, is_rejected);
        if !firings.is_empty() {
            self.calls.guest_calls += 1;
            let cause = |at: usize| Some(causes[at]);
            (unit.results, _) = fire(self.aggregator.as_mut(), self.options.outputs, &firings, cause)?;
        }
        (unit.changes, unit.accumulators) = (changes, reply.accumulators);
        Ok(())
    }

    /// State must fit into a commit and each result into a record.
    fn check_sizes(&self, mut unit: FoldOutcome, given_up: FoldOutcome) -> Result<FoldOutcome, FoldError> {
        let limits = &self.options.limits;
        let (state, pane) =
            sum_and_max(unit.changes.iter().map(|change| {
                pane_record_bytes(self.cache.get(change.id).key(), Some(&change.state(&unit.accumulators)))
            }));
        let sizes = unit.results.iter().map(|it| result_size_bytes(it, self.options.emit));
        let (results, result) = sum_and_max(sizes);
        let checks = [
            ("the row's window state needs", pane, limits.pane_bytes),
            ("the row's window state needs", state, limits.commit_bytes),
            ("a result for this record is", result, limits.result_bytes),
        ];
        if let Some((what, size, limit)) = checks.into_iter().find(|(_, size, limit)| size > limit) {
            return Err(FoldError::TooLarge {
                reason: format!("{what} {size} bytes, the limit is {limit}"),
                given_up: Box::new(given_up),
            });
        }
        (unit.change_bytes, unit.result_bytes) = (state, results);
        Ok(unit)
    }
}

fn sum_and_max(sizes: impl Iterator<Item = usize>) -> (usize, usize) {
    sizes.fold((0, 0), |(sum, max), size| (sum + size, size.max(max)))
}

/// Maps each rejected row to its first reason.
fn rejections(rejections: &[plugin::Rejection]) -> BTreeMap<usize, &str> {
    let mut reasons = BTreeMap::new();
    for rejection in rejections {
        reasons
            .entry(rejection.row as usize)
            .or_insert(rejection.reason.as_str());
    }
    reasons
}
