//! Reads of a partition's records and offsets. They take no lock and stop at the high watermark or the last stable offset.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use model::record_batch::DecompressionLimit;
use model::{ErrorCode, LeaderEpoch, Offset, Timestamp};
use replication::{FetchPosition, Fetched, LogEnds, WaiterId};
use storage::{AbortedTransaction, ActiveProducer, DamagedRange, EpochEnd, ReadError, ReadRequest, ReadSource, Wait};
use tokio::sync::Notify;

use super::{Committed, Partition, State, Waiting};
use crate::errors::Refusal;
use crate::partitions::PartitionQueue;

/// Which records a consumer may see.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Isolation {
    ReadUncommitted,
    ReadCommitted,
}

impl Isolation {
    pub(crate) fn from_wire(level: i8) -> Self {
        match level {
            1 => Isolation::ReadCommitted,
            _ => Isolation::ReadUncommitted,
        }
    }

    /// The offset at which the consumer stops.
    pub(crate) fn end(self, ends: LogEnds) -> Offset {
        match self {
            Isolation::ReadUncommitted => ends.high_watermark,
            Isolation::ReadCommitted => ends.last_stable_offset,
        }
    }
}

/// The fetch result of one partition.
pub(crate) struct Slice {
    pub(crate) records: Bytes,
    pub(crate) source: Option<ReadSource>,
    pub(crate) record_count: u64,
    /// The offsets that `records` span.
    pub(crate) offsets: Range<Offset>,
    /// The aborted transactions among `records`, if they were read with [`Isolation::ReadCommitted`].
    pub(crate) aborted: Vec<AbortedTransaction>,
    pub(crate) ends: Option<LogEnds>,
    /// Nothing was read, because the read would have blocked on the disk.
    pub(crate) on_disk: bool,
    /// Committed records follow: the read stopped at a size limit or at the end of a segment.
    pub(crate) has_more: bool,
}

impl Slice {
    pub(crate) fn empty(ends: Option<LogEnds>) -> Self {
        Slice {
            records: Bytes::new(),
            source: None,
            record_count: 0,
            offsets: Offset::ZERO..Offset::ZERO,
            aborted: Vec::new(),
            ends,
            on_disk: false,
            has_more: false,
        }
    }
}

/// The result of a ListOffsets lookup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FoundOffset {
    pub(crate) offset: Offset,
    pub(crate) time: Option<Timestamp>,
    pub(crate) leader_epoch: Option<LeaderEpoch>,
}

impl Partition {
    /// Reads whole batches starting at `from`, up to the high watermark.
    pub(crate) fn read(&self, from: Offset, bytes_max: usize, first: bool, wait: Wait) -> Result<Slice, Refusal> {
        let range = from..self.ends().high_watermark;
        self.read_range(range, Isolation::ReadUncommitted, bytes_max, first, wait)
    }

