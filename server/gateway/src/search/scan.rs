//! Searches one partition in windows of offsets.
//!
//! A log can only be read forwards. A search from the newest record therefore reads the window before its position and
//! reverses it. Windows start small, because most pages need few records, and grow to a fixed number of bytes.
//!
//! A record with an old timestamp would keep the records before it waiting until all other partitions have reached that time.
//! From the newest record, each therefore takes its turn at the latest timestamp among itself and the next few.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use client::clock::now;
use client::fetcher::record_bytes;
use client::{FetchLimits, Start};
use deployment::records::CLOCK_SKEW_MS;
use model::record_batch::Record;
use model::{Offset, PartitionIndex, Timestamp, TopicPartition};

use super::{Matcher, Order, Tally};
use crate::read::{Error, FetchMemory, Reader, size_bytes, within_budget};

const FIRST_WINDOW_OFFSETS: i64 = 64;
const WINDOW_GROWTH: i64 = 4;
/// The memory of a window's records that its size aims at.
const WINDOW_BYTES: usize = 1024 * 1024;
/// A window that turns out larger is replaced by a smaller one.
const WINDOW_BYTES_MAX: usize = 4 * WINDOW_BYTES;
const FETCH_BYTES_MIN: usize = 32 * 1024;
const FETCH_RECORDS_MAX: i64 = 20_000;
/// More would let a long replay in one partition delay the new records of all others.
const LOOK_AHEAD_RECORDS: usize = 32;
/// About one in so many records of a window is only looked at, and is read again with the next window.
const LOOK_AHEAD_SHARE: usize = 4;

/// How many matches a partition may hold.
#[derive(Clone, Copy)]
pub(super) struct Room {
    pub(super) records: usize,
    pub(super) bytes: usize,
}

#[derive(Clone)]
pub(super) struct PartitionScan {
    partition: TopicPartition,
    order: Order,
    /// The offsets that the cursor has not passed.
    offsets: Range<Offset>,
    /// The newer offsets that may have replaced records which compaction has removed from `offsets`. `None` if the search
    /// stops before the end of the log.
    replacements: Option<Range<Offset>>,
    has_returned_any: bool,
    /// Whether a deletion has left a hole between the records that were returned and those that follow.
    pub(super) is_overtaken: bool,
    found: VecDeque<Found>,
    /// The timestamp at which the last window was left.
    frontier: Option<Timestamp>,
    window_offsets: i64,
    fetch_bytes: usize,
}

/// A match, and what the cursor passes with it: everything up to the next match.
#[derive(Clone)]
struct Found {
    record: Record,
    turn: Timestamp,
    tally: Tally,
    position_after: Offset,
}

/// Consecutive records in the order of the log, or of the search.
struct Window {
    records: Vec<Record>,
    /// The position after them.
    reached: Offset,
    /// That of the last fetch. The earlier ones are smaller than [`WINDOW_BYTES_MAX`] together.
    memory: Option<FetchMemory>,
}

impl PartitionScan {
    pub(super) fn new(partition: TopicPartition, order: Order, offsets: Range<Offset>, log_end: Offset) -> Self {
        PartitionScan {
            partition,
            order,
            replacements: (offsets.end == log_end).then_some(log_end..log_end),
            offsets,
            has_returned_any: false,
            is_overtaken: false,
            found: VecDeque::new(),
            frontier: None,
            window_offsets: FIRST_WINDOW_OFFSETS,
            fetch_bytes: FETCH_BYTES_MIN,
        }
    }

    pub(super) fn of_replacements(&self) -> Option<Self> {
        let offsets = self.replacements.clone().filter(|offsets| !offsets.is_empty())?;
        let log_end = offsets.end;
        Some(PartitionScan {
            has_returned_any: self.has_returned_any,
            ..PartitionScan::new(self.partition.clone(), self.order, offsets, log_end)
        })
    }

    pub(super) fn index(&self) -> PartitionIndex {
        self.partition.partition
    }

    pub(super) fn position(&self) -> Offset {
        match self.order {
            Order::Newest => self.offsets.end,
            Order::Oldest => self.offsets.start,
        }
    }

    pub(super) fn offsets_left(&self) -> i64 {
        self.offsets.end.since(self.offsets.start)
    }

