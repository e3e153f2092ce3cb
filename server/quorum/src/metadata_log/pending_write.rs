//! Tells a torn write of several batches from corruption.
//!
//! A power failure can keep a later page of a write and lose an earlier one. With several batches, that leaves a gap
//! before valid records, as corruption does. So a follower stores the offsets of such a write in a file first, and
//! durably removes the file after the sync and before it acknowledges anything. While the file exists, no other node
//! counts on these records.

use std::io::ErrorKind;
use std::ops::Range;

use model::{Offset, Timestamp};
use storage::DamagedRange;
use storage::disk::{Disk, read_file_if_there, replace_file};

use super::{MetadataLog, MetadataLogError};

const FILE: &str = "pending-write";
const FILE_BYTES_MAX: usize = 64;

impl<D: Disk> MetadataLog<D> {
    /// Records that the batches up to `end` are about to be appended.
    pub(super) fn begin_pending_write(&mut self, end: Offset) -> Result<(), MetadataLogError> {
        self.has_pending_write = true;
        let text = format!("{} {end}\n", self.log.log_end_offset());
        replace_file(&self.disk, &self.directory.join(FILE), text.as_bytes())
            .map_err(MetadataLogError::io("cannot write pending-write"))
    }

    /// Must follow every sync, before the core sees the synced offset.
    pub(super) fn end_pending_write(&mut self) -> Result<(), MetadataLogError> {
        if !std::mem::take(&mut self.has_pending_write) {
            return Ok(());
        }
        let removed = match self.disk.remove_file(&self.directory.join(FILE)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| self.disk.sync_directory(&self.directory)),
        };
        removed.map_err(MetadataLogError::io("cannot remove pending-write"))
    }

    /// Truncates the log at the first gap in a write that was never acknowledged. Returns the remaining damage.
    pub(super) fn recover_pending_write(
        &mut self,
        mut damage: Vec<DamagedRange>,
        now: Timestamp,
    ) -> Result<Vec<DamagedRange>, MetadataLogError> {
        let text = read_file_if_there(&self.disk, &self.directory.join(FILE), FILE_BYTES_MAX)
            .map_err(MetadataLogError::io("cannot read pending-write"))?;
        self.has_pending_write = text.is_some();
        // A longer log was continued by a program that does not know the file.
        if let Some(write) = text.as_deref().and_then(parse)
            && self.log.log_end_offset() <= write.end
            && let Some(offset) = damage.iter().map(|it| it.from).filter(|it| write.contains(it)).min()
        {
            self.truncate(offset, now)?;
            tracing::warn!(%offset, "truncated an incomplete write at the end of the metadata log");
            damage.retain(|it| it.from < offset);
        }
        Ok(damage)
    }
}

fn parse(text: &[u8]) -> Option<Range<Offset>> {
    let (start, end) = str::from_utf8(text).ok()?.trim_end().split_once(' ')?;
    Some(Offset::from_wire(start.parse().ok()?)?..Offset::from_wire(end.parse().ok()?)?)
}
