//! The front of a stage that reads a repartition topic. It puts the records of all sources into one order that no pace can change.
//! Only a record that is [taken early](super::early) leaves that order.
//!
//! Waiting records are only in memory, because the topic keeps them. A source that is far ahead stops being queued, and is read again
//! from there when its turn comes.
//!
//! ```text
//! topic      | a1 a2 b1 a3 a4 a5 b2 a6 |
//!               ▲       ▲              ▲
//!               │       │              the frontier, and b's first unread offset
//!               │       a's first unread offset: its queue was full
//!               the position: the first record that is not released
//! ```
//! Invariants:
//! - The records of a source are queued in the order of their offsets, and their times never fall.
//! - A source with an empty queue takes any record. The one that holds the others back can therefore always be read.
//! - A claim counts only after a lookup that began when all records up to the frontier had been fetched. Whatever its source sends
//!   later was written to its input after them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::ops::Range;

use bytes::{Buf, BufMut, BytesMut};
use deployment::field_order::FieldOrders;
use deployment::stage::{Laggard, Order, Writer};
use deployment::table::ORIGIN_HEADER;
use model::{Offset, Timestamp, TopicName};
use plugin::Batch;

use super::TopicEnds;
use super::early::EarlyRule;
use super::envelope::{Claim, Content, Envelope, SourceId, put_claim, put_time, read_claim, read_offset, read_time};
use super::origins::Origins;
use super::released::{ReleasedRow, Releasing};
use super::source::{Check, Source, Timing};
use crate::task::Limits;

pub(super) struct Sequencer {
    /// By writer: its input, and the number of its partitions. That is 0 until the caller has told it.
    inputs: Vec<(TopicName, u32)>,
    /// See [`Writer::sides`].
    sides: Vec<usize>,
    order: Order,
    takes_partials: bool,
    /// Whether only the left side moves stream time, as the stream of a stream-table join does.
    follows_left: bool,
    /// Whether each record is released with its [origin](super::origins).
    pub notes_origins: bool,
    /// See [`deployment::stage::Stage::merges_versions`].
    pub merges_versions: bool,
    /// See [`deployment::stage::Stage::unifies_keys`].
    pub unifies_keys: bool,
    pub has_typed_keys: bool,
    pub field_orders: FieldOrders,
    pub early_rule: Option<EarlyRule>,
    sources: BTreeMap<SourceId, Source>,
    /// The end of all that has been read.
    pub frontier: Offset,
    /// By released row: where a restore finds it again.
    lent: Vec<(SourceId, Offset, Option<Timestamp>)>,
    pub phase: Phase,
    /// Set while the pipeline closes its windows: no source has a record from this offset on that the others must wait for.
    pub closing_end: Option<Offset>,
}

/// Only a trial has an input that ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Endless,
    /// The writers have closed their windows. Their claims are from before that.
    Ending,
    /// The frontier is the end of the topic, for good.
    Ended,
}

/// What a batch has brought.
#[derive(Default)]
pub(super) struct News {
    /// The indexes of the rows that no writer has sent.
    pub foreign: Vec<usize>,
    /// Whether a source has sent a record or a later time.
    pub is_active: bool,
    /// The latest time at which a source has started in the middle of its input.
    pub joined_at: Option<Timestamp>,
}

/// The lowest carried time that a source can still send, in milliseconds. -1 is before all times.
pub(super) type Bound = i64;

impl Sequencer {
    pub(super) fn new(writers: &[Writer], order: Order, follows_left: bool, start: Offset) -> Self {
        Sequencer {
            inputs: writers.iter().map(|writer| (writer.input.clone(), 0)).collect(),
            sides: Writer::sides(writers).collect(),
            order,
            takes_partials: writers.iter().any(|writer| writer.combines),
            follows_left,
            notes_origins: false,
            merges_versions: false,
            unifies_keys: false,
            has_typed_keys: false,
            field_orders: FieldOrders::default(),
            early_rule: None,
            sources: BTreeMap::new(),
            frontier: start,
            lent: Vec::new(),
            phase: Phase::Endless,
            closing_end: None,
        }
    }

