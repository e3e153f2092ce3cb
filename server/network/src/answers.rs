//! The pending responses of a connection. They are sent in request order, and responses that are ready together share
//! one write.
//!
//! ```text
//!   oldest                                            newest
//!   | later | later | ready | later | … | ready |
//!     ^ awaited: sent together with all consecutive ready responses after it
//! ```
//! A deferred response ([`Answer::Later`]) is small, so many may be pending. This lets one log sync cover more batches.
//! A ready response queued after it may hold a body, so only a few of those are allowed.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use bytes::Bytes;
use model::ErrorCode;
use protocol::header::encode_response_header;
use protocol::{ApiKey, EncodeError, Response, Text, Writer};

use crate::dispatch::Answer;
use crate::frame::LENGTH_BYTES;
use crate::held_records::HeldRecords;
use crate::metrics::ConnectionMetrics;

/// The maximum number of deferred responses per connection before reading pauses. The Java producer keeps five requests
/// in flight, librdkafka as many as it can.
const LATER_ANSWERS_MAX: usize = 64;
/// The maximum number of ready but unsent responses. A fetch response may hold megabytes, so it uses the whole limit.
const READY_ANSWERS_MAX: usize = 8;
/// The maximum number of responses per write.
const ANSWERS_PER_WRITE_MAX: usize = 64;
/// The size at which no further response is added to a write. The first response may have any size.
const BYTES_PER_WRITE_MAX: usize = 64 * 1024;
/// The response to a produce request or a heartbeat fits without growing its buffer.
const SMALL_RESPONSE_BYTES: usize = 256;

/// What is needed to encode a response and to count its request.
#[derive(Debug)]
pub(crate) struct RequestIdentity {
    pub(crate) api_key: ApiKey,
    pub(crate) version: i16,
    pub(crate) correlation_id: i32,
    pub(crate) client_id: Text,
    /// With the length prefix.
    pub(crate) size_bytes: usize,
    pub(crate) received: Instant,
}

/// A response cannot be encoded.
#[derive(Debug, thiserror::Error)]
#[error("cannot encode the response to {api_key:?} version {version}")]
pub(crate) struct AnswerError {
    api_key: ApiKey,
    version: i16,
    source: EncodeError,
}

/// The action to take after a write.
#[derive(Debug, Default)]
pub(crate) enum Next {
    #[default]
    Serve,
    Close,
    Fail(AnswerError),
}

/// The responses sent in one write.
#[derive(Default)]
pub(crate) struct Outgoing {
    /// The frames without length prefixes. The pieces of a frame are not copied into one buffer.
    pub(crate) frames: Vec<Vec<Bytes>>,
    pub(crate) next: Next,
    pub(crate) bytes: usize,
    /// The records of the last frame.
    pub(crate) held: Option<Box<HeldRecords>>,
}

impl Outgoing {
    fn add(&mut self, asked: &RequestIdentity, settled: Answer, metrics: &ConnectionMetrics, now: Instant) {
        let mut response_bytes = 0;
        match settled {
            Answer::Response(response, held) => match encode(asked, &response) {
                Ok(writer) => {
                    if !writer.error_codes().is_empty() {
                        metrics.refused(asked, writer.error_codes(), now);
                    }
                    response_bytes = LENGTH_BYTES + writer.len();
                    self.bytes += writer.len();
                    self.frames.push(writer.finish());
                    self.held = held;
                }
                Err(error) => self.next = Next::Fail(error),
            },
            Answer::Nothing => {}
            Answer::Close => self.next = Next::Close,
            Answer::Later(_) => unreachable!("a deferred answer is polled until it is settled"),
        }
        if !matches!(self.next, Next::Serve) {
            // This is the error that a client reports for a closed connection.
            metrics.refused(asked, &[ErrorCode::NetworkException.code()], now);
        }
        metrics.completed(asked, response_bytes, now);
    }

    fn takes_more(&self) -> bool {
        matches!(self.next, Next::Serve)
            && self.held.is_none()
            && self.frames.len() < ANSWERS_PER_WRITE_MAX
            && self.bytes < BYTES_PER_WRITE_MAX
    }
}

struct PendingResponse {
    asked: RequestIdentity,
    weight: Weight,
    answer: Answer,
}

/// The share of the queue limits that a response uses.
#[derive(Clone, Copy)]
enum Weight {
    /// The response was deferred when it was queued.
    Later,
    Ready(usize),
}

impl PendingResponse {
    /// Resolves to an answer that is not deferred.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Answer> {
        while let Answer::Later(later) = &mut self.answer {
            let answer = ready!(later.as_mut().poll(context));
            self.answer = answer;
        }
        Poll::Ready(std::mem::replace(&mut self.answer, Answer::Nothing))
    }
}

/// The queue of pending responses, in request order.
#[derive(Default)]
pub(crate) struct Answers {
    owed: VecDeque<PendingResponse>,
    later: usize,
    ready: usize,
}

impl Answers {
    pub(crate) fn is_empty(&self) -> bool {
        self.owed.is_empty()
    }

    /// Whether another request may be started.
    pub(crate) fn has_room(&self) -> bool {
        self.later < LATER_ANSWERS_MAX && self.ready < READY_ANSWERS_MAX
    }

    pub(crate) fn push(&mut self, asked: RequestIdentity, answer: Answer) {
        let weight = match (&answer, asked.api_key) {
            (Answer::Later(_), _) => Weight::Later,
            (_, ApiKey::Fetch | ApiKey::ShareFetch) => Weight::Ready(READY_ANSWERS_MAX),
            _ => Weight::Ready(1),
        };
        match weight {
            Weight::Later => self.later += 1,
            Weight::Ready(size) => self.ready += size,
        }
        self.owed.push_back(PendingResponse { asked, weight, answer });
    }

    /// Waits for the oldest response and returns it with the ready responses that follow it. Cancel safe. Never
    /// resolves if the queue is empty.
    pub(crate) async fn take_ready(&mut self, metrics: &ConnectionMetrics) -> Outgoing {
        poll_fn(|context| self.poll_ready(context, metrics)).await
    }

    fn poll_ready(&mut self, context: &mut Context<'_>, metrics: &ConnectionMetrics) -> Poll<Outgoing> {
        let owed = self.owed.len();
        let (mut outgoing, mut now) = (Outgoing::default(), None);
        while outgoing.takes_more()
            && let Some(first) = self.owed.front_mut()
            && let Poll::Ready(settled) = first.poll(context)
        {
            outgoing.add(&first.asked, settled, metrics, *now.get_or_insert_with(Instant::now));
            match first.weight {
                Weight::Later => self.later -= 1,
                Weight::Ready(size) => self.ready -= size,
            }
            self.owed.pop_front();
        }
        if self.owed.len() == owed {
            return Poll::Pending;
        }
        Poll::Ready(outgoing)
    }
}

fn encode(asked: &RequestIdentity, response: &Response) -> Result<Writer, AnswerError> {
    let RequestIdentity {
        api_key,
        version,
        correlation_id,
        ..
    } = *asked;
    let mut writer = Writer::with_capacity(SMALL_RESPONSE_BYTES);
    encode_response_header(api_key, version, correlation_id, &mut writer)
        .and_then(|()| response.encode(&mut writer, version))
        .map_err(|source| AnswerError {
            api_key,
            version,
            source,
        })?;
    Ok(writer)
}

#[cfg(test)]
mod tests;
