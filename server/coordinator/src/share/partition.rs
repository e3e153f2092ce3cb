//! One group's queue in one partition, as the leader keeps it.
//!
//! ```text
//!   Available ──fetch──▶ Locked ──accept──────────────────────────────────────────────▶ Accepted
//!       ▲                │    └──reject, or the last delivery fails──▶ Archiving ─────▶ Archived
//!       └────────────────┘                                    the dead letter is written
//!   release or timeout
//! ```
//!
//! A record that crashes its workers must not take its neighbours to the dead letters. As in Kafka, records that have had half of their
//! deliveries therefore come in ever smaller parts, and the last delivery is alone.
//!
//! A change takes effect at once and is never undone. The caller stores [`SharePartition::unsaved`] until that succeeds, and confirms an
//! acknowledgement only afterwards.

use std::ops::Range;
use std::time::Duration;

use model::{ErrorCode, Monotonic};
use protocol::Text;
use protocol::share::{AcknowledgeType, InFlight};

use super::NO_START;
use super::runs::Runs;
use super::state::{ACCEPTED, ARCHIVED, ARCHIVING, AVAILABLE, StoredState};

/// With this many runs of different states, no new record is delivered until the oldest are finished. A snapshot must fit in one batch.
const RUNS_MAX: usize = 10_000;
/// The most records that one fetch locks beyond its limit in order to complete a batch.
const EXTRA_RECORDS_MAX: i64 = 10_000;

/// The group's settings.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub deliveries_max: i16,
    pub locks_max: i64,
    pub lock_duration: Duration,
    pub has_dead_letter_topic: bool,
}

/// A batch that the leader has read.
pub struct LogBatch {
    pub offsets: Range<i64>,
    /// It is a marker, or belongs to an aborted transaction.
    pub is_hidden: bool,
}

/// What a fetch asks for.
pub struct Wanted<'a> {
    pub member: &'a Text,
    pub records_max: i64,
    pub completes_batch: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acquired {
    pub offsets: Range<i64>,
    pub deliveries: i16,
}

pub type Acknowledgement = (Range<i64>, AcknowledgeType);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetters {
    pub offsets: Range<i64>,
    pub deliveries: i16,
    /// Otherwise they have had all their deliveries.
    pub is_rejected: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    Available,
    Locked { member: Text, until: Monotonic },
    Accepted,
    Archiving { is_rejected: bool },
    Archived,
}

/// The records that one fetch has delivered for the first time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FirstDelivery {
    start: i64,
    record_count: i64,
}

#[derive(Debug)]
pub struct SharePartition {
    pub limits: Limits,
    state_epoch: i32,
    leader_epoch: i32,
    start: i64,
    /// The delivery count and the state. An offset from `start` on without them is available.
    records: Runs<(i16, State)>,
    /// For each record that may be delivered again. A new leader takes each stored run for one delivery.
    first_deliveries: Runs<FirstDelivery>,
    /// What has changed, with the version of its last change.
    unsaved: Runs<(u64, (i16, i8))>,
    version: u64,
    saved_version: u64,
    saved_start: i64,
}

impl SharePartition {
    /// `first_start` applies if the group has not read the partition yet.
    #[must_use]
    pub fn load(stored: &StoredState, leader_epoch: i32, first_start: i64, limits: Limits) -> Self {
        let mut records = Runs::default();
        let mut first_deliveries = Runs::default();
        for (offsets, &(deliveries, code)) in stored.records.iter() {
            let state = match code {
                ACCEPTED => State::Accepted,
                ARCHIVING => State::Archiving {
                    is_rejected: deliveries < limits.deliveries_max,
                },
                ARCHIVED => State::Archived,
                _ => State::Available,
            };
            if state == State::Available && deliveries > 0 {
                let delivery = FirstDelivery {
                    start: offsets.start,
                    record_count: offsets.end - offsets.start,
                };
                first_deliveries.set(offsets.clone(), delivery);
            }
            records.set(offsets, (deliveries, state));
        }
        let mut partition = SharePartition {
            limits,
            state_epoch: stored.state_epoch,
            leader_epoch,
            start: if stored.start == NO_START {
                first_start
            } else {
                stored.start.max(0)
            },
            records,
            first_deliveries,
            unsaved: Runs::default(),
            version: (stored.start == NO_START).into(),
            saved_version: 0,
            saved_start: stored.start,
        };
        partition.advance();
        partition
    }

    #[must_use]
    pub fn start(&self) -> i64 {
        self.start
    }