    /// A count never falls.
    pub(super) fn set_partition_count(&mut self, topic: &TopicName, count: u32) {
        for (writer, (input, known)) in (0u8..).zip(&mut self.inputs) {
            while *input == *topic && *known < count {
                let id = SourceId::new(writer, known.cast_signed());
                self.sources.entry(id).or_insert_with(|| Source::at(self.frontier));
                *known += 1;
            }
        }
    }

    /// Queues the records of a batch, which holds all that the topic has at `offsets`. Reading them again changes nothing.
    pub(super) fn read(&mut self, batch: &Batch, offsets: Range<Offset>, limits: &Limits) -> News {
        assert!(offsets.start <= self.frontier, "no record is skipped");
        let (frontier, writers, mut news) = (self.frontier, self.inputs.len(), News::default());
        let share_bytes = limits.waiting_bytes / self.sources.len().max(1);
        let mut size_bytes: usize = self.sources.values().map(|it| it.size_bytes).sum();
        for row in batch.rows() {
            let offset = row.offset();
            let is_expected = |envelope: &Envelope| {
                let is_partial = matches!(envelope.content, Content::Partial { .. });
                envelope.source.writer_index() < writers && (self.takes_partials || !is_partial)
            };
            let Some(envelope) = Envelope::of(&row).filter(is_expected) else {
                news.foreign.extend((offset >= frontier).then_some(row.index()));
                continue;
            };
            news.joined_at = news.joined_at.max(envelope.joined_at);
            let source = self.sources.entry(envelope.source);
            let source = source.or_insert_with(|| Source::at(frontier));
            if source.is_full || !(offsets.start..=offset).contains(&source.unread_from) {
                continue;
            }
            // A writer without transactions goes back in time when it repeats records.
            news.is_active |= envelope.time > source.time;
            source.time = source.time.max(envelope.time);
            let (timestamp, has_time, partial) = match envelope.content {
                Content::Record { timestamp, has_time } => (timestamp, has_time, None),
                Content::Partial { timestamp, partial } => (timestamp, true, Some(partial)),
                Content::Progress(claim) => {
                    (source.claim, source.check) = (claim, Check::Pending);
                    continue;
                }
            };

            (source.claim, news.is_active) = (None, true);
            let has_room = size_bytes < limits.waiting_bytes || source.size_bytes <= share_bytes;
            match has_room
                .then(|| source.push(&row, timestamp, has_time, partial))
                .flatten()
            {
                Some(added_bytes) => size_bytes += added_bytes,
                None => (source.is_full, source.unread_from) = (true, offset),
            }
        }
        let has_new_rows = batch.len().checked_sub(1).map(|last| batch.row(last).offset()) >= Some(frontier);
        for source in self.sources.values_mut() {
            source.end_batch();
            if !std::mem::take(&mut source.is_full) && offsets.contains(&source.unread_from) {
                source.unread_from = offsets.end;
            }
            if has_new_rows && source.check == Check::Confirmed {
                source.check = Check::Pending;
            }
        }
        self.frontier = frontier.max(offsets.end);
        news
    }

