//! What a leader appends: batches that came together are written by one call.
//!
//! By fifteen, batches of 16 KiB cost a third of what a call for each costs: the file system takes memory in larger pieces
//! for more bytes. So batches that are sound are gathered until there are enough, or until one would begin a segment or cannot
//! be judged before those of its producer are in the log. Then they are written, and noted as if each had come alone.

use std::borrow::Cow;
use std::io::IoSlice;

use model::record_batch::{BatchHeader, HEADER_BYTES, TimestampType};
use model::{LeaderEpoch, Timestamp};

use super::validation::{IncomingBatch, Prepared};
use super::{AppendError, Appended, Note, Origin, PartitionLog, marker};
use crate::disk::Disk;

/// With so many bytes gathered more would make the write hardly cheaper, and what is to be written would leave the core's
/// cache.
const ENOUGH_BYTES: usize = 96 << 10;

/// Batches that have their offsets and are not written yet.
#[derive(Default)]
struct Gathered<'a> {
    batches: Vec<([u8; HEADER_BYTES], Cow<'a, [u8]>)>,
    notes: Vec<Note>,
    /// Where the outcomes of these batches stand.
    places: Vec<usize>,
    size_bytes: usize,
}

/// How a batch stands to those of its producer that are not written yet.
enum Sequel {
    /// There are none: the log knows whether it may be appended.
    OfTheLog,
    /// It is the next.
    OfGathered,
    /// A repeated one, say, or one of another epoch.
    Unclear,
}

impl Gathered<'_> {
    fn sequel(&self, header: &BatchHeader) -> Sequel {
        let is_same = |earlier: &BatchHeader| earlier.producer_id() == header.producer_id();
        let earlier = self.notes.iter().rev().find(|(earlier, _)| is_same(earlier));
        let (Some((earlier, _)), Some(_)) = (earlier, header.producer_id()) else {
            return Sequel::OfTheLog;
        };
        let next = earlier.last_sequence().map(|last| last.plus(1));
        let is_control = earlier.attributes.is_control() || header.attributes.is_control();
        if next.is_some()
            && next == header.base_sequence()
            && earlier.producer_epoch() == header.producer_epoch()
            && !is_control
        {
            Sequel::OfGathered
        } else {
            Sequel::Unclear
        }
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Appends batches in their order, as their leader, and gives an outcome for each. One that is refused takes no other with
    /// it; a write that fails takes all that were in it.
    pub fn append_all<'a>(
        &mut self,
        batches: impl IntoIterator<Item = impl Into<IncomingBatch<'a>>>,
        epoch: LeaderEpoch,
        origin: Origin,
        now: Timestamp,
    ) -> Vec<Result<Appended, AppendError>> {
        let mut outcomes = Vec::new();
        let mut gathered = Gathered::default();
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

    /// What becomes of a batch once it is written, or was written before; `None` where the others are to be written first.
    fn gather<'a>(
        &self,
        batch: IncomingBatch<'a>,
        gathered: &mut Gathered<'a>,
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
        if origin != Origin::Quorum {
            match gathered.sequel(&header) {
                Sequel::OfGathered => {}
                Sequel::Unclear => return Ok(None),
                Sequel::OfTheLog => {
                    if let Some(duplicate) = self.producers.check(&header)? {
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
        let marker = marker(&header, &payload);
        gathered.batches.push((header.to_bytes(), payload));
        gathered.notes.push((header, marker));
        gathered.size_bytes += size_bytes;
        Ok(Some(appended(&header)))
    }

    /// Whether a batch goes to the segment of those gathered, which are of so many bytes with it. An empty segment takes its
    /// first batch whatever its size is, and so takes it alone.
    fn shares_segment(&self, header: &BatchHeader, size_bytes: usize, now: Timestamp) -> bool {
        let (last_offset, max_timestamp) = (header.last_offset(), header.max_timestamp);
        !self.active.is_empty()
            && !self
                .active
                .is_full_for(size_bytes, last_offset, max_timestamp, &self.options, now)
    }

    fn write_gathered(
        &mut self,
        gathered: &mut Gathered<'_>,
        outcomes: &mut [Result<Appended, AppendError>],
        now: Timestamp,
    ) {
        let Gathered {
            batches, notes, places, ..
        } = std::mem::take(gathered);
        if notes.is_empty() {
            return;
        }
        let parts: Vec<IoSlice<'_>> = batches
            .iter()
            .flat_map(|(header, payload)| [IoSlice::new(header), IoSlice::new(payload)])
            .collect();
        if let Err(error) = self.write(&parts, &notes, now) {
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
