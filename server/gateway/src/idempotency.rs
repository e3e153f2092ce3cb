//! Writes the records of a request at most once for each `Idempotency-Key`, on any node and across restarts.
//!
//! ```text
//!   append a claim ──► read the topic up to it ──► first claim? ──► write the records ──► append the response
//! ```
//! The order of claims in one partition decides between nodes. A claim without a response means that the records may
//! have been written, so a repeated request is refused. Atomic writes do better: see [`transactional`].
//!
//! The topic is read with its uncommitted records, so that an open transaction does not delay other keys.
//!
//! A table in memory would fail when clients retry on another node.

mod clock;
mod table;
mod transactional;

use std::io::{Read, Write};
use std::sync::Arc;
use std::time::Duration;

use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use client::clock::now;
use client::{CallContext, Client, FetchLimits, Isolation, ProduceRecord, Producer, Start};
use model::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};
use sha2::{Digest, Sha256};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::problem::Problem;
use clock::{Clock, Now};
use table::{Entry, Hash, Stage, Table};
pub(crate) use transactional::TransactionalKey;

pub const HEADER: &str = "idempotency-key";
pub(crate) const REPLAYED_HEADER: &str = "idempotent-replayed";
pub(crate) const TOPIC: &str = "__millstream_requests";
const KEY_BYTES_MAX: usize = 255;
/// How long a repeated request waits for the first one's response.
const RESPONSE_WAIT_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(25);
const READ_WAIT_MAX: Duration = Duration::from_secs(15);
/// After this time, the timeouts of a request's steps have all expired.
const CLAIM_MILLIS_MAX: i64 = 105_000;
const RESPONSE_BYTES_MAX: u64 = 32 << 20;

/// What this node has read of the topic. It reads only on behalf of requests with a key.
pub struct IdempotencyKeys {
    client: Client,
    producer: Producer,
    known: Mutex<Known>,
    clock: Mutex<Clock>,
}

impl IdempotencyKeys {
    pub(crate) fn new(client: Client, producer: Producer) -> Arc<Self> {
        Arc::new(IdempotencyKeys {
            client,
            producer,
            known: Mutex::default(),
            clock: Mutex::new(Clock::new(now(), Instant::now())),
        })
    }

    async fn now(&self) -> Now {
        self.clock.lock().await.read(now(), Instant::now())
    }

    /// Runs `write` if this is the first request with its key. Otherwise returns the first one's response.
    /// `content` is everything that determines the records.
    pub async fn once(
        self: &Arc<Self>,
        context: &CallContext,
        topic: &TopicName,
        key: &str,
        content: &[&[u8]],
        write: impl Future<Output = Result<Answer, Problem>> + Send + 'static,
    ) -> Result<Response, Problem> {
        // A cached id could be that of a deleted topic, whose responses must not be replayed.
        let topic_id = self.client.describe_topic(context, topic).await?.id;
        let request = self.request(context, &topic_id.as_bytes()[..], key, content);
        // A client that gives up cancels its handler. That client is the one that repeats the request.
        tokio::spawn(async move { request.run(write).await }).await?
    }

    /// Each `scope` has its own keys.
    fn request(self: &Arc<Self>, context: &CallContext, scope: &[u8], key: &str, content: &[&[u8]]) -> KeyedRequest {
        // Each principal has its own keys. Anonymous ones keep the hash that earlier releases stored.
        let principal = Some(&context.principal)
            .filter(|it| !it.is_anonymous())
            .map(ToString::to_string);
        let mut parts = vec![scope, key.as_bytes()];
        parts.extend(principal.as_deref().map(str::as_bytes));
        KeyedRequest {
            keys: self.clone(),
            context: CallContext::node(),
            key: hash(&parts),
            fingerprint: hash(content),
        }
    }
}

#[derive(Default)]
struct Known {
    topic_id: Option<TopicId>,
    next: Offset,
    /// The latest leader epoch seen.
    epoch: Option<LeaderEpoch>,
    table: Table,
}

/// A request with a key.
#[derive(Clone)]
struct KeyedRequest {
    keys: Arc<IdempotencyKeys>,
    /// The node itself: callers have no rights on the topic of the keys.
    context: CallContext,
    key: Hash,
    fingerprint: Hash,
}

/// The status and JSON of a request that wrote records.
pub struct Answer(pub StatusCode, pub Vec<u8>);

