//! Takes the results of a step with state through the steps that follow it, while their call can still fail.
//!
//! A result that those steps reject or trap on becomes a dead letter by itself. Its row stays in the state.

use std::ops::Range;

use deployment::stage::CountChange;
use model::{Offset, Timestamp};
use plugin::{Batch, BatchBuilder, CallError, TrapKind};

use super::Staging;
use super::closing::not_in_future;
use super::counts::count_lookups;
use super::outlet::Passed;
use super::steps::StepList;
use crate::definition::Definition;
use crate::emit::{Emit, window_headers};
use crate::task::operator::Core;
use crate::task::outcome::{Outcome, result_size_bytes};
use crate::task::setback::Setback;
use crate::task::{Calls, DeadLetter, DeadLetterSource, ResultRow, TaskOptions};
use crate::window::GLOBAL;

/// After this many traps, the call fails and is repeated with fewer rows or windows.
const TRAPS_PER_CALL_MAX: u32 = 48;
/// A result that has timed out twice has also used up the time for a first use, which is that of ten calls.
const TRAPS_PER_ENDLESS_LOOP: u32 = 10;

/// What has become of the results of one call.
#[derive(Clone, Default)]
pub(in crate::task) struct ResultCounts {
    /// The results of the step with state.
    pub emitted: u64,
    pub changes: Vec<CountChange>,
    /// The dead letters of later steps.
    pub rejected: u64,
    pub traps: u32,
}

impl Core {
    /// The last part of each call. Outside a stage, it only checks the sizes of the results.
    pub(in crate::task) fn finish_results(&mut self, outcome: &mut Outcome) -> Result<(), Setback> {
        let Some(stage) = self.stage.as_deref_mut() else {
            return outcome.check_results(&self.options);
        };
        if outcome.results.is_empty() {
            return Ok(());
        }
        let (options, mut results) = (&self.options, std::mem::take(&mut outcome.results));
        outcome.of_results.emitted = results.len() as u64;
        let mut passed = Vec::with_capacity(results.len());
        for result in &mut results {
            passed.push(stage.set_times(result, &options.definition, self.stream_time));
        }
        let results = match stage.after.is_empty() {
            true => results.into_iter().enumerate().collect(),
            false => run_after(&mut stage.after, results, options, &mut self.calls, outcome)?,
        };
        let joined_at = self.tally.joined_at_ms.map(Timestamp::from_millis);
        let mut sealer = stage
            .outlet
            .as_ref()
            .map(|outlet| outlet.sealer(self.wall_clock, joined_at));
        outcome.results.reserve(results.len());
        for (origin, mut result) in results {
            let (mut size, limit) = (result_size_bytes(&result, options), options.limits.result_bytes);
            if size > limit {
                let reason = format!("the result is {size} bytes, the limit is {limit}");
                outcome.bury(letter(&result, reason));

                // A table must not keep the earlier value of the row.
                result.value = None;
                size = result_size_bytes(&result, options);
                let is_row = result.output == 0 && options.stage.as_ref().is_some_and(|own| own.stage.writes_rows());
                if !is_row || size > limit {
                    continue;
                }
            }
            if let Some(sealer) = &mut sealer {
                sealer.seal(&mut result, passed[origin]);
            }
            if let Some(now) = self.wall_clock.filter(|_| self.tally.closing.is_some()) {
                result.timestamp = not_in_future(result.timestamp, now);
            }
            outcome.result_bytes += size;
            outcome.results.push(result);
        }
        Ok(())
    }
}

