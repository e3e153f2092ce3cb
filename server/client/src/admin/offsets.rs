//! Lists partition offsets and deletes records below an offset.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{BrokerId, ErrorCode, LeaderEpoch, Offset, Timestamp, TopicPartition};
use protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::messages::list_offsets_response::ListOffsetsPartitionResponse;
use protocol::{ApiKey, Text};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::answer_of;
use super::probe::{Session, partition_from};
use super::state::refusal;
use crate::topic_rows::{by_topic, with_partitions};
use crate::{CallContext, Client, Error, Isolation, Target};

/// The replica id that identifies a consumer.
const NO_REPLICA: i32 = -1;
/// The DeleteRecords offset that means the high watermark.
const TO_HIGH_WATERMARK: i64 = -1;
const DELETE_WAIT_MS: i32 = 30_000;
/// How long a description waits for a leader that does not answer.
const DISPLAY_WAIT_MAX: Duration = Duration::from_secs(5);

/// Selects the offset to look up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OffsetSpec {
    /// The log start offset.
    Earliest,
    /// The end offset visible at the isolation level.
    Latest,
    /// The offset of the record with the largest timestamp.
    MaxTimestamp,
    /// The offset of the first record at or after this timestamp.
    Time(Timestamp),
}

impl OffsetSpec {
    /// The tagged field in which a partition of a ListOffsets response explains its error, in UTF-8.
    pub const MESSAGE_TAG: u32 = 0x4d45;

    fn wire(self) -> i64 {
        match self {
            OffsetSpec::Latest => -1,
            OffsetSpec::Earliest => -2,
            OffsetSpec::MaxTimestamp => -3,
            OffsetSpec::Time(timestamp) => timestamp.millis().max(0),
        }
    }
}

/// An offset that was found.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ListedOffset {
    pub offset: Offset,
    /// The record's timestamp, for lookups by timestamp.
    pub timestamp: Option<Timestamp>,
    pub leader_epoch: Option<LeaderEpoch>,
}

/// The result for each partition. `None` means that no record matches.
pub type ListedOffsets = BTreeMap<TopicPartition, Result<Option<ListedOffset>, Error>>;

impl Client {
    /// Looks up offsets and returns a result per partition.
    pub async fn list_offsets(
        &self,
        context: &CallContext,
        specs: &BTreeMap<TopicPartition, OffsetSpec>,
        isolation: Isolation,
    ) -> ListedOffsets {
        let wait = self.options().call_wait_max;
        let mut listed = self.list_once(context, specs, isolation, wait).await;
        self.list_again(context, specs, isolation, wait, &mut listed).await;
        listed
    }

    /// Like [`Client::list_offsets`], for descriptions that should appear promptly while a broker is down. A partition
    /// without a leader fails at once, and one whose leader does not answer after a few seconds.
    pub async fn list_available_offsets(
        &self,
        context: &CallContext,
        specs: &BTreeMap<TopicPartition, OffsetSpec>,
        isolation: Isolation,
    ) -> ListedOffsets {
        let start = Instant::now();
        let mut listed = self.list_once(context, specs, isolation, DISPLAY_WAIT_MAX).await;
        let mut led = specs.clone();
        led.retain(
            |name, _| !matches!(listed.get(name), Some(Err(error)) if error.code() == ErrorCode::LeaderNotAvailable),
        );
        let wait = DISPLAY_WAIT_MAX.saturating_sub(start.elapsed());
        self.list_again(context, &led, isolation, wait, &mut listed).await;
        listed
    }

    /// Asks each leader once. The partitions of a leader that does not answer within `wait` have no result.
    async fn list_once(
        &self,
        context: &CallContext,
        specs: &BTreeMap<TopicPartition, OffsetSpec>,
        isolation: Isolation,
        wait: Duration,
    ) -> ListedOffsets {
        let mut listed = ListedOffsets::new();
        let mut by_leader: BTreeMap<BrokerId, Vec<(TopicPartition, OffsetSpec)>> = BTreeMap::new();
        for (partition, spec) in specs {
            match self.leader(context, partition).await {
                Ok(leader) => by_leader.entry(leader).or_default().push((partition.clone(), *spec)),
                Err(error) => {
                    listed.insert(partition.clone(), Err(error));
                }
            }
        }
        let mut asked = JoinSet::new();
        for (leader, specs) in by_leader {
            let (client, context) = (self.clone(), context.clone());
            asked.spawn(async move { client.list_of_leader(&context, leader, specs, isolation, wait).await });
        }
        while let Some(answer) = asked.join_next().await {
            listed.extend(answer.unwrap_or_default());
        }
        listed
    }

