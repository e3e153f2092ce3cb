//! OffsetDelete, version 0: deletes a group's offsets for topics that it no longer subscribes to (KIP-496).

use model::ErrorCode;
use protocol::messages::offset_delete_request::OffsetDeleteRequest;
use protocol::messages::offset_delete_response::{
    OffsetDeleteResponse, OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};

use super::classic::group::GroupState;
use super::modern::group::Kind;
use super::records::GroupRecord;
use super::shard::{Effects, GroupShard, respond};
use super::writes::Undo;
use crate::shard::Call;
use crate::shard::Token;

impl GroupShard {
    pub(super) fn offset_delete(
        &mut self,
        request: &OffsetDeleteRequest,
        call: &Call<'_>,
        token: Token,
        effects: &mut Effects,
    ) {
        if let Err(error) = self.check_offset_delete(&request.group_id) {
            let error_code = error.code();
            respond(
                effects,
                token,
                OffsetDeleteResponse {
                    error_code,
                    ..OffsetDeleteResponse::default()
                },
            );
            return;
        }
        let (records, response) = self.offset_tombstones(request, call);
        self.answer_when_committed(token, response.into(), records, Undo::new(), effects);
    }

    /// Subscriptions are known only for consumers, so other groups must be empty.
    fn check_offset_delete(&self, group_id: &str) -> Result<(), ErrorCode> {
        if group_id.is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        if self.modern.get(group_id).is_some_and(|it| it.kind == Kind::Consumer) {
            return Ok(());
        }
        let group = self.groups.get(group_id).ok_or(ErrorCode::GroupIdNotFound)?;
        if group.state() != GroupState::Empty && !group.is_consumer_group() {
            return Err(ErrorCode::NonEmptyGroup);
        }
        Ok(())
    }

    pub(super) fn is_subscribed(&self, group_id: &str, topic: &str) -> bool {
        self.groups.get(group_id).is_some_and(|it| it.is_subscribed_to(topic))
            || self
                .modern
                .get(group_id)
                .is_some_and(|it| it.subscribed.contains_key(topic))
    }

    fn offset_tombstones(
        &self,
        request: &OffsetDeleteRequest,
        call: &Call<'_>,
    ) -> (Vec<GroupRecord>, OffsetDeleteResponse) {
        let pending = self.pending_offsets().remove(&request.group_id).unwrap_or_default();
        let mut records = Vec::new();
        let mut response = OffsetDeleteResponse::default();
        for topic in &request.topics {
            let subscribed = self.is_subscribed(&request.group_id, &topic.name);
            let partitions = topic.partitions.iter().map(|partition| {
                let index = partition.partition_index;
                let error = match call.topics.has_partition(&topic.name, index) {
                    false => ErrorCode::UnknownTopicOrPartition,
                    true if subscribed => ErrorCode::GroupSubscribedToTopic,
                    true => ErrorCode::None,
                };
                let committed = self.offsets.get(&request.group_id, &topic.name, index).is_some();
                if error == ErrorCode::None && (committed || pending.contains(&(topic.name.clone(), index))) {
                    records.push(GroupRecord::Offset {
                        group_id: request.group_id.clone(),
                        topic: topic.name.clone(),
                        partition: index,
                        value: None,
                    });
                }
                OffsetDeleteResponsePartition {
                    partition_index: index,
                    error_code: error.code(),
                }
            });
            response.topics.push(OffsetDeleteResponseTopic {
                partitions: partitions.collect(),
                name: topic.name.clone(),
            });
        }
        (records, response)
    }
}
