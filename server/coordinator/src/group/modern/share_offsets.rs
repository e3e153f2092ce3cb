//! Keeps track of the partitions for which a share group has state. AlterShareGroupOffsets and DeleteShareGroupOffsets begin here.
//!
//! The state itself is with the share coordinators. The group first stores what it intends. The broker then does that [`ShareWork`], and
//! reports it. The group's next request finishes what a crash has interrupted.

use std::collections::BTreeSet;

use model::{ErrorCode, Uuid};
use protocol::messages::alter_share_group_offsets_request::AlterShareGroupOffsetsRequest;
use protocol::messages::alter_share_group_offsets_response::*;
use protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequest;
use protocol::messages::delete_share_group_offsets_response::*;
use protocol::{Response, Text};

use super::Refused;
use super::group::{Kind, ShareTopic};
use super::records::Change;
use super::update::Update;
use crate::group::shard::{Effects, GroupShard};
use crate::shard::{Now, PartitionId, TopicLookup};
use crate::share::NO_START;

/// What the share coordinators still have to do for a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareWork {
    /// Each partition with its start offset.
    pub initialize: Vec<(PartitionId, i64)>,
    pub delete: Vec<Uuid>,
}

/// The group epoch of a share group, and the topics for which it has state.
#[derive(Default)]
pub struct ShareGroupTopics {
    pub epoch: i32,
    /// Each with its initialized partitions.
    pub topics: Vec<(Uuid, Text, Vec<i32>)>,
}

impl Update<'_> {
    /// Notes the partitions of these topics that have no state yet. Deleted topics are forgotten then, except one for each of these
    /// names. It tells [`GroupShard::share_work`] that a topic has been created again.
    pub(super) fn track_topics(&mut self, names: Vec<Text>, topics: &dyn TopicLookup) {
        let (known, mut changed) = (&self.group().share_topics, None);
        for (id, name) in names.iter().filter_map(|it| Some((topics.id(it)?, it.clone()))) {
            let all = 0..topics.partitions(&name);
            if known
                .get(&id)
                .is_none_or(|it| !it.is_deleting && it.initialized.len() + it.initializing.len() < all.len())
            {
                let topic = changed.get_or_insert_with(|| known.clone()).entry(id).or_default();
                (topic.name, topic.initializing) = (name, all.filter(|it| !topic.initialized.contains(it)).collect());
            }
        }
        if let Some(mut changed) = changed {
            let mut names = BTreeSet::from_iter(names);
            changed
                .retain(|id, it| topics.name(*id).is_some() || (!it.initialized.is_empty() && names.remove(&it.name)));
            self.push(Change::ShareTopics(Some(changed)));
        }
    }

    /// The new group epoch becomes the state epoch, which fences what the leaders still know of the old offsets.
    pub(super) fn alter_share_offsets(
        &mut self,
        request: &AlterShareGroupOffsetsRequest,
        topics: &dyn TopicLookup,
    ) -> Result<Response, Refused> {
        self.open_empty(true)?;
        self.next_epoch(self.group().topics_hash);
        self.track_topics(request.topics.iter().map(|it| it.topic_name.clone()).collect(), topics);
        let responses = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|it| {
                let error = match topics.has_partition(&topic.topic_name, it.partition_index) {
                    false => ErrorCode::UnknownTopicOrPartition,
                    true if it.start_offset < 0 => ErrorCode::OffsetOutOfRange,
                    true => ErrorCode::None,
                };
                AlterShareGroupOffsetsResponsePartition {
                    partition_index: it.partition_index,
                    error_code: error.code(),
                    ..Default::default()
                }
            });
            AlterShareGroupOffsetsResponseTopic {
                topic_name: topic.topic_name.clone(),
                topic_id: topics.id(&topic.topic_name).unwrap_or(Uuid::ZERO),
                partitions: partitions.collect(),
                ..Default::default()
            }
        });
        Ok(AlterShareGroupOffsetsResponse {
            responses: responses.collect(),
            ..Default::default()
        }
        .into())
    }

    pub(super) fn delete_share_offsets(
        &mut self,
        request: &DeleteShareGroupOffsetsRequest,
    ) -> Result<Response, Refused> {
        self.open_empty(false)?;
        let mut known = self.group().share_topics.clone();
        let responses = Vec::from_iter(request.topics.iter().map(|asked| {
            let mut row = DeleteShareGroupOffsetsResponseTopic {
                topic_name: asked.topic_name.clone(),
                ..Default::default()
            };
            for (id, topic) in known.iter_mut().filter(|it| it.1.name == asked.topic_name) {
                (row.topic_id, *topic) = (
                    *id,
                    ShareTopic {
                        name: asked.topic_name.clone(),
                        is_deleting: true,
                        ..Default::default()
                    },
                );
            }
            if row.topic_id.is_zero() {
                row.error_code = ErrorCode::UnknownTopicOrPartition.code();
                row.error_message = Some("the group has no offsets in this topic".into());
            }
            row
        }));
        self.push(Change::ShareTopics(Some(known)));
        Ok(DeleteShareGroupOffsetsResponse {
            responses,
            ..Default::default()
        }
        .into())
    }

    fn open_empty(&mut self, may_create: bool) -> Result<(), Refused> {
        if self.group_id.is_empty() {
            return Err(ErrorCode::InvalidGroupId.into());
        }
        self.open(may_create)?;
        let has_members = || {
            Refused(
                ErrorCode::NonEmptyGroup,
                format!("group {} has members; stop them first", self.group_id),
            )
        };
        self.group().members.is_empty().then_some(()).ok_or_else(has_members)
    }
}

impl GroupShard {
    /// Empty for anything but a share group.
    #[must_use]
    pub fn share_topics(&self, group_id: &str) -> ShareGroupTopics {
        self.modern
            .get(group_id)
            .map_or_else(Default::default, |group| ShareGroupTopics {
                epoch: group.epoch,
                topics: group
                    .share_topics
                    .iter()
                    .map(|(id, it)| (*id, it.name.clone(), it.initialized.iter().copied().collect()))
                    .collect(),
            })
    }

    /// A partition that is added to a topic starts at 0, and so does a topic that is created again. With `share.auto.offset.reset=latest`,
    /// their first records would be skipped.
    #[must_use]
    pub fn share_work(&self, group_id: &str) -> ShareWork {
        let mut work = ShareWork::default();
        let known = || self.modern.get(group_id).into_iter().flat_map(|it| &it.share_topics);
        if known().all(|(_, it)| it.initializing.is_empty() && !it.is_deleting) {
            return work;
        }
        let begun = BTreeSet::from_iter(known().filter(|it| !it.1.initialized.is_empty()).map(|it| &it.1.name));
        for (id, topic) in known() {
            let start = if begun.contains(&topic.name) { 0 } else { NO_START };
            work.initialize
                .extend(topic.initializing.iter().map(|it| ((*id, *it), start)));
            work.delete.extend(topic.is_deleting.then_some(*id));
        }
        work
    }

    pub fn share_work_done(&mut self, group_id: &Text, work: &ShareWork, now: Now, effects: &mut Effects) {
        let Ok(group) = self.modern_of_kind(group_id, Kind::Share) else {
            return;
        };
        let mut known = group.share_topics.clone();
        known.retain(|id, it| !(it.is_deleting && work.delete.contains(id)));
        for ((id, index), _) in &work.initialize {
            if let Some(topic) = known.get_mut(id) {
                topic.initialized.extend(topic.initializing.take(index));
            }
        }
        let mut update = Update::new(self, group_id, Kind::Share, now, effects);
        update.push(Change::ShareTopics(Some(known)));
        update.finish(None);
    }
}
