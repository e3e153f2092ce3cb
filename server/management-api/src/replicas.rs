//! Routes to move partitions, balance the cluster, drain brokers and elect leaders.

use api::cluster::{BalancingMoves, ClusterBalance, LeaderElections, PartitionMoves};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use client::CallContext;
use client::admin::{Election, MoveOptions, Selection};
use gateway::Gateway;
use gateway::bodies::SmallBody;
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, NamedNode, Parameters, topic_name};
use model::{BrokerId, PartitionIndex};
use monitor::cluster_documents::{leader_elections, partition_moves};
use monitor::moves::Destination;
use security::{Operation, Resource};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

use crate::topics::ChangeParameters;

/// A request to move partitions. Set either `replicas` or `replication_factor`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MovePartitions {
    topic: String,
    /// Defaults to all partitions of the topic.
    #[schema(min_items = 1)]
    partitions: Option<Vec<i32>>,
    /// The brokers of each partition, the preferred leader first.
    replicas: Option<Vec<i32>>,
    /// Adds or removes replicas evenly across brokers and racks.
    #[schema(minimum = 1)]
    replication_factor: Option<u16>,
    /// Each broker's limit for copying, in bytes per second. It stays until the throttles are removed.
    #[schema(minimum = 1)]
    throttle: Option<u64>,
}

/// A request to drain a broker.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DrainBroker {
    /// Drop the replicas that no other broker can take.
    #[serde(default)]
    reduce_replication: bool,
    /// Each broker's limit for copying, in bytes per second. It stays until the throttles are removed.
    #[schema(minimum = 1)]
    throttle: Option<u64>,
}

/// A request to even out the cluster.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BalanceCluster {
    /// Each broker's limit for copying, in bytes per second. It stays until the throttles are removed. Without it,
    /// `millstream.balance.bytes.per.second` applies until the moves are complete.
    #[schema(minimum = 1)]
    throttle: Option<u64>,
}

/// A request to elect leaders.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ElectLeaders {
    /// Defaults to all topics.
    topic: Option<String>,
    /// Defaults to all partitions of the topic.
    #[schema(min_items = 1)]
    partitions: Option<Vec<i32>>,
    /// Give partitions without a leader any live replica. This can lose committed records.
    #[serde(default)]
    unclean: bool,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct CancelParameters {
    /// Cancel only the moves of this topic.
    topic: Option<String>,
    /// Cancel only the move of this partition.
    partition: Option<i32>,
}

/// List the partition moves that are under way
#[utoipa::path(
    get,
    path = "/api/v1/cluster/moves",
    tag = "cluster",
    operation_id = "list_moves",
    responses((status = 200, description = "The moves", body = PartitionMoves))
)]
pub(crate) async fn moves(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
) -> Result<Json<PartitionMoves>, Problem> {
    let moves = gateway.client.list_moves(&context).await?;
    Ok(Json(partition_moves(&moves)))
}

/// Move partitions or change their replication factor
///
/// The moves continue after the response. They are complete when they are no longer listed.
#[utoipa::path(
    post,
    path = "/api/v1/cluster/moves",
    tag = "cluster",
    operation_id = "move_partitions",
    params(ChangeParameters),
    request_body = MovePartitions,
    responses(
        (status = 200, description = "The moves that started or, with `validate_only`, would start", body = PartitionMoves),
    )
)]
pub(crate) async fn start(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    Parameters(how): Parameters<ChangeParameters>,
    body: SmallBody,
) -> Result<Json<PartitionMoves>, Problem> {
    let wanted: MovePartitions = body.parse()?;
    let destination = match (wanted.replicas, wanted.replication_factor) {
        (Some(replicas), None) => Destination::Replicas(ids("replicas", replicas, BrokerId::from_wire)?),
        (None, Some(factor)) => Destination::ReplicationFactor(factor.into()),
        _ => {
            return Err(Problem::field(
                "replicas",
                "set either this field or `replication_factor`",
            ));
        }
    };
    let selection = selection(&wanted.topic, wanted.partitions)?;
    let options = options(wanted.throttle, &how)?;
    let moves = monitor::moves::move_partitions(&gateway.client, &context, &selection, &destination, options).await?;
    Ok(Json(partition_moves(&moves)))
}

/// Cancel partition moves
///
/// The partitions return to their original replicas, and their throttles are removed.
#[utoipa::path(
    delete,
    path = "/api/v1/cluster/moves",
    tag = "cluster",
    operation_id = "cancel_moves",
    params(CancelParameters),
    responses((status = 200, description = "The cancelled moves", body = PartitionMoves))
)]
pub(crate) async fn cancel(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    Parameters(wanted): Parameters<CancelParameters>,
) -> Result<Json<PartitionMoves>, Problem> {
    let selection = selection_or_all(wanted.topic, wanted.partition.map(|index| vec![index]))?;
    let moves = gateway.client.cancel_moves(&context, selection.as_ref()).await?;
    Ok(Json(partition_moves(&moves)))
}

