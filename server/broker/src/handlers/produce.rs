//! Produce, versions 3–13: appends one batch to each partition. Batches from requests that arrived together are written
//! together. Versions 0–2 are advertised for librdkafka's feature detection but rejected.
//!
//! - From version 13, topics are identified by id (KIP-516).
//! - acks=0 has no response. Any error closes the connection.
//! - acks=1 responds after the append.
//! - acks=all responds when the high watermark has passed the batch, or fails with REQUEST_TIMED_OUT.
//! - A batch may state the offset that it must get. See [`client::conditional`].
//! - A topic's validator plugin can refuse records. See [`crate::validators`].
//! - Only nodes write to their own topics and to the changelogs of processors.
//! - No batch of an idempotent producer overtakes one that was refused. See [`replication::RefusedBatches`].
//! - A transactional batch is verified with its coordinator. It is acknowledged only when it is committed, also with acks=1.

mod transactional;

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model::record_batch::{Batch, BatchError, BatchHeader, Compression, LENGTH_PREFIX_BYTES};
use model::{ErrorCode, Offset};
use network::{Answer, RequestContext};
use protocol::Text;
use protocol::messages::produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, ProduceResponse, TopicProduceResponse,
};
use replication::{BatchSequence, Produced, ProducerHistory, VerificationGuard};
use storage::{IncomingBatch, Origin, ValidatedBatch};
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::{Instant, timeout_at};

use crate::components::Components;
use crate::errors::Refusal;
use crate::leader_hints;
use crate::node::Broker;
use crate::partitions::{Committed, Partition, TopicKey};
use crate::validators::LoadDeadline;

pub(crate) const VERSIONS: RangeInclusive<i16> = 3..=13;
pub(crate) const ADVERTISED: RangeInclusive<i16> = 0..=13;
/// KIP-110.
const FIRST_WITH_ZSTD: i16 = 7;
const FIRST_WITH_TOPIC_IDS: i16 = 13;
/// The length of the smallest message in any format that Kafka has had.
const STATED_LENGTH_MIN: i32 = 14;
const ACKS_ALL: i16 = -1;

/// A request that has been started.
struct Started {
    context: RequestContext,
    transactional_id: Option<Text>,
    acks: i16,
    deadline: Instant,
    response: ProduceResponse,
    waits: Vec<Wait>,
    failed: bool,
}

/// The position of a batch: the indexes of its request, topic and partition.
type BatchPosition = (usize, usize, usize);

/// A batch that may be appended.
struct Accepted {
    position: BatchPosition,
    partition: Arc<Partition>,
    batch: Bytes,
    sequence: Option<BatchSequence>,
    /// Set if the batch was validated ahead of the append.
    validated: Option<ValidatedBatch>,
    expected_offset: Option<Offset>,
    wait: bool,
    is_transactional: bool,
    /// Set if the batch opens a transaction in its partition.
    guard: Option<VerificationGuard>,
}

/// A pending wait for the high watermark to pass a batch.
struct Wait {
    position: BatchPosition,
    partition: Arc<Partition>,
    reached: Committed,
}

/// Starts the requests in order and returns one answer for each. Batches for the same partition are written together.
pub(crate) async fn handle(
    components: &Arc<Components>,
    requests: Vec<(RequestContext, ProduceRequest)>,
) -> Vec<Answer> {
    let mut started = Vec::with_capacity(requests.len());
    let mut accepted = Vec::with_capacity(requests.len());
    for (context, request) in requests {
        started.push(accept(components, context, request, started.len(), &mut accepted).await);
    }
    if accepted.iter().any(|batch| batch.is_transactional) {
        Box::pin(transactional::verify(components, &mut started, &mut accepted)).await;
    }

    // The sort is stable, so each partition's batches keep their order.
    accepted.sort_by_key(|accepted| Arc::as_ptr(&accepted.partition));
    let go_together = |one: &Accepted, next: &Accepted| {
        Arc::ptr_eq(&one.partition, &next.partition)
            && one.expected_offset.or(next.expected_offset).is_none()
            && !one.is_transactional
            && !next.is_transactional
    };
    for together in accepted.chunk_by(go_together) {
        append_in_order(components, together, &mut started);
    }
    started
        .into_iter()
        .map(|produce| produce.answer(&components.broker))
        .collect()
}

