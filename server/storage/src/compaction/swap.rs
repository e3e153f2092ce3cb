//! Replaces a group of segments with their cleaned segment, and completes an interrupted swap after a crash.
//!
//! ```text
//! 1  00.log.cleaned, 00.index.cleaned and the other new files  ->  .swap, the log first; directory synced
//! 2  00.log, 10.log, 20.log with their indexes, snapshots of 10 and 20  ->  .deleted
//! 3  00.index.swap and the other new files, then 00.log.swap  ->  the segment; directory synced
//! ```
//! A swap is committed once `.log.swap` exists, and complete once that file is gone. A corrupt `.log.swap` is discarded
//! if the log file that it replaces still exists.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::Offset;

use super::cleaner::{CleanedSegment, remove_cleaned};
use crate::disk::{DirectoryEntry, Disk, File, OpenMode, remove_file_if_there};
use crate::file_names::{CLEANED_SUFFIX, Kind, SWAP_SUFFIX, suffixed};
use crate::partition_log::PartitionLog;
use crate::retention::{Removed, rename_deleted};
use crate::scan::{self, Check};

/// The log file is renamed last, because that completes the swap.
const LOG_LAST: [Kind; 6] = [
    Kind::OffsetIndex,
    Kind::TimeIndex,
    Kind::TransactionIndex,
    Kind::TransactionSum,
    Kind::Bases,
    Kind::Log,
];
/// The files that not every segment has.
const OPTIONAL: [Kind; 3] = [Kind::TransactionIndex, Kind::TransactionSum, Kind::Bases];

/// An error swapping in a cleaned segment.
#[derive(Debug, thiserror::Error)]
pub enum SwapError {
    /// Retention or truncation changed the segments first. The cleaned segment is discarded.
    #[error("the segments have changed since they were cleaned")]
    Changed,
    /// The log goes offline if the error occurs after the rename that commits the swap.
    #[error("cannot swap in the cleaned segment")]
    Io(#[from] io::Error),
}

impl<D: Disk> PartitionLog<D> {
    /// Durably swaps in a cleaned segment. The old segment files are renamed, and readers that have them open can still
    /// read them.
    ///
    /// # Errors
    /// Returns a [`SwapError`]. The log is not modified if its segments have changed since cleaning.
    pub fn swap_in(&mut self, cleaned: CleanedSegment<D>) -> Result<Removed, SwapError> {
        if self.is_offline() {
            return Err(io::Error::other("the log is offline").into());
        }
        let CleanedSegment {
            segment,
            replaced,
            tombstones_removed_to,
        } = cleaned;
        let segments = self.segments();
        let at = segments
            .iter()
            .position(|candidate| replaced.first().is_some_and(|first| Arc::ptr_eq(first, candidate)));
        // Never replace the active segment, even if the segment list has changed.
        let place = at.filter(|at| {
            let behind = at + replaced.len();
            behind < segments.len()
                && segments[*at..behind]
                    .iter()
                    .zip(&replaced)
                    .all(|(one, other)| Arc::ptr_eq(one, other))
        });
        let Some(at) = place else {
            remove_cleaned(self.disk(), self.directory(), segment.base_offset)?;
            return Err(SwapError::Changed);
        };
        if self.options().compact {
            self.keep_segment_list()?;
        }
        if tombstones_removed_to > self.reader().tombstones_removed_to() {
            self.set_tombstones_removed_to(tombstones_removed_to)?;
        }
        let mut removed = Removed::default();
        let bases: Vec<Offset> = replaced.iter().map(|old| old.base_offset).collect();
        let log = Kind::Log.path(self.directory(), segment.base_offset);
        let _names = self.shared().transaction_files.lock();
        // This rename commits the swap.
        self.disk()
            .rename(&suffixed(&log, CLEANED_SUFFIX), &suffixed(&log, SWAP_SUFFIX))?;
        if let Err(error) = exchange(self.disk(), self.directory(), &bases, &mut removed.files) {
            self.shared().offline.store(true, Ordering::Release);
            return Err(error.into());
        }
        removed.segments = replaced.len();
        removed.size_bytes = replaced.iter().map(|old| old.size()).sum();
        let mut list = segments[..at].to_vec();
        list.push(segment);
        list.extend_from_slice(&segments[at + replaced.len()..]);
        self.publish_segments(list);
        Ok(removed)
    }
}

/// Performs all steps after the first rename.
fn exchange<D: Disk>(disk: &D, directory: &Path, bases: &[Offset], files: &mut Vec<PathBuf>) -> io::Result<()> {
    let Some(base) = bases.first().copied() else {
        return Ok(());
    };
    for kind in LOG_LAST.into_iter().filter(|kind| *kind != Kind::Log) {
        let path = kind.path(directory, base);
        rename(
            disk,
            kind,
            &suffixed(&path, CLEANED_SUFFIX),
            &suffixed(&path, SWAP_SUFFIX),
        )?;
    }
    disk.sync_directory(directory)?;
    for old in bases {
        // The snapshot at the first base offset stays valid for the new segment.
        let snapshot = (*old != base).then_some(Kind::ProducerSnapshot);
        let kinds = Kind::OF_SEGMENT.into_iter().chain(snapshot);
        rename_deleted(disk, directory, *old, kinds, files)?;
    }
    for kind in LOG_LAST {
        let path = kind.path(directory, base);
        rename(disk, kind, &suffixed(&path, SWAP_SUFFIX), &path)?;
    }
    disk.sync_directory(directory)
}

/// Renames a file of the new segment.
fn rename<D: Disk>(disk: &D, kind: Kind, from: &Path, to: &Path) -> io::Result<()> {
    match disk.rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::NotFound && OPTIONAL.contains(&kind) => Ok(()),
        renamed => renamed,
    }
}

