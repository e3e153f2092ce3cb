//! DeleteRecords, versions 0–2: advances log start offsets. Offset −1 means the high watermark (KIP-107).

use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{ErrorCode, Offset};
use network::Answer;
use protocol::messages::delete_records_request::DeleteRecordsRequest;
use protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsResponse, DeleteRecordsTopicResult,
};

use crate::errors::{Refusal, describe};
use crate::handlers::keep_last_entries;
use crate::node::Broker;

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
    let broker = broker.clone();
    let done = tokio::task::spawn_blocking(move || answer(&broker, &request)).await;
    // The node is shutting down.
    done.map_or(Answer::Close, Answer::now)
}

fn answer(broker: &Arc<Broker>, request: &DeleteRecordsRequest) -> DeleteRecordsResponse {
    let topics = request.topics.iter().map(|topic| DeleteRecordsTopicResult {
        name: topic.name.clone(),
        partitions: topic
            .partitions
            .iter()
            .map(|asked| {
                let done = delete(broker, &topic.name, asked.partition_index, asked.offset);
                DeleteRecordsPartitionResult {
                    partition_index: asked.partition_index,
                    low_watermark: done.as_ref().map_or(-1, |offset| offset.get()),
                    error_code: done.err().map_or(ErrorCode::None, |refusal| refusal.code).code(),
                    ..Default::default()
                }
            })
            .collect(),
        ..Default::default()
    });
    DeleteRecordsResponse {
        topics: topics.collect(),
        ..Default::default()
    }
}

fn delete(broker: &Arc<Broker>, topic: &str, partition: i32, offset: i64) -> Result<Offset, Refusal> {
    let partition = broker.partitions().by_name(topic, partition)?;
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
    let start = partition.delete_records_before(before)?;
    broker
        .directories()
        .write_log_start(&partition, start)
        .map_err(|error| Refusal::new(ErrorCode::KafkaStorageError, describe(&error)))?;
    Ok(start)
}
