//! `POST /hooks/{name}`: verifies a webhook, and writes it as the owner of its source.
//!
//! ```text
//!   headers ──► claim ──► body ──► signature ──► key, the topic's plugins ──► the topic, or else the dead letters
//! ```
//! Invariants:
//! - A 2xx means that all in-sync replicas have the webhook. Some senders never repeat one, so one that its topic refuses is kept too.
//! - A caller without the secret learns only that the source exists.

use std::time::Duration;

use axum::Json;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use client::ProduceRecord;
use client::clock::now;
use connector::{Claim, Unverified, Webhook};
use deployment::ProcessorName;
use deployment::dead_letter::{PROCESSOR, REASON};
use model::TopicName;
use model::record_batch::RecordHeader;
use processors::coders::Role;
use processors::sources::{DeployedSource, Outcome};
use serde::Serialize;
use serde::de::IgnoredAny;
use tokio::time::timeout;
use utoipa::ToSchema;

use super::outgoing::{Outgoing, WriteFormats};
use super::parameters::Named;
use crate::bodies::{RawBytes, WebhookBody};
use crate::gateway::Gateway;
use crate::problem::{Document, Problem, RecordProblem};

/// GitHub waits ten seconds for an answer, and looking for the source can take two.
const WRITE_WAIT_MAX: Duration = Duration::from_millis(7_500);

/// Where a webhook is stored.
#[derive(Serialize, ToSchema)]
pub(crate) struct StoredWebhook {
    topic: String,
    partition: i32,
    offset: i64,
}

