//! The route that shows what each broker uses its memory budget for.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, Request, StatusCode};
use bytes::Bytes;
use gateway::Gateway;
use gateway::consumers::Forwarded;
use gateway::metrics::resident_bytes;
use gateway::problem::Problem;
use gateway::routes::forwarding::is_forwarded;
use gateway::routes::parameters::Caller;
use memory::{Budget, Purpose};
use model::BrokerId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const NODE_WAIT_MAX: Duration = Duration::from_secs(2);

/// The memory of the live brokers. On a worker, that of the workers.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct ClusterMemory {
    nodes: Vec<NodeMemory>,
    /// The nodes that did not answer over HTTP within 2 seconds, or that have no memory budget.
    missing_nodes: Vec<i32>,
}

/// The memory of one node.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct NodeMemory {
    id: i32,
    /// `millstream.memory.bytes`, or its default.
    budget_bytes: u64,
    /// The resident memory of the process. Null except on Linux.
    #[schema(required)]
    resident_bytes: Option<u64>,
    purposes: Vec<PurposeMemory>,
}

/// The part of a budget that is used for one purpose.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct PurposeMemory {
    /// Such as `kafka_responses` or `lookup_tables`.
    name: String,
    used_bytes: u64,
    /// How often work has waited for this memory, was refused it or had to give it back, since the node started.
    shortages: u64,
}

/// Show what each broker uses its memory for
#[utoipa::path(
    get,
    path = "/api/v1/cluster/memory",
    tag = "cluster",
    operation_id = "describe_cluster_memory",
    responses((status = 200, description = "The use by purpose", body = ClusterMemory))
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    headers: HeaderMap,
) -> Result<Json<ClusterMemory>, Problem> {
    let mut cluster = ClusterMemory {
        nodes: Vec::from_iter(gateway.node_id.map(NodeMemory::of_this_node)),
        missing_nodes: Vec::new(),
    };
    if is_forwarded(&gateway, &headers).await? {
        return Ok(Json(cluster));
    }

    let request = |_| {
        Request::get("/api/v1/cluster/memory")
            .body(Bytes::new())
            .expect("the path is valid")
    };
    for (node, answer) in gateway
        .consumers
        .peers
        .ask_all(&context, request, NODE_WAIT_MAX)
        .await?
    {
        if let Forwarded::Answered(response) = answer
            && response.status() == StatusCode::OK
            && let Ok(other) = serde_json::from_slice::<ClusterMemory>(response.body())
        {
            cluster.nodes.extend(other.nodes);
        } else {
            cluster.missing_nodes.push(node.get());
        }
    }

    cluster.nodes.sort_by_key(|node| node.id);
    cluster.missing_nodes.sort_unstable();
    Ok(Json(cluster))
}

impl NodeMemory {
    fn of_this_node(id: BrokerId) -> Self {
        let purposes = Purpose::ALL.map(|purpose| PurposeMemory {
            name: purpose.name().to_owned(),
            used_bytes: purpose.account().used_bytes() as u64,
            shortages: purpose.account().shortages(),
        });

        NodeMemory {
            id: id.get(),
            budget_bytes: Budget::of_process().limit_bytes() as u64,
            resident_bytes: resident_bytes().map(|bytes| bytes as u64),
            purposes: purposes.into(),
        }
    }
}
