//! Delivers each batch to its leader once, in queue order, and reports the outcome of every record.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use model::record_batch::{Batch, BatchBuilder, BatchError, BatchHeader, BatchOptions, BatchProducer, Compression};
use model::{ErrorCode, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp, TopicId, TopicName, TopicPartition};
use protocol::messages::init_producer_id_request::InitProducerIdRequest;
use protocol::messages::produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::messages::produce_response::PartitionProduceResponse;
use protocol::{ApiKey, Request, Response, Text};
use tokio::time::{Instant, timeout, timeout_at};

use super::lane::{Lane, Pending, ProducerPosition};
use super::shared_requests::{self, Destination};
use super::transaction::Transaction;
use super::{Acknowledged, EncodedBatch, Inner, RecordError};
use crate::admin::answer_of;
use crate::clock::wire_millis;
use crate::conditional::expect_offset;
use crate::retry::Retry;
use crate::routing::unexpected;
use crate::{CallContext, Client, Error, Target};

/// All in-sync replicas have to have a batch before it is acknowledged.
const ACKS_ALL: i16 = -1;
/// How long unknown-topic errors are retried for a known topic. A new leader may not have its metadata yet.
pub(super) const UNKNOWN_TOPIC_WAIT_MAX: Duration = Duration::from_secs(5);

/// How long storage errors are retried. A full disk stays full, so the caller should get the error soon.
const STORAGE_ERROR_WAIT_MAX: Duration = Duration::from_secs(2);

/// Room for the length, the attributes and the two deltas of an ordinary record.
const RECORD_PREFIX_BYTES: usize = 12;

/// A producer id and epoch from InitProducerId.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Identity {
    pub(super) id: ProducerId,
    pub(super) epoch: ProducerEpoch,
}

impl Identity {
    /// Reads the identity in a response of `api_key`.
    pub(super) fn from_wire(api_key: ApiKey, id: i64, epoch: i16) -> Result<Self, Error> {
        match (ProducerId::from_wire(id), ProducerEpoch::from_wire(epoch)) {
            (Some(id), Some(epoch)) => Ok(Identity { id, epoch }),
            _ => Err(Error::lacking(api_key, "a producer id")),
        }
    }
}

/// The current producer identity. A new one is requested after it is discarded.
#[derive(Default)]
pub(super) struct Identities {
    current: Mutex<Option<Identity>>,
    asking: tokio::sync::Mutex<()>,
}

impl Identities {
    async fn current(&self, client: &Client, context: &CallContext) -> Result<Identity, Error> {
        let known = || *self.current.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(identity) = known() {
            return Ok(identity);
        }
        let _asking = self.asking.lock().await;
        if let Some(identity) = known() {
            return Ok(identity);
        }
        let identity = init_producer_id(client, context).await?;
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = Some(identity);
        Ok(identity)
    }

    fn give_up(&self, identity: Identity) {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        if *current == Some(identity) {
            *current = None;
        }
    }

