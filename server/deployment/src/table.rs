//! What the stages of a pipeline store about a table: the steps from `table` on, in which a record replaces the row of its key.
//!
//! A row passes the steps without state as one record, which becomes a tombstone if a step drops or rejects it. Only then does a
//! step with state look up where the row was before (docs/decisions/0046).
//!
//! ```text
//!   table … ─► by id ─► Rows ─► by `on` ─► JoinRows … ─► by id ─► Rows ─► by group ─► GroupRows … ─► by id ─► Rows ─► `to`
//!                                             ▲
//!                       the join's topic ─────┘                      `…` stands for steps without state
//! ```

use crate::records::Deployment;
use crate::stage::{Action, Stage, StateAction, StateStep};

/// Each row in `to` has its pipeline's name in this header, so that a replay can tell it from the records of other writers.
pub const PIPELINE_HEADER: &str = "table.pipeline";

impl StateAction {
    /// Whether it takes and gives the rows of a table. A record that it rejects still deletes its row.
    #[must_use]
    pub fn has_rows(&self) -> bool {
        matches!(
            self,
            StateAction::Rows(_) | StateAction::GroupRows(_) | StateAction::JoinRows(_) | StateAction::CompleteRows
        )
    }
}

impl StateStep {
    /// Whether the file has it as a step. The compiler adds the others.
    #[must_use]
    pub fn is_written(&self) -> bool {
        !matches!(self.action, StateAction::Rows(_) | StateAction::CompleteRows)
    }

    /// Whether it only remembers where the rows of the step before it were sent.
    #[must_use]
    pub fn tracks_rows(&self) -> bool {
        matches!(self.action, StateAction::Rows(_))
    }
}

impl Stage {
    /// Whether its step with state gives the rows of a table.
    #[must_use]
    pub fn has_rows_in_state(&self) -> bool {
        self.state.as_ref().is_some_and(|state| state.action.has_rows())
    }

    /// Whether a table begins in its steps before the one with state.
    #[must_use]
    pub fn begins_table_before_state(&self) -> bool {
        self.before.iter().any(|step| step.action.begins_table())
    }

    /// Whether the records of its first output are rows.
    #[must_use]
    pub fn writes_rows(&self) -> bool {
        self.has_rows_in_state() || self.steps().any(|step| step.action.begins_table())
    }
}

impl Deployment {
    /// Whether it writes the rows of a table to `to`.
    #[must_use]
    pub fn writes_table(&self) -> bool {
        let stage = self.stage.as_ref();
        stage.is_some_and(|stage| stage.writes_as.is_none() && stage.writes_rows())
    }
}

impl Action {
    #[must_use]
    pub fn begins_table(&self) -> bool {
        matches!(self, Action::Table { .. })
    }
}
