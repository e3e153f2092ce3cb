//! An idempotent producer (KIP-98). It partitions records, batches them and delivers each batch once.
//!
//! ```text
//!   send ──► partitioner ──► lane (partition queue) ──► one batch in flight ──► leader, acks=all
//!                             │ records queued meanwhile     │
//!                             └─ form the next batch ◄───────┘
//! ```
//! Invariants:
//! - A lane has at most one batch in flight. Sequences never need adjusting, and records keep the order of the calls.
//! - A retry sends identical bytes, so a leader that already has the batch returns its original offset.
//! - If the outcome of a batch is unknown, the producer id is discarded. Later batches then cannot be mistaken for
//!   duplicates.
//! - All records of a call share one deadline. If delivery to a partition is abandoned, the call's remaining records
//!   for it fail too, so none is written without its predecessors.
//! - [`ProducerOptions::buffer_bytes_max`] limits the queued records. While the buffer is full, each lane still takes one group of
//!   records at a time, so a stalled partition does not stop the others.
//!
//! A [`TransactionalProducer`] uses the same lanes. There, a batch that fails takes its transaction with it, and
//! batches for one leader share a request.

mod delivery;
mod groups;
mod lane;
mod markers;
mod partitioner;
mod session;
mod shared_requests;
#[cfg(test)]
mod tests;
mod transaction;
mod transactional;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use model::record_batch::{Compression, RecordHeader};
use model::{ErrorCode, Offset, PartitionIndex, Timestamp, TopicName, TopicPartition};
use security::Operation;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use crate::Boxed;
use crate::retry::retrying;
use crate::{CallContext, Client, Error, Topic};
use delivery::Identities;
use groups::{Encoded, Group, Groups};
use lane::{Collector, Lane, Pending, Ticket};
use partitioner::Sticky;
use transaction::{CurrentTransaction, Transaction};

pub(crate) use delivery::produce_request;
pub use groups::{Filled, RecordSlot};
pub use transactional::{BatchOutcome, EncodedBatch, TransactionError, TransactionalProducer};

/// The unit of buffer accounting.
const PERMIT_BYTES: usize = 1024;
/// Records are queued in groups, of which at least this many fit into the buffer.
const GROUPS_IN_BUFFER_MIN: usize = 16;
/// How many lanes are kept when they are empty.
const LANES_IDLE_MAX: usize = 10_000;
/// The maximum number of records in one call.
const SEND_RECORDS_MAX: usize = 1_000_000;

/// A partition is stalled if one batch has taken this long.
const STALLED_AFTER: Duration = Duration::from_secs(2);

/// Producer settings.
#[derive(Clone, Debug)]
pub struct ProducerOptions {
    pub compression: Compression,
    /// The maximum batch size before compression. A larger record is sent alone.
    pub batch_bytes_max: usize,
    /// The time limit from the send call to the last attempt (`delivery.timeout.ms`).
    pub delivery_wait_max: Duration,
    /// The maximum size of undelivered records (`buffer.memory`).
    pub buffer_bytes_max: usize,
    /// Whether to create unknown topics, if the cluster allows it.
    pub auto_create_topics: bool,
    /// The topics that earlier producers of the same transactional id may have written to. Before a [`TransactionalProducer`]
    /// starts, it writes any marker that Apache Kafka has lost there.
    pub inherited_topics: Vec<TopicName>,
}

impl Default for ProducerOptions {
    fn default() -> Self {
        ProducerOptions {
            compression: Compression::None,
            batch_bytes_max: 512 * 1024,
            delivery_wait_max: Duration::from_secs(30),
            buffer_bytes_max: 32 * 1024 * 1024,
            auto_create_topics: false,
            inherited_topics: Vec::new(),
        }
    }
}

/// A record to be written.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ProduceRecord {
    /// `None` hashes the key as the Java producer does, or uses the sticky partition if there is no key.
    pub partition: Option<PartitionIndex>,
    /// `None` uses the current time.
    pub timestamp: Option<Timestamp>,
    pub key: Option<Bytes>,
    /// `None`: a tombstone.
    pub value: Option<Bytes>,
    pub headers: Vec<RecordHeader>,
}