    /// Where a fetch reads. `None` while no record may be locked.
    ///
    /// Nothing is delivered before the first start offset is stored, because the next leader would choose a later one.
    #[must_use]
    pub fn next_offset(&self) -> Option<i64> {
        let first = self.available(self.start..i64::MAX).next()?;
        let has_room = self.room() > 0 && (first.offsets.start < self.end() || self.records.len() < RUNS_MAX);
        (has_room && self.saved_start != NO_START).then_some(first.offsets.start)
    }

    /// Locks available records. `batches` is what a read from the offset `from` has returned.
    pub fn acquire(&mut self, wanted: &Wanted<'_>, from: i64, batches: &[LogBatch], now: Monotonic) -> Vec<Acquired> {
        let acquired = self.lock(wanted, from, batches, now);

        let new = acquired.iter().filter(|range| range.deliveries == 1);
        self.note_first_delivery(&Vec::from_iter(new.map(|range| range.offsets.clone())));
        acquired
    }

    fn lock(&mut self, wanted: &Wanted<'_>, mut from: i64, batches: &[LogBatch], now: Monotonic) -> Vec<Acquired> {
        let (mut room, mut acquired) = (wanted.records_max.min(self.room()), Vec::<Acquired>::new());
        let lock = State::Locked {
            member: wanted.member.clone(),
            until: now.plus(self.limits.lock_duration),
        };
        let extra = if wanted.completes_batch { EXTRA_RECORDS_MAX } else { 0 };
        // What is left of the part, if the first records have failed so often that they come in parts.
        let mut part_left: Option<i64> = None;
        for batch in batches {
            // A marker behind the last record must not be left to count as waiting.
            if (room <= 0 && !batch.is_hidden) || (self.records.len() >= RUNS_MAX && from >= self.end()) {
                break;
            }
            // Compaction leaves gaps between batches.
            self.skip(
                from..if batch.is_hidden {
                    batch.offsets.end
                } else {
                    batch.offsets.start
                },
            );
            from = batch.offsets.end;
            for Acquired {
                mut offsets,
                deliveries,
            } in Vec::from_iter(self.available(batch.offsets.clone()))
            {
                let part = self.part_size(offsets.start, deliveries);
                match acquired.first() {
                    None => part_left = part,
                    Some(first) if first.deliveries != deliveries && part.or(part_left).is_some() => return acquired,
                    Some(_) => {}
                }

                let count = (offsets.end - offsets.start).min(room + extra);
                let count = part_left.map_or(count, |left| left.min(count));
                if count <= 0 {
                    return acquired;
                }

                offsets.end = offsets.start + count;
                room -= count;
                part_left = part_left.map(|left| left - count);
                self.records.set(offsets.clone(), (deliveries, lock.clone()));
                match acquired
                    .last_mut()
                    .filter(|it| (it.offsets.end, it.deliveries) == (offsets.start, deliveries))
                {
                    Some(last) => last.offsets.end = offsets.end,
                    None => acquired.push(Acquired { offsets, deliveries }),
                }
                if part_left == Some(0) {
                    return acquired;
                }
            }
        }
        acquired
    }

    /// Finishes the available offsets, which have no record to deliver. Returns how many there were.
    pub fn skip(&mut self, offsets: Range<i64>) -> i64 {
        let skipped = Vec::from_iter(self.available(offsets));
        for it in &skipped {
            self.change(it.offsets.clone(), it.deliveries - 1, State::Archived);
        }
        skipped.iter().map(|it| it.offsets.end - it.offsets.start).sum()
    }

