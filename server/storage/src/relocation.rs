//! Moves a partition's log between two log directories of a node while appends continue (KIP-113).
//!
//! ```text
//!            directory A                      directory B
//!   copying  t-0                              t-0.MOVE-future          catches up, segment by segment
//!   1        t-0                              t-0.MOVE-future + move   complete and durable
//!   2        t-0 + move                       t-0.MOVE-future + move   A records the pending move
//!   3        t-0 + move                       t-0 + move               B now has the current log
//!   4        t-0.UNIQUE-delete + move         t-0 + move
//!   5        t-0.UNIQUE-delete + move         t-0
//! ```
//! - Each step is durable before the next. Steps 1 to 5 hold the log's lock, so nothing is acknowledged meanwhile.
//! - The copy is byte-identical. It includes segments, indexes, `.bases` files, producer snapshots, leader epochs, and
//!   the quarantined and missing ranges. The copy follows changes made by retention and compaction, although the broker
//!   pauses compaction during a move.
//! - After a crash, [`judge`] picks the current log from the `move` marker files and never guesses. If it needs a
//!   directory that is unavailable, the partition waits for that directory.
//! - A move starts only after the controller knows that the log is in A, because recovery relies on the controller's
//!   assignment when A is unavailable.
//! - If a step fails, the marker in A is removed before appends resume there. Without that marker, B holds only a copy.

mod copying;
mod exchange;
mod note;
mod settling;

pub use copying::{CopyError, Copying, Progress};
pub use exchange::{ExchangeError, Exchanged, MoveEndpoints, exchange};
pub use note::{MOVE_FILE, MoveMarker, MoveMarkerState, read_note};
pub use settling::{LogCandidate, LogLocation, SettleError, judge, settle};
