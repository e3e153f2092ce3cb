//! Searches a topic in either direction, one bounded page at a time.
//!
//! ```text
//!   log start ──── order=newest ◄── cursor ──► order=oldest ──── log end
//! ```
//! Partitions are merged by timestamp, and the order within a partition is kept. The cursor is the only state between
//! pages. Every page moves it, and no record is returned or counted twice.

mod matcher;
mod scan;

use std::collections::{BTreeSet, BinaryHeap};
use std::num::NonZero;
use std::ops::AddAssign;
use std::sync::Arc;
use std::time::Duration;

use client::Isolation;
use client::admin::OffsetSpec;
use memory::Turns;
use model::record_batch::Record;
use model::{Offset, PartitionIndex, Timestamp, TopicId};
use processors::coders::Coders;
use serde::Deserialize;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use utoipa::ToSchema;

use crate::cursor::{Epochs, Positions, TopicMark};
use crate::read::{Cursor, Error, From, Reader};
use crate::response_memory;
pub(crate) use matcher::{Conditions, Matcher};
use scan::{PartitionScan, Room};

/// Stored bytes per page. The last record may exceed it.
const PAGE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Stored bytes of the matches that wait for their turn, in all partitions.
const WAITING_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Pages that are searched at the same time. Further requests wait.
const PAGES_MAX: usize = 8;
/// The keys that all exports with `latest` hold at the same time. Each takes about 55 bytes.
pub(crate) const EXPORTED_KEYS_MAX: usize = 3_000_000;

/// Which records come first.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = SearchOrder)]
pub(crate) enum Order {
    Newest,
    Oldest,
}

/// What all searches of a node share.
pub(crate) struct Searches {
    pages: Turns,
    /// Threads that evaluate conditions. Half of the cores stay free for producers and consumers.
    threads: Arc<Semaphore>,
    coders: Arc<Coders>,
    pub(crate) exported_keys: Arc<Semaphore>,
}

pub(crate) struct Search {
    pub(crate) partition: Option<PartitionIndex>,
    pub(crate) order: Order,
    pub(crate) matcher: Arc<Matcher>,
}

#[derive(Default)]
pub(crate) struct Page {
    pub(crate) records: Vec<(PartitionIndex, Record)>,
    pub(crate) matches: u64,
    /// `None` if every partition has been searched to its end.
    pub(crate) next: Option<Cursor>,
    pub(crate) tally: Tally,
    pub(crate) offsets_remaining: i64,
    /// The timestamp at which the search continues.
    pub(crate) reached: Option<Timestamp>,
}

/// Counts the records that the cursor has passed.
#[derive(Clone, Default)]
pub(crate) struct Tally {
    pub(crate) records: u64,
    pub(crate) bytes: u64,
    pub(crate) errors: u64,
    pub(crate) first_error: Option<String>,
    /// The first error that is not about an absent field. Its record may be one that the caller wants.
    pub(crate) first_doubt: Option<String>,
}

/// The partitions of a search, each with the offsets that are left.
#[derive(Clone)]
pub(crate) struct Remaining {
    pub(crate) topic_id: TopicId,
    is_whole_topic: bool,
    scans: Vec<PartitionScan>,
    /// The partitions that are left out, and where the cursor continues in them once they have a leader.
    pub(crate) offline: Vec<PartitionIndex>,
    offline_positions: Positions,
    /// The partitions in which an open transaction hides records that the search would cover.
    pub(crate) held_back: BTreeSet<PartitionIndex>,
    /// Empty if the search goes back in time, because it then misses no new records.
    epochs: Epochs,
}

