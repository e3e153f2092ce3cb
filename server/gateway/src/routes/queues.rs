//! Work queues on share groups: receive records with a lock, and acknowledge each one.
//!
//! The gateway keeps nothing between requests. The locks are at the partitions' leaders.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::{Extension, Json};
use client::queue::{AcknowledgeType, Queue, Receipt, Received};
use futures_util::FutureExt;
use model::{ErrorCode, TopicName};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until, timeout_at};
use utoipa::ToSchema;

use super::access::Pass;
use super::consume::{Formats, ReadRecord};
use super::parameters::{Caller, NamedGroup};
use crate::bodies::{RecordsBody, SmallBody, at_most};
use crate::fields::{self, parsed};
use crate::format::ReadFormat;
use crate::gateway::Gateway;
use crate::problem::Problem;
use crate::response_memory;
use crate::shutdown::stopped;

const LIMIT_DEFAULT: usize = 1;
const LIMIT_MAX: usize = 10_000;
const WAIT_MS_DEFAULT: u64 = 1000;
const WAIT_MS_MAX: u64 = 30_000;
/// How long a receive without records retries failed partitions, even if the caller does not wait.
const RETRY_WAIT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// A waiting receive looks for new partitions and leaders this often.
const ROUND_INTERVAL_MAX: Duration = Duration::from_secs(2);
/// The records of one response, after decompression.
const RECEIVED_BYTES_MAX: usize = 64 << 20;
/// Each record wakes all watching receives, and most of them get nothing.
const ROUND_INTERVAL_MIN: Duration = Duration::from_millis(10);

/// What to receive.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"topic": "hello"})))]
pub(crate) struct QueueReceive {
    topic: String,
    /// Maximum number of records to lock (default 1).
    #[schema(minimum = 1, maximum = 10_000)]
    limit: Option<usize>,
    /// Milliseconds to wait if no record is available (default 1000).
    #[schema(maximum = 30_000)]
    wait: Option<u64>,
    /// The format of returned keys (default `text`).
    key_format: Option<ReadFormat>,
    /// The format of returned values (default `json`).
    value_format: Option<ReadFormat>,
}

/// Records that are locked for the caller.
#[derive(Serialize, ToSchema)]
pub(crate) struct ReceivedRecords {
    records: Vec<ReceivedRecord>,
    /// How long the locks last. Absent if there are no records.
    #[serde(skip_serializing_if = "Option::is_none")]
    lock_ms: Option<i64>,
    /// The partitions that could not be read. Once the others have no records, the request fails.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    offline_partitions: Vec<i32>,
}

/// A stored record and its lock.
#[derive(Serialize, ToSchema)]
pub(crate) struct ReceivedRecord {
    /// Names this delivery in an acknowledgement.
    receipt: String,
    /// 1 for the first delivery.
    delivery_count: i32,
    #[serde(flatten)]
    record: ReadRecord,
}

/// Receipts, by what should happen to their records. Each list takes up to 10,000.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct QueueAcknowledge {
    /// The work is done.
    #[serde(default, deserialize_with = "at_most::<_, _, LIMIT_MAX>")]
    accept: Vec<String>,
    /// Deliver the record again, unless that was its last delivery.
    #[serde(default, deserialize_with = "at_most::<_, _, LIMIT_MAX>")]
    release: Vec<String>,
    /// The record has failed for good.
    #[serde(default, deserialize_with = "at_most::<_, _, LIMIT_MAX>")]
    reject: Vec<String>,
    /// Start the lock's time again. The receipt stays valid.
    #[serde(default, deserialize_with = "at_most::<_, _, LIMIT_MAX>")]
    renew: Vec<String>,
}

/// The outcome of each receipt.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct QueueAcknowledged {
    /// How many took effect: all that are not in `failed`.
    acknowledged: usize,
    failed: Vec<FailedReceipt>,
}

/// An acknowledgement that is not confirmed.
#[derive(Serialize, ToSchema)]
pub(crate) struct FailedReceipt {
    receipt: String,
    /// `not_locked` if it had no effect, or `outcome_unknown`. The record may be delivered again in both cases.
    code: &'static str,
    detail: String,
}

