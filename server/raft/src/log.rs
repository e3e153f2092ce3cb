//! The read side of the metadata log. All writes are effects.

use bytes::Bytes;
use model::{ControllerEpoch, Offset};

use crate::{SnapshotId, VoterHistory, VoterSet};

/// The end of a log or of one of its epochs. A greater value is more up to date (Raft, section 5.4.1).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct LogEnd {
    /// The epoch of the last record, or 0 if there is none.
    pub epoch: ControllerEpoch,
    /// The offset after the last record.
    pub offset: Offset,
}

/// This node's copy of the metadata log and its snapshots.
pub trait Log {
    fn start_offset(&self) -> Offset;

    fn end(&self) -> LogEnd;

    /// Everything below this offset is on disk.
    fn synced_offset(&self) -> Offset;

    fn is_synced(&self) -> bool {
        self.synced_offset() >= self.end().offset
    }

    /// The end of the greatest epoch up to `epoch`, or `None` if that is before the start of the log.
    fn end_of_epoch(&self, epoch: ControllerEpoch) -> Option<LogEnd>;

    /// Reads whole batches, at least one unless `from` is the end. `None` if the disk fails.
    fn read(&self, from: Offset, bytes_max: usize) -> Option<Bytes>;

    /// The newest snapshot, excluding the bootstrap checkpoint.
    fn newest_snapshot(&self) -> Option<SnapshotId>;

    /// Reads part of a snapshot and returns it with the size of the whole. `None` if the snapshot is not available.
    fn read_snapshot(&self, id: SnapshotId, position: u64, bytes_max: usize) -> Option<(Bytes, u64)>;

    fn history(&self) -> &VoterHistory;

    /// The current voters. Empty on a node that has not received any records yet.
    fn voters(&self) -> &VoterSet;
}
