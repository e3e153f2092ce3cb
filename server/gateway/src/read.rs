//! Resolves start positions and reads a bounded page of records from one or more partitions.
//!
//! Partitions are merged by timestamp, but the order within a partition is always preserved. Clients continue with a
//! [`Cursor`], so the gateway keeps no reader state.

mod error;
mod fetch_memory;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use client::admin::{ListedOffset, OffsetSpec};
use client::{CallContext, Chunk, Client, Isolation, Start, Tail, TailOptions};
use deployment::given_time;
use memory::{Purpose, SubjectLimit, Turns};
use model::record_batch::Record;
use model::{Offset, PartitionIndex, Timestamp, TopicId, TopicName, TopicPartition};
use monitor::Monitor;
use plugin::calendar::parse_millis;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::cursor::{self, Epochs, PARTITIONS_MAX, Positions, TopicMark, number};
use crate::response_memory;
use crate::shutdown::stopped;
pub(crate) use error::Error;
pub use fetch_memory::{FetchMemory, within_budget};

/// Maximum reads that collect records concurrently.
const READS_MAX: usize = 16;
const QUEUE_READS_MAX: usize = 64;
/// Of the receives that wait for one queue, only this many ask its leaders. A record would otherwise wake them all.
const QUEUE_WATCHERS_MAX: usize = 4;
/// Maximum stored bytes per response. The first records of a partition may exceed it.
const READ_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Bounds of the fetch size per partition.
const PARTITION_BYTES: std::ops::RangeInclusive<usize> = 16 * 1024..=1024 * 1024;
/// Fetch size for event streams. It is small because a stalled reader keeps the data in memory.
const LONG_TAIL_BYTES: usize = 128 * 1024;
/// Assumed record size when choosing a fetch size.
const RECORD_BYTES_GUESS: usize = 1024;
/// Timeout for reading records that already exist.
const GATHER_WAIT_MAX: Duration = Duration::from_secs(20);
/// Maximum time the leader holds a long-poll fetch.
const POLL_WAIT: Duration = Duration::from_secs(1);

/// How long a read waits for an election before it calls a partition offline, and how often it looks.
const ELECTION_WAIT_MAX: Duration = Duration::from_secs(2);
const ELECTION_CHECK_INTERVAL: Duration = Duration::from_millis(100);
const OFFLINE_NAMED_MAX: usize = 10;

/// The start position of a read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum From {
    Earliest,
    Latest,
    Offset(Offset),
    Time(Timestamp),
    Cursor(Cursor),
}

impl From {
    /// `earliest`, `latest`, `offset:N` or `time:T`, where T is milliseconds since 1970 or an RFC 3339 time.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text.split_once(':') {
            None if text == "earliest" => Some(From::Earliest),
            None if text == "latest" => Some(From::Latest),
            Some(("offset", offset)) => Offset::from_wire(number(offset)?).map(From::Offset),
            Some(("time", time)) => parse_time(time).map(From::Time),
            _ => None,
        }
    }
}

/// Parses a time in a query: a Unix time, or RFC 3339.
pub(crate) fn parse_time(time: &str) -> Option<Timestamp> {
    let millis = given_time::parse(time).or_else(|| {
        // An unescaped `+` in a query arrives as a space.
        let (local, offset) = time.rsplit_once(' ')?;
        parse_millis(&format!("{local}+{offset}"))
    });
    Timestamp::from_wire(millis?)
}

/// A reader's positions, and whether it reads all partitions of the topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cursor {
    pub(crate) all: bool,
    pub(crate) positions: Positions,
    pub(crate) epochs: Epochs,
    /// `None` in a cursor from a release before 0.3.0.
    pub(crate) topic: Option<TopicMark>,
}

/// Prefix of a cursor over all partitions.
const ALL: char = '*';