    pub(super) fn timestamp(&self) -> Option<Timestamp> {
        self.found.front().map(|found| found.turn).or(self.frontier)
    }

    /// The partition with the highest rank is next. One that has not been read may hold the first match.
    pub(super) fn rank(&self) -> Option<(i128, i32)> {
        let sign = if self.order == Order::Newest { 1 } else { -1 };
        let time = self.timestamp().map(|it| i128::from(it.millis()) * i128::from(sign));
        (!self.offsets.is_empty()).then_some((time.unwrap_or(i128::MAX), sign * self.index().get()))
    }

    /// Returns the next match, if one has been read, and moves the cursor past it.
    pub(super) fn take(&mut self, tally: &mut Tally) -> Option<Record> {
        let found = self.found.pop_front()?;
        self.has_returned_any = true;
        *tally += found.tally;
        self.move_to(found.position_after);
        Some(found.record)
    }

    /// Drops the matches that have not been taken. They are read again.
    pub(super) fn release(&mut self) {
        self.frontier = self.timestamp();
        self.found = VecDeque::new();
    }

    /// Searches the next window. Moves the cursor up to its first match.
    pub(super) async fn read(
        &mut self,
        reader: &Reader<'_>,
        matcher: &Arc<Matcher>,
        room: Room,
        tally: &mut Tally,
    ) -> Result<(), Error> {
        let Window {
            records,
            mut reached,
            memory: _memory,
        } = self.window(reader).await?;
        let turns = Turns::new(&records, self.order);
        let (records, mut verdicts) = matcher.judge(&self.partition, records, room.records).await?;
        if self.order == Order::Newest && reached > self.offsets.start {
            verdicts.truncate(turns.known_count());
        }

        let (mut verdicts, mut bytes) = (verdicts.into_iter(), 0);
        let rank_before = self.rank();
        let last = records.len().saturating_sub(1);
        for (at, record) in records.into_iter().enumerate() {
            let (size, verdict) = (size_bytes(&record), verdicts.next());
            let before = record.offset.plus((self.order == Order::Newest).into());
            let is_passed = at < last && matches!(verdict, Some(Ok(false) | Err(_)));
            let turn = if is_passed { record.timestamp } else { turns.of(at) };
            self.frontier = Some(turn);
            // A match that exceeds the room is kept only if it is returned next.
            let fits = bytes + size <= room.bytes || (bytes == 0 && self.rank() >= rank_before);
            let Some(verdict) = verdict.filter(|it| fits || *it != Ok(true)) else {
                reached = before;
                break;
            };
            if verdict == Ok(true) {
                bytes += size;
                self.skip_to(before);
                self.found.push_back(Found {
                    record: detached(record),
                    turn,
                    tally: Tally::default(),
                    position_after: before,
                });
            }
            *self.found.back_mut().map_or(&mut *tally, |it| &mut it.tally) += Tally {
                bytes: size as u64 - 1,
                ..Tally::of(verdict)
            };
        }
        self.skip_to(reached);
        Ok(())
    }

    /// Notes that nothing matches between the last match and `position`.
    fn skip_to(&mut self, position: Offset) {
        match self.found.back_mut() {
            Some(last) => last.position_after = position,
            None => self.move_to(position),
        }
    }

    fn move_to(&mut self, position: Offset) {
        match self.order {
            Order::Newest => self.offsets.end = position,
            Order::Oldest => self.offsets.start = position,
        }
    }

    /// Returns the next records in the search's order.
    async fn window(&mut self, reader: &Reader<'_>) -> Result<Window, Error> {
        let Range { start, end } = self.offsets;
        if self.order == Order::Oldest {
            let window = self.fetch(reader, start).await?;
            self.resize(window.reached.since(start), memory_of(&window.records));
            return Ok(window);
        }

        let back = |offsets: i64, floor: Offset| end.plus(-offsets.min(end.since(floor)));
        let mut first = back(self.window_offsets, start);
        let mut window = Window::empty(first);
        let mut bytes = 0;
        while window.reached < end {
            let next = window.reached;
            if bytes > WINDOW_BYTES_MAX {
                self.resize(next.since(first), bytes);
                first = back(self.window_offsets.min((end.since(next) / 2).max(1)), next);
                window = Window::empty(first);
                bytes = 0;
            }

            window.memory = None;
            let more = self.fetch(reader, window.reached).await?;
            bytes += memory_of(&more.records);
            window.records.extend(more.records);
            window.reached = more.reached;
            window.memory = more.memory;
        }

        self.resize(end.since(first), bytes);
        window.records.reverse();
        window.reached = first;
        Ok(window)
    }