/// A record that all in-sync replicas have acknowledged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Acknowledged {
    pub partition: PartitionIndex,
    pub offset: Offset,
    /// The record's timestamp, or the append time if the topic uses `LogAppendTime`.
    pub timestamp: Timestamp,
}

/// The error for a record that was not acknowledged.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{code}{}", message.as_deref().map(|message| format!(" ({message})")).unwrap_or_default())]
pub struct RecordError {
    pub code: ErrorCode,
    pub message: Option<Arc<str>>,
    /// The target partition, if one was selected.
    pub partition: Option<PartitionIndex>,
    /// Whether the record may have been written despite the error.
    pub outcome_open: bool,
}

impl RecordError {
    fn not_sent_in_time(partition: PartitionIndex) -> Self {
        RecordError {
            code: ErrorCode::RequestTimedOut,
            message: Some("the delivery timeout expired before the record was sent".into()),
            partition: Some(partition),
            outcome_open: false,
        }
    }

    /// Whether the topic has refused the record for its content or size, and has certainly not written it.
    #[must_use]
    pub fn is_rejection(&self) -> bool {
        delivery::rejects_records(self.code) && !self.outcome_open
    }
}

/// The delivery result of one record.
pub type Outcome = Result<Acknowledged, RecordError>;

/// An idempotent producer. Clones share its sequences.
#[derive(Clone)]
pub struct Producer {
    inner: Arc<Inner>,
    /// Must have the right to write each record. The batches go out on behalf of the producer's creator.
    caller: CallContext,
    /// Whether a transaction may commit without the records that their topic rejects.
    allows_rejections: bool,
}

pub(crate) struct Inner {
    client: Client,
    context: CallContext,
    options: ProducerOptions,
    room: Arc<Semaphore>,
    lanes: Mutex<BTreeMap<TopicPartition, Arc<Lane>>>,
    sticky: Mutex<BTreeMap<TopicName, Sticky>>,
    identities: Identities,
    /// `None` unless this is part of a [`TransactionalProducer`].
    transaction: Option<Arc<CurrentTransaction>>,
}

/// Fills in the record at an index of a call.
type Fill<'a> = dyn FnMut(usize, RecordSlot<'_>) -> Filled + Send + 'a;

impl Producer {
    #[must_use]
    pub fn new(client: Client, context: CallContext, options: ProducerOptions) -> Self {
        Producer::build(client, context, options, None)
    }

    fn build(
        client: Client,
        context: CallContext,
        options: ProducerOptions,
        transaction: Option<Arc<CurrentTransaction>>,
    ) -> Self {
        let permits = (options.buffer_bytes_max / PERMIT_BYTES).clamp(1, Semaphore::MAX_PERMITS);
        let inner = Inner {
            client,
            context: context.clone(),
            options,
            room: Arc::new(Semaphore::new(permits)),
            lanes: Mutex::default(),
            sticky: Mutex::default(),
            identities: Identities::default(),
            transaction,
        };
        Producer {
            inner: Arc::new(inner),
            caller: context,
            allows_rejections: false,
        }
    }

    /// A clone that writes for another caller.
    #[must_use]
    pub fn for_caller(&self, caller: &CallContext) -> Self {
        Producer {
            inner: self.inner.clone(),
            caller: caller.clone(),
            allows_rejections: self.allows_rejections,
        }
    }

    /// A clone for a caller that handles [rejected](RecordError::is_rejection) records itself, for example as dead
    /// letters. Its transaction can commit without them.
    #[must_use]
    pub fn allowing_rejections(&self) -> Self {
        Producer {
            allows_rejections: true,
            ..self.clone()
        }
    }

    /// The number of partitions that [`Producer::send`] can write to. Creates the topic if `send` would.
    ///
    /// # Errors
    /// If the topic is unknown or access is denied.
    pub async fn partition_count(&self, topic: &TopicName) -> Result<usize, Error> {
        Ok(self.inner.topic(&self.caller, topic).await?.partitions.len())
    }

