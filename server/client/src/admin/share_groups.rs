//! The members of share groups (KIP-932) and their progress.

use model::{GroupId, Offset, TopicPartition};
use protocol::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use protocol::messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseGroup;
use protocol::messages::share_group_describe_request::ShareGroupDescribeRequest;
use protocol::share::InFlight;
use protocol::{ApiKey, Text};

use super::groups::{SHARE, lacking};
use super::{GroupDescription, GroupKind, GroupMemberDescription, answer_of};
use crate::topic_rows::{partitions_from, with_partitions};
use crate::{CallContext, Client, Error, Target};

/// A share group's progress in one partition. `None` is unknown.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShareProgress {
    pub partition: TopicPartition,
    /// All earlier offsets are finished.
    pub start: Option<Offset>,
    /// The offsets that are not finished.
    pub lag: Option<i64>,
    pub in_flight: Option<InFlight>,
}

impl Client {
    /// # Errors
    /// GROUP_ID_NOT_FOUND, TOPIC_AUTHORIZATION_FAILED if the caller may not describe an assigned topic, or an error from
    /// [`Client::call`].
    pub async fn describe_share_group(&self, context: &CallContext, id: &GroupId) -> Result<GroupDescription, Error> {
        let request = ShareGroupDescribeRequest {
            group_ids: vec![Text::from(id.as_str())],
            ..Default::default()
        };
        let described = self.administer(context, Target::CoordinatorOf(id.clone()), request, |response| {
            let row = answer_of!(response, ShareGroupDescribe).groups.into_iter().next();
            let row = row.ok_or_else(|| lacking(ApiKey::ShareGroupDescribe, id))?;
            Error::check(row.error_code, row.error_message.as_deref(), || {
                format!("describing group {id}")
            })?;
            Ok(row)
        });
        let row = described.await?;
        let coordinator = self.coordinator(context, id).await.ok();
        let members = row.members.iter().map(|member| {
            let topics = member.assignment.topic_partitions.iter();
            GroupMemberDescription {
                id: member.member_id.to_string(),
                instance_id: None,
                client_id: member.client_id.to_string(),
                client_host: member.client_host.to_string(),
                assignment: topics
                    .flat_map(|it| partitions_from(&it.topic_name, &it.partitions))
                    .collect(),
            }
        });
        Ok(GroupDescription {
            id: id.clone(),
            kind: GroupKind::Share,
            state: row.group_state.to_string(),
            protocol_type: SHARE.to_owned(),
            assignor: row.assignor_name.to_string(),
            coordinator,
            members: members.collect(),
        })
    }

    /// Returns the progress in the topics that the caller may describe, sorted by partition.
    ///
    /// # Errors
    /// An error from [`Client::call`].
    pub async fn share_progress(&self, context: &CallContext, id: &GroupId) -> Result<Vec<ShareProgress>, Error> {
        let request = progress_request(std::slice::from_ref(id));
        self.administer(context, Target::CoordinatorOf(id.clone()), request, |response| {
            let response = answer_of!(response, DescribeShareGroupOffsets);
            progress_from(
                response
                    .groups
                    .first()
                    .ok_or_else(|| lacking(ApiKey::DescribeShareGroupOffsets, id))?,
            )
        })
        .await
    }
}

pub(super) fn progress_request(ids: &[GroupId]) -> DescribeShareGroupOffsetsRequest {
    let groups = ids.iter().map(|id| DescribeShareGroupOffsetsRequestGroup {
        group_id: Text::from(id.as_str()),
        topics: None,
        ..Default::default()
    });
    DescribeShareGroupOffsetsRequest {
        groups: groups.collect(),
        ..Default::default()
    }
}

pub(super) fn progress_from(group: &DescribeShareGroupOffsetsResponseGroup) -> Result<Vec<ShareProgress>, Error> {
    Error::check(group.error_code, group.error_message.as_deref(), || {
        format!("fetching the offsets of group {}", group.group_id)
    })?;
    let mut found = Vec::new();
    for topic in &group.topics {
        for (partition, row) in with_partitions(&topic.topic_name, &topic.partitions, |it| it.partition_index) {
            let row = Some(row).filter(|it| it.error_code == 0);
            found.push(ShareProgress {
                partition,
                start: row.and_then(|it| Offset::from_wire(it.start_offset)),
                lag: row.map(|it| it.lag).filter(|lag| *lag >= 0),
                in_flight: row.and_then(|it| InFlight::of(&it.unknown_tagged_fields)),
            });
        }
    }
    found.sort_unstable_by(|one, other| one.partition.cmp(&other.partition));
    Ok(found)
}
