//! Reports the directory of each log to the controller if the controller has no directory, or a different one, on
//! record (KIP-858). The controller uses the assignments to find the partitions of a failed directory.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use metadata::image::Image;
use model::{BrokerId, DirectoryId, ErrorCode, PartitionIndex, TopicId};
use protocol::messages::assign_replicas_to_dirs_request::{
    AssignReplicasToDirsRequest, DirectoryData, PartitionData, TopicData,
};
use protocol::messages::assign_replicas_to_dirs_response::AssignReplicasToDirsResponse;
use protocol::{Request, Response};
use replication::PartitionKey;
use tokio::sync::Notify;
use tokio::time::sleep;
use tracing::{debug, info, warn};

use crate::node::Broker;

/// The delay before a request to the controller is retried.
const RETRY_WAIT: Duration = Duration::from_secs(1);
/// The maximum number of partitions per request, as in Kafka.
const PARTITIONS_MAX: usize = 2250;

/// The assignments not yet reported. Bounded by the number of partitions on this broker.
#[derive(Default)]
pub(crate) struct Assignments {
    /// Assignments of partitions whose metadata image this broker has not published yet.
    staged: Mutex<BTreeMap<PartitionKey, DirectoryId>>,
    pending: Mutex<BTreeMap<PartitionKey, DirectoryId>>,
    something: Notify,
}

impl Assignments {
    /// Stages the directory of a log. It is reported after the next [`Assignments::release`].
    pub(crate) fn add(&self, topic_id: TopicId, index: PartitionIndex, directory: DirectoryId) {
        let mut staged = self.staged.lock().unwrap_or_else(PoisonError::into_inner);
        staged.insert((topic_id, index), directory);
    }

    /// Reports the new directory of a moved log immediately. The partition is already in this broker's image.
    pub(crate) fn tell(&self, topic_id: TopicId, index: PartitionIndex, directory: DirectoryId) {
        self.put([((topic_id, index), directory)], true);
    }

    /// Queues the staged assignments. Called once this broker has published the image that contains them.
    pub(crate) fn release(&self) {
        let staged = std::mem::take(&mut *self.staged.lock().unwrap_or_else(PoisonError::into_inner));
        if !staged.is_empty() {
            self.put(staged, true);
        }
    }

    /// Queues assignments. If a partition is already queued, the newer assignment wins.
    fn put(&self, assigned: impl IntoIterator<Item = (PartitionKey, DirectoryId)>, is_newer: bool) {
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        for (place, directory) in assigned {
            if is_newer {
                pending.insert(place, directory);
            } else {
                pending.entry(place).or_insert(directory);
            }
        }
        self.something.notify_one();
    }

    fn take(&self) -> BTreeMap<PartitionKey, DirectoryId> {
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        let next = pending.keys().nth(PARTITIONS_MAX).copied();
        let rest = next.map(|next| pending.split_off(&next)).unwrap_or_default();
        std::mem::replace(&mut *pending, rest)
    }
}

/// Reports assignments until the task is aborted, with one request in flight at a time.
pub(crate) async fn report_to_controller(broker: Arc<Broker>, assignments: Arc<Assignments>) {
    loop {
        let assigned = assignments.take();
        if assigned.is_empty() {
            assignments.something.notified().await;
            continue;
        }
        let image = broker.view().image;
        let Some(request) = request(broker.id(), broker.epoch(), &image, &assigned) else {
            continue;
        };
        let done = match broker.controller().call(Request::from(request)).await {
            Ok(Response::AssignReplicasToDirs(response)) => is_taken(&response),
            Ok(_) => false,
            Err(error) => {
                warn!(%error, partitions = assigned.len(), "cannot send log directory assignments to the controller");
                false
            }
        };
        if !done {
            assignments.put(assigned, false);
            sleep(RETRY_WAIT).await;
        }
    }
}

