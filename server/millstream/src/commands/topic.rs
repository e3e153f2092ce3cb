//! `topic produce`, `topic load` and `topic consume`, and the formats of their records.

mod by_schema;
pub(crate) mod consume;
mod fragments;
mod json_input;
mod lines;
pub(crate) mod load;
pub(crate) mod produce;
pub(crate) mod record_format;