    /// Sizes the next window by the last one. Compaction leaves few records in many offsets.
    fn resize(&mut self, offsets: i64, bytes: usize) {
        let fitting = offsets.saturating_mul(WINDOW_BYTES as i64) / bytes.max(1) as i64;
        self.window_offsets = fitting.clamp(
            LOOK_AHEAD_SHARE as i64,
            self.window_offsets.saturating_mul(WINDOW_GROWTH),
        );
        self.fetch_bytes = (bytes * WINDOW_GROWTH as usize).clamp(FETCH_BYTES_MIN, WINDOW_BYTES);
    }

    /// Returns records below the end of the search, and an offset above `from` at which to go on.
    async fn fetch(&mut self, reader: &Reader<'_>, from: Offset) -> Result<Window, Error> {
        let (client, end) = (reader.client(), self.offsets.end);
        let limits = FetchLimits {
            records_max: end.since(from).min(self.window_offsets).min(FETCH_RECORDS_MAX) as usize,
            bytes_max: self.fetch_bytes,
            isolation: reader.isolation,
            ..FetchLimits::default()
        };
        let fetch = || client.fetch(reader.context, &self.partition, Start::Offset(from), &limits);
        let (mut fetched, memory) = match within_budget(fetch).await {
            Err(client::Error::OutOfRange { log_start, .. }) if from < log_start => {
                self.is_overtaken |= self.has_returned_any && self.order == Order::Oldest;
                return Ok(Window::empty(log_start.min(end)));
            }
            fetched => fetched?,
        };
        if fetched.next <= from && fetched.end < end {
            return Err(Error::LeaderBehind(self.partition.clone(), from));
        }
        if let Some(replacements) = &mut self.replacements
            && fetched.has_gaps(from)
        {
            replacements.end = replacements.end.max(fetched.end);
        }

        fetched
            .records
            .truncate(fetched.records.partition_point(|it| it.offset < end));
        Ok(Window {
            records: fetched.records,
            reached: if fetched.next > from {
                fetched.next.min(end)
            } else {
                end
            },
            memory: Some(memory),
        })
    }
}

impl Window {
    fn empty(reached: Offset) -> Self {
        Window {
            records: Vec::new(),
            reached,
            memory: None,
        }
    }
}

/// The times at which the records of a window are merged with those of other partitions.
struct Turns {
    timestamps: Vec<Timestamp>,
    look_ahead: usize,
    /// A later timestamp is a mistake, and must not bring other records forward.
    plausible_ms_max: i64,
}

impl Turns {
    fn new(records: &[Record], order: Order) -> Self {
        Turns {
            timestamps: records.iter().map(|record| record.timestamp).collect(),
            look_ahead: if order == Order::Newest { LOOK_AHEAD_RECORDS } else { 0 },
            plausible_ms_max: now().millis() + CLOCK_SKEW_MS,
        }
    }

    fn of(&self, at: usize) -> Timestamp {
        let next = self.timestamps[at + 1..].iter().take(self.look_ahead).copied();
        next.filter(|time| time.millis() <= self.plausible_ms_max)
            .fold(self.timestamps[at], Timestamp::max)
    }

    /// How many records can be taken. The turn of the first other one is needed too, so one more must follow it.
    fn known_count(&self) -> usize {
        let count = self.timestamps.len();
        count
            .saturating_sub(1 + self.look_ahead.min(count / LOOK_AHEAD_SHARE))
            .max(1)
    }
}

fn memory_of(records: &[Record]) -> usize {
    records.iter().map(record_bytes).sum()
}

/// Copies a record, so that it does not keep the whole fetch in memory.
fn detached(mut record: Record) -> Record {
    let headers = record.headers.iter_mut();
    let headers = headers.flat_map(|header| header.value.iter_mut().chain([&mut header.key]));
    for bytes in record.key.iter_mut().chain(&mut record.value).chain(headers) {
        *bytes = Bytes::copy_from_slice(bytes);
    }
    record
}