    /// Releases the next records that no source can precede any more. The operator must have processed the earlier ones.
    pub(super) fn release(&mut self, releasing: &mut Releasing, limits: &Limits, now: Option<Timestamp>) {
        self.lent.clear();
        if !self.knows_sources() {
            return;
        }
        let head = |(id, source): (&SourceId, &Source)| Some(Reverse((bound_of(source.head()?.1.carried), *id)));
        let mut heads: BinaryHeap<_> = self.sources.iter().filter_map(head).collect();
        let (mut limit, highest) = (self.first_bound(false), self.highest_time());
        let mut origins = self.notes_origins.then(|| self.origins());

        while let Some(Reverse((time_ms, id))) = heads.pop()
            && releasing.len() < limits.rows_per_call.max(1)
            && releasing.size_bytes() <= limits.call_bytes / 2
            && limit.is_none_or(|limit| match self.order {
                Order::Arrival => true,
                Order::Time => time_ms <= limit.0 || self.may_go_early(id, limit.0, now),
                Order::Strict => (time_ms, id) < limit,
            })
        {
            let source = self.sources.get_mut(&id).expect("each head has a source");
            let (
                row,
                Timing {
                    carried,
                    has_time,
                    partial,
                },
            ) = source.head().expect("the queue has not changed");
            let offset = row.offset();
            // A record that is taken early moves stream time only as far as the other sources allow.
            let allowed = limit.map_or(highest, |(bound, _)| Timestamp::from_wire(bound).min(highest));
            let time = carried.min(allowed).filter(|_| self.order != Order::Arrival);
            let unified = row.key().filter(|_| self.unifies_keys);
            let unified = unified.map(|key| self.field_orders.unify(key, self.has_typed_keys));
            let parts = (unified.as_deref().or(row.key()), row.value(), row.timestamp());
            let released = ReleasedRow {
                time,
                offset,
                has_time,
                partial,
            };
            let side = self.sides[id.writer_index()];
            if let Some(origins) = &mut origins {
                let next = heads.peek().map(|Reverse(next)| *next);
                let origin = origins.header_value(side, (time_ms, id), row.timestamp(), has_time, next);
                let headers = row.headers().chain([(ORIGIN_HEADER.as_bytes(), Some(origin))]);
                releasing.push(side, released, parts, headers);
            } else {
                releasing.push(side, released, parts, row.headers());
            }

            // A TRUNCATE ends its batch, so that it has deleted all rows before the next record comes.
            let is_truncation = self.notes_origins && row.key().is_none();
            self.lent.push((id, offset, carried));
            source.pop();
            match source.head().map(|(_, next)| next.carried) {
                Some(next) => heads.push(Reverse((bound_of(next), id))),
                None => {
                    if let Some(origins) = &mut origins {
                        origins.note_empty(side, (bound_of(source.time), id));
                    }
                    let own = self.bound(id, &self.sources[&id], false).map(|bound| (bound, id));
                    limit = limit.into_iter().chain(own).min();
                }
            }
            if is_truncation {
                break;
            }
        }
    }

    /// Whether the first record of a source need not wait for another source, which has only reached `bound`.
    fn may_go_early(&self, id: SourceId, bound: Bound, now: Option<Timestamp>) -> bool {
        let (Some(rule), Some(now), Some((row, timing))) = (&self.early_rule, now, self.sources[&id].head()) else {
            return false;
        };
        timing
            .carried
            .is_some_and(|carried| rule.allows(row.timestamp(), carried, bound, now))
    }

    fn origins(&self) -> Origins {
        let mut origins = Origins::new(self.merges_versions);
        for (id, source) in self.sources.iter().filter(|(_, source)| source.is_empty()) {
            origins.note_empty(self.sides[id.writer_index()], (bound_of(source.time), *id));
        }
        origins
    }

    /// Stream time once nothing more can be released.
    pub(super) fn time(&self) -> Option<Timestamp> {
        self.time_if(false)
    }

    /// A later stream time that a pipeline downstream must wait for. `latest_time` is the highest event time that the operator has had.
    ///
    /// One follows if the next lookup confirms the claims. And a record that was taken early can still be followed by older ones.
    pub(super) fn withheld_time(&self, latest_time: Option<Timestamp>) -> Option<Timestamp> {
        let unconfirmed = self.time_if(true).filter(|time| Some(*time) > self.time());
        let taken_early = self.early_rule.as_ref().and(latest_time.min(self.highest_time()));
        unconfirmed.max(taken_early)
    }

    fn time_if(&self, trusts: bool) -> Option<Timestamp> {
        let highest = self.highest_time().filter(|_| self.knows_sources());
        match self.first_bound(trusts) {
            Some((bound, _)) => Timestamp::from_wire(bound).min(highest),
            None => highest,
        }
    }

    /// The first unread offset of the source that the others wait for.
    pub(super) fn read_position(&self) -> Offset {
        let urgency = |(id, source, bound): &(SourceId, &Source, Bound)| {
            let is_read = source.unread_from >= self.frontier;
            match self.order {
                Order::Arrival => (0, is_read, *id),
                Order::Time => (*bound, is_read, *id),
                Order::Strict => (*bound, false, *id),
            }
        };
        let first = self.bounds(true).min_by_key(urgency);
        first.map_or(self.frontier, |(_, source, _)| source.unread_from)
    }

    /// A claim that only awaits its next lookup does not make its source the laggard.
    pub(super) fn laggard(&self) -> Option<Laggard> {
        let (_, id) = self.first_bound(true)?;
        Some(Laggard {
            writer: id.writer.0,
            partition: id.partition,
            time_ms: self.sources[&id].time.map(Timestamp::millis),
        })
    }

