//! Asks an aggregator for the results of windows.

use bytes::Bytes;
use model::Offset;
use plugin::state::{StateEntry, StatePage};
use plugin::{CallError, Firing, FiringReason, Output, OutputBounds, Trap, TrapKind, WindowAggregator};

use super::ResultRow;
use crate::window::GLOBAL;

/// Calls the plugin's `fire`. Returns the results in the plugin's order, and the index of the firing of each.
pub(super) fn fire(
    aggregator: &mut dyn WindowAggregator,
    outputs: u32,
    firings: &[Firing<'_>],
    cause: impl Fn(usize) -> Option<Offset>,
) -> Result<(Vec<ResultRow>, Vec<usize>), CallError> {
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
            output: row.output,
            partition: row.partition,
            timestamp: row.timestamp.unwrap_or(firing.timestamp),
            key: row.key,
            value: row.value,
            window: Some(firing.window),
            input: 0,
            headers: row.headers,
            cause: cause(origin),
        });
    }
    Ok((results, origins))
}

/// Replaces each accumulator with the value of its first result, or with none.
pub(super) fn render(
    aggregator: &mut dyn WindowAggregator,
    outputs: u32,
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
    let (results, origins) = fire(aggregator, outputs, &firings, |_| None)?;
    for (result, origin) in results.into_iter().zip(origins).rev() {
        page.entries[origin].value = result.value;
    }
    Ok(())
}