/// Checks each batch of a request and rejects those that must not reach a log.
async fn accept(
    components: &Arc<Components>,
    context: RequestContext,
    request: ProduceRequest,
    request_at: usize,
    accepted: &mut Vec<Accepted>,
) -> Started {
    let version = context.api_version;
    let mut started = Started {
        context,
        transactional_id: request.transactional_id,
        acks: request.acks,
        // The timeout starts now, because a connection awaits its responses one at a time.
        deadline: Instant::now() + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0)),
        response: ProduceResponse::default(),
        waits: Vec::new(),
        failed: false,
    };
    let broker = &components.broker;
    let now = broker.clock().now();
    let mut load_deadline = LoadDeadline::default();
    for (topic_at, topic) in request.topic_data.into_iter().enumerate() {
        let mut partition_responses = Vec::with_capacity(topic.partition_data.len());
        for (partition_at, data) in topic.partition_data.iter().enumerate() {
            let sequence = crate::producer_order::sequence_of(&topic, data);
            let checked = async {
                let (partition, batch) = check(broker, version, request.acks, &topic, data)?;
                let is_transactional = BatchHeader::parse(&batch).is_ok_and(|it| it.attributes.is_transactional());
                if is_transactional && started.transactional_id.is_none() {
                    return Err(ErrorCode::TransactionalIdAuthorizationFailed.into());
                }
                check_writer(components, &started.context, &partition)?;
                let mut validated = components.validator.validate(&batch, &partition.options(), now).await?;
                let validators = &components.topic_validators;
                if let Some(wanted) = partition.schema_validation() {
                    let checked = validated
                        .map_or_else(|| storage::ValidatedBatch::new(&batch, &partition.options(), now), Ok)?;
                    if !validators.has_valid_ids(wanted, &partition, &checked) {
                        Box::pin(validators.check_schemas(wanted, &partition, &batch)).await?;
                    }
                    validated = Some(checked);
                }
                if validators.may_apply(broker, &partition) {
                    // Boxing keeps this large future out of the requests for other topics.
                    validated =
                        Box::pin(validators.judge(broker, &partition, &batch, validated, &mut load_deadline)).await?;
                }
                Ok(Accepted {
                    position: (request_at, topic_at, partition_at),
                    partition,
                    batch,
                    sequence,
                    validated,
                    expected_offset: client::conditional::expected_offset(data)?,
                    // A failover could otherwise lose a part of a transaction that then commits.
                    wait: request.acks == ACKS_ALL || is_transactional,
                    is_transactional,
                    guard: None,
                })
            };
            let response = match checked.await {
                Ok(batch) => {
                    accepted.push(batch);
                    PartitionProduceResponse {
                        index: data.index,
                        ..Default::default()
                    }
                }
                Err(refusal) => {
                    started.failed = true;
                    note_outcome(components, sequence, Some(&refusal));
                    failure(data.index, &refusal)
                }
            };
            partition_responses.push(response);
        }
        started.response.responses.push(TopicProduceResponse {
            name: topic.name,
            topic_id: topic.topic_id,
            partition_responses,
            ..Default::default()
        });
    }
    started
}

