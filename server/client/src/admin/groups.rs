//! Admin operations on consumer groups, their members and their committed offsets.

use std::collections::{BTreeMap, BTreeSet};

use model::{BrokerId, ErrorCode, GroupId, LeaderEpoch, Offset, TopicPartition};
use protocol::messages::consumer_group_describe_request::ConsumerGroupDescribeRequest;
use protocol::messages::consumer_group_describe_response::{Assignment, DescribedGroup as ConsumerGroup};
use protocol::messages::delete_groups_request::DeleteGroupsRequest;
use protocol::messages::describe_groups_request::DescribeGroupsRequest;
use protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use protocol::messages::leave_group_request::{LeaveGroupRequest, MemberIdentity};
use protocol::messages::list_groups_request::ListGroupsRequest;
use protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::messages::offset_fetch_response::OffsetFetchResponseGroup;
use protocol::{ApiKey, Text};

use super::{ListedOffsets, OffsetSpec, answer_of};
use crate::group_member::assigned_partitions;
use crate::retry::retrying;
use crate::topic_rows::{by_topic, partitions_from, with_partitions};
use crate::{CallContext, Client, Error, Isolation, Target};

/// The state that brokers before Kafka 4.0 report for an unknown group.
const STATE_DEAD: &str = "Dead";
/// The type and the protocol type of a share group.
pub(super) const SHARE: &str = "share";
const CLASSIC_MEMBER_TYPE: i8 = 0;

/// One entry of a group listing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupListing {
    pub id: GroupId,
    /// `consumer` for consumers; empty if the group only has offsets.
    pub protocol_type: String,
    /// For example `Stable` or `Empty`.
    pub state: String,
    /// For example `classic`, `consumer` or `share`. Empty if the broker does not report it.
    pub kind: String,
    pub coordinator: BrokerId,
}

impl GroupListing {
    #[must_use]
    pub fn is_share_group(&self) -> bool {
        self.kind.eq_ignore_ascii_case(SHARE)
    }
}

/// The protocol of a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GroupKind {
    Classic,
    Consumer,
    /// A group of the consumer protocol that has classic members.
    Mixed,
    Share,
}

/// A group and its members.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupDescription {
    pub id: GroupId,
    pub kind: GroupKind,
    pub state: String,
    pub protocol_type: String,
    /// For example `range`.
    pub assignor: String,
    pub coordinator: Option<BrokerId>,
    pub members: Vec<GroupMemberDescription>,
}

impl GroupDescription {
    /// Whether its members have left or are rebalancing. They had subscribed to whole topics, so the group's lag then covers all
    /// partitions of the topics that it has committed in. A group that never had members chooses its partitions itself.
    #[must_use]
    pub fn awaits_assignment(&self) -> bool {
        self.protocol_type == "consumer" && self.members.iter().all(|it| it.assignment.is_empty())
    }
}

/// A group member and its assignment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupMemberDescription {
    pub id: String,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub assignment: BTreeSet<TopicPartition>,
}

/// A group's committed offset for one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommittedOffset {
    /// The next offset to read.
    pub offset: Offset,
    pub leader_epoch: Option<LeaderEpoch>,
    pub metadata: String,
}

impl Client {
    /// Lists the groups visible to the principal, sorted by name.
    ///
    /// # Errors
    /// An error from [`Client::call`] if the request to any broker fails.
    pub async fn list_groups(&self, context: &CallContext) -> Result<Vec<GroupListing>, Error> {
        retrying(self.options().call_wait_max, || self.list_groups_once(context)).await
    }

    /// The groups of a failed broker move to the others, so each attempt asks all current brokers.
    async fn list_groups_once(&self, context: &CallContext) -> Result<Vec<GroupListing>, Error> {
        self.ask_metadata(context, Some(Vec::new()), false).await?;
        let mut groups = BTreeMap::new();
        for node in self.nodes(context).await? {
            let request = ListGroupsRequest::default().into();
            // A frozen broker must leave time for another attempt.
            let wait = self.options().call_wait_max / 3;
            let response = self
                .call_within(context, Target::Broker(node.id), request, wait)
                .await?;
            let response = answer_of!(response, ListGroups);
            Error::check(response.error_code, None, || {
                format!("listing the groups of broker {}", node.id)
            })?;
            for row in response.groups {
                let Some(id) = GroupId::new(&row.group_id) else {
                    continue;
                };
                let listing = GroupListing {
                    id: id.clone(),
                    protocol_type: row.protocol_type.to_string(),
                    state: row.group_state.to_string(),
                    kind: row.group_type.to_string(),
                    coordinator: node.id,
                };
                groups.insert(id, listing);
            }
        }
        Ok(groups.into_values().collect())
    }

