//! The aggregator for the `fields` of an aggregate. It evaluates each row once, however many windows that row is in.

use std::ops::Range;

use bytes::Bytes;
use deployment::stage::Layout;
use expression::{Accumulator, Aggregation, Aggregator, Payload};
use plugin::window_aggregator::Sets;
use plugin::{
    Accumulated, Batch, CallError, Firing, Output, OutputRow, Pane, Rejection, Trap, TrapKind, WindowAggregator,
};

use super::{Label, SCOPE, record_of};

/// The accumulators of one call. With updates, each row has its own copy of its windows' sketches.
const CALL_BYTES_MAX: usize = 64 << 20;

pub(super) struct Aggregate {
    label: Label,
    fields: Aggregator,
    current: Accumulator,
}

/// The accumulator of each row alone.
#[derive(Default)]
struct Rows {
    bytes: Vec<u8>,
    /// Empty for a row that does not count.
    ranges: Vec<Range<usize>>,
    rejections: Vec<Rejection>,
}

pub(super) fn compile(label: Label, fields: &[(String, String)]) -> Result<Aggregator, String> {
    let mut compiled = Vec::with_capacity(fields.len());
    for (name, source) in fields {
        let field = Aggregation::compile(source, SCOPE, true);
        let field = field.map_err(|error| label.blame(format_args!("`{source}`: {error}")))?;
        compiled.push((name.clone(), field));
    }
    Ok(Aggregator::new(compiled))
}

/// The fields of the step with this index, with their parts where the layout has them.
pub(crate) fn aggregator_of(
    index: u16,
    fields: &[(String, String)],
    layout: Option<&Layout>,
) -> Result<Aggregator, String> {
    let label = label_of(index);
    let fields = compile(label, fields)?;
    let Some(layout) = layout else {
        return Ok(fields);
    };

    let first_part = |call: &str| Some(layout.calls.get(call)?.first_part);
    let rearranged = fields.rearranged(layout.part_count, &first_part);
    rearranged.ok_or_else(|| label.blame("the layout of the state does not fit the fields"))
}

fn label_of(index: u16) -> Label {
    Label {
        index,
        kind: "aggregate",
    }
}

impl Aggregate {
    pub(super) fn new(index: u16, fields: &[(String, String)], layout: Option<&Layout>) -> Result<Self, String> {
        let fields = aggregator_of(index, fields, layout)?;
        Ok(Aggregate {
            label: label_of(index),
            current: fields.accumulator(),
            fields,
        })
    }