/// Returns the request's key, if it has one. The IETF draft puts it in quotes, and most clients do not.
pub fn key_of(headers: &HeaderMap) -> Result<Option<String>, Problem> {
    let mut values = headers.get_all(HEADER).iter();
    let Some(value) = values.next() else { return Ok(None) };
    let key = value.to_str().unwrap_or_default().trim_matches('"');
    if values.next().is_some() || !(1..=KEY_BYTES_MAX).contains(&key.len()) {
        return Err(Problem::invalid(format!(
            "`Idempotency-Key` must be one value of 1 to {KEY_BYTES_MAX} ASCII characters"
        )));
    }
    Ok(Some(key.to_owned()))
}

impl KeyedRequest {
    async fn run(&self, write: impl Future<Output = Result<Answer, Problem>>) -> Result<Response, Problem> {
        let (topic_id, deadline) = (self.ensure_topic().await?, Instant::now() + RESPONSE_WAIT_MAX);
        loop {
            match self.look_up(topic_id).await? {
                Some(first) if first.fingerprint != self.fingerprint => {
                    let detail = "this Idempotency-Key was used for a different request to this topic";
                    return Err(Problem::unprocessable("idempotency_key_reused", detail));
                }
                Some(first) if first.stage == Stage::Answered => return self.replay(first.offset).await,
                Some(first) if first.stage == Stage::Unknown || first.age_millis(now()) > CLAIM_MILLIS_MAX => {
                    return Err(outcome_unknown());
                }
                _ if Instant::now() > deadline => return Err(in_progress()),
                Some(_) => sleep(POLL_INTERVAL).await,
                None => {
                    let claim = self.append(Stage::Claimed, &[]).await?;
                    match self.look_up(topic_id).await {
                        Ok(Some(first)) if first.offset == claim => return self.settle(claim, write.await).await,
                        Ok(_) => {}
                        Err(problem) => return self.settle(claim, Err(problem)).await,
                    }
                }
            }
        }
    }

    async fn settle(&self, claim: Offset, written: Result<Answer, Problem>) -> Result<Response, Problem> {
        let stored = match &written {
            Ok(answer) => self.append(Stage::Answered, &answer.encode()).await,
            Err(problem) if problem.is_outcome_open() => self.append(Stage::Unknown, &[]).await,
            Err(_) => self.append(Stage::Released, &claim.get().to_be_bytes()).await,
        };
        if let Err(problem) = stored {
            tracing::warn!(
                error = problem.detail(),
                "cannot store the response for an idempotency key"
            );
        }
        written.map(Answer::into_response)
    }

    async fn replay(&self, offset: Offset) -> Result<Response, Problem> {
        let fetched = self.fetch(Start::Offset(offset), 1, RESPONSE_WAIT_MAX).await?;
        let record = fetched.records.first().filter(|it| it.offset == offset);
        let answer = record.and_then(|it| Answer::decode(table::response(it)?));
        Ok(([(REPLAYED_HEADER, "true")], answer.ok_or_else(outcome_unknown)?).into_response())
    }

    /// Reads the topic to its end and returns the entry of the key.
    async fn look_up(&self, topic_id: TopicId) -> Result<Option<Entry>, Problem> {
        let reading = async {
            let (client, partition) = (&self.keys.client, partition());
            let (end, epoch) = client
                .locate(&self.context, &partition, Start::Latest, Isolation::ReadUncommitted)
                .await?;
            let mut known = self.keys.known.lock().await;
            let now = self.keys.now().await;
            known.table.expire(now);
            if let Some(seen) = known.epoch.filter(|seen| Some(*seen) < epoch) {
                match client.check_position(&self.context, &partition, known.next, seen).await {
                    Ok(()) => known.epoch = epoch,
                    Err(client::Error::OutOfRange { .. }) => known.topic_id = None,
                    Err(error) => return Err(error.into()),
                }
            }
            // Skips what has expired since this node last read, and what retention may have deleted.
            if known.topic_id != Some(topic_id) || known.table.is_empty() {
                *known = Known {
                    topic_id: Some(topic_id),
                    next: self.position(Start::Time(now.horizon())).await?,
                    epoch,
                    table: Table::default(),
                };
            }
            while known.next < end {
                // A fetch that waits would go on waiting for a record after a marker at the end.
                let fetched = self
                    .fetch(Start::Resume(known.next, known.epoch), usize::MAX, Duration::ZERO)
                    .await
                    .inspect_err(|_| known.topic_id = None)?;
                if fetched.next == known.next {
                    sleep(POLL_INTERVAL).await;
                }
                fetched.records.iter().for_each(|record| known.table.apply(record));
                (known.next, known.epoch) = (fetched.next, fetched.epoch);
            }
            match known.table.get(&self.key) {
                None if known.table.is_full() => Err(unavailable("too many idempotency keys are in use; retry later")),
                entry => Ok(entry),
            }
        };
        let read = timeout(READ_WAIT_MAX, reading).await;
        read.map_err(|_| unavailable("timed out reading the idempotency keys"))?
    }

