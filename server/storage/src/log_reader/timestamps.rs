//! Looks up offsets by timestamp (ListOffsets). Finds the batch by its header, then the record within that batch.

use std::sync::Arc;

use bytes::BytesMut;
use model::record_batch::{Batch, DecompressionLimit, RecordReader};
use model::{LeaderEpoch, Offset, Timestamp};

use super::{LogReader, LookupFailure, ReadError, fill, sound};
use crate::disk::Disk;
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
    /// As [`LogReader::read`].
    pub fn offset_for_timestamp(
        &self,
        timestamp: Timestamp,
        limit: DecompressionLimit,
        wait: Wait,
    ) -> Result<Option<TimestampOffset>, ReadError> {
        self.looking(self.log_start_offset(), wait, || self.find_time(timestamp, limit, wait))
    }

    fn find_time(
        &self,
        timestamp: Timestamp,
        limit: DecompressionLimit,
        wait: Wait,
    ) -> Result<Option<TimestampOffset>, LookupFailure<D::File>> {
        let log_start = self.log_start_offset();
        let mut from = log_start;
        for segment in self.shared.segments.load_full().iter() {
            if self.ends_below(segment, from, wait)? || self.is_older(segment, timestamp, wait)? {
                continue;
            }
            // The matching records of a batch may be below the log start offset. If so, try the next batch.
            while let Some(found) = sound(segment, segment.find_timestamp(timestamp.millis(), from, true, wait))? {
                let hit = self.record_in(segment, found, limit, wait, |record_offset, record_timestamp| {
                    record_timestamp >= timestamp && record_offset >= log_start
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
    /// See [`LogReader::read`].
    pub fn offset_of_max_timestamp(
        &self,
        limit: DecompressionLimit,
        wait: Wait,
    ) -> Result<Option<TimestampOffset>, ReadError> {
        self.looking(self.log_start_offset(), wait, || self.find_greatest(limit, wait))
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
