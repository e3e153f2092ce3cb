//! Leader appends. Batches that arrive together are written in one call.
//!
//! Writing fifteen 16 KiB batches in one call costs a third as much as separate calls, because the file system
//! allocates memory in larger pieces. Valid batches are collected up to a limit. Collection ends early if a batch needs
//! a new segment, or if its validation depends on unwritten batches from the same producer. The batches are then
//! written together and tracked as if appended one by one.

use std::borrow::Cow;
use std::io::IoSlice;

use model::record_batch::{BatchHeader, HEADER_BYTES, TimestampType};
use model::{LeaderEpoch, Timestamp};

use super::validation::{IncomingBatch, Prepared};
use super::{AppendError, Appended, Note, Origin, PartitionLog, marker};
use crate::disk::Disk;

/// The target size of a write. Larger writes are barely cheaper and no longer fit in the CPU core's cache.
const ENOUGH_BYTES: usize = 96 << 10;

/// Batches that have their offsets and are not written yet.
#[derive(Default)]
struct PendingBatches<'a> {
    batches: Vec<([u8; HEADER_BYTES], Cow<'a, [u8]>)>,
    notes: Vec<Note>,
    /// The indexes of these batches in the list of results.
    places: Vec<usize>,
    size_bytes: usize,
}

/// The relation of a batch to its producer's pending batches.
enum PendingSequence {
    /// The producer has no pending batches, so the log's producer state decides.
    NonePending,
    /// The batch is the next in sequence.
    FollowsPending,
    /// Any other case, such as a duplicate or a different epoch.
    Unclear,
}