    /// Applies all acknowledgements or none. They must not overlap. As in Kafka, offsets before the start are ignored.
    ///
    /// # Errors
    /// INVALID_RECORD_STATE if the member lacks the lock on a record. As in Kafka, INVALID_REQUEST if that comes after all in flight.
    pub fn acknowledge(&mut self, member: &Text, all: &[Acknowledgement], now: Monotonic) -> Result<(), ErrorCode> {
        let mut changes = Vec::new();
        for (offsets, kind) in all {
            if offsets.end > self.end() && self.end() > self.start {
                return Err(ErrorCode::InvalidRequest);
            }
            if *kind == AcknowledgeType::Renew && offsets.start < self.start {
                return Err(ErrorCode::InvalidRecordState);
            }
            for (offsets, found) in self.records.within(offsets.start.max(self.start)..offsets.end) {
                match found {
                    Some((deliveries, State::Locked { member: holder, .. })) if holder == member => {
                        changes.push((offsets, *deliveries, *kind))
                    }
                    Some((_, State::Archived)) if *kind == AcknowledgeType::Gap => {}
                    _ => return Err(ErrorCode::InvalidRecordState),
                }
            }
        }
        for (offsets, mut deliveries, kind) in changes {
            let state = match kind {
                AcknowledgeType::Gap => State::Archived,
                AcknowledgeType::Accept => State::Accepted,
                AcknowledgeType::Release => self.released(deliveries),
                AcknowledgeType::Undelivered => {
                    deliveries -= 1;
                    if deliveries == 0 {
                        self.leave_first_delivery(offsets.clone());
                    }
                    State::Available
                }
                AcknowledgeType::Reject => self.failed(true),
                AcknowledgeType::Renew => State::Locked {
                    member: member.clone(),
                    until: now.plus(self.limits.lock_duration),
                },
            };
            self.change(offsets, deliveries, state);
        }
        Ok(())
    }

    /// Releases the locks for which `ends` holds, given the member and the time at which the lock expires.
    pub fn release(&mut self, ends: impl Fn(&Text, Monotonic) -> bool) {
        let locks = self
            .records
            .iter()
            .filter(|(_, it)| matches!(&it.1, State::Locked { member, until } if ends(member, *until)));
        for (offsets, deliveries) in Vec::from_iter(locks.map(|(offsets, it)| (offsets, it.0))) {
            self.change(offsets, deliveries, self.released(deliveries));
        }
    }

    #[must_use]
    pub fn next_expiry(&self) -> Option<Monotonic> {
        self.records
            .iter()
            .filter_map(|(_, it)| {
                if let State::Locked { until, .. } = it.1 {
                    Some(until)
                } else {
                    None
                }
            })
            .min()
    }

    /// The records to write to the dead-letter topic. Their state is stored, so no later leader delivers them again.
    pub fn dead_letters(&self) -> impl Iterator<Item = DeadLetters> {
        let archiving = self.records.iter().filter_map(|(offsets, it)| match it.1 {
            State::Archiving { is_rejected } => Some((offsets, it.0, is_rejected)),
            _ => None,
        });
        archiving.flat_map(|(offsets, deliveries, is_rejected)| {
            let saved = self.unsaved.within(offsets).filter(|it| it.1.is_none());
            saved.map(move |(offsets, _)| DeadLetters {
                offsets,
                deliveries,
                is_rejected,
            })
        })
    }

    /// Reports that these dead letters are written.
    pub fn archive(&mut self, letters: &DeadLetters) {
        self.change(letters.offsets.clone(), letters.deliveries, State::Archived);
    }

    #[must_use]
    pub fn in_flight(&self, log_start: i64) -> InFlight {
        let deleted = self
            .records
            .within(0..log_start)
            .filter(|(_, it)| it.is_some_and(|it| it.1.is_in_flight()));
        InFlight {
            locked: self.count(|it| matches!(it, State::Locked { .. })),
            archiving: self.count(|it| matches!(it, State::Archiving { .. })),
            deleted: deleted.map(|(it, _)| it.end - it.start).sum(),
            dense_from: None,
        }
    }

