//! OffsetCommit, versions 2–10: stores a group's offsets.
//!
//! A member commits with its id and generation. Standalone consumers and admin clients use generation −1 and no member
//! id, which requires an empty or new group. Up to version 4, the client can set a retention time. Version 10
//! identifies topics by id.

use std::time::Duration;

use model::{ErrorCode, LeaderEpoch, Timestamp, Uuid};
use protocol::Text;
use protocol::messages::offset_commit_request::{OffsetCommitRequest, OffsetCommitRequestPartition};
use protocol::messages::offset_commit_response::{
    OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};

use super::classic::group::{ClassicGroup, GroupState};
use super::classic::member::MemberId;
use super::config::GROUPS_MAX;
use super::records::{CommittedOffset, GroupRecord};
use super::shard::{Effects, GroupShard, respond};
use super::writes::Undo;
use crate::shard::{Call, Now, Token, refusal};

/// The first version that identifies topics by id.
pub(super) const TOPIC_ID_VERSION: i16 = 10;
/// The first version that distinguishes an unknown group from a wrong generation.
const GROUP_ID_NOT_FOUND_VERSION: i16 = 9;

fn outcome(partition: &OffsetCommitRequestPartition, error: ErrorCode) -> OffsetCommitResponsePartition {
    OffsetCommitResponsePartition {
        partition_index: partition.partition_index,
        error_code: error.code(),
        ..OffsetCommitResponsePartition::default()
    }
}

impl GroupShard {
    /// Responds after the offsets are committed.
    pub(super) fn offset_commit(
        &mut self,
        request: &OffsetCommitRequest,
        call: &Call<'_>,
        token: Token,
        now: Now,
        effects: &mut Effects,
    ) {
        if let Err(error) = self.check_commit(request, call, false) {
            respond(effects, token, refusal(call.request, call.version, error));
            return;
        }
        self.renew_committing_member(request, now, effects);
        let (records, response) = self.commit_records(request, call, now.wall);
        self.answer_when_committed(token, response.into(), records, Undo::new(), effects);
    }

    pub(super) fn check_commit(
        &self,
        request: &OffsetCommitRequest,
        call: &Call<'_>,
        is_transactional: bool,
    ) -> Result<(), ErrorCode> {
        if let Some(group) = self.modern.get(&request.group_id) {
            return group.check_committer(request, call, is_transactional);
        }
        match self.groups.get(&request.group_id) {
            Some(group) => check_committer(group, request, is_transactional),
            None if request.generation_id_or_member_epoch >= 0 => match call.version {
                ..GROUP_ID_NOT_FOUND_VERSION => Err(ErrorCode::IllegalGeneration),
                _ => Err(ErrorCode::GroupIdNotFound),
            },
            None if self.groups.len() >= GROUPS_MAX => Err(ErrorCode::CoordinatorNotAvailable),
            None => Ok(()),
        }
    }

    /// A commit renews the session, unless the group is waiting for its assignment.
    fn renew_committing_member(&mut self, request: &OffsetCommitRequest, now: Now, effects: &mut Effects) {
        if let Some(mut group) = self.classic(&request.group_id, now, effects)
            && matches!(group.group.state(), GroupState::Stable | GroupState::PreparingRebalance)
        {
            group.renew_session(&MemberId::from(request.member_id.clone()));
        }
    }

    pub(super) fn commit_records(
        &self,
        request: &OffsetCommitRequest,
        call: &Call<'_>,
        now: Timestamp,
    ) -> (Vec<GroupRecord>, OffsetCommitResponse) {
        let expire_timestamp = u64::try_from(request.retention_time_ms)
            .ok()
            .map(|retention| plus(now, Duration::from_millis(retention)));
        let mut records = Vec::new();
        let mut response = OffsetCommitResponse::default();
        let modern = self.modern.get(&request.group_id);
        let means_deleted_topic =
            |partition| modern.is_some_and(|it| it.means_deleted_topic(&request.member_id, partition, call.topics));
        for topic in &request.topics {
            let known = self.resolve(&topic.name, topic.topic_id, call);
            let partitions = topic.partitions.iter().map(|partition| {
                let error = match &known {
                    Err(error) => *error,
                    Ok((name, _)) if !call.topics.has_partition(name, partition.partition_index) => {
                        ErrorCode::UnknownTopicOrPartition
                    }
                    Ok((_, id)) if means_deleted_topic((*id, partition.partition_index)) => {
                        ErrorCode::UnknownTopicOrPartition
                    }
                    Ok(_) if self.is_too_long(partition) => ErrorCode::OffsetMetadataTooLarge,
                    Ok((name, topic_id)) => {
                        records.push(GroupRecord::Offset {
                            group_id: request.group_id.clone(),
                            topic: name.clone(),
                            partition: partition.partition_index,
                            value: Some(CommittedOffset {
                                offset: partition.committed_offset,
                                leader_epoch: LeaderEpoch::from_wire(partition.committed_leader_epoch),
                                metadata: partition.committed_metadata.clone().unwrap_or_default(),
                                commit_timestamp: now,
                                expire_timestamp,
                                topic_id: *topic_id,
                            }),
                        });
                        ErrorCode::None
                    }
                };
                outcome(partition, error)
            });
            response.topics.push(OffsetCommitResponseTopic {
                partitions: partitions.collect(),
                name: topic.name.clone(),
                topic_id: topic.topic_id,
                ..OffsetCommitResponseTopic::default()
            });
        }
        (records, response)
    }

    fn resolve(&self, name: &Text, topic_id: Uuid, call: &Call<'_>) -> Result<(Text, Uuid), ErrorCode> {
        if call.version >= TOPIC_ID_VERSION {
            let name = call.topics.name(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
            return Ok((name.into(), topic_id));
        }
        let topic_id = call.topics.id(name).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        Ok((name.clone(), topic_id))
    }

    fn is_too_long(&self, partition: &OffsetCommitRequestPartition) -> bool {
        let metadata = partition.committed_metadata.as_deref().unwrap_or_default();
        metadata.encode_utf16().count() > self.config.offset_metadata_units_max
    }
}

/// Whether the request may commit to the group as it is.
fn check_committer(
    group: &ClassicGroup,
    request: &OffsetCommitRequest,
    is_transactional: bool,
) -> Result<(), ErrorCode> {
    let generation = request.generation_id_or_member_epoch;
    if generation < 0 && group.state() == GroupState::Empty {
        return Ok(());
    }
    if generation < 0 && request.member_id.is_empty() && request.group_instance_id.is_none() {
        // A producer need not know the member. Its transactional id then fences it.
        return if is_transactional {
            Ok(())
        } else {
            Err(ErrorCode::UnknownMemberId)
        };
    }
    group.check_member(&request.member_id, request.group_instance_id.as_ref())?;
    if generation != group.generation {
        return Err(ErrorCode::IllegalGeneration);
    }
    match group.state() {
        // The member has joined the generation, but does not know yet whether it still owns the partition.
        GroupState::CompletingRebalance if !is_transactional => Err(ErrorCode::RebalanceInProgress),
        _ => Ok(()),
    }
}

pub(super) fn plus(at: Timestamp, wait: Duration) -> Timestamp {
    let millis = i64::try_from(wait.as_millis()).unwrap_or(i64::MAX);
    Timestamp::from_millis(at.millis().saturating_add(millis))
}