    fn evaluate(&mut self, batch: &Batch, panes: &[Pane<'_>], mut partials: &[u32]) -> Result<Rows, Trap> {
        let mut is_used = vec![false; batch.len()];
        for row in panes.iter().flat_map(|pane| pane.rows) {
            is_used[*row as usize] = true;
        }
        let (mut rows, mut headers) = (Rows::default(), Vec::new());
        rows.ranges.reserve(batch.len());
        for (index, row) in (0_u32..).zip(batch.rows()) {
            let start = rows.bytes.len();
            if partials.first() == Some(&index) {
                partials = &partials[1..];
                rows.bytes.extend_from_slice(row.value().unwrap_or_default());
            } else if is_used[row.index()] && row.value().is_some() {
                headers.clear();
                headers.extend(row.headers());
                let (key, value) = (Payload::new(row.key()), Payload::new(row.value()));
                match self
                    .fields
                    .start(&record_of(&row, &key, &value, &headers), &mut self.current)
                {
                    Ok(()) => self.write(&mut rows.bytes)?,
                    Err(error) => rows.rejections.push(Rejection {
                        row: index,
                        reason: self.label.blame(error),
                    }),
                }
            }
            rows.ranges.push(start..rows.bytes.len());
        }
        Ok(rows)
    }

    fn add(&mut self, stored: &[u8]) -> Result<(), Trap> {
        let merged = self.current.merge(stored);
        merged.map_err(|error| Trap::new(TrapKind::Fault, self.label.blame(error)))
    }

    fn write(&self, bytes: &mut Vec<u8>) -> Result<(), Trap> {
        self.current.write(bytes);
        if bytes.len() > CALL_BYTES_MAX {
            let cause = format!("the windows of these records need more than {CALL_BYTES_MAX} bytes");
            return Err(Trap::new(TrapKind::Memory, self.label.blame(cause)));
        }
        Ok(())
    }

    /// Adds a row, whose distinct values go to the sets of its pane.
    fn add_counting(&mut self, row: &[u8], pane: usize, sets: &mut dyn Sets) -> Result<(), Trap> {
        let mut failure = None;
        let merged = self.current.merge_counting(row, &mut |set, member| {
            sets.insert(pane, set, member).map_err(|trap| failure = Some(trap)).ok()
        });
        merged.map_err(|error| failure.unwrap_or_else(|| Trap::new(TrapKind::Fault, self.label.blame(error))))
    }

    /// Without `sets`, the accumulators hold the members of their sets themselves.
    fn fold(
        &mut self,
        batch: &Batch,
        panes: &[Pane<'_>],
        partials: &[u32],
        mut sets: Option<&mut dyn Sets>,
    ) -> Result<Accumulated, CallError> {
        let rows = self.evaluate(batch, panes, partials)?;
        let (mut bytes, mut ends) = (Vec::new(), vec![0]);
        for (index, pane) in panes.iter().enumerate() {
            self.current.clear();
            if let Some(stored) = pane.accumulator {
                self.add(stored)?;
            }
            for row in pane.rows {
                let own = &rows.bytes[rows.ranges[*row as usize].clone()];
                match &mut sets {
                    _ if own.is_empty() => {}
                    Some(sets) => self.add_counting(own, index, *sets)?,
                    None => self.add(own)?,
                }
                if pane.each {
                    self.write(&mut bytes)?;
                    ends.push(bytes.len());
                }
            }
            if !pane.each {
                self.write(&mut bytes)?;
                ends.push(bytes.len());
            }
        }
        let bytes = Bytes::from(bytes);
        Ok(Accumulated {
            accumulators: ends.windows(2).map(|it| bytes.slice(it[0]..it[1])).collect(),
            rejections: rows.rejections,
        })
    }
}

impl WindowAggregator for Aggregate {
    fn accumulate(&mut self, batch: &Batch, panes: &[Pane<'_>]) -> Result<Accumulated, CallError> {
        self.fold(batch, panes, &[], None)
    }

    fn sets(&self) -> Vec<u32> {
        self.fields.sets()
    }

    fn accumulate_with_sets(
        &mut self,
        batch: &Batch,
        panes: &[Pane<'_>],
        partials: &[u32],
        sets: &mut dyn Sets,
    ) -> Result<Accumulated, CallError> {
        self.fold(batch, panes, partials, Some(sets))
    }

    fn merge(&mut self, pairs: &[(Bytes, Bytes)]) -> Result<Vec<Bytes>, Trap> {
        let (mut merged, mut bytes) = (Vec::with_capacity(pairs.len()), Vec::new());
        for (left, right) in pairs {
            self.current.clear();
            self.add(left)?;
            self.add(right)?;
            bytes.clear();
            self.write(&mut bytes)?;
            // Some are kept for long, so they do not share a buffer.
            merged.push(Bytes::copy_from_slice(&bytes));
        }
        Ok(merged)
    }

    /// A field that fails is a trap. The task then finds its window, and makes a dead letter of that result alone.
    fn fire(&mut self, firings: &[Firing<'_>], output: &mut Output) -> Result<(), CallError> {
        for (origin, firing) in (0_u32..).zip(firings) {
            let window = [firing.window.start, firing.window.end];
            let (value, failure) = self.fields.result(firing.accumulator, firing.key, window);
            if let Some(error) = failure {
                // Nobody can read the accumulator in the dead letter.
                let cause = format!("{error}; the result so far is {}", String::from_utf8_lossy(&value));
                return Err(Trap::new(TrapKind::Fault, self.label.blame(cause)).into());
            }
            output.send(OutputRow {
                origin: Some(origin),
                key: Some(Bytes::copy_from_slice(firing.key)),
                value: Some(value.into()),
                ..OutputRow::default()
            })?;
        }
        Ok(())
    }
}
