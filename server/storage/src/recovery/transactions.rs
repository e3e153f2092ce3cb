//! Restores what a log knows about its transactions when it is opened.

use std::io;
use std::sync::Arc;

use model::Offset;

use super::Opening;
use crate::disk::{DirectoryEntry, Disk, remove_file_if_there};
use crate::file_names::{Kind, SWAP_SUFFIX};
use crate::partition_log::PartitionLog;
use crate::quarantine::Recorded;
use crate::segment::Segment;
use crate::transactions::{IndexBuilder, TransactionIndex};

/// What the names in a log's directory say about transactions.
#[derive(Default)]
pub(super) struct TransactionFiles {
    /// The segments that have a transaction index or its checksum, under any suffix.
    bases: Vec<Offset>,
    /// The segments whose swap a crash has interrupted.
    swapped: Vec<Offset>,
}

impl TransactionFiles {
    pub(super) fn of(entries: &[DirectoryEntry]) -> Self {
        let mut files = TransactionFiles::default();
        for name in entries.iter().map(|entry| entry.name.as_str()) {
            let plain = name.strip_suffix(SWAP_SUFFIX);
            match Kind::parse(plain.unwrap_or(name)) {
                Some((Kind::TransactionIndex | Kind::TransactionSum, base)) => files.bases.push(base),
                Some((Kind::Log, base)) if plain.is_some() => files.swapped.push(base),
                _ => {}
            }
        }
        files
    }

    pub(super) fn exist(&self) -> bool {
        !self.bases.is_empty()
    }

    fn has(&self, base: Offset) -> bool {
        self.bases.binary_search(&base).is_ok()
    }
}

impl<D: Disk> Opening<'_, D> {
    /// Starts the index of a segment that recovery reads. Its files may describe a lost tail.
    pub(super) fn reindex(&mut self, base: Offset) -> io::Result<IndexBuilder<D>> {
        if self.transaction_files.has(base) {
            for kind in [Kind::TransactionSum, Kind::TransactionIndex] {
                remove_file_if_there(self.disk, &kind.path(self.directory, base))?;
            }
            self.names_changed = true;
        }
        let path = Kind::TransactionIndex.path(self.directory, base);
        Ok(IndexBuilder::new(self.disk, path))
    }

    /// Gives a segment that recovery has read its index.
    pub(super) fn keep_index(&self, segment: &Segment<D::File>, builder: IndexBuilder<D>) -> io::Result<()> {
        let mut index = builder.finish(self.replay.producers.first_unstable_offset());
        index.write(
            self.disk,
            &Kind::TransactionIndex.path(self.directory, segment.base_offset),
        )?;
        segment.transactions.set(index);
        Ok(())
    }

    /// Completes the index of a sealed segment that recovery has read. Returns the checksum file, which is not synced.
    pub(super) fn seal_index(&self, segment: &Segment<D::File>) -> io::Result<Option<D::File>> {
        let path = |kind: Kind| kind.path(self.directory, segment.base_offset);
        let sealed = segment.transactions.with(|index| {
            index.sync(self.disk, &path(Kind::TransactionIndex))?;
            index.write_sum(self.disk, &path(Kind::TransactionSum), (&segment.log, segment.size()))
        });
        sealed.unwrap_or(Ok(None))
    }

    /// Loads the index of the active segment after a clean shutdown, if its checksum confirms it.
    pub(super) fn resume_index(&self, segment: &Segment<D::File>) -> io::Result<()> {
        let (base, log) = (segment.base_offset, (&segment.log, segment.size()));
        if self.transaction_files.has(base)
            && let Some(index) = TransactionIndex::load(self.disk, self.directory, base, log)?
        {
            segment.transactions.set(index);
        }
        Ok(())
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Settles what needs an open log. `suspects` are the segments in which the replay has skipped corrupt batches.
    pub(super) fn settle_transactions(
        &mut self,
        files: &TransactionFiles,
        suspects: &[Arc<Segment<D::File>>],
        recorded: &Recorded,
    ) -> io::Result<()> {
        let shared = self.reader().shared().clone();
        let restored = match recorded {
            Recorded::Lines(lines) if self.has_transactions() => {
                let (offsets, damage) = (self.log_start_offset()..self.log_end_offset(), self.damage());
                let ranges = lines.iter().map(|line| line.range);
                let mut kept = ranges.filter(|it| it.to > offsets.start && it.from < offsets.end);
                kept.find(|range| !damage.iter().any(|it| it.from <= range.from && range.from < it.to))
            }
            _ => None,
        };
        // An operator has restored a file, or a crash has interrupted a repair.
        if let Some(range) = restored {
            self.reload_producers_from(range.from)?;
        }
        for segment in suspects {
            shared.examine(segment)?;
        }
        // The crash may have cost the segment its index, and Kafka would not notice.
        for segment in self.segments().iter().filter(|_| self.has_transactions()) {
            if files.swapped.contains(&segment.base_offset) {
                shared.verify_transactions(segment)?;
            }
        }
        Ok(())
    }
}
