//! Runs a node of the controller quorum: the metadata log, the Raft core and the controller, behind one handle.
//!
//! ```text
//!  handlers/ ─────────▶ ControllerHandle ──▶ driver (one thread) ──▶ node: raft + controller + metadata log
//!  broker ──▶ channel ──┤                                              │ committed images
//!     ▲                 └─▶ the active controller on another node      │
//!     └──────────────── ImageStream ◀────── image_publisher ◀──────────┘
//! ```
//!
//! Every node of a cluster runs one, a node without the controller role as an observer. [`Node`] is synchronous and
//! deterministic and reads no clock, so the same code runs in the simulator. Every acknowledged change is on the disks
//! of a majority of the voters.
//!
//! `node/active` holds all uncommitted state, and is dropped when the node loses the lead. `operations` has one row for each
//! controller API. The driver has its own thread, so clients and the quorum do not delay each other. `recovery` repairs a stopped
//! node, and [`restore`] founds a quorum on the metadata of a backup.

mod broker_watch;
mod channel;
mod describe_quorum;
mod driver;
mod envelope;
pub mod exchange;
mod format;
mod handle;
mod handlers;
mod identity_file;
mod image_publisher;
mod metadata_log;
mod moment;
mod node;
mod operations;
mod options;
mod recovery;
mod registration;
pub mod restore;
mod snapshot_file;
mod waiting;

pub use channel::{Channel, ChannelError};
pub use driver::{Quorum, SystemEntropy, start};
pub use format::{FormatError, FormatRequest, Formatted, format};
pub use handle::{ControllerError, ControllerHandle, Status};
pub use handlers::ControllerDispatch;
pub use image_publisher::{ImageStream, Published};
pub use metadata_log::{METADATA_TOPIC, MetadataLogError, MetadataLogOptions, SnapshotJob, WrittenSnapshot};
pub use moment::Moment;
pub use node::{Call, Node, NodeError, Output};
pub use operations::is_not_controller;
pub use options::NodeOptions;
pub use recovery::{Survivor, discard_log};
pub use snapshot_file::{SnapshotError, encode_snapshot};
