//! DeleteRecords, versions 0–2: advances log start offsets. Offset −1 means the high watermark (KIP-107).
//!
//! The response is sent when all in-sync replicas have the new offset.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use model::causes::describe;
use model::{ErrorCode, Offset};
use network::Answer;
use protocol::messages::delete_records_request::DeleteRecordsRequest;
use protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsResponse, DeleteRecordsTopicResult,
};
use tokio::time::{Instant, timeout_at};

use crate::errors::Refusal;
use crate::handlers::keep_last_entries;
use crate::node::Broker;
use crate::partitions::{Committed, TopicKey};

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=2;
/// The request offset that deletes all committed records.
const HIGH_WATERMARK: i64 = -1;

/// Runs on the blocking pool because it writes checkpoints and deletes segments.
pub(crate) async fn handle(broker: &Arc<Broker>, mut request: DeleteRecordsRequest) -> Answer {
    let entries = request
        .topics
        .iter_mut()
        .map(|topic| (&topic.name, &mut topic.partitions));
    keep_last_entries(entries, |asked| asked.partition_index);
    let named = request.topics.iter().flat_map(|topic| {
        let asked = topic.partitions.iter();
        asked.map(|it| (&*topic.name, it.partition_index))
    });
    broker.commit_acknowledged(named.collect()).await;
    let broker = broker.clone();
    let deadline = Instant::now() + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let started = tokio::task::spawn_blocking(move || {
        let topics = request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|asked| {
                (
                    asked.partition_index,
                    delete(&broker, &topic.name, asked.partition_index, asked.offset),
                )
            });
            (partitions.collect::<Vec<_>>(), topic.name)
        });
        topics.collect::<Vec<_>>()
    });
    // The node is shutting down.
    let Ok(started) = started.await else {
        return Answer::Close;
    };
    let mut response = DeleteRecordsResponse::default();
    for (partitions, name) in started {
        let mut result = DeleteRecordsTopicResult {
            name,
            ..Default::default()
        };
        for (partition_index, started) in partitions {
            let done = await_followers(started, deadline).await;
            result.partitions.push(DeleteRecordsPartitionResult {
                partition_index,
                low_watermark: done.map_or(-1, Offset::get),
                error_code: done.err().unwrap_or(ErrorCode::None).code(),
                ..Default::default()
            });
        }
        response.topics.push(result);
    }
    Answer::now(response)
}

/// The leader's new log start offset, and the wait for its followers.
type Started = Result<(Offset, Option<Committed>), Refusal>;

async fn await_followers(started: Started, deadline: Instant) -> Result<Offset, ErrorCode> {
    let (start, deleted) = started.map_err(|refusal| refusal.code)?;
    if let Some(deleted) = deleted {
        let outcome = timeout_at(deadline, deleted)
            .await
            .map_err(|_| ErrorCode::RequestTimedOut)?;
        outcome.unwrap_or(Err(ErrorCode::NotLeaderOrFollower))?;
    }
    Ok(start)
}

fn delete(broker: &Arc<Broker>, topic: &str, partition: i32, offset: i64) -> Started {
    let partition = broker.leader(TopicKey::Name(topic), partition, None)?;
    if partition.is_internal() {
        return Err(ErrorCode::InvalidTopicException.into());
    }
    // Only tombstones delete records of a compacted topic.
    let options = partition.options();
    if options.compact && !options.delete {
        return Err(ErrorCode::PolicyViolation.into());
    }
    let before = match offset {
        HIGH_WATERMARK => None,
        offset => Some(Offset::from_wire(offset).ok_or(ErrorCode::OffsetOutOfRange)?),
    };
    let deleted = partition.delete_records_before(before)?;
    let start = partition.ends().log_start_offset;
    broker
        .directories()
        .write_log_start(&partition, start)
        .map_err(|error| Refusal::new(ErrorCode::KafkaStorageError, describe(&error)))?;
    Ok((start, deleted))
}