/// Remove the replication throttles of all topics that are not moving
#[utoipa::path(
    delete,
    path = "/api/v1/cluster/throttles",
    tag = "cluster",
    operation_id = "clear_throttles",
    responses((status = 204, description = "The throttles were removed"))
)]
pub(crate) async fn clear_throttles(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
) -> Result<StatusCode, Problem> {
    gateway.client.clear_throttles(&context, None).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Show the plan that would heal the cluster or make it even
#[utoipa::path(
    get,
    path = "/api/v1/cluster/balance",
    tag = "cluster",
    operation_id = "describe_balance",
    responses((status = 200, description = "The plan and the progress of the moves", body = ClusterBalance))
)]
pub(crate) async fn balance_plan(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
) -> Result<Json<ClusterBalance>, Problem> {
    // With the caller's rights, the plan would lack the topics that it may not describe.
    let state = gateway.client.planning_state(&CallContext::node()).await?;
    let authorizer = gateway.client.authorizer();
    Ok(Json(monitor::moves::cluster_balance(&state, |topic| {
        authorizer.allows(&context, Operation::Describe, Resource::Topic(topic.as_str()))
    })))
}

/// Even out the cluster once
///
/// Spreads each partition over the racks, and gives all brokers the same share of replicas and preferred leaders. The moves
/// continue after the response. It is refused while a broker with replicas is down.
#[utoipa::path(
    post,
    path = "/api/v1/cluster/balance",
    tag = "cluster",
    operation_id = "balance_cluster",
    params(ChangeParameters),
    request_body = BalanceCluster,
    responses(
        (status = 200, description = "The moves that started or, with `validate_only`, would start", body = BalancingMoves),
    )
)]
pub(crate) async fn balance(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    Parameters(how): Parameters<ChangeParameters>,
    body: SmallBody,
) -> Result<Json<BalancingMoves>, Problem> {
    let wanted: BalanceCluster = body.parse()?;
    let options = options(wanted.throttle, &how)?;
    let mut balanced = monitor::moves::balance(&gateway.client, &context, &CallContext::node(), options).await?;

    let authorizer = gateway.client.authorizer();
    let is_visible = |topic: &str| authorizer.allows(&context, Operation::Describe, Resource::Topic(topic));
    balanced
        .moves
        .retain(|started| is_visible(started.partition.topic.as_str()));
    Ok(Json(balanced.document()))
}

/// Drain a broker
///
/// Moves all its replicas to other brokers and cordons it, so that it gets no new ones. The broker may be down.
#[utoipa::path(
    put,
    path = "/api/v1/cluster/brokers/{node}/drain",
    tag = "cluster",
    operation_id = "drain_broker",
    params(ChangeParameters),
    request_body = DrainBroker,
    responses(
        (status = 200, description = "The moves that started or, with `validate_only`, would start", body = PartitionMoves),
    )
)]
pub(crate) async fn drain(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedNode(id): NamedNode,
    Parameters(how): Parameters<ChangeParameters>,
    body: SmallBody,
) -> Result<Json<PartitionMoves>, Problem> {
    let wanted: DrainBroker = body.parse()?;
    let options = options(wanted.throttle, &how)?;
    let moves = monitor::moves::drain(&gateway.client, &context, id, wanted.reduce_replication, options).await?;
    Ok(Json(partition_moves(&moves)))
}

/// Let a drained broker take new replicas again
#[utoipa::path(
    delete,
    path = "/api/v1/cluster/brokers/{node}/drain",
    tag = "cluster",
    operation_id = "undrain_broker",
    responses((status = 204, description = "The broker is no longer cordoned"))
)]
pub(crate) async fn undrain(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedNode(id): NamedNode,
) -> Result<StatusCode, Problem> {
    gateway.client.undrain(&context, id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Elect partition leaders
///
/// By default, leadership returns to each preferred replica that is in sync.
#[utoipa::path(
    post,
    path = "/api/v1/cluster/elections",
    tag = "cluster",
    operation_id = "elect_leaders",
    request_body = ElectLeaders,
    responses(
        (status = 200, description = "The result for each partition that needed an election", body = LeaderElections),
    )
)]
pub(crate) async fn elect(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    body: SmallBody,
) -> Result<Json<LeaderElections>, Problem> {
    let wanted: ElectLeaders = body.parse()?;
    let election = if wanted.unclean {
        Election::Unclean
    } else {
        Election::Preferred
    };
    let selection = selection_or_all(wanted.topic, wanted.partitions)?;
    let elected = gateway
        .client
        .elect_leaders(&context, election, selection.as_ref())
        .await?;
    Ok(Json(leader_elections(&elected)))
}

fn selection(topic: &str, partitions: Option<Vec<i32>>) -> Result<Selection, Problem> {
    let partitions = partitions.map(|numbers| ids("partitions", numbers, PartitionIndex::from_wire));
    Ok(Selection {
        topic: topic_name(topic)?,
        partitions: partitions.transpose()?.unwrap_or_default(),
    })
}

fn selection_or_all(topic: Option<String>, partitions: Option<Vec<i32>>) -> Result<Option<Selection>, Problem> {
    match topic {
        None if partitions.is_some() => Err(Problem::field("topic", "required to select partitions")),
        topic => topic.map(|topic| selection(&topic, partitions)).transpose(),
    }
}

/// An empty list is refused: read as "all", it could turn a filter without matches into a change of everything.
fn ids<T>(field: &str, numbers: Vec<i32>, parse: fn(i32) -> Option<T>) -> Result<Vec<T>, Problem> {
    let ids: Option<Vec<T>> = numbers.into_iter().map(parse).collect();
    ids.filter(|ids| !ids.is_empty())
        .ok_or_else(|| Problem::field(field, "expected one or more numbers of at least 0"))
}

fn options(throttle: Option<u64>, how: &ChangeParameters) -> Result<MoveOptions, Problem> {
    if throttle == Some(0) {
        return Err(Problem::field("throttle", "must be at least 1"));
    }
    Ok(MoveOptions {
        throttle,
        validate_only: how.validate_only,
    })
}