impl Search {
    /// Finds the offsets between `from` and the current end of the logs in the search's direction.
    pub(crate) async fn start(&self, reader: &Reader<'_>, from: Option<From>) -> Result<Remaining, Error> {
        let from = from.unwrap_or(match self.order {
            Order::Newest => From::Latest,
            Order::Oldest => From::Earliest,
        });
        let selected = reader.select_online(self.partition, &from).await?;
        let offline_positions = match (&from, self.order) {
            (From::Latest, Order::Newest) => selected.offline.iter().map(|index| (*index, Offset::MAX)).collect(),
            (From::Earliest | From::Cursor(_), _) => selected.offline_positions(&from),
            // These need an offset from each leader.
            _ => reader
                .check_none_offline(&selected.offline)
                .map(|()| Positions::new())?,
        };
        let partitions = selected.online;
        let mut high_watermarks = Positions::new();
        if reader.isolation == Isolation::ReadCommitted && (self.order == Order::Oldest || from == From::Latest) {
            // These come first: otherwise a record appended between the two lookups would look like an open transaction.
            let uncommitted = reader.with_isolation(Isolation::ReadUncommitted);
            high_watermarks = uncommitted.list(&partitions, OffsetSpec::Latest).await?;
        }
        let (ends, mut epochs) = reader.locate(&partitions, OffsetSpec::Latest).await?;
        high_watermarks.retain(|index, high_watermark| ends.get(index).is_some_and(|end| *end < *high_watermark));
        match (&from, self.order) {
            (_, Order::Newest) => epochs.clear(),
            (From::Cursor(cursor), Order::Oldest) => {
                reader.check_not_truncated(cursor, &epochs).await?;
                epochs = cursor.epochs.clone().into_iter().chain(epochs).collect();
            }
            _ => {}
        }
        let starts = match self.matcher.since() {
            Some(since) => reader.list(&partitions, OffsetSpec::Time(since)).await?,
            None => reader.list(&partitions, OffsetSpec::Earliest).await?,
        };
        let positions = match from {
            From::Earliest => starts.clone(),
            From::Latest => ends.clone(),
            From::Offset(offset) => partitions.iter().map(|index| (*index, offset)).collect(),
            From::Time(time) => reader.list(&partitions, OffsetSpec::Time(time)).await?,
            From::Cursor(cursor) => cursor.positions,
        };
        let scans = ends.into_iter().map(|(index, end)| {
            let start = starts.get(&index).map_or(end, |start| end.min(*start));
            // Retention may have passed the cursor, and the partition may be newer than the cursor.
            let position = positions.get(&index).map_or(start, |it| start.max(*it).min(end));
            let offsets = match self.order {
                Order::Newest => start..position,
                Order::Oldest => position..end,
            };
            PartitionScan::new(reader.partition(index), self.order, offsets, end)
        });
        let remaining = Remaining {
            topic_id: selected.topic_id,
            is_whole_topic: selected.all,
            scans: scans.collect(),
            offline: selected.offline,
            offline_positions,
            held_back: high_watermarks.into_keys().collect(),
            epochs,
        };
        if remaining.offsets() == 0 {
            reader.check_none_offline(&remaining.offline)?;
        }
        Ok(remaining)
    }

    /// Searches until it has `limit` matches or has used up `wait`.
    pub(crate) async fn page(
        &self,
        reader: &Reader<'_>,
        remaining: &mut Remaining,
        limit: usize,
        wait: Duration,
    ) -> Result<Page, Error> {
        self.advance(reader, remaining, Some(limit), wait).await
    }

    /// Counts matches until it has used up `wait`. The page has no records.
    pub(crate) async fn count(
        &self,
        reader: &Reader<'_>,
        remaining: &mut Remaining,
        wait: Duration,
    ) -> Result<Page, Error> {
        self.advance(reader, remaining, None, wait).await
    }

