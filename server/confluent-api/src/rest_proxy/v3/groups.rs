//! The v3 routes for consumer groups, their members and their lag.

use axum::Json;
use client::Isolation;
use client::admin::{GroupDescription, GroupKind, GroupMemberDescription, OffsetSpec};
use gateway::problem::Problem;
use model::{ErrorCode, GroupId, Offset, TopicPartition};
use serde_json::{Value, json};

use super::scope::{Answer, List, Resource, Scope, not_found};

struct Lag<'a> {
    partition: TopicPartition,
    /// The log start offset if the group has committed none.
    committed: i64,
    end: i64,
    /// Only markers and aborted records follow the committed offset.
    is_caught_up: bool,
    /// The ids of the member that reads it. Clients expect empty strings if there is none.
    consumer_id: &'a str,
    client_id: &'a str,
    instance_id: Option<&'a str>,
}

impl Lag<'_> {
    fn records(&self) -> i64 {
        if self.is_caught_up {
            0
        } else {
            (self.end - self.committed).max(0)
        }
    }
}

pub(super) async fn list(scope: Scope) -> Answer<List> {
    let mut list = scope.list("KafkaConsumerGroup", [])?;
    for listed in scope.client().list_groups(&scope.context).await? {
        if !matches!(listed.protocol_type.as_str(), "" | "consumer") {
            continue;
        }
        match scope.client().describe_group(&scope.context, &listed.id).await {
            // The group was deleted meanwhile.
            Err(error) if error.code() == ErrorCode::GroupIdNotFound => {}
            // The consumer protocol hides the members from a caller who may not describe one of their topics.
            Err(error) if error.code() == ErrorCode::TopicAuthorizationFailed => {
                let group = GroupDescription {
                    id: listed.id,
                    kind: GroupKind::Consumer,
                    state: listed.state,
                    protocol_type: listed.protocol_type,
                    assignor: String::new(),
                    coordinator: Some(listed.coordinator),
                    members: Vec::new(),
                };
                list.extend([group_document(&scope, &group)])?;
            }
            group => list.extend([group_document(&scope, &group?)])?,
        }
    }
    Ok(list)
}

pub(super) async fn describe(scope: Scope) -> Answer {
    Ok(Json(group_document(&scope, &group(&scope).await?)))
}

pub(super) async fn consumers(scope: Scope) -> Answer<List> {
    let group = group(&scope).await?;
    scope.list(
        "KafkaConsumer",
        group
            .members
            .iter()
            .map(|member| member_document(&scope, &group.id, member)),
    )
}

pub(super) async fn consumer(scope: Scope) -> Answer {
    let (group, member) = member(&scope).await?;
    Ok(Json(member_document(&scope, &group, &member)))
}

pub(super) async fn assignments(scope: Scope) -> Answer<List> {
    let (group, member) = member(&scope).await?;
    let documents = member
        .assignment
        .iter()
        .map(|it| assignment_document(&scope, &group, &member.id, it));
    scope.list("KafkaConsumerAssignment", documents)
}

pub(super) async fn assignment(scope: Scope) -> Answer {
    let ((group, member), (partition, _)) = (member(&scope).await?, scope.partition().await?);
    if !member.assignment.contains(&partition) {
        return Err(not_found(format!(
            "{partition} is not assigned to consumer {}",
            member.id
        )));
    }
    Ok(Json(assignment_document(&scope, &group, &member.id, &partition)))
}

pub(super) async fn lags(scope: Scope) -> Answer<List> {
    let group = group(&scope).await?;
    let lags = measure(&scope, &group, None).await?;
    scope.list(
        "KafkaConsumerLag",
        lags.iter().map(|lag| lag_document(&scope, &group.id, lag)),
    )
}

pub(super) async fn lag(scope: Scope) -> Answer {
    let (group, (partition, _)) = (group(&scope).await?, scope.partition().await?);
    let lags = measure(&scope, &group, Some(partition)).await?;
    Ok(Json(lag_document(&scope, &group.id, &lags[0])))
}

pub(super) async fn lag_summary(scope: Scope) -> Answer {
    let group = group(&scope).await?;
    let lags = measure(&scope, &group, None).await?;
    let (largest, resource) = (&lags[0], resource(&group.id));
    let fields = json!({
        "consumer_group_id": group.id.as_str(),
        "max_lag_consumer_id": largest.consumer_id,
        "max_lag_instance_id": largest.instance_id,
        "max_lag_client_id": largest.client_id,
        "max_lag_topic_name": largest.partition.topic.as_str(),
        "max_lag_partition_id": largest.partition.partition.get(),
        "max_lag": largest.records(),
        "total_lag": lags.iter().map(Lag::records).fold(0, i64::saturating_add),
        "max_lag_consumer": scope.link(&resource.item("consumer", largest.consumer_id), ""),
        "max_lag_partition": scope.link(&Resource::partition(&largest.partition), ""),
    });
    Ok(Json(scope.document(
        "KafkaConsumerGroupLagSummary",
        &resource.part("lag-summary"),
        fields,
    )))
}

async fn group(scope: &Scope) -> Result<GroupDescription, Problem> {
    let id =
        GroupId::new(scope.parameter("group")).ok_or_else(|| Problem::invalid("the group name must not be empty"))?;
    Ok(scope.client().describe_group(&scope.context, &id).await?)
}

async fn member(scope: &Scope) -> Result<(GroupId, GroupMemberDescription), Problem> {
    let (group, id) = (group(scope).await?, scope.parameter("consumer"));
    match group.members.into_iter().find(|member| member.id == id) {
        Some(member) => Ok((group.id, member)),
        None => Err(not_found(format!("group {} has no consumer {id}", group.id))),
    }
}

