//! Sends one Fetch request to a leader and splits the response by partition.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use model::{Arrivals, ErrorCode, LeaderEpoch, Offset, TopicName, TopicPartition};
use protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use protocol::messages::fetch_response::{AbortedTransaction, FetchResponse, FetchableTopicResponse, PartitionData};
use protocol::{Request, Text};
use tokio::time::sleep;

use super::{FetchLimits, Isolation};
use crate::admin::answer_of;
use crate::clock::wire_millis;
use crate::{CallContext, Client, Error, Target, Topic};

/// The replica id that identifies a consumer.
const NO_REPLICA: i32 = -1;
/// A fetch outside any session (KIP-227).
const NO_SESSION_ID: i32 = 0;
const NO_SESSION_EPOCH: i32 = -1;
/// Others who share the quota may use it up each time.
const THROTTLED_ATTEMPTS_MAX: usize = 100;

/// The fetch parameters for one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct PartitionFetch {
    pub(super) partition: TopicPartition,
    pub(super) position: Offset,
    pub(super) epoch: Option<LeaderEpoch>,
    pub(super) bytes_max: usize,
}

/// The fetch result for one partition.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct PartitionAnswer {
    pub(super) records: Bytes,
    /// The end offset visible at the reader's isolation level.
    pub(super) end: Offset,
    pub(super) last_stable_offset: Offset,
    pub(super) high_watermark: Offset,
    pub(super) log_start: Option<Offset>,
    pub(super) arrivals: Arrivals,
    pub(super) aborted: Vec<AbortedTransaction>,
    /// Set in place of records if the leader lacks the reader's epoch, or a part of it: the last epoch up to that one which
    /// it has, and where that ends.
    pub(super) diverging: Option<(LeaderEpoch, Offset)>,
}

impl Client {
    /// Fetches the partitions from `target`. Returns one result per partition, in any order.
    pub(super) async fn fetch_from(
        &self,
        context: &CallContext,
        target: Target,
        wanted: Vec<PartitionFetch>,
        limits: FetchLimits,
    ) -> Result<Vec<(TopicPartition, Result<PartitionAnswer, Error>)>, Error> {
        let mut topics = Vec::new();
        for name in names(&wanted) {
            topics.push(self.topic(context, &name).await?);
        }
        let mut request = FetchRequest {
            replica_id: NO_REPLICA,
            max_wait_ms: wire_millis(limits.wait),
            min_bytes: 1,
            max_bytes: wire_i32(limits.bytes_max),
            isolation_level: limits.isolation.wire(),
            session_id: NO_SESSION_ID,
            session_epoch: NO_SESSION_EPOCH,
            topics: topics.iter().map(|topic| fetch_topic(topic, &wanted)).collect(),
            ..Default::default()
        };
        if limits.wants_arrivals {
            request.unknown_tagged_fields.push(Arrivals::TAG, Bytes::new());
        }
        // A broker leaves out all partitions while the caller is over its quota. That says nothing about their records.
        for _ in 0..THROTTLED_ATTEMPTS_MAX {
            let response = self
                .call(context, target.clone(), Request::from(request.clone()))
                .await?;
            let response = answer_of!(response, Fetch);
            Error::check(response.error_code, None, || "fetching".to_owned())?;
            match u64::try_from(response.throttle_time_ms) {
                Ok(millis @ 1..) if response.responses.is_empty() => sleep(Duration::from_millis(millis)).await,
                _ => return Ok(answers(response, &topics, limits.isolation)),
            }
        }
        Err(Error::refused(
            ErrorCode::ThrottlingQuotaExceeded.code(),
            None,
            "fetching",
        ))
    }
}

/// Returns the topic names in request order. The order matters because the response may fill up early.
fn names(wanted: &[PartitionFetch]) -> Vec<TopicName> {
    let mut seen = BTreeSet::new();
    let names = wanted.iter().map(|wanted| &wanted.partition.topic);
    names.filter(|name| seen.insert(*name)).cloned().collect()
}

fn fetch_topic(topic: &Topic, wanted: &[PartitionFetch]) -> FetchTopic {
    let partitions = wanted.iter().filter(|wanted| wanted.partition.topic == topic.name);
    FetchTopic {
        topic: Text::from(topic.name.as_str()),
        topic_id: topic.id,
        partitions: partitions
            .map(|wanted| FetchPartition {
                partition: wanted.partition.partition.get(),
                fetch_offset: wanted.position.get(),
                last_fetched_epoch: wanted.epoch.map_or(-1, LeaderEpoch::get),
                partition_max_bytes: wire_i32(wanted.bytes_max),
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    }
}

fn answers(
    response: FetchResponse,
    topics: &[std::sync::Arc<Topic>],
    isolation: Isolation,
) -> Vec<(TopicPartition, Result<PartitionAnswer, Error>)> {
    let mut answers = Vec::new();
    for row in response.responses {
        let Some(topic) = topics.iter().find(|topic| is_of(&row, topic)) else {
            continue;
        };
        for partition in row.partitions {
            let Some(index) = model::PartitionIndex::from_wire(partition.partition_index) else {
                continue;
            };
            let of = topic.name.partition(index);
            let answer = partition_answer(&of, partition, isolation);
            answers.push((of, answer));
        }
    }
    answers
}

/// From version 13, a response identifies topics only by id.
fn is_of(row: &FetchableTopicResponse, topic: &Topic) -> bool {
    if row.topic_id.is_zero() {
        row.topic == topic.name.as_str()
    } else {
        row.topic_id == topic.id
    }
}

fn partition_answer(of: &TopicPartition, row: PartitionData, isolation: Isolation) -> Result<PartitionAnswer, Error> {
    Error::check(row.error_code, None, || format!("fetching from {of}"))?;
    let high_watermark = Offset::from_wire(row.high_watermark).unwrap_or_default();
    let last_stable_offset = Offset::from_wire(row.last_stable_offset).unwrap_or_default();
    let end = match isolation {
        Isolation::ReadUncommitted => high_watermark,
        Isolation::ReadCommitted => last_stable_offset,
    };
    let diverging = &row.diverging_epoch;
    Ok(PartitionAnswer {
        diverging: LeaderEpoch::from_wire(diverging.epoch).zip(Offset::from_wire(diverging.end_offset)),
        arrivals: Arrivals::from_wire(row.unknown_tagged_fields.get(Arrivals::TAG)),
        records: row.records.unwrap_or_default(),
        end,
        last_stable_offset,
        high_watermark,
        log_start: Offset::from_wire(row.log_start_offset),
        aborted: row.aborted_transactions.unwrap_or_default(),
    })
}

fn wire_i32(value: usize) -> i32 {
    i32::try_from(value).unwrap_or(i32::MAX)
}