/// Builds the request. Returns `None` if no assignment still needs to be reported.
fn request(
    broker: BrokerId,
    broker_epoch: i64,
    image: &Image,
    assigned: &BTreeMap<PartitionKey, DirectoryId>,
) -> Option<AssignReplicasToDirsRequest> {
    let mut directories: BTreeMap<DirectoryId, BTreeMap<TopicId, Vec<PartitionData>>> = BTreeMap::new();
    for ((topic_id, index), directory) in assigned {
        let topic = image.topics.by_id(*topic_id);
        let partition = topic.and_then(|topic| topic.partitions.get(index));
        let to_tell = partition.is_some_and(|partition| {
            partition.replicas.contains(&broker)
                && (partition.directory_of(broker) != *directory || partition.leader.is_none())
        });
        if to_tell {
            let topics = directories.entry(*directory).or_default();
            topics.entry(*topic_id).or_default().push(PartitionData {
                partition_index: index.get(),
                ..PartitionData::default()
            });
        }
    }
    let directories = directories.into_iter().map(|(id, topics)| DirectoryData {
        id,
        topics: topics
            .into_iter()
            .map(|(topic_id, partitions)| TopicData {
                topic_id,
                partitions,
                ..TopicData::default()
            })
            .collect(),
        ..DirectoryData::default()
    });
    let directories: Vec<DirectoryData> = directories.collect();
    (!directories.is_empty()).then(|| AssignReplicasToDirsRequest {
        broker_id: broker.get(),
        broker_epoch,
        directories,
        ..AssignReplicasToDirsRequest::default()
    })
}

/// Whether the controller processed the request. A partition-level error means that the assignment is obsolete: the
/// topic was deleted, or the replica moved to another broker.
fn is_taken(response: &AssignReplicasToDirsResponse) -> bool {
    if response.error_code != ErrorCode::None.code() {
        warn!(
            code = response.error_code,
            "the controller rejected the log directory assignments"
        );
        return false;
    }
    for directory in &response.directories {
        for topic in &directory.topics {
            for partition in &topic.partitions {
                let (index, code) = (partition.partition_index, partition.error_code);
                if code == ErrorCode::None.code() {
                    debug!(topic_id = %topic.topic_id, partition = index, directory = %directory.id, "assigned");
                } else {
                    info!(topic_id = %topic.topic_id, partition = index, code, "log directory assignment rejected");
                }
            }
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use model::TopicName;

    use super::*;

    #[test]
    fn only_what_the_controller_does_not_know_is_told_and_the_newest_word_counts() {
        let assignments = Assignments::default();
        let (topic_id, one, two) = (
            TopicId::from_bytes([1; 16]),
            DirectoryId::from_bytes([2; 16]),
            DirectoryId::from_bytes([3; 16]),
        );
        assignments.add(topic_id, PartitionIndex::new(0), one);
        assert!(assignments.take().is_empty(), "not before it is released");
        assignments.release();
        let taken = assignments.take();
        assignments.add(topic_id, PartitionIndex::new(0), two);
        assignments.release();
        assignments.put(taken, false);
        let taken = assignments.take();
        assert_eq!(taken.values().collect::<Vec<_>>(), [&two]);
        assert!(assignments.take().is_empty());

        let mut replay = metadata::Replay::default();
        let broker = BrokerId::new(1);
        let records: [protocol::internal_records::metadata::MetadataRecord; 2] = [
            protocol::internal_records::metadata::TopicRecord {
                name: TopicName::new("t").unwrap().as_str().into(),
                topic_id,
                ..Default::default()
            }
            .into(),
            protocol::internal_records::metadata::PartitionRecord {
                topic_id,
                replicas: vec![1],
                isr: vec![1],
                leader: 1,
                partition_id: 0,
                leader_epoch: 0,
                partition_epoch: 0,
                directories: vec![one],
                ..Default::default()
            }
            .into(),
        ];
        for record in &records {
            replay.record(record).unwrap();
        }
        let asked = |directory| {
            let assigned = BTreeMap::from([((topic_id, PartitionIndex::new(0)), directory)]);
            request(broker, 5, replay.image(), &assigned)
        };
        assert_eq!(asked(one), None);
        let request = asked(two).unwrap();
        assert_eq!((request.broker_epoch, request.directories[0].id), (5, two));
        assert_eq!(request.directories[0].topics[0].partitions.len(), 1);
    }
}
