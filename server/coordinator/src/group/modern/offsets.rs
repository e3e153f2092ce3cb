//! Who may commit and fetch the offsets of a consumer group. A share group has none of this kind.

use model::ErrorCode;
use protocol::messages::offset_commit_request::OffsetCommitRequest;

use super::classic_members::classic_of;
use super::group::{Kind, ModernGroup};
use crate::shard::{Call, PartitionId, TopicLookup};

/// The first version of OffsetCommit with member epochs.
const MEMBER_EPOCH_VERSION: i16 = 9;

impl ModernGroup {
    /// A commit can cross the heartbeat that raises its member's epoch. An older epoch therefore passes for the partitions that the member
    /// has had ever since (KIP-1251).
    pub(in crate::group) fn check_committer(
        &self,
        request: &OffsetCommitRequest,
        call: &Call<'_>,
        is_transactional: bool,
    ) -> Result<(), ErrorCode> {
        if self.kind == Kind::Share {
            return Err(ErrorCode::GroupIdNotFound);
        }
        let epoch = request.generation_id_or_member_epoch;
        let names_no_member = request.member_id.is_empty() && request.group_instance_id.is_none();
        if epoch < 0 && (self.members.is_empty() || (is_transactional && names_no_member)) {
            return Ok(());
        }
        let stale = match self.stale_error(&request.member_id)? {
            ErrorCode::StaleMemberEpoch if call.version < MEMBER_EPOCH_VERSION && !is_transactional => {
                return Err(ErrorCode::UnsupportedVersion);
            }
            _ if call.version < MEMBER_EPOCH_VERSION => ErrorCode::IllegalGeneration,
            stale => stale,
        };
        let current = self.current(&request.member_id);
        let mut partitions = request.topics.iter().flat_map(|topic| {
            let id = call.topics.id(&topic.name).unwrap_or(topic.topic_id);
            topic.partitions.iter().map(move |it| (id, it.partition_index))
        });
        let was_held = |it| {
            current
                .assigned
                .get(&it)
                .or(current.revoking.get(&it))
                .is_some_and(|since| *since <= epoch)
        };
        (epoch == current.epoch || (epoch < current.epoch && partitions.all(was_held)))
            .then_some(())
            .ok_or(stale)
    }

    /// Whether the member means a deleted topic, whose name a new one has taken. Its offset would make the group skip the new records.
    pub(in crate::group) fn means_deleted_topic(
        &self,
        member_id: &str,
        partition: PartitionId,
        topics: &dyn TopicLookup,
    ) -> bool {
        let current = self.current(member_id);
        let held = [&current.assigned, &current.revoking];
        let is_deleted = |(id, index): &PartitionId| *index == partition.1 && topics.name(*id).is_none();
        !held.iter().any(|it| it.contains_key(&partition)) && held.iter().flat_map(|it| it.keys()).any(is_deleted)
    }

    /// An operator names no member.
    pub(in crate::group) fn check_reader(&self, member_id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        if self.kind == Kind::Share || (member_id.is_none() && epoch < 0) {
            return Ok(());
        }
        let id = member_id.unwrap_or_default();
        (epoch == self.current(id).epoch)
            .then_some(())
            .ok_or(self.stale_error(id)?)
    }

    fn stale_error(&self, member_id: &str) -> Result<ErrorCode, ErrorCode> {
        Ok(
            match classic_of(self.members.get(member_id).ok_or(ErrorCode::UnknownMemberId)?) {
                Some(_) => ErrorCode::IllegalGeneration,
                None => ErrorCode::StaleMemberEpoch,
            },
        )
    }
}
