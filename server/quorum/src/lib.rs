//! Runs a node of the controller quorum: the metadata log, the Raft core and the controller, behind one handle.
//!
//! ```text
//!  handlers/ ──▶ ControllerHandle ──▶ driver (one task) ──▶ node: raft + controller + metadata log
//!  broker    ──▶        │                                          │ committed images
//!            ◀── ImageStream ◀───────────── image_publisher ◀──────┘
//! ```
//!
//! [`Node`](node::Node) is synchronous and deterministic and reads no clock, so the same code runs on a simulated disk.
//! The driver supplies time, entropy and a thread for syncs. Every acknowledged change is on disk.

mod driver;
mod errors;
pub mod exchange;
mod format;
mod handle;
mod handlers;
mod image_publisher;
mod metadata_log;
mod node;
mod snapshot_file;

pub use driver::{Quorum, start};
pub use format::{FormatError, FormatRequest, Formatted, format};
pub use handle::{ControllerError, ControllerHandle};
pub use handlers::ControllerDispatch;
pub use image_publisher::{ImageStream, Published};
pub use metadata_log::{METADATA_TOPIC, MetadataLogError, MetadataLogOptions};
pub use node::{NodeError, NodeOptions};