    pub(super) fn first_unread(&self) -> Offset {
        self.sources
            .values()
            .map(|it| it.unread_from)
            .fold(self.frontier, Ord::min)
    }

    pub(super) fn waiting_records(&self) -> usize {
        self.sources.values().map(Source::waiting_records).sum()
    }

    /// Whether all that will ever come has been released.
    pub(super) fn is_exhausted(&self) -> bool {
        let is_done = |source: &Source| source.is_empty() && source.unread_from >= self.frontier;
        self.phase == Phase::Ended && self.sources.values().all(is_done)
    }

    /// Set if all sources are silent and all their records are released. Its hold is the lowest of theirs.
    pub(super) fn silence(&self) -> Option<Claim> {
        if !self.knows_sources() {
            return None;
        }
        let (mut ends, mut hold) = (vec![0i64; self.inputs.len()], None::<Timestamp>);
        let mut sums: BTreeMap<TopicName, i64> = BTreeMap::new();
        for (id, source) in &self.sources {
            if source.is_empty() && self.is_stray(*id, source) {
                continue;
            }
            let claim = self.claim_of(source, false).filter(|_| source.is_empty())?;
            let end = &mut ends[id.writer_index()];
            *end = end.saturating_add(claim.end.get());
            sums.extend(claim.sums.iter().cloned());
            hold = hold.into_iter().chain(claim.hold).min();
        }
        sums.extend(self.inputs.iter().map(|(topic, _)| topic.clone()).zip(ends));
        Some(Claim {
            end: self.frontier,
            hold,
            sums: sums.into_iter().collect(),
        })
    }

    /// Whether a lookup could release records or move stream time.
    pub(super) fn awaits_lookup(&self) -> bool {
        let first = self.first_bound(false).map(|(_, id)| &self.sources[&id]);
        let is_open = |source: &Source| source.claim.is_some() && source.check != Check::Confirmed;
        self.phase == Phase::Endless && first.is_some_and(|it| it.claim.is_some()) && self.sources.values().any(is_open)
    }

    /// The topics that the claims depend on.
    pub(super) fn claimed_topics(&self) -> Vec<TopicName> {
        let claims = self.sources.values().filter_map(|source| source.claim.as_ref());
        let upstream = claims.flat_map(|claim| &claim.sums).map(|(topic, _)| topic);
        let topics: BTreeSet<&TopicName> = self.inputs.iter().map(|(topic, _)| topic).chain(upstream).collect();
        topics.into_iter().cloned().collect()
    }

    /// Judges all claims. One whose topics have grown is dropped, because it cannot hold again.
    pub(super) fn note_ends(&mut self, ends: &TopicEnds) {
        let mut sums: BTreeMap<&TopicName, i64> = BTreeMap::new();
        for (topic, partitions) in ends {
            self.set_partition_count(topic, u32::try_from(partitions.len()).unwrap_or(0));
            let add = |sum: i64, end: &Option<Offset>| Some(sum.saturating_add((*end)?.get()));
            sums.extend(partitions.iter().try_fold(0, add).map(|sum| (topic, sum)));
        }
        for (id, source) in &mut self.sources {
            let Some(claim) = &source.claim else { continue };
            let own = ends.get(&self.inputs[id.writer_index()].0);
            let own = own.and_then(|it| *it.get(id.partition.unsigned_abs() as usize)?);
            let upstream = claim.sums.iter().map(|(topic, sum)| (sums.get(topic).copied(), *sum));
            let mut pairs = upstream.chain([(own.map(Offset::get), claim.end.get())]);
            let has_grown = pairs.clone().any(|(found, claimed)| found > Some(claimed));
            source.check = match pairs.all(|(found, claimed)| found == Some(claimed)) {
                true => Check::Confirmed,
                false => Check::Failed,
            };
            if has_grown {
                source.claim = None;
            }
        }
    }

    /// The first offset that a restore must read, if the operator has processed `done` of the released rows.
    pub(super) fn position(&self, done: usize) -> Offset {
        let offsets = self.cursor(done).into_iter().map(|(_, offset, ..)| offset);
        offsets.fold(self.frontier, Ord::min)
    }

