//! The v2 routes that describe brokers, topics and partitions.

use std::collections::BTreeMap;

use axum::http::HeaderMap;
use axum::http::header::ACCEPT;
use axum::response::Response;
use client::Partition;
use client::admin::ConfigResource;
use gateway::problem::Problem;
use model::BrokerId;
use serde_json::{Value, json};

use super::media::{answer, types};
use crate::rest_proxy::call::Call;

/// The response to `GET /` for a client of the REST Proxy, which uses it as a health check.
pub(crate) fn root_for(headers: &HeaderMap) -> Option<Response> {
    types(headers, ACCEPT)
        .any(|it| it.starts_with("application/vnd.kafka"))
        .then(|| answer(json!({})))
}

pub(super) async fn root() -> Response {
    answer(json!({}))
}

pub(super) async fn brokers(call: Call) -> Result<Response, Problem> {
    let cluster = call.client().describe_cluster(&call.context).await?;
    let ids: Vec<i32> = cluster.brokers.iter().map(|node| node.id.get()).collect();
    Ok(answer(json!({"brokers": ids})))
}

pub(super) async fn topics(call: Call) -> Result<Response, Problem> {
    let topics = call.listed_topics().await?;
    Ok(answer(
        topics.iter().map(|topic| topic.name.as_str()).collect::<Vec<_>>(),
    ))
}

pub(super) async fn topic(call: Call) -> Result<Response, Problem> {
    let topic = call.topic().await?;
    let resource = ConfigResource::Topic(topic.name.clone());
    let configs = call.client().describe_configs(&call.context, &resource, None).await?;
    let configs: BTreeMap<_, _> = configs.into_iter().map(|entry| (entry.name, entry.value)).collect();
    let partitions: Value = topic.partitions.iter().map(shown).collect();
    Ok(answer(
        json!({"name": topic.name.as_str(), "configs": configs, "partitions": partitions}),
    ))
}

pub(super) async fn partitions(call: Call) -> Result<Response, Problem> {
    Ok(answer(
        call.topic().await?.partitions.iter().map(shown).collect::<Value>(),
    ))
}

pub(super) async fn partition(call: Call) -> Result<Response, Problem> {
    let (_, partition) = call.partition().await?;
    Ok(answer(shown(&partition)))
}

pub(super) async fn offsets(call: Call) -> Result<Response, Problem> {
    let (partition, _) = call.partition().await?;
    let (start, end) = call.bounds(&partition).await?;
    Ok(answer(json!({"beginning_offset": start, "end_offset": end})))
}

fn shown(partition: &Partition) -> Value {
    let replicas = partition.replicas.iter().map(|id| {
        json!({
            "broker": id.get(),
            "leader": partition.leader == Some(*id),
            "in_sync": partition.in_sync_replicas.contains(id),
        })
    });
    json!({
        "partition": partition.index.get(),
        "leader": partition.leader.map_or(-1, BrokerId::get),
        "replicas": replicas.collect::<Value>(),
    })
}
