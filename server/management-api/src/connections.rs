//! Routes to list and to check this node's connections. Only its own file defines them.

use std::time::Instant;

use api::sinks::{Connection, ConnectionCheck, Connections};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use gateway::Gateway;
use gateway::bodies::{SmallBody, expect_nothing};
use gateway::problem::{Document, Problem};
use gateway::routes::Rule;
use gateway::routes::parameters::{Caller, Named};
use processors::connections::Outside;
use security::Operation::Describe;

/// List this node's connections
#[utoipa::path(
    get,
    path = "/api/v1/connections",
    tag = "sinks",
    operation_id = "list_connections",
    responses((status = 200, description = "The connections", body = Connections))
)]
pub(crate) async fn list(State(gateway): State<Gateway>, Caller(context): Caller) -> Json<Connections> {
    let mut known = gateway.plugins.connections.all();
    known.retain(|name, _| gateway.allows(&context, Rule::Connection(Describe), name));

    let connections = known.into_iter().map(|(name, outside)| match outside {
        Outside::Receiver(endpoint) => Connection {
            name,
            origin: Some(endpoint.connection.origin()),
            headers: endpoint.connection.header_names().map(str::to_owned).collect(),
            secrets: endpoint.connection.signing_key_count(),
        },
        Outside::Database(database) => Connection {
            name,
            origin: Some(database.address.origin()),
            headers: Vec::new(),
            secrets: usize::from(database.address.password.is_some()),
        },
        Outside::Sender(sender) => Connection {
            name,
            origin: None,
            headers: Vec::new(),
            secrets: sender.secret_count(),
        },
        Outside::Bucket(bucket) => Connection {
            name,
            origin: Some(bucket.url().to_owned()),
            headers: Vec::new(),
            secrets: 0,
        },
    });
    Json(Connections {
        connections: connections.collect(),
    })
}

/// Check that this node can connect
///
/// It connects and verifies the certificate. It logs in to a database, but sends no request to a receiver.
/// In a bucket or a directory, it writes and reads the object `_millstream_check`.
#[utoipa::path(
    post,
    path = "/api/v1/connections/{name}/check",
    tag = "sinks",
    operation_id = "check_connection",
    params(("name" = String, Path, description = "The connection's name.")),
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses(
        (status = 200, description = "The node has connected", body = ConnectionCheck),
        (status = 502, description = "The node cannot connect", body = Document),
    )
)]
pub(crate) async fn check(
    State(gateway): State<Gateway>,
    Named(name): Named,
    body: SmallBody,
) -> Result<Json<ConnectionCheck>, Problem> {
    expect_nothing(&body)?;
    let unknown = || {
        Problem::new(
            StatusCode::NOT_FOUND,
            "unknown_connection",
            format!("this node has no connection {name} with a URL"),
        )
    };
    let outside = gateway.plugins.connections.get(&name).ok_or_else(unknown)?;
    let origin = outside.origin().ok_or_else(unknown)?;

    let start = Instant::now();
    if let Err(cause) = outside.check().await {
        return Err(Problem::new(
            StatusCode::BAD_GATEWAY,
            "connection_failed",
            format!("{origin}: {cause}"),
        ));
    }

    let duration_ms = start.elapsed().as_millis().try_into().unwrap_or(u64::MAX);
    Ok(Json(ConnectionCheck { origin, duration_ms }))
}
