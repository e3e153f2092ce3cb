//! The schema registry of a node: its copy of `_schemas`, and the writes to that topic. A worker asks the registry of its cluster.
//!
//! The decisions are in [`schemas::store`]. This crate waits until the copy is current, and appends what was decided.
//!
//! 1. Every broker follows `_schemas` with `client::follower`, and applies its records to a `schemas::store::Store`. A `Ledger`
//!    in a local file tells whether the topic has lost schemas.
//! 2. A route in `confluent-api` answers for a known ID from memory. For anything else, this crate first catches up with the
//!    topic.
//! 3. For a change, the store decides which records to write. This crate writes them as one conditional append
//!    (docs/decisions/0022), and decides again after a conflict. There is no elected writer.
//! 4. `schemas::Schema` converts between JSON and stored bytes, for `gateway::schema_reading`, `schema_writing` and the command
//!    line. Its Avro code is our own (docs/decisions/0037).
//! 5. A task decodes each step before it processes it, and keeps the stored rows beside it (`plugin::schemas`). It encodes
//!    results just before it writes them. `NodeCatalog` answers the modules that ask for schemas.
//! 6. A worker follows no topic. `remote` asks its cluster's registry for what a caller wants, and keeps the answers in the same
//!    store.
//! 7. For a topic with schema validation, the log's own pass over a batch notes whether all records begin with the same ID. Only
//!    if not does `broker::validators::by_schema` read them again.

mod catalog;
mod ledger_file;
mod registry;
mod remote;
mod validation;
mod writing;

pub use catalog::{Inquirer, MemoryCatalog, NodeCatalog};
pub use registry::{Registry, Wanted};
pub use remote::Remote;
pub use validation::SchemaCheck;