    pub(super) fn give_up_current(&self) {
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

async fn init_producer_id(client: &Client, context: &CallContext) -> Result<Identity, Error> {
    let request = InitProducerIdRequest {
        transactional_id: None,
        transaction_timeout_ms: i32::MAX,
        ..Default::default()
    };
    let response = client.call(context, Target::AnyBroker, Request::from(request)).await?;
    let response = answer_of!(response, InitProducerId);
    Error::check(response.error_code, None, || "requesting a producer id".to_owned())?;
    Identity::from_wire(ApiKey::InitProducerId, response.producer_id, response.producer_epoch)
}

/// A batch on its way to the leader.
#[derive(Clone, Copy)]
struct Parcel<'a> {
    content: Content<'a>,
    record_count: i32,
    deadline: Instant,
    transaction: Option<&'a Arc<Transaction>>,
}

#[derive(Clone, Copy)]
enum Content<'a> {
    Records(&'a [Pending]),
    Encoded(&'a EncodedBatch),
}

impl<'a> Parcel<'a> {
    /// The records belong to one transaction: the next one begins only when those of its predecessor are delivered, or
    /// are no longer sendable.
    fn of(batch: &'a [Pending]) -> Self {
        let deadline = batch.iter().map(|pending| pending.collector().deadline).min();
        Parcel {
            content: Content::Records(batch),
            record_count: i32::try_from(batch.len()).expect("a batch holds fewer records than an int32 can count"),
            deadline: deadline.unwrap_or_else(Instant::now),
            transaction: batch.first().and_then(|it| it.collector().transaction.as_ref()),
        }
    }
}

/// A batch that is in the log.
struct Appended {
    base_offset: Offset,
    append_time: Option<Timestamp>,
}

/// The error for a batch that was not acknowledged.
struct Failure {
    code: ErrorCode,
    message: Option<Arc<str>>,
    is_retriable: bool,
    outcome_open: bool,
    /// The records that caused the error, by index in the batch.
    records: BTreeMap<usize, Option<Arc<str>>>,
    scope: FailureScope,
}

/// The records that fail together with a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum FailureScope {
    Batch,
    /// Also the remaining records of the same calls for this partition.
    Calls,
    /// Also all queued records for this partition.
    Lane,
}

impl Failure {
    fn error(&self, lane: &Lane) -> Error {
        let what = format!("writing to {}", lane.partition);
        Error::refused(self.code.code(), self.message.as_deref(), what)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure::from(&error)
    }
}

impl From<&Error> for Failure {
    fn from(error: &Error) -> Self {
        let message = match error {
            Error::Refused { what, message, .. } => message.as_ref().unwrap_or(what).as_str().into(),
            other => other.to_string().into(),
        };
        Failure {
            code: error.code(),
            message: Some(message),
            is_retriable: error.is_retriable(),
            outcome_open: error.leaves_outcome_open(),
            records: BTreeMap::new(),
            scope: FailureScope::Batch,
        }
    }
}

impl From<BatchError> for Failure {
    fn from(error: BatchError) -> Self {
        Failure {
            code: ErrorCode::InvalidRecord,
            message: Some(error.to_string().into()),
            is_retriable: false,
            outcome_open: false,
            records: BTreeMap::new(),
            scope: FailureScope::Batch,
        }
    }
}

/// Drains a lane. At most one task drains a lane at a time.
pub(super) async fn drive(producer: Arc<Inner>, lane: Arc<Lane>) {
    let mut position = lane.position.lock().await;
    while let Some(batch) = lane.take_batch(producer.options.batch_bytes_max) {
        let batch = retain_sendable(&lane, batch);
        if !batch.is_empty() {
            deliver(&producer, &lane, &mut position, batch).await;
        }
    }
}

/// Delivers an encoded batch whole, once the lane is idle. Returns its base offset.
pub(super) async fn deliver_encoded(
    producer: &Inner,
    transaction: &Arc<Transaction>,
    encoded: &EncodedBatch,
) -> Result<Offset, Error> {
    let wait = producer.options.delivery_wait_max;
    let header = BatchHeader::parse(&encoded.batch).map_err(|error| Error::Invalid(error.to_string()))?;
    let parcel = Parcel {
        content: Content::Encoded(encoded),
        record_count: header.record_count,
        deadline: Instant::now() + wait,
        transaction: Some(transaction),
    };
    let lane = producer.lane(encoded.partition.clone());
    let Ok(mut position) = timeout_at(parcel.deadline, lane.position.lock()).await else {
        let what = format!("waiting for earlier writes to {}", lane.partition);
        return Err(Error::Timeout { what, waited: wait });
    };
    let appended = append(producer, &lane, &mut position, parcel).await;
    appended
        .map(|it| it.base_offset)
        .map_err(|failure| failure.error(&lane))
}

/// Fails expired or abandoned records and returns the rest.
fn retain_sendable(lane: &Lane, batch: Vec<Pending>) -> Vec<Pending> {
    let is_sendable = |call: &[Pending]| call[0].collector().abort_reason(lane.partition.partition).is_none();
    if batch.chunk_by(Pending::is_of_same_call).all(is_sendable) {
        return batch;
    }
    let mut sendable = Vec::with_capacity(batch.len());
    for pending in batch {
        match pending.collector().abort_reason(lane.partition.partition) {
            Some(error) => pending.settle(Err(error)),
            None => sendable.push(pending),
        }
    }
    sendable
}

/// Delivers a batch. Splits it if the leader reports that it is too large or has invalid records.
async fn deliver(producer: &Inner, lane: &Lane, position: &mut Option<ProducerPosition>, batch: Vec<Pending>) {
    let mut parts = vec![batch];
    while let Some(mut part) = parts.pop() {
        let failure = match append(producer, lane, position, Parcel::of(&part)).await {
            Ok(appended) => {
                acknowledge(lane, &appended, &part);
                continue;
            }
            Err(failure) => failure,
        };
        if failure.scope != FailureScope::Batch {
            give_up(lane, &failure, part, parts.into_iter().flatten());
            return;
        }
        let settled = !failure.outcome_open;
        if settled && size_limit_key(failure.code).is_some() && part.len() > 1 {
            let second = part.split_off(part.len() / 2);
            parts.push(second);
            parts.push(part);
        } else if settled && !failure.records.is_empty() && failure.records.len() < part.len() {
            let (bad, good): (Vec<_>, Vec<_>) = part
                .into_iter()
                .enumerate()
                .partition(|(at, _)| failure.records.contains_key(at));
            for (at, pending) in bad {
                refuse(lane, &failure, failure.records.get(&at).cloned().flatten(), pending);
            }
            parts.push(good.into_iter().map(|(_, pending)| pending).collect());
        } else {
            for (at, pending) in part.into_iter().enumerate() {
                refuse(lane, &failure, failure.records.get(&at).cloned().flatten(), pending);
            }
        }
    }
}

/// Fails a batch, its unsent parts and the affected queued records.
fn give_up(lane: &Lane, failure: &Failure, sent: Vec<Pending>, not_sent: impl Iterator<Item = Pending>) {
    let partition = lane.partition.partition;
    let error = RecordError {
        code: failure.code,
        message: failure.message.clone(),
        partition: Some(partition),
        outcome_open: false,
    };
    for pending in sent {
        pending.collector().give_up(partition, &error);
        refuse(lane, failure, None, pending);
    }
    let reaches_all = failure.scope == FailureScope::Lane;
    let waiting = lane.take_waiting(|pending| reaches_all || pending.collector().abort_reason(partition).is_some());
    for pending in not_sent.chain(waiting) {
        pending.collector().give_up(partition, &error);
        pending.settle(Err(error.clone()));
    }
}

fn acknowledge(lane: &Lane, appended: &Appended, batch: &[Pending]) {
    let mut distances = 0i64..;
    for call in batch.chunk_by(Pending::is_of_same_call) {
        let outcomes = call.iter().zip(&mut distances).map(|(pending, distance)| {
            let acknowledged = Acknowledged {
                partition: lane.partition.partition,
                offset: appended.base_offset.plus(distance),
                timestamp: appended.append_time.unwrap_or(pending.record.timestamp),
            };
            (pending.record.index, Ok(acknowledged))
        });
        call[0].collector().settle(outcomes);
    }
}

fn refuse(lane: &Lane, failure: &Failure, message: Option<Arc<str>>, pending: Pending) {
    let error = RecordError {
        code: failure.code,
        message: message.or_else(|| failure.message.clone()),
        partition: Some(lane.partition.partition),
        outcome_open: failure.outcome_open,
    };
    pending.settle(Err(error));
}

/// Appends a batch, and tells its transaction the result.
async fn append(
    producer: &Inner,
    lane: &Lane,
    position: &mut Option<ProducerPosition>,
    parcel: Parcel<'_>,
) -> Result<Appended, Failure> {
    let result = append_with_retries(producer, lane, position, parcel).await;
    if let Some(transaction) = parcel.transaction {
        match &result {
            Ok(_) => transaction.note_written(),
            // The batch may yet be split. The send call judges the records that remain.
            Err(failure) if rejects_records(failure.code) && !failure.outcome_open => {}
            // This must precede the lane's next batch, which the leader could take for a duplicate of this one.
            Err(failure) => transaction.fail(&failure.error(lane)),
        }
    }
    result
}

/// Retries a batch until it is appended, fails permanently or times out.
async fn append_with_retries(
    producer: &Inner,
    lane: &Lane,
    position: &mut Option<ProducerPosition>,
    parcel: Parcel<'_>,
) -> Result<Appended, Failure> {
    let start = Instant::now();
    let mut retry = Retry::within(parcel.deadline.saturating_duration_since(start));
    let mut storage_retry: Option<Retry> = None;
    // The encoded batch and the producer position written into it.
    let mut sealed: Option<(ProducerPosition, Bytes)> = None;
    let mut outcome_open = false;
    let mut shed = std::pin::pin!(lane.shed.notified());
    loop {
        let (mut has_begun, left) = (false, retry.remaining());
        let attempted = tokio::select! {
            biased;
            () = &mut shed => None,
            attempted = async {
                has_begun = true;
                attempt(producer, lane, position, &mut sealed, parcel, left).await
            } => Some(attempted),
        };
        let Some(attempted) = attempted else {
            outcome_open |= has_begun && sealed.is_some();
            if outcome_open {
                give_up_identity(producer, position, sealed);
            }
            return Err(stalled(outcome_open));
        };
        let mut failure = match attempted {
            Ok(appended) => {
                if let Some((at, _)) = sealed {
                    *position = Some(ProducerPosition {
                        next: at.next.plus(parcel.record_count),
                        ..at
                    });
                }
                return Ok(appended);
            }
            Err(failure) => failure,
        };
        outcome_open |= failure.outcome_open;
        let sequence_lost = is_sequence_lost(failure.code);
        let unknown_for_long = matches!(
            failure.code,
            ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId
        ) && start.elapsed() > UNKNOWN_TOPIC_WAIT_MAX;
        let starts_anew = sequence_lost && !outcome_open && parcel.transaction.is_none();
        let again = (failure.is_retriable || starts_anew) && !unknown_for_long;
        if sequence_lost || (outcome_open && !again) {
            give_up_identity(producer, position, sealed.take());
        }
        let is_storage = failure.code == ErrorCode::KafkaStorageError;
        let paused = if is_storage {
            let wait = STORAGE_ERROR_WAIT_MAX.min(retry.remaining());
            again && storage_retry.get_or_insert_with(|| Retry::within(wait)).pause().await
        } else {
            again && retry.pause().await
        };
        if !paused {
            if outcome_open {
                give_up_identity(producer, position, sealed.take());
            }
            failure.outcome_open = outcome_open;
            failure.scope = match () {
                () if is_storage || unknown_for_long => FailureScope::Lane,
                () if again => FailureScope::Calls,
                () => FailureScope::Batch,
            };
            return Err(failure);
        }
        tracing::debug!(
            topic = %lane.partition.topic, partition = %lane.partition.partition, code = %failure.code,
            "retrying batch"
        );
    }
}

fn stalled(outcome_open: bool) -> Failure {
    Failure {
        code: ErrorCode::RequestTimedOut,
        message: Some("the partition accepts no writes, and other writes need the memory".into()),
        is_retriable: true,
        outcome_open,
        records: BTreeMap::new(),
        scope: FailureScope::Lane,
    }
}

/// Discards the producer id, so that later batches do not continue a sequence that may have a gap.
fn give_up_identity(
    producer: &Inner,
    position: &mut Option<ProducerPosition>,
    sealed: Option<(ProducerPosition, Bytes)>,
) {
    // A transaction fails instead. Its abort raises the epoch unless nothing was sent, and then the position is still valid.
    if producer.transaction.is_some() {
        return;
    }
    if let Some((at, _)) = sealed {
        producer.identities.give_up(at.identity);
    }
    *position = None;
}

/// Whether the leader's producer state differs from the client's.
fn is_sequence_lost(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::OutOfOrderSequenceNumber
            | ErrorCode::UnknownProducerId
            | ErrorCode::InvalidProducerEpoch
            | ErrorCode::InvalidProducerIdMapping
    )
}

