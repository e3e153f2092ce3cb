//! Joins a group: JoinGroup obtains the generation, then SyncGroup obtains this member's assignment.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use model::{ErrorCode, GroupId, TopicName, TopicPartition};
use protocol::messages::heartbeat_request::HeartbeatRequest;
use protocol::messages::join_group_request::{JoinGroupRequest, JoinGroupRequestProtocol};
use protocol::messages::join_group_response::JoinGroupResponse;
use protocol::messages::offset_commit_request::OffsetCommitRequest;
use protocol::messages::sync_group_request::{SyncGroupRequest, SyncGroupRequestAssignment};
use protocol::{ApiKey, Text};

use super::assignor::{Assignor, Subscription};
use super::{GroupMemberOptions, wire};
use crate::admin::answer_of;
use crate::clock::wire_millis;
use crate::retry::retrying;
use crate::{CallContext, Client, Error, Target};

/// The protocol type of consumer groups.
const PROTOCOL_TYPE: &str = "consumer";
/// The time allowed for a response beyond the rebalance timeout.
const ANSWER_SLACK: Duration = Duration::from_secs(10);

/// A member's id and assignment in one generation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Membership {
    group: GroupId,
    instance_id: Option<String>,
    generation: i32,
    pub(super) member_id: String,
    pub assigned: BTreeSet<TopicPartition>,
    /// For the group's leader, the partition count of each topic that any member subscribes to, or 0 if the topic does
    /// not exist. The assignment is outdated when a count changes.
    pub partition_counts: BTreeMap<TopicName, i32>,
}

/// Names a member in one generation of its group. The coordinator refuses its offsets once that generation has ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberGeneration {
    pub member_id: String,
    /// The generation, or the member epoch in a group of the consumer protocol.
    pub generation: i32,
    pub instance_id: Option<String>,
}

impl Membership {
    fn without_partitions(options: &GroupMemberOptions, joined: &JoinGroupResponse) -> Self {
        Membership {
            group: options.group.clone(),
            instance_id: options.instance_id.clone(),
            generation: joined.generation_id,
            member_id: joined.member_id.to_string(),
            assigned: BTreeSet::new(),
            partition_counts: BTreeMap::new(),
        }
    }

    /// For [`crate::TransactionalProducer::send_offsets`].
    #[must_use]
    pub fn member_generation(&self) -> MemberGeneration {
        MemberGeneration {
            member_id: self.member_id.clone(),
            generation: self.generation,
            instance_id: self.instance_id.clone(),
        }
    }

    /// Makes `request` a commit by this member, which the coordinator refuses after the generation has ended.
    pub(super) fn sign(&self, request: &mut OffsetCommitRequest) {
        request.generation_id_or_member_epoch = self.generation;
        request.member_id = Text::from(&self.member_id);
        request.group_instance_id = self.instance_id.as_ref().map(Text::from);
    }

    /// Sends one heartbeat.
    ///
    /// # Errors
    /// REBALANCE_IN_PROGRESS, ILLEGAL_GENERATION or UNKNOWN_MEMBER_ID if the member must rejoin, FENCED_INSTANCE_ID if
    /// it was replaced, or an error from [`Client::call`].
    pub async fn heartbeat(&self, client: &Client, context: &CallContext, wait: Duration) -> Result<(), Error> {
        let target = Target::CoordinatorOf(self.group.clone());
        let request = HeartbeatRequest {
            group_id: Text::from(self.group.as_str()),
            generation_id: self.generation,
            member_id: Text::from(&self.member_id),
            group_instance_id: self.instance_id.as_ref().map(Text::from),
            ..Default::default()
        };
        let response = client
            .call_within(context, target.clone(), request.into(), wait)
            .await?;
        let response = answer_of!(response, Heartbeat);
        Error::check(response.error_code, None, || {
            format!("sending a heartbeat to group {}", self.group)
        })
        .inspect_err(|error| client.invalidate_route(&target, error))
    }
}

