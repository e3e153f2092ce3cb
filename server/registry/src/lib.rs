//! The schema registry of a node: its copy of `_schemas`, and the writes to that topic. A worker asks the registry of its cluster.
//!
//! The decisions are in [`schemas::store`]. This crate waits until the copy is current, and appends what was decided.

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
