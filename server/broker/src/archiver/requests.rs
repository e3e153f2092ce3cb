//! DescribeLogDirs with [`BACKUP_TAG`]: the requests about backups.
//!
//! The status needs the right Describe on the cluster, as the request itself does. Other commands need Alter, and what brokers
//! send each other needs ClusterAction.

use std::sync::Arc;
use std::time::Duration;

use archive::Host;
use archive::commands::{Command, Request, Response};
use bytes::Bytes;
use client::admin::BACKUP_TAG;
use model::{ErrorCode, Timestamp};
use network::{Answer, RequestContext};
use protocol::messages::describe_log_dirs_response::DescribeLogDirsResponse;
use security::{Operation, Resource};
use tokio::time::timeout;

use super::Archiver;
use super::peers::coordinator_of;
use crate::components::Components;

/// How long a request for a point waits for the next attempt to end.
const ATTEMPT_WAIT_MAX: Duration = Duration::from_secs(1);

pub(crate) async fn handle(components: &Components, context: &RequestContext, field: Bytes) -> Answer {
    let broker = &components.broker;
    let refusal = |code: ErrorCode| {
        Answer::now(DescribeLogDirsResponse {
            error_code: code.code(),
            ..Default::default()
        })
    };
    let Ok(request) = serde_json::from_slice(&field) else {
        return refusal(ErrorCode::InvalidRequest);
    };

    let operation = match &request {
        Request::Command(Command::Status) => Operation::Describe,
        Request::Command(_) => Operation::Alter,
        Request::Forwarded(_) | Request::Point { .. } | Request::Restores => Operation::ClusterAction,
    };
    if broker
        .authorizer()
        .check(&context.caller, operation, Resource::Cluster)
        .is_err()
    {
        return refusal(ErrorCode::ClusterAuthorizationFailed);
    }

    let answer = match (components.archiver(), request) {
        (Some(archiver), Request::Command(command)) => archiver.forward(command).await,
        (Some(archiver), request) => archiver.answer_node(request).await,
        (None, _) if broker.settings().backup.url.is_some() => {
            Response::Unavailable("it is starting or stopping".to_owned())
        }
        (None, _) => Response::NoArchive {
            broker: broker.id().get(),
        },
    };

    let mut response = DescribeLogDirsResponse::default();
    let field = serde_json::to_vec(&answer).expect("a response has only text keys");
    response.unknown_tagged_fields.push(BACKUP_TAG, field.into());
    Answer::now(response)
}

impl Archiver {
    async fn forward(self: &Arc<Self>, command: Command) -> Response {
        let Some(coordinator) = coordinator_of(&self.broker.view().image) else {
            return Response::Unavailable("no broker is running".to_owned());
        };
        let response = self.send(coordinator, Request::Forwarded(command)).await;
        response.unwrap_or_else(|| {
            Response::Unavailable(format!("broker {coordinator}, which takes the points, does not answer"))
        })
    }

    /// Answers a broker, which may be this one.
    pub(super) async fn answer_node(self: &Arc<Self>, request: Request) -> Response {
        match request {
            Request::Command(command) | Request::Forwarded(command) => self.obey(command).await,
            Request::Restores => Response::Restores(self.restore_progress()),
            Request::Point { url, .. } if url != self.host.url() => {
                Response::Refused(format!("its millstream.archive.url is {}, not {url}", self.host.url()))
            }
            Request::Point { newest, ask, .. } => Response::Point(self.answer_coordinator(newest, ask).await),
        }
    }

    async fn obey(self: &Arc<Self>, command: Command) -> Response {
        let done = match command {
            Command::Status => Ok(()),
            Command::TakePoint { .. } if !self.is_enabled() => {
                Err("the cluster takes no backup points, because millstream.backup.enable is false".to_owned())
            }
            Command::TakePoint { after_ms } => {
                self.want_point(after_ms.map(Timestamp::from_millis)).await;
                Ok(())
            }
            Command::PlanRestore(request) => return self.answer_plan(request).await,
            Command::Verify { point } => self.start_verification(point),
        };

        match (done, self.status()) {
            (Err(reason), _) => Response::Refused(reason),
            (Ok(()), Some(status)) => Response::Status(Box::new(status)),
            (Ok(()), None) => Response::Unavailable("another broker is taking over the backups".to_owned()),
        }
    }

    /// The first request returns at once, so that its caller learns the coordinator's time.
    async fn want_point(&self, after: Option<Timestamp>) {
        let now = self.host.now();
        let attempt_ended = self.coordinator.attempt_ended.notified();
        let newest = self.coordinator.state().newest_whole;

        self.coordinator
            .with_term(|term| term.schedule.want(after.map_or(now, |after| after.min(now))));
        self.coordinator.wanted.notify_one();
        if after.is_some() && after >= newest {
            let _ = timeout(ATTEMPT_WAIT_MAX, attempt_ended).await;
        }
    }
}
