//! Routes to describe the cluster, check its health and change its members.

use api::cluster::{ClusterHealth, ClusterStatus, QuorumStatus};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use client::CallContext;
use client::admin::ClusterState;
use gateway::Gateway;
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, NamedNode, Parameters};
use model::BrokerId;
use monitor::cluster_documents::{cluster_health, cluster_status, quorum_status};
use security::{Operation, Resource};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// The cluster and its brokers.
#[derive(Serialize, ToSchema)]
pub(crate) struct Cluster {
    id: String,
    /// The id of the broker that accepts requests for the controller.
    #[schema(required)]
    controller: Option<i32>,
    brokers: Vec<Broker>,
    /// The Millstream version of this node.
    version: String,
    /// Null if this node is a broker. A worker runs beside Apache Kafka: it has no validators, and does not change the cluster.
    #[schema(required)]
    worker_id: Option<i32>,
    /// The ids of the workers that share the tasks. Empty on a broker.
    workers: Vec<i32>,
    /// Whether the format `schema` works: always on a broker, and on a worker that has `schema.registry.url`.
    decodes_schemas: bool,
}

/// A broker and its address.
#[derive(Serialize, ToSchema)]
pub(crate) struct Broker {
    id: i32,
    host: String,
    port: u16,
    #[schema(required)]
    rack: Option<String>,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct StatusParameters {
    /// Include the replicas of every partition.
    #[serde(default)]
    partitions: bool,
}

/// Describe the cluster
#[utoipa::path(
    get,
    path = "/api/v1/cluster",
    tag = "cluster",
    operation_id = "describe_cluster",
    responses((status = 200, description = "The cluster", body = Cluster))
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
) -> Result<Json<Cluster>, Problem> {
    let cluster = gateway.client.describe_cluster(&context).await?;
    let brokers = cluster.brokers.into_iter().map(|node| Broker {
        id: node.id.get(),
        host: node.host,
        port: node.port,
        rack: node.rack,
    });
    Ok(Json(Cluster {
        id: cluster.id,
        controller: cluster.controller.map(|id| id.get()),
        brokers: brokers.collect(),
        version: gateway.build.version.clone(),
        worker_id: gateway.plugins.worker_id().map(BrokerId::get),
        workers: gateway.plugins.workers().into_iter().map(BrokerId::get).collect(),
        decodes_schemas: gateway.plugins.registry.exists(),
    }))
}

/// Describe the nodes, the quorum and the replicas
///
/// Works while nodes are down. A node that does not answer within 2 seconds is reported as unreachable.
#[utoipa::path(
    get,
    path = "/api/v1/cluster/status",
    tag = "cluster",
    operation_id = "describe_cluster_status",
    params(StatusParameters),
    responses((status = 200, description = "The status", body = ClusterStatus))
)]
pub(crate) async fn status(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    Parameters(wanted): Parameters<StatusParameters>,
) -> Result<Json<ClusterStatus>, Problem> {
    let mut status = cluster_status(&survey(&gateway).await?, wanted.partitions);

    if let Some(topics) = &mut status.topics {
        let authorizer = gateway.client.authorizer();
        topics.retain(|topic| authorizer.allows(&context, Operation::Describe, Resource::Topic(&topic.name)));
    }
    Ok(Json(status))
}

/// List the cluster's faults
///
/// The status is 200 also if there are faults. To check a single node, use `/health/ready`.
#[utoipa::path(
    get,
    path = "/api/v1/cluster/health",
    tag = "cluster",
    operation_id = "check_cluster_health",
    responses((status = 200, description = "The faults, if any", body = ClusterHealth))
)]
pub(crate) async fn health(State(gateway): State<Gateway>) -> Result<Json<ClusterHealth>, Problem> {
    // A cluster that does not answer is the fault that matters most to a worker.
    let state = tokio::select! {
        biased;
        fault = gateway.plugins.disconnected() => return Ok(Json(cluster_health(vec![fault]))),
        state = survey(&gateway) => state?,
    };
    Ok(Json(ClusterHealth {
        backup_age_ms: state.backup_age_ms,
        ..cluster_health(monitor::health::faults(&state))
    }))
}

/// Asks with the node's rights. With those of the caller, the faults of topics that it may not describe would be missing.
async fn survey(gateway: &Gateway) -> Result<ClusterState, Problem> {
    let mut state = gateway.client.cluster_state(&CallContext::node()).await?;
    gateway
        .plugins
        .add_worker_faults(&mut state, &gateway.authenticator.logins.accounts);
    Ok(state)
}

/// List the voters and observers of the controller quorum
#[utoipa::path(
    get,
    path = "/api/v1/cluster/voters",
    tag = "cluster",
    operation_id = "list_voters",
    responses((status = 200, description = "The quorum", body = QuorumStatus))
)]
pub(crate) async fn voters(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
) -> Result<Json<QuorumStatus>, Problem> {
    let quorum = gateway.client.describe_quorum(&context).await?;
    Ok(Json(quorum_status(&quorum)))
}

/// Add a voter
///
/// The node must run with the controller role and follow the quorum. Afterwards, put `bootstrap_line` into the
/// configuration of each controller that names no other.
#[utoipa::path(
    put,
    path = "/api/v1/cluster/voters/{node}",
    tag = "cluster",
    operation_id = "add_voter",
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses((status = 200, description = "The new quorum", body = QuorumStatus))
)]
pub(crate) async fn add_voter(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedNode(id): NamedNode,
) -> Result<Json<QuorumStatus>, Problem> {
    gateway.client.add_voter(&context, id).await?;
    voters(State(gateway), Caller(context)).await
}

/// Remove a voter
///
/// Fails if the remaining voters would have no running majority.
#[utoipa::path(
    delete,
    path = "/api/v1/cluster/voters/{node}",
    tag = "cluster",
    operation_id = "remove_voter",
    responses((status = 204, description = "The voter was removed"))
)]
pub(crate) async fn remove_voter(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedNode(id): NamedNode,
) -> Result<StatusCode, Problem> {
    gateway.client.remove_voter(&context, id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Unregister a broker
///
/// The broker must be drained and stopped.
#[utoipa::path(
    delete,
    path = "/api/v1/cluster/brokers/{node}",
    tag = "cluster",
    operation_id = "unregister_broker",
    responses((status = 204, description = "The broker was unregistered"))
)]
pub(crate) async fn unregister(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedNode(id): NamedNode,
) -> Result<StatusCode, Problem> {
    gateway.client.unregister_broker(&context, id).await?;
    Ok(StatusCode::NO_CONTENT)
}
