//! Routes to list the backup points and to ask for one.

use api::backups::Backups;
use archive::commands::Command;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use gateway::Gateway;
use gateway::bodies::{SmallBody, expect_nothing};
use gateway::problem::Problem;
use gateway::routes::parameters::Caller;
use monitor::backups::{BackupError, backups, send};

/// List the backup points
#[utoipa::path(
    get,
    path = "/api/v1/cluster/backups",
    tag = "cluster",
    operation_id = "list_backups",
    responses((status = 200, description = "The archive and its points, if the cluster has one", body = Backups))
)]
pub(crate) async fn list(State(gateway): State<Gateway>, Caller(context): Caller) -> Result<Json<Backups>, Problem> {
    match send(&gateway.client, &context, Command::Status).await {
        Ok(status) => Ok(Json(backups(Some(&status)))),
        Err(BackupError::NoArchive(_) | BackupError::Unsupported) => Ok(Json(backups(None))),
        Err(error) => Err(problem(error)),
    }
}

/// Ask for a backup point now
///
/// The point is taken after the response. It appears in the list when it is complete.
#[utoipa::path(
    post,
    path = "/api/v1/cluster/backups",
    tag = "cluster",
    operation_id = "take_backup",
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses((status = 202, description = "The points so far", body = Backups))
)]
pub(crate) async fn take(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    body: SmallBody,
) -> Result<(StatusCode, Json<Backups>), Problem> {
    expect_nothing(&body)?;
    let status = send(&gateway.client, &context, Command::TakePoint { after_ms: None }).await;
    Ok((StatusCode::ACCEPTED, Json(backups(Some(&status.map_err(problem)?)))))
}

fn problem(error: BackupError) -> Problem {
    match error {
        BackupError::Client(error) => error.into(),
        BackupError::Unavailable(reason) => Problem::unavailable("backups_unavailable", reason),
        error => Problem::conflict("backups_disabled", error.to_string()),
    }
}