    /// Retries partitions individually after a missing result or a transient error. Storage errors are not retried:
    /// they persist and may affect many partitions. All retries together take at most `wait`.
    async fn list_again(
        &self,
        context: &CallContext,
        specs: &BTreeMap<TopicPartition, OffsetSpec>,
        isolation: Isolation,
        wait: Duration,
        listed: &mut ListedOffsets,
    ) {
        let deadline = Instant::now() + wait;
        for (partition, spec) in specs {
            let again = match listed.get(partition) {
                Some(Err(error)) if error.code() == ErrorCode::KafkaStorageError => false,
                Some(Err(error)) => super::is_transient(error) || error.is_unknown_topic(),
                Some(Ok(_)) => false,
                None => true,
            };
            if !again {
                continue;
            }
            if Instant::now() < deadline
                && let Ok(found) = timeout_at(deadline, self.list_offset(context, partition, *spec, isolation)).await
            {
                listed.insert(partition.clone(), found);
            }
            listed.entry(partition.clone()).or_insert_with(|| {
                self.routing().forget_topic(&partition.topic);
                let what = format!("looking up an offset of {partition}");
                Err(refusal(ErrorCode::RequestTimedOut, what, "its leader does not answer"))
            });
        }
    }

    async fn list_of_leader(
        &self,
        context: &CallContext,
        leader: BrokerId,
        specs: Vec<(TopicPartition, OffsetSpec)>,
        isolation: Isolation,
        wait: Duration,
    ) -> ListedOffsets {
        let target = Target::Broker(leader);
        let response = self
            .call_within(context, target, request(&specs, isolation).into(), wait)
            .await;
        let Ok(protocol::Response::ListOffsets(response)) = response else {
            return ListedOffsets::new();
        };
        let mut listed = ListedOffsets::new();
        for topic in response.topics {
            for (partition, row) in with_partitions(&topic.name, &topic.partitions, |it| it.partition_index) {
                let found = found(row, &partition);
                if let Err(error) = &found {
                    self.invalidate_route(&Target::LeaderOf(partition.clone()), error);
                }
                listed.insert(partition, found);
            }
        }
        listed
    }

    /// Resolves `spec` for one partition. Returns `None` if no record matches.
    ///
    /// # Errors
    /// A broker error such as UNKNOWN_TOPIC_OR_PARTITION, or an error from [`Client::call`].
    pub async fn list_offset(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        spec: OffsetSpec,
        isolation: Isolation,
    ) -> Result<Option<ListedOffset>, Error> {
        let request = request(&[(partition.clone(), spec)], isolation);
        self.list_by(context, partition, request).await
    }

    /// The end of the leader's log, including records that are not committed yet.
    ///
    /// # Errors
    /// As for [`Client::list_offset`].
    pub async fn log_end_offset(&self, context: &CallContext, partition: &TopicPartition) -> Result<Offset, Error> {
        let mut request = request(&[(partition.clone(), OffsetSpec::Latest)], Isolation::ReadUncommitted);
        // Only a consumer gets the high watermark.
        request.replica_id = self.local_id().map_or(0, BrokerId::get);
        let found = self.list_by(context, partition, request).await?;
        found
            .map(|it| it.offset)
            .ok_or_else(|| lacking(ApiKey::ListOffsets, partition))
    }

    async fn list_by(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        request: ListOffsetsRequest,
    ) -> Result<Option<ListedOffset>, Error> {
        self.administer(context, Target::LeaderOf(partition.clone()), request, |response| {
            let response = answer_of!(response, ListOffsets);
            let mut rows = response.topics.iter().flat_map(|topic| &topic.partitions);
            let row = rows.find(|row| row.partition_index == partition.partition.get());
            let row = row.ok_or_else(|| lacking(ApiKey::ListOffsets, partition))?;
            found(row, partition)
        })
        .await
    }