    /// Fails the records of stalled partitions, so that their memory is free for others. Returns whether any partition had
    /// undelivered records.
    #[must_use]
    pub fn shed_stalled(&self) -> bool {
        let mut is_sending = false;
        for lane in self.inner.lanes.lock().unwrap_or_else(PoisonError::into_inner).values() {
            let since = lane.sending_since();
            is_sending |= since.is_some();
            if since.is_some_and(|since| since.elapsed() >= STALLED_AFTER) {
                lane.shed.notify_waiters();
            }
        }
        is_sending
    }

    /// Writes records to a topic and returns their results in the same order. Records for one partition keep their
    /// order, including across successive calls. Cancelling the call does not withdraw queued records, but it fails
    /// their transaction.
    ///
    /// # Errors
    /// If the topic is unknown, access is denied or there are too many records, or if the transaction has failed or is
    /// ending. Nothing is written in these cases.
    pub fn send<'a>(
        &'a self,
        topic: &'a TopicName,
        records: Vec<ProduceRecord>,
    ) -> Boxed<'a, Result<Vec<Outcome>, Error>> {
        let (count, mut records) = (records.len(), records);
        self.send_each(topic, count, move |index, slot| {
            // The caller's bytes are freed as they are copied.
            slot.fill_with(&std::mem::take(&mut records[index]))
        })
    }

    /// Like [`Producer::send`], for records that the caller has in another form. It calls `fill` once for each index, in order.
    ///
    /// # Errors
    /// See [`Producer::send`].
    pub fn send_each<'a>(
        &'a self,
        topic: &'a TopicName,
        count: usize,
        fill: impl FnMut(usize, RecordSlot<'_>) -> Filled + Send + 'a,
    ) -> Boxed<'a, Result<Vec<Outcome>, Error>> {
        self.send_boxed(topic, count, Box::new(fill))
    }

    fn send_boxed<'a>(
        &'a self,
        topic: &'a TopicName,
        count: usize,
        fill: Box<Fill<'a>>,
    ) -> Boxed<'a, Result<Vec<Outcome>, Error>> {
        Box::pin(async move {
            let participation = self.inner.transaction.as_ref().map(|it| it.get().join()).transpose()?;
            let transaction = participation.as_ref().map(|it| it.transaction.clone());
            let sent = self.send_in(transaction, topic, count, fill).await;
            if let Some(participation) = participation {
                match &sent {
                    Ok(outcomes) => participation.finish(self.first_failure(topic, outcomes).as_ref()),
                    Err(error) => participation.finish(Some(error)),
                }
            }
            sent
        })
    }

    async fn send_in(
        &self,
        transaction: Option<Arc<Transaction>>,
        topic: &TopicName,
        count: usize,
        mut fill: Box<Fill<'_>>,
    ) -> Result<Vec<Outcome>, Error> {
        if count > SEND_RECORDS_MAX {
            return Err(Error::Invalid(format!(
                "cannot send {count} records in one call: the limit is {SEND_RECORDS_MAX}"
            )));
        }
        let deadline = Instant::now() + self.inner.options.delivery_wait_max;
        let found = self.inner.topic(&self.caller, topic).await?;
        let collector = Arc::new(Collector::new(count, deadline, transaction));
        let mut indexes = 0..count;
        while !indexes.is_empty() {
            let groups = self.inner.group(&found, &mut indexes, &mut fill, &collector);
            for (partition, group) in groups.by_partition {
                self.inner.enqueue(&found.name, partition, group, &collector).await;
            }
        }
        drop(fill);
        Ok(collector.outcomes().await)
    }

    /// The first of the outcomes that keeps a transaction from committing.
    fn first_failure(&self, topic: &TopicName, outcomes: &[Outcome]) -> Option<Error> {
        let mut errors = outcomes.iter().filter_map(|outcome| outcome.as_ref().err());
        let error = errors.find(|error| !(self.allows_rejections && error.is_rejection()))?;
        Some(Error::refused(
            error.code.code(),
            error.message.as_deref(),
            format!("writing to {topic}"),
        ))
    }
}

