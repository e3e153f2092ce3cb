//! AlterReplicaLogDirs, versions 1–2: moves partitions between the log directories of this broker (KIP-113).
//!
//! The response is sent when the move has started. DescribeLogDirs shows its progress. Naming the current directory of
//! a partition cancels a running move. A partition that does not exist yet is placed in the requested directory if it
//! is created before the node restarts.
//!
//! | Error | Cause |
//! |---|---|
//! | LOG_DIR_NOT_FOUND | The path is not one of those that DescribeLogDirs returns |
//! | KAFKA_STORAGE_ERROR | The source or target directory is offline or not writable |
//! | UNKNOWN_TOPIC_OR_PARTITION | The partition does not exist |
//! | REPLICA_NOT_AVAILABLE | This broker has no replica of the partition |
//! | INVALID_TOPIC_EXCEPTION | The topic name is too long for the directory name of the future replica |

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use model::causes::describe;
use model::{ErrorCode, PartitionIndex, TopicName, TopicPartition};
use network::Answer;
use protocol::messages::alter_replica_log_dirs_request::AlterReplicaLogDirsRequest;
use protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsResponse,
};
use tracing::{info, warn};

use crate::components::Components;
use crate::node::Broker;
use crate::partitions::LogDirectories;

pub(crate) const VERSIONS: RangeInclusive<i16> = 1..=2;

/// Runs on the blocking pool because it creates the directories of future replicas.
pub(crate) async fn handle(components: &Arc<Components>, request: AlterReplicaLogDirsRequest) -> Answer {
    let components = components.clone();
    let done = tokio::task::spawn_blocking(move || answer(&components, &request)).await;
    // The node is shutting down.
    done.map_or(Answer::Close, Answer::now)
}

fn answer(components: &Arc<Components>, request: &AlterReplicaLogDirsRequest) -> AlterReplicaLogDirsResponse {
    // If a partition is listed twice, the last directory wins.
    let mut wanted: BTreeMap<(&str, i32), &str> = BTreeMap::new();
    for directory in &request.dirs {
        for topic in &directory.topics {
            for partition in &topic.partitions {
                wanted.insert((&topic.name, *partition), &directory.path);
            }
        }
    }
    let mut topics: BTreeMap<&str, Vec<AlterReplicaLogDirPartitionResult>> = BTreeMap::new();
    for ((topic, partition), path) in wanted {
        let code = alter(&components.broker, topic, partition, path)
            .err()
            .unwrap_or(ErrorCode::None);
        let results = topics.entry(topic).or_default();
        results.push(AlterReplicaLogDirPartitionResult {
            partition_index: partition,
            error_code: code.code(),
            ..AlterReplicaLogDirPartitionResult::default()
        });
    }
    components.mover.wake();
    let results = topics
        .into_iter()
        .map(|(name, partitions)| AlterReplicaLogDirTopicResult {
            topic_name: name.into(),
            partitions,
            ..AlterReplicaLogDirTopicResult::default()
        });
    AlterReplicaLogDirsResponse {
        results: results.collect(),
        ..AlterReplicaLogDirsResponse::default()
    }
}

fn alter(broker: &Arc<Broker>, topic: &str, partition: i32, path: &str) -> Result<(), ErrorCode> {
    let named = TopicName::new(topic).ok().zip(PartitionIndex::from_wire(partition));
    let place = named.map(|(topic, partition)| TopicPartition { topic, partition });
    if place.as_ref().is_some_and(LogDirectories::is_name_too_long) {
        return Err(ErrorCode::InvalidTopicException);
    }
    let to = broker.directories().target(path)?;
    let place = place.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let running = match broker.partitions().by_name(topic, partition) {
        Ok(running) => running,
        Err(refusal) if refusal.code == ErrorCode::UnknownTopicOrPartition => {
            let image = broker.view().image;
            let known = image.topics.by_name(topic);
            let is_elsewhere = known.is_some_and(|topic| topic.partitions.contains_key(&place.partition));
            broker.directories().prefer(place, to);
            return Err(match is_elsewhere {
                true => ErrorCode::ReplicaNotAvailable,
                false => ErrorCode::UnknownTopicOrPartition,
            });
        }
        Err(refusal) => return Err(refusal.code),
    };
    if running.is_offline() {
        return Err(ErrorCode::KafkaStorageError);
    }
    match broker.directories().request_move(&place, running.topic_id(), to) {
        Ok(true) => {
            info!(topic, partition, directory = path, "log move requested");
            Ok(())
        }
        Ok(false) => Ok(()),
        Err(error) => {
            let error = describe(&error);
            warn!(topic, partition, directory = path, error, "cannot move the log");
            Err(ErrorCode::KafkaStorageError)
        }
    }
}