impl Cursor {
    /// Without `in_full`, the text has only the offsets, which is the form that releases before 0.3.0 can read.
    pub(crate) fn text(&self, in_full: bool) -> String {
        let none = Epochs::new();
        let mut text = cursor::write(&self.positions, if in_full { &self.epochs } else { &none });
        if let Some(topic) = self.topic.filter(|_| in_full) {
            topic.append_to(&mut text);
        }
        if self.all {
            text.insert(0, ALL);
        }
        text
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (text, topic) = TopicMark::split_off(text)?;
        let (all, (positions, epochs)) = match text.strip_prefix(ALL) {
            Some("") => (true, Default::default()),
            Some(positions) => (true, cursor::read(positions)?),
            None => (false, cursor::read(text)?),
        };
        Some(Cursor {
            all,
            positions,
            epochs,
            topic,
        })
    }

    pub(crate) fn note_epoch(&mut self, chunk: &Chunk) {
        let index = chunk.partition.partition;
        self.epochs.extend(chunk.epoch.map(|epoch| (index, epoch)));
    }
}

/// One page of records.
#[derive(Debug)]
pub(crate) struct RecordPage {
    pub(crate) records: Vec<(PartitionIndex, Record)>,
    pub(crate) next: Cursor,
    /// The partitions in which the page ends at an open transaction.
    pub(crate) held_back: BTreeSet<PartitionIndex>,
}

/// The partitions that a read covers.
pub struct Selected {
    pub(crate) topic_id: TopicId,
    /// Whether they are all partitions of the topic.
    pub(crate) all: bool,
    pub(crate) online: Vec<PartitionIndex>,
    pub(crate) offline: Vec<PartitionIndex>,
}

impl Selected {
    /// The positions that a cursor has for the offline partitions. The next cursor keeps them.
    pub(crate) fn offline_positions(&self, from: &From) -> Positions {
        let From::Cursor(cursor) = from else {
            return Positions::new();
        };
        let position = |index: &PartitionIndex| Some((*index, *cursor.positions.get(index)?));
        self.offline.iter().filter_map(position).collect()
    }
}

/// Reads a topic on behalf of a caller.
pub struct Reader<'a> {
    pub(crate) reads: &'a Reads,
    pub(crate) context: &'a CallContext,
    pub(crate) topic: &'a TopicName,
    pub(crate) isolation: Isolation,
}

/// What all reads of a node share.
pub struct Reads {
    client: Client,
    monitor: Arc<Monitor>,
    /// Held while records are collected.
    pub turns: Turns,
    /// The same for queues. They can wait for a coordinator, which must not delay other reads.
    pub(crate) queue_turns: Turns,
    pub(crate) queue_watchers: SubjectLimit,
    waiting: Arc<Semaphore>,
    /// Becomes true at shutdown, which ends the waits.
    pub(crate) stop: watch::Receiver<bool>,
}

impl Reads {
    pub(crate) fn new(client: Client, monitor: Arc<Monitor>, waiting_max: usize, stop: watch::Receiver<bool>) -> Self {
        Reads {
            client,
            monitor,
            turns: response_memory::turns(READS_MAX),
            queue_turns: response_memory::queue_turns(QUEUE_READS_MAX),
            queue_watchers: SubjectLimit::new(QUEUE_WATCHERS_MAX),
            waiting: Arc::new(Semaphore::new(waiting_max)),
            stop,
        }
    }

    /// Returns the permit that a request holds while it waits for records.
    pub(crate) fn begin_waiting(&self) -> Result<OwnedSemaphorePermit, Error> {
        self.waiting.clone().try_acquire_owned().or(Err(Error::TooManyWaiting))
    }
}

impl<'a> Reader<'a> {
    /// A reader of committed records.
    pub fn new(reads: &'a Reads, context: &'a CallContext, topic: &'a TopicName) -> Self {
        Reader {
            reads,
            context,
            topic,
            isolation: Isolation::ReadCommitted,
        }
    }

    pub(crate) fn with_isolation(&self, isolation: Isolation) -> Self {
        Reader { isolation, ..*self }
    }