/// Joins the group. An empty `member_id` joins as a new member and is set to the assigned id.
pub(super) async fn join(
    client: &Client,
    context: &CallContext,
    options: &GroupMemberOptions,
    member_id: &mut String,
) -> Result<Membership, Error> {
    let metadata = wire::encode_subscription(&options.topics)
        .map_err(|_| Error::Invalid("the subscription is too long to be encoded".to_owned()))?;
    let names = Vec::from_iter(options.assignors.iter().map(|assignor| assignor.name()));
    let request = join_request(options, PROTOCOL_TYPE, &names, &metadata);
    let joined = obtain_generation(client, context, options, &request, member_id).await?;
    // Only the leader is told the members.
    let members = subscriptions(&joined);
    let partition_counts = partition_counts(client, context, &members).await?;
    let assignments = if joined.leader == joined.member_id && !joined.skip_assignment {
        assign(options, &joined, &members, &partition_counts)?
    } else {
        Vec::new()
    };
    let sync = || sync_group(client, context, options, PROTOCOL_TYPE, &joined, assignments.clone());
    let assignment = retrying(client.options().call_wait_max, sync).await?;
    let assigned = wire::assigned_partitions(&assignment);
    Ok(Membership {
        assigned: assigned.ok_or_else(|| Error::lacking(ApiKey::SyncGroup, "a valid assignment"))?,
        partition_counts,
        ..Membership::without_partitions(options, &joined)
    })
}

impl Client {
    /// Joins a group whose members share something other than partitions, under a `protocol` of their own. The leader calls
    /// `assign` with the `metadata` of all members, and each member receives the result. An empty `member_id` joins as a new
    /// member and is set to the assigned id.
    ///
    /// # Errors
    /// An error from the coordinator or from [`Client::call`]. After [`Error::ends_generation`], join again.
    pub async fn join_with_protocol(
        &self,
        context: &CallContext,
        options: &GroupMemberOptions,
        protocol: &str,
        metadata: &Bytes,
        member_id: &mut String,
        assign: impl FnOnce(Vec<Bytes>) -> Bytes,
    ) -> Result<(Membership, Bytes), Error> {
        let request = join_request(options, protocol, &[protocol], metadata);
        let joined = obtain_generation(self, context, options, &request, member_id).await?;
        let mut assignments = Vec::new();
        if joined.leader == joined.member_id {
            let assignment = assign(joined.members.iter().map(|it| it.metadata.clone()).collect());
            assignments.extend(joined.members.iter().map(|it| SyncGroupRequestAssignment {
                member_id: it.member_id.clone(),
                assignment: assignment.clone(),
                ..Default::default()
            }));
        }
        let sync = || sync_group(self, context, options, protocol, &joined, assignments.clone());
        let assignment = retrying(self.options().call_wait_max, sync).await?;
        Ok((Membership::without_partitions(options, &joined), assignment))
    }
}

/// A JoinGroup request without the member's id.
fn join_request(
    options: &GroupMemberOptions,
    protocol_type: &str,
    names: &[&str],
    metadata: &Bytes,
) -> JoinGroupRequest {
    let protocols = names.iter().map(|name| JoinGroupRequestProtocol {
        name: Text::from(*name),
        metadata: metadata.clone(),
        ..Default::default()
    });
    JoinGroupRequest {
        group_id: Text::from(options.group.as_str()),
        session_timeout_ms: wire_millis(options.session_timeout),
        rebalance_timeout_ms: wire_millis(options.rebalance_timeout),
        group_instance_id: options.instance_id.as_ref().map(Text::from),
        protocol_type: Text::from(protocol_type),
        protocols: protocols.collect(),
        ..Default::default()
    }
}

async fn obtain_generation(
    client: &Client,
    context: &CallContext,
    options: &GroupMemberOptions,
    request: &JoinGroupRequest,
    member_id: &mut String,
) -> Result<JoinGroupResponse, Error> {
    let wait = client.options().call_wait_max;
    let mut joined = retrying(wait, || {
        join_group(client, context, options, request, member_id.clone())
    })
    .await?;
    if joined.error_code == ErrorCode::MemberIdRequired.code() {
        *member_id = joined.member_id.to_string();
        joined = retrying(wait, || {
            join_group(client, context, options, request, member_id.clone())
        })
        .await?;
    }
    Error::check(joined.error_code, None, || format!("joining group {}", options.group))?;
    *member_id = joined.member_id.to_string();
    Ok(joined)
}

