//! Consumer groups: list, describe with offsets and lag, delete.

use std::collections::BTreeMap;

use api::transactions::OpenTransaction;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use client::Isolation;
use client::admin::{GroupDescription, GroupKind, OffsetSpec};
use gateway::Gateway;
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, NamedGroup};
use model::{TopicName, TopicPartition};
use monitor::transaction_documents::open_transaction;
use serde::Serialize;
use utoipa::ToSchema;

/// All groups, sorted by name.
#[derive(Serialize, ToSchema)]
pub(crate) struct Groups {
    groups: Vec<GroupSummary>,
}

/// Summary of a group.
#[derive(Serialize, ToSchema)]
pub(crate) struct GroupSummary {
    group: String,
    /// The group state, such as `Stable` or `Empty`.
    state: String,
    /// The group type, such as `classic`, `consumer`, or `share` for a queue. Empty if the broker does not report it.
    kind: String,
    /// `consumer` for consumers; empty if the group only has offsets.
    protocol_type: String,
    coordinator: i32,
}

/// A group with its members, offsets and lag. A queue has the protocol type `share` and no offsets.
#[derive(Serialize, ToSchema)]
pub(crate) struct Group {
    group: String,
    state: String,
    protocol_type: String,
    /// The partition assignor, such as `range`.
    assignor: String,
    #[schema(required)]
    coordinator: Option<i32>,
    members: Vec<Member>,
    /// The partitions that have committed offsets or a member. If all members have left, also the others that have records.
    offsets: Vec<GroupOffset>,
    /// Total lag of all partitions whose lag is known.
    lag: i64,
    /// False if `lag` leaves out a partition, because its lag is unknown.
    lag_complete: bool,
}

/// A group member and its assignment.
#[derive(Serialize, ToSchema)]
pub(crate) struct Member {
    id: String,
    /// `group.instance.id` of a static member.
    #[schema(required)]
    instance_id: Option<String>,
    client_id: String,
    client_host: String,
    assignments: Vec<Assignment>,
}

/// The partitions of one topic that are assigned to a member.
#[derive(Serialize, ToSchema)]
pub(crate) struct Assignment {
    topic: String,
    partitions: Vec<i32>,
}

/// A group's progress in one partition.
#[derive(Serialize, ToSchema)]
pub(crate) struct GroupOffset {
    topic: String,
    partition: i32,
    /// The offset of the next record to be read; null if none is committed.
    #[schema(required)]
    committed: Option<i64>,
    /// The partition's end offset, or null if unavailable.
    #[schema(required)]
    end: Option<i64>,
    /// Where readers of committed records stop. It is below `end` while a transaction is open.
    #[schema(required)]
    last_stable_offset: Option<i64>,
    /// The oldest open transaction, if one holds the partition back.
    #[schema(required)]
    held_back_by: Option<OpenTransaction>,
    /// The end offset minus the committed offset, or 0 if only transaction markers and aborted records lie between them. Null
    /// if either is unknown, or the committed offset is beyond the end.
    #[schema(required)]
    lag: Option<i64>,
    /// The id of the member that the partition is assigned to.
    #[schema(required)]
    member: Option<String>,
    metadata: String,
}

/// List consumer groups
#[utoipa::path(
    get,
    path = "/api/v1/groups",
    tag = "groups",
    operation_id = "list_groups",
    responses((status = 200, description = "The groups, sorted by name", body = Groups))
)]
pub(crate) async fn list(State(gateway): State<Gateway>, Caller(context): Caller) -> Result<Json<Groups>, Problem> {
    let groups = gateway.client.list_groups(&context).await?;
    let groups = groups.into_iter().map(|group| GroupSummary {
        group: group.id.to_string(),
        state: group.state,
        kind: group.kind,
        protocol_type: group.protocol_type,
        coordinator: group.coordinator.get(),
    });
    Ok(Json(Groups {
        groups: groups.collect(),
    }))
}

