//! The offset below which a log may lack tombstones and transaction markers, because compaction removed them.
//!
//! A copy of the log that ends below this offset cannot be completed: it may have records whose tombstones are gone. The
//! offset is stored as text in a file that Kafka ignores. It is durable before a tombstone is removed.

use std::io;
use std::path::Path;
use std::sync::atomic::Ordering;

use model::Offset;

use crate::disk::{Disk, read_small_file, replace_file};
use crate::file_names::REMOVED_TOMBSTONES;
use crate::log_reader::LogReader;
use crate::partition_log::PartitionLog;

const FILE_BYTES_MAX: usize = 64;

/// Returns `None` for a malformed file.
pub(crate) fn read_removed_tombstones<D: Disk>(disk: &D, directory: &Path) -> io::Result<Option<Offset>> {
    let bytes = match read_small_file(disk, &directory.join(REMOVED_TOMBSTONES), FILE_BYTES_MAX) {
        Err(error) if error.kind() == io::ErrorKind::FileTooLarge => return Ok(None),
        read => read?,
    };
    Ok(String::from_utf8_lossy(&bytes)
        .trim()
        .parse()
        .ok()
        .and_then(Offset::from_wire))
}

impl<D: Disk> LogReader<D> {
    /// Returns the offset below which tombstones may be missing. The records that they deleted are gone too.
    #[must_use]
    pub fn tombstones_removed_to(&self) -> Offset {
        Offset::new(self.shared().tombstones_removed_to.load(Ordering::Acquire))
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Durably changes [`LogReader::tombstones_removed_to`].
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn set_tombstones_removed_to(&mut self, offset: Offset) -> io::Result<()> {
        let path = self.directory().join(REMOVED_TOMBSTONES);
        replace_file(self.disk(), &path, format!("{offset}\n").as_bytes())?;
        self.shared()
            .tombstones_removed_to
            .store(offset.get(), Ordering::Release);
        Ok(())
    }
}