impl Inner {
    async fn topic(&self, caller: &CallContext, name: &TopicName) -> Result<Arc<Topic>, Error> {
        self.client.authorize(caller, Operation::Write, name)?;
        if !self.options.auto_create_topics {
            return self.client.topic(&self.context, name).await;
        }
        match self.client.topic(&self.context, name).await {
            Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => {
                let ask = || self.client.ask_topic(caller, name, true);
                Box::pin(retrying(self.options.delivery_wait_max, ask)).await
            }
            known => known,
        }
    }

    /// Takes about a batch of records.
    fn group(&self, topic: &Topic, indexes: &mut Range<usize>, fill: &mut Fill<'_>, collector: &Collector) -> Groups {
        let bytes_max = self
            .options
            .batch_bytes_max
            .min(self.options.buffer_bytes_max / GROUPS_IN_BUFFER_MIN);
        let mut groups = Groups::default();
        for index in indexes {
            let slot = RecordSlot {
                producer: self,
                topic,
                collector,
                groups: &mut groups,
                index,
            };
            fill(index, slot);
            if groups.size_bytes >= bytes_max {
                break;
            }
        }
        groups
    }

    /// Waits for space in the buffer or the lane. Records that are larger than the buffer reserve all of it.
    async fn make_room(&self, lane: &Lane, size_bytes: usize, deadline: Instant) -> Option<OwnedSemaphorePermit> {
        let total = (self.options.buffer_bytes_max / PERMIT_BYTES).clamp(1, Semaphore::MAX_PERMITS);
        let wanted = size_bytes.div_ceil(PERMIT_BYTES).clamp(1, total);
        let wanted = u32::try_from(wanted).unwrap_or(u32::MAX);
        if let Ok(room) = self.room.clone().try_acquire_many_owned(wanted) {
            return Some(room);
        }

        let either = async {
            tokio::select! {
                biased;
                room = self.room.clone().acquire_many_owned(wanted) => room,
                room = lane.own_room.clone().acquire_owned() => room,
            }
        };
        let waiting = Box::pin(timeout_at(deadline, either));
        Some(waiting.await.ok()?.expect("the semaphore is never closed"))
    }

    async fn enqueue(
        self: &Arc<Self>,
        topic: &TopicName,
        partition: PartitionIndex,
        Group { contents, records }: Group,
        collector: &Arc<Collector>,
    ) {
        let lane = self.lane(topic.partition(partition));
        let size_bytes = records.iter().map(Encoded::size_bytes).sum();
        let room = match collector.abort_reason(partition) {
            Some(error) => Err(error),
            None => self
                .make_room(&lane, size_bytes, collector.deadline)
                .await
                .ok_or_else(|| RecordError::not_sent_in_time(partition)),
        };
        let ticket = match room {
            Ok(room) => Arc::new(Ticket::new(collector.clone(), contents, room)),
            Err(error) => return collector.settle(records.iter().map(|it| (it.index, Err(error.clone())))),
        };
        let pending = records.into_iter().map(|record| Pending {
            record,
            ticket: ticket.clone(),
        });
        if lane.push(pending) {
            tokio::spawn(delivery::drive(self.clone(), lane));
        }
    }

    fn lane(&self, partition: TopicPartition) -> Arc<Lane> {
        let mut lanes = self.lanes.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(lane) = lanes.get(&partition) {
            return lane.clone();
        }
        // A transaction cannot change its producer id, so its lanes are evicted after it has ended.
        if lanes.len() >= LANES_IDLE_MAX && self.transaction.is_none() {
            // An unreferenced lane is empty. Evicting it loses its sequence number, so the producer id must be
            // discarded too.
            lanes.retain(|_, lane| Arc::strong_count(lane) > 1);
            self.identities.give_up_current();
        }
        let lane = Arc::new(Lane::new(partition.clone()));
        lanes.insert(partition, lane.clone());
        lane
    }
}
