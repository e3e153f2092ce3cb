//! Removes records from either end of the metadata log.

use std::io;

use model::{Offset, Timestamp};
use storage::DeleteRecordsError;
use storage::disk::{Disk, File, OpenMode};

use super::{MetadataLog, MetadataLogError, record_point};

const PROBE_FILE: &str = "free-space.tmp";
/// Enough for the epoch files and checkpoints that a truncation writes.
const PROBE_BYTES: u64 = 256 << 10;

impl<D: Disk> MetadataLog<D> {
    /// Fails if a truncation would run out of space midway, which takes the log offline.
    ///
    /// This allocates a file instead of asking whether the disk is full, so that the reserve counts as free. If all
    /// disks are full, the quorum must still commit the deletions that free them.
    pub(crate) fn check_space(&self) -> Result<(), MetadataLogError> {
        let path = self.directory.join(PROBE_FILE);
        let probed = self.disk.open(&path, OpenMode::Replace).and_then(|file| {
            let allocated = file.allocate(PROBE_BYTES);
            file.truncate(0)?;
            self.disk.remove_file(&path).and(allocated)
        });
        probed.map_err(MetadataLogError::io("cannot truncate the metadata log"))
    }

    /// Removes the records from `end` on, with any voter sets among them.
    pub(crate) fn truncate(&mut self, end: Offset, now: Timestamp) -> Result<(), MetadataLogError> {
        let end = self
            .log
            .truncate_to(end, now, |point| record_point(&self.disk, &self.directory, point));
        let end = end.map_err(MetadataLogError::io("cannot truncate the metadata log"))?;
        self.history.truncate(end);
        Ok(())
    }

    /// Removes the records before `start`, which a snapshot covers.
    pub(super) fn advance_start(&mut self, start: Offset) -> Result<(), MetadataLogError> {
        let error = match self.log.delete_records_before(start, start) {
            Ok(_) => return Ok(()),
            // Its kind tells a full disk, which the node waits out, from a failed one.
            Err(DeleteRecordsError::Io(error)) => error,
            Err(error @ DeleteRecordsError::AboveHighWatermark { .. }) => io::Error::other(error),
        };
        Err(MetadataLogError::Io {
            what: "cannot advance the start offset of the metadata log",
            error,
        })
    }

    pub(super) fn restart_at(&mut self, start: Offset, now: Timestamp) -> Result<(), MetadataLogError> {
        let record = |point| record_point(&self.disk, &self.directory, point);
        let restarted = self.log.restart_at(start, now, record).and_then(record);
        restarted.map_err(MetadataLogError::io(
            "cannot restart the metadata log at the snapshot's end offset",
        ))?;
        self.log.recovery_point_recorded(start);
        Ok(())
    }
}
