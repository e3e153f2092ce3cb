//! Operator tools that dump and verify log files and rebuild their indexes.
//!
//! - The tools do not need or disturb a running node. [`verify`] and the readers are read-only and take no lock. Only
//!   [`rebuild`] writes. It holds the log directory's lock and never modifies a `.log` file.
//! - All input is untrusted. Constants bound each read, regardless of length fields in the file.
//! - Findings are reported as they occur, so memory use does not grow with their number.

mod batch_file;
mod finding;
#[cfg(test)]
pub(crate) mod fixture;
mod index_check;
pub mod rebuild;
mod slots;
mod snapshot_check;
mod target;
pub mod verify;

pub use crate::transactions::TransactionIndexEntry;
pub use batch_file::{BATCH_BYTES_MAX, BatchAt, BatchFile, ReadBatchError, Step, Unreadable, UnreadableRange};
pub use finding::{Fault, Finding, Severity};
pub use slots::{OffsetIndexEntry, TimeIndexEntry, visit_offset_index, visit_time_index, visit_transaction_index};
pub use snapshot_check::check_snapshot;
pub use target::{LockedDirectory, Target, TargetError, lock};

/// Receives findings and progress during an inspection.
pub trait Watcher {
    /// Reports a finding.
    fn found(&mut self, finding: Finding);

    /// Reports the number of log bytes read since the last call.
    fn read(&mut self, bytes: u64);
}