    async fn position(&self, start: Start) -> Result<Offset, client::Error> {
        self.keys
            .client
            .position(&self.context, &partition(), start, Isolation::ReadUncommitted)
            .await
    }

    async fn fetch(&self, from: Start, records_max: usize, wait: Duration) -> Result<client::Fetched, client::Error> {
        let limits = FetchLimits {
            records_max,
            wait,
            isolation: Isolation::ReadUncommitted,
            ..FetchLimits::default()
        };
        self.keys.client.fetch(&self.context, &partition(), from, &limits).await
    }

    async fn append(&self, stage: Stage, payload: &[u8]) -> Result<Offset, Problem> {
        self.append_with(&self.keys.producer, stage, payload).await
    }

    async fn append_with(&self, producer: &Producer, stage: Stage, payload: &[u8]) -> Result<Offset, Problem> {
        let TopicPartition { topic, partition } = partition();
        let record = ProduceRecord {
            partition: Some(partition),
            key: Some(Bytes::copy_from_slice(&self.key)),
            value: Some(table::value(stage, self.fingerprint, payload)),
            ..ProduceRecord::default()
        };
        let outcome = producer.send(&topic, vec![record]).await?.pop();
        let outcome = outcome.expect("the producer returns an outcome for every record");
        Ok(outcome
            .map_err(|error| unavailable(&format!("cannot write to {TOPIC}: {error}")))?
            .offset)
    }

    async fn ensure_topic(&self) -> Result<TopicId, Problem> {
        Ok(self.keys.client.ensure_topic(&partition().topic).await?)
    }
}

impl Answer {
    /// The JSON for 20,000 records is above 1 MiB, but repetitive.
    fn encode(&self) -> Vec<u8> {
        let status = self.0.as_u16().to_be_bytes().to_vec();
        let mut encoder = flate2::write::DeflateEncoder::new(status, flate2::Compression::fast());
        encoder
            .write_all(&self.1)
            .and_then(|()| encoder.finish())
            .expect("writing to memory cannot fail")
    }

    fn decode(stored: &[u8]) -> Option<Self> {
        let ((status, compressed), mut json) = (stored.split_first_chunk()?, Vec::new());
        flate2::bufread::DeflateDecoder::new(compressed)
            .take(RESPONSE_BYTES_MAX)
            .read_to_end(&mut json)
            .ok()?;
        Some(Answer(StatusCode::from_u16(u16::from_be_bytes(*status)).ok()?, json))
    }
}

impl IntoResponse for Answer {
    fn into_response(self) -> Response {
        let json = const { HeaderValue::from_static("application/json") };
        (self.0, [(CONTENT_TYPE, json)], axum::body::Body::from(self.1)).into_response()
    }
}

fn partition() -> TopicPartition {
    TopicPartition {
        topic: TopicName::new(TOPIC).expect("internal topic names are valid"),
        partition: PartitionIndex::new(0),
    }
}

fn hash(parts: &[&[u8]]) -> Hash {
    let add = |digest: Sha256, part: &&[u8]| {
        digest
            .chain_update((part.len() as u64).to_be_bytes())
            .chain_update(part)
    };
    let digest = parts.iter().fold(Sha256::new(), add).finalize();
    std::array::from_fn(|at| digest[at])
}

fn unavailable(detail: &str) -> Problem {
    Problem::unavailable("idempotency_unavailable", detail)
}

fn in_progress() -> Problem {
    let detail = "the first request with this Idempotency-Key has not ended; repeat this request";
    Problem::conflict("request_in_progress", detail).retryable()
}

fn outcome_unknown() -> Problem {
    let detail = "the first request with this Idempotency-Key was interrupted, and its records may have been written; \
                  check the topic, or use a new key and accept duplicates";
    Problem::conflict("outcome_unknown", detail)
}
