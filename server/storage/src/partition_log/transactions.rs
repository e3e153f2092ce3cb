//! The writer's part in transactions: the index of the active segment, and the last stable offset.
//!
//! - An entry is written after its marker and is not synced, because recovery rebuilds the index of each segment that it
//!   reads. A roll syncs the index before the recovery point can pass the segment.
//! - A replay that skips a corrupt range may miss markers. The snapshots and indexes that follow from it are discarded
//!   when the range is restored.

use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering;

use model::{Offset, Timestamp};
use tracing::warn;

use super::PartitionLog;
use crate::disk::{Disk, OpenMode, is_full, is_out_of_files, remove_file_if_there};
use crate::file_names::Kind;
use crate::recovery::visit_headers;
use crate::segment::Segment;
use crate::transactions::{TransactionIndex, TransactionIndexEntry};

impl<D: Disk> PartitionLog<D> {
    /// The offset below which every transaction has a marker below `high_watermark`. It is at least the log start offset.
    /// After a start, it is right only once [`PartitionLog::recall_markers`] has run.
    #[must_use]
    #[inline]
    pub fn last_stable_offset(&self, high_watermark: Offset) -> Offset {
        let ended = self.producers.recent_markers.first_unstable(high_watermark);
        match ended.or_else(|| self.producers.first_unstable_offset()) {
            Some(unstable) => unstable.max(self.log_start_offset()).min(high_watermark),
            None => high_watermark,
        }
    }

    /// Frees what [`PartitionLog::last_stable_offset`] needs only for lower high watermarks.
    #[inline]
    pub fn forget_markers_below(&mut self, high_watermark: Offset) {
        self.producers.recent_markers.forget_below(high_watermark);
    }

