//! Watches a cluster. [`Monitor`] takes samples through [`client`], and [`stats`] turns them into rates, lag and faults.
//!
//! [`health`] finds the faults in one state of the cluster, and [`moves`] plans from such a state where replicas should go.

pub mod backups;
pub mod cluster_documents;
pub mod health;
mod history_file;
pub mod lookups;
mod marker_search;
pub mod moves;
pub mod queue_documents;
mod sampler;
pub mod stats;
pub mod transaction_documents;

pub use sampler::{Error, Monitor, ProcessorSource};