    pub(crate) fn client(&self) -> &Client {
        &self.reads.client
    }

    pub(crate) fn partition(&self, index: PartitionIndex) -> TopicPartition {
        self.topic.partition(index)
    }

    /// Fetches go by name, so a long read would continue at its offsets in a new topic of that name.
    pub(crate) async fn check_same_topic(&self, id: TopicId) -> Result<(), Error> {
        if self.client().topic(self.context, self.topic).await?.id == id {
            return Ok(());
        }
        Err(Error::TopicReplaced(self.topic.clone()))
    }

    /// Returns the partitions of a read that needs all of them.
    pub async fn select(&self, only: Option<PartitionIndex>, from: &From) -> Result<Selected, Error> {
        let selected = self.select_online(only, from).await?;
        self.check_none_offline(&selected.offline)?;
        Ok(selected)
    }

    /// Returns the partitions of a read that can go on without the offline ones.
    pub(crate) async fn select_online(&self, only: Option<PartitionIndex>, from: &From) -> Result<Selected, Error> {
        let deadline = Instant::now() + ELECTION_WAIT_MAX;
        loop {
            let selected = self.select_now(only, from).await?;
            if selected.offline.is_empty() || Instant::now() >= deadline {
                return Ok(selected);
            }
            sleep(ELECTION_CHECK_INTERVAL).await;
        }
    }

    /// A read that has left out partitions ends with this error, so that no client takes it for complete.
    pub(crate) fn check_none_offline(&self, offline: &[PartitionIndex]) -> Result<(), Error> {
        let named = offline.iter().take(OFFLINE_NAMED_MAX);
        let names: Vec<String> = named.map(|index| self.partition(*index).to_string()).collect();
        let subject = match offline.len() {
            0 => return Ok(()),
            1 => format!("{} is", names[0]),
            count => format!("{count} partitions, among them {}, are", names.join(", ")),
        };
        Err(Error::Offline(subject))
    }

    pub(crate) fn check_partition_count(&self, count: usize) -> Result<(), Error> {
        if count > PARTITIONS_MAX {
            return Err(Error::Invalid(format!(
                "topic {} has more than the {PARTITIONS_MAX} partitions that one request can read; select one with `partition`",
                self.topic
            )));
        }
        Ok(())
    }

    async fn select_now(&self, only: Option<PartitionIndex>, from: &From) -> Result<Selected, Error> {
        let topic = self.client().describe_topic(self.context, self.topic).await?;
        if let From::Cursor(Cursor { topic: Some(mark), .. }) = from {
            self.reads.monitor.note_full_cursor();
            if *mark != TopicMark::of(topic.id) {
                return Err(Error::ForeignCursor(self.topic.clone()));
            }
        }
        let there: Vec<PartitionIndex> = topic.partitions.iter().map(|partition| partition.index).collect();
        let (all, wanted) = wanted(&there, only, from)?;
        if let Some(lacking) = wanted.iter().find(|index| !there.contains(index)) {
            return Err(Error::UnknownPartition(format!(
                "topic {} has no partition {lacking}; its partition count is {}",
                self.topic,
                there.len()
            )));
        }
        self.check_partition_count(wanted.len())?;
        let has_leader = |index: &PartitionIndex| topic.partition(*index).is_some_and(|it| it.leader.is_some());
        let (online, offline) = wanted.into_iter().partition(has_leader);
        Ok(Selected {
            topic_id: topic.id,
            all,
            online,
            offline,
        })
    }

