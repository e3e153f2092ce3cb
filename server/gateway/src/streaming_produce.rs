//! Produces the records of a request body of any length, and reports on each in the response as it goes.
//!
//! ```text
//!   body ──► split ──► prepare ──► produce ──► report ──► response
//!    ▲ read ahead meanwhile ────────┘
//! ```
//! One batch is in flight at a time and reports keep the order of the records. If the stream ends with an error, the
//! records without a report were not written.

mod status;

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use bytes::{Bytes, BytesMut};
use client::{Acknowledged, CallContext, ProduceRecord, Producer};
use futures_util::stream::{self, StreamExt};
use model::TopicName;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::bodies::StreamedBody;
use crate::gateway::Gateway;
use crate::problem::{Problem, RecordProblem, retry_after};
use crate::shutdown::stopped;
use crate::stream_permit::StreamPermit;
pub use status::Begin;
use status::{PendingStatus, SILENCE_MAX};

const BATCH_RECORDS_MAX: usize = 5_000;
/// The number of batches whose reports wait for the connection.
const REPORTS_QUEUED_MAX: usize = 2;
/// Some clients read nothing before they have sent everything. Waiting longer for them would be a deadlock.
const REPORTS_WAIT_MAX: Duration = Duration::from_secs(10);

/// A record that is ready to be produced, or why it is refused.
pub type Drafted = Result<ProduceRecord, RecordProblem>;
pub type Settled = Result<Acknowledged, RecordProblem>;

/// The format of a stream's records and reports.
pub trait Codec: Send + 'static {
    /// What the report needs to know about its record.
    type Note: Send;

    /// Takes the text of the next record from `input`, if it is complete. With `at_end`, no more input follows.
    fn split(&mut self, input: &mut BytesMut, at_end: bool) -> Option<Bytes>;

    /// Returns one entry for each text. An error ends the stream.
    fn prepare(
        &mut self,
        texts: Vec<Bytes>,
    ) -> impl Future<Output = Result<Vec<(Self::Note, Drafted)>, Problem>> + Send;

    fn report(&mut self, note: Self::Note, outcome: Settled, out: &mut Vec<u8>);

    /// Writes the end of the response. `error` is why the stream ends early.
    fn finish(&mut self, error: Option<Problem>, out: &mut Vec<u8>);
}

/// Starts the stream. Responds no earlier than with the first report, because some clients and proxies stop sending when a
/// response begins.
pub async fn respond(
    gateway: &Gateway,
    caller: &CallContext,
    topic: TopicName,
    request: Request,
    codec: impl Codec,
    begin: Begin,
) -> Result<Response, Problem> {
    let permit = StreamPermit::new(gateway.clone())?;
    let producer = gateway.producer.for_caller(caller);
    producer.partition_count(&topic).await?;
    let input = StreamedBody::open(request, gateway).await?;
    let (reports, mut receiver) = mpsc::channel(REPORTS_QUEUED_MAX);
    let (head, begun) = oneshot::channel();

    let stream = Stream {
        permit,
        producer,
        topic,
        input,
        codec,
        reports,
        status: PendingStatus::new(begin),
        head: Some(head),
        unsent: Vec::new(),
    };
    tokio::spawn(stream.run());

    let (status, first) = begun.await.map_err(|_| stopping())?;
    let pieces = stream::iter([first]).chain(stream::poll_fn(move |context| receiver.poll_recv(context)));
    let body = Body::from_stream(pieces.map(Ok::<_, Infallible>));
    Ok((status, retry_after(status), [("x-accel-buffering", "no")], body).into_response())
}

/// Produces the valid records. Returns the outcomes of all, in order.
pub async fn send(producer: &Producer, topic: &TopicName, drafts: Vec<Drafted>) -> Result<Vec<Settled>, Problem> {
    let mut valid = Vec::with_capacity(drafts.len());
    let drafts = drafts.into_iter();
    let checks: Vec<Result<(), RecordProblem>> = drafts.map(|draft| draft.map(|record| valid.push(record))).collect();
    let mut sent = match valid.is_empty() {
        true => Vec::new().into_iter(),
        false => producer.send(topic, valid).await?.into_iter(),
    };
    let mut next = |()| Ok(sent.next().expect("the producer returns an outcome for every record")?);
    Ok(checks.into_iter().map(|check| check.and_then(&mut next)).collect())
}

