//! Backups: copies of the logs in a bucket, and points that name the state of a whole cluster at one instant.
//!
//! ```text
//! owner                                       the cluster that may write here
//! logs/TOPIC_ID/P/manifest                    the pieces of a partition; with `owner`, the only object that is replaced
//! logs/TOPIC_ID/P/BASE-END-EPOCH-RANDOM.log   a piece: a valid Kafka segment
//! logs/TOPIC_ID/P/BASE-END-EPOCH-RANDOM.meta  when its records arrived
//! points/TIME-RANDOM/broker-N                 the pieces of the partitions that broker N led
//! points/TIME-RANDOM/offline                  those of the other partitions, in a partial point
//! points/TIME-RANDOM/metadata.checkpoint      a Kafka snapshot
//! points/TIME-RANDOM/complete                 written last
//! ```
//!
//! The crate is deterministic. Its procedures are `async` functions that wait only for a [`Host`] or a [`Cluster`], so they need
//! no runtime. The simulator polls them, and can stop or delay each of them at every request.
//!
//! Invariants:
//! - Only a [`Sweeper`] deletes an object that a reader can find.
//! - A new object is named by a manifest or a point within [`Options::work_max`], or never.

mod archived_log;
pub mod commands;
mod document;
mod host;
mod listing;
mod manifest;
pub mod messages;
mod owner;
mod point;
mod reading;
mod schedule;
mod store;
mod sweep;
mod taking;
mod topic_restore;
mod verifying;
mod writer;

pub use archived_log::{ArchivedLog, PartitionKey, Piece, PieceId};
pub use document::DocumentError;
pub use host::{Host, Options};
pub use listing::{At, ChoiceError, Listing, choose, list_points, read_point};
pub use owner::{Owner, OwnerError, claim};
pub use point::{Gap, Part, Point, PointId, PointIdError, write_part};
pub use reading::{
    Contents, Damage, ReadError, RestoreError, Verification, read_contents, read_metadata, restore_log, restore_piece,
    verify,
};
pub use schedule::Schedule;
pub use store::{Condition, Object, Store, StoreError, Version};
pub use sweep::{Sweeper, Swept};
pub use taking::{Attempt, Cluster, HOLD_MAX, Leadership, Metadata, PointError, take_point};
pub use topic_restore::{Copying, SourceError, TopicSource, restored_producer};
pub use verifying::{VerifyError, verify_archive};
pub use writer::{Cut, UploadError, Writer};

#[cfg(test)]
mod tests;
