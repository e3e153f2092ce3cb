//! The decisions of a sink that writes to PostgreSQL.
//!
//! ```text
//! records ──► Table::statements ──► BEGIN, move the row in millstream_offsets, the statements, COMMIT ──► Backlog
//! ```
//! Invariants:
//! - No text of a record gets into SQL. Names come from the database's catalog, and values are one JSON parameter.
//! - A batch has the same effect as its records would have one by one.
//! - The database's position counts. If it differs from the task's, the task writes nothing and follows it.

mod address;
mod backlog;
mod cell;
mod row;
mod sqlstate;
mod table;

pub use address::Address;
pub use backlog::{Backlog, MissingPosition, StoredPosition};
pub use sqlstate::{Blame, meaning_of};
pub use table::{Column, Misfit, Statement, Table};

/// It is in the schema of the sink's table.
pub const OFFSETS_TABLE: &str = "millstream_offsets";