/// Whether the error is caused by the content or size of records.
pub(super) fn rejects_records(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::InvalidRecord | ErrorCode::InvalidTimestamp) || size_limit_key(code).is_some()
}

/// Makes one attempt. Encodes the batch if necessary.
async fn attempt(
    producer: &Inner,
    lane: &Lane,
    position: &Option<ProducerPosition>,
    sealed: &mut Option<(ProducerPosition, Bytes)>,
    parcel: Parcel<'_>,
    left: Duration,
) -> Result<Appended, Failure> {
    let Inner {
        client,
        context,
        options,
        ..
    } = producer;
    let records = match sealed {
        Some((_, records)) => records.clone(),
        None => {
            let identity = identity(producer, lane, parcel.transaction, left).await?;
            let at = position
                .filter(|position| position.identity == identity)
                .unwrap_or(ProducerPosition {
                    identity,
                    next: Sequence::ZERO,
                });
            let records = seal(parcel, at, options.compression)?;
            *sealed = Some((at, records.clone()));
            records
        }
    };
    let topic = timeout(left, client.topic(context, &lane.partition.topic)).await;
    let topic = topic.map_err(|_| late("topic metadata", left))??;
    let wait = left.min(client.options().call_wait_max);
    let batch_bytes = records.len();
    let mut partition = PartitionProduceData {
        index: lane.partition.partition.get(),
        records: Some(records),
        ..Default::default()
    };
    let mut topic_id = topic.id;
    if let Content::Encoded(encoded) = parcel.content {
        if topic_id != encoded.topic_id {
            Box::pin(check_topic_id(producer, encoded, left)).await?;
            topic_id = encoded.topic_id;
        }
        if let Some(offset) = encoded.expected_offset {
            expect_offset(&mut partition, offset);
        }
    }
    let target = Target::LeaderOf(lane.partition.clone());
    let row = if let Some(transaction) = parcel.transaction {
        let destination = Destination {
            topic: lane.partition.topic.clone(),
            topic_id,
            leader: topic.partition(lane.partition.partition).and_then(|found| found.leader),
        };
        let answer = shared_requests::produce(transaction, destination, partition, wait).await;
        answer.map_err(|error| Failure::from(&*error))?
    } else {
        let request = produce_request(&lane.partition.topic, topic_id, vec![partition], wait);
        let response = client
            .call_within(context, target.clone(), request.into(), wait)
            .await?;
        let row = rows_of(response)?.remove(&lane.partition.partition.get());
        row.ok_or_else(|| lacking_row(&lane.partition))?
    };
    if row.error_code == ErrorCode::None.code() {
        return appended(lane, &row);
    }
    // Apache Kafka does not explain these errors, so report what the client knows.
    let too_large = ErrorCode::from_code(row.error_code)
        .and_then(size_limit_key)
        .map(|key| format!("the batch of {batch_bytes} bytes exceeds the topic's {key}"));
    let error = Error::refused(
        row.error_code,
        row.error_message.as_deref().or(too_large.as_deref()),
        format!("writing to {}", lane.partition),
    );
    client.invalidate_route(&target, &error);
    Err(refused(error, &row))
}

