//! Records the log directory of each replica and handles directory failures (KIP-858).

use std::collections::BTreeSet;

use model::{BrokerId, DirectoryId, ErrorCode, TopicId};
use protocol::internal_records::metadata::MetadataRecord;
use protocol::messages::assign_replicas_to_dirs_request::AssignReplicasToDirsRequest;
use protocol::messages::assign_replicas_to_dirs_response::{
    AssignReplicasToDirsResponse, DirectoryData, PartitionData, TopicData,
};

use super::config_layers::ElectionSettings;
use super::partition_change::ReplicaLog;
use super::{Controller, Outcome, Refusal, check_batch};
use crate::image::{BrokerRegistration, LOST_DIRECTORY};

impl Controller {
    /// # Errors
    /// If the broker epoch is stale or the request is too large. Errors for individual partitions are in the response.
    pub fn assign_replicas_to_directories(
        &self,
        request: &AssignReplicasToDirsRequest,
    ) -> Result<Outcome<AssignReplicasToDirsResponse>, Refusal> {
        let broker = self.registered(request.broker_id, request.broker_epoch)?;
        let mut outcome = Outcome::of(AssignReplicasToDirsResponse::default());
        let defaults = self.election_defaults();
        let mut seen = BTreeSet::new();
        for directory in &request.directories {
            let mut answer = DirectoryData {
                id: directory.id,
                ..DirectoryData::default()
            };
            for topic in &directory.topics {
                let mut partitions = Vec::with_capacity(topic.partitions.len());
                for partition in &topic.partitions {
                    let key = (topic.topic_id, partition.partition_index);
                    let assigned = match seen.insert(key) {
                        true => self.assign(broker, directory.id, key, defaults),
                        false => Err(ErrorCode::InvalidRequest),
                    };
                    let code = match assigned {
                        Ok(change) => {
                            outcome.records.extend(change);
                            ErrorCode::None
                        }
                        Err(code) => code,
                    };
                    partitions.push(PartitionData {
                        partition_index: partition.partition_index,
                        error_code: code.code(),
                        ..PartitionData::default()
                    });
                }
                answer.topics.push(TopicData {
                    topic_id: topic.topic_id,
                    partitions,
                    ..TopicData::default()
                });
            }
            outcome.response.directories.push(answer);
        }
        check_batch(&outcome.records)?;
        Ok(outcome)
    }

    fn assign(
        &self,
        broker: &BrokerRegistration,
        directory: DirectoryId,
        (topic_id, index): (TopicId, i32),
        defaults: ElectionSettings,
    ) -> Result<Option<MetadataRecord>, ErrorCode> {
        let topic = self.image().topics.by_id(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        let partition = topic.find(index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let mut change = self.change_of(topic, partition, defaults);
        if !change.next.replicas.contains(&broker.id) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        // A replica found in a registered directory can become the leader again.
        change.set_directory(broker.id, directory);
        if directory == LOST_DIRECTORY {
            // The broker may now truncate or refill the log.
            change = change.without(broker.id, ReplicaLog::Suspect);
        } else if !broker.has_online_directory(directory) {
            change = change.without(broker.id, ReplicaLog::Intact);
        }
        Ok(change.into_record())
    }

    /// Removes the broker as leader and in-sync replica of the partitions in the failed directories.
    pub(super) fn directory_failure_records(
        &self,
        broker: BrokerId,
        failed: &BTreeSet<DirectoryId>,
    ) -> Vec<MetadataRecord> {
        let changes = self.changes_where(|partition| failed.contains(&partition.directory_of(broker)));
        changes
            .filter_map(|change| change.without(broker, ReplicaLog::Intact).into_record())
            .collect()
    }
}
