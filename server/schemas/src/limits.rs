//! The bounds on schemas and values. docs/guides/schemas.md lists them.

pub const SCHEMA_BYTES_MAX: usize = 1 << 20;
/// Of a schema's JSON, and of a value.
pub const NESTING_MAX: usize = 100;
/// Counted through all referenced schemas.
pub const REFERENCES_MAX: usize = 1000;
/// The text of a schema and of all that it references.
pub const REFERENCED_BYTES_MAX: usize = 8 << 20;
/// Of a value's JSON, and of its encoding.
pub const VALUE_BYTES_MAX: usize = 8 << 20;
/// The fields and elements of a value. An Avro null takes no bytes, so the size alone does not bound them.
pub const ITEMS_MAX: usize = 1_000_000;
