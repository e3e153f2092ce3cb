//! Converts keys and values between stored bytes and their readable form (`coding`).

use bytes::Bytes;

use crate::columns::{self, ColumnsError};
use crate::error::Trap;

/// Selects a record's key or value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Key,
    Value,
}

/// A decoded key or value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Datum {
    /// JSON text from a plugin. The caller must validate it.
    Json(String),
    Text(String),
    Raw(Bytes),
}

/// Encodes on produce and decodes on read. Both return one value or error message per item, in order.
pub trait Serde: Send {
    /// # Errors
    /// If the plugin traps or returns an invalid reply.
    fn encode(&mut self, topic: &str, part: Part, items: &[Datum]) -> Result<Vec<Result<Bytes, String>>, Trap>;

    /// # Errors
    /// If the plugin traps or returns an invalid reply.
    fn decode(&mut self, topic: &str, part: Part, items: &[Bytes]) -> Result<Vec<Result<Datum, String>>, Trap>;

    /// The JSON schema of the output of [`Serde::decode`], if there is one.
    ///
    /// # Errors
    /// If the plugin traps or returns an invalid reply.
    fn json_schema(&mut self, topic: &str, part: Part) -> Result<Option<String>, Trap>;
}

/// Checks that there is one result per item.
///
/// # Errors
/// If the counts differ.
pub fn check_items(answers: usize, items: usize) -> Result<(), ColumnsError> {
    columns::check_length("items", answers, items)
}
