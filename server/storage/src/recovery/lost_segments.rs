//! Finds the segments whose files another program has deleted or emptied.

use std::io;
use std::sync::Arc;

use model::Offset;

use super::{Opening, visit_headers};
use crate::disk::{Disk, File};
use crate::quarantine::Recorded;
use crate::segment::{Segment, Wait};

impl<D: Disk> Opening<'_, D> {
    /// Finds the lost segments after the first. Their index files or the segment list show that they existed. Retention and
    /// truncation leave such traces only before the first segment or after the last.
    pub(super) fn find_lost(&mut self, segments: &[Arc<Segment<D::File>>]) -> io::Result<()> {
        for segment in segments.iter().filter(|segment| segment.size() == 0) {
            if let Some(limit) = segment.limit()
                && segment.lacks(segment.base_offset, Wait::Allowed)?
            {
                self.lose(segment.base_offset, limit);
            }
        }
        // Kafka's cleaner leaves gaps between segments, and a swap that it did not finish leaves index files in them.
        let orphans = self.without_log.iter().filter(|_| !self.has_completed_swap);
        // The list is out of date if Kafka has written to the log since.
        let listed = self.segment_list.sealed.iter().filter(|_| self.epochs.are_trusted);
        let mut bases: Vec<Offset> = orphans.chain(listed).copied().collect();
        bases.sort_unstable();
        for base in bases {
            let after = segments.partition_point(|segment| segment.base_offset <= base);
            let (Some(before), Some(next)) = (segments[..after].last(), segments.get(after)) else {
                continue;
            };
            let is_known = self.lost.iter().any(|range| (range.from..range.to).contains(&base));
            if before.base_offset < base && !is_known && !reaches(before, base)? {
                self.lose(base, next.base_offset);
            }
        }
        Ok(())
    }

    /// Takes every gap between two segments for a lost one. Call this if the leader epoch checkpoint or the segment list is
    /// gone, because whatever deleted it may have deleted the other traces too. Another replica then fills or confirms the gap.
    pub(super) fn distrust_gaps(&mut self, segments: &[Arc<Segment<D::File>>]) -> io::Result<()> {
        for (before, next) in segments.iter().zip(segments.iter().skip(1)) {
            let last = next.base_offset.plus(-1);
            if self.lost.iter().any(|range| (range.from..range.to).contains(&last)) || reaches(before, last)? {
                continue;
            }
            let mut end = before.base_offset;
            visit_headers(std::slice::from_ref(before), end, next.base_offset, |header, _| {
                end = header.next_offset();
                Ok(())
            })?;
            self.lose(end, next.base_offset);
        }
        Ok(())
    }

    /// Makes recovery expect the first record of a lost segment after `last`, the base offset of the last that exists. The
    /// recovery point may be too old to show the loss, and an election must not take this log for complete.
    pub(super) fn find_lost_end(&mut self, last: Option<Offset>, recorded: &Recorded) {
        let mut ends = Vec::from_iter(
            self.without_log
                .iter()
                .filter(|base| Some(**base) > last)
                .map(|base| base.plus(1)),
        );
        // An earlier start may have found the loss, and removed the index files.
        if let Recorded::Lines(lines) = recorded {
            ends.extend(lines.iter().filter(|it| it.bytes.is_empty()).map(|it| it.range.to));
        }
        if self.options.is_replicated {
            self.start.recovery_point = ends.into_iter().fold(self.start.recovery_point, Offset::max);
        }
    }

    /// Finds the lost segments before `first`, the base offset of the first that exists. The leader epochs show where the log
    /// began, because they are trimmed before a segment is deleted. Returns the log start offset and the lost base offset.
    ///
    /// Without other replicas the log starts at `first`, as in Kafka. With them, that would delete their copies too.
    pub(super) fn find_lost_start(&mut self, first: Offset) -> Option<(Offset, Offset)> {
        let oldest = self.epochs.known.entries().first()?.start_offset;
        let log_start = oldest.max(self.start.log_start_offset);
        if !self.options.is_replicated || !self.epochs.are_trusted || log_start >= first {
            return None;
        }
        self.lose(log_start, first);
        // The batch at the log start offset may begin before it.
        let base = self.without_log.iter().copied().filter(|base| *base <= log_start).max();
        Some((log_start, base.unwrap_or(log_start)))
    }
}

/// Whether the segment has records from `offset` on. A read finds out about one that is corrupt.
fn reaches<F: File>(segment: &Segment<F>, offset: Offset) -> io::Result<bool> {
    match segment.find(offset, Wait::Allowed) {
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Ok(true),
        found => Ok(found?.is_some() || segment.holes().iter().any(|hole| hole.to > offset)),
    }
}
