//! Stores the rows that wait in a `sort` or a `delay`, and releases them in the order of their timers.
//!
//! ```text
//! time: the row's timestamp; value: key, value, then the name and the value of each header, as [`parts`]
//! ```

use bytes::Bytes;
use model::Timestamp;
use plugin::state::Clock;
use plugin::{Header, OutputRow, Row};

use super::operator::Core;
use super::outcome::Outcome;
use super::setback::{Halt, Setback};
use super::step::Step;
use super::work::Remedy;
use super::{DeadLetter, DeadLetterSource, Limits, ResultRow};
use crate::changelog::ChangelogError;
use crate::parts;
use crate::store::StoreError;

/// More than a row needs in the changelog beside its parts, with its timer.
pub(super) const ROW_OVERHEAD_BYTES: usize = 128;

/// Which rows leave.
#[derive(Clone, Copy)]
pub(super) struct Due {
    pub clock: Clock,
    pub until: Timestamp,
    /// How long after its timer a row leaves in stream time. `None` on the wall clock.
    pub delay_ms: Option<i64>,
}

/// Passes on the rows that are due, a bounded number at a time. It yields when the step is full.
pub(super) fn release(core: &mut Core, due: Due, step: &mut Step<'_>) -> Result<(), Halt> {
    let most = core.options.limits.firings_per_call.max(1);
    let mut limit = most;
    let mut is_repeated = false;
    let mut given_up: Option<String> = None;

    while core.entries.first_timer(due.clock, due.until)?.is_some() {
        if given_up.is_none() && core.is_step_full(step) {
            return Err(Halt::Yield);
        }
        core.make_room(core.options.limits.call_state_bytes(), step);
        core.entries.begin_call();

        let results = take_due(core, due, limit).inspect_err(|_| core.entries.roll_back())?;
        let count = results.len();
        let emitted = match given_up.take() {
            Some(reason) => Ok(give_up_results(core, results, &reason)),
            None => emit(core, results),
        };

        match emitted.inspect_err(|_| core.entries.roll_back()) {
            Ok(mut outcome) => {
                outcome.released = count as u64;
                core.settle(outcome, step);
                step.has_progressed = true;
                (limit, is_repeated) = (most.min(2 * limit), false);
            }
            Err(setback) => match core.remedy(setback, count, is_repeated, step)? {
                Remedy::Split => limit = count.div_ceil(2),
                Remedy::Repeat => (limit, is_repeated) = (1, true),
                Remedy::GiveUp(reason) => (limit, given_up) = (1, Some(reason)),
            },
        }
    }
    Ok(())
}

/// Takes up to `limit` due rows out of the state.
fn take_due(core: &mut Core, due: Due, limit: usize) -> Result<Vec<ResultRow>, StoreError> {
    let limits = &core.options.limits;
    let entries = &mut core.entries;
    let mut results = Vec::new();
    let mut size_bytes = 0;

    while results.len() < limit
        && (results.is_empty() || size_bytes < limits.call_state_bytes())
        && let Some((time, key)) = entries.first_timer(due.clock, due.until)?
    {
        let stored = entries.get(&key)?.ok_or(ChangelogError::Length(0))?;
        entries.cancel_timer(due.clock, time.millis(), &key);
        entries.remove(&key);
        size_bytes += stored.size_bytes() + ROW_OVERHEAD_BYTES;

        let row = decode(stored.value.unwrap_or_default())?;
        results.push(ResultRow {
            due: due
                .delay_ms
                .map(|delay_ms| Timestamp::from_millis(time.millis() + delay_ms)),
            ..ResultRow::of(row, Timestamp::from_millis(stored.time))
        });
    }
    Ok(results)
}

/// Makes dead letters of rows that the later steps cannot take.
fn give_up_results(core: &Core, results: Vec<ResultRow>, reason: &str) -> Outcome {
    let mut outcome = core.outcome();
    for result in results {
        outcome.bury(DeadLetter {
            input: 0,
            source: DeadLetterSource::Result(None),
            key: result.key,
            value: result.value,
            headers: result.headers,
            timestamp: result.timestamp,
            reason: reason.to_owned(),
        });
    }
    outcome
}

fn emit(core: &mut Core, results: Vec<ResultRow>) -> Result<Outcome, Setback> {
    let mut outcome = core.outcome();
    outcome.results = results;
    core.calls.guest_calls += 1;
    core.finish_results(&mut outcome)?;
    Ok(outcome)
}

/// The most that a row needs in the changelog.
pub(super) fn size_bytes(row: &Row<'_>) -> usize {
    let sizes = parts_of(row, row.headers()).map(|part| size_of::<u32>() + part.map_or(0, <[u8]>::len));
    sizes.sum::<usize>() + ROW_OVERHEAD_BYTES
}

/// The reason to reject a row with this [size](size_bytes).
pub(super) fn size_rejection(row_bytes: usize, limits: &Limits) -> Option<String> {
    let limit = limits.pane_bytes;
    (row_bytes > limit).then(|| format!("the record needs {row_bytes} bytes to wait, the limit is {limit}"))
}

/// `headers` are those of the row's headers that it keeps.
pub(super) fn encode<'a>(row: &Row<'a>, headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>) -> Bytes {
    let mut bytes = Vec::with_capacity(size_bytes(row) - ROW_OVERHEAD_BYTES);
    for part in parts_of(row, headers) {
        parts::put(part, &mut bytes);
    }
    bytes.into()
}

fn parts_of<'a>(
    row: &Row<'a>,
    headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
) -> impl Iterator<Item = Option<&'a [u8]>> {
    let headers = headers.flat_map(|(name, value)| [Some(name), value]);
    [row.key(), row.value()].into_iter().chain(headers)
}

fn decode(mut bytes: Bytes) -> Result<OutputRow, ChangelogError> {
    let mut row = OutputRow {
        key: parts::take(&mut bytes)?,
        value: parts::take(&mut bytes)?,
        ..OutputRow::default()
    };

    while !bytes.is_empty() {
        let name = parts::take(&mut bytes)?.unwrap_or_default();
        row.headers.push(Header {
            name: plugin::error::lossy(&name).into_owned().into(),
            value: parts::take(&mut bytes)?,
        });
    }
    Ok(row)
}

#[cfg(test)]
mod tests {
    use model::{Offset, PartitionIndex};
    use plugin::BatchBuilder;

    use super::*;

    /// This format is persisted.
    #[test]
    fn the_bytes_of_a_waiting_row_stay_and_damaged_ones_are_refused() {
        let mut builder = BatchBuilder::new(0, PartitionIndex::new(0), Offset::ZERO);
        let headers = [(&b"h"[..], Some(&b""[..]))].into_iter();
        let time = Timestamp::from_millis(1);
        builder.push(Offset::ZERO, time, None, Some(b"v"), headers).unwrap();

        let batch = builder.finish();
        let bytes = encode(&batch.row(0), batch.row(0).headers());
        assert_eq!(bytes, &b"\xff\xff\xff\xff\0\0\0\x01v\0\0\0\x01h\0\0\0\0"[..]);

        let row = decode(bytes.clone()).unwrap();
        assert_eq!((row.key, row.value), (None, Some("v".into())));
        assert_eq!(
            (&*row.headers[0].name, &row.headers[0].value),
            ("h", &Some(Bytes::new()))
        );

        let readable = (0..bytes.len()).filter(|length| decode(bytes.slice(..*length)).is_ok());
        assert_eq!(Vec::from_iter(readable), [9]);
    }
}