    /// Resolves `from` to offsets in the online partitions.
    pub(crate) async fn resolve(&self, selected: &Selected, from: &From) -> Result<Cursor, Error> {
        let wanted = &selected.online;
        if matches!(from, From::Offset(_)) && wanted.len() > 1 {
            let detail = format!(
                "`from=offset:N` requires `partition` because topic {} has {} partitions",
                self.topic,
                wanted.len()
            );
            return Err(Error::Invalid(detail));
        }
        let mut start = Cursor {
            all: selected.all,
            positions: Positions::new(),
            epochs: Epochs::new(),
            topic: Some(TopicMark::of(selected.topic_id)),
        };
        (start.positions, start.epochs) = match from {
            From::Earliest => self.locate(wanted, OffsetSpec::Earliest).await?,
            From::Latest => self.locate(wanted, OffsetSpec::Latest).await?,
            From::Time(time) => self.locate(wanted, OffsetSpec::Time(*time)).await?,
            From::Offset(offset) => {
                start.positions = wanted.iter().map(|index| (*index, *offset)).collect();
                self.within_logs(selected, &start).await?
            }
            From::Cursor(cursor) => self.within_logs(selected, cursor).await?,
        };
        Ok(start)
    }

    /// A partition with no record at or after a time starts at its end.
    pub(crate) async fn locate(
        &self,
        wanted: &[PartitionIndex],
        spec: OffsetSpec,
    ) -> Result<(Positions, Epochs), Error> {
        let mut listed = BTreeMap::new();
        if let OffsetSpec::Time(_) = spec {
            // The ends come first: otherwise a record appended between the two lookups would be skipped.
            listed = self.list_some(wanted, OffsetSpec::Latest).await?;
        }
        for (index, found) in self.list_some(wanted, spec).await? {
            let known = listed.entry(index).or_default();
            *known = found.or(*known);
        }
        let offset = |found: &Option<ListedOffset>| found.map_or(Offset::ZERO, |it| it.offset);
        let epochs = listed
            .iter()
            .filter_map(|(index, found)| Some((*index, found.as_ref()?.leader_epoch?)));
        Ok((
            listed.iter().map(|(index, found)| (*index, offset(found))).collect(),
            epochs.collect(),
        ))
    }

    pub(crate) async fn list(&self, wanted: &[PartitionIndex], spec: OffsetSpec) -> Result<Positions, Error> {
        Ok(self.locate(wanted, spec).await?.0)
    }

    pub(crate) async fn list_some(
        &self,
        wanted: &[PartitionIndex],
        spec: OffsetSpec,
    ) -> Result<BTreeMap<PartitionIndex, Option<ListedOffset>>, Error> {
        let specs = wanted.iter().map(|index| (self.partition(*index), spec)).collect();
        let listed = self.client().list_offsets(self.context, &specs, self.isolation).await;
        let mut offsets = BTreeMap::new();
        for (partition, found) in listed {
            offsets.insert(partition.partition, found?);
        }
        Ok(offsets)
    }

    /// Checks that the positions are in range and that no later leader has lost records before them. Partitions without a
    /// position start at the log start offset.
    async fn within_logs(&self, selected: &Selected, cursor: &Cursor) -> Result<(Positions, Epochs), Error> {
        let starts = self.list(&selected.online, OffsetSpec::Earliest).await?;
        let (ends, mut current_epochs) = self.locate(&selected.online, OffsetSpec::Latest).await?;
        self.check_not_truncated(cursor, &current_epochs).await?;
        let (mut positions, mut epochs) = (cursor.positions.clone(), cursor.epochs.clone());
        positions.retain(|index, _| !selected.offline.contains(index));
        for (index, log_start) in starts {
            let mut log_end = ends.get(&index).copied().unwrap_or(log_start);
            let offset = *positions.entry(index).or_insert(log_start);
            if offset > log_end {
                // An offset behind an open transaction is valid, although it cannot be read yet.
                let (partition, isolation) = (self.partition(index), Isolation::ReadUncommitted);
                log_end = self
                    .client()
                    .position(self.context, &partition, Start::Latest, isolation)
                    .await?;
            }
            if offset < log_start || offset > log_end {
                let error = client::Error::OutOfRange {
                    partition: self.partition(index),
                    offset,
                    log_start,
                    log_end,
                    truncated_to: None,
                };
                return Err(self.with_corrected_cursor(error.into(), cursor).await);
            }
        }
        epochs.append(&mut current_epochs);
        Ok((positions, epochs))
    }

