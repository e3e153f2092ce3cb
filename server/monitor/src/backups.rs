//! Asks a cluster about its backups, for the HTTP API and the command line.

use std::time::Duration;

use api::backups::{BackupPoint, Backups};
use archive::commands::{Command, PointSummary, Request, Response, RestorePlan, RestoreRequest, Status};
use client::{CallContext, Client};
use tokio::time::sleep;

/// A broker that has died stays the coordinator until it is fenced.
const TRIES_MAX: u32 = 20;
const RETRY_INTERVAL: Duration = Duration::from_millis(750);
/// Each waits for a second.
const PLAN_POLLS_MAX: u32 = 1800;

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("broker {0} has no archive: set millstream.archive.url on all brokers")]
    NoArchive(i32),
    #[error("the broker has no backups: it runs Apache Kafka or a release before 0.4.0")]
    Unsupported,
    #[error("{0}")]
    Unavailable(String),
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Client(#[from] client::Error),
}

/// # Errors
/// If the cluster has no archive, refuses the command or has no working coordinator.
pub async fn send(client: &Client, context: &CallContext, command: Command) -> Result<Status, BackupError> {
    match ask(client, context, command).await? {
        Response::Status(status) => Ok(*status),
        _ => Err(BackupError::Unsupported),
    }
}

/// # Errors
/// As for [`send`], and if no point has the topic.
pub async fn plan_restore(
    client: &Client,
    context: &CallContext,
    request: RestoreRequest,
) -> Result<RestorePlan, BackupError> {
    for _ in 0..PLAN_POLLS_MAX {
        match ask(client, context, Command::PlanRestore(request.clone())).await? {
            Response::Plan(Some(plan)) => return Ok(*plan),
            Response::Plan(None) => {}
            _ => return Err(BackupError::Unsupported),
        }
    }
    Err(BackupError::Unavailable(
        "the archive does not answer in time".to_owned(),
    ))
}

async fn ask(client: &Client, context: &CallContext, command: Command) -> Result<Response, BackupError> {
    let request = serde_json::to_vec(&Request::Command(command)).expect("a request has only text keys");
    let mut tries = 1;
    loop {
        let field = client.ask_about_backups(context, request.clone().into()).await?;
        return match field.and_then(|field| serde_json::from_slice(&field).ok()) {
            Some(Response::Unavailable(_)) if tries < TRIES_MAX => {
                tries += 1;
                sleep(RETRY_INTERVAL).await;
                continue;
            }
            Some(Response::Unavailable(reason)) => Err(BackupError::Unavailable(reason)),
            Some(Response::Refused(reason)) => Err(BackupError::Refused(reason)),
            Some(Response::NoArchive { broker }) => Err(BackupError::NoArchive(broker)),
            Some(response) => Ok(response),
            None => Err(BackupError::Unsupported),
        };
    }
}

/// `None` stands for a cluster without an archive.
#[must_use]
pub fn backups(status: Option<&Status>) -> Backups {
    let age_ms = |status: &Status| Some(status.now.millis().abs_diff(status.newest_whole()?.id.time.millis()));
    let points = status.and_then(|status| status.points.as_ref());

    Backups {
        url: status.map(|status| status.url.clone()),
        enabled: status.is_some_and(|status| status.is_enabled),
        interval_ms: status.and_then(|status| status.interval_ms),
        age_ms: status.and_then(age_ms),
        failure: status.and_then(|status| Some(status.failure.as_ref()?.cause.clone())),
        points: points.map(|points| points.iter().rev().map(backup_point).collect()),
    }
}

#[must_use]
pub fn backup_point(point: &PointSummary) -> BackupPoint {
    let state = match point.gaps {
        _ if point.is_damaged => "damaged",
        0 => "complete",
        _ => "partial",
    };
    BackupPoint {
        id: point.id.to_string(),
        time_ms: point.id.time.millis(),
        topics: point.topics,
        partitions: point.partitions,
        size_bytes: point.size_bytes,
        state: state.to_owned(),
    }
}
