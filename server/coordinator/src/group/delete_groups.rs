//! DeleteGroups, versions 0–3: deletes empty groups and their offsets.

use std::collections::BTreeSet;

use model::ErrorCode;
use protocol::Text;
use protocol::messages::delete_groups_request::DeleteGroupsRequest;
use protocol::messages::delete_groups_response::{DeletableGroupResult, DeleteGroupsResponse};

use super::classic::group::GroupState;
use super::records::GroupRecord;
use super::shard::{Effects, GroupShard, TimerKey};
use super::writes::{Before, Undo};
use crate::shard::{Now, Token};

impl GroupShard {
    pub(super) fn delete_groups(
        &mut self,
        request: &DeleteGroupsRequest,
        token: Token,
        now: Now,
        effects: &mut Effects,
    ) {
        let mut records = Vec::new();
        let mut groups = Vec::new();
        let mut response = DeleteGroupsResponse::default();
        let names: BTreeSet<&Text> = request.groups_names.iter().collect();
        for group_id in names {
            let error = self.check_delete(group_id).err().unwrap_or(ErrorCode::None);
            if error == ErrorCode::None {
                records.extend(self.offset_tombstones_of(group_id));
                self.delete_group(group_id, now, &mut records, &mut groups);
            }
            response.results.push(DeletableGroupResult {
                group_id: group_id.clone(),
                error_code: error.code(),
                ..DeletableGroupResult::default()
            });
        }
        self.answer_when_committed(token, response.into(), records, groups, effects);
    }

    fn check_delete(&self, group_id: &str) -> Result<(), ErrorCode> {
        match self.modern.get(group_id) {
            Some(group) if !group.members.is_empty() => return Err(ErrorCode::NonEmptyGroup),
            // The broker has not been able to delete the share group's state.
            Some(group) if !group.share_topics.is_empty() => return Err(ErrorCode::CoordinatorNotAvailable),
            Some(_) => return Ok(()),
            None => {}
        }
        let group = self.groups.get(group_id).filter(|group| group.is_stored());
        let group = group.ok_or(ErrorCode::GroupIdNotFound)?;
        match group.state() {
            GroupState::Empty => Ok(()),
            _ => Err(ErrorCode::NonEmptyGroup),
        }
    }

    /// The offsets' tombstones come first, so that every prefix of the write leaves a group with its other offsets.
    fn offset_tombstones_of(&self, group_id: &Text) -> Vec<GroupRecord> {
        let committed = self
            .offsets
            .topics(group_id)
            .flat_map(|(topic, partitions)| partitions.keys().map(move |partition| (topic.clone(), *partition)));
        let mut offsets = self.pending_offsets().remove(group_id).unwrap_or_default();
        offsets.extend(committed);
        let offsets = offsets.into_iter().map(|(topic, partition)| GroupRecord::Offset {
            group_id: group_id.clone(),
            topic,
            partition,
            value: None,
        });
        offsets.collect()
    }

    /// Removes a group of any kind, and adds its tombstones to a write.
    pub(super) fn delete_group(&mut self, group_id: &Text, now: Now, records: &mut Vec<GroupRecord>, undo: &mut Undo) {
        let (tombstones, before) = self.take_modern(group_id, now).unwrap_or_else(|| {
            let tombstone = GroupRecord::Group {
                group_id: group_id.clone(),
                value: None,
            };
            (vec![tombstone], self.take_group(group_id).into_iter().collect())
        });
        records.extend(tombstones);
        undo.extend(before);
    }

    /// Removes the group immediately, so that a join before the tombstone commits creates a new group.
    pub(super) fn take_group(&mut self, group_id: &Text) -> Option<(Text, Before)> {
        let mut group = self.groups.remove(group_id)?;
        for member_id in std::mem::take(&mut group.pending_members) {
            self.timers.cancel(&TimerKey::Session(group_id.clone(), member_id));
        }
        Some((group_id.clone(), Before::Classic(Some(group.into()))))
    }
}
