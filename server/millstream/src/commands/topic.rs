//! `topic produce` and `topic consume`, and the formats of their records.

mod by_schema;
pub(crate) mod consume;
mod json_input;
mod lines;
pub(crate) mod produce;
pub(crate) mod record_format;
