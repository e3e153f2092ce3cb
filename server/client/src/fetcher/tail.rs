//! Reads several partitions continuously, with one long poll per leader at a time.
//!
//! ```text
//!   idle partitions ──► grouped by leader ──► Fetch ──► decode ──► bounded channel ──► reader
//!         ▲                                                           │ full: nothing is fetched
//!         └───────────────── next position ◄──────────────────────────┘
//! ```
//! A slow reader pauses fetching. The channel holds at most [`CHUNKS_WAITING_MAX`] chunks with a total of
//! [`WAITING_BYTES_MAX`], or one larger chunk. One response per leader is buffered in addition.
//!
//! A response's size is known only when it arrives. If the memory budget has no room for it, it is dropped and fetched again later.
//! The same goes for the records of compressed batches, which are decoded again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use memory::{Account, Charge, Overdraft};
use model::record_batch::Record;
use model::{BrokerId, LeaderEpoch, Offset, TopicName, TopicPartition};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

use super::decode::{CorruptBatch, Decoded, Decoding, record_bytes};
use super::fetch::{PartitionAnswer, PartitionFetch};
use super::{FetchLimits, Isolation, Start, refuses_position};
use crate::Boxed;
use crate::admin::OffsetSpec;
use crate::retry::retrying;
use crate::{CallContext, Client, Error, Target};

/// The maximum number of queued chunks.
const CHUNKS_WAITING_MAX: usize = 16;
/// The maximum total size of queued chunks. A larger chunk is queued alone.
pub(super) const WAITING_BYTES_MAX: u32 = 256 * 1024;
/// The free queue space required before the next fetch. Responses are decoded in parts of this size, rounded up to
/// whole batches.
const FETCH_ROOM_BYTES: u32 = WAITING_BYTES_MAX / 2;
/// A response of this size never waits for memory, so readers of a quiet topic do not wait behind those with a backlog.
const GRANTED_BYTES_MAX: usize = 4 * 1024;
/// Decoded records of this size never wait for memory either. Nor do those that are at most twice as large as their response.
pub const GRANTED_DECODED_BYTES_MAX: usize = 32 * 1024;
/// How many partitions one tail may read.
const PARTITIONS_MAX: usize = 10_000;
/// The backoff for a partition after a transient error.
const PAUSE: Duration = Duration::from_millis(200);
/// The least time between two looks for added partitions.
const GROWTH_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The action taken when a read position is outside the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum OutOfRange {
    /// The tail ends with [`Error::OutOfRange`].
    #[default]
    Fails,
    /// Continues at the log start offset (`auto.offset.reset=earliest`).
    ToEarliest,
    /// Continues at the end of the log (`auto.offset.reset=latest`).
    ToLatest,
}

/// Settings of a [`Tail`].
#[derive(Clone, Debug)]
pub struct TailOptions {
    /// The maximum bytes per partition in one fetch.
    pub partition_bytes_max: usize,
    /// The maximum total bytes in one fetch.
    pub bytes_max: usize,
    /// The maximum number of records in one chunk.
    pub records_max: usize,
    /// How long the leader waits for records before it sends an empty response.
    pub wait: Duration,
    pub isolation: Isolation,
    pub out_of_range: OutOfRange,
    /// Topics with their partition counts. Partitions that are added to them are read too, from their first offset.
    pub followed_topics: BTreeMap<TopicName, usize>,
    /// Pays for the records until the reader asks for the next ones. A reader that stalls must then drop the tail.
    pub memory: Option<Account>,
}

impl Default for TailOptions {
    fn default() -> Self {
        TailOptions {
            partition_bytes_max: 1024 * 1024,
            bytes_max: 8 * 1024 * 1024,
            records_max: 1000,
            wait: Duration::from_millis(500),
            isolation: Isolation::default(),
            out_of_range: OutOfRange::default(),
            followed_topics: BTreeMap::new(),
            memory: None,
        }
    }
}

/// Records from one partition. There are none if the reader has only passed markers or aborted records, or has found the end.
/// It is at the end if `next >= end`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Chunk {
    pub partition: TopicPartition,
    pub records: Vec<Record>,
    /// The next offset to read.
    pub next: Offset,
    /// As [`super::Fetched::epoch`].
    pub epoch: Option<LeaderEpoch>,
    /// The end offset visible at the reader's isolation level.
    pub end: Offset,
    /// As [`super::Fetched::last_stable_offset`].
    pub last_stable_offset: Offset,
    pub high_watermark: Offset,
}

