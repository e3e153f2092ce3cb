//! Calls a list of steps without state, and checks its reply.

use std::collections::BTreeMap;

use deployment::stage::{Action, CountChange, Fate, INPUT_BLAME, Step, Steps};
use model::Timestamp;
use plugin::{Batch, CallError, Output, OutputRow, Row, Trap, TrapKind};

use crate::task::row_parts::reasons;

pub(super) struct StepList {
    /// `None` passes each row on.
    steps: Option<Box<dyn Steps>>,
    outputs: u32,
    /// The step that a trap counts against. Only a module traps, apart from a list whose output is too large.
    suspect: Option<u16>,
    /// Whether a record that the steps reject can delete a row of a table.
    has_rows: bool,
}

/// What the steps have made of some rows.
#[derive(Default)]
pub(super) struct Reply {
    /// Each has an origin, and they are in ascending order. Those of a rejected row are tombstones for a table.
    pub rows: Vec<OutputRow>,
    /// See [`deployment::stage::Stepped::times`].
    pub times: Vec<Option<Timestamp>>,
    /// See [`deployment::stage::Stepped::rows_in_seconds`].
    pub rows_in_seconds: Vec<u32>,
    pub rejected: BTreeMap<usize, String>,
    pub changes: Vec<CountChange>,
}

impl StepList {
    pub(super) fn new(steps: Option<Box<dyn Steps>>, described: &[Step], outputs: u32, has_rows: bool) -> Self {
        let module = described.iter().find(|it| matches!(it.action, Action::Wasm { .. }));
        StepList {
            steps,
            outputs,
            has_rows,
            suspect: module.or(described.last()).map(|it| it.index),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.steps.is_none()
    }

    pub(super) fn run(&mut self, rows: &Batch) -> Result<Reply, CallError> {
        let Some(steps) = &mut self.steps else {
            return Ok(without_steps(rows));
        };
        let mut output = Output::of_rows(self.outputs, rows);
        let mut stepped = steps.run(rows, &mut output)?;
        plugin::keying::check_rejections(&stepped.rejections, rows.len())?;
        stepped.changes.sort_by_key(|it| it.row);
        let mut written = output.into_rows();
        let is_ordered =
            written.first().is_none_or(|it| it.origin.is_some()) && written.is_sorted_by_key(|it| it.origin);
        if !is_ordered || ![0, rows.len()].contains(&stepped.times.len()) {
            let reason = "the reply of the steps is not in the order of their records";
            return Err(Trap::new(TrapKind::BadReply, reason).into());
        }

        let rejected = reasons(&stepped.rejections);
        if !rejected.is_empty() {
            written.retain(|row| {
                row.origin
                    .is_none_or(|origin| !rejected.contains_key(&(origin as usize)))
            });
            written.extend(rejected.keys().flat_map(|index| self.deletions(rows, *index)));
            written.sort_by_key(|row| row.origin);
        }
        Ok(Reply {
            rows: written,
            times: stepped.times,
            rows_in_seconds: stepped.rows_in_seconds,
            rejected,
            changes: stepped.changes,
        })
    }

    /// The reply for a single row on which the steps trap.
    pub(super) fn given_up(&mut self, row: &Batch, reason: String) -> Reply {
        let mut rejected = BTreeMap::new();
        rejected.insert(0, reason);
        Reply {
            rows: self.deletions(row, 0),
            times: vec![None],
            rows_in_seconds: Vec::new(),
            rejected,
            changes: vec![CountChange {
                row: 0,
                step: self.suspect,
                fate: Fate::Rejected,
            }],
        }
    }

    fn deletions(&mut self, rows: &Batch, index: usize) -> Vec<OutputRow> {
        let Some(steps) = self.steps.as_mut().filter(|_| self.has_rows) else {
            return Vec::new();
        };

        let mut tombstones = steps.deletions(&rows.slice(index..index + 1));
        for tombstone in &mut tombstones {
            tombstone.origin = Some(index as u32);
        }
        tombstones
    }
}

/// Passes on each row that could be decoded.
fn without_steps(rows: &Batch) -> Reply {
    let mut reply = Reply::default();
    reply.rows.reserve(rows.len());

    for (origin, row) in (0_u32..).zip(rows.rows()) {
        match rows.next_flaw(row.index()) {
            Some((index, reason)) if index == row.index() => {
                reply.rejected.insert(index, format!("{INPUT_BLAME}{reason}"));
                reply.changes.push(CountChange {
                    row: origin,
                    step: None,
                    fate: Fate::Rejected,
                });
            }
            _ => reply.rows.push(unchanged(origin, row)),
        }
    }
    reply
}

fn unchanged(origin: u32, row: Row<'_>) -> OutputRow {
    OutputRow {
        origin: Some(origin),
        key: row.shared_key(),
        value: row.shared_value(),
        headers: row.copied_headers(),
        ..OutputRow::default()
    }
}
