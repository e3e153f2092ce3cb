//! A log as it was at one moment, for a backup that is copied while the log goes on.
//!
//! It holds the segments of that moment, so later retention, DeleteRecords and compaction change nothing that it returns. The
//! disk space of those segments is freed when it is dropped. A truncation changes files in place, so it fails all later reads.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::{Arrivals, LeaderEpoch, Offset};

use super::{DamagedRange, LogReader, LookupFailure, Read, ReadError, ReadRequest};
use crate::disk::Disk;
use crate::leader_epochs::LeaderEpochs;
use crate::partition_log::PartitionLog;
use crate::segment::{Segment, Wait};

pub struct PinnedLog<D: Disk> {
    reader: LogReader<D>,
    segments: Arc<Vec<Arc<Segment<D::File>>>>,
    offsets: Range<Offset>,
    epochs: LeaderEpochs,
    damage: Arc<Vec<DamagedRange>>,
    truncations: u64,
    may_have_gaps: bool,
    tombstones_kept_from: Offset,
}

impl<D: Disk> PartitionLog<D> {
    /// Pins the records below `end`, which must be the end of a batch or the log start offset.
    #[must_use]
    pub fn pin(&self, end: Offset) -> PinnedLog<D> {
        let reader = self.reader();
        PinnedLog {
            segments: self.segments(),
            offsets: reader.log_start_offset().min(end)..end,
            epochs: reader.epochs(),
            damage: reader.damage(),
            truncations: reader.shared.truncations.load(Ordering::Acquire),
            may_have_gaps: reader.may_have_gaps(),
            tombstones_kept_from: reader.tombstones_removed_to().max(reader.foreign_gaps_to()),
            reader,
        }
    }
}

impl<D: Disk> PinnedLog<D> {
    #[must_use]
    pub fn offsets(&self) -> Range<Offset> {
        self.offsets.clone()
    }

    #[must_use]
    pub fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.epoch_of(offset)
    }

    /// See [`LogReader::may_have_gaps`].
    #[must_use]
    pub fn may_have_gaps(&self) -> bool {
        self.may_have_gaps
    }

    /// The offset from which the log is known to have all its tombstones and transaction markers.
    #[must_use]
    pub fn tombstones_kept_from(&self) -> Offset {
        self.tombstones_kept_from
    }

    /// The size of the batches from `from` on. It is too high where a segment cannot be read.
    #[must_use]
    pub fn bytes_from(&self, from: Offset) -> u64 {
        let position = |segment: &Segment<D::File>, offset: Offset| match segment.find(offset, Wait::Allowed) {
            Ok(found) => Some(found.map_or(segment.size(), |found| found.position)),
            Err(_) => None,
        };

        let segments = self.segments_from(from);
        let sizes = segments.iter().enumerate().map(|(index, segment)| {
            let begin = if index == 0 { position(segment, from) } else { None };
            let is_last = index + 1 == segments.len();
            let end = if is_last {
                position(segment, self.offsets.end)
            } else {
                None
            };
            end.unwrap_or(segment.size()).saturating_sub(begin.unwrap_or(0))
        });
        sizes.sum()
    }

    /// Returns at least one verified batch, beginning with the one that has `offsets.start` or follows it.
    ///
    /// # Errors
    /// If that batch is corrupt or missing, or the log has been truncated since it was pinned.
    pub fn read(&self, offsets: Range<Offset>, max_bytes: usize) -> Result<Read, ReadError> {
        let read = self.read_segments(offsets, max_bytes);
        if self.reader.shared.truncations.load(Ordering::Acquire) != self.truncations {
            return Err(ReadError::Io(io::Error::other("it has been truncated meanwhile")));
        }
        read
    }

    /// When the records arrived, as far as that is still known.
    #[must_use]
    pub fn arrivals(&self, offsets: Range<Offset>) -> Arrivals {
        self.reader.arrivals(offsets, Wait::Allowed).unwrap_or_default()
    }

    fn read_segments(&self, offsets: Range<Offset>, max_bytes: usize) -> Result<Read, ReadError> {
        let request = ReadRequest {
            from: offsets.start,
            max_bytes,
            up_to: offsets.end.min(self.offsets.end),
            min_one: true,
            wait: Wait::Allowed,
        };
        let is_wanted = |range: &&DamagedRange| range.from < request.up_to && range.to > request.from;
        if let Some(range) = self.damage.iter().find(is_wanted) {
            return Err(ReadError::Corrupt(range.from));
        }

        for segment in self.segments_from(request.from) {
            let read = match self.reader.read_segment(segment, request, request.up_to) {
                Ok(read) => read,
                Err(LookupFailure::Final(error)) => return Err(error),
                Err(LookupFailure::Suspect(_)) => break,
            };
            // Readers skip a range that has been found corrupt since, which would look like a gap.
            let has_new_damage = self.reader.damage().iter().any(|range| is_wanted(&range));
            let is_skipping = |read: &Read| read.first_offset > request.from && !self.may_have_gaps;

            match read {
                Some(read) if read.bytes.is_empty() || is_skipping(&read) || has_new_damage => break,
                Some(read) => return Ok(read),
                None if self.lacks(segment, request.from)? => break,
                None => {}
            }
        }

        // An ordinary read quarantines the corrupt range, which starts its repair.
        let _ = self.reader.read(request);
        Err(ReadError::Corrupt(request.from))
    }

    fn lacks(&self, segment: &Segment<D::File>, from: Offset) -> io::Result<bool> {
        Ok(segment.base_offset <= from && self.reader.shared.lacks(segment, from, Wait::Allowed)?)
    }

    /// The segments that can have pinned records from `from` on.
    fn segments_from(&self, from: Offset) -> &[Arc<Segment<D::File>>] {
        let after = self.segments.partition_point(|segment| segment.base_offset <= from);
        let end = self
            .segments
            .partition_point(|segment| segment.base_offset < self.offsets.end);
        self.segments.get(after.saturating_sub(1)..end).unwrap_or_default()
    }
}