/// The producer id and epoch for a batch. Adds the partition to the transaction, if there is one.
async fn identity(
    producer: &Inner,
    lane: &Lane,
    transaction: Option<&Arc<Transaction>>,
    left: Duration,
) -> Result<Identity, Failure> {
    let Some(transaction) = transaction else {
        let asked = timeout(left, producer.identities.current(&producer.client, &producer.context)).await;
        return Ok(asked.map_err(|_| late("a producer id", left))??);
    };
    let asked = timeout(left, transaction.include(&lane.partition)).await;
    let included = asked.map_err(|_| late("to add the partition to the transaction", left))?;
    included.map_err(|error| Failure {
        outcome_open: false,
        ..Failure::from(error)
    })
}

/// Fails if the topic was created again. Before version 13, a Produce request does not tell the leader the id.
async fn check_topic_id(producer: &Inner, encoded: &EncodedBatch, left: Duration) -> Result<(), Failure> {
    let name = &encoded.partition.topic;
    let asked = timeout(left, producer.client.ask_topic(&producer.context, name, false)).await;
    if asked.map_err(|_| late("topic metadata", left))??.id == encoded.topic_id {
        return Ok(());
    }
    let what = format!("topic {name} was deleted and created again");
    Err(Failure {
        is_retriable: false,
        ..Failure::from(Error::refused(ErrorCode::UnknownTopicId.code(), None, what))
    })
}