fn check(
    broker: &Arc<Broker>,
    version: i16,
    acks: i16,
    topic: &TopicProduceData,
    data: &PartitionProduceData,
) -> Result<(Arc<Partition>, Bytes), Refusal> {
    if !matches!(acks, ACKS_ALL | 0 | 1) {
        return Err(ErrorCode::InvalidRequiredAcks.into());
    }
    let partition = if version >= FIRST_WITH_TOPIC_IDS {
        broker.leader(TopicKey::Id(topic.topic_id), data.index, None)?
    } else {
        broker.leader(TopicKey::Name(&topic.name), data.index, None)?
    };
    if partition.is_internal() {
        return Err(Refusal::new(
            ErrorCode::InvalidTopicException,
            "clients cannot produce to an internal topic",
        ));
    }
    let Some(batch) = data.records.clone() else {
        return Err(Refusal::new(
            ErrorCode::InvalidRequest,
            "the request has no records for this partition",
        ));
    };
    check_format(version, &batch)?;
    if acks == ACKS_ALL {
        partition.check_in_sync_replicas()?;
    }
    Ok((partition, batch))
}

/// Keeps a tool that writes to all topics from deleting processors or corrupting their state. This is no access control: any
/// client can claim the id.
fn check_writer(components: &Components, context: &RequestContext, partition: &Partition) -> Result<(), Refusal> {
    let topic = partition.topic();
    let holds_state = crate::internal_topics::is_own(topic) || components.topic_validators.is_changelog(topic);
    if !holds_state || context.client_id.as_deref() == Some(client::NODE_CLIENT_ID) {
        return Ok(());
    }
    let message = format!("topic {topic} holds the state of the cluster or of a processor; only the nodes write to it");
    Err(Refusal::new(ErrorCode::InvalidTopicException, message))
}

/// Appends the batches for one partition. If the log does not know one of their producers, each batch depends on the
/// outcome of the one before, and is appended alone.
fn append_in_order(components: &Components, together: &[Accepted], started: &mut [Started]) {
    let now = components.broker.clock().monotonic();
    let history = |batch: BatchSequence| together[0].partition.producer_history(batch.producer(), now);
    let mut sequences = together.iter().filter_map(|accepted| accepted.sequence);
    if sequences.all(|batch| history(batch) == ProducerHistory::Known) {
        return append(components, together, started);
    }
    for accepted in together {
        let check = |batch| {
            transactional::check_first_sequence(accepted, history(batch), &started[accepted.position.0])?;
            components.producer_order.check(batch, history(batch), now)
        };
        match accepted.sequence.map_or(Ok(()), check) {
            Ok(()) => append(components, std::slice::from_ref(accepted), started),
            Err(refusal) => {
                note_outcome(components, accepted.sequence, Some(&refusal));
                started[accepted.position.0].refuse(accepted.position, &refusal);
            }
        }
    }
}

fn note_outcome(components: &Components, sequence: Option<BatchSequence>, refusal: Option<&Refusal>) {
    if let Some(batch) = sequence {
        let now = components.broker.clock().monotonic();
        components.producer_order.note(batch, refusal, now);
    }
}

/// Passes batches for one partition to its log.
fn append(components: &Components, together: &[Accepted], started: &mut [Started]) {
    let produced = together.iter().map(|accepted| Produced {
        batch: match &accepted.validated {
            Some(validated) => IncomingBatch::Validated(validated),
            None => IncomingBatch::Raw(&accepted.batch),
        },
        wait: accepted.wait,
    });
    let produced: Vec<_> = produced.collect();
    let Accepted {
        partition,
        expected_offset,
        guard,
        is_transactional,
        ..
    } = &together[0];
    let now = components.broker.clock().now();
    let outcomes = match is_transactional {
        true => vec![partition.append_transactional(produced[0], *guard, *expected_offset, Origin::Client, now)],
        false => partition.append_all(&produced, *expected_offset, Origin::Client, now),
    };
    let log_start_offset = partition.ends().log_start_offset.get();
    for (Accepted { position, sequence, .. }, outcome) in together.iter().zip(outcomes) {
        note_outcome(components, *sequence, outcome.as_ref().err());
        let started = &mut started[position.0];
        let response = &mut started.response.responses[position.1].partition_responses[position.2];
        match outcome {
            Ok((appended, reached)) => {
                response.base_offset = appended.first_offset.get();
                response.log_append_time_ms = appended.log_append_time.map_or(-1, |time| time.millis());
                response.log_start_offset = log_start_offset;
                started.waits.extend(reached.map(|reached| Wait {
                    position: *position,
                    partition: partition.clone(),
                    reached,
                }));
            }
            Err(Refusal {
                code: code @ ErrorCode::ConcurrentTransactions,
                ..
            }) => {
                started.refuse(*position, &transactional::unverified(code, started.context.api_version));
            }
            Err(refusal) => started.refuse(*position, &refusal),
        }
    }
}

