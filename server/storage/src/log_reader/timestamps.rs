//! Looks up offsets by timestamp (ListOffsets). Finds the batch by its header, then the record within that batch.
//!
//! A lookup fails if the record that it wants may be in a corrupt range. It passes a range only if the next intact record is too old,
//! and what is left of the range's own header agrees.

use std::sync::Arc;

use bytes::BytesMut;
use model::record_batch::{Batch, DecompressionLimit, RecordReader};
use model::{LeaderEpoch, Offset, Timestamp};

use super::{DamagedRange, LogReader, LookupFailure, ReadError, ReadRequest, fill, sound};
use crate::disk::Disk;
use crate::scan::{Check, Window};
use crate::segment::{Found, Segment, Wait};

/// A record found by its time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TimestampOffset {
    pub offset: Offset,
    pub timestamp: Timestamp,
    /// The leader epoch of the batch, or `None` if it is not set.
    pub leader_epoch: Option<LeaderEpoch>,
}

impl<D: Disk> LogReader<D> {
    /// The first record at or above the log's start whose timestamp is at least `timestamp`, looked for in the first batch
    /// that has such a record. Producers' times need not ascend, so later records may be older.
    ///
    /// Unlike in Kafka, transaction markers do not count. They have the time of their writing, so among records with older event
    /// times every search would end at the first marker.
    ///
    /// # Errors
    /// [`ReadError::Corrupt`] with the start of a corrupt range that may have the record. Otherwise as [`LogReader::read`].
    pub fn offset_for_timestamp(
        &self,
        timestamp: Timestamp,
        limit: DecompressionLimit,
        wait: Wait,
    ) -> Result<Option<TimestampOffset>, ReadError> {
        let log_start = self.log_start_offset();
        let found = self.looking(log_start, wait, || self.find_time(timestamp, log_start, limit, wait))?;

        let end = found.map_or(self.log_end_offset(), |found| found.offset);
        self.check_passed(timestamp, end, limit, wait)?;
        Ok(found)
    }

    /// Fails if a corrupt range before `end` may have a record of this time or a later one. All intact records there are older.
    fn check_passed(
        &self,
        timestamp: Timestamp,
        end: Offset,
        limit: DecompressionLimit,
        wait: Wait,
    ) -> Result<(), ReadError> {
        self.verify_batch_before(end, wait)?;

        let log_start = self.log_start_offset();
        let damage = self.damage();
        for range in damage.iter().filter(|range| range.to > log_start && range.from < end) {
            let find_next = || self.find_time(Timestamp::from_millis(0), range.to, limit, wait);
            let next = self.looking(range.to, wait, find_next)?;
            let precedes_older = next.is_some_and(|next| next.offset < end);

            if !precedes_older || self.claimed_time(range, wait)? >= Some(timestamp) {
                return Err(ReadError::Corrupt(range.from.max(log_start)));
            }
        }
        Ok(())
    }

