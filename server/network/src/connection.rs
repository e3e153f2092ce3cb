//! One client connection: reads requests, starts them in order and sends the responses in the same order.
//!
//! A request starts when the previous one has completed or deferred its response
//! ([`Answer::Later`](crate::Answer::Later)). Appends therefore keep their wire order while several wait for the disk.
//! [`Answers`] limits how many may wait. A pending response never waits for the next request. Produce requests that
//! arrive together are dispatched together, in order.
//!
//! Before a connection closes because of a shutdown or a malformed request, it sends its pending responses. Otherwise a
//! producer would resend its unacknowledged batches, which might no longer be recognised as duplicates.

mod login;
mod throttling;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use memory::Purpose;
use model::ErrorCode;
use protocol::header::{HeaderError, decode_request_header};
use protocol::messages::api_versions_response::{ApiVersion, ApiVersionsResponse};
use protocol::messages::produce_request::ProduceRequest;
use protocol::{ApiKey, DecodeError, Reader, Request};
use security::{CallContext, Interface, Outdated};
use tls::Socket;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tracing::{debug, warn};

use crate::answers::{AnswerError, Answers, Next, Outgoing, RequestIdentity};
use crate::dispatch::{Answer, Dispatch, DispatchFuture, RequestContext};
use crate::frame::{FrameError, FrameReader, LENGTH_BYTES, write_frames};
use crate::gate::{Gate, Refusal};
use crate::held_records::HeldRecords;
use crate::idle_timer::{IdleTimer, Silence};
use crate::lease::{await_renewal, monotonic};
use crate::lobby::Seat;
use crate::metrics::{ConnectionMetrics, ListenerMetrics};
use crate::sending::{self, BLOCK_BYTES};
use login::Session;

/// The maximum number of produce requests started together. They may exceed the limits of [`Answers`], but their
/// responses are small.
const PRODUCE_TOGETHER_MAX: usize = 32;

/// The maximum wait for the client to close its side of a closing connection.
const CLOSE_WAIT_MAX: Duration = Duration::from_millis(500);

/// An estimate for a connection's task and its small buffers.
const CONNECTION_BYTES: usize = 32 << 10;

/// The limits of one connection.
#[derive(Clone, Debug)]
pub struct ConnectionLimits {
    /// `socket.request.max.bytes`
    pub frame_bytes_max: usize,
    /// The maximum idle time of a new connection before its first request. It also limits the TLS handshake, and the SASL login.
    pub first_request_wait_max: Duration,
    /// `connections.max.idle.ms`: the maximum idle time after the first request.
    pub idle_max: Duration,
    /// The maximum time that a client may stall while reading a response.
    pub write_wait_max: Duration,
}