    /// Like [`Partition::read`], for any range. With [`Isolation::ReadCommitted`] it must not pass the last stable offset.
    pub(crate) fn read_range(
        &self,
        range: Range<Offset>,
        isolation: Isolation,
        bytes_max: usize,
        first: bool,
        wait: Wait,
    ) -> Result<Slice, Refusal> {
        if self.is_offline() {
            return Err(ErrorCode::KafkaStorageError.into());
        }
        let ends = self.ends();
        let request = ReadRequest {
            from: range.start,
            max_bytes: bytes_max,
            up_to: range.end,
            min_one: first,
            wait,
        };
        let log = self.current_log.load();
        let read = match isolation {
            Isolation::ReadUncommitted => log.reader.read(request).map(|read| (read, Vec::new())),
            Isolation::ReadCommitted => log.reader.read_committed(request),
        };
        match read {
            Ok((read, aborted)) => Ok(Slice {
                records: read.bytes,
                source: read.source,
                record_count: read.record_count,
                offsets: read.first_offset..read.next_offset,
                aborted,
                ends: Some(ends),
                on_disk: false,
                has_more: read.next_offset < range.end,
            }),
            Err(ReadError::WouldBlock) => Ok(Slice {
                on_disk: true,
                ..Slice::empty(Some(ends))
            }),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the producers that the log remembers. Takes the lock.
    pub(crate) fn active_producers(&self) -> Vec<ActiveProducer> {
        self.lock().replica.log().producers().active().collect()
    }

    /// Returns the known corrupt ranges.
    pub(crate) fn damage(&self) -> Arc<Vec<DamagedRange>> {
        self.current_log.load().reader.damage()
    }

    pub(crate) fn reader(&self) -> storage::LogReader<crate::partitions::LogDisk> {
        self.current_log.load().reader.clone()
    }

    /// As [`replication::Replica::latest_offset`].
    pub(crate) fn latest_offset(&self) -> Result<Offset, ErrorCode> {
        self.lock().replica.latest_offset()
    }

    /// Adds the leader epoch to an offset.
    pub(crate) fn with_epoch(&self, offset: Offset) -> FoundOffset {
        FoundOffset {
            offset,
            time: None,
            leader_epoch: self.current_log.load().reader.epoch_of(offset),
        }
    }

    /// Finds the first readable record with a timestamp of `time` or later.
    pub(crate) fn offset_at(&self, time: Timestamp, isolation: Isolation) -> Result<Option<FoundOffset>, Refusal> {
        let found = self
            .reader()
            .offset_for_timestamp(time, DecompressionLimit::DEFAULT, Wait::Allowed)
            .map_err(|error| self.failed_lookup(error))?;
        Ok(self.readable(found, isolation))
    }

    /// Finds the first readable record with the largest timestamp.
    pub(crate) fn offset_of_greatest_time(&self, isolation: Isolation) -> Result<Option<FoundOffset>, Refusal> {
        let found = self
            .reader()
            .offset_of_max_timestamp(DecompressionLimit::DEFAULT, Wait::Allowed)
            .map_err(|error| self.failed_lookup(error))?;
        Ok(self.readable(found, isolation))
    }

    /// Returns the last point that this log shares with a reader whose record before `offset` had `last_epoch`, or `None`
    /// if the reader can continue. Takes the lock.
    pub(crate) fn divergence(&self, offset: Offset, last_epoch: LeaderEpoch) -> Result<Option<EpochEnd>, ErrorCode> {
        let position = FetchPosition {
            leader_epoch: None,
            offset,
            last_epoch: Some(last_epoch),
            log_start_offset: Offset::ZERO,
        };
        match self.lock().replica.check_position(position) {
            Ok(()) => Ok(None),
            Err(Fetched::Diverged(end)) => Ok(Some(end)),
            Err(_) => Err(ErrorCode::OffsetOutOfRange),
        }
    }

    /// Registers for a wake-up when the end of the readable records has passed `seen`; `None` if it has, or never will.
    pub(crate) fn wait_for_more(
        self: &Arc<Self>,
        seen: Offset,
        isolation: Isolation,
        grown: &Arc<Notify>,
    ) -> Option<WaiterId> {
        if self.is_offline() {
            return None;
        }
        let mut state = self.lock();
        let State {
            replica,
            waiting,
            effects,
            ..
        } = &mut *state;
        let waiter = match isolation {
            Isolation::ReadUncommitted => replica.wait_for_more(seen, effects)?,
            Isolation::ReadCommitted => replica.wait_for_stable(seen, effects)?,
        };
        waiting.insert(waiter, Waiting::Consumer(grown.clone()));
        self.carry_out(state);
        Some(waiter)
    }

    /// Adds the partition to `changed` at its next change. Call it before the read that finds nothing.
    pub(crate) fn listen(&self, changed: &Arc<PartitionQueue>) {
        self.lock().readers.add(changed);
    }

    /// As [`replication::Replica::wait_for_acknowledged`].
    pub(crate) fn wait_for_acknowledged(self: &Arc<Self>) -> Option<Committed> {
        if !self.has_uncommitted() {
            return None;
        }
        let mut state = self.lock();
        let State { replica, effects, .. } = &mut *state;
        let waiter = replica.wait_for_acknowledged(effects)?;
        let committed = state.await_result(waiter);
        self.carry_out(state);
        Some(committed)
    }

    /// Waits until all records in the log are committed. Returns false if this broker stops leading first.
    pub(crate) async fn until_committed(self: &Arc<Self>) -> bool {
        let grown = Arc::new(Notify::new());
        while self.is_leader() && self.has_uncommitted() {
            let seen = self.ends().high_watermark;
            if seen < self.log_end_offset() && self.wait_for_more(seen, Isolation::ReadUncommitted, &grown).is_some() {
                grown.notified().await;
            }
        }
        self.is_leader() && self.ends().high_watermark >= self.log_end_offset()
    }

    /// Unregisters a waiter.
    pub(crate) fn forget(&self, waiter: WaiterId) {
        let mut state = self.lock();
        state.waiting.remove(&waiter);
        state.replica.forget(waiter);
    }

    /// Names the corrupt range that a lookup by time cannot pass.
    fn failed_lookup(&self, error: storage::ReadError) -> Refusal {
        let damage = self.reader().damage();
        if let storage::ReadError::Corrupt(offset) = error
            && let Some(range) = damage.iter().find(|range| (range.from..range.to).contains(&offset))
        {
            let message = format!(
                "the record of that time may be among the corrupt ones from offset {offset} on; the intact ones go on at offset {}",
                range.to
            );
            return Refusal::new(ErrorCode::CorruptMessage, message);
        }
        error.into()
    }

    fn readable(&self, found: Option<storage::TimestampOffset>, isolation: Isolation) -> Option<FoundOffset> {
        let end = isolation.end(self.ends());
        found.filter(|found| found.offset < end).map(|found| FoundOffset {
            offset: found.offset,
            time: Some(found.timestamp),
            leader_epoch: found.leader_epoch,
        })
    }
}
