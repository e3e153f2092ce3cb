//! Turns files and request bodies into records.
//!
//! ```text
//!   Source ──► Plan::find ──► Reader ──► Record or BadItem ──► Rules
//!              format, encoding, column types, order of day and month
//! ```
//! Every guess is made once, for the whole input, before the first record. A [`Source`] is therefore read several times, and the memory
//! does not depend on its size. The crate is deterministic.
//!
//! The gateway's route `ingest` passes all records through the topic's plugins and the `Rules`, and only then writes them. `topic
//! load` reads the file itself, and sends the values to that route. Each part is an atomic write. Both use this one reader
//! (docs/decisions/0041).

pub mod cloud_event;
mod compression;
mod csv;
mod encoding;
mod error;
mod field;
mod form;
mod format;
mod json;
mod limits;
mod lines;
mod options;
mod plan;
mod reader;
mod rules;
mod sample;
mod source;
pub mod spreadsheet;
#[cfg(test)]
mod tests;
mod time;
mod trend;

pub use compression::{Compression, binary_format};
pub use csv::{ColumnType, Decimal, Table};
pub use error::{BadItem, Error, Flaw, Position};
pub use format::{Declared, Format};
pub use limits::ITEM_BYTES_MAX;
pub use options::{Options, PARAMETER_NAMES, Parameters};
pub use plan::{FilePlan, Plan, PlanError};
pub use reader::{Chunk, Reader, Record};
pub use rules::{Rules, Violation};
pub use sample::{Sample, SampledColumn};
pub use source::{Input, Source};
pub use trend::TimeTrend;
