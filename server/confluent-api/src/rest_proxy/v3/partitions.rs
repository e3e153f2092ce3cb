//! The v3 routes for partitions, their replicas and their reassignments.

use axum::Json;
use client::Partition;
use client::admin::Move;
use model::{BrokerId, TopicName};
use serde_json::{Value, json};

use super::scope::{Answer, List, Resource, Scope, not_found};

pub(super) async fn list(scope: Scope) -> Answer<List> {
    let topic = scope.topic().await?;
    scope.list(
        "KafkaPartition",
        topic
            .partitions
            .iter()
            .map(|it| partition_document(&scope, &topic.name, it)),
    )
}

pub(super) async fn describe(scope: Scope) -> Answer {
    let (name, partition) = scope.partition().await?;
    Ok(Json(partition_document(&scope, &name.topic, &partition)))
}

pub(super) async fn offsets(scope: Scope) -> Answer {
    let (name, _) = scope.partition().await?;
    let (start, end) = scope.bounds(&name).await?;
    let fields = json!({
        "topic_name": name.topic.as_str(),
        "partition_id": name.partition.get(),
        "earliest_offset": start,
        "latest_offset": end,
    });
    Ok(Json(scope.document(
        "KafkaPartitionWithOffsets",
        &Resource::partition(&name).part("offset"),
        fields,
    )))
}

pub(super) async fn replicas(scope: Scope) -> Answer<List> {
    let (name, partition) = scope.partition().await?;
    scope.list(
        "KafkaReplica",
        partition
            .replicas
            .iter()
            .map(|id| replica_document(&scope, &name.topic, &partition, *id)),
    )
}

pub(super) async fn replica(scope: Scope) -> Answer {
    let ((name, partition), broker) = (scope.partition().await?, scope.parameter("broker"));
    let id = partition.replicas.iter().find(|id| broker.parse() == Ok(id.get()));
    let id = id.ok_or_else(|| not_found(format!("{name} has no replica on broker {broker}")))?;
    Ok(Json(replica_document(&scope, &name.topic, &partition, *id)))
}

pub(super) async fn replicas_of_broker(scope: Scope) -> Answer<List> {
    let id = scope.broker().await?.id;
    let mut list = scope.list("KafkaReplica", [])?;
    for topic in scope.client().list_topics(&scope.context).await? {
        let held = topic
            .partitions
            .iter()
            .filter(|partition| partition.replicas.contains(&id));
        list.extend(held.map(|partition| replica_document(&scope, &topic.name, partition, id)))?;
    }
    Ok(list)
}

pub(super) async fn reassignments(scope: Scope) -> Answer<List> {
    let mut moves = scope.client().list_moves(&scope.context).await?;
    if scope.has("topic") {
        let topic = scope.topic().await?;
        moves.retain(|it| it.partition.topic == topic.name);
    }
    scope.list("KafkaReassignment", moves.iter().map(|it| move_document(&scope, it)))
}

pub(super) async fn reassignment(scope: Scope) -> Answer {
    let (name, _) = scope.partition().await?;
    let moves = scope.client().list_moves(&scope.context).await?;
    let found = moves.iter().find(|it| it.partition == name);
    let found = found.ok_or_else(|| not_found(format!("{name} is not being reassigned")))?;
    Ok(Json(move_document(&scope, found)))
}

fn partition_document(scope: &Scope, topic: &TopicName, partition: &Partition) -> Value {
    let resource = Resource::topic(topic).item("partition", partition.index);
    let fields = json!({
        "topic_name": topic.as_str(),
        "partition_id": partition.index.get(),
        "leader": partition.leader.map(|id| scope.link(&resource.item("replica", id), "")),
        "replicas": scope.link(&resource, "/replicas"),
        "reassignment": scope.link(&resource, "/reassignment"),
    });
    scope.document("KafkaPartition", &resource, fields)
}

fn replica_document(scope: &Scope, topic: &TopicName, partition: &Partition, id: BrokerId) -> Value {
    let resource = Resource::topic(topic)
        .item("partition", partition.index)
        .item("replica", id);
    let fields = json!({
        "topic_name": topic.as_str(),
        "partition_id": partition.index.get(),
        "broker_id": id.get(),
        "is_leader": partition.leader == Some(id),
        "is_in_sync": partition.in_sync_replicas.contains(&id),
        "broker": scope.link(&Resource::broker(id), ""),
    });
    scope.document("KafkaReplica", &resource, fields)
}

fn move_document(scope: &Scope, Move { partition, from, to }: &Move) -> Value {
    let except = |ids: &[BrokerId], others: &[BrokerId]| -> Value {
        ids.iter()
            .filter(|id| !others.contains(id))
            .map(|id| id.get())
            .collect()
    };
    let resource = Resource::partition(partition);
    let fields = json!({
        "topic_name": partition.topic.as_str(),
        "partition_id": partition.partition.get(),
        "adding_replicas": except(to, from),
        "removing_replicas": except(from, to),
        "replicas": scope.link(&resource, "/replicas"),
    });
    scope.document("KafkaReassignment", &resource.part("reassignment"), fields)
}
