//! The statistics of a cluster. [`Monitor`] takes samples through [`client`], and [`stats`] turns them into rates, lag and faults.

pub mod cluster_documents;
mod history_file;
pub mod lookups;
mod marker_search;
pub mod queue_documents;
mod sampler;
pub mod stats;
pub mod transaction_documents;

pub use sampler::{Error, Monitor, ProcessorSource};