/// Receive records with a lock
///
/// No other worker gets these records until you release them or their locks expire. The first request creates the queue.
#[utoipa::path(
    post,
    path = "/api/v1/queues/{group}/receive",
    tag = "queues",
    operation_id = "receive_records",
    request_body = QueueReceive,
    responses((status = 200, description = "Records", body = ReceivedRecords))
)]
pub(crate) async fn receive(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedGroup(group): NamedGroup,
    pass: Option<Extension<Arc<Pass>>>,
    body: SmallBody,
) -> Result<Json<ReceivedRecords>, Problem> {
    let wanted: QueueReceive = body.parse()?;
    drop(body);
    let topic = parsed("topic", TopicName::new(&wanted.topic))?;
    let limit = fields::limit(wanted.limit, LIMIT_DEFAULT, LIMIT_MAX)?;
    let wait_ms = wanted.wait.unwrap_or(WAIT_MS_DEFAULT);
    if wait_ms > WAIT_MS_MAX {
        return Err(Problem::field("wait", format!("must be at most {WAIT_MS_MAX}")));
    }
    // Nothing is locked while the records cannot be shown.
    if [wanted.key_format, wanted.value_format].contains(&Some(ReadFormat::Schema)) {
        Box::pin(gateway.plugins.registry.catch_up()).await?;
    }
    let queue = Queue {
        client: gateway.client.clone(),
        context,
        group,
    };
    let (pass, wait) = (pass.map(|it| it.0), Duration::from_millis(wait_ms));
    let mut received = lock_records(&gateway, pass.as_deref(), &queue, &topic, limit, wait).await?;
    let stored = Vec::from_iter(
        received
            .records
            .iter()
            .map(|it| (it.receipt.partition.partition, it.record.clone())),
    );
    // If this fails or the caller goes away, dropping `received` gives the records back.
    let formats = Formats::new(wanted.key_format, wanted.value_format);
    let shown = Box::pin(formats.show(&gateway, &queue.context, &topic, &stored)).await?;

    // Values beyond the decoding limits of one response wait for the next. The first record always comes, so the queue moves on.
    let fitting = shown.iter().skip(1).take_while(|record| !record.is_value_unchecked);
    let count = shown.len().min(1 + fitting.count());
    let delivered = Vec::from_iter(received.records.drain(..count));
    let records = delivered.into_iter().zip(shown).map(|(locked, record)| ReceivedRecord {
        receipt: locked.receipt.to_string(),
        delivery_count: locked.delivery_count.into(),
        record,
    });
    Ok(Json(ReceivedRecords {
        records: records.collect(),
        lock_ms: received.lock_duration.and_then(|it| it.as_millis().try_into().ok()),
        offline_partitions: received.failures.keys().map(|it| it.get()).collect(),
    }))
}

