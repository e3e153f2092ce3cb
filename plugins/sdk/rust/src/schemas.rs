//! The schema registry. A plugin that only reads or writes JSON does not need it, because the host can convert the records.

use crate::bindings::millstream::plugin::schemas as host;
pub use crate::bindings::millstream::plugin::schemas::Schema;

/// `None` if the id is unknown, or the plugin has no right to it.
#[must_use]
pub fn by_id(id: u32) -> Option<Schema> {
    host::by_id(id)
}

/// The answer can differ when rows are reprocessed.
#[must_use]
pub fn latest(subject: &str) -> Option<Schema> {
    host::latest(subject)
}

/// Returns the id. `format` is `AVRO`, `PROTOBUF` or `JSON`. A schema that the subject already has makes no new version.
///
/// # Errors
/// If the schema is invalid or incompatible, or the plugin has no right to the subject.
pub fn register(subject: &str, format: &str, text: &str) -> Result<u32, String> {
    host::register(subject, format, text)
}