    /// Finds the markers between `high_watermark` and the producer snapshot that the log was opened with. The snapshot
    /// counts their transactions as complete.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn recall_markers(&mut self, high_watermark: Offset) -> io::Result<()> {
        let mut has_marker = false;
        if self.has_transactions {
            visit_headers(&self.segments(), high_watermark, self.opened_from, |_, marker| {
                has_marker |= marker.is_some();
                Ok(())
            })?;
        }
        if has_marker {
            self.producers.recent_markers = self.replay_from_snapshot(high_watermark)?.0.recent_markers;
        }
        self.forget_markers_below(high_watermark);
        Ok(())
    }

    /// Takes over what the `original` of this copy knows about markers above the high watermark.
    pub(crate) fn inherit_markers(&mut self, original: &Self) {
        self.producers.recent_markers = original.producers.recent_markers.clone();
        self.has_transactions |= original.has_transactions;
    }

    /// Whether the log is known to have transactional batches. One that another program wrote may have old ones anyway.
    pub(crate) fn has_transactions(&self) -> bool {
        self.has_transactions
    }

    /// The offset from which the log certainly has no transactions. Committed ones leave no trace outside the batches of a log that
    /// Kafka wrote, so the batches from before the log was opened count only once the scrubber has read them.
    #[must_use]
    pub fn without_transactions_from(&self) -> Option<Offset> {
        let segments = self.segments();
        let older = segments.iter().rev().skip_while(|it| it.base_offset >= self.opened_at);
        let checked = older.take_while(|it| it.lacked_transactions.load(Ordering::Relaxed));
        (!self.has_transactions).then(|| checked.last().map_or(self.opened_at, |it| it.base_offset))
    }

    /// Makes the active segment ready for transactional batches from `first` on. Verifying its index would read the whole
    /// segment under the partition's lock, so a new segment starts instead.
    pub(super) fn prepare_transactions(&mut self, first: Offset, now: Timestamp) -> io::Result<()> {
        self.has_transactions = true;
        let slot = &self.active.segment.transactions;
        match slot.with(|index| index.is_due()) {
            Some(false) => Ok(()),
            Some(true) => self.write_transactions(),
            None if self.active.is_empty() => {
                self.begin_transactions();
                Ok(())
            }
            None => self.roll_to(first, now),
        }
    }

    /// Gives the active segment, which is empty, its index.
    pub(super) fn begin_transactions(&self) {
        let index = TransactionIndex::new(self.producers.first_unstable_offset());
        self.active.segment.transactions.set(index);
    }

    /// Updates the index after a write with transactional batches. Entries that cannot be written stay in memory.
    pub(super) fn index_transactions(&self, aborted: &[TransactionIndexEntry]) {
        self.active.segment.transactions.change(|index| {
            index.has_transactions = true;
            index.unstable_at_end = self.producers.first_unstable_offset();
            aborted.iter().for_each(|entry| index.push(*entry));
        });
        if !aborted.is_empty()
            && let Err(error) = self.write_transactions()
        {
            warn!(%error, directory = %self.directory.display(), "cannot write the index of aborted transactions");
        }
    }

    fn write_transactions(&self) -> io::Result<()> {
        let path = Kind::TransactionIndex.path(&self.directory, self.active.base_offset());
        let slot = &self.active.segment.transactions;
        slot.with(|index| index.write(&self.disk, &path)).unwrap_or(Ok(()))
    }

    /// Syncs the index of the active segment. Returns its checksum file, which is not synced.
    pub(super) fn finish_transactions(&self) -> io::Result<Option<D::File>> {
        let segment = &self.active.segment;
        let path = |kind: Kind| kind.path(&self.directory, segment.base_offset);
        self.write_transactions()?;
        // Readers must not wait for the sync, so it uses a copy.
        let Some(mut index) = segment.transactions.with(|index| index.clone()) else {
            return Ok(None);
        };
        if let Err(error) = index.sync(&self.disk, &path(Kind::TransactionIndex)) {
            let has_failed = !is_full(&error) && !is_out_of_files(&error);
            self.shared.offline.fetch_or(has_failed, Ordering::AcqRel);
            return Err(error);
        }
        index.write_sum(&self.disk, &path(Kind::TransactionSum), (&segment.log, segment.size()))
    }

    /// Gives the active segment its index after a truncation of `old`, the same file.
    pub(super) fn cut_transactions(&self, old: &Segment<D::File>) -> io::Result<()> {
        let (segment, end) = (&self.active.segment, self.log_end_offset());
        if let Some(Some(mut index)) = old.transactions.with(|it| it.ends_below(end).then(|| it.clone())) {
            index.unstable_at_end = self.producers.first_unstable_offset();
            segment.transactions.set(index);
            return Ok(());
        }
        // Kafka trusts the file, so it must not keep entries for the removed markers until a reader needs it.
        let path = Kind::TransactionIndex.path(&self.directory, segment.base_offset);
        match self.disk.open(&path, OpenMode::Read) {
            Ok(_) => self.shared.verify_transactions(segment),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Durably discards the snapshots inside `offsets`, and has the indexes of the segments that overlap them rebuilt.
    pub(crate) fn discard_derived(&self, offsets: Range<Offset>) -> io::Result<()> {
        self.discard(offsets.clone(), offsets)
    }

    /// Has the indexes of the segments from `from` on rebuilt.
    pub(crate) fn discard_indexes(&self, from: Offset) -> io::Result<()> {
        self.discard(from..from, from..Offset::MAX)
    }

    fn discard(&self, snapshots: Range<Offset>, offsets: Range<Offset>) -> io::Result<()> {
        if offsets.is_empty() {
            return Ok(());
        }
        let files = &self.shared.transaction_files;
        let _names = files.lock();
        files.discards.fetch_add(1, Ordering::AcqRel);
        self.remove_snapshots(|at| snapshots.start < at && at < snapshots.end)?;
        for segment in self.segments().iter() {
            if segment.base_offset < offsets.end && segment.limit().is_none_or(|limit| limit > offsets.start) {
                let path = Kind::TransactionSum.path(&self.directory, segment.base_offset);
                remove_file_if_there(&self.disk, &path)?;
                segment.transactions.forget();
            }
        }
        self.disk.sync_directory(&self.directory)
    }
}