async fn lock_records(
    gateway: &Gateway,
    pass: Option<&Pass>,
    queue: &Queue,
    topic: &TopicName,
    limit: usize,
    wait: Duration,
) -> Result<Received, Problem> {
    let (start, mut stop) = (Instant::now(), gateway.stop.clone());
    let subject = format!("{topic} {}", queue.group);
    let mut waiting = None;
    let mut watching = None;

    loop {
        let turn = gateway.reads.queue_turns.take(subject.clone()).await;
        pass.map(|it| it.check(gateway)).transpose()?;
        let bytes_max = response_memory::page_bytes(RECEIVED_BYTES_MAX);
        let received = queue
            .receive(topic, limit, bytes_max)
            .await
            .map_err(|error| match error.code() {
                ErrorCode::GroupIdNotFound => {
                    let detail = format!(
                        "group {} exists and is not a share group; give the queue another name",
                        queue.group
                    );
                    Problem::conflict("not_a_queue", detail)
                }
                _ => Problem::from(error),
            })?;
        drop(turn);
        if !received.records.is_empty() {
            return Ok(received);
        }
        let may_retry = start.elapsed() < wait.max(RETRY_WAIT);
        let pause = match received.failures.values().min_by_key(|it| it.is_retriable()) {
            _ if received.has_gaps && may_retry => continue,
            Some(error) if error.is_retriable() && may_retry => RETRY_INTERVAL,
            Some(error) => return Err(error.into()),
            None if start.elapsed() >= wait => return Ok(received),
            None => wait.saturating_sub(start.elapsed()).min(ROUND_INTERVAL_MAX),
        };

        if waiting.is_none() {
            waiting = Some(gateway.reads.begin_waiting()?);
        }
        if watching.is_none() && start.elapsed() < wait {
            let mut in_line = pin!(gateway.reads.queue_watchers.acquire(subject.clone()));
            watching = in_line.as_mut().now_or_never();
            if watching.is_none() {
                tokio::select! {
                    permit = timeout_at(start + wait, in_line) => watching = permit.ok(),
                    () = stopped(&mut stop) => return Ok(Received::default()),
                }
                // The watcher before this one has usually left with records, and more may be there.
                continue;
            }
        }

        let next_round = Instant::now() + ROUND_INTERVAL_MIN;
        tokio::select! {
            () = queue.await_records(received, pause) => sleep_until(next_round).await,
            () = stopped(&mut stop) => return Ok(Received::default()),
        }
    }
}

/// Accept, release, reject or renew received records
///
/// Each receipt succeeds or fails by itself. The response comes when the outcomes are durable.
#[utoipa::path(
    post,
    path = "/api/v1/queues/{group}/acknowledge",
    tag = "queues",
    operation_id = "acknowledge_records",
    request_body = QueueAcknowledge,
    responses((status = 200, description = "The outcomes", body = QueueAcknowledged))
)]
pub(crate) async fn acknowledge(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedGroup(group): NamedGroup,
    body: RecordsBody,
) -> Result<Json<QueueAcknowledged>, Problem> {
    let all = body.parse::<QueueAcknowledge>()?.receipts()?;
    let queue = Queue {
        client: gateway.client.clone(),
        context,
        group,
    };
    let outcomes = queue.acknowledge(&all).await?;
    let mut answer = QueueAcknowledged::default();
    for ((receipt, _), outcome) in all.iter().zip(outcomes) {
        match outcome {
            Ok(()) => answer.acknowledged += 1,
            Err(error) => answer.failed.push(FailedReceipt::new(receipt, &error)),
        }
    }
    Ok(Json(answer))
}

impl QueueAcknowledge {
    fn receipts(&self) -> Result<Vec<(Receipt, AcknowledgeType)>, Problem> {
        let (mut all, mut seen) = (Vec::new(), BTreeSet::new());
        for (field, texts, kind) in [
            ("accept", &self.accept, AcknowledgeType::Accept),
            ("release", &self.release, AcknowledgeType::Release),
            ("reject", &self.reject, AcknowledgeType::Reject),
            ("renew", &self.renew, AcknowledgeType::Renew),
        ] {
            for (index, text) in texts.iter().enumerate() {
                let invalid = |reason: &str| Problem::field(&format!("{field}[{index}]"), reason);
                let receipt =
                    Receipt::parse(text).ok_or_else(|| invalid("is not the `receipt` of a received record"))?;
                if !seen.insert(receipt.clone()) {
                    return Err(invalid("the request names this receipt twice"));
                }
                all.push((receipt, kind));
            }
        }
        Ok(all)
    }
}

impl FailedReceipt {
    fn new(receipt: &Receipt, error: &client::Error) -> Self {
        let cause = model::causes::describe(error);
        let (code, detail) = match error.code() {
            ErrorCode::InvalidRecordState => (
                "not_locked",
                format!("{cause}; a lock ends when it expires, with an acknowledgement, and when the leader changes"),
            ),
            ErrorCode::InvalidRequest | ErrorCode::UnsupportedVersion => ("not_locked", cause),
            _ => ("outcome_unknown", cause),
        };
        FailedReceipt {
            receipt: receipt.to_string(),
            code,
            detail,
        }
    }
}