/// Describe a group's members, offsets and lag
#[utoipa::path(
    get,
    path = "/api/v1/groups/{group}",
    tag = "groups",
    operation_id = "describe_group",
    responses((status = 200, description = "The group", body = Group))
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedGroup(id): NamedGroup,
) -> Result<Json<Group>, Problem> {
    let client = &gateway.client;
    let description = client.describe_any_group(&context, &id).await?;
    if description.kind == GroupKind::Share {
        let progress = client.share_progress(&context, &id).await?;
        return Ok(Json(Group {
            lag: progress.iter().filter_map(|row| row.lag).sum(),
            lag_complete: progress.iter().all(|row| row.lag.is_some()),
            ..group(description, Vec::new())
        }));
    }
    let committed = client.group_offsets(&context, &id, None, false).await?;
    let readers = readers(&description);
    let partitions = client.group_partitions(&context, &description, &committed).await?;
    let specs = partitions
        .iter()
        .map(|partition| (partition.clone(), OffsetSpec::Latest));
    let ends = client
        .list_available_offsets(&context, &specs.collect(), Isolation::ReadUncommitted)
        .await;
    let ends: BTreeMap<_, _> = ends
        .into_iter()
        .filter_map(|(name, end)| Some((name, end.ok()??.offset)))
        .collect();
    let end_of = |partition: &TopicPartition| ends.get(partition).copied();
    let mut positions: BTreeMap<_, _> = committed
        .iter()
        .map(|(name, commit)| (name.clone(), commit.offset))
        .collect();
    gateway.monitor.skip_deleted_markers(&id, &mut positions).await;
    let mut unread = Vec::new();
    for (partition, position) in &positions {
        unread.extend(end_of(partition).map(|end| (partition.clone(), *position..end)));
    }
    let (caught_up, stable) = tokio::join!(client.caught_up(unread), client.stable_ends(&context, &ends));
    let offsets: Vec<GroupOffset> = partitions
        .iter()
        .map(|partition| {
            let end = end_of(partition);
            let (committed, position) = (committed.get(partition), positions.get(partition).copied());
            let is_caught_up = position.is_some_and(|it| caught_up.contains(partition, it));
            GroupOffset {
                topic: partition.topic.to_string(),
                partition: partition.partition.get(),
                committed: committed.map(|committed| committed.offset.get()),
                end: end.map(|end| end.get()),
                last_stable_offset: stable.last_stable_offsets.get(partition).map(|offset| offset.get()),
                held_back_by: stable.held_back_by.get(partition).map(open_transaction),
                lag: position
                    .zip(end)
                    .map(|(position, end)| if is_caught_up { 0 } else { end.since(position) })
                    .filter(|lag| *lag >= 0),
                member: readers.get(partition).map(|member| (*member).to_owned()),
                metadata: committed
                    .map(|committed| committed.metadata.clone())
                    .unwrap_or_default(),
            }
        })
        .collect();
    Ok(Json(group(description, offsets)))
}

fn group(description: GroupDescription, offsets: Vec<GroupOffset>) -> Group {
    Group {
        group: description.id.to_string(),
        lag: offsets.iter().filter_map(|row| row.lag).sum(),
        lag_complete: offsets
            .iter()
            .all(|row| row.lag.is_some() || (row.committed, row.end) == (None, Some(0))),
        offsets,
        members: members(&description),
        state: description.state,
        protocol_type: description.protocol_type,
        assignor: description.assignor,
        coordinator: description.coordinator.map(|id| id.get()),
    }
}

/// Maps each assigned partition to its member.
pub(super) fn readers(group: &GroupDescription) -> BTreeMap<&TopicPartition, &str> {
    let members = group.members.iter();
    members
        .flat_map(|member| {
            member
                .assignment
                .iter()
                .map(|partition| (partition, member.id.as_str()))
        })
        .collect()
}

pub(super) fn members(group: &GroupDescription) -> Vec<Member> {
    let members = group.members.iter().map(|member| {
        let mut topics: BTreeMap<&TopicName, Vec<i32>> = BTreeMap::new();
        for partition in &member.assignment {
            topics
                .entry(&partition.topic)
                .or_default()
                .push(partition.partition.get());
        }
        let assignments = topics.into_iter().map(|(topic, partitions)| Assignment {
            topic: topic.to_string(),
            partitions,
        });
        Member {
            id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            assignments: assignments.collect(),
        }
    });
    members.collect()
}

/// Delete an empty group and its offsets
#[utoipa::path(
    delete,
    path = "/api/v1/groups/{group}",
    tag = "groups",
    operation_id = "delete_group",
    responses((status = 204, description = "The group was deleted"))
)]
pub(crate) async fn delete(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedGroup(id): NamedGroup,
) -> Result<StatusCode, Problem> {
    gateway.client.delete_group(&context, &id).await?;
    Ok(StatusCode::NO_CONTENT)
}
