//! Transforms: filter, map, flat-map and route (`transforming` with typed rows, `processing` with columns).

use crate::batch::Batch;
use crate::error::{CallError, Rejection};
use crate::output::Output;
use crate::state::{SharedState, StatePage, Timer};

/// Maps each row to zero or more rows. The caller discards the output and the state changes of a failed call.
pub trait Transform: Send {
    /// Writes to `output`, where an origin is an index into `rows`. Returns the rows for the dead-letter topic.
    ///
    /// # Errors
    /// If the plugin fails, traps or returns an invalid reply.
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError>;

    /// Drops what the plugin keeps in its own memory. The caller has taken a call back, and a cache in front of a store would
    /// still hold its rows.
    fn forget(&mut self) {}

    /// Whether [`Transform::forget`] costs a new instance.
    fn restarts_to_forget(&self) -> bool {
        false
    }

    /// Whether an output row gets the headers of its origin before its own.
    fn inherits_headers(&self) -> bool {
        true
    }

    /// Tells a plugin that spreads the results of one row over several calls how the last call went. Returns whether that call
    /// would now make fewer results.
    fn resize_calls(&mut self, _has_failed: bool) -> bool {
        false
    }

    /// For a join: whether a row has found its partner since the plugin started.
    fn has_found_partner(&self) -> bool {
        false
    }

    /// Makes the values of a page of one store readable, for a query. It must not write.
    ///
    /// # Errors
    /// If the state cannot be read.
    fn render(&mut self, _store: &str, _page: &mut StatePage, _state: &SharedState) -> Result<(), CallError> {
        Ok(())
    }

    /// Handles timers that the plugin has set. Its rows have no origin.
    ///
    /// # Errors
    /// If the plugin fails, traps or returns an invalid reply.
    fn on_timers(&mut self, _timers: &[Timer], _state: &SharedState, _output: &mut Output) -> Result<(), CallError> {
        Ok(())
    }
}
