//! Writes verified webhooks to the topic of their source, and those that it refuses to the dead letters.

use axum::http::StatusCode;
use client::clock::now;
use client::{CallContext, ProduceRecord};
use connector::Webhook;
use deployment::dead_letter::{PROCESSOR, REASON};
use model::TopicName;
use model::record_batch::RecordHeader;
use processors::coders::Role;
use processors::sources::DeployedSource;
use serde::Serialize;
use utoipa::ToSchema;

use crate::format::is_json;
use crate::gateway::Gateway;
use crate::problem::{Problem, RecordProblem};
use crate::routes::outgoing::{Outgoing, WriteFormats};
use crate::streaming_produce::Drafted;

/// Where a webhook is stored.
#[derive(Serialize, ToSchema)]
pub(crate) struct StoredWebhook {
    topic: String,
    partition: i32,
    offset: i64,
    #[serde(skip)]
    pub(super) is_dead_letter: bool,
}

pub(super) struct Destination<'a> {
    pub gateway: &'a Gateway,
    pub deployed: &'a DeployedSource,
    pub writer: &'a CallContext,
}

/// What happens to a webhook that is too large for the topic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Oversized {
    Refuse,
    /// It becomes a dead letter.
    Keep,
}

impl Destination<'_> {
    /// Returns where each one is, the dead letters last. After an error, any of them may be stored.
    pub(super) async fn store(
        &self,
        webhooks: &[Webhook],
        oversized: Oversized,
    ) -> Result<Vec<StoredWebhook>, Problem> {
        let drafts = self.drafts(webhooks).await.map_err(not_stored)?;
        let records = Vec::from_iter(drafts.iter().flatten().cloned());
        let mut written = self.write(&self.deployed.source.to, records).await?.into_iter();

        let mut stored = Vec::with_capacity(webhooks.len());
        let mut letters = Vec::new();
        for (webhook, draft) in webhooks.iter().zip(drafts) {
            match draft.and_then(|_| written.next().expect("each record has an outcome")) {
                Ok(place) => stored.push(place),
                Err(refusal) if refusal.status == StatusCode::PAYLOAD_TOO_LARGE && oversized == Oversized::Refuse => {
                    return Err(Problem::of_record(refusal));
                }
                Err(refusal) if refusal.is_about_content() => letters.push(self.dead_letter(webhook, refusal.detail)),
                Err(refusal) => return Err(not_stored(Problem::of_record(refusal))),
            }
        }

        let topic = self.deployed.name.dead_letter_topic();
        for written in self.write(&topic, letters).await? {
            let place = written.map_err(|refusal| {
                Problem::unavailable(
                    "not_stored",
                    format!("topic {topic} refuses the dead letter: {}", refusal.detail),
                )
            })?;
            stored.push(StoredWebhook {
                is_dead_letter: true,
                ..place
            });
        }
        Ok(stored)
    }

    /// The records after the topic's serdes and its partitioner.
    async fn drafts(&self, webhooks: &[Webhook]) -> Result<Vec<Drafted>, Problem> {
        let formats = WriteFormats {
            key_format: None,
            value_format: None,
        };
        let mut drafts = Vec::from_iter(webhooks.iter().map(|webhook| self.draft(webhook)));
        Outgoing::new(self.gateway, self.writer, &self.deployed.source.to, &formats)
            .finish(&mut drafts)
            .await?;
        Ok(drafts)
    }

    fn draft(&self, webhook: &Webhook) -> Drafted {
        let DeployedSource { source, key, .. } = self.deployed;
        let has = |role| self.gateway.coders.bound(&source.to, role).is_some();
        if has(Role::ValueSerde) && !is_json(&webhook.value) {
            return Err(RecordProblem::invalid(
                "the value is not JSON, which the topic's serde needs",
            ));
        }

        let key = match key {
            Ok(Some(rule)) => rule
                .key_of(webhook, now(), has(Role::KeySerde))
                .map_err(|error| format!("`key` fails: {error}")),
            Ok(None) => Ok(None),
            Err(invalid) => Err(invalid.clone()),
        };
        Ok(ProduceRecord {
            key: key.map_err(RecordProblem::invalid)?,
            ..record_of(webhook)
        })
    }

    fn dead_letter(&self, webhook: &Webhook, mut reason: String) -> ProduceRecord {
        plugin::error::shorten(&mut reason);
        let mut letter = record_of(webhook);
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
        records: Vec<ProduceRecord>,
    ) -> Result<Vec<Result<StoredWebhook, RecordProblem>>, Problem> {
        if records.is_empty() {
            return Ok(Vec::new());
        }
        let producer = self.gateway.producer.for_caller(self.writer);
        let sent = producer.send(topic, records).await;

        let outcomes = sent.map_err(|error| not_stored(error.into()))?.into_iter();
        let places = outcomes.map(|outcome| {
            outcome.map_err(RecordProblem::from).map(|acknowledged| StoredWebhook {
                topic: topic.to_string(),
                partition: acknowledged.partition.get(),
                offset: acknowledged.offset.get(),
                is_dead_letter: false,
            })
        });
        Ok(places.collect())
    }
}

fn record_of(webhook: &Webhook) -> ProduceRecord {
    ProduceRecord {
        value: Some(webhook.value.clone()),
        headers: webhook.headers.clone(),
        ..ProduceRecord::default()
    }
}

/// A sender gives up after most errors. But a missing topic or right is not its mistake, and can be corrected.
fn not_stored(problem: Problem) -> Problem {
    Problem::unavailable("not_stored", problem.detail())
}
