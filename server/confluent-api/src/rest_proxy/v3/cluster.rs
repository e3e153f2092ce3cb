//! The v3 routes for the cluster and its brokers.

use axum::Json;
use client::Node;
use gateway::problem::Problem;
use serde_json::{Value, json};

use super::scope::{Answer, List, Resource, Scope};

pub(super) async fn list(scope: Scope) -> Answer<List> {
    scope.list("KafkaCluster", [cluster_document(&scope).await?])
}

pub(super) async fn describe(scope: Scope) -> Answer {
    cluster_document(&scope).await.map(Json)
}

pub(super) async fn brokers(scope: Scope) -> Answer<List> {
    scope.list(
        "KafkaBroker",
        scope.brokers().await?.iter().map(|node| broker_document(&scope, node)),
    )
}

pub(super) async fn broker(scope: Scope) -> Answer {
    Ok(Json(broker_document(&scope, &scope.broker().await?)))
}

async fn cluster_document(scope: &Scope) -> Result<Value, Problem> {
    let controller = scope.client().describe_cluster(&scope.context).await?.controller;
    let cluster = Resource::default();
    let fields = json!({
        "controller": controller.map(|id| scope.link(&Resource::broker(id), "")),
        "acls": scope.link(&cluster, "/acls"),
        "brokers": scope.link(&cluster, "/brokers"),
        "broker_configs": scope.link(&cluster, "/broker-configs"),
        "consumer_groups": scope.link(&cluster, "/consumer-groups"),
        "topics": scope.link(&cluster, "/topics"),
        "partition_reassignments": scope.link(&cluster, "/topics/-/partitions/-/reassignment"),
    });
    Ok(scope.document("KafkaCluster", &cluster, fields))
}

fn broker_document(scope: &Scope, node: &Node) -> Value {
    let broker = Resource::broker(node.id);
    let fields = json!({
        "broker_id": node.id.get(),
        "host": node.host,
        "port": node.port,
        "rack": node.rack,
        "configs": scope.link(&broker, "/configs"),
        "partition_replicas": scope.link(&broker, "/partition-replicas"),
    });
    scope.document("KafkaBroker", &broker, fields)
}
