//! Verifies a segment's transaction index on first use, and rebuilds it from the batches if no checksum confirms it.
//!
//! This runs on a reader's thread while the log changes:
//! - The result of a scan is dropped if the segment got a transactional batch meanwhile. The writer starts a new segment
//!   rather than add to an unverified index, so the second scan succeeds.
//! - Files are put in place under a lock that the writer holds while it removes or replaces segments.
//! - A scan starts from the producer snapshot at or before the segment, which has a checksum.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::Offset;
use model::record_batch::{BatchHeader, ControlType};
use tracing::{info, warn};

use super::index::end_checksum;
use super::{IndexBuilder, OpenTransactions, TransactionIndex};
use crate::disk::{Disk, OpenMode, read_file_if_there, remove_file_if_there};
use crate::file_names::{Kind, TEMPORARY_SUFFIX, suffixed};
use crate::log_reader::Shared;
use crate::producer_state::{ProducerStates, SNAPSHOT_BYTES_MAX};
use crate::recovery::read_marker;
use crate::scan::Check;
use crate::segment::{Segment, Wait};
use crate::survey::{Rules, survey};

/// How often a segment is scanned before a reader gives up, if it changes each time.
const SCANS_MAX: u32 = 3;

/// A segment's index, once it is verified.
#[derive(Debug)]
pub(crate) struct IndexSlot<F> {
    state: Mutex<SlotState<F>>,
    /// Readers that need the same scan wait for the first.
    scanning: Mutex<()>,
}

#[derive(Debug)]
struct SlotState<F> {
    index: Option<TransactionIndex<F>>,
    /// Counts the changes that outdate a running scan.
    changes: u64,
    /// The results of [`Shared::unknown_from`], by the start of each corrupt range.
    unknown_from: BTreeMap<Offset, Offset>,
}

impl<F> IndexSlot<F> {
    pub(crate) fn new() -> Self {
        IndexSlot {
            state: Mutex::new(SlotState {
                index: None,
                changes: 0,
                unknown_from: BTreeMap::new(),
            }),
            scanning: Mutex::new(()),
        }
    }

    /// Returns `None` if the index is not verified.
    pub(crate) fn with<T>(&self, act: impl FnOnce(&mut TransactionIndex<F>) -> T) -> Option<T> {
        self.lock().index.as_mut().map(act)
    }

    /// Like [`IndexSlot::with`], after transactional batches were added to the segment.
    pub(crate) fn change<T>(&self, act: impl FnOnce(&mut TransactionIndex<F>) -> T) -> Option<T> {
        let mut state = self.lock();
        state.changes += 1;
        state.index.as_mut().map(act)
    }

    pub(crate) fn set(&self, index: TransactionIndex<F>) {
        let mut state = self.lock();
        state.changes += 1;
        state.index = Some(index);
    }

    /// Makes the next reader verify the index again.
    pub(crate) fn forget(&self) {
        let mut state = self.lock();
        state.changes += 1;
        state.index = None;
        state.unknown_from.clear();
    }

    fn lock(&self) -> MutexGuard<'_, SlotState<F>> {
        lock(&self.state)
    }
}

/// Where readers write a log's rebuilt indexes.
pub(crate) struct IndexFiles<D> {
    disk: D,
    directory: PathBuf,
    names: Mutex<()>,
    /// Numbers the temporary files, because a replaced segment and its successor have the same name.
    scans: AtomicU64,
    /// Counts the times that snapshots and checksum files of existing segments were discarded.
    pub(crate) discards: AtomicU64,
}

impl<D> IndexFiles<D> {
    pub(crate) fn new(disk: D, directory: &Path) -> Self {
        IndexFiles {
            disk,
            directory: directory.to_owned(),
            names: Mutex::new(()),
            scans: AtomicU64::new(0),
            discards: AtomicU64::new(0),
        }
    }

    /// Keeps readers from changing the files until the guard is dropped.
    pub(crate) fn lock(&self) -> MutexGuard<'_, ()> {
        lock(&self.names)
    }
}