    /// Describes a group that uses the classic or the consumer protocol (KIP-848).
    ///
    /// # Errors
    /// GROUP_ID_NOT_FOUND, or an error from [`Client::call`].
    pub async fn describe_group(&self, context: &CallContext, id: &GroupId) -> Result<GroupDescription, Error> {
        let described = match self.describe_consumer_group(context, id).await {
            Err(error) if is_other_kind(&error) => self.describe_classic_group(context, id).await,
            described => described,
        };
        let mut described = described?;
        described.coordinator = self.coordinator(context, id).await.ok();
        Ok(described)
    }

    /// Like [`Client::describe_group`], but also finds a share group.
    ///
    /// # Errors
    /// See [`Client::describe_share_group`].
    pub async fn describe_any_group(&self, context: &CallContext, id: &GroupId) -> Result<GroupDescription, Error> {
        match self.describe_group(context, id).await {
            Err(missing) if missing.code() == ErrorCode::GroupIdNotFound => {
                let described = Box::pin(self.describe_share_group(context, id)).await;
                described.map_err(|error| if is_other_kind(&error) { missing } else { error })
            }
            described => described,
        }
    }

    /// The partitions that count for a group's lag: those with a committed offset or a member, and the others of these topics
    /// that are not empty, if the group [awaits an assignment](GroupDescription::awaits_assignment).
    ///
    /// # Errors
    /// An error from [`Client::describe_topic`], unless the topic is gone.
    pub async fn group_partitions(
        &self,
        context: &CallContext,
        group: &GroupDescription,
        committed: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<BTreeSet<TopicPartition>, Error> {
        let assigned = group.members.iter().flat_map(|it| &it.assignment);
        let mut found: BTreeSet<_> = committed.keys().chain(assigned).cloned().collect();
        let topics: BTreeSet<_> = committed.keys().map(|partition| &partition.topic).collect();
        let mut others = Vec::new();
        for name in topics.into_iter().filter(|_| group.awaits_assignment()) {
            match self.describe_topic(context, name).await {
                Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => {}
                topic => others.extend(topic?.partitions.iter().map(|it| name.partition(it.index))),
            }
        }
        others.retain(|it| !found.contains(it));
        let bounds = |spec| {
            let specs: BTreeMap<_, _> = others.iter().map(|partition| (partition.clone(), spec)).collect();
            async move {
                self.list_available_offsets(context, &specs, Isolation::ReadUncommitted)
                    .await
            }
        };
        let (starts, ends) = (bounds(OffsetSpec::Earliest).await, bounds(OffsetSpec::Latest).await);
        let offset =
            |listed: &ListedOffsets, name: &TopicPartition| Some(listed.get(name)?.as_ref().ok()?.as_ref()?.offset);
        others.retain(|it| offset(&starts, it).is_none() || offset(&starts, it) != offset(&ends, it));
        found.extend(others);
        Ok(found)
    }

    async fn describe_consumer_group(&self, context: &CallContext, id: &GroupId) -> Result<GroupDescription, Error> {
        let request = ConsumerGroupDescribeRequest {
            group_ids: vec![Text::from(id.as_str())],
            ..Default::default()
        };
        self.administer(context, Target::CoordinatorOf(id.clone()), request, |response| {
            let response = answer_of!(response, ConsumerGroupDescribe);
            let row = response
                .groups
                .first()
                .ok_or_else(|| lacking(ApiKey::ConsumerGroupDescribe, id))?;
            Error::check(row.error_code, row.error_message.as_deref(), || {
                format!("describing group {id}")
            })?;
            Ok(consumer_group(id, row))
        })
        .await
    }

    async fn describe_classic_group(&self, context: &CallContext, id: &GroupId) -> Result<GroupDescription, Error> {
        let request = DescribeGroupsRequest {
            groups: vec![Text::from(id.as_str())],
            ..Default::default()
        };
        self.administer(context, Target::CoordinatorOf(id.clone()), request, |response| {
            let response = answer_of!(response, DescribeGroups);
            let row = response
                .groups
                .first()
                .ok_or_else(|| lacking(ApiKey::DescribeGroups, id))?;
            let what = || format!("describing group {id}");
            Error::check(row.error_code, row.error_message.as_deref(), what)?;
            if row.group_state == STATE_DEAD {
                return Err(Error::refused(ErrorCode::GroupIdNotFound.code(), None, what()));
            }
            Ok(classic_group(id, row))
        })
        .await
    }

    /// Deletes an empty group and its offsets.
    ///
    /// # Errors
    /// A broker error such as NON_EMPTY_GROUP or GROUP_ID_NOT_FOUND, or an error from [`Client::call`].
    pub async fn delete_group(&self, context: &CallContext, id: &GroupId) -> Result<(), Error> {
        let request = DeleteGroupsRequest {
            groups_names: vec![Text::from(id.as_str())],
            ..Default::default()
        };
        self.administer(context, Target::CoordinatorOf(id.clone()), request, |response| {
            let response = answer_of!(response, DeleteGroups);
            let row = response
                .results
                .first()
                .ok_or_else(|| lacking(ApiKey::DeleteGroups, id))?;
            Error::check(row.error_code, row.error_message.as_deref(), || {
                format!("deleting group {id}")
            })
        })
        .await
    }

    /// Removes a member from its group, which triggers a rebalance.
    ///
    /// # Errors
    /// A broker error such as UNKNOWN_MEMBER_ID, or an error from [`Client::call`].
    pub async fn remove_group_member(&self, context: &CallContext, id: &GroupId, member_id: &str) -> Result<(), Error> {
        let member = MemberIdentity {
            member_id: Text::from(member_id),
            ..Default::default()
        };
        let what = format!("removing member {member_id} from group {id}");
        self.leave_group(context, id, member, &what).await
    }

    pub(crate) async fn leave_group(
        &self,
        context: &CallContext,
        id: &GroupId,
        member: MemberIdentity,
        what: &str,
    ) -> Result<(), Error> {
        let request = LeaveGroupRequest {
            group_id: Text::from(id.as_str()),
            members: vec![member],
            ..Default::default()
        };
        self.administer(context, Target::CoordinatorOf(id.clone()), request, |response| {
            let response = answer_of!(response, LeaveGroup);
            let check = |code| Error::check(code, None, || what.to_owned());
            check(response.error_code)?;
            response.members.iter().try_for_each(|row| check(row.error_code))
        })
        .await
    }

    /// Returns a group's committed offsets for the given partitions, or for all. Partitions without an offset are
    /// omitted. An unknown group has no offsets.
    ///
    /// # Errors
    /// UNSTABLE_OFFSET_COMMIT if `require_stable` is set and an open transaction changes an offset, or an error from
    /// [`Client::call`].
    pub async fn group_offsets(
        &self,
        context: &CallContext,
        id: &GroupId,
        partitions: Option<&BTreeSet<TopicPartition>>,
        require_stable: bool,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
        let group = OffsetFetchRequestGroup {
            group_id: Text::from(id.as_str()),
            topics: partitions.map(offset_fetch_topics),
            ..Default::default()
        };
        let request = OffsetFetchRequest {
            groups: vec![group],
            require_stable,
            ..Default::default()
        };
        self.administer(context, Target::CoordinatorOf(id.clone()), request, |response| {
            let response = answer_of!(response, OffsetFetch);
            let row = response
                .groups
                .first()
                .ok_or_else(|| lacking(ApiKey::OffsetFetch, id))?;
            Error::check(row.error_code, None, || format!("fetching the offsets of group {id}"))?;
            committed(id, row)
        })
        .await
    }

    /// Sets the offsets of an empty group and returns a result per partition.
    ///
    /// # Errors
    /// An error from [`Client::call`]. If the group has members, each partition fails with UNKNOWN_MEMBER_ID.
    pub async fn alter_group_offsets(
        &self,
        context: &CallContext,
        id: &GroupId,
        offsets: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<BTreeMap<TopicPartition, Result<(), Error>>, Error> {
        let request = commit_request(id, offsets);
        let target = Target::CoordinatorOf(id.clone());
        self.administer(context, target, request, |response| {
            let response = answer_of!(response, OffsetCommit);
            let mut outcomes = BTreeMap::new();
            for topic in &response.topics {
                for (partition, row) in with_partitions(&topic.name, &topic.partitions, |it| it.partition_index) {
                    let outcome = Error::check(row.error_code, None, || {
                        format!("setting the offset of group {id} in {partition}")
                    });
                    // The coordinator repeats a group-level error for each partition.
                    match outcome {
                        Err(error) if super::is_transient(&error) => return Err(error),
                        outcome => outcomes.insert(partition, outcome),
                    };
                }
            }
            Ok(outcomes)
        })
        .await
    }
}

/// Builds an OffsetCommit request without a member id or generation.
pub(crate) fn commit_request(id: &GroupId, offsets: &BTreeMap<TopicPartition, Offset>) -> OffsetCommitRequest {
    let rows = offsets.iter().map(|(partition, offset)| {
        let row = OffsetCommitRequestPartition {
            partition_index: partition.partition.get(),
            committed_offset: offset.get(),
            committed_metadata: Some(Text::default()),
            ..Default::default()
        };
        (&partition.topic, row)
    });
    let topics = by_topic(rows).map(|(name, partitions)| OffsetCommitRequestTopic {
        name,
        partitions,
        ..Default::default()
    });
    OffsetCommitRequest {
        group_id: Text::from(id.as_str()),
        topics: topics.collect(),
        ..Default::default()
    }
}

fn is_other_kind(error: &Error) -> bool {
    match error {
        Error::Unsupported(_) => true,
        error => matches!(
            error.code(),
            ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion | ErrorCode::InvalidGroupId
        ),
    }
}

pub(super) fn lacking(api_key: ApiKey, id: &GroupId) -> Error {
    Error::lacking(api_key, format!("group {id}"))
}

fn offset_fetch_topics(partitions: &BTreeSet<TopicPartition>) -> Vec<OffsetFetchRequestTopics> {
    by_topic(partitions.iter().map(|it| (&it.topic, it.partition.get())))
        .map(|(name, partition_indexes)| OffsetFetchRequestTopics {
            name,
            partition_indexes,
            ..Default::default()
        })
        .collect()
}

pub(super) fn committed(
    id: &GroupId,
    row: &OffsetFetchResponseGroup,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
    let mut offsets = BTreeMap::new();
    for topic in &row.topics {
        for (partition, row) in with_partitions(&topic.name, &topic.partitions, |it| it.partition_index) {
            Error::check(row.error_code, None, || {
                format!("fetching the offset of group {id} for {partition}")
            })?;
            let Some(offset) = Offset::from_wire(row.committed_offset) else {
                continue;
            };
            let committed = CommittedOffset {
                offset,
                leader_epoch: LeaderEpoch::from_wire(row.committed_leader_epoch),
                metadata: row.metadata.as_deref().unwrap_or_default().to_owned(),
            };
            offsets.insert(partition, committed);
        }
    }
    Ok(offsets)
}

pub(super) fn classic_group(id: &GroupId, row: &DescribedGroup) -> GroupDescription {
    GroupDescription {
        id: id.clone(),
        kind: GroupKind::Classic,
        state: row.group_state.to_string(),
        protocol_type: row.protocol_type.to_string(),
        assignor: row.protocol_data.to_string(),
        coordinator: None,
        members: row.members.iter().map(classic_member).collect(),
    }
}

fn classic_member(row: &DescribedGroupMember) -> GroupMemberDescription {
    GroupMemberDescription {
        id: row.member_id.to_string(),
        instance_id: row.group_instance_id.as_ref().map(ToString::to_string),
        client_id: row.client_id.to_string(),
        client_host: row.client_host.to_string(),
        // Other protocol types use another assignment format.
        assignment: assigned_partitions(&row.member_assignment).unwrap_or_default(),
    }
}

pub(super) fn consumer_group(id: &GroupId, row: &ConsumerGroup) -> GroupDescription {
    let members = row.members.iter().map(|member| GroupMemberDescription {
        id: member.member_id.to_string(),
        instance_id: member.instance_id.as_ref().map(ToString::to_string),
        client_id: member.client_id.to_string(),
        client_host: member.client_host.to_string(),
        assignment: consumer_assignment(&member.assignment),
    });
    let is_mixed = row.members.iter().any(|it| it.member_type == CLASSIC_MEMBER_TYPE);
    GroupDescription {
        id: id.clone(),
        kind: if is_mixed {
            GroupKind::Mixed
        } else {
            GroupKind::Consumer
        },
        state: row.group_state.to_string(),
        protocol_type: "consumer".to_owned(),
        assignor: row.assignor_name.to_string(),
        coordinator: None,
        members: members.collect(),
    }
}

fn consumer_assignment(assignment: &Assignment) -> BTreeSet<TopicPartition> {
    let topics = assignment.topic_partitions.iter();
    topics
        .flat_map(|it| partitions_from(&it.topic_name, &it.partitions))
        .collect()
}