impl PendingBatches<'_> {
    fn sequel(&self, header: &BatchHeader) -> PendingSequence {
        let is_same = |earlier: &BatchHeader| earlier.producer_id() == header.producer_id();
        let earlier = self.notes.iter().rev().find(|(earlier, _)| is_same(earlier));
        let (Some((earlier, _)), Some(_)) = (earlier, header.producer_id()) else {
            return PendingSequence::NonePending;
        };
        let next = earlier.last_sequence().map(|last| last.plus(1));
        let is_control = earlier.attributes.is_control() || header.attributes.is_control();
        if next.is_some()
            && next == header.base_sequence()
            && earlier.producer_epoch() == header.producer_epoch()
            && earlier.attributes.is_transactional() == header.attributes.is_transactional()
            && !is_control
        {
            PendingSequence::FollowsPending
        } else {
            PendingSequence::Unclear
        }
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Appends batches in order as the leader, and returns one result per batch. A rejected batch does not affect the
    /// others. A failed write fails all batches in that write.
    pub fn append_all<'a>(
        &mut self,
        batches: impl IntoIterator<Item = impl Into<IncomingBatch<'a>>>,
        epoch: LeaderEpoch,
        origin: Origin,
        now: Timestamp,
    ) -> Vec<Result<Appended, AppendError>> {
        let mut outcomes = Vec::new();
        let mut gathered = PendingBatches::default();
        for batch in batches {
            let batch = batch.into();
            let outcome = loop {
                match self.gather(batch, &mut gathered, epoch, origin, now) {
                    Ok(Some(appended)) => break Ok(appended),
                    Ok(None) => self.write_gathered(&mut gathered, &mut outcomes, now),
                    Err(error) => break Err(error),
                }
            };
            if gathered.places.len() < gathered.notes.len() {
                gathered.places.push(outcomes.len());
            }
            outcomes.push(outcome);
            if gathered.size_bytes >= ENOUGH_BYTES {
                self.write_gathered(&mut gathered, &mut outcomes, now);
            }
        }
        self.write_gathered(&mut gathered, &mut outcomes, now);
        outcomes
    }

    /// Queues a batch and returns its result, or the original result for a duplicate. Returns `None` if the pending
    /// batches must be written first.
    fn gather<'a>(
        &self,
        batch: IncomingBatch<'a>,
        gathered: &mut PendingBatches<'a>,
        epoch: LeaderEpoch,
        origin: Origin,
        now: Timestamp,
    ) -> Result<Option<Appended>, AppendError> {
        if self.is_offline() {
            return Err(AppendError::Offline);
        }
        let Prepared {
            mut header, payload, ..
        } = batch.validate(&self.options, origin, now)?;
        let marker = marker(&header, &payload);
        if origin != Origin::Quorum {
            match gathered.sequel(&header) {
                PendingSequence::FollowsPending => {}
                PendingSequence::Unclear => return Ok(None),
                PendingSequence::NonePending if origin == Origin::Coordinator => {
                    self.producers.check_coordinated(&header, marker)?;
                }
                PendingSequence::NonePending => {
                    if let Some(duplicate) = self.check_sequence(&header)? {
                        let stamped = self.options.timestamp_type == TimestampType::LogAppendTime;
                        return Ok(Some(Appended {
                            first_offset: duplicate.first_offset,
                            last_offset: duplicate.last_offset,
                            log_append_time: stamped.then_some(duplicate.timestamp),
                            max_timestamp: Some(duplicate.timestamp),
                            is_duplicate: true,
                            size_bytes: 0,
                        }));
                    }
                }
            }
        }
        let end = gathered.notes.last().map(|(last, _)| last.next_offset());
        header.base_offset = end.unwrap_or_else(|| self.log_end_offset()).get();
        header.partition_leader_epoch = self.latest_epoch().map_or(epoch, |latest| latest.max(epoch)).get();
        if header
            .base_offset
            .checked_add(i64::from(header.last_offset_delta) + 1)
            .is_none()
        {
            return Err(AppendError::OffsetsExhausted);
        }
        let size_bytes = HEADER_BYTES + payload.len();
        if end.is_some() && !self.shares_segment(&header, gathered.size_bytes + size_bytes, now) {
            return Ok(None);
        }
        gathered.batches.push((header.to_bytes(), payload));
        gathered.notes.push((header, marker));
        gathered.size_bytes += size_bytes;
        Ok(Some(appended(&header)))
    }

    /// Whether a batch fits in the same segment as the pending batches. `size_bytes` is their combined size. An empty
    /// segment accepts a first batch of any size, so that batch is written alone.
    fn shares_segment(&self, header: &BatchHeader, size_bytes: usize, now: Timestamp) -> bool {
        let (last_offset, max_timestamp) = (header.last_offset(), header.max_timestamp);
        !self.active.is_empty()
            && !self
                .active
                .is_full_for(size_bytes, last_offset, max_timestamp, &self.options, now)
    }

    fn write_gathered(
        &mut self,
        gathered: &mut PendingBatches<'_>,
        outcomes: &mut [Result<Appended, AppendError>],
        now: Timestamp,
    ) {
        let PendingBatches {
            batches, notes, places, ..
        } = std::mem::take(gathered);
        if notes.is_empty() {
            return;
        }
        let parts: Vec<IoSlice<'_>> = batches
            .iter()
            .flat_map(|(header, payload)| [IoSlice::new(header), IoSlice::new(payload)])
            .collect();
        if let Err(error) = self.write(&parts, &notes, &[], now) {
            for place in &places[1..] {
                outcomes[*place] = Err(error.for_another());
            }
            outcomes[places[0]] = Err(error);
        }
    }
}

fn appended(header: &BatchHeader) -> Appended {
    let stamped = header.attributes.timestamp_type() == TimestampType::LogAppendTime;
    Appended {
        first_offset: header.first_offset(),
        last_offset: header.last_offset(),
        log_append_time: stamped.then(|| Timestamp::from_millis(header.max_timestamp)),
        max_timestamp: Timestamp::from_wire(header.max_timestamp),
        is_duplicate: false,
        size_bytes: header.size_bytes(),
    }
}