impl<D: Disk> Shared<D> {
    pub(crate) fn has_segment(&self, segment: &Arc<Segment<D::File>>) -> bool {
        let segments = self.segments.load();
        let at = segments.partition_point(|it| it.base_offset < segment.base_offset);
        segments.get(at).is_some_and(|it| Arc::ptr_eq(it, segment))
    }

    /// Verifies or rebuilds the segment's index, unless it is verified. Blocks on the disk.
    pub(crate) fn verify_transactions(&self, segment: &Arc<Segment<D::File>>) -> io::Result<()> {
        let (IndexFiles { disk, directory, .. }, slot) = (&self.transaction_files, &segment.transactions);
        let _one = lock(&slot.scanning);
        for _ in 0..SCANS_MAX {
            let changes = match &*slot.lock() {
                SlotState { index: Some(_), .. } => return Ok(()),
                SlotState { changes, .. } => *changes,
            };
            match TransactionIndex::load(disk, directory, segment.base_offset, (&segment.log, segment.size()))? {
                Some(index) => {
                    let mut state = slot.lock();
                    if state.changes == changes {
                        state.index = Some(index);
                    }
                }
                None => {
                    let number = self.transaction_files.scans.fetch_add(1, Ordering::Relaxed);
                    let path = Kind::TransactionIndex.path(directory, segment.base_offset);
                    let temporary = suffixed(&path, &format!(".{number}{TEMPORARY_SUFFIX}"));
                    let rebuilt = self.rebuild(segment, changes, &temporary);
                    // The next start removes the file if this fails.
                    let _ = disk.remove_file(&temporary);
                    rebuilt?;
                }
            }
        }
        slot.with(|_| ())
            .ok_or_else(|| io::Error::other("the segment keeps changing while its transactions are indexed"))
    }

    fn rebuild(&self, segment: &Arc<Segment<D::File>>, changes: u64, temporary: &Path) -> io::Result<()> {
        let IndexFiles { disk, directory, .. } = &self.transaction_files;
        let truncations = self.truncations.load(Ordering::Acquire);
        let mut open = self.open_at(segment.base_offset)?;
        let mut builder = IndexBuilder::new(disk, temporary.to_owned());
        let size = self.scan(segment, |header, marker| {
            builder.note(header, open.note(header, marker))
        })?;
        let mut index = builder.finish(open.first_unstable());
        let written = index.sync(disk, temporary);
        let names = self.transaction_files.lock();
        let mut state = segment.transactions.lock();
        if state.changes != changes || truncations != self.truncations.load(Ordering::Acquire) {
            return Ok(());
        }
        let saved = written.and_then(|()| self.save(segment, size, &index, temporary));
        state.index = Some(index);
        drop((state, names));
        let file = Kind::TransactionIndex.path(directory, segment.base_offset);
        match saved.and_then(|is_saved| is_saved.then(|| disk.sync_directory(directory)).transpose()) {
            Ok(Some(())) => info!(file = %file.display(), "rebuilt the index of aborted transactions"),
            Ok(None) => {}
            // A full or read-only disk still serves reads.
            Err(error) => warn!(file = %file.display(), %error, "cannot save the index of aborted transactions"),
        }
        Ok(())
    }

    /// Puts a rebuilt index in place. Returns false if there is nothing to keep.
    fn save(
        &self,
        segment: &Arc<Segment<D::File>>,
        size: u64,
        index: &TransactionIndex<D::File>,
        temporary: &Path,
    ) -> io::Result<bool> {
        let IndexFiles { disk, directory, .. } = &self.transaction_files;
        let path = |kind: Kind| kind.path(directory, segment.base_offset);
        // The partition may have been deleted, and its directory may belong to a new one.
        if !self.has_segment(segment)
            || end_checksum(&disk.open(&path(Kind::Log), OpenMode::Read)?, size)? != end_checksum(&segment.log, size)?
        {
            return Ok(false);
        }
        match index.is_empty() {
            true => remove_file_if_there(disk, &path(Kind::TransactionIndex))?,
            false => disk.rename(temporary, &path(Kind::TransactionIndex))?,
        }
        let sum = index.write_sum(disk, &path(Kind::TransactionSum), (&segment.log, size))?;
        Ok(sum.is_some())
    }

