//! Tells a `read_committed` reader which transactions were aborted (KIP-98).
//!
//! ```text
//!          |<- read ->|
//! | P   Q   P   Q  ·  P | Q   abort P   · | abort Q |      batches of two producers in three segments
//!                         index: P          index: Q       an entry is in the segment of its marker
//! ```
//! - A lookup follows the segments until no transaction that began below the end of the read is open.
//! - An index counts only once it is verified, by its checksum file or by a scan of its segment. That happens when a
//!   read first meets a transactional batch, so other logs pay nothing.
//! - A corrupt range may hide the marker of any transaction that is open at its start. Reads that such a transaction
//!   reaches are refused. Records after the range belong to their producer's next marker whatever the range holds.

mod index;
mod open;
mod recent_markers;
mod verifying;

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use model::{Offset, ProducerId};

use crate::disk::Disk;
use crate::log_reader::{ATTEMPTS_MAX, LogReader, LookupFailure, Read, ReadError, ReadRequest, sound};
use crate::segment::{Segment, Wait};

pub use index::TransactionIndexEntry;
pub(crate) use index::{ENTRY_BYTES, IndexBuilder, TransactionIndex};
pub(crate) use open::OpenTransactions;
pub(crate) use recent_markers::RecentMarkers;
pub(crate) use verifying::{IndexFiles, IndexSlot};

/// The batches of a producer from `first_offset` up to `marker_offset` are aborted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AbortedTransaction {
    pub producer_id: ProducerId,
    pub first_offset: Offset,
    pub marker_offset: Offset,
}

impl<D: Disk> LogReader<D> {
    /// Like [`LogReader::read`], and also lists the aborted transactions among the batches. The request must not reach
    /// beyond the last stable offset.
    ///
    /// # Errors
    /// Also returns [`ReadError::Corrupt`] if the outcome of a transaction at the first batch may be in a corrupt range.
    pub fn read_committed(&self, mut request: ReadRequest) -> Result<(Read, Vec<AbortedTransaction>), ReadError> {
        let shared = self.shared();
        for _ in 0..=ATTEMPTS_MAX {
            let (segments, truncations) = (shared.segments.load(), shared.truncations.load(Ordering::Acquire));
            let read = self.read(request)?;
            if !read.has_transactions {
                return Ok((read, Vec::new()));
            }
            let aborted = self.aborted_transactions(read.first_offset..read.next_offset, request.wait);
            // An entry can be removed once the segments with its records have been replaced.
            let source = segments.partition_point(|it| it.base_offset <= read.first_offset);
            let is_current = segments[..source].last().is_some_and(|it| shared.has_segment(it))
                && truncations == shared.truncations.load(Ordering::Acquire);
            match aborted {
                _ if !is_current => {}
                Err(ReadError::Corrupt(offset)) if offset > read.first_offset => request.up_to = offset,
                aborted => return Ok((read, aborted?)),
            }
        }
        Err(io::Error::other("the log keeps changing during the read").into())
    }

    /// Lists the aborted transactions that overlap `offsets`, in the order of their markers. The range must not reach
    /// beyond the last stable offset. This may scan segments even if they have no transactions, which
    /// [`LogReader::read_committed`] avoids.
    ///
    /// # Errors
    /// [`ReadError::Corrupt`] has the offset from which a corrupt range leaves the outcome unknown. Otherwise as
    /// [`LogReader::read`].
    pub fn aborted_transactions(
        &self,
        offsets: Range<Offset>,
        wait: Wait,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        if offsets.is_empty() {
            return Ok(Vec::new());
        }
        self.looking(offsets.start, wait, || self.find_aborted(&offsets, wait))
    }

    fn find_aborted(
        &self,
        offsets: &Range<Offset>,
        wait: Wait,
    ) -> Result<Vec<AbortedTransaction>, LookupFailure<D::File>> {
        let segments = self.shared().segments.load_full();
        let after = segments.partition_point(|it| it.base_offset <= offsets.start);
        let first = after.checked_sub(1).ok_or_else(|| ReadError::OutOfRange {
            offset: offsets.start,
            log_start_offset: self.log_start_offset(),
            log_end_offset: self.log_end_offset(),
        })?;
        let mut found = Vec::new();
        for (at, segment) in segments.iter().enumerate().skip(first) {
            let limit = segments.get(at + 1).map_or(Offset::MAX, |next| next.base_offset);
            let unstable = self.search(segment, offsets, wait, &mut found)?;
            self.check_damage(segment, limit, offsets, wait)?;
            if limit == Offset::MAX || unstable.unwrap_or(limit) >= offsets.end {
                break;
            }
            // A segment that has vanished without a trace shows only as a gap.
            let last = limit.plus(-1);
            let is_short = sound(segment, segment.find(last, wait))?.is_none();
            if is_short && self.shared().lacks(segment, last, wait).map_err(ReadError::from)? {
                return Err(LookupFailure::Suspect(segment.clone()));
            }
        }
        Ok(found)
    }

    /// Adds the segment's entries that overlap `offsets`. Returns the first unstable offset at the segment's end.
    fn search(
        &self,
        segment: &Arc<Segment<D::File>>,
        offsets: &Range<Offset>,
        wait: Wait,
        found: &mut Vec<AbortedTransaction>,
    ) -> Result<Option<Offset>, ReadError> {
        for _ in 0..ATTEMPTS_MAX {
            match segment.transactions.with(|it| (it.lookup(offsets), it.unstable_at_end)) {
                Some((lookup, unstable)) => match lookup.run(wait)? {
                    Some(entries) => {
                        found.extend(entries);
                        return Ok(unstable);
                    }
                    None => segment.transactions.forget(),
                },
                None if wait == Wait::Refused => return Err(ReadError::WouldBlock),
                None => self.shared().verify_transactions(segment)?,
            }
        }
        Err(io::Error::other("the transaction index keeps failing its checksum").into())
    }

    /// Fails if a corrupt range that starts in this segment, below `limit`, leaves the outcome of `offsets` unknown.
    fn check_damage(
        &self,
        segment: &Segment<D::File>,
        limit: Offset,
        offsets: &Range<Offset>,
        wait: Wait,
    ) -> Result<(), ReadError> {
        let damage = self.damage();
        let Some(range) = damage.iter().find(|it| it.to > offsets.start && it.from < limit) else {
            return Ok(());
        };
        if range.from <= offsets.start {
            return Err(ReadError::Corrupt(offsets.start));
        }
        match self.shared().unknown_from(segment, range.from, wait)? {
            unknown if unknown < offsets.end => Err(ReadError::Corrupt(unknown.max(offsets.start))),
            _ => Ok(()),
        }
    }
}