impl Chunk {
    /// The approximate size in memory. Never zero.
    pub(super) fn size_bytes(&self) -> usize {
        size_of::<Chunk>() + self.records.iter().map(record_bytes).sum::<usize>()
    }
}

/// A queued result.
struct Waiting {
    chunk: Result<Chunk, Error>,
    _room: Option<OwnedSemaphorePermit>,
    memory: Option<Arc<ChunkMemory>>,
}

/// A chunk's records are slices of a response, or of a batch that was decompressed from it.
struct ChunkMemory {
    response: Arc<Charge>,
    decoded: Charge,
    overdraft: Option<Overdraft>,
}

impl ChunkMemory {
    fn new(response: &Arc<Charge>) -> Self {
        ChunkMemory {
            response: response.clone(),
            decoded: response.account().charge(0),
            overdraft: None,
        }
    }

    /// Decodes the next part of the response, and pays for its records.
    async fn decode(&mut self, decoding: &mut Decoding<'_>) -> Result<Decoded, CorruptBatch> {
        let mut before = decoding.clone();
        let mut part = next_part(decoding)?;
        let size_bytes = part.records.iter().map(record_bytes).sum();

        let is_granted = size_bytes <= GRANTED_DECODED_BYTES_MAX.max(2 * self.response.bytes());
        if !is_granted && self.decoded.try_set(size_bytes).is_err() {
            drop(part);
            // The responses of those who wait here may fill the account.
            self.overdraft = self.decoded.await_set_or_overdraw(size_bytes).await;
            part = next_part(&mut before)?;
        }

        self.decoded.set(size_bytes);
        Ok(part)
    }
}

fn next_part(decoding: &mut Decoding<'_>) -> Result<Decoded, CorruptBatch> {
    decoding.part(usize::MAX, FETCH_ROOM_BYTES as usize)
}

/// A continuous read. It stops when dropped.
pub struct Tail {
    chunks: mpsc::Receiver<Waiting>,
    task: JoinHandle<()>,
    /// That of the chunk which the reader has.
    memory: Option<Arc<ChunkMemory>>,
}

impl Drop for Tail {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Tail {
    /// Returns the next chunk. An error ends the stream.
    pub async fn next(&mut self) -> Option<Result<Chunk, Error>> {
        self.memory = None;
        let waiting = self.chunks.recv().await?;
        self.memory = waiting.memory;
        Some(waiting.chunk)
    }

    /// Stops reading and returns the queued chunks.
    #[cfg(test)]
    pub(super) fn waiting(mut self) -> Vec<Chunk> {
        self.task.abort();
        std::iter::from_fn(|| self.chunks.try_recv().ok())
            .map(|waiting| waiting.chunk.unwrap())
            .collect()
    }
}

impl Client {
    /// Reads the partitions from `starts` until the [`Tail`] is dropped. Transient errors are retried, and any other
    /// error ends the tail. A chunk is emitted when a position moves and each time the end is reached.
    ///
    /// # Errors
    /// If a start position cannot be resolved to an offset.
    pub fn tail<'a>(
        &'a self,
        context: &'a CallContext,
        starts: Vec<(TopicPartition, Start)>,
        options: TailOptions,
    ) -> Boxed<'a, Result<Tail, Error>> {
        Box::pin(async move {
            if starts.len() > PARTITIONS_MAX {
                return Err(Error::Invalid(format!(
                    "cannot read {} partitions at once: the limit is {PARTITIONS_MAX}",
                    starts.len()
                )));
            }
            let mut idle = BTreeMap::new();
            for (partition, start) in starts {
                let resolve = || self.locate(context, &partition, start, options.isolation);
                let start = retrying(self.options().call_wait_max, resolve).await?;
                idle.insert(partition, ReadState::at(start));
            }
            self.learn_ends(context, &mut idle, options.isolation).await;
            let (sender, chunks) = mpsc::channel(CHUNKS_WAITING_MAX);
            let driver = Driver {
                client: self.clone(),
                context: context.clone(),
                options,
                idle,
                polls: JoinSet::new(),
                polls_sent: 0,
                growth_checked_at: Instant::now(),
                chunks: sender,
                room: Arc::new(Semaphore::new(WAITING_BYTES_MAX as usize)),
            };
            Ok(Tail {
                chunks,
                task: tokio::spawn(driver.run()),
                memory: None,
            })
        })
    }

    /// Looks up where replicated partitions end. The high watermark in a new leader's Fetch response may be too low,
    /// and a reader that stops there would miss acknowledged records.
    async fn learn_ends(&self, context: &CallContext, partitions: &mut Batch, isolation: Isolation) {
        let mut specs = BTreeMap::new();
        for name in partitions.keys() {
            if let Ok(topic) = self.topic(context, &name.topic).await
                && topic.partition(name.partition).is_some_and(|it| it.replicas.len() > 1)
            {
                specs.insert(name.clone(), OffsetSpec::Latest);
            }
        }
        for (name, listed) in self.list_available_offsets(context, &specs, isolation).await {
            if let (Some(reading), Ok(Some(end))) = (partitions.get_mut(&name), listed) {
                reading.end = end.offset;
            }
        }
    }
}

