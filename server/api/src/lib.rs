//! The JSON documents that the HTTP API and the command line share. Their comments are the text of the OpenAPI document.
//!
//! The command line also reads the responses of earlier releases. So a field that is new since a release needs
//! `#[serde(default)]`, and `#[schema(required)]` if this release always sends it. It reads those of later releases too, so
//! each enum in a response is [`Extensible`].

pub mod backups;
pub mod cluster;
pub mod compaction;
pub mod comparison;
mod extensible;
pub mod modules;
pub mod pipeline_plans;
pub mod pipeline_status;
pub mod processor_logs;
pub mod processor_operations;
pub mod processor_status;
pub mod processors;
pub mod queues;
pub mod sinks;
pub mod sources;
pub mod tokens;
pub mod transactions;

pub use extensible::Extensible;