    /// Quarantines the batch before `end` if it is corrupt. A lookup has passed it by a header whose checksum it has not seen.
    fn verify_batch_before(&self, end: Offset, wait: Wait) -> Result<(), ReadError> {
        let Some(from) = Offset::from_wire(end.get() - 1) else {
            return Ok(());
        };
        let request = ReadRequest {
            from,
            max_bytes: 0,
            up_to: end,
            min_one: true,
            wait,
        };
        match self.read(request) {
            Ok(_) | Err(ReadError::Corrupt(_) | ReadError::OutOfRange { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// The largest timestamp in the header with which a corrupt range begins, if there is one. It may be wrong.
    fn claimed_time(&self, range: &DamagedRange, wait: Wait) -> Result<Option<Timestamp>, ReadError> {
        for segment in self.shared.segments.load_full().iter() {
            let holes = segment.holes();
            let Some(hole) = holes
                .iter()
                .find(|hole| hole.from == range.from && !hole.bytes.is_empty())
            else {
                continue;
            };

            let mut window = Window::new(&segment.log, segment.size(), Check::Headers).nowait(wait == Wait::Refused);
            // The disk may be unable to read these bytes at all.
            return match window.header(hole.bytes.start).map_err(ReadError::from) {
                Ok(header) => Ok(header.and_then(|header| Timestamp::from_wire(header.max_timestamp))),
                Err(ReadError::WouldBlock) => Err(ReadError::WouldBlock),
                Err(_) => Ok(None),
            };
        }
        Ok(None)
    }

    /// The first intact record from `start` on that has this time or a later one.
    fn find_time(
        &self,
        timestamp: Timestamp,
        start: Offset,
        limit: DecompressionLimit,
        wait: Wait,
    ) -> Result<Option<TimestampOffset>, LookupFailure<D::File>> {
        let mut from = start;
        for segment in self.shared.segments.load_full().iter() {
            if self.ends_below(segment, from, wait)? || self.is_older(segment, timestamp, wait)? {
                continue;
            }
            // The matching records of a batch may be below the start. If so, try the next batch.
            while let Some(found) = sound(segment, segment.find_timestamp(timestamp.millis(), from, true, wait))? {
                let hit = self.record_in(segment, found, limit, wait, |record_offset, record_timestamp| {
                    record_timestamp >= timestamp && record_offset >= start
                })?;
                if hit.is_some() {
                    return Ok(hit);
                }
                from = found.header.next_offset();
            }
        }
        Ok(None)
    }

    /// Finds the first record with the largest timestamp (KIP-734). As in Kafka, the record may be below the log start
    /// offset while its segment exists.
    ///
    /// # Errors
    /// As [`LogReader::offset_for_timestamp`].
    pub fn offset_of_max_timestamp(
        &self,
        limit: DecompressionLimit,
        wait: Wait,
    ) -> Result<Option<TimestampOffset>, ReadError> {
        let found = self.looking(self.log_start_offset(), wait, || self.find_greatest(limit, wait))?;

        let later = found.map_or(0, |found| found.timestamp.millis().saturating_add(1));
        self.check_passed(Timestamp::from_millis(later), self.log_end_offset(), limit, wait)?;
        Ok(found)
    }

    fn find_greatest(
        &self,
        limit: DecompressionLimit,
        wait: Wait,
    ) -> Result<Option<TimestampOffset>, LookupFailure<D::File>> {
        let segments = self.shared.segments.load_full();
        let mut best: Option<(Timestamp, &Arc<Segment<D::File>>)> = None;
        for segment in segments.iter() {
            let Some(largest) = largest(segment, wait)? else {
                continue;
            };
            if best.is_none_or(|(timestamp, _)| largest > timestamp) {
                best = Some((largest, segment));
            }
        }
        let Some((timestamp, segment)) = best else {
            return Ok(None);
        };
        let base = segment.base_offset;
        let Some(found) = sound(segment, segment.find_timestamp(timestamp.millis(), base, false, wait))? else {
            // The batch with the largest timestamp is corrupt.
            return self.scan_for_max_timestamp(limit, wait);
        };
        let hit = self.record_in(segment, found, limit, wait, |_, record_timestamp| {
            record_timestamp >= timestamp
        })?;
        match hit {
            // The cleaner has emptied that batch, so scan all batches.
            None if found.header.record_count == 0 => self.scan_for_max_timestamp(limit, wait),
            hit => Ok(hit),
        }
    }

    /// Like [`LogReader::offset_of_max_timestamp`], but scans the headers of all non-empty batches.
    fn scan_for_max_timestamp(
        &self,
        limit: DecompressionLimit,
        wait: Wait,
    ) -> Result<Option<TimestampOffset>, LookupFailure<D::File>> {
        let segments = self.shared.segments.load_full();
        let mut best: Option<(Found, &Arc<Segment<D::File>>)> = None;
        for segment in segments.iter() {
            let base = segment.base_offset;
            let visited = segment.visit_from(base, wait, |found| {
                let greater = best.is_none_or(|(best, _)| found.header.max_timestamp > best.header.max_timestamp);
                if found.header.record_count > 0 && found.header.max_timestamp >= 0 && greater {
                    best = Some((*found, segment));
                }
                false
            });
            sound(segment, visited)?;
        }
        let Some((found, segment)) = best else {
            return Ok(None);
        };
        let timestamp = Timestamp::from_millis(found.header.max_timestamp);
        self.record_in(segment, found, limit, wait, |_, record_timestamp| {
            record_timestamp >= timestamp
        })
    }

    fn ends_below(
        &self,
        segment: &Arc<Segment<D::File>>,
        from: Offset,
        wait: Wait,
    ) -> Result<bool, LookupFailure<D::File>> {
        Ok(segment.base_offset < from && sound(segment, segment.find(from, wait))?.is_none())
    }

    fn is_older(
        &self,
        segment: &Arc<Segment<D::File>>,
        timestamp: Timestamp,
        wait: Wait,
    ) -> Result<bool, LookupFailure<D::File>> {
        Ok(largest(segment, wait)?.is_none_or(|largest| largest < timestamp))
    }

    fn record_in(
        &self,
        segment: &Arc<Segment<D::File>>,
        found: Found,
        limit: DecompressionLimit,
        wait: Wait,
        is_wanted: impl Fn(Offset, Timestamp) -> bool,
    ) -> Result<Option<TimestampOffset>, LookupFailure<D::File>> {
        let suspect = || LookupFailure::Suspect(segment.clone());
        // For a batch that has a valid checksum but cannot be decoded.
        let corrupt = || ReadError::Corrupt(found.header.first_offset());
        let mut buffer = BytesMut::zeroed(found.header.size_bytes());
        fill(&segment.log, &mut buffer, found.position, wait).map_err(ReadError::from)?;
        let (batch, _) = Batch::split_first(&buffer).map_err(|_| suspect())?;
        batch.check_crc().map_err(|_| suspect())?;
        let mut span = self.span(found.header.last_offset());
        if !self.is_of(&mut span, &found.header) {
            return Err(suspect());
        }
        let mut reader = RecordReader::new(batch, limit).map_err(|_| corrupt())?;
        while let Some(record) = reader.next_record().map_err(|_| corrupt())? {
            if is_wanted(record.offset, record.timestamp) {
                return Ok(Some(TimestampOffset {
                    offset: record.offset,
                    timestamp: record.timestamp,
                    leader_epoch: found.header.leader_epoch(),
                }));
            }
        }
        Ok(None)
    }
}

fn largest<F: crate::disk::File>(segment: &Arc<Segment<F>>, wait: Wait) -> Result<Option<Timestamp>, LookupFailure<F>> {
    sound(segment, segment.largest_timestamp(wait))
}