/// The read state of one partition.
#[derive(Clone, Copy)]
struct ReadState {
    position: Offset,
    epoch: Option<LeaderEpoch>,
    /// The highest end offset seen.
    end: Offset,
    was_at_end: bool,
}

impl ReadState {
    fn at((position, epoch): (Offset, Option<LeaderEpoch>)) -> Self {
        ReadState {
            position,
            epoch,
            end: Offset::ZERO,
            was_at_end: false,
        }
    }
}

type Batch = BTreeMap<TopicPartition, ReadState>;
type PartitionAnswers = Vec<(TopicPartition, Result<PartitionAnswer, Error>)>;

/// A leader's response.
#[derive(Default)]
struct Answers {
    partitions: PartitionAnswers,
    memory: Option<Arc<Charge>>,
}

impl Answers {
    /// `fetch` gets the time for which the leader may wait.
    async fn within_budget<F>(fetch: impl Fn(Duration) -> F, options: &TailOptions) -> Result<Self, Error>
    where
        F: Future<Output = Result<PartitionAnswers, Error>>,
    {
        let mut answers = Answers {
            partitions: fetch(options.wait).await?,
            memory: None,
        };
        let Some(account) = options.memory else {
            return Ok(answers);
        };

        let mut charge = account.charge(0);
        let size_bytes = answers.size_bytes();
        if size_bytes > GRANTED_BYTES_MAX && charge.try_set(size_bytes).is_err() {
            answers.partitions.clear();
            charge.await_set(size_bytes).await;
            answers.partitions = fetch(Duration::ZERO).await?;
        }

        charge.set(answers.size_bytes());
        answers.memory = Some(Arc::new(charge));
        Ok(answers)
    }

    fn size_bytes(&self) -> usize {
        let answers = self.partitions.iter().filter_map(|(_, answer)| answer.as_ref().ok());
        answers.map(|answer| answer.records.len()).sum()
    }
}

struct Driver {
    client: Client,
    context: CallContext,
    options: TailOptions,
    /// Partitions without a fetch in flight.
    idle: Batch,
    polls: JoinSet<(Batch, Result<Answers, Error>)>,
    /// Rotates the first partition of each fetch, because a response may fill up before the last one.
    polls_sent: usize,
    growth_checked_at: Instant,
    chunks: mpsc::Sender<Waiting>,
    /// The unused part of [`WAITING_BYTES_MAX`].
    room: Arc<Semaphore>,
}

impl Driver {
    async fn run(mut self) {
        if let Err(error) = self.read_on().await {
            let failure = Waiting {
                chunk: Err(error),
                _room: None,
                memory: None,
            };
            // The reader may already be dropped.
            let _ = self.chunks.send(failure).await;
        }
    }

    async fn add_new_partitions(&mut self) {
        for (name, known) in &mut self.options.followed_topics {
            let Some(topic) = self.client.grown_topic(&self.context, name, *known).await else {
                continue;
            };

            for added in &topic.partitions[*known..] {
                self.idle
                    .insert(name.partition(added.index), ReadState::at((Offset::ZERO, None)));
            }
            *known = topic.partitions.len();
        }

        self.growth_checked_at = Instant::now();
    }

