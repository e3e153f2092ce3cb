//! Processes one call's rows: assigns keys and windows, accumulates, and emits results in update mode.
//!
//! The task's state is not changed. The caller applies or discards the resulting [`FoldOutcome`].

use std::collections::BTreeMap;

use bytes::Bytes;
use model::Timestamp;
use plugin::{Accumulated, Batch, CallError, Firing, Header, Keys, Row, Trap};

use super::close::Advance;
use super::commit::{result_size_bytes, size_bytes};
use super::panes::Panes;
use super::work::{FoldError, Halt};
use super::{Counters, DeadLetter, DeadLetterSource, InvalidTimestamps, Refusal, Refused, ResultRow, Task};
use crate::changelog::{ChangelogError, ChangelogRecord, PaneState, pane_key};
use crate::emit::Emit;
use crate::late::admit;
use crate::rejections::Rejections;
use crate::store::StoreError;
use crate::watermark::Watermark;
use crate::window::TIME_MS_MAX;

/// The outcome of processing some rows.
#[derive(Clone)]
pub(super) struct FoldOutcome {
    pub watermark: Watermark,
    pub advances: Vec<Advance>,
    pub changes: Vec<ChangelogRecord>,
    pub results: Vec<ResultRow>,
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
            results: Vec::new(),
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
        let mut panes = Panes::default();
        self.admit_rows(batch, keys.as_ref(), &mut unit, &mut panes)?;
        if panes.is_empty() {
            return Ok(unit);
        }
        // A row that fails after this point still advances stream time and keeps its late counts.
        let blame = |trap, unit: &FoldOutcome| FoldError::Trap {
            trap,
            given_up: Box::new(unit.clone()),
        };
        let given_up = unit.clone();
        self.calls.guest_calls += 1;
        let accumulated = self
            .aggregator
            .accumulate(batch, panes.as_slice())
            .and_then(|accumulated| {
                accumulated.check(panes.as_slice(), batch.len())?;
                Ok(accumulated)
            })
            .map_err(|error| match error {
                CallError::Failure(failure) => FoldError::Halt(failure.into()),
                CallError::Trap(trap) => blame(trap, &given_up),
            })?;
        let firings = self.take_accumulated(batch, &accumulated, panes, &mut unit);
        if self.options.emit == Emit::Update && !firings.is_empty() {
            let (firings, rows): (Vec<_>, Vec<_>) = firings.into_iter().unzip();
            let results = self.fire(&firings, |_, firing| Some(batch.row(rows[firing]).offset()));
            let results = results.map_err(|error| match error {
                CallError::Failure(failure) => FoldError::Halt(failure.into()),
                CallError::Trap(trap) => blame(trap, &given_up),
            })?;
            unit.results = results.into_iter().map(|(_, result)| result).collect();
        }
        self.check_sizes(unit, given_up)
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
        &self,
        batch: &Batch,
        keys: Option<&Keys>,
        unit: &mut FoldOutcome,
        panes: &mut Panes,
    ) -> Result<(), FoldError> {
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
            let key = keys
                .and_then(|keys| keys.key(row.index()))
                .unwrap_or_else(|| row.shared_key());
            let Some(key) = key else {
                unit.counters.null_keys += 1;
                unit.refusals.push(Refusal {
                    offset: row.offset(),
                    why: Refused::NullKey,
                });
                continue;
            };
            unit.has_changed_keys |= keys.is_some() && row.key() != Some(&key[..]);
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

    fn admit_row(
        &self,
        row: &Row<'_>,
        key: Bytes,
        event_time: Timestamp,
        unit: &mut FoldOutcome,
        panes: &mut Panes,
    ) -> Result<(), FoldError> {
        let admission = admit(event_time, &self.options.windows(), &unit.watermark);
        if admission.late > 0 {
            let open = u32::try_from(admission.open.len()).expect("bounded by WINDOWS_PER_ROW_MAX");
            let why = Refused::Late {
                windows: admission.late,
                of: admission.late + open,
            };
            unit.refusals.push(Refusal {
                offset: row.offset(),
                why,
            });
            unit.counters.late += u64::from(admission.late);
            unit.counters.late_rows += u64::from(open == 0);
        }
        let stream_time = unit.watermark.stream_time().unwrap_or(event_time);
        for window in admission.open {
            let place = pane_key(window.start, &key);
            let pane = match panes.find(&place) {
                Some(pane) => pane,
                None => {
                    let stored = self.store.get(&place)?;
                    let state = stored.map(PaneState::decode).transpose().map_err(unreadable)?;
                    panes.open(place, window, key.clone(), state, self.options.emit)
                }
            };
            panes.put(pane, row.index(), event_time, stream_time);
        }
        Ok(())
    }

    /// Records the plugin's rejections and new pane states. In update mode, returns each firing with its row.
    fn take_accumulated(
        &self,
        batch: &Batch,
        accumulated: &Accumulated,
        panes: Panes,
        unit: &mut FoldOutcome,
    ) -> Vec<(Firing, usize)> {
        // Ignore rejections of rows that are in no pane. Whether the plugin sees those rows depends on batching.
        let folded = panes.rows();
        let mut rejected = rejections(&accumulated.rejections);
        rejected.retain(|row, _| folded.contains(row));
        for (row, reason) in &rejected {
            unit.give_up(&batch.row(*row), (*reason).to_owned());
        }
        unit.dead_letters.sort_by_key(|letter| match letter.source {
            DeadLetterSource::Row(offset) => Some(offset),
            DeadLetterSource::Window(_) => None,
        });
        let (changes, firings) = panes.settle(&accumulated.accumulators, |row| rejected.contains_key(&row));
        unit.changes = changes;
        firings
    }

    /// State must fit into a commit and each result into a record.
    fn check_sizes(&self, unit: FoldOutcome, given_up: FoldOutcome) -> Result<FoldOutcome, FoldError> {
        let limits = &self.options.limits;
        let state = size_bytes(&unit.changes);
        let result = unit.results.iter().map(result_size_bytes).max().unwrap_or(0);
        let reason = if state > limits.commit_bytes {
            format!(
                "the row's window state needs {state} bytes, the limit is {}",
                limits.commit_bytes
            )
        } else if result > limits.result_bytes {
            format!(
                "a result for this record is {result} bytes, the limit is {}",
                limits.result_bytes
            )
        } else {
            return Ok(unit);
        };
        Err(FoldError::TooLarge {
            reason,
            given_up: Box::new(given_up),
        })
    }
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

fn unreadable(error: ChangelogError) -> FoldError {
    FoldError::Halt(Halt::from(StoreError(error.into())))
}