/// A verified webhook on its way.
struct Arrival<'a> {
    gateway: &'a Gateway,
    deployed: &'a DeployedSource,
    webhook: Webhook,
}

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
        (status = 503, description = "Repeat the request. The first one may be stored too", body = Document),
    )
)]
pub(crate) async fn take(
    State(gateway): State<Gateway>,
    Named(name): Named,
    request: Request,
) -> Result<(StatusCode, Json<StoredWebhook>), Problem> {
    let name = ProcessorName::new(name).map_err(|error| Problem::not_found("unknown_source", error.to_string()))?;
    let deployed = gateway.plugins.find_source(&name)?;
    let sender = gateway.plugins.admit_to_source(&deployed).map_err(|cause| {
        deployed.count_failure(Outcome::Failed, cause);
        Problem::unavailable(
            "source_failed",
            format!("source {name} takes no webhooks now; its status has the reason"),
        )
    })?;

    let taken = async {
        let headers = request.headers().clone();
        let header = |name: &str| headers.get(name)?.to_str().ok();
        let scheme = deployed.source.verify;
        let claim = Claim::read(scheme, &header, now()).map_err(unverified)?;
        let body = WebhookBody::read(request, &gateway).await?;
        sender.verify(&claim, &body.bytes).map_err(unverified)?;
        let body = body.decompressed(&gateway).await?;

        let arrival = Arrival {
            gateway: &gateway,
            deployed: &deployed,
            webhook: Webhook::new(scheme, &header, body.bytes.clone()),
        };
        let late = || {
            Problem::unavailable(
                "not_stored",
                "the topic's replicas have not acknowledged the webhook in time",
            )
        };
        timeout(WRITE_WAIT_MAX, arrival.store()).await.map_err(|_| late())?
    };

    match taken.await {
        Ok((status, stored)) => Ok((status, Json(stored))),
        Err(problem) => {
            let outcome = match problem.status() {
                StatusCode::UNAUTHORIZED => Outcome::Unverified,
                StatusCode::PAYLOAD_TOO_LARGE => Outcome::TooLarge,
                _ => Outcome::Failed,
            };
            deployed.count_failure(outcome, summary_of(&problem));
            Err(problem)
        }
    }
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

/// A sender gives up after most errors. But a missing topic or right is not its mistake, and can be corrected.
fn not_stored(problem: Problem) -> Problem {
    match problem.status() {
        StatusCode::PAYLOAD_TOO_LARGE => problem,
        _ => Problem::unavailable("not_stored", problem.detail()),
    }
}

impl Arrival<'_> {
    async fn store(&self) -> Result<(StatusCode, StoredWebhook), Problem> {
        let DeployedSource { name, source, .. } = self.deployed;
        let written = match self.draft().await.map_err(not_stored)? {
            Ok(record) => self.write(&source.to, record).await?,
            Err(refusal) => Err(refusal),
        };

        let refusal = match written {
            Ok(stored) => {
                self.deployed.count_stored();
                return Ok((StatusCode::OK, stored));
            }
            Err(refusal) if refusal.is_about_content() && refusal.status != StatusCode::PAYLOAD_TOO_LARGE => refusal,
            Err(refusal) => return Err(not_stored(Problem::of_record(refusal))),
        };

        let topic = name.dead_letter_topic();
        let written = self.write(&topic, self.dead_letter(refusal.detail)).await?;
        let stored = written.map_err(|refusal| not_stored(Problem::of_record(refusal)))?;
        let reason = format!("it became a dead letter in {topic}, whose header `{REASON}` has the cause");
        self.deployed.count_failure(Outcome::Rejected, reason);
        Ok((StatusCode::ACCEPTED, stored))
    }

    /// The record after the topic's serdes and its partitioner.
    async fn draft(&self) -> Result<Result<ProduceRecord, RecordProblem>, Problem> {
        let DeployedSource { source, owner, key, .. } = self.deployed;
        let has = |role| self.gateway.coders.bound(&source.to, role).is_some();

        let key = match key {
            Ok(Some(rule)) => rule
                .key_of(&self.webhook, now(), has(Role::KeySerde))
                .map_err(|error| format!("`key` fails: {error}")),
            Ok(None) => Ok(None),
            Err(invalid) => Err(invalid.clone()),
        };
        let is_json =
            |bytes| std::str::from_utf8(bytes).is_ok_and(|text| serde_json::from_str::<IgnoredAny>(text).is_ok());
        if has(Role::ValueSerde) && !is_json(&self.webhook.value) {
            return Ok(Err(RecordProblem::invalid(
                "the value is not JSON, which the topic's serde needs",
            )));
        }

        let formats = WriteFormats {
            key_format: None,
            value_format: None,
        };
        let mut drafts = [key
            .map(|key| ProduceRecord { key, ..self.record() })
            .map_err(RecordProblem::invalid)];
        Outgoing::new(self.gateway, owner, &source.to, &formats)
            .finish(&mut drafts)
            .await?;
        let [draft] = drafts;
        Ok(draft)
    }

    fn record(&self) -> ProduceRecord {
        ProduceRecord {
            value: Some(self.webhook.value.clone()),
            headers: self.webhook.headers.clone(),
            ..ProduceRecord::default()
        }
    }

    fn dead_letter(&self, mut reason: String) -> ProduceRecord {
        plugin::error::shorten(&mut reason);
        let mut letter = self.record();
        let added = [(PROCESSOR, self.deployed.name.to_string()), (REASON, reason)];
        letter.headers.extend(added.map(|(name, text)| RecordHeader {
            key: name.into(),
            value: Some(text.into()),
        }));
        letter
    }

    async fn write(
        &self,
        topic: &TopicName,
        record: ProduceRecord,
    ) -> Result<Result<StoredWebhook, RecordProblem>, Problem> {
        let producer = self.gateway.producer.for_caller(&self.deployed.owner);
        let sent = producer.send(topic, vec![record]).await;
        let outcome = sent
            .map_err(|error| not_stored(error.into()))?
            .pop()
            .expect("each record has an outcome");

        Ok(outcome.map_err(RecordProblem::from).map(|acknowledged| StoredWebhook {
            topic: topic.to_string(),
            partition: acknowledged.partition.get(),
            offset: acknowledged.offset.get(),
        }))
    }
}