/// A request for one topic that waits for all in-sync replicas.
pub(crate) fn produce_request(
    name: &TopicName,
    id: TopicId,
    partition_data: Vec<PartitionProduceData>,
    wait: Duration,
) -> ProduceRequest {
    let topic = TopicProduceData {
        name: Text::from(name.as_str()),
        topic_id: id,
        partition_data,
        ..Default::default()
    };
    ProduceRequest {
        acks: ACKS_ALL,
        timeout_ms: wire_millis(wait),
        topic_data: vec![topic],
        ..Default::default()
    }
}

/// The topic configuration key behind an error that a smaller batch can avoid.
fn size_limit_key(code: ErrorCode) -> Option<&'static str> {
    match code {
        ErrorCode::MessageTooLarge => Some("max.message.bytes"),
        ErrorCode::RecordListTooLarge => Some("segment.bytes"),
        _ => None,
    }
}

/// The failure for a timeout that expired before anything was sent.
fn late(what: &str, waited: Duration) -> Failure {
    Failure {
        outcome_open: false,
        ..Failure::from(Error::Timeout {
            what: format!("requesting {what}"),
            waited,
        })
    }
}

fn seal(parcel: Parcel<'_>, at: ProducerPosition, compression: Compression) -> Result<Bytes, BatchError> {
    let batch = match parcel.content {
        Content::Records(batch) => batch,
        Content::Encoded(encoded) => return stamp(&encoded.batch, at),
    };
    let producer = BatchProducer {
        id: at.identity.id,
        epoch: at.identity.epoch,
        base_sequence: Some(at.next),
    };
    let mut builder = BatchBuilder::new(BatchOptions {
        compression,
        producer: Some(producer),
        transactional: parcel.transaction.is_some(),
        ..BatchOptions::default()
    });
    builder.reserve(
        batch
            .iter()
            .map(|pending| pending.content().len() + RECORD_PREFIX_BYTES)
            .sum(),
    );
    for pending in batch {
        builder.append_content(pending.record.timestamp, pending.content())?;
    }
    builder.build()
}

