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
//! With a format, `CompleteRows` comes first on either side. A TRUNCATE reaches all its tasks, as a record without a key.

use bytes::{Buf, BufMut};

use crate::records::Deployment;
use crate::stage::{Action, Stage, StateAction, StateStep};

/// Each row in `to` has its pipeline's name in this header, so that a replay can tell it from the records of other writers.
pub const PIPELINE_HEADER: &str = "table.pipeline";
/// The header with the [`RowOrigin`] of a record. It is added when the record has left its repartition topic.
pub const ORIGIN_HEADER: &str = "table.origin";

/// Where a version of a row comes from, in a stage that merges its sources by time. A source is one task upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowOrigin {
    pub position: RowPosition,
    pub retention: Retention,
    /// No source will send a record with an earlier carried time.
    pub settled_ms: i64,
}

/// How long the position of a version must be remembered, so that one from another source with a lower position is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    None = 0,
    UntilSettled = 1,
    Always = 2,
}

/// Of two versions of a row from different sources, the one with the higher position counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowPosition {
    /// The record's event time, or the timestamp of a tombstone. It is not negative.
    pub time_ms: i64,
    pub source: u64,
}

impl RowOrigin {
    pub fn put(self, bytes: &mut Vec<u8>) {
        self.position.put(bytes);
        bytes.put_u8(self.retention as u8);
        bytes.put_i64(self.settled_ms);
    }

    /// `None` if the bytes are malformed.
    #[must_use]
    pub fn read(mut bytes: &[u8]) -> Option<Self> {
        let retentions = [Retention::None, Retention::UntilSettled, Retention::Always];
        Some(RowOrigin {
            position: RowPosition::read(&mut bytes)?,
            retention: *retentions.get(usize::from(bytes.try_get_u8().ok()?))?,
            settled_ms: bytes.try_get_i64().ok()?,
        })
    }
}

impl RowPosition {
    pub fn put(self, bytes: &mut Vec<u8>) {
        bytes.put_i64(self.time_ms);
        bytes.put_u64(self.source);
    }

    /// `None` if the bytes are malformed.
    pub fn read(bytes: &mut &[u8]) -> Option<Self> {
        Some(RowPosition {
            time_ms: bytes.try_get_i64().ok()?,
            source: bytes.try_get_u64().ok()?,
        })
    }
}

impl StateAction {
    /// Whether it takes and gives the rows of a table. A record that it rejects still deletes its row.
    #[must_use]
    pub fn has_rows(&self) -> bool {
        matches!(
            self,
            StateAction::Rows(_)
                | StateAction::GroupRows(_)
                | StateAction::JoinRows(_)
                | StateAction::CompleteRows { .. }
        )
    }
}

impl StateStep {
    /// Whether the file has it as a step. The compiler adds the others.
    #[must_use]
    pub fn is_written(&self) -> bool {
        !matches!(self.action, StateAction::Rows(_) | StateAction::CompleteRows { .. })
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

    /// Whether a record without a key in its first output is a TRUNCATE, which must go to every partition.
    #[must_use]
    pub fn writes_truncations(&self) -> bool {
        self.writes_as.is_some() && self.steps().any(|step| step.action.read_format().is_some())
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
        matches!(self, Action::Table { .. } | Action::JoinedTable(_))
    }
}