/// Sends one JoinGroup request. MEMBER_ID_REQUIRED is returned as a normal response.
async fn join_group(
    client: &Client,
    context: &CallContext,
    options: &GroupMemberOptions,
    request: &JoinGroupRequest,
    member_id: String,
) -> Result<JoinGroupResponse, Error> {
    let request = JoinGroupRequest {
        member_id: Text::from(member_id),
        ..request.clone()
    };
    let target = Target::CoordinatorOf(options.group.clone());
    let wait = options.rebalance_timeout.max(options.session_timeout) + ANSWER_SLACK;
    let response = client
        .call_within(context, target.clone(), request.into(), wait)
        .await?;
    let response = answer_of!(response, JoinGroup);
    if response.error_code != ErrorCode::MemberIdRequired.code() {
        Error::check(response.error_code, None, || format!("joining group {}", options.group))
            .inspect_err(|error| client.invalidate_route(&target, error))?;
    }
    Ok(response)
}

fn subscriptions(joined: &JoinGroupResponse) -> Vec<Subscription> {
    let members = joined.members.iter().map(|member| Subscription {
        member_id: member.member_id.to_string(),
        instance_id: member.group_instance_id.as_ref().map(ToString::to_string),
        topics: wire::subscribed_topics(&member.metadata).unwrap_or_default(),
    });
    members.collect()
}

async fn partition_counts(
    client: &Client,
    context: &CallContext,
    members: &[Subscription],
) -> Result<BTreeMap<TopicName, i32>, Error> {
    let mut counts = BTreeMap::new();
    let wanted: BTreeSet<&TopicName> = members.iter().flat_map(|member| &member.topics).collect();
    for name in wanted {
        let count = match client.describe_topic(context, name).await {
            Ok(topic) => i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
            // A topic that does not exist yet has no partitions to assign.
            Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => 0,
            Err(error) => return Err(error),
        };
        counts.insert(name.clone(), count);
    }
    Ok(counts)
}

/// Computes the assignment as the group leader.
fn assign(
    options: &GroupMemberOptions,
    joined: &JoinGroupResponse,
    members: &[Subscription],
    partition_counts: &BTreeMap<TopicName, i32>,
) -> Result<Vec<SyncGroupRequestAssignment>, Error> {
    let chosen = joined.protocol_name.as_deref().unwrap_or_default();
    let assignor = Assignor::from_name(chosen).ok_or_else(|| {
        Error::Invalid(format!(
            "group {} selected the unsupported assignor {chosen:?}",
            options.group
        ))
    })?;
    assignor
        .assign(members, partition_counts)
        .into_iter()
        .map(|(member_id, partitions)| {
            let assignment = wire::encode_assignment(&partitions)
                .map_err(|_| Error::Invalid(format!("the assignment of {member_id} is too long to be encoded")))?;
            Ok(SyncGroupRequestAssignment {
                member_id: Text::from(member_id),
                assignment,
                ..Default::default()
            })
        })
        .collect()
}

async fn sync_group(
    client: &Client,
    context: &CallContext,
    options: &GroupMemberOptions,
    protocol_type: &str,
    joined: &JoinGroupResponse,
    assignments: Vec<SyncGroupRequestAssignment>,
) -> Result<Bytes, Error> {
    let request = SyncGroupRequest {
        group_id: Text::from(options.group.as_str()),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        group_instance_id: options.instance_id.as_ref().map(Text::from),
        protocol_type: Some(Text::from(protocol_type)),
        protocol_name: joined.protocol_name.clone(),
        assignments,
        ..Default::default()
    };
    let target = Target::CoordinatorOf(options.group.clone());
    let wait = options.rebalance_timeout + ANSWER_SLACK;
    let response = client
        .call_within(context, target.clone(), request.into(), wait)
        .await?;
    let response = answer_of!(response, SyncGroup);
    Error::check(response.error_code, None, || format!("joining group {}", options.group))
        .inspect_err(|error| client.invalidate_route(&target, error))?;
    Ok(response.assignment)
}