/// The reason why a connection ended, other than a normal close by the client.
#[derive(Debug, thiserror::Error)]
enum ConnectionError {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("cannot decode the request header")]
    Header(#[source] HeaderError),
    #[error("{api_key} version {version} is not supported on this listener")]
    Unsupported { api_key: ApiKey, version: i16 },
    #[error("cannot decode {api_key:?} version {version}")]
    Body {
        api_key: ApiKey,
        version: i16,
        source: DecodeError,
    },
    #[error(transparent)]
    Encode(#[from] AnswerError),
    #[error("cannot write the response")]
    Write(#[source] std::io::Error),
    #[error("the client did not read the response in time")]
    Unread,
    #[error("the connection was idle for too long")]
    Idle,
    #[error("{0}")]
    Login(String),
    /// Clients give up after a denial, but after a closed connection they try another broker.
    #[error(transparent)]
    Outdated(#[from] Outdated),
}

impl ConnectionError {
    /// Whether an invalid request caused the error, so that earlier requests can still get responses.
    fn is_caused_by_request(&self) -> bool {
        match self {
            Self::Frame(error) => !matches!(error, FrameError::Io(_)),
            Self::Header(_) | Self::Unsupported { .. } | Self::Body { .. } | Self::Login(_) | Self::Outdated(_) => true,
            Self::Encode(_) | Self::Write(_) | Self::Unread | Self::Idle => false,
        }
    }
}

/// A decoded frame.
#[expect(clippy::large_enum_variant, reason = "the value is destructured immediately")]
enum Decoded {
    Request(RequestIdentity, RequestContext, Request),
    /// A request that the connection rejects without dispatching it.
    Refused(RequestIdentity, Answer),
}

static ACCEPTED: AtomicU64 = AtomicU64::new(0);

/// The lowest [`RequestContext::connection`] that no connection has had yet.
#[must_use]
pub fn next_connection() -> u64 {
    ACCEPTED.load(Ordering::Relaxed) + 1
}

/// A client's socket and the node that handles its requests.
pub(crate) struct Connection<N> {
    node: Arc<N>,
    metrics: ConnectionMetrics,
    caller: CallContext,
    /// See [`RequestContext::connection`].
    number: u64,
    gate: Arc<Gate>,
    session: Session,
    frames: FrameReader<Socket>,
    idle_timer: IdleTimer,
    limits: ConnectionLimits,
    answers: Answers,
    /// No request is read until then, because the client is over a quota.
    muted_until: Option<tokio::time::Instant>,
    /// Resolves when no more requests may start. Must not be polled after that.
    stop: Pin<Box<dyn Future<Output = ()> + Send>>,
    is_stopping: bool,
}

impl<N: Dispatch> Connection<N> {
    /// Returns `None` if the client does not pass the TLS handshake.
    pub(crate) async fn open(
        node: Arc<N>,
        listener: &ListenerMetrics,
        gate: Arc<Gate>,
        (stream, client_address, seat): (TcpStream, SocketAddr, &Seat),
        limits: ConnectionLimits,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Option<Self> {
        let (mut caller, mut stop) = (node.authorizer().identify(client_address), Box::pin(stop));
        let (number, metrics) = (
            ACCEPTED.fetch_add(1, Ordering::Relaxed) + 1,
            listener.connection(client_address),
        );
        if let Some(quotas) = node.quotas()
            && !Box::pin(throttling::admit(quotas, client_address.ip())).await
        {
            metrics.refused_connection(&Refusal::TooFrequent);
            return None;
        }
        let opened = tokio::select! {
            biased;
            opened = timeout(limits.first_request_wait_max, gate.open(stream, seat)) => opened.ok()?,
            () = &mut stop => return None,
        };
        let (socket, certified) = match opened {
            Ok(opened) => opened,
            Err(Refusal::Closed) => return None,
            Err(refusal) => {
                refusal.record(node.authorizer(), Interface::Kafka, client_address.ip());
                metrics.refused_connection(&refusal);
                return None;
            }
        };
        let (session, frame_bytes_max) = match &*gate.sasl.load() {
            Some(sasl) => (Session::Awaited, sasl.request_bytes_max),
            None => (Session::NotNeeded, limits.frame_bytes_max),
        };
        caller.principal = certified.unwrap_or(caller.principal);
        let idle_timer = IdleTimer::new(limits.first_request_wait_max);
        Some(Connection {
            caller,
            number,
            node,
            metrics,
            gate,
            session,
            frames: FrameReader::new(socket, frame_bytes_max)
                .expecting(Socket::expect_bytes)
                .charging(Purpose::KafkaRequests.account(), is_urgent),
            idle_timer,
            limits,
            answers: Answers::default(),
            muted_until: None,
            stop,
            is_stopping: false,
        })
    }

    /// Serves requests until the client disconnects, violates the protocol or times out, or the node stops. The connection keeps its
    /// `seat` until the client has logged in.
    pub(crate) async fn run(mut self, seat: Seat) {
        let listener = self.metrics.listener().clone();
        let client = self.caller.address;
        match self.serve(seat).await {
            Ok(()) => debug!(%listener, %client, "connection ended"),
            Err(ConnectionError::Frame(FrameError::Io(error))) => debug!(%listener, %client, %error, "connection lost"),
            Err(ConnectionError::Idle) => debug!(%listener, %client, "connection idle"),
            Err(error @ (ConnectionError::Login(_) | ConnectionError::Outdated(_))) => {
                self.metrics.refused_connection(&error)
            }
            Err(error) => {
                let cause = std::error::Error::source(&error)
                    .map(ToString::to_string)
                    .unwrap_or_default();
                if matches!(error, ConnectionError::Encode(_)) {
                    warn!(%listener, %client, %error, %cause, "the response cannot be encoded");
                } else {
                    debug!(%listener, %client, %error, %cause, "connection closed after an error");
                }
            }
        }
    }

    async fn serve(&mut self, seat: Seat) -> Result<(), ConnectionError> {
        let served = self.serve_requests(seat).await;
        self.node.closed(self.number);
        if served.as_ref().err().is_none_or(ConnectionError::is_caused_by_request) {
            self.finish().await?;
            self.await_client_close().await;
        }
        served
    }

    async fn serve_requests(&mut self, seat: Seat) -> Result<(), ConnectionError> {
        let mut wait = self.limits.first_request_wait_max;
        if matches!(self.session, Session::Awaited) {
            let logging_in = async {
                while matches!(self.session, Session::Awaited) {
                    if !self.serve_request(wait).await? {
                        return Ok(false);
                    }
                }
                Ok::<_, ConnectionError>(true)
            };
            if !timeout(wait, Box::pin(logging_in))
                .await
                .map_err(|_| ConnectionError::Idle)??
            {
                return Ok(());
            }
            wait = self.limits.idle_max;
        }
        drop(seat);
        let _memory = Purpose::Connections
            .account()
            .charge(CONNECTION_BYTES + self.frames.stream().tls_bytes());
        while self.serve_request(wait).await? {
            wait = self.limits.idle_max;
        }
        Ok(())
    }

    /// Returns false if the connection must close.
    async fn serve_request(&mut self, wait: Duration) -> Result<bool, ConnectionError> {
        if let Some(until) = self.muted_until.take()
            && !Box::pin(self.stay_muted(until)).await?
        {
            return Ok(false);
        }
        let Some(frame) = self.next_frame(wait).await? else {
            return Ok(false);
        };
        self.idle_timer.heard();

        // Other requests can wait for minutes, and producers must not wait for their memory.
        if is_urgent(&frame) {
            self.frames.give_way();
        }
        let started = self.start(frame).await;
        self.frames.give_way();
        started
    }

    /// Returns the next request frame, if any, and sends responses that become ready in the meantime. Requests that
    /// arrive together start together, so that their responses can share a write.
    async fn next_frame(&mut self, wait: Duration) -> Result<Option<Bytes>, ConnectionError> {
        loop {
            if self.answers.is_empty() {
                return self.awaited_frame(wait).await;
            }
            let room = self.answers.has_room();
            if self.is_stopping {
                return Ok(None);
            }
            if room && self.frames.peek().is_some() {
                return Ok(self.frames.next().await?);
            }
            tokio::select! {
                biased;
                outgoing = self.answers.take_ready(&self.metrics) => {
                    if !self.send(outgoing).await? {
                        return Ok(None);
                    }
                }
                frame = self.frames.next(), if room => return Ok(frame?),
                () = &mut self.stop => self.is_stopping = true,
            }
        }
    }

    /// Waits for the next frame when no response is pending. An idle connection releases its read buffer, because most
    /// open connections may be idle.
    async fn awaited_frame(&mut self, wait: Duration) -> Result<Option<Bytes>, ConnectionError> {
        self.frames.take_progress();
        while !self.is_stopping {
            tokio::select! {
                biased;
                frame = self.frames.next() => return Ok(frame?),
                silence = self.idle_timer.silence(wait) => match silence {
                    // Part of a request has arrived, or the node has not read on.
                    _ if self.frames.take_progress() || self.frames.awaits_memory() => self.idle_timer.heard(),
                    Silence::Pause => self.frames.release(),
                    Silence::TooLong => return Err(ConnectionError::Idle),
                },
                () = &mut self.stop => self.is_stopping = true,
            }
        }
        Ok(None)
    }

    /// Sends the pending responses. A client that has closed its write side may still be reading. Returns false if the connection must
    /// close.
    async fn finish(&mut self) -> Result<bool, ConnectionError> {
        while !self.answers.is_empty() {
            let outgoing = self.answers.take_ready(&self.metrics).await;
            if !self.send(outgoing).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Waits for the client to close its side, so that it receives all responses. Closing a socket with unread data
    /// sends a reset, which may overtake them (RFC 1122, 4.2.2.13).
    async fn await_client_close(&mut self) {
        let closing = async {
            if self.frames.stream().shutdown().await.is_ok() {
                self.frames.discard().await;
            }
        };
        let _ = timeout(CLOSE_WAIT_MAX, closing).await;
    }

    /// Decodes and starts a request. Returns false if the connection must close.
    async fn start(&mut self, frame: Bytes) -> Result<bool, ConnectionError> {
        let (asked, context, request) = match self.decode(frame, Instant::now())? {
            Decoded::Request(asked, context, request) => (asked, context, request),
            Decoded::Refused(asked, refusal) => {
                self.answers.push(asked, refusal);
                return Ok(true);
            }
        };
        if matches!(request, Request::SaslHandshake(_) | Request::SaslAuthenticate(_)) {
            return Box::pin(self.start_login(asked, request)).await.map(|()| true);
        }
        let (authorizer, caller) = (self.node.authorizer(), &self.caller);
        let check_lease = || authorizer.check_lease(caller, monotonic);
        if check_lease().is_err() && asked.api_key != ApiKey::ApiVersions {
            Box::pin(await_renewal(check_lease)).await?;
        }
        if let Some(budgets) = self.budgets(&context, &request) {
            return Box::pin(self.start_within(budgets, asked, context, request)).await;
        }
        if let Request::Produce(request) = request {
            return self.start_produce(asked, context, request).await;
        }
        let started = self.node.clone().dispatch(context, request);
        let Some(answer) = self.first_half(started, true).await? else {
            return Ok(false);
        };
        self.answers.push(asked, answer);
        Ok(true)
    }

    /// Starts a produce request together with the buffered produce requests that follow it.
    async fn start_produce(
        &mut self,
        asked: RequestIdentity,
        context: RequestContext,
        request: ProduceRequest,
    ) -> Result<bool, ConnectionError> {
        let received = asked.received;
        let mut all_asked = vec![asked];
        let mut requests = vec![(context, request)];
        let mut refused = Ok(true);
        let key = ApiKey::Produce.code().to_be_bytes();
        while requests.len() < PRODUCE_TOGETHER_MAX
            && self.frames.peek().is_some_and(|frame| frame.starts_with(&key))
            && let Some(frame) = self.frames.next().await?
        {
            match self.decode(frame, received) {
                Ok(Decoded::Request(asked, context, Request::Produce(request))) => {
                    all_asked.push(asked);
                    requests.push((context, request));
                }
                Ok(_) => unreachable!("the frame has the API key of Produce"),
                // Still start the earlier requests, because with acks=0 the client does not retry them.
                Err(error) => {
                    refused = Err(error);
                    break;
                }
            }
        }
        let started = self.node.clone().produce_all(requests);
        let Some(answers) = self.first_half(started, false).await? else {
            return Ok(false);
        };
        for (asked, answer) in all_asked.into_iter().zip(answers) {
            self.answers.push(asked, answer);
        }
        refused
    }

    fn decode(&self, frame: Bytes, received: Instant) -> Result<Decoded, ConnectionError> {
        let size_bytes = LENGTH_BYTES + frame.len();
        let mut reader = Reader::new(frame);
        let (api_key, header) = decode_request_header(&mut reader).map_err(ConnectionError::Header)?;
        self.session.admit(api_key, received)?;
        let (version, correlation_id) = (header.request_api_version, header.correlation_id);
        let mut asked = RequestIdentity {
            api_key,
            version,
            correlation_id,
            client_id: header.client_id.clone().unwrap_or_default(),
            size_bytes,
            received,
        };
        let unsupported = || {
            self.count_unanswered(&asked, ErrorCode::UnsupportedVersion);
            ConnectionError::Unsupported { api_key, version }
        };
        let Some(range) = self.node.api_versions().iter().find(|range| range.api_key == api_key) else {
            return Err(unsupported());
        };
        if !range.served.contains(&version) {
            if api_key != ApiKey::ApiVersions {
                return Err(unsupported());
            }
            let refusal = unsupported_api_versions(range.advertised.clone().into_inner());
            asked.version = 0;
            return Ok(Decoded::Refused(asked, Answer::now(refusal)));
        }
        let request = Request::decode(api_key, version, &mut reader).map_err(|source| {
            self.count_unanswered(&asked, ErrorCode::InvalidRequest);
            ConnectionError::Body {
                api_key,
                version,
                source,
            }
        })?;
        let context = RequestContext {
            caller: self.caller.clone(),
            listener: self.metrics.listener().clone(),
            connection: self.number,
            client_id: header.client_id,
            correlation_id,
            api_version: version,
        };
        Ok(Decoded::Request(asked, context, request))
    }

    fn count_unanswered(&self, asked: &RequestIdentity, error: ErrorCode) {
        self.metrics.refused(asked, &[error.code()], asked.received);
        self.metrics.completed(asked, 0, asked.received);
    }

    /// Waits until a request has completed or deferred its response, and sends earlier responses in the meantime.
    /// Returns `None` if the connection must close. With `may_be_dropped`, the request is dropped at shutdown, because
    /// it may wait for minutes and can be retried.
    async fn first_half<T>(
        &mut self,
        mut started: DispatchFuture<T>,
        may_be_dropped: bool,
    ) -> Result<Option<T>, ConnectionError> {
        loop {
            tokio::select! {
                biased;
                first_half = &mut started => return Ok(Some(first_half)),
                outgoing = self.answers.take_ready(&self.metrics), if !self.answers.is_empty() => {
                    if !self.send(outgoing).await? {
                        return Ok(None);
                    }
                }
                () = &mut self.stop, if may_be_dropped && !self.is_stopping => {
                    self.is_stopping = true;
                    return Ok(None);
                }
            }
        }
    }

    /// Sends responses. Returns false if the connection must close.
    async fn send(&mut self, outgoing: Outgoing) -> Result<bool, ConnectionError> {
        if !outgoing.frames.is_empty() {
            let stream = self.frames.stream();
            let wait_max = self.limits.write_wait_max;
            let written = if outgoing.held.is_none() && outgoing.bytes <= BLOCK_BYTES {
                write_frames(stream, &outgoing.frames, wait_max).await
            } else {
                let held = outgoing
                    .held
                    .map_or_else(|| HeldRecords::new(Purpose::KafkaResponses.account()), |held| *held);
                Box::pin(sending::send(stream, outgoing.frames, held, wait_max)).await
            };

            match written {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::TimedOut => return Err(ConnectionError::Unread),
                Err(error) => return Err(ConnectionError::Write(error)),
            }
        }
        match outgoing.next {
            Next::Serve => Ok(true),
            Next::Close => {
                // Kafka also sends no responses to later requests.
                self.answers = Answers::default();
                Ok(false)
            }
            Next::Fail(error) => Err(error.into()),
        }
    }
}

/// Whether a request with these first bytes must not wait behind producers, such as that of a follower or a voter.
pub(crate) fn is_urgent(request: &[u8]) -> bool {
    request
        .first_chunk()
        .is_some_and(|key| i16::from_be_bytes(*key) != ApiKey::Produce.code())
}

/// Builds the response to an ApiVersions request that is too new: version 0, error 35 and the supported range, so that
/// the client can retry (KIP-511).
fn unsupported_api_versions((min_version, max_version): (i16, i16)) -> ApiVersionsResponse {
    ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion.code(),
        api_keys: vec![ApiVersion {
            api_key: ApiKey::ApiVersions.code(),
            min_version,
            max_version,
            ..ApiVersion::default()
        }],
        ..ApiVersionsResponse::default()
    }
}
