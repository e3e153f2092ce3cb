//! OffsetFetch, versions 1–10: returns committed offsets.
//!
//! A partition without a committed offset returns −1 and no error, even if the group does not exist.
//!
//! Version notes:
//! - Version 1 has no group-level error, so each partition carries it.
//! - From version 2, a null topic list requests all topics.
//! - From version 7, `require_stable` fails the partitions whose offset an open transaction may change (KIP-447).
//! - From version 8, a request can name several groups.
//! - Version 10 identifies topics by id. An offset committed under another id is ignored, because the topic was
//!   recreated.

use std::collections::BTreeSet;

use model::{ErrorCode, LeaderEpoch, Uuid};
use protocol::Text;
use protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::messages::offset_fetch_response::{
    OffsetFetchResponse, OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};

use super::records::CommittedOffset;
use super::shard::GroupShard;
use crate::shard::Call;

/// The first OffsetFetch version that supports several groups.
const GROUPS_VERSION: i16 = 8;
/// The first version that identifies topics by id.
const TOPIC_ID_VERSION: i16 = 10;

/// Returns the requested groups for any request version.
fn groups(request: &OffsetFetchRequest, version: i16) -> Vec<OffsetFetchRequestGroup> {
    if version >= GROUPS_VERSION {
        return request.groups.clone();
    }
    let topics = request.topics.as_ref().map(|topics| {
        let topics = topics.iter().map(|topic| OffsetFetchRequestTopics {
            name: topic.name.clone(),
            partition_indexes: topic.partition_indexes.clone(),
            ..OffsetFetchRequestTopics::default()
        });
        topics.collect()
    });
    vec![OffsetFetchRequestGroup {
        group_id: request.group_id.clone(),
        topics,
        ..OffsetFetchRequestGroup::default()
    }]
}

/// Builds the response in the layout of `version`.
fn response(groups: Vec<OffsetFetchResponseGroup>, version: i16) -> OffsetFetchResponse {
    if version >= GROUPS_VERSION {
        return OffsetFetchResponse {
            groups,
            ..OffsetFetchResponse::default()
        };
    }
    let group = groups.into_iter().next().unwrap_or_default();
    let topics = group.topics.into_iter().map(|topic| OffsetFetchResponseTopic {
        name: topic.name,
        partitions: topic.partitions.into_iter().map(in_one_group).collect(),
        ..OffsetFetchResponseTopic::default()
    });
    OffsetFetchResponse {
        topics: topics.collect(),
        error_code: group.error_code,
        ..OffsetFetchResponse::default()
    }
}

fn in_one_group(partition: OffsetFetchResponsePartitions) -> OffsetFetchResponsePartition {
    OffsetFetchResponsePartition {
        partition_index: partition.partition_index,
        committed_offset: partition.committed_offset,
        committed_leader_epoch: partition.committed_leader_epoch,
        metadata: partition.metadata,
        error_code: partition.error_code,
        ..OffsetFetchResponsePartition::default()
    }
}

/// Builds the response entry for one partition.
fn partition_response(
    partition_index: i32,
    offset: Option<&CommittedOffset>,
    error: ErrorCode,
) -> OffsetFetchResponsePartitions {
    OffsetFetchResponsePartitions {
        partition_index,
        committed_offset: offset.map_or(-1, |offset| offset.offset),
        committed_leader_epoch: offset
            .and_then(|offset| offset.leader_epoch)
            .map_or(-1, LeaderEpoch::get),
        metadata: Some(offset.map(|offset| offset.metadata.clone()).unwrap_or_default()),
        error_code: error.code(),
        ..OffsetFetchResponsePartitions::default()
    }
}

/// Both ids are known, and they are not the same.
fn are_other_topics(one: Uuid, other: Uuid) -> bool {
    !one.is_zero() && !other.is_zero() && one != other
}

