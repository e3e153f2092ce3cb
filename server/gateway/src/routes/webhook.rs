//! `POST /hooks/{name}`: verifies a webhook, and writes it as the owner of its source.
//!
//! ```text
//!   headers ──► claim ──► body ──► signature ──► key, the topic's plugins ──► the topic, or else the dead letters
//! ```
//! Invariants:
//! - A 2xx means that all in-sync replicas have the webhook. Some senders never repeat one, so one that its topic refuses is kept too.
//! - A caller without the secret learns only that the source exists.

mod destination;

use std::sync::Arc;
use std::time::Duration;

use api::sources::SourceRedriven;
use axum::Json;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use client::CallContext;
use client::clock::{monotonic, now};
use connector::{BodyDigest, Claim, Sender, Unverified, Webhook};
use deployment::ProcessorName;
use deployment::dead_letter::REASON;
use network::lease::await_renewal;
use processors::sources::{DeployedSource, Outcome};
use security::quotas::QuotaKind;
use tokio::time::{sleep, timeout};

use self::destination::{Destination, Oversized, StoredWebhook};
use super::parameters::Named;
use super::quotas;
use crate::authentication::outdated;
use crate::bodies::{RawBytes, WebhookBody};
use crate::connection::ConnectionEnds;
use crate::gateway::Gateway;
use crate::problem::{Document, Problem};

/// GitHub waits ten seconds for an answer, and looking for the source can take two.
const WRITE_WAIT_MAX: Duration = Duration::from_millis(7_500);
/// A webhook waits this long for its owner's quota before it is refused. That counts as part of its write.
const QUOTA_WAIT_MAX: Duration = Duration::from_secs(2);

/// Take a webhook
///
/// The request needs the signature or the token that its source names, and no login. The body becomes the value of one record.
#[utoipa::path(
    post,
    path = "/hooks/{name}",
    tag = "sources",
    operation_id = "take_webhook",
    security(()),
    params(("name" = String, Path, description = "The source's name.")),
    request_body(content((RawBytes = "application/octet-stream"))),
    responses(
        (status = 200, description = "It is stored in the source's topic", body = StoredWebhook),
        (status = 202, description = "It is stored as a dead letter", body = StoredWebhook),
        (status = 401, description = "The signature is missing or wrong", body = Document),
        (status = 413, description = "The body is larger than the topic allows", body = Document),
        (status = 429, description = "The source's owner is over its quota", body = Document),
        (status = 503, description = "Repeat the request. The first one may be stored too", body = Document),
    )
)]
pub(crate) async fn take(
    State(gateway): State<Gateway>,
    Named(name): Named,
    request: Request,
) -> Result<Response, Problem> {
    let name = ProcessorName::new(name).map_err(|error| Problem::not_found("unknown_source", error.to_string()))?;
    let deployed = match gateway.plugins.find_source(&name) {
        Ok(deployed) => deployed,
        Err(unknown) => {
            // A node that has lost its cluster may only have missed the source, and a sender gives up after a 404.
            await_lease(&gateway, &ConnectionEnds::of(request.extensions()).caller.clone()).await?;
            return Err(unknown.into());
        }
    };
    let sender = gateway.plugins.admit_to_source(&deployed).map_err(|cause| {
        deployed.count_failure(Outcome::Failed, cause);
        Problem::unavailable(
            "source_failed",
            format!("source {name} takes no webhooks now; its status has the reason"),
        )
    })?;

    let taken = async {
        let (webhook, _body) = read_verified(&gateway, &deployed, &sender, request).await?;
        let late = || {
            Problem::unavailable(
                "not_stored",
                "the topic's replicas have not acknowledged the webhook in time",
            )
        };
        timeout(WRITE_WAIT_MAX, store(&gateway, &deployed, webhook))
            .await
            .map_err(|_| late())?
    };

    taken.await.inspect_err(|problem| {
        let outcome = match problem.status() {
            StatusCode::UNAUTHORIZED => Outcome::Unverified,
            StatusCode::PAYLOAD_TOO_LARGE => Outcome::TooLarge,
            _ => Outcome::Failed,
        };
        deployed.count_failure(outcome, summary_of(problem));
    })
}