    pub(super) fn put(&self, done: usize, bytes: &mut BytesMut) {
        bytes.put_i64(self.frontier.get());
        bytes.put_u32(u32::try_from(self.sources.len()).expect("the partitions of a writer are bounded"));
        for (id, offset, time, claim) in self.cursor(done) {
            id.put(bytes);
            bytes.put_i64(offset.get());
            put_time(bytes, time);
            put_claim(bytes, claim);
        }
        self.field_orders.put(bytes);
    }

    /// `None` if the bytes are malformed.
    pub(super) fn restore(&mut self, bytes: &mut &[u8]) -> Option<()> {
        self.frontier = read_offset(bytes)?;
        for _ in 0..bytes.try_get_u32().ok()? {
            let id = SourceId::read(bytes).filter(|id| id.writer_index() < self.inputs.len())?;
            let mut source = Source::at(read_offset(bytes).filter(|offset| *offset <= self.frontier)?);
            (source.time, source.claim) = (read_time(bytes)?, read_claim(bytes)?);
            self.sources.insert(id, source);
        }
        self.field_orders = FieldOrders::read(bytes)?;
        Some(())
    }

    /// Each source as it was before its first unprocessed record was read.
    fn cursor(&self, done: usize) -> Vec<(SourceId, Offset, Option<Timestamp>, Option<&Claim>)> {
        let mut unprocessed = BTreeMap::new();
        for (id, offset, time) in self.lent.iter().skip(done) {
            unprocessed.entry(*id).or_insert((*offset, *time));
        }
        let mut cursor = Vec::with_capacity(self.sources.len());
        for (id, source) in &self.sources {
            let queued = source.head().map(|(row, timing)| (row.offset(), timing.carried));
            cursor.push(match unprocessed.get(id).copied().or(queued) {
                Some((offset, time)) => (*id, offset, time, None),
                None => (*id, source.unread_from, source.time, source.claim.as_ref()),
            });
        }
        cursor
    }

    fn knows_sources(&self) -> bool {
        self.inputs.iter().all(|(_, count)| *count > 0)
    }

    fn highest_time(&self) -> Option<Timestamp> {
        let sources = self.sources.iter();
        let counted = sources.filter(|(id, _)| !self.follows_left || self.sides[id.writer_index()] == 0);
        counted.map(|(_, source)| source.time).max().flatten()
    }

    /// Whether a source that has been read is in a partition which is not known to exist.
    fn is_stray(&self, id: SourceId, source: &Source) -> bool {
        id.partition.unsigned_abs() >= self.inputs[id.writer_index()].1 && source.unread_from >= self.frontier
    }

    /// The claim of a source, if it counts. With `trusts`, it does before its lookup.
    fn claim_of<'a>(&self, source: &'a Source, trusts: bool) -> Option<&'a Claim> {
        let is_checked = source.check == Check::Confirmed || (trusts && source.check == Check::Pending);
        let counts = is_checked && source.unread_from >= self.frontier && self.phase == Phase::Endless;
        source.claim.as_ref().filter(|_| counts)
    }

    /// `None` if the source holds nobody back once its queue is empty.
    fn bound(&self, id: SourceId, source: &Source, trusts: bool) -> Option<Bound> {
        let end = (self.phase == Phase::Ended)
            .then_some(self.frontier)
            .or(self.closing_end);
        let has_ended = end.is_some_and(|end| source.unread_from >= end);
        match self.claim_of(source, trusts) {
            _ if has_ended || self.is_stray(id, source) => None,
            Some(claim) => Some(bound_of(source.time.max(Some(claim.hold?)))),
            None => Some(bound_of(source.time)),
        }
    }

    /// The sources that have no record waiting, and could still send one.
    fn bounds(&self, trusts: bool) -> impl Iterator<Item = (SourceId, &Source, Bound)> {
        let empty = self.sources.iter().filter(|(_, source)| source.is_empty());
        empty.filter_map(move |(id, source)| Some((*id, source, self.bound(*id, source, trusts)?)))
    }

    fn first_bound(&self, trusts: bool) -> Option<(Bound, SourceId)> {
        self.bounds(trusts).map(|(id, _, bound)| (bound, id)).min()
    }
}

fn bound_of(time: Option<Timestamp>) -> Bound {
    time.map_or(-1, Timestamp::millis)
}
