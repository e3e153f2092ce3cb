//! Aggregates rows in windows.
//!
//! The host manages windows, time and accumulators. The plugin extracts a value from each row, folds it into an
//! accumulator and formats the result. It also defines the accumulator's encoding.

use crate::bindings::exports::millstream::plugin::{aggregation, column_aggregation};
use crate::bindings::millstream::plugin::types::{Batch, Failure, Rejection};
use crate::output::Output;
use crate::plugin::{Adapter, Plugin, with};
use crate::rows::{Row, Rows, bytes};

/// A span of event time in milliseconds since 1970: start inclusive, end exclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    pub start: i64,
    pub end: i64,
}

/// The reason a window emits a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The window closed: this is its only and final result.
    OnTime,
    /// The window is open and stream time has not reached its end.
    Early,
    /// The window is open although stream time has reached its end.
    Late,
}

/// A request to emit one window's result.
#[derive(Clone, Copy, Debug)]
pub struct Firing<'a> {
    pub window: Window,
    pub key: &'a [u8],
    /// The greatest event time in the window, which is the result's timestamp.
    pub timestamp: i64,
    pub reason: Reason,
}

pub trait WindowAggregator: Plugin {
    /// The value extracted from a row.
    type Input;
    type Accumulator;

    /// # Errors
    /// The reason for rejecting the row. It is sent to the dead-letter topic with the row.
    fn read(&self, row: &Row<'_>) -> Result<Self::Input, String>;

    /// The accumulator of an empty window.
    fn begin(&self) -> Self::Accumulator;

    fn fold(&self, accumulator: &mut Self::Accumulator, input: &Self::Input);

    /// Combines two accumulators.
    fn merge(&self, left: Self::Accumulator, right: Self::Accumulator) -> Self::Accumulator;

    fn encode(&self, accumulator: &Self::Accumulator) -> Vec<u8>;

    /// Decodes the output of [`WindowAggregator::encode`]. May panic on other input.
    fn decode(&self, bytes: &[u8]) -> Self::Accumulator;

    /// Emits the window's result.
    fn fire(&self, firing: &Firing<'_>, accumulator: &Self::Accumulator, output: &mut Output);
}

/// A pane from either interface.
struct Pane<'a> {
    accumulator: Option<&'a [u8]>,
    rows: &'a [u32],
    each: bool,
}

/// Reads the rows that belong to a pane.
fn read<P: WindowAggregator>(plugin: &P, rows: &Rows, panes: &[Pane<'_>]) -> (Vec<Option<P::Input>>, Vec<Rejection>) {
    let mut wanted = vec![false; rows.len()];
    for row in panes.iter().flat_map(|pane| pane.rows) {
        wanted[*row as usize] = true;
    }
    let (mut inputs, mut rejections) = (Vec::with_capacity(rows.len()), Vec::new());
    for (index, row) in (0u32..).zip(rows.iter()) {
        let input = wanted[row.index()].then(|| plugin.read(&row)).transpose();
        inputs.push(input.unwrap_or_else(|reason| {
            rejections.push(Rejection { row: index, reason });
            None
        }));
    }
    (inputs, rejections)
}

/// Passes the new accumulators to `reply`.
fn accumulate<P: WindowAggregator>(rows: Batch, panes: &[Pane<'_>], reply: &mut dyn FnMut(Vec<u8>)) -> Vec<Rejection> {
    with(|plugin: &mut P| {
        let (inputs, rejections) = read(plugin, &Rows::new(rows), panes);
        for pane in panes {
            let mut accumulator = pane.accumulator.map_or_else(|| plugin.begin(), |it| plugin.decode(it));
            for row in pane.rows {
                if let Some(input) = &inputs[*row as usize] {
                    plugin.fold(&mut accumulator, input);
                }
                if pane.each {
                    reply(plugin.encode(&accumulator));
                }
            }
            if !pane.each {
                reply(plugin.encode(&accumulator));
            }
        }
        rejections
    })
}

/// Takes each firing with its accumulator.
fn fire<'a, P: WindowAggregator>(firings: impl Iterator<Item = (Firing<'a>, &'a [u8])>) {
    with(|plugin: &mut P| {
        Output::collect(|output| {
            for (index, (firing, accumulator)) in (0u32..).zip(firings) {
                output.origin = Some(index);
                plugin.fire(&firing, &plugin.decode(accumulator), output);
            }
        });
    });
}

/// Accumulators can take much of the guest's memory, so the first is not copied and the arena does not double.
fn append_sparingly(arena: &mut Vec<u8>, accumulator: Vec<u8>) {
    if arena.is_empty() {
        *arena = accumulator;
        return;
    }
    if arena.capacity() - arena.len() < accumulator.len() {
        arena.reserve_exact(accumulator.len().max(arena.len() / 4));
    }
    arena.extend_from_slice(&accumulator);
}

/// In the order of the WIT.
const REASONS: [Reason; 3] = [Reason::OnTime, Reason::Early, Reason::Late];

impl<P: WindowAggregator> column_aggregation::Guest for Adapter<P> {
    fn accumulate(
        rows: Batch,
        columns: column_aggregation::Panes,
    ) -> Result<column_aggregation::Accumulators, Failure> {
        let mut rest = &columns.rows[..];
        let pane = |(index, count): (usize, &u32)| Pane {
            accumulator: bytes(&columns.spans, 2 * index + 1, &columns.arena),
            rows: rest.split_off(..*count as usize).expect("the host counts the rows"),
            each: columns.each[index] != 0,
        };
        let panes: Vec<_> = columns.row_counts.iter().enumerate().map(pane).collect();
        let (mut lengths, mut arena) = (Vec::with_capacity(panes.len()), Vec::new());
        let rejections = accumulate::<P>(rows, &panes, &mut |accumulator| {
            lengths.push(u32::try_from(accumulator.len()).expect("a guest's memory has 32 bits"));
            append_sparingly(&mut arena, accumulator);
        });
        Ok(column_aggregation::Accumulators {
            lengths,
            arena,
            rejections,
        })
    }

    fn fire(columns: column_aggregation::Firings) -> Result<(), Failure> {
        let part = |index| bytes(&columns.spans, index, &columns.arena).unwrap_or_default();
        let times = columns.times.as_chunks().0.iter().enumerate();
        fire::<P>(times.map(|(index, &[start, end, timestamp])| {
            let firing = Firing {
                window: Window { start, end },
                key: part(2 * index),
                timestamp,
                reason: REASONS[usize::from(columns.reasons[index])],
            };
            (firing, part(2 * index + 1))
        }));
        Ok(())
    }
}

/// Nodes before release 0.3.0 call only this interface.
impl<P: WindowAggregator> aggregation::Guest for Adapter<P> {
    fn accumulate(rows: Batch, panes: Vec<aggregation::Pane>) -> Result<aggregation::Accumulated, Failure> {
        let panes = Vec::from_iter(panes.iter().map(|pane| Pane {
            accumulator: pane.acc.as_deref(),
            rows: &pane.rows,
            each: pane.each,
        }));
        let mut accs = Vec::with_capacity(panes.len());
        let rejections = accumulate::<P>(rows, &panes, &mut |it| accs.push(it));
        Ok(aggregation::Accumulated { accs, rejections })
    }

    fn merge(pairs: Vec<(Vec<u8>, Vec<u8>)>) -> Vec<Vec<u8>> {
        with(|plugin: &mut P| {
            let merged = |(left, right): (Vec<u8>, Vec<u8>)| {
                let both = plugin.merge(plugin.decode(&left), plugin.decode(&right));
                plugin.encode(&both)
            };
            pairs.into_iter().map(merged).collect()
        })
    }

    fn fire(firings: Vec<aggregation::Firing>) -> Result<(), Failure> {
        fire::<P>(firings.iter().map(|it| {
            let aggregation::Window { start, end } = it.window;
            let firing = Firing {
                window: Window { start, end },
                key: &it.key,
                timestamp: it.timestamp,
                reason: REASONS[it.reason as usize],
            };
            (firing, &it.acc[..])
        }));
        Ok(())
    }
}

/// Exports the plugin as a component of the `column-aggregator` world.
#[macro_export]
macro_rules! window_aggregator {
    ($plugin:ty) => {
        type MillstreamPlugin = $crate::glue::Adapter<$plugin>;
        $crate::__world!(MillstreamPlugin, COLUMN_AGGREGATOR,
            lifecycle __export_millstream_plugin_lifecycle_0_1_0_cabi
            aggregation __export_millstream_plugin_aggregation_0_1_0_cabi
            column_aggregation __export_millstream_plugin_column_aggregation_0_1_0_cabi
        );
    };
}

/// Exports the plugin as a component of the `keyed-column-aggregator` world.
#[macro_export]
macro_rules! keyed_aggregator {
    ($plugin:ty) => {
        type MillstreamPlugin = $crate::glue::Adapter<$plugin>;
        $crate::__world!(MillstreamPlugin, KEYED_COLUMN_AGGREGATOR,
            lifecycle __export_millstream_plugin_lifecycle_0_1_0_cabi
            aggregation __export_millstream_plugin_aggregation_0_1_0_cabi
            column_aggregation __export_millstream_plugin_column_aggregation_0_1_0_cabi
            keying __export_millstream_plugin_keying_0_1_0_cabi
        );
    };
}
