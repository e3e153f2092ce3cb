//! Cluster metadata and the controller's logic (KIP-631).
//!
//! An [`Image`] is the state of the metadata log at an offset. [`Replay`] turns records into the next image and a
//! [`Delta`]. [`Controller`] validates each operation against the image and generates records, which take effect only
//! when replayed:
//!
//! ```text
//!  request ──decide──▶ records ──append, sync──▶ log ──replay──▶ image ──▶ brokers
//!              ▲                                                   │
//!              └───────────────────────────────────────────────────┘
//! ```
//!
//! This crate performs no I/O. A record that cannot be replayed stops the node, because its state would diverge from
//! that of other nodes.

mod config_description;
pub mod controller;
pub mod delta;
mod forwarding;
pub mod image;
mod log_report;
pub mod placement;
mod record;
pub mod security_description;

pub use config_description::describe_resource;
pub use controller::{Controller, ControllerOptions, Entropy, OpContext, Outcome, Refusal, mark_millstream_broker};
pub use delta::{Delta, Replay, TopicDelta};
pub use forwarding::FORWARDED_APIS;
pub use image::{Image, ReplayError, TransactionsDisabled};
pub use log_report::{LogReports, LogSummary};
pub use record::{MetadataVersion, RecordError, SealedRecord, seal};
