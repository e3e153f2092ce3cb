//! Drops a record if one with its id was kept within a span of its event time, before or after it. The key of a row is its id.
//!
//! A kept record is remembered for at least twice the span of stream time. A record that is behind stream time by up to the span
//! therefore meets all that it can repeat. The task finds any other late.
//!
//! ```text
//! id   ──►   the event times of its kept records: i64, ascending. A timer is set for the first.
//! ```

use std::sync::PoisonError;

use bytes::Bytes;
use deployment::stage::{DEDUPE_KEY_HEADER, DEDUPE_STORE};
use model::Timestamp;
use plugin::state::{Clock, SharedState, State, StateError, Timer};
use plugin::{Batch, CallError, Output, OutputRow, Rejection, Row, Transform, Trap, TrapKind};
use streams::window::TIME_MS_MAX;

use super::Label;

/// Each time at which timers are due ends a call, so there are only so many such times in one span.
const EXPIRIES_PER_SPAN: i64 = 4;

pub(super) struct Dedupe {
    label: Label,
    within_ms: i64,
}

impl Dedupe {
    pub(super) fn new(index: u16, within_ms: i64) -> Self {
        Dedupe {
            label: Label { index, kind: "dedupe" },
            within_ms: within_ms.max(0),
        }
    }

    /// Whether the record is no duplicate. It is then remembered.
    fn keep(&self, id: &[u8], time: i64, state: &mut dyn State) -> Result<bool, StateError> {
        let mut kept = kept_times(id, state)?;
        if kept.iter().any(|it| it.abs_diff(time) <= self.within_ms.unsigned_abs()) {
            return Ok(false);
        }
        let at = kept.partition_point(|it| *it < time);
        kept.insert(at, time);
        self.store(id, &kept, state)?;
        Ok(true)
    }

    /// The timer may be from a time when the span was shorter.
    fn expire(&self, timer: &Timer, state: &mut dyn State) -> Result<(), StateError> {
        let kept = kept_times(&timer.key, state)?;
        let later = kept.into_iter().filter(|it| self.expiry(*it) > timer.at);
        self.store(&timer.key, &later.collect::<Vec<_>>(), state)
    }

    fn store(&self, id: &[u8], kept: &[i64], state: &mut dyn State) -> Result<(), StateError> {
        let Some(first) = kept.first() else {
            return state.remove(DEDUPE_STORE, id);
        };
        let bytes: Vec<u8> = kept.iter().flat_map(|it| it.to_be_bytes()).collect();
        state.put(DEDUPE_STORE, id, &bytes, None)?;
        state.set_timer(&Timer {
            clock: Clock::EventTime,
            at: self.expiry(*first),
            key: Bytes::copy_from_slice(id),
            tag: String::new(),
        })
    }

    fn expiry(&self, time: i64) -> Timestamp {
        let step = (self.within_ms / EXPIRIES_PER_SPAN).max(1);
        let needed_until = time.saturating_add(self.within_ms.saturating_mul(2));
        let rounded = needed_until.saturating_add(step - needed_until.rem_euclid(step));
        // A timer beyond this range would fire at its end, and be set again for ever.
        Timestamp::from_millis(rounded.clamp(0, TIME_MS_MAX))
    }

    fn trap(&self, error: &StateError) -> Trap {
        Trap::new(TrapKind::Fault, self.label.blame(error))
    }
}

impl Transform for Dedupe {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let (mut state, mut rejections) = (state.lock().unwrap_or_else(PoisonError::into_inner), Vec::new());
        for (index, row) in (0_u32..).zip(rows.rows()) {
            let is_kept = match (row.key(), row.value()) {
                (_, None) => true,
                (Some(id), _) => {
                    let is_kept = self.keep(id, row.timestamp().millis(), &mut *state);
                    is_kept.map_err(|error| self.trap(&error))?
                }
                (None, _) => {
                    let reason = self.label.blame("the record has no id");
                    rejections.push(Rejection { row: index, reason });
                    false
                }
            };
            if is_kept {
                output.send(restored(index, &row))?;
            }
        }
        Ok(rejections)
    }

    fn inherits_headers(&self) -> bool {
        false
    }

    fn on_timers(&mut self, timers: &[Timer], state: &SharedState, _output: &mut Output) -> Result<(), CallError> {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        for timer in timers {
            self.expire(timer, &mut *state).map_err(|error| self.trap(&error))?;
        }
        Ok(())
    }
}

fn kept_times(id: &[u8], state: &mut dyn State) -> Result<Vec<i64>, StateError> {
    let stored = state.get(DEDUPE_STORE, id)?.unwrap_or_default();
    Ok(stored
        .as_chunks::<8>()
        .0
        .iter()
        .map(|it| i64::from_be_bytes(*it))
        .collect())
}

/// The record as it was before it got its id as the key.
fn restored(origin: u32, row: &Row<'_>) -> OutputRow {
    let mut headers = row.copied_headers();
    let key = match headers.iter().rposition(|it| it.name == DEDUPE_KEY_HEADER) {
        Some(at) => headers.remove(at).value,
        None => row.shared_key(),
    };
    OutputRow {
        origin: Some(origin),
        key,
        value: row.shared_value(),
        headers,
        ..OutputRow::default()
    }
}