impl Staging {
    /// Gives a final result its event time, and returns what the result carries. That follows from its window, its timer or its row,
    /// and never from how far the task has got meanwhile. `before` is stream time at the start of the call.
    fn set_times(&self, result: &mut ResultRow, definition: &Definition, before: Option<Timestamp>) -> Passed {
        result.window = result.window.filter(|window| *window != GLOBAL);
        let row = result.cause.and_then(|cause| self.released.row(cause));
        let time = match (definition.emit(), result.window, &self.outlet) {
            (Some(Emit::Final), Some(window), _) => {
                let is_end_exclusive = matches!(definition, Definition::Aligned(_));
                result.timestamp = Timestamp::from_millis(window.end.millis() - i64::from(is_end_exclusive));
                Some(result.timestamp)
            }
            (_, _, None) => None,
            (Some(Emit::Interval), _, Some(outlet)) => outlet.time,
            (_, _, Some(outlet)) => outlet.delayed(result.due.or(row.map_or(before, |row| row.time))),
        };
        let has_time = result.value.is_some() || row.is_none_or(|row| row.has_time);
        Passed { time, has_time }
    }
}

/// Returns each new result with the index of its origin. The window of a result moves into its headers, where the steps read it.
fn run_after(
    steps: &mut StepList,
    mut results: Vec<ResultRow>,
    options: &TaskOptions,
    calls: &mut Calls,
    outcome: &mut Outcome,
) -> Result<Vec<(usize, ResultRow)>, Setback> {
    for result in &mut results {
        if let Some((window, emit)) = result.window.take().zip(options.definition.emit()) {
            result.headers.splice(..0, window_headers(window, emit));
        }
    }
    let (batch, mut made) = (batch_of(&results, options)?, Vec::with_capacity(results.len()));
    let mut ranges: Vec<Range<usize>> = std::iter::once(0..results.len()).collect();
    let mut interrupted = None;
    while let Some(range) = ranges.pop() {
        calls.guest_calls += 1;
        let reply = match steps.run(&batch.slice(range.clone())) {
            Ok(reply) => reply,
            Err(CallError::Trap(trap))
                if trap.kind != TrapKind::Start && outcome.of_results.traps < TRAPS_PER_CALL_MAX =>
            {
                calls.traps += 1;
                outcome.of_results.traps += 1;
                if range.len() > 1 {
                    let middle = range.start + range.len() / 2;
                    ranges.extend([middle..range.end, range.start..middle]);
                    continue;
                }
                if trap.kind.is_transient() && interrupted.replace(range.start) != Some(range.start) {
                    ranges.push(range);
                    continue;
                }
                if trap.kind == TrapKind::Interrupted {
                    outcome.of_results.traps += TRAPS_PER_ENDLESS_LOOP;
                }
                steps.given_up(&batch.slice(range.clone()), trap.reason)
            }
            Err(error) => return Err(error.into()),
        };
        for row in reply.rows {
            let index = row.origin.unwrap_or(0) as usize;
            let origin = &results[range.start + index];
            let mut result = ResultRow::of(row, origin.timestamp);
            (result.cause, result.partition) = (origin.cause, result.partition.or(origin.partition));
            made.push((range.start + index, result));
        }
        count_lookups(&reply.changes, &mut outcome.unused);
        outcome.of_results.changes.extend(reply.changes);
        for (index, reason) in reply.rejected {
            outcome.of_results.rejected += 1;
            outcome.bury(letter(&results[range.start + index], reason));
        }
    }
    Ok(made)
}

fn batch_of(results: &[ResultRow], options: &TaskOptions) -> Result<Batch, Setback> {
    let mut builder = BatchBuilder::new(0, options.partition, Offset::ZERO);
    let sizes = results.iter().map(|result| result_size_bytes(result, options));
    builder.reserve(results.len(), sizes.sum());

    for (offset, result) in (0..).zip(results) {
        let headers = result
            .headers
            .iter()
            .map(|it| (it.name.as_bytes(), it.value.as_deref()));
        let (key, value) = (result.key.as_deref(), result.value.as_deref());
        let pushed = builder.push(Offset::new(offset), result.timestamp, key, value, headers);
        pushed.map_err(|_| Setback::TooLarge("the record has too many results".to_owned()))?;
    }
    Ok(builder.finish())
}

fn letter(result: &ResultRow, reason: String) -> DeadLetter {
    DeadLetter {
        input: 0,
        source: DeadLetterSource::Result(result.cause),
        key: result.key.clone(),
        value: result.value.clone(),
        headers: result.headers.clone(),
        timestamp: result.timestamp,
        reason,
    }
}