    /// Returns the offset from which the corrupt range at `damaged`, in `segment`, leaves outcomes unknown.
    pub(super) fn unknown_from(&self, segment: &Segment<D::File>, damaged: Offset, wait: Wait) -> io::Result<Offset> {
        let slot = &segment.transactions;
        let known = || slot.lock().unknown_from.get(&damaged).copied();
        if wait == Wait::Refused {
            return known().ok_or_else(|| io::ErrorKind::WouldBlock.into());
        }
        let _one = lock(&slot.scanning);
        if let Some(offset) = known() {
            return Ok(offset);
        }
        let offset = self.open_at(damaged)?.first_unstable().unwrap_or(damaged);
        slot.lock().unknown_from.insert(damaged, offset);
        Ok(offset)
    }

    /// Returns the transactions that are open at `offset`.
    pub(crate) fn open_at(&self, offset: Offset) -> io::Result<OpenTransactions> {
        let mut latest_first = self.snapshots()?.into_iter().rev().filter(|at| *at <= offset);
        let snapshot = latest_first.find_map(|at| self.open_in_snapshot(at).transpose().map(|open| Ok((open?, at))));
        let (mut open, from) = snapshot.unwrap_or(io::Result::Ok(Default::default()))?;
        if self.has_gaps.load(Ordering::Relaxed) {
            open.drop_compacted(&self.segments.load_full(), from)?;
        }
        self.replay(&mut open, from..offset)?;
        Ok(open)
    }

    /// The offsets of the producer snapshots, ascending.
    pub(crate) fn snapshots(&self) -> io::Result<Vec<Offset>> {
        let entries = self.transaction_files.disk.list(&self.transaction_files.directory)?;
        let files = entries.iter().filter_map(|entry| Kind::parse(&entry.name));
        Ok(files
            .filter_map(|(kind, at)| (kind == Kind::ProducerSnapshot).then_some(at))
            .collect())
    }

    /// Returns `None` if the snapshot is missing or invalid.
    pub(crate) fn open_in_snapshot(&self, at: Offset) -> io::Result<Option<OpenTransactions>> {
        let IndexFiles { disk, directory, .. } = &self.transaction_files;
        let bytes = read_file_if_there(disk, &Kind::ProducerSnapshot.path(directory, at), SNAPSHOT_BYTES_MAX)?;
        Ok(bytes.and_then(|bytes| Some(ProducerStates::from_snapshot(&bytes).ok()?.open)))
    }

    /// Applies the batches that end within `offsets` to `open`.
    pub(crate) fn replay(&self, open: &mut OpenTransactions, offsets: Range<Offset>) -> io::Result<()> {
        for segment in self.segments.load_full().iter() {
            if segment.base_offset.max(offsets.start) < segment.end_max().min(offsets.end) {
                self.scan(segment, |header, marker| {
                    if offsets.contains(&header.last_offset()) {
                        open.note(header, marker);
                    }
                    Ok(())
                })?;
            }
        }
        Ok(())
    }

    /// Visits the valid batches of a segment and quarantines the rest. Returns the size that it has covered.
    ///
    /// It checks every checksum, because a corrupt header can make a marker look like any other batch.
    fn scan(
        &self,
        segment: &Arc<Segment<D::File>>,
        mut visit: impl FnMut(&BatchHeader, Option<(ControlType, i32)>) -> io::Result<()>,
    ) -> io::Result<u64> {
        // The size comes first, so that the end offset and the epochs cover it.
        let size = segment.size();
        let (epochs, bases) = (self.with_epochs(Clone::clone), segment.load_bases()?);
        let rules = Rules::sealed(segment.base_offset, segment.end_max(), &epochs, bases.as_ref());
        let found = survey(&segment.log, size, rules, Check::Checksums, |header, position| {
            visit(header, read_marker(&segment.log, header, position)?)
        })?;
        if !found.holes.is_empty() || found.tail.is_some() || self.lacks(segment, found.next_offset, Wait::Allowed)? {
            self.examine(segment)?;
        }
        Ok(size)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