impl Started {
    fn refuse(&mut self, (_, topic_at, partition_at): BatchPosition, refusal: &Refusal) {
        let response = &mut self.response.responses[topic_at].partition_responses[partition_at];
        *response = failure(response.index, refusal);
        self.failed = true;
    }

    fn answer(self, broker: &Arc<Broker>) -> Answer {
        match self.acks {
            0 if self.failed => Answer::Close,
            0 => Answer::Nothing,
            _ if self.waits.is_empty() => self.respond(broker),
            _ => Answer::Later(Box::pin(self.await_durable(broker.clone()))),
        }
    }

    /// Waits for the high watermark and fills in the result of each pending batch.
    async fn await_durable(mut self, broker: Arc<Broker>) -> Answer {
        for mut wait in std::mem::take(&mut self.waits) {
            // One sync commits many batches, and only the first of them needs a timer.
            let reached = match wait.reached.try_recv() {
                Err(TryRecvError::Empty) => timeout_at(self.deadline, wait.reached).await.map(Result::ok),
                settled => Ok(settled.ok()),
            };
            let error = match reached {
                Ok(Some(Ok(()))) => continue,
                Ok(Some(Err(code))) => code,
                // The partition was dropped together with its waiters.
                Ok(None) => ErrorCode::NotLeaderOrFollower,
                Err(_) => ErrorCode::RequestTimedOut,
            };
            self.refuse(wait.position, &error.into());
            drop(wait.partition);
        }
        self.respond(&broker)
    }

    fn respond(mut self, broker: &Broker) -> Answer {
        if self.failed {
            leader_hints::add_to_produce(broker, &self.context, &mut self.response);
        }
        Answer::now(self.response)
    }
}

/// Checks what the request format requires of the records. Other faults are found by validation.
fn check_format(version: i16, records: &[u8]) -> Result<(), Refusal> {
    let stated_length = records.get(..LENGTH_PREFIX_BYTES).and_then(<[u8]>::last_chunk);
    if stated_length.is_some_and(|length| i32::from_be_bytes(*length) < STATED_LENGTH_MIN) {
        return Err(ErrorCode::CorruptMessage.into());
    }
    match Batch::split_first(records) {
        Err(BatchError::Truncated { .. }) => Err(Refusal::new(
            ErrorCode::InvalidRecord,
            "the request has no complete record batch for this partition",
        )),
        Ok((batch, _))
            if version < FIRST_WITH_ZSTD && batch.header.attributes.compression() == Ok(Compression::Zstd) =>
        {
            Err(ErrorCode::UnsupportedCompressionType.into())
        }
        _ => Ok(()),
    }
}

fn failure(index: i32, refusal: &Refusal) -> PartitionProduceResponse {
    PartitionProduceResponse {
        index,
        error_code: refusal.code.code(),
        base_offset: -1,
        log_append_time_ms: -1,
        log_start_offset: refusal.log_start_offset.map_or(-1, Offset::get),
        record_errors: refusal
            .record_errors
            .iter()
            .map(|(batch_index, message)| BatchIndexAndErrorMessage {
                batch_index: *batch_index,
                batch_index_error_message: Some(message.as_str().into()),
                ..Default::default()
            })
            .collect(),
        error_message: refusal.message.as_deref().map(Into::into),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests;