impl GroupShard {
    pub(super) fn offset_fetch(&self, request: &OffsetFetchRequest, call: &Call<'_>) -> OffsetFetchResponse {
        let groups = groups(request, call.version).into_iter().map(|group| {
            if let Some(Err(error)) = self
                .modern
                .get(&group.group_id)
                .map(|it| it.check_reader(group.member_id.as_deref(), group.member_epoch))
            {
                return OffsetFetchResponseGroup {
                    group_id: group.group_id,
                    error_code: error.code(),
                    ..Default::default()
                };
            }
            let mut topics: Vec<_> = match group.topics {
                Some(topics) => topics
                    .iter()
                    .map(|topic| self.fetch_topic(&group.group_id, topic, call))
                    .collect(),
                None => self.fetch_all(&group.group_id, call),
            };
            if request.require_stable {
                self.hide_unstable(&group.group_id, &mut topics, call);
            }
            OffsetFetchResponseGroup {
                group_id: group.group_id,
                topics,
                ..OffsetFetchResponseGroup::default()
            }
        });
        response(groups.collect(), call.version)
    }

    fn hide_unstable(&self, group_id: &Text, topics: &mut [OffsetFetchResponseTopics], call: &Call<'_>) {
        let uncommitted = self.writes.offsets();
        let uncommitted = uncommitted.filter(|((of, ..), is_transactional)| *is_transactional && of == group_id);
        let mut unstable: BTreeSet<_> = uncommitted.map(|((_, topic, index), _)| (topic, index)).collect();
        unstable.extend(self.transactional_offsets.of_group(group_id));
        if unstable.is_empty() {
            return;
        }
        for topic in topics {
            let name = call
                .topics
                .name(topic.topic_id)
                .map_or_else(|| topic.name.clone(), Text::from);
            for partition in &mut topic.partitions {
                if unstable.contains(&(name.clone(), partition.partition_index)) {
                    *partition = partition_response(partition.partition_index, None, ErrorCode::UnstableOffsetCommit);
                }
            }
        }
    }

    fn fetch_topic(
        &self,
        group_id: &Text,
        topic: &OffsetFetchRequestTopics,
        call: &Call<'_>,
    ) -> OffsetFetchResponseTopics {
        let by_id = call.version >= TOPIC_ID_VERSION;
        let name = match by_id {
            true => call.topics.name(topic.topic_id).map(Text::from),
            false => Some(topic.name.clone()),
        };
        let topic_id = match by_id {
            true => Some(topic.topic_id),
            false => call.topics.id(&topic.name),
        };
        let partitions = topic.partition_indexes.iter().map(|index| {
            let Some(name) = &name else {
                return partition_response(*index, None, ErrorCode::UnknownTopicId);
            };
            let offset = self.offsets.get(group_id, name, *index);
            let valid = |offset: &&CommittedOffset| !are_other_topics(offset.topic_id, topic_id.unwrap_or_default());
            partition_response(*index, offset.filter(valid), ErrorCode::None)
        });
        OffsetFetchResponseTopics {
            partitions: partitions.collect(),
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            ..OffsetFetchResponseTopics::default()
        }
    }

    /// Returns all committed offsets of the group, except those of deleted topics.
    fn fetch_all(&self, group_id: &Text, call: &Call<'_>) -> Vec<OffsetFetchResponseTopics> {
        let by_id = call.version >= TOPIC_ID_VERSION;
        let topics = self.offsets.topics(group_id).filter_map(|(name, partitions)| {
            let topic_id = call.topics.id(name);
            if by_id && topic_id.is_none() {
                return None;
            }
            let valid = |offset: &CommittedOffset| !are_other_topics(offset.topic_id, topic_id.unwrap_or_default());
            let partitions = partitions.iter().filter(|(_, offset)| valid(offset));
            Some(OffsetFetchResponseTopics {
                partitions: partitions
                    .map(|(index, offset)| partition_response(*index, Some(offset), ErrorCode::None))
                    .collect(),
                name: if by_id { Text::new() } else { name.clone() },
                topic_id: topic_id.filter(|_| by_id).unwrap_or_default(),
                ..OffsetFetchResponseTopics::default()
            })
        });
        topics.filter(|topic| !topic.partitions.is_empty()).collect()
    }
}
