//! ConsumerGroupDescribe, versions 0–1, and ShareGroupDescribe, version 1: return groups with their members and assignments.

use protocol::messages::{consumer_group_describe_response as consumer, share_group_describe_response as share};
use protocol::{Response, Text};

use super::Refused;
use super::classic_members::classic_of;
use super::group::Kind;
use crate::group::GroupShard;
use crate::shard::{TopicLookup, by_topic};

/// Leaves out the topics that have been deleted.
macro_rules! assignment {
    ($module:ident, $partitions:expr, $topics:ident) => {
        $module::Assignment {
            topic_partitions: Vec::from_iter(by_topic($partitions).into_iter().filter_map(|(topic_id, partitions)| {
                Some($module::TopicPartitions {
                    topic_name: $topics.name(topic_id)?.into(),
                    topic_id,
                    partitions,
                    ..Default::default()
                })
            })),
            ..Default::default()
        }
    };
}

/// The two responses have different types, whose members differ in a few fields.
macro_rules! groups {
    ($shard:ident, $ids:ident, $topics:ident, $module:ident, $kind:expr, |$group:ident, $id:ident, $it:ident| $rest:expr) => {
        Vec::from_iter(
            $ids.iter()
                .cloned()
                .map(|group_id| match $shard.modern_of_kind(&group_id, $kind) {
                    Err(Refused(code, message)) => $module::DescribedGroup {
                        group_id,
                        error_code: code.code(),
                        error_message: Some(message.into()),
                        ..Default::default()
                    },
                    Ok($group) => $module::DescribedGroup {
                        group_id,
                        group_state: $group.state().into(),
                        group_epoch: $group.epoch,
                        assignment_epoch: $group.target_epoch,
                        assignor_name: $group.assignor(&$shard.config).into(),
                        members: Vec::from_iter($group.members.iter().map(|($id, $it)| $module::Member {
                            member_id: $id.clone(),
                            rack_id: $it.rack_id.clone(),
                            member_epoch: $group.current($id).epoch,
                            client_id: $it.client_id.clone(),
                            client_host: $it.client_host.clone(),
                            subscribed_topic_names: $it.subscribed_topic_names.clone(),
                            assignment: assignment!($module, $group.current($id).held(), $topics),
                            ..$rest
                        })),
                        ..Default::default()
                    },
                }),
        )
    };
}

impl GroupShard {
    pub(in crate::group) fn describe_consumer_groups(&self, ids: &[Text], topics: &dyn TopicLookup) -> Response {
        let groups = groups!(self, ids, topics, consumer, Kind::Consumer, |group, id, it| {
            consumer::Member {
                instance_id: it.instance_id.clone(),
                subscribed_topic_regex: it.subscribed_topic_regex.clone(),
                target_assignment: assignment!(consumer, group.target(id), topics),
                member_type: classic_of(it).is_none().into(),
                ..Default::default()
            }
        });
        consumer::ConsumerGroupDescribeResponse {
            groups,
            ..Default::default()
        }
        .into()
    }

    pub(in crate::group) fn describe_share_groups(&self, ids: &[Text], topics: &dyn TopicLookup) -> Response {
        let groups = groups!(self, ids, topics, share, Kind::Share, |group, id, it| Default::default(
        ));
        share::ShareGroupDescribeResponse {
            groups,
            ..Default::default()
        }
        .into()
    }
}