/// Stores the dead letters of a source again, as `caller`. Those that fail once more become new dead letters.
///
/// # Errors
/// If the source is unknown, the caller lacks a right, or a topic cannot be read or written.
pub async fn redrive(gateway: Gateway, caller: CallContext, name: ProcessorName) -> Result<SourceRedriven, Problem> {
    let plugins = gateway.plugins.clone();
    let writer = caller.clone();
    let store = move |deployed: Arc<DeployedSource>, webhooks: Vec<Webhook>| async move {
        let destination = Destination {
            gateway: &gateway,
            deployed: &deployed,
            writer: &writer,
        };
        let stored = destination.store(&webhooks, Oversized::Keep).await?;
        Ok::<_, Problem>(stored.iter().filter(|stored| stored.is_dead_letter).count())
    };

    let done = plugins.redrive_source(caller, name, store).await??;
    Ok(SourceRedriven {
        sent: done.sent,
        rejected: done.rejected,
        skipped: done.skipped,
        remaining: done.remaining,
    })
}

/// The body holds the memory of the webhook.
async fn read_verified(
    gateway: &Gateway,
    deployed: &DeployedSource,
    sender: &Sender,
    request: Request,
) -> Result<(Webhook, WebhookBody), Problem> {
    let verified = ConnectionEnds::of(request.extensions()).verified.clone();
    let headers = request.headers().clone();
    let header = |name: &str| headers.get(name)?.to_str().ok();
    let scheme = deployed.source.verify;

    let claim = Claim::read(scheme, &header, now()).map_err(unverified)?;
    let body = WebhookBody::read(request, gateway).await?;
    sender.verify(&claim, &body.bytes).map_err(unverified)?;
    if let Some(verified) = verified {
        verified.notify_one();
    }

    let digest = BodyDigest::of(scheme, &body.bytes);
    let body = body.decompressed(gateway).await?;
    Ok((Webhook::new(scheme, &header, body.bytes.clone(), digest), body))
}

async fn store(gateway: &Gateway, deployed: &DeployedSource, webhook: Webhook) -> Result<Response, Problem> {
    await_lease(gateway, &deployed.owner).await?;
    if let Some(refusal) = await_quota(gateway, deployed, webhook.value.len()).await {
        let reason = format!("its owner is over the quota {}", QuotaKind::ProducedBytes.key());
        deployed.count_failure(Outcome::Failed, reason);
        return Ok(refusal);
    }

    let destination = Destination {
        gateway,
        deployed,
        writer: &deployed.owner,
    };
    let mut stored = destination.store(&[webhook], Oversized::Refuse).await?;
    let stored = stored.pop().expect("each webhook is stored somewhere");
    if !stored.is_dead_letter {
        deployed.count_stored();
        return Ok(Json(stored).into_response());
    }

    let topic = deployed.name.dead_letter_topic();
    let reason = format!("it became a dead letter in {topic}, whose header `{REASON}` has the cause");
    deployed.count_failure(Outcome::Rejected, reason);
    Ok((StatusCode::ACCEPTED, Json(stored)).into_response())
}

async fn await_lease(gateway: &Gateway, caller: &CallContext) -> Result<(), Problem> {
    let check = || gateway.client.authorizer().check_lease(caller, monotonic);
    await_renewal(check).await.map_err(outdated)
}

/// Returns the refusal if the wait would be too long. Only a verified webhook is charged, or strangers could use the quota up.
async fn await_quota(gateway: &Gateway, deployed: &DeployedSource, size_bytes: usize) -> Option<Response> {
    let DeployedSource { name, owner, .. } = deployed;
    let quotas = gateway.client.quotas()?;
    let budget = quotas.budget(
        QuotaKind::ProducedBytes,
        &owner.principal.name,
        &format!("source:{name}"),
    )?;

    let delay = budget.delay();
    if delay > QUOTA_WAIT_MAX {
        return quotas::refusal(owner, &budget);
    }
    budget.charge(size_bytes);
    if !delay.is_zero() {
        sleep(delay).await;
    }
    None
}

fn unverified(cause: Unverified) -> Problem {
    Problem::new(StatusCode::UNAUTHORIZED, "unverified", cause.to_string())
}

/// The details of other errors can quote the request, and the status of a source needs no right to read it.
fn summary_of(problem: &Problem) -> String {
    match problem.status() {
        StatusCode::UNAUTHORIZED | StatusCode::PAYLOAD_TOO_LARGE | StatusCode::SERVICE_UNAVAILABLE => {
            problem.detail().to_owned()
        }
        status => format!("the request has got the status {status}"),
    }
}
