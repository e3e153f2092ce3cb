//! ListOffsets, versions 1–11: returns the offset for a timestamp or for a special position in the log.
//!
//! Negative timestamps select special positions (KIP-405, KIP-1005):
//!
//! - −1: the latest offset.
//! - −2: the earliest offset.
//! - −3 (from version 7): the record with the largest timestamp.
//! - −4 (from version 8): the earliest offset on the local disk.
//! - −5 (from version 9): the latest offset in tiered storage.
//! - −6 (from version 11): the earliest offset pending upload to tiered storage.
//!
//! There is no tiered storage, so −4 equals −2, and −5 and −6 return no offset. A new leader withholds the latest
//! offset until it cannot be lower than that of its predecessor (KIP-207). A leader without in-sync followers first
//! syncs the records that it has acknowledged.
//!
//! For a `read_committed` consumer the latest offset is the last stable offset, and no record from there on is found.
//!
//! A lookup by time fails with CORRUPT_MESSAGE if its record may be corrupt. From version 6, a tagged field names the offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use client::admin::OffsetSpec;
use model::{ErrorCode, LeaderEpoch, Timestamp};
use network::{Answer, RequestContext};
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};

use crate::errors::Refusal;
use crate::node::Broker;
use crate::partitions::{FoundOffset, Isolation, TopicKey};
use crate::peers::DEBUGGING_REPLICA_ID;

pub(crate) const VERSIONS: RangeInclusive<i16> = 1..=11;

const FIRST_WITH_LEADER_EPOCHS: i16 = 4;
const FIRST_WITH_OFFSET_NOT_AVAILABLE: i16 = 5;
const FIRST_WITH_TAGGED_FIELDS: i16 = 6;
/// Any other replica id gets the log end offset as the latest, not the high watermark.
const CONSUMER_REPLICA_ID: i32 = -1;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// Each special timestamp and the first version that supports it.
const SPECIAL_TIMESTAMPS: [(i64, i16); 6] = [
    (LATEST, 1),
    (EARLIEST, 1),
    (MAX_TIMESTAMP, 7),
    (EARLIEST_LOCAL, 8),
    (LATEST_TIERED, 9),
    (EARLIEST_PENDING_UPLOAD, 11),
];

/// Runs on the blocking pool because timestamp lookups read from disk.
pub(crate) async fn handle(broker: &Arc<Broker>, context: &RequestContext, request: ListOffsetsRequest) -> Answer {
    let recent = request.topics.iter().flat_map(|topic| {
        let asked = topic.partitions.iter();
        let asked = asked.filter(|it| it.timestamp >= LATEST || it.timestamp == MAX_TIMESTAMP);
        asked.map(|it| (&*topic.name, it.partition_index))
    });
    broker.commit_acknowledged(recent.collect()).await;
    let broker = broker.clone();
    let version = context.api_version;
    let answered = tokio::task::spawn_blocking(move || answer(&broker, version, &request)).await;
    // The node is shutting down.
    answered.map_or(Answer::Close, Answer::now)
}

fn answer(broker: &Arc<Broker>, version: i16, request: &ListOffsetsRequest) -> ListOffsetsResponse {
    let mut seen = BTreeSet::new();
    let mut twice = BTreeSet::new();
    for topic in &request.topics {
        for partition in &topic.partitions {
            if !seen.insert((&*topic.name, partition.partition_index)) {
                twice.insert((&*topic.name, partition.partition_index));
            }
        }
    }
    // Each topic and each partition is answered once, where the request first names it.
    let mut response = ListOffsetsResponse::default();
    let mut positions = BTreeMap::new();
    for topic in &request.topics {
        for asked in &topic.partitions {
            let key = (&*topic.name, asked.partition_index);
            if !seen.remove(&key) {
                continue;
            }
            let found = if twice.contains(&key) {
                Err(ErrorCode::InvalidRequest.into())
            } else {
                find(broker, version, request, topic, asked)
            };
            let position = *positions.entry(&topic.name).or_insert_with(|| {
                response.topics.push(ListOffsetsTopicResponse {
                    name: topic.name.clone(),
                    ..Default::default()
                });
                response.topics.len() - 1
            });
            response.topics[position]
                .partitions
                .push(render(version, asked.partition_index, found));
        }
    }
    response
}

fn find(
    broker: &Arc<Broker>,
    version: i16,
    request: &ListOffsetsRequest,
    topic: &ListOffsetsTopic,
    asked: &ListOffsetsPartition,
) -> Result<Option<FoundOffset>, Refusal> {
    let replica_id = request.replica_id;
    let isolation = match replica_id {
        CONSUMER_REPLICA_ID => Isolation::from_wire(request.isolation_level),
        _ => Isolation::ReadUncommitted,
    };
    let partition = broker.replica(TopicKey::Name(&topic.name), asked.partition_index)?;
    if replica_id != DEBUGGING_REPLICA_ID {
        broker.check_leads(&partition, LeaderEpoch::from_wire(asked.current_leader_epoch))?;
    }
    // Taken before a search. The end of the readable records can only grow during it.
    let latest = match partition.latest_offset() {
        _ if replica_id != CONSUMER_REPLICA_ID => Ok(partition.log_end_offset()),
        Err(ErrorCode::OffsetNotAvailable) if version < FIRST_WITH_OFFSET_NOT_AVAILABLE => {
            Err(ErrorCode::LeaderNotAvailable)
        }
        latest => latest,
    };
    if let Some(time) = Timestamp::from_wire(asked.timestamp) {
        return match partition.offset_at(time, isolation)? {
            None => Ok(latest.map(|_| None)?),
            found => Ok(found),
        };
    }
    if !SPECIAL_TIMESTAMPS
        .iter()
        .any(|(place, since)| *place == asked.timestamp && version >= *since)
    {
        return Err(ErrorCode::UnsupportedVersion.into());
    }
    match asked.timestamp {
        LATEST => {
            // As in Kafka, the last stable offset comes with the current leader epoch.
            let mut found = partition.with_epoch(latest?);
            if isolation == Isolation::ReadCommitted {
                found.offset = found.offset.min(partition.last_stable_offset());
            }
            Ok(Some(found))
        }
        EARLIEST | EARLIEST_LOCAL => Ok(Some(partition.with_epoch(partition.ends().log_start_offset))),
        MAX_TIMESTAMP => {
            latest?;
            partition.offset_of_greatest_time(isolation)
        }
        _ => Ok(None),
    }
}

fn render(
    version: i16,
    partition_index: i32,
    found: Result<Option<FoundOffset>, Refusal>,
) -> ListOffsetsPartitionResponse {
    let mut response = ListOffsetsPartitionResponse {
        partition_index,
        ..Default::default()
    };
    match found {
        Ok(None) => {}
        Ok(Some(found)) => {
            response.offset = found.offset.get();
            response.timestamp = found.time.map_or(-1, Timestamp::millis);
            if version >= FIRST_WITH_LEADER_EPOCHS {
                response.leader_epoch = found.leader_epoch.map_or(-1, LeaderEpoch::get);
            }
        }
        Err(refusal) => {
            response.error_code = refusal.code.code();
            if let Some(message) = refusal.message
                && refusal.code == ErrorCode::CorruptMessage
                && version >= FIRST_WITH_TAGGED_FIELDS
            {
                response
                    .unknown_tagged_fields
                    .push(OffsetSpec::MESSAGE_TAG, message.into());
            }
        }
    }
    response
}
