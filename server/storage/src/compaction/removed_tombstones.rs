//! Two offsets that tell whether a copy of a compacted log can be completed. They are stored as text in a file that Kafka ignores.
//!
//! - Below the first, the log may lack tombstones and transaction markers. A copy that ends below it may have records whose
//!   tombstones are gone. It is durable before a tombstone is removed.
//! - The second is where the log must reach to have the records that replaced those in its gaps. It is durable before a gap is
//!   copied.

use std::io;
use std::path::Path;
use std::sync::atomic::Ordering;

use model::Offset;

use crate::disk::{Disk, read_small_file, replace_file};
use crate::file_names::REMOVED_TOMBSTONES;
use crate::log_reader::LogReader;
use crate::partition_log::PartitionLog;

const FILE_BYTES_MAX: usize = 64;

/// Returns both offsets, or `None` for a malformed file.
pub(crate) fn read_removed_tombstones<D: Disk>(disk: &D, directory: &Path) -> io::Result<Option<[Offset; 2]>> {
    let bytes = match read_small_file(disk, &directory.join(REMOVED_TOMBSTONES), FILE_BYTES_MAX) {
        Err(error) if error.kind() == io::ErrorKind::FileTooLarge => return Ok(None),
        read => read?,
    };
    let text = String::from_utf8_lossy(&bytes);
    let (removed_to, complete_at) = text.trim().split_once('\n').unwrap_or((text.trim(), "0"));
    let parse = |line: &str| line.parse().ok().and_then(Offset::from_wire);
    Ok(parse(removed_to).zip(parse(complete_at)).map(<[Offset; 2]>::from))
}

impl<D: Disk> LogReader<D> {
    /// Returns the offset below which tombstones may be missing. The records that they deleted are gone too.
    #[must_use]
    pub fn tombstones_removed_to(&self) -> Offset {
        Offset::new(self.shared().tombstones_removed_to.load(Ordering::Acquire))
    }

    /// Returns the offset that the log must reach to have a value for each key whose earlier value is in a gap that it has copied.
    #[must_use]
    pub fn complete_at(&self) -> Offset {
        Offset::new(self.shared().complete_at.load(Ordering::Acquire))
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Durably changes [`LogReader::tombstones_removed_to`].
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn set_tombstones_removed_to(&mut self, offset: Offset) -> io::Result<()> {
        self.write_removed_tombstones(offset, self.reader().complete_at())
    }

    /// Durably changes [`LogReader::complete_at`].
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn set_complete_at(&mut self, offset: Offset) -> io::Result<()> {
        match offset == self.reader().complete_at() {
            true => Ok(()),
            false => self.write_removed_tombstones(self.reader().tombstones_removed_to(), offset),
        }
    }

    fn write_removed_tombstones(&mut self, removed_to: Offset, complete_at: Offset) -> io::Result<()> {
        let (path, shared) = (self.directory().join(REMOVED_TOMBSTONES), self.shared());
        replace_file(self.disk(), &path, format!("{removed_to}\n{complete_at}\n").as_bytes())?;
        shared.tombstones_removed_to.store(removed_to.get(), Ordering::Release);
        shared.complete_at.store(complete_at.get(), Ordering::Release);
        Ok(())
    }
}