    /// Without `records_max`, the matches are only counted.
    async fn advance(
        &self,
        reader: &Reader<'_>,
        remaining: &mut Remaining,
        records_max: Option<usize>,
        wait: Duration,
    ) -> Result<Page, Error> {
        let limit = records_max.unwrap_or(usize::MAX);
        let subject = reader.subject(remaining.scans.iter().map(PartitionScan::index));
        let _turn = self.matcher.searches.pages.take(subject).await;
        let (deadline, offsets_before) = (Instant::now() + wait, remaining.offsets());
        let rank = |(at, scan): (usize, &PartitionScan)| Some((scan.rank()?, at));
        let mut turns: BinaryHeap<_> = remaining.scans.iter().enumerate().filter_map(rank).collect();
        let (mut page, mut bytes, share) = (Page::default(), 0, WAITING_BYTES_MAX / turns.len().max(1));
        while let Some((_, at)) = turns.pop() {
            page.reached = remaining.scans[at].timestamp();
            if page.records.len() >= limit || bytes >= response_memory::page_bytes(PAGE_BYTES_MAX) {
                break;
            }
            if let Some(record) = remaining.scans[at].take(&mut page.tally) {
                page.matches += 1;
                if records_max.is_some() {
                    bytes += crate::read::size_bytes(&record);
                    page.records.push((remaining.scans[at].index(), record));
                }
            } else {
                let is_late = Instant::now() >= deadline || *reader.reads.stop.borrow();
                if is_late && remaining.offsets() < offsets_before {
                    break;
                }
                let room = Room {
                    records: limit - page.records.len(),
                    bytes: share,
                };
                match remaining.scans[at]
                    .read(reader, &self.matcher, room, &mut page.tally)
                    .await
                {
                    // The next page reports the error.
                    Err(_) if page.matches > 0 => break,
                    read => read?,
                }
            }
            turns.extend(rank((at, &remaining.scans[at])));
        }
        reader.check_same_topic(remaining.topic_id).await?;
        page.offsets_remaining = remaining.offsets();
        page.next = (page.offsets_remaining > 0 || !remaining.offline.is_empty()).then(|| remaining.cursor());
        // An export keeps the rest for as long as its client stalls.
        remaining.scans.iter_mut().for_each(PartitionScan::release);

        response_memory::await_room(bytes).await;
        Ok(page)
    }
}

impl Remaining {
    /// What a finished search must also read to miss no key. Compaction may have removed a key's record before the search
    /// got there, in favour of one that was written after its start.
    pub(crate) fn replacements(&self) -> Option<Self> {
        let scans = Vec::from_iter(self.scans.iter().filter_map(PartitionScan::of_replacements));
        (!scans.is_empty()).then(|| Remaining { scans, ..self.clone() })
    }

    /// A partition in which retention or a deletion has passed the search.
    pub(crate) fn overtaken(&self) -> Option<PartitionIndex> {
        self.scans
            .iter()
            .find(|scan| scan.is_overtaken)
            .map(PartitionScan::index)
    }

    fn offsets(&self) -> i64 {
        self.scans
            .iter()
            .map(PartitionScan::offsets_left)
            .fold(0, i64::saturating_add)
    }

    fn cursor(&self) -> Cursor {
        let positions = self.scans.iter().map(|it| (it.index(), it.position()));
        Cursor {
            all: self.is_whole_topic,
            positions: positions.chain(self.offline_positions.clone()).collect(),
            epochs: self.epochs.clone(),
            topic: Some(TopicMark::of(self.topic_id)),
        }
    }
}

impl Searches {
    pub(crate) fn new(coders: Arc<Coders>) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        Searches {
            coders,
            exported_keys: Arc::new(Semaphore::new(EXPORTED_KEYS_MAX)),
            pages: response_memory::turns(PAGES_MAX),
            threads: Arc::new(Semaphore::new(cores.div_ceil(2))),
        }
    }
}

impl Tally {
    pub(crate) fn of(verdict: matcher::Verdict) -> Self {
        let error = verdict.err();
        Tally {
            records: 1,
            bytes: 0,
            errors: error.is_some().into(),
            first_doubt: error
                .as_ref()
                .filter(|it| !it.is_absent_field)
                .map(|it| it.text.clone()),
            first_error: error.map(|it| it.text),
        }
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, later: Tally) {
        self.records += later.records;
        self.bytes += later.bytes;
        self.errors += later.errors;
        self.first_error = self.first_error.take().or(later.first_error);
        self.first_doubt = self.first_doubt.take().or(later.first_doubt);
    }
}