    /// Deletes a partition's records below `before`, or all records, and returns the new log start offset.
    ///
    /// # Errors
    /// OFFSET_OUT_OF_RANGE if `before` is above the high watermark, POLICY_VIOLATION if the cleanup policy is only
    /// `compact`, or an error from [`Client::call`].
    pub async fn delete_records(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        before: Option<Offset>,
    ) -> Result<Offset, Error> {
        let rows = vec![DeleteRecordsPartition {
            partition_index: partition.partition.get(),
            offset: before.map_or(TO_HIGH_WATERMARK, Offset::get),
            ..Default::default()
        }];
        let topic = DeleteRecordsTopic {
            name: Text::from(partition.topic.as_str()),
            partitions: rows,
            ..Default::default()
        };
        let request = DeleteRecordsRequest {
            topics: vec![topic],
            timeout_ms: DELETE_WAIT_MS,
            ..Default::default()
        };
        self.administer(context, Target::LeaderOf(partition.clone()), request, |response| {
            let response = answer_of!(response, DeleteRecords);
            let mut rows = response.topics.iter().flat_map(|topic| &topic.partitions);
            let row = rows.find(|row| row.partition_index == partition.partition.get());
            let row = row.ok_or_else(|| lacking(ApiKey::DeleteRecords, partition))?;
            Error::check(row.error_code, None, || format!("deleting records of {partition}"))?;
            Offset::from_wire(row.low_watermark).ok_or_else(|| lacking(ApiKey::DeleteRecords, partition))
        })
        .await
    }
}

fn lacking(api_key: ApiKey, partition: &TopicPartition) -> Error {
    Error::lacking(api_key, format!("partition {partition}"))
}

/// Asks one leader once. Leaves out the partitions for which it has no answer.
pub(super) async fn probe_offsets(
    session: &mut Session,
    led: &[TopicPartition],
    spec: OffsetSpec,
    isolation: Isolation,
) -> BTreeMap<TopicPartition, Offset> {
    let specs: Vec<_> = led.iter().map(|name| (name.clone(), spec)).collect();
    let Some(protocol::Response::ListOffsets(response)) = session.ask(request(&specs, isolation).into()).await else {
        return BTreeMap::new();
    };
    let found = response.topics.iter().flat_map(|topic| {
        let rows = topic.partitions.iter().filter(|row| row.error_code == 0);
        rows.filter_map(|row| partition_from(&topic.name, row.partition_index).zip(Offset::from_wire(row.offset)))
    });
    found.collect()
}

fn request(specs: &[(TopicPartition, OffsetSpec)], isolation: Isolation) -> ListOffsetsRequest {
    let rows = specs.iter().map(|(partition, spec)| {
        let row = ListOffsetsPartition {
            partition_index: partition.partition.get(),
            timestamp: spec.wire(),
            ..Default::default()
        };
        (&partition.topic, row)
    });
    let topics = by_topic(rows).map(|(name, partitions)| ListOffsetsTopic {
        name,
        partitions,
        ..Default::default()
    });
    ListOffsetsRequest {
        replica_id: NO_REPLICA,
        isolation_level: isolation.wire(),
        topics: topics.collect(),
        ..Default::default()
    }
}

fn found(row: &ListOffsetsPartitionResponse, partition: &TopicPartition) -> Result<Option<ListedOffset>, Error> {
    let message = row.unknown_tagged_fields.get(OffsetSpec::MESSAGE_TAG);
    let message = message.and_then(|bytes| std::str::from_utf8(bytes).ok());
    Error::check(row.error_code, message, || {
        format!("looking up an offset of {partition}")
    })?;
    Ok(Offset::from_wire(row.offset).map(|offset| ListedOffset {
        offset,
        timestamp: Timestamp::from_wire(row.timestamp),
        leader_epoch: LeaderEpoch::from_wire(row.leader_epoch),
    }))
}