    /// If `error` says that records at `cursor` were deleted, adds a cursor that continues at the log start in each such partition.
    pub(crate) async fn with_corrected_cursor(&self, error: Error, cursor: &Cursor) -> Error {
        let Error::Client(cause) = error else { return error };
        let mut starts = match &cause {
            client::Error::OutOfRange {
                partition,
                offset,
                log_start,
                ..
            } if offset < log_start => Positions::from([(partition.partition, *log_start)]),
            _ => return cause.into(),
        };

        let specs = cursor
            .positions
            .keys()
            .map(|index| (self.partition(*index), OffsetSpec::Earliest))
            .collect();
        for (partition, listed) in self
            .client()
            .list_available_offsets(self.context, &specs, self.isolation)
            .await
        {
            starts.extend(listed.ok().flatten().map(|start| (partition.partition, start.offset)));
        }

        let mut corrected = cursor.clone();
        for (index, start) in starts
            .into_iter()
            .filter(|(index, start)| cursor.positions.get(index) < Some(start))
        {
            corrected.positions.insert(index, start);
            corrected.epochs.remove(&index);
        }

        Error::RecordsLost {
            cause: Box::new(cause),
            cursor: corrected.text(self.reads.monitor.all_read_full_cursors()),
        }
    }

    /// Fails if a leader that is later than the cursor has lost records before one of its positions. The error names the first
    /// such partition, and has a cursor that is corrected in all of them.
    pub(crate) async fn check_not_truncated(&self, cursor: &Cursor, current_epochs: &Epochs) -> Result<(), Error> {
        let (mut corrected, mut first) = (cursor.clone(), None);
        for (index, epoch) in &cursor.epochs {
            self.reads.monitor.note_full_cursor();
            let offset = cursor.positions.get(index);
            let Some(offset) = offset.filter(|_| Some(epoch) < current_epochs.get(index)) else {
                continue;
            };
            let partition = self.partition(*index);
            match self
                .client()
                .check_position(self.context, &partition, *offset, *epoch)
                .await
            {
                Err(
                    error @ client::Error::OutOfRange {
                        truncated_to: Some(end),
                        ..
                    },
                ) => {
                    corrected.positions.insert(*index, end);
                    corrected.epochs.insert(*index, current_epochs[index]);
                    first.get_or_insert(error);
                }
                Ok(()) | Err(client::Error::OutOfRange { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        first.map_or(Ok(()), |error| {
            Err(Error::RecordsLost {
                cause: Box::new(error),
                cursor: corrected.text(true),
            })
        })
    }

    /// Opens a tail at the cursor, sized for about `limit` records.
    async fn tail(&self, cursor: &Cursor, limit: usize, wait: Duration) -> Result<Tail, Error> {
        let share = READ_BYTES_MAX / cursor.positions.len().max(1);
        let guess = limit.saturating_mul(RECORD_BYTES_GUESS).min(share);
        let partition_bytes_max = guess.clamp(*PARTITION_BYTES.start(), *PARTITION_BYTES.end());
        let options = TailOptions {
            partition_bytes_max,
            bytes_max: READ_BYTES_MAX,
            wait,
            ..TailOptions::default()
        };
        self.tail_by(cursor, options).await
    }

    /// Opens a tail at the cursor for a reader that may stall. A cursor over all partitions also gets those that are added.
    pub(crate) async fn long_tail(&self, cursor: &Cursor, wait: Duration) -> Result<Tail, Error> {
        let followed = cursor.all.then(|| (self.topic.clone(), cursor.positions.len()));
        let options = TailOptions {
            partition_bytes_max: LONG_TAIL_BYTES,
            bytes_max: LONG_TAIL_BYTES,
            wait,
            followed_topics: followed.into_iter().collect(),
            ..TailOptions::default()
        };
        self.tail_by(cursor, options).await
    }

    async fn tail_by(&self, cursor: &Cursor, mut options: TailOptions) -> Result<Tail, Error> {
        options.isolation = self.isolation;
        options.memory = Some(Purpose::HttpReads.account());
        let starts = cursor.positions.iter();
        let start = |index, offset| Start::Resume(offset, cursor.epochs.get(index).copied());
        let starts = starts.map(|(index, offset)| (self.partition(*index), start(index, *offset)));
        Ok(self.client().tail(self.context, starts.collect(), options).await?)
    }

    /// What a read of these partitions takes its turn for.
    pub(crate) fn subject(&self, mut partitions: impl Iterator<Item = PartitionIndex>) -> String {
        match (partitions.next(), partitions.next()) {
            (Some(only), None) => self.partition(only).to_string(),
            _ => self.topic.to_string(),
        }
    }

    /// Reads up to `limit` records. If there are none, waits up to `wait` for the first.
    pub(crate) async fn gather(&self, cursor: Cursor, limit: usize, wait: Duration) -> Result<RecordPage, Error> {
        let until = Instant::now() + wait;
        let there = {
            let _turn = self
                .reads
                .turns
                .take(self.subject(cursor.positions.keys().copied()))
                .await;
            let mut tail = self.tail(&cursor, limit, Duration::ZERO).await?;
            let mut gathering = PageBuilder::new(cursor, limit);
            let gathered = timeout(GATHER_WAIT_MAX, gathering.take_all(&mut tail)).await;
            gathered.map_err(|_| Error::Timeout)??;
            // The tail pays for the last records meanwhile.
            response_memory::await_room(gathering.bytes).await;
            gathering.merge()
        };
        if !there.records.is_empty() || wait.is_zero() {
            return Ok(there);
        }

        let _waiting = self.reads.begin_waiting()?;
        let poll_wait = POLL_WAIT.min(wait);
        let mut tail = self.tail(&there.next, limit, poll_wait).await?;
        let mut gathering = PageBuilder::new(there.next, limit);
        gathering.held_back = there.held_back;
        let mut stop: watch::Receiver<bool> = self.reads.stop.clone();
        let first = async {
            tokio::select! {
                first = gathering.take_first(&mut tail) => first,
                () = stopped(&mut stop) => Ok(()),
            }
        };
        if let Ok(first) = timeout_at(until, first).await {
            first?;
            response_memory::await_room(gathering.bytes).await;
        }
        Ok(gathering.merge())
    }
}

/// Returns whether the read covers the whole topic, and the partitions to read.
fn wanted(
    there: &[PartitionIndex],
    only: Option<PartitionIndex>,
    from: &From,
) -> Result<(bool, Vec<PartitionIndex>), Error> {
    let of_cursor = match from {
        From::Cursor(cursor) if !cursor.all => Some(cursor.positions.keys().copied().collect::<Vec<_>>()),
        _ => None,
    };
    match (only, of_cursor, from) {
        (Some(only), Some(of_cursor), _) if of_cursor != [only] => Err(Error::Invalid(
            "the cursor's partitions do not match `partition`".to_owned(),
        )),
        (Some(_), None, From::Cursor(_)) => Err(Error::Invalid(
            "the cursor covers all partitions and cannot be combined with `partition`".to_owned(),
        )),
        (Some(only), _, _) => Ok((false, vec![only])),
        (None, Some(of_cursor), _) => Ok((false, of_cursor)),
        (None, None, From::Cursor(cursor)) => {
            let mut wanted: Vec<PartitionIndex> = cursor.positions.keys().copied().collect();
            wanted.extend(there.iter().filter(|index| !cursor.positions.contains_key(index)));
            Ok((true, wanted))
        }
        (None, None, _) => Ok((true, there.to_vec())),
    }
}

/// The records collected for a response, by partition.
struct PageBuilder {
    /// Gets its positions when the page is complete.
    cursor: Cursor,
    limit: usize,
    partitions: BTreeMap<PartitionIndex, Part>,
    held_back: BTreeSet<PartitionIndex>,
    bytes: usize,
}

struct Part {
    records: VecDeque<Record>,
    /// The next offset after these records.
    next: Offset,
    is_at_end: bool,
}

impl PageBuilder {
    fn new(cursor: Cursor, limit: usize) -> Self {
        let part = |next| Part {
            records: VecDeque::new(),
            next,
            is_at_end: false,
        };
        let partitions = cursor.positions.iter();
        PageBuilder {
            partitions: partitions.map(|(index, next)| (*index, part(*next))).collect(),
            held_back: BTreeSet::new(),
            cursor,
            limit,
            bytes: 0,
        }
    }

    /// Reads until every partition has enough records or is at its end, or one fails.
    async fn take_all(&mut self, tail: &mut Tail) -> Result<(), Error> {
        while !self.has_enough() {
            match tail.next().await {
                Some(Ok(chunk)) => self.take(chunk),
                // Return the records read so far. The next read reports the error.
                Some(Err(_)) if self.bytes > 0 => break,
                Some(Err(error)) => return Err(error.into()),
                None => break,
            }
        }
        Ok(())
    }

    /// Waits for a chunk with records, then adds any chunks that are already available.
    async fn take_first(&mut self, tail: &mut Tail) -> Result<(), Error> {
        while self.bytes == 0 {
            match tail.next().await {
                Some(chunk) => self.take(chunk?),
                None => return Ok(()),
            }
        }
        while !self.has_enough() {
            match timeout(Duration::ZERO, tail.next()).await {
                Ok(Some(Ok(chunk))) => self.take(chunk),
                // Return the records read so far. The next read reports the error.
                _ => break,
            }
        }
        Ok(())
    }

    fn take(&mut self, chunk: Chunk) {
        let Some(part) = self.partitions.get_mut(&chunk.partition.partition) else {
            return;
        };
        self.cursor.note_epoch(&chunk);
        part.next = chunk.next;
        part.is_at_end = chunk.next >= chunk.end;
        if part.is_at_end && chunk.end < chunk.high_watermark {
            self.held_back.insert(chunk.partition.partition);
        } else {
            self.held_back.remove(&chunk.partition.partition);
        }
        self.bytes += chunk.records.iter().map(size_bytes).sum::<usize>();
        part.records.extend(chunk.records);
    }

    fn has_enough(&self) -> bool {
        let is_full = self.bytes >= READ_BYTES_MAX;
        is_full
            || self
                .partitions
                .values()
                .all(|part| part.is_at_end || part.records.len() >= self.limit)
    }

    /// Merges records by timestamp, preserving the order within each partition.
    fn merge(mut self) -> RecordPage {
        let mut records = Vec::new();
        let mut room_bytes = response_memory::page_bytes(usize::MAX);
        while records.len() < self.limit && room_bytes > 0 {
            let heads = self.partitions.iter();
            let first = heads
                .filter_map(|(index, part)| Some((part.records.front()?.timestamp, *index)))
                .min();
            let Some((_, index)) = first else { break };
            let head = self
                .partitions
                .get_mut(&index)
                .and_then(|part| part.records.pop_front());
            room_bytes = room_bytes.saturating_sub(head.as_ref().map_or(0, size_bytes));
            records.extend(head.map(|record| (index, record)));
        }
        let mut held_back = self.held_back;
        held_back.retain(|index| self.partitions.get(index).is_some_and(|part| part.records.is_empty()));
        let positions = self.partitions.into_iter().map(|(index, part)| {
            let next = part.records.front().map_or(part.next, |record| record.offset);
            (index, next)
        });
        let next = Cursor {
            positions: positions.collect(),
            ..self.cursor
        };
        RecordPage {
            records,
            next,
            held_back,
        }
    }
}

/// At least 1, so that empty records count.
pub(crate) fn size_bytes(record: &Record) -> usize {
    1 + record.size_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starts_are_read_as_they_are_written() {
        assert_eq!(From::parse("earliest"), Some(From::Earliest));
        assert_eq!(From::parse("latest"), Some(From::Latest));
        assert_eq!(From::parse("offset:7"), Some(From::Offset(Offset::new(7))));
        assert_eq!(
            From::parse("time:1700000000000"),
            Some(From::Time(Timestamp::from_millis(1_700_000_000_000)))
        );
        for text in [
            "",
            "first",
            "offset",
            "offset:",
            "offset:-1",
            "offset:+1",
            "time:x",
            "offset:9223372036854775808",
        ] {
            assert_eq!(From::parse(text), None, "{text}");
        }
    }

    #[test]
    fn a_cursor_records_whether_it_covers_all_partitions() {
        for text in ["*5,7", "5,7", "3:1", "*", "*5@1,7~00c0ffee", "*~00000000"] {
            assert_eq!(Cursor::parse(text).unwrap().text(true), text);
        }
        assert_eq!(Cursor::parse("*x"), None);
    }

    #[test]
    fn the_short_form_of_a_cursor_has_only_offsets() {
        assert_eq!(Cursor::parse("*5@1,7~00c0ffee").unwrap().text(false), "*5,7");
        for text in ["5~", "5~c0ffee", "5~+0c0ffee", "5~00c0ffee~00c0ffee", "~00c0ffee"] {
            assert_eq!(Cursor::parse(text), None, "{text}");
        }
    }

    fn record(offset: i64, millis: i64) -> Record {
        Record {
            offset: Offset::new(offset),
            timestamp: Timestamp::from_millis(millis),
            key: None,
            value: None,
            headers: Vec::new(),
        }
    }

    fn chunk(partition: i32, records: Vec<Record>, next: i64, end: i64) -> Chunk {
        Chunk {
            partition: TopicPartition {
                topic: TopicName::new("a").unwrap(),
                partition: PartitionIndex::new(partition),
            },
            records,
            next: Offset::new(next),
            epoch: None,
            end: Offset::new(end),
            last_stable_offset: Offset::new(end),
            high_watermark: Offset::new(end),
        }
    }

    fn offsets(gathered: &RecordPage) -> Vec<(i32, i64)> {
        let records = gathered.records.iter();
        records
            .map(|(index, record)| (index.get(), record.offset.get()))
            .collect()
    }

    #[test]
    fn partitions_are_merged_by_time_and_a_cut_is_read_on_from() {
        let mut gathering = PageBuilder::new(Cursor::parse("*0,0").unwrap(), 3);
        gathering.take(chunk(0, vec![record(0, 10), record(1, 30)], 2, 2));
        gathering.take(chunk(1, vec![record(0, 20), record(1, 5), record(2, 40)], 5, 9));
        let gathered = gathering.merge();
        assert_eq!(offsets(&gathered), [(0, 0), (1, 0), (1, 1)]);
        assert_eq!(gathered.next.text(true), "*1,2");
    }

    #[test]
    fn a_partition_is_held_back_only_if_the_page_ends_at_its_open_transaction() {
        for (limit, expected) in [(1, vec![]), (2, vec![PartitionIndex::new(0)])] {
            let mut gathering = PageBuilder::new(Cursor::parse("*0,0").unwrap(), limit);
            gathering.take(Chunk {
                high_watermark: Offset::new(9),
                ..chunk(0, vec![record(0, 10), record(1, 20)], 2, 2)
            });
            gathering.take(chunk(1, Vec::new(), 3, 3));
            assert_eq!(Vec::from_iter(gathering.merge().held_back), expected);
        }
    }

    #[test]
    fn the_cursor_of_a_fully_read_partition_passes_trailing_control_records() {
        let mut gathering = PageBuilder::new(Cursor::parse("3:0").unwrap(), 10);
        assert!(!gathering.has_enough());
        gathering.take(chunk(3, vec![record(0, 10)], 4, 4));
        assert!(gathering.has_enough());
        assert_eq!(gathering.merge().next.text(true), "3:4");
    }
}