    /// Runs until a fatal error occurs. Dropping the reader aborts the task.
    async fn read_on(&mut self) -> Result<(), Error> {
        loop {
            self.wait_for_room().await;
            if !self.options.followed_topics.is_empty() && self.growth_checked_at.elapsed() >= GROWTH_CHECK_INTERVAL {
                Box::pin(self.add_new_partitions()).await;
            }
            self.start_polls().await?;
            let Some(done) = self.polls.join_next().await else {
                return Ok(());
            };
            let Ok((batch, answers)) = done else { return Ok(()) };
            match answers {
                Ok(answers) => self.hand_out(batch, answers).await?,
                Err(error) if error.is_retriable() => {
                    for partition in batch.keys() {
                        self.client
                            .invalidate_route(&Target::LeaderOf(partition.clone()), &error);
                    }
                    self.rest(batch);
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits until the queue has space for another fetch.
    async fn wait_for_room(&self) {
        let room = self.room.acquire_many(FETCH_ROOM_BYTES).await;
        drop(room.expect("the semaphore is never closed"));
    }

    /// Sends a poll to each leader for its partitions that are idle.
    async fn start_polls(&mut self) -> Result<(), Error> {
        let mut by_leader: BTreeMap<BrokerId, Batch> = BTreeMap::new();
        let mut leaderless = Batch::new();
        for (partition, reading) in std::mem::take(&mut self.idle) {
            match self.client.leader(&self.context, &partition).await {
                Ok(leader) => {
                    by_leader.entry(leader).or_default().insert(partition, reading);
                }
                // An unknown topic is fatal for readers.
                Err(error) if error.is_retriable() && !error.is_unknown_topic() => {
                    leaderless.insert(partition, reading);
                }
                Err(error) => return Err(error),
            }
        }
        if !leaderless.is_empty() {
            self.rest(leaderless);
        }
        for (leader, batch) in by_leader {
            self.poll(leader, batch);
        }
        Ok(())
    }

    fn poll(&mut self, leader: BrokerId, batch: Batch) {
        let client = self.client.clone();
        let context = self.context.clone();
        let options = self.options.clone();
        let first = self.polls_sent % batch.len().max(1);
        self.polls_sent = self.polls_sent.wrapping_add(1);
        self.polls.spawn(async move {
            let fetch = |wait| {
                let wanted = batch.iter().map(|(partition, reading)| PartitionFetch {
                    partition: partition.clone(),
                    position: reading.position,
                    epoch: reading.epoch,
                    bytes_max: options.partition_bytes_max,
                });
                let mut wanted: Vec<PartitionFetch> = wanted.collect();
                wanted.rotate_left(first);

                let limits = FetchLimits {
                    wait,
                    bytes_max: options.bytes_max,
                    isolation: options.isolation,
                    ..FetchLimits::default()
                };
                client.fetch_from(&context, Target::Broker(leader), wanted, limits)
            };
            let answers = Answers::within_budget(fetch, &options).await;
            (batch, answers)
        });
    }

    /// Delays the next fetch of these partitions.
    fn rest(&mut self, batch: Batch) {
        self.polls.spawn(async move {
            tokio::time::sleep(PAUSE).await;
            (batch, Ok(Answers::default()))
        });
    }

    /// Queues the results for the reader. A fatal error is reported after the records of the other partitions.
    async fn hand_out(&mut self, mut batch: Batch, answers: Answers) -> Result<(), Error> {
        let mut resting = Batch::new();
        let mut failed = None;
        for (partition, answer) in answers.partitions {
            let Some(reading) = batch.remove(&partition) else {
                continue;
            };
            let handed_out = match answer {
                refused if refuses_position(&refused) => {
                    self.reset(&partition, reading, &refused).await.map(|reading| {
                        resting.insert(partition, reading);
                    })
                }
                Ok(answer) => self
                    .hand_out_one(&partition, reading, &answer, answers.memory.as_ref())
                    .await
                    .map(|reading| {
                        // A leader may answer a fetch from beyond the last stable offset without waiting.
                        let is_ahead = reading.position > answer.end;
                        let queue = if is_ahead { &mut resting } else { &mut self.idle };
                        queue.insert(partition, reading);
                    }),
                Err(error) if error.is_retriable() => {
                    self.client
                        .invalidate_route(&Target::LeaderOf(partition.clone()), &error);
                    resting.insert(partition, reading);
                    Ok(())
                }
                Err(error) => Err(error),
            };
            failed = failed.or(handed_out.err());
        }
        if let Some(error) = failed {
            return Err(error);
        }
        // Partitions missing from the response are fetched again.
        self.idle.extend(batch);
        if !resting.is_empty() {
            self.rest(resting);
        }
        Ok(())
    }

    /// Queues the records of one partition, and returns its new state.
    async fn hand_out_one(
        &self,
        partition: &TopicPartition,
        mut reading: ReadState,
        answer: &PartitionAnswer,
        response_memory: Option<&Arc<Charge>>,
    ) -> Result<ReadState, Error> {
        let end = reading.end.max(answer.end);
        let mut decoding = answer.decoding(reading.position, self.options.isolation);
        while !decoding.is_over() {
            let mut memory = response_memory.map(ChunkMemory::new);
            let part = match &mut memory {
                Some(memory) => memory.decode(&mut decoding).await,
                None => next_part(&mut decoding),
            };
            let mut part = part.map_err(|damage| damage.of(partition))?;
            let epoch = reading.epoch.max(part.epoch);
            part.epoch = epoch;
            let is_at_end = part.next >= end;
            let has_news = part.next > reading.position || (is_at_end && !reading.was_at_end);
            if has_news {
                self.hand_out_part(partition, part, end, answer, memory.map(Arc::new))
                    .await;
            }
            reading = ReadState {
                position: decoding.position(),
                epoch,
                end,
                was_at_end: is_at_end,
            };
        }
        Ok(reading)
    }

    /// Splits records into chunks and queues them.
    async fn hand_out_part(
        &self,
        partition: &TopicPartition,
        part: Decoded,
        end: Offset,
        answer: &PartitionAnswer,
        memory: Option<Arc<ChunkMemory>>,
    ) {
        let records_max = self.options.records_max.max(1);
        let Decoded {
            records: mut rest,
            next,
            epoch,
            ..
        } = part;
        loop {
            let after = rest.split_off(records_max.min(rest.len()));
            let next = after.first().map_or(next, |first| first.offset);
            let chunk = Chunk {
                partition: partition.clone(),
                records: rest,
                next,
                epoch,
                end,
                last_stable_offset: answer.last_stable_offset,
                high_watermark: answer.high_watermark,
            };
            self.send(chunk, memory.clone()).await;
            if after.is_empty() {
                return;
            }
            rest = after;
        }
    }

    /// Queues a chunk once there is space.
    async fn send(&self, chunk: Chunk, memory: Option<Arc<ChunkMemory>>) {
        let size_bytes = u32::try_from(chunk.size_bytes()).unwrap_or(u32::MAX);
        let room = self.room.clone();
        let room = room.acquire_many_owned(size_bytes.min(WAITING_BYTES_MAX)).await;
        let room = room.expect("the semaphore is never closed");
        let waiting = Waiting {
            chunk: Ok(chunk),
            _room: Some(room),
            memory,
        };
        // This fails only if the reader is dropped, which aborts the task.
        let _ = self.chunks.send(waiting).await;
    }

    /// Decides where to go on after the leader has refused the position.
    async fn reset(
        &self,
        partition: &TopicPartition,
        reading: ReadState,
        refused: &Result<PartitionAnswer, Error>,
    ) -> Result<ReadState, Error> {
        let (client, context, wait) = (&self.client, &self.context, self.client.options().call_wait_max);
        let recheck = || client.recheck(context, partition, (reading.position, reading.epoch), refused);
        let (error, truncated_to) = match retrying(wait, recheck).await {
            Ok(epoch) => return Ok(ReadState { epoch, ..reading }),
            Err(error @ Error::OutOfRange { truncated_to, .. }) => (error, truncated_to),
            Err(error) => return Err(error),
        };
        let start = match (self.options.out_of_range, truncated_to) {
            (OutOfRange::Fails, _) => return Err(error),
            (_, Some(end)) => Start::Offset(end),
            (OutOfRange::ToEarliest, None) => Start::Earliest,
            (OutOfRange::ToLatest, None) => Start::Latest,
        };
        let start = retrying(wait, || {
            client.locate(context, partition, start, self.options.isolation)
        })
        .await?;
        tracing::info!(
            topic = %partition.topic, partition = %partition.partition, from = %reading.position, to = %start.0,
            "offset out of range, resetting position"
        );
        Ok(ReadState::at(start))
    }
}
