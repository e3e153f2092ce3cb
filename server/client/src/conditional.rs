//! Conditional appends: a batch is written only if the partition ends where the writer expects (compare KIP-27).
//!
//! A writer that has read a partition to its end can thus be sure that nobody wrote in between. The leader decides,
//! because readers cannot: compaction would keep a stale writer's record and remove the valid one before it.
//!
//! The expected offset is a tagged field of the Produce request. Apache Kafka ignores it and appends the batch anyway.
//! The writer then learns of the conflict from the batch's offset.

use std::time::Duration;

use bytes::Bytes;
use model::record_batch::{DecompressionLimit, records};
use model::{ErrorCode, Offset, TopicId, TopicPartition};
use protocol::messages::produce_request::PartitionProduceData;
use protocol::{ApiKey, Request};

use crate::admin::answer_of;
use crate::producer::produce_request;
use crate::retry::Retry;
use crate::{CallContext, Client, Error, FetchLimits, Isolation, Start, Target};

/// Kafka numbers its own tags from 0.
const EXPECTED_OFFSET_TAG: u32 = 0x4d53;
/// The leader's answer if the partition ends at another offset.
pub const CONFLICT: ErrorCode = ErrorCode::OffsetOutOfRange;

/// One batch for one partition.
#[derive(Clone, Debug)]
pub struct ConditionalBatch {
    pub partition: TopicPartition,
    /// Keeps the batch out of a recreated topic.
    pub topic_id: TopicId,
    /// The offset that the first record must get.
    pub offset: Offset,
    pub batch: Bytes,
}

/// The outcome of a conditional append.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use]
pub enum Append {
    /// All in-sync replicas have the batch at the expected offset.
    Committed,
    /// Another writer was first.
    Conflict,
}

/// Reads the condition of a request, if it has one.
///
/// # Errors
/// INVALID_REQUEST if the field does not hold an offset.
pub fn expected_offset(data: &PartitionProduceData) -> Result<Option<Offset>, ErrorCode> {
    let read = |field: &Bytes| Offset::from_wire(i64::from_be_bytes(field[..].try_into().ok()?));
    let field = data.unknown_tagged_fields.get(EXPECTED_OFFSET_TAG);
    field
        .map(|field| read(field).ok_or(ErrorCode::InvalidRequest))
        .transpose()
}

/// Adds the condition to a request.
pub(crate) fn expect_offset(data: &mut PartitionProduceData, offset: Offset) {
    let offset = Bytes::copy_from_slice(&offset.get().to_be_bytes());
    data.unknown_tagged_fields.push(EXPECTED_OFFSET_TAG, offset);
}

impl Client {
    /// Appends a batch at its offset. Retries through changes of leader: the condition rules out a duplicate.
    ///
    /// # Errors
    /// If the leader rejects the batch or cannot be reached. The batch may have been written.
    pub async fn append_at(&self, context: &CallContext, batch: &ConditionalBatch) -> Result<Append, Error> {
        let mut retry = Retry::within(self.options().call_wait_max);
        let mut is_repeated = false;
        loop {
            let error = match self.append_once(context, batch, retry.remaining()).await {
                Ok(Append::Conflict) if is_repeated => return self.read_back(context, batch, retry.remaining()).await,
                Ok(outcome) => return Ok(outcome),
                Err(error) => error,
            };
            self.invalidate_route(&Target::LeaderOf(batch.partition.clone()), &error);
            let is_transient = if error.is_unknown_topic() {
                let known = self.topic(context, &batch.partition.topic).await;
                known.is_ok_and(|topic| topic.id == batch.topic_id)
            } else {
                error.is_retriable() && error.code() != ErrorCode::KafkaStorageError
            };
            if !is_transient || !retry.pause().await {
                return Err(error);
            }
            is_repeated = true;
        }
    }

