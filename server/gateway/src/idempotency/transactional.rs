//! The `Idempotency-Key` of an atomic write. Its claim and its response are records of the write's own transaction.
//!
//! ```text
//!   ┌──────────────────────── one transaction ────────────────────────┐
//!     Begun ──► first claim? ──► records, offsets ──► Prepared ──► commit ──► Committed
//!                    │ no                │ failure
//!                    └───────────────────┴──────────► abort ────────────────► Released
//! ```
//! Invariants, none of which depends on a clock:
//! - A transaction commits only if its claim is the first since the key was last released.
//! - A key is released only when the transaction that holds it can no longer commit.
//!
//! The last record is only a shortcut. If a node stops before it, a repeated request reads the outcome from the log: a reader
//! of committed records gets the entry's record, passes it, or stops before it.

use std::sync::Arc;

use axum::response::Response;
use client::admin::Outcome;
use client::{CallContext, Producer};
use model::Offset;
use tokio::time::{Instant, sleep};

use super::table::{Entry, Stage};
use super::{
    Answer, IdempotencyKeys, KeyedRequest, POLL_INTERVAL, RESPONSE_WAIT_MAX, in_progress, partition, unavailable,
};
use crate::problem::{Code, Problem};

/// The other keys have a topic id as their scope, which is longer.
const SCOPE: &[u8] = b"transaction";

/// One request with a key.
pub(crate) struct TransactionalKey {
    request: KeyedRequest,
    /// The last record that the request's transaction has written for the key.
    last: Option<Offset>,
}

impl TransactionalKey {
    /// `content` is everything that determines the records and offsets.
    pub(crate) fn new(keys: &Arc<IdempotencyKeys>, context: &CallContext, key: &str, content: &[&[u8]]) -> Self {
        TransactionalKey {
            request: keys.request(context, SCOPE, key, content),
            last: None,
        }
    }

    /// The response of the request that has committed with this key. `None` if the key is free.
    pub(crate) async fn first_response(&self) -> Result<Option<Response>, Problem> {
        self.await_first().await.map_err(|problem| match problem.code() {
            Code::Own("idempotency_key_reused" | "request_in_progress") => problem,
            // The client must go on asking, because an earlier request may have committed.
            _ => unavailable(problem.detail()),
        })
    }

    async fn await_first(&self) -> Result<Option<Response>, Problem> {
        let request = &self.request;
        let (topic_id, deadline) = (request.ensure_topic().await?, Instant::now() + RESPONSE_WAIT_MAX);
        while let Some(first) = request.look_up(topic_id).await? {
            match self.outcome(first).await? {
                Outcome::Aborted => {
                    request
                        .append(Stage::Released, &first.offset.get().to_be_bytes())
                        .await?;
                }
                _ if first.fingerprint != request.fingerprint => {
                    let detail = "this Idempotency-Key was used for a different atomic write";
                    return Err(Problem::unprocessable("idempotency_key_reused", detail));
                }
                // If the claim has turned out to be committed, the next lookup finds the response.
                Outcome::Committed if first.stage != Stage::Begun => {
                    return request.replay(first.offset).await.map(Some);
                }
                Outcome::Committed | Outcome::Undecided => sleep(POLL_INTERVAL).await,
            }
            if Instant::now() > deadline {
                return Err(in_progress());
            }
        }
        Ok(None)
    }

    /// Takes the key for the transaction of `producer`. After an error, that transaction must not commit.
    pub(crate) async fn claim(&mut self, producer: &Producer) -> Result<(), Problem> {
        let claim = self.request.append_with(producer, Stage::Begun, &[]).await?;
        self.last = Some(claim);
        let topic_id = self.request.ensure_topic().await?;
        match self.request.look_up(topic_id).await? {
            Some(first) if first.offset == claim => Ok(()),
            _ => Err(in_progress()),
        }
    }

    /// Adds the response to the transaction that has claimed the key.
    pub(crate) async fn store(&mut self, producer: &Producer, answer: &Answer) -> Result<(), Problem> {
        let claim = self.last.expect("a write claims its key first");
        let payload = [&claim.get().to_be_bytes()[..], &answer.encode()[..]].concat();
        self.last = Some(self.request.append_with(producer, Stage::Prepared, &payload).await?);
        Ok(())
    }

    /// The response does not wait for this.
    pub(crate) fn note_committed(&self) {
        let (request, last) = (self.request.clone(), self.last);
        tokio::spawn(async move { note_end(&request, Stage::Committed, last).await });
    }

    /// The transaction must be unable to commit.
    pub(crate) async fn release(&self) {
        note_end(&self.request, Stage::Released, self.last).await;
    }

    async fn outcome(&self, entry: Entry) -> Result<Outcome, client::Error> {
        if entry.stage == Stage::Committed {
            return Ok(Outcome::Committed);
        }
        let (request, partition) = (&self.request, partition());
        let client = &request.keys.client;
        client.outcome_of(&request.context, &partition, entry.offset).await
    }
}

async fn note_end(request: &KeyedRequest, stage: Stage, last: Option<Offset>) {
    let Some(last) = last else { return };
    if let Err(problem) = request.append(stage, &last.get().to_be_bytes()).await {
        tracing::debug!(error = problem.detail(), "cannot note the end of an atomic write");
    }
}
