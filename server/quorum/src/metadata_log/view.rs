//! The metadata log as the Raft core reads it.

use bytes::Bytes;
use model::{ControllerEpoch, LeaderEpoch, Offset};
use raft::{Log, LogEnd, SnapshotId, VoterHistory, VoterSet};
use storage::disk::{Disk, File, OpenMode, read_exact_at};

use super::MetadataLog;
use crate::snapshot_file::{self, leader_epoch};

static NO_VOTERS: VoterSet = VoterSet::EMPTY;

impl<D: Disk> Log for MetadataLog<D> {
    fn start_offset(&self) -> Offset {
        self.log.log_start_offset()
    }

    fn end(&self) -> LogEnd {
        let offset = self.log.log_end_offset();
        // The latest epoch of the log may have no record, if its first write failed.
        let last = Offset::from_wire(offset.get() - 1);
        let in_log = last
            .and_then(|last| self.log.reader().epoch_of(last))
            .map_or(0, LeaderEpoch::get);
        let in_snapshot = self.newest_snapshot().map_or(0, |id| id.epoch.get());
        LogEnd {
            epoch: ControllerEpoch::new(in_log.max(in_snapshot)),
            offset,
        }
    }

    fn synced_offset(&self) -> Offset {
        self.log.synced_offset()
    }

    fn end_of_epoch(&self, epoch: ControllerEpoch) -> Option<LogEnd> {
        let (start, end) = (self.start_offset(), self.end());
        if epoch >= end.epoch {
            return Some(end);
        }
        if let Some(found) = self.log.reader().end_of_epoch(leader_epoch(epoch))
            && found.end_offset > start
        {
            return Some(LogEnd {
                epoch: ControllerEpoch::new(found.epoch.get()),
                offset: found.end_offset,
            });
        }
        // Only a snapshot that ends at the start of the log knows the epoch before it.
        let mut ids = self
            .snapshots
            .iter()
            .map(|snapshot| snapshot.id)
            .chain([SnapshotId::BOOTSTRAP]);
        let before = ids.find(|id| id.end_offset == start && id.epoch <= epoch)?;
        Some(LogEnd {
            epoch: before.epoch,
            offset: start,
        })
    }

    fn read(&self, from: Offset, bytes_max: usize) -> Option<Bytes> {
        let read = self.read_batches(from, bytes_max);
        let read = read.inspect_err(|error| tracing::error!(%error, offset = %from, "cannot read the metadata log"));
        read.ok().map(|read| read.bytes)
    }

    fn newest_snapshot(&self) -> Option<SnapshotId> {
        let newest = self.snapshots.last().map(|snapshot| snapshot.id);
        newest.filter(|id| *id != SnapshotId::BOOTSTRAP)
    }

    fn read_snapshot(&self, id: SnapshotId, position: u64, bytes_max: usize) -> Option<(Bytes, u64)> {
        if id == SnapshotId::BOOTSTRAP || self.snapshots.iter().all(|snapshot| snapshot.id != id) {
            return None;
        }
        let read = self
            .disk
            .open(&snapshot_file::path(&self.directory, id), OpenMode::Read)
            .and_then(|file| {
                let size = file.size_bytes()?;
                let left = usize::try_from(size.saturating_sub(position)).unwrap_or(usize::MAX);
                let mut bytes = vec![0; left.min(bytes_max)];
                read_exact_at(&file, &mut bytes, position)?;
                Ok((bytes.into(), size))
            });
        read.inspect_err(|error| tracing::error!(%error, %id, "cannot read a metadata snapshot"))
            .ok()
    }

    fn history(&self) -> &VoterHistory {
        &self.history
    }

    fn voters(&self) -> &VoterSet {
        match self.history.voters_at(Offset::MAX) {
            Some(voters) => voters,
            None if self.log.log_end_offset() == Offset::ZERO => &NO_VOTERS,
            // A log that does not begin with its voters belongs to a static quorum (kraft.version 0).
            None => &self.listed_voters,
        }
    }
}
