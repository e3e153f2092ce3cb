//! Avro, Protobuf and JSON Schema, and the decisions of the schema registry.
//!
//! A [`Schema`] prints its text, compares itself with another, and converts values to and from JSON. [`store`] holds the subjects and
//! decides which records a request adds to `_schemas`. [`debezium`] reads change events. The crate is deterministic, and never fetches a reference.

mod avro;
mod comparison;
pub mod debezium;
mod decimal;
mod evolution;
mod framing;
mod json_schema;
pub mod limits;
mod outline;
mod protobuf;
mod schema;
pub mod store;
mod tree;
mod value;

pub use comparison::{Difference, Directions, Findings};
pub use evolution::ChangedNames;
pub use framing::{Framed, Guid, Part, SchemaKey};
pub use outline::Outline;
pub use schema::{Format, Import, InvalidSchema, Schema};
pub use value::{Style, ValueError};
