//! Remembers across restarts how much of the metadata log is committed.
//!
//! Raft does not need this. It exposes a quorum that has lost committed records because a voter was restored from a snapshot.
//! Without it, a returning node would truncate its log, and then the partitions that only it has complete.

use std::io;
use std::time::Duration;

use model::{Monotonic, Offset};
use storage::disk::Disk;
use storage::{Offsets, read_checkpoint, write_checkpoint};

use super::{MetadataLog, metadata_partition};

const CHECKPOINT: &str = "committed-offset-checkpoint";
/// The least time between two writes, so that they do not slow down a series of changes.
const WRITE_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct CommittedOffset {
    /// The end of the last committed batch that changed the metadata.
    known: Offset,
    written: Offset,
    written_at: Option<Monotonic>,
}

impl<D: Disk> MetadataLog<D> {
    /// A checkpoint that cannot be read only weakens the check, so it counts as none.
    pub(super) fn load_committed_offset(&mut self) {
        let offsets = read_checkpoint(&self.disk, &self.directory, CHECKPOINT).unwrap_or_default();
        let written = offsets.get(&metadata_partition()).copied().unwrap_or_default();
        self.committed.known = written.min(self.log.log_end_offset());
        self.committed.written = self.committed.known;
    }

    pub(crate) fn committed_offset(&self) -> Offset {
        self.committed.known
    }

    pub(crate) fn note_committed(&mut self, end: Offset) {
        self.committed.known = self.committed.known.max(end);
    }

    /// Writes the offset if it has moved and a write is due.
    pub(crate) fn save_committed_offset(&mut self, now: Monotonic) -> io::Result<()> {
        let state = &mut self.committed;
        if state.known == state.written || state.written_at.is_some_and(|at| now.since(at) < WRITE_INTERVAL) {
            return Ok(());
        }
        state.written_at = Some(now);
        let offsets: Offsets = [(metadata_partition(), state.known)].into();
        write_checkpoint(&self.disk, &self.directory, CHECKPOINT, &offsets)?;
        state.written = state.known;
        Ok(())
    }
}