struct Stream<C> {
    permit: StreamPermit,
    producer: Producer,
    topic: TopicName,
    input: StreamedBody,
    codec: C,
    reports: mpsc::Sender<Bytes>,
    status: PendingStatus,
    /// Takes the status and the first reports. `None` once the response has begun.
    head: Option<oneshot::Sender<(StatusCode, Bytes)>>,
    unsent: Vec<u8>,
}

impl<C: Codec> Stream<C> {
    async fn run(mut self) {
        let error = self.produce_all().await.err();
        let status = self.status.at_end(error.as_ref());
        self.codec.finish(error, &mut self.unsent);
        self.begin_response(status);

        let (reports, wait_max) = (self.reports, self.permit.gateway.limits.body_wait_max);
        let last = async move { reports.send(self.unsent.into()).await };
        // The client may have to send the rest of its body before it reads the response.
        let _ = timeout(wait_max, async { tokio::join!(last, self.input.discard()) }).await;
    }

    async fn produce_all(&mut self) -> Result<(), Problem> {
        let (gateway, reports) = (self.permit.gateway.clone(), self.reports.clone());
        let mut stop = gateway.stop.clone();
        loop {
            let may_be_awaited = !self.unsent.is_empty() && self.status.is_due_after_silence();
            let texts = tokio::select! {
                biased;
                () = stopped(&mut stop) => return Err(stopping()),
                texts = self.next_texts() => texts?,
                () = sleep(SILENCE_MAX), if may_be_awaited => {
                    self.begin_response(StatusCode::OK);
                    continue;
                }
            };
            if texts.is_empty() {
                return Ok(());
            }
            let Ok(Ok(room)) = timeout(REPORTS_WAIT_MAX, reports.reserve()).await else {
                let detail =
                    "the client does not read the reports; read the response while sending, or send fewer records";
                return Err(Problem::new(StatusCode::BAD_REQUEST, "reports_not_read", detail));
            };
            self.produce_batch(texts).await?;

            if self.head.is_some() {
                if self.status.is_due(self.unsent.len())? {
                    self.begin_response(StatusCode::OK);
                }
            } else if !self.unsent.is_empty() {
                room.send(std::mem::take(&mut self.unsent).into());
            }
        }
    }

    async fn produce_batch(&mut self, texts: Vec<Bytes>) -> Result<(), Problem> {
        let (notes, drafts): (Vec<_>, Vec<_>) = self.codec.prepare(texts).await?.into_iter().unzip();
        let mut sending = pin!(send(&self.producer, &self.topic, drafts));
        let outcomes = tokio::select! {
            biased;
            outcomes = &mut sending => outcomes?,
            () = self.input.read_ahead() => sending.await?,
        };

        let must_retry = outcomes
            .iter()
            .any(|outcome| outcome.as_ref().is_err_and(|problem| problem.retryable));
        for (note, outcome) in notes.into_iter().zip(outcomes) {
            self.status.note(&outcome);
            self.codec.report(note, outcome, &mut self.unsent);
        }

        if must_retry {
            let detail = "a partition is unavailable; the stream ends so that no later record overtakes a failed one";
            return Err(Problem::unavailable("stream_interrupted", detail));
        }
        Ok(())
    }

    /// Does nothing if the response has begun.
    fn begin_response(&mut self, status: StatusCode) {
        if let Some(head) = self.head.take() {
            // If the client has left, the next batch finds no room for its reports.
            let _ = head.send((status, std::mem::take(&mut self.unsent).into()));
        }
    }

    /// Waits for at least one record. Returns none at the end of the body.
    async fn next_texts(&mut self) -> Result<Vec<Bytes>, Problem> {
        self.input.begin_record();
        loop {
            let at_end = self.input.is_complete();
            let texts = std::iter::from_fn(|| self.codec.split(&mut self.input.bytes, at_end));
            let texts: Vec<Bytes> = texts.take(BATCH_RECORDS_MAX).collect();
            if at_end || !texts.is_empty() {
                return Ok(texts);
            }
            self.input.read_more().await?;
        }
    }
}

fn stopping() -> Problem {
    Problem::unavailable("not_ready", "the node is stopping")
}