/// Copies an encoded batch, with the header of a transactional one.
fn stamp(bytes: &[u8], at: ProducerPosition) -> Result<Bytes, BatchError> {
    let (batch, rest) = Batch::split_first(bytes)?;
    if !rest.is_empty() {
        return Err(BatchError::TrailingBytes(batch.header.record_count));
    }
    let mut header = BatchHeader {
        attributes: batch.header.attributes.with_transactional(),
        producer_id: at.identity.id.get(),
        producer_epoch: at.identity.epoch.get(),
        base_sequence: at.next.get(),
        ..batch.header
    };
    header.seal(batch.payload());
    Ok(Bytes::from([&header.to_bytes()[..], batch.payload()].concat()))
}

/// The rows of the response to a request for one topic, by partition.
pub(super) fn rows_of(response: Response) -> Result<BTreeMap<i32, PartitionProduceResponse>, Error> {
    let Response::Produce(response) = response else {
        return Err(unexpected(ApiKey::Produce));
    };
    let topics = response.responses.into_iter();
    let rows = topics.flat_map(|topic| topic.partition_responses);
    Ok(rows.map(|row| (row.index, row)).collect())
}

pub(super) fn lacking_row(partition: &TopicPartition) -> Error {
    Error::lacking(ApiKey::Produce, format!("partition {partition}"))
}

fn appended(lane: &Lane, row: &PartitionProduceResponse) -> Result<Appended, Failure> {
    let lacking = || {
        Error::lacking(
            ApiKey::Produce,
            format!("the base offset of the batch written to {}", lane.partition),
        )
    };
    Ok(Appended {
        base_offset: Offset::from_wire(row.base_offset).ok_or_else(lacking)?,
        append_time: Timestamp::from_wire(row.log_append_time_ms),
    })
}

fn refused(error: Error, row: &PartitionProduceResponse) -> Failure {
    let mut failure = Failure::from(error);
    // The local copy is intact, so the batch was corrupted in transit.
    failure.is_retriable |= failure.code == ErrorCode::CorruptMessage;
    // A broker that loses leadership while waiting for followers has already appended the batch. A duplicate whose
    // offset is no longer known is also in the log.
    failure.outcome_open |= matches!(
        failure.code,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError | ErrorCode::DuplicateSequenceNumber
    );
    if !failure.outcome_open {
        let to_blame = row.record_errors.iter().filter_map(|record| {
            let message = record.batch_index_error_message.as_deref().map(Arc::from);
            Some((usize::try_from(record.batch_index).ok()?, message))
        });
        failure.records = to_blame.collect();
    }
    failure
}