    /// It rises with each change that must be stored.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version
    }

    #[must_use]
    pub fn saved_version(&self) -> u64 {
        self.saved_version
    }

    /// The update that stores this version, unless it is stored.
    #[must_use]
    pub fn unsaved(&self) -> Option<(u64, StoredState)> {
        (self.version > self.saved_version).then(|| {
            let mut records = Runs::default();
            self.unsaved.iter().for_each(|(offsets, it)| records.set(offsets, it.1));
            let finished = self.count(State::is_finished).try_into().unwrap_or(i32::MAX);
            (
                self.version,
                StoredState {
                    state_epoch: self.state_epoch,
                    leader_epoch: self.leader_epoch,
                    start: self.start,
                    finished,
                    records,
                },
            )
        })
    }

    /// Reports that an update with this start offset is stored.
    pub fn saved(&mut self, version: u64, start: i64) {
        (self.saved_version, self.saved_start) = (version, start);
        for offsets in Vec::from_iter(self.unsaved.iter().filter(|(_, it)| it.0 <= version).map(|it| it.0)) {
            self.unsaved.remove(offsets);
        }
    }

    /// Whether the coordinator still has the state that was loaded. An operator may have set or deleted the offsets.
    #[must_use]
    pub fn continues(&self, summary: &StoredState) -> bool {
        summary.state_epoch == self.state_epoch
            && summary.leader_epoch <= self.leader_epoch
            && (self.saved_start..=self.start).contains(&summary.start)
    }

    /// Each with the number of its next delivery.
    fn available(&self, offsets: Range<i64>) -> impl Iterator<Item = Acquired> {
        self.records
            .within(offsets.start.max(self.start)..offsets.end)
            .filter_map(|(offsets, found)| match found {
                None => Some(Acquired { offsets, deliveries: 1 }),
                Some((before, State::Available)) => Some(Acquired {
                    offsets,
                    deliveries: before.saturating_add(1),
                }),
                Some(_) => None,
            })
    }

    /// The most records that may come together in this delivery of `offset`. `None` during the first half of the deliveries.
    fn part_size(&self, offset: i64, deliveries: i16) -> Option<i64> {
        let whole_deliveries = (self.limits.deliveries_max - self.limits.deliveries_max / 2).max(2);
        if deliveries <= whole_deliveries {
            return None;
        }
        if deliveries >= self.limits.deliveries_max {
            return Some(1);
        }

        let halvings = u32::from(deliveries.abs_diff(whole_deliveries));
        let whole = self.first_deliveries.get(offset).map_or(1, |first| first.record_count);
        Some(whole.checked_shr(halvings).unwrap_or(0).max(1))
    }

    fn note_first_delivery(&mut self, ranges: &[Range<i64>]) {
        let Some(first) = ranges.first() else { return };
        let delivery = FirstDelivery {
            start: first.start,
            record_count: ranges.iter().map(|range| range.end - range.start).sum(),
        };
        for range in ranges {
            self.first_deliveries.set(range.clone(), delivery);
        }
    }

    /// Counts a first delivery again, without these offsets.
    fn leave_first_delivery(&mut self, offsets: Range<i64>) {
        let delivery = self.first_deliveries.get(offsets.start).copied();
        self.first_deliveries.remove(offsets);

        let runs = self.first_deliveries.iter();
        let others = runs.filter(|(_, other)| Some(**other) == delivery);
        self.note_first_delivery(&Vec::from_iter(others.map(|(range, _)| range)));
    }

    /// Dead letters count, so that a queue stops if they cannot be written.
    fn room(&self) -> i64 {
        self.limits.locks_max - self.count(State::is_in_flight)
    }

    fn end(&self) -> i64 {
        self.records.iter().next_back().map_or(self.start, |it| it.0.end)
    }

    fn count(&self, counts: fn(&State) -> bool) -> i64 {
        self.records
            .iter()
            .filter(|(_, it)| counts(&it.1))
            .map(|(it, _)| it.end - it.start)
            .sum()
    }

    fn released(&self, deliveries: i16) -> State {
        if deliveries < self.limits.deliveries_max {
            State::Available
        } else {
            self.failed(false)
        }
    }

    fn failed(&self, is_rejected: bool) -> State {
        if self.limits.has_dead_letter_topic {
            State::Archiving { is_rejected }
        } else {
            State::Archived
        }
    }

    fn change(&mut self, offsets: Range<i64>, deliveries: i16, state: State) {
        if let Some(code) = state.stored_code() {
            self.version += 1;
            self.unsaved.set(offsets.clone(), (self.version, (deliveries, code)));
        }
        if state.is_finished() {
            self.first_deliveries.remove(offsets.clone());
        }
        self.records.set(offsets, (deliveries, state));
        self.advance();
    }

    fn advance(&mut self) {
        let finished = self
            .records
            .within(self.start..i64::MAX)
            .take_while(|(_, it)| it.is_some_and(|it| it.1.is_finished()));
        self.start = finished.last().map_or(self.start, |it| it.0.end);
        self.records.remove(0..self.start);
        self.unsaved.remove(0..self.start);
    }
}

impl State {
    fn is_in_flight(&self) -> bool {
        matches!(self, State::Locked { .. } | State::Archiving { .. })
    }

    fn is_finished(&self) -> bool {
        matches!(self, State::Accepted | State::Archived)
    }

    fn stored_code(&self) -> Option<i8> {
        match self {
            State::Available => Some(AVAILABLE),
            State::Locked { .. } => None,
            State::Accepted => Some(ACCEPTED),
            State::Archiving { .. } => Some(ARCHIVING),
            State::Archived => Some(ARCHIVED),
        }
    }
}

#[cfg(test)]
mod tests;