/// Completes swaps that a crash interrupted, and removes orphaned `.swap` files. Call this before anything else reads
/// the directory. Returns true if the directory changed and must be listed again.
pub(crate) fn complete_swaps<D: Disk>(disk: &D, directory: &Path, entries: &[DirectoryEntry]) -> io::Result<bool> {
    let mut swapped = false;
    for entry in entries {
        if let Some((Kind::Log, base)) = entry.name.strip_suffix(SWAP_SUFFIX).and_then(Kind::parse) {
            complete(disk, directory, entries, base)?;
            swapped = true;
        }
    }
    for entry in entries {
        let of = entry.name.strip_suffix(SWAP_SUFFIX).and_then(Kind::parse);
        if of.is_some_and(|(kind, _)| kind != Kind::Log) {
            remove_file_if_there(disk, &directory.join(&entry.name))?;
            swapped = true;
        }
    }
    if swapped {
        disk.sync_directory(directory)?;
    }
    Ok(swapped)
}

fn complete<D: Disk>(disk: &D, directory: &Path, entries: &[DirectoryEntry], base: Offset) -> io::Result<()> {
    let log = Kind::Log.path(directory, base);
    let swap = suffixed(&log, SWAP_SUFFIX);
    let file = disk.open(&swap, OpenMode::Read)?;
    let size = file.size_bytes()?;
    let mut found = scan::scan(&file, 0, size, base, Check::Checksums, |_, _| Ok(()))?;
    if found.faulty {
        // The first old log file is removed first, so if it exists, all of them do.
        if entries
            .iter()
            .any(|entry| Kind::parse(&entry.name) == Some((Kind::Log, base)))
        {
            return remove_file_if_there(disk, &swap);
        }
        // This is the only copy. Reads will detect the corruption, and the batch headers show which segments it
        // replaces.
        found = scan::scan(&file, 0, size, base, Check::Headers, |_, _| Ok(()))?;
    }
    let end = found.next_offset;
    for entry in entries {
        let Some((kind, of)) = Kind::parse(&entry.name) else {
            continue;
        };
        // The indexes at the base offset could belong to either segment, so they are rebuilt. The snapshot stays valid.
        let is_replaced = base < of && of < end || of == base && kind != Kind::ProducerSnapshot;
        if is_replaced {
            remove_file_if_there(disk, &directory.join(&entry.name))?;
        }
    }
    for kind in LOG_LAST {
        let path = kind.path(directory, base);
        match disk.rename(&suffixed(&path, SWAP_SUFFIX), &path) {
            // A missing index is rebuilt from the log.
            Err(error) if error.kind() == io::ErrorKind::NotFound && kind != Kind::Log => {}
            renamed => renamed?,
        }
    }
    Ok(())
}