/// Returns at least one lag, the largest first. An unavailable partition is an error, because the total would be wrong.
async fn measure<'a>(
    scope: &Scope,
    group: &'a GroupDescription,
    only: Option<TopicPartition>,
) -> Result<Vec<Lag<'a>>, Problem> {
    let (client, context) = (scope.client(), &scope.context);
    let offsets = client.group_offsets(context, &group.id, None, false).await?;
    let mut partitions = client.group_partitions(context, group, &offsets).await?;
    partitions.retain(|it| !offsets.is_empty() && only.as_ref().is_none_or(|only| it == only));
    let uncommitted = partitions.iter().filter(|it| !offsets.contains_key(*it));
    let starts = uncommitted
        .map(|partition| (partition.clone(), OffsetSpec::Earliest))
        .collect();
    let ends = partitions
        .iter()
        .map(|partition| (partition.clone(), OffsetSpec::Latest))
        .collect();
    let mut starts = client
        .list_available_offsets(context, &starts, Isolation::ReadUncommitted)
        .await;
    let mut ends = client
        .list_available_offsets(context, &ends, Isolation::ReadUncommitted)
        .await;
    let mut lags = Vec::new();
    for partition in partitions {
        let [start, end] = [&mut starts, &mut ends].map(|found| match found.remove(&partition) {
            Some(Err(error)) if error.code() != ErrorCode::UnknownTopicOrPartition => Err(error),
            found => Ok(found.and_then(|it| Some(it.ok()??.offset.get()))),
        });
        let committed = offsets.get(&partition).map(|it| it.offset.get()).or(start?);
        let Some((committed, end)) = committed.zip(end?) else {
            continue;
        };
        let member = group
            .members
            .iter()
            .find(|member| member.assignment.contains(&partition));
        lags.push(Lag {
            partition,
            committed,
            end,
            is_caught_up: false,
            consumer_id: member.map_or("", |member| &member.id),
            client_id: member.map_or("", |member| &member.client_id),
            instance_id: member.and_then(|member| member.instance_id.as_deref()),
        });
    }
    if lags.is_empty() {
        return Err(not_found(format!(
            "group {} has no committed offset to measure from",
            group.id
        )));
    }
    let mut unread = Vec::new();
    for lag in &lags {
        unread.push((lag.partition.clone(), Offset::new(lag.committed)..Offset::new(lag.end)));
    }
    let caught_up = client.caught_up(unread).await;
    for lag in &mut lags {
        lag.is_caught_up = caught_up.contains(&lag.partition, Offset::new(lag.committed));
    }
    lags.sort_by_key(|lag| std::cmp::Reverse(lag.records()));
    Ok(lags)
}

fn resource(group: &GroupId) -> Resource {
    Resource::default().item("consumer-group", group)
}

fn lag_resource(group: &GroupId, partition: &TopicPartition) -> Resource {
    resource(group)
        .item("lag", &partition.topic)
        .item("partition", partition.partition)
}

fn group_document(scope: &Scope, group: &GroupDescription) -> Value {
    let resource = resource(&group.id);
    let fields = json!({
        "consumer_group_id": group.id.as_str(),
        "is_simple": group.protocol_type.is_empty(),
        "partition_assignor": group.assignor,
        "state": group.state.replace("Rebalance", "_Rebalance").to_ascii_uppercase(),
        "type": if group.kind == GroupKind::Classic { "CLASSIC" } else { "CONSUMER" },
        "is_mixed_consumer_group": group.kind == GroupKind::Mixed,
        "coordinator": group.coordinator.map(|id| scope.link(&Resource::broker(id), "")),
        "consumers": scope.link(&resource, "/consumers"),
        "lag_summary": scope.link(&resource, "/lag-summary"),
    });
    scope.document("KafkaConsumerGroup", &resource, fields)
}

fn member_document(scope: &Scope, group: &GroupId, member: &GroupMemberDescription) -> Value {
    let resource = resource(group).item("consumer", &member.id);
    let fields = json!({
        "consumer_group_id": group.as_str(),
        "consumer_id": member.id,
        "instance_id": member.instance_id,
        "client_id": member.client_id,
        "assignments": scope.link(&resource, "/assignments"),
    });
    scope.document("KafkaConsumer", &resource, fields)
}

fn assignment_document(scope: &Scope, group: &GroupId, member_id: &str, partition: &TopicPartition) -> Value {
    let topic = resource(group)
        .item("consumer", member_id)
        .item("assignment", &partition.topic);
    let fields = json!({
        "consumer_group_id": group.as_str(),
        "consumer_id": member_id,
        "topic_name": partition.topic.as_str(),
        "partition_id": partition.partition.get(),
        "partition": scope.link(&Resource::partition(partition), ""),
        "lag": scope.link(&lag_resource(group, partition), ""),
    });
    scope.document(
        "KafkaConsumerAssignment",
        &topic.item("partition", partition.partition),
        fields,
    )
}

fn lag_document(scope: &Scope, group: &GroupId, lag: &Lag<'_>) -> Value {
    let fields = json!({
        "consumer_group_id": group.as_str(),
        "topic_name": lag.partition.topic.as_str(),
        "partition_id": lag.partition.partition.get(),
        "consumer_id": lag.consumer_id,
        "instance_id": lag.instance_id,
        "client_id": lag.client_id,
        "current_offset": lag.committed,
        "log_end_offset": lag.end,
        "lag": lag.records(),
    });
    scope.document("KafkaConsumerLag", &lag_resource(group, &lag.partition), fields)
}
