//! Asks an aggregator for the results of windows.

use bytes::Bytes;
use deployment::stage::StateAction;
use model::Offset;
use plugin::state::{StateEntry, StatePage};
use plugin::{CallError, Firing, FiringReason, Output, OutputBounds, Trap, TrapKind, WindowAggregator};

use super::outcome::Outcome;
use super::{DeadLetter, DeadLetterSource, ResultRow, TaskOptions};
use crate::window::GLOBAL;

/// The results in the plugin's order, and the index of the firing of each.
type Fired = (Vec<ResultRow>, Vec<usize>);

/// Calls the plugin's `fire`.
///
/// The fields of a pipeline's aggregate can fail on ordinary values, as in a division by zero. That is no crash of a module: only the
/// one result becomes a dead letter in `outcome`, and its rows stay in the window.
pub(super) fn fire(
    aggregator: &mut dyn WindowAggregator,
    options: &TaskOptions,
    firings: &[Firing<'_>],
    cause: impl Fn(usize) -> Option<Offset>,
    outcome: &mut Outcome,
) -> Result<Fired, CallError> {
    match call(aggregator, options.outputs, firings, &cause) {
        Err(CallError::Trap(_)) if matches!(options.state_action(), Some(StateAction::Aggregate(_))) => {}
        fired => return fired,
    }
    let (mut results, mut origins) = Fired::default();
    for (index, firing) in firings.iter().enumerate() {
        match call(aggregator, options.outputs, std::slice::from_ref(firing), &|_| {
            cause(index)
        }) {
            Ok((own, _)) => results.extend(own),
            Err(CallError::Trap(trap)) => outcome.bury(letter(firing, trap.reason)),
            Err(failure) => return Err(failure),
        }
        origins.resize(results.len(), index);
    }
    Ok((results, origins))
}

/// The dead letter of a window that has no result.
pub(super) fn letter(firing: &Firing<'_>, reason: String) -> DeadLetter {
    DeadLetter {
        input: 0,
        source: DeadLetterSource::Window(firing.window),
        key: Some(Bytes::copy_from_slice(firing.key)),
        value: Some(Bytes::copy_from_slice(firing.accumulator)),
        headers: Vec::new(),
        timestamp: firing.timestamp,
        reason,
    }
}

fn call(
    aggregator: &mut dyn WindowAggregator,
    outputs: u32,
    firings: &[Firing<'_>],
    cause: &impl Fn(usize) -> Option<Offset>,
) -> Result<Fired, CallError> {
    let origins = u32::try_from(firings.len()).expect("firings are bounded by the limits");
    let mut output = Output::new(OutputBounds { outputs, origins });
    aggregator.fire(firings, &mut output)?;
    let rows = output.into_rows();
    let one_each = rows.len() == firings.len() && rows.iter().all(|row| row.origin.is_none());
    let (mut results, mut origins) = (Vec::with_capacity(rows.len()), Vec::with_capacity(rows.len()));
    for (index, row) in rows.into_iter().enumerate() {
        let origin = match row.origin {
            Some(origin) => origin as usize,
            None if one_each => index,
            None => {
                let reason = "the plugin emitted a result without identifying its window (`origin`)";
                return Err(Trap::new(TrapKind::BadReply, reason).into());
            }
        };
        let firing = firings.get(origin).expect("origins are checked when rows are taken");
        origins.push(origin);
        results.push(ResultRow {
            window: Some(firing.window),
            cause: cause(origin),
            ..ResultRow::of(row, firing.timestamp)
        });
    }
    Ok((results, origins))
}

/// Replaces each accumulator with the value of its first result, or with none.
pub(super) fn render(
    aggregator: &mut dyn WindowAggregator,
    options: &TaskOptions,
    page: &mut StatePage,
) -> Result<(), CallError> {
    let accumulators: Vec<_> = page
        .entries
        .iter_mut()
        .map(|entry| entry.value.take().unwrap_or_default())
        .collect();
    let firings: Vec<_> = page
        .entries
        .iter()
        .zip(&accumulators)
        .map(|(entry, accumulator): (&StateEntry, &Bytes)| Firing {
            window: entry.window.unwrap_or(GLOBAL),
            key: &entry.key,
            accumulator,
            timestamp: entry.timestamp.unwrap_or(GLOBAL.start),
            reason: FiringReason::Early,
        })
        .collect();
    let (results, origins) = fire(aggregator, options, &firings, |_| None, &mut Outcome::default())?;
    for (result, origin) in results.into_iter().zip(origins).rev() {
        page.entries[origin].value = result.value;
    }
    Ok(())
}