    async fn append_once(
        &self,
        context: &CallContext,
        batch: &ConditionalBatch,
        wait: Duration,
    ) -> Result<Append, Error> {
        let partition = &batch.partition;
        let mut data = PartitionProduceData {
            index: partition.partition.get(),
            records: Some(batch.batch.clone()),
            ..Default::default()
        };
        expect_offset(&mut data, batch.offset);
        let request = Request::from(produce_request(&partition.topic, batch.topic_id, vec![data], wait));
        let response = self.call(context, Target::LeaderOf(partition.clone()), request).await?;
        let response = answer_of!(response, Produce);
        let mut rows = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        let row = rows
            .next()
            .ok_or_else(|| Error::lacking(ApiKey::Produce, format!("partition {partition}")))?;
        if row.error_code == CONFLICT.code() {
            return Ok(Append::Conflict);
        }
        Error::check(row.error_code, row.error_message.as_deref(), || {
            format!("writing to {partition}")
        })?;
        Ok(if row.base_offset == batch.offset.get() {
            Append::Committed
        } else {
            Append::Conflict
        })
    }

    /// Finds out whether the batch at the expected offset is an earlier attempt whose answer was lost.
    async fn read_back(
        &self,
        context: &CallContext,
        batch: &ConditionalBatch,
        wait: Duration,
    ) -> Result<Append, Error> {
        let limits = FetchLimits {
            records_max: usize::MAX,
            wait,
            // Another writer's open transaction would hide the batch.
            isolation: Isolation::ReadUncommitted,
            ..FetchLimits::default()
        };
        let stored = self
            .fetch(context, &batch.partition, Start::Offset(batch.offset), &limits)
            .await?;
        if stored.records.is_empty() {
            let what = format!("writing to {}", batch.partition);
            return Err(Error::Timeout { what, waited: wait });
        }
        let mut stored = stored.records.into_iter();
        let is_same = records(&batch.batch, DecompressionLimit::DEFAULT).is_ok_and(|mut sent| {
            sent.all(|sent| {
                sent.ok().zip(stored.next()).is_some_and(|(sent, stored)| {
                    (batch.offset.plus(sent.offset.get()), sent.key, sent.value)
                        == (stored.offset, stored.key, stored.value)
                })
            })
        });
        Ok(if is_same { Append::Committed } else { Append::Conflict })
    }
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::record_batch::{BatchBuilder, BatchOptions};

    use super::*;
    use crate::fake_node::{FakeNode, Fault, partition, topic};

    #[tokio::test(start_paused = true)]
    async fn a_retry_tells_its_own_batch_from_that_of_another_writer() {
        let node = FakeNode::with_partitions(1);
        let topic_id = node.state().topics[&topic("first")].id;
        for (fault, offset, value, expected) in [
            (Fault::Refuse(ErrorCode::UnknownTopicId), 0, "a", Append::Committed),
            (
                Fault::RefuseAfter(ErrorCode::NotLeaderOrFollower),
                1,
                "b",
                Append::Committed,
            ),
            (Fault::Refuse(ErrorCode::NotLeaderOrFollower), 1, "c", Append::Conflict),
        ] {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            builder
                .append(Timestamp::from_millis(1), None, Some(value.as_bytes()), &[])
                .unwrap();
            let batch = ConditionalBatch {
                partition: partition("first", 0),
                topic_id,
                offset: Offset::new(offset),
                batch: builder.build().unwrap(),
            };
            node.fail_next(ApiKey::Produce, [fault]);
            let outcome = node.client().append_at(&CallContext::anonymous(), &batch).await;
            assert_eq!(outcome.unwrap(), expected, "{value}");
        }
        assert_eq!(node.values(0), ["a", "b"]);
    }

    #[test]
    fn a_condition_that_is_no_offset_is_refused() {
        for field in [&[][..], &[0; 9], &[0xff; 8]] {
            let mut data = PartitionProduceData::default();
            data.unknown_tagged_fields
                .push(EXPECTED_OFFSET_TAG, Bytes::from_static(field));
            assert_eq!(expected_offset(&data), Err(ErrorCode::InvalidRequest));
        }
    }
}
