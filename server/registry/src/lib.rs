//! The schema registry of a node: its copy of `_schemas`, and the writes to that topic.
//!
//! The decisions are in [`schemas::store`]. This crate waits until the copy is current, and appends what was decided.

mod registry;
mod writing;

pub use registry::Registry;
