//! Gives each row of a table with a format the columns that its event has left out, because they have not changed.
//!
//! ```text
//!   id   ──►   the last row
//! ```
//! It comes before all other steps of the table, so it has the columns that they drop.

use std::sync::PoisonError;

use deployment::stage::INCOMPLETE_HEADER;
use plugin::state::{SharedState, State};
use plugin::{Batch, CallError, Output, OutputRow, Rejection, Row, Transform};
use schemas::debezium;

use super::{Failure, ROW_BYTES_MAX, headers_without, id_of, is_incomplete};
use crate::run::Label;

const STORE: &str = "rows";

pub(in crate::run) struct Completion {
    pub label: Label,
}

impl Transform for Completion {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        for row in rows.rows() {
            let taken = take(&row, &mut *state, output);
            taken.map_err(|failure| failure.blamed_on(self.label))?;
        }
        Ok(Vec::new())
    }

    fn inherits_headers(&self) -> bool {
        false
    }
}

fn take(row: &Row<'_>, state: &mut dyn State, output: &mut Output) -> Result<(), Failure> {
    let id = id_of(row.key(), row.headers()).ok_or(Failure::Damaged)?;
    let mut value = row.shared_value();
    if let Some(incomplete) = value.as_ref().filter(|_| is_incomplete(row)) {
        let previous = state.get(STORE, &id)?;
        value = Some(debezium::complete(incomplete, previous.as_deref()).into());
    }

    // The next version of a row that is too large lacks its unchanged columns. It must not get those of an earlier one.
    match value.as_deref().filter(|value| value.len() <= ROW_BYTES_MAX) {
        Some(value) => state.put(STORE, &id, value, None)?,
        None => state.remove(STORE, &id)?,
    }

    output.send(OutputRow {
        origin: Some(row.index() as u32),
        key: row.shared_key(),
        value,
        headers: headers_without(row, &[INCOMPLETE_HEADER]),
        ..OutputRow::default()
    })?;
    Ok(())
}
