//! A connection to another node. It negotiates API versions, then sends requests and matches the responses to them.
//!
//! Requests are sent in call order, and the protocol returns responses in the same order, so a queue of waiting callers
//! is sufficient. Any error closes the connection and fails all pending calls.

mod login;
mod older_forms;

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use memory::Account;
use model::ErrorCode;
use protocol::header::{decode_response_header, encode_request_header};
use protocol::messages::api_versions_request::ApiVersionsRequest;
use protocol::{ApiKey, DecodeError, EncodeError, Reader, Request, Response, Text, Writer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::counted_reader::CountedReader;
use crate::frame::{FrameReader, write_frame};

/// The maximum number of in-flight calls per connection. Further calls wait.
const CALLS_WAITING_MAX: usize = 64;
/// The maximum response size: the largest fetch plus overhead.
const ANSWER_BYTES_MAX: usize = 128 * 1024 * 1024;
/// The ApiVersions version tried first. Kafka has supported it since 2.4.
const API_VERSIONS_VERSION: i16 = 3;

/// The reason why a call to another node failed.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    #[error("cannot connect to {address}")]
    Connect {
        address: String,
        #[source]
        source: io::Error,
    },
    #[error("{address} did not respond within {} ms", wait.as_millis())]
    Timeout { address: String, wait: Duration },
    #[error("the connection to {address} closed before the response arrived")]
    Disconnected { address: String },
    #[error("{address} supports no compatible version of {api_key:?}")]
    Unsupported { address: String, api_key: ApiKey },
    #[error("{address} does not support {feature}, which needs Kafka {kafka_version} or later")]
    TooOld {
        address: String,
        feature: &'static str,
        kafka_version: &'static str,
    },
    #[error("cannot encode the {api_key:?} request")]
    Encode {
        api_key: ApiKey,
        #[source]
        source: EncodeError,
    },
    #[error("cannot decode the {api_key:?} response from {address}")]
    Decode {
        address: String,
        api_key: ApiKey,
        #[source]
        source: DecodeError,
    },
    #[error("{address} rejected the ApiVersions request with error code {code}")]
    Refused { address: String, code: i16 },
    #[error("cannot log in at {address}: {reason}")]
    Login { address: String, reason: String },
}

impl CallError {
    /// Whether the host is up but no process listens on the port.
    #[must_use]
    pub fn is_connection_refused(&self) -> bool {
        matches!(self, CallError::Connect { source, .. } if source.kind() == io::ErrorKind::ConnectionRefused)
    }

    pub(crate) async fn within<T>(
        wait: Duration,
        address: &str,
        call: impl Future<Output = Result<T, Self>>,
    ) -> Result<T, Self> {
        timeout(wait, call).await.map_err(|_| CallError::Timeout {
            address: address.to_owned(),
            wait,
        })?
    }
}

struct Outgoing {
    pieces: Vec<Bytes>,
    answer: oneshot::Sender<Bytes>,
}

/// An open connection to a node. Calls may come from any task.
pub struct Peer {
    address: String,
    client_id: Text,
    versions: BTreeMap<ApiKey, RangeInclusive<i16>>,
    outgoing: mpsc::Sender<Outgoing>,
    correlation: AtomicI32,
    received: Arc<AtomicUsize>,
    /// Set if the login lasts for a limited time.
    session: Option<Box<login::Session>>,
}

impl Peer {
    /// Fetches the supported API versions over a new stream. `address` names the node in errors.
    ///
    /// # Errors
    /// If the stream fails, or the peer is not a Kafka node.
    pub async fn over(
        stream: impl AsyncRead + AsyncWrite + Send + 'static,
        address: &str,
        client_id: Text,
    ) -> Result<Self, CallError> {
        Peer::charging(stream, address, client_id, None).await
    }

    /// Like [`Peer::over`]. With `memory`, a large response is read only when that account has room for it.
    pub(crate) async fn charging(
        stream: impl AsyncRead + AsyncWrite + Send + 'static,
        address: &str,
        client_id: Text,
        memory: Option<Account>,
    ) -> Result<Self, CallError> {
        let (outgoing, queue) = mpsc::channel(CALLS_WAITING_MAX);
        let received = Arc::<AtomicUsize>::default();
        tokio::spawn(exchange(stream, queue, received.clone(), memory));
        let mut peer = Peer {
            address: address.to_owned(),
            client_id,
            versions: BTreeMap::new(),
            outgoing,
            correlation: AtomicI32::new(1),
            received,
            session: None,
        };
        let request = ApiVersionsRequest {
            client_software_name: Text::from("millstream"),
            client_software_version: Text::from(env!("CARGO_PKG_VERSION")),
            ..ApiVersionsRequest::default()
        };
        let response = peer.exchange(Request::from(request), API_VERSIONS_VERSION).await?;
        let Response::ApiVersions(told) = response else {
            return Err(CallError::Disconnected {
                address: address.to_owned(),
            });
        };
        if told.error_code != ErrorCode::None.code() {
            return Err(CallError::Refused {
                address: address.to_owned(),
                code: told.error_code,
            });
        }
        peer.versions = told
            .api_keys
            .iter()
            .filter_map(|row| Some((ApiKey::from_code(row.api_key)?, row.min_version..=row.max_version)))
            .collect();
        Ok(peer)
    }

    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Whether the connection can still be used.
    #[must_use]
    pub fn is_open(&self) -> bool {
        !self.outgoing.is_closed()
    }

    /// Resolves after a `period` in which no byte has arrived.
    pub async fn silent_for(&self, period: Duration) {
        loop {
            let before = self.received.load(Ordering::Relaxed);
            tokio::time::sleep(period).await;
            if self.received.load(Ordering::Relaxed) == before {
                return;
            }
        }
    }

    /// Returns the highest version of an API that both sides support, up to `at_most`.
    ///
    /// # Errors
    /// If there is none.
    pub fn version(&self, api_key: ApiKey, at_most: i16) -> Result<i16, CallError> {
        let ours = api_key.versions();
        self.versions
            .get(&api_key)
            .map(|theirs| {
                (
                    *theirs.start().max(ours.start()),
                    (*theirs.end().min(ours.end())).min(at_most),
                )
            })
            .filter(|(low, high)| low <= high)
            .map(|(_, high)| high)
            .ok_or_else(|| CallError::Unsupported {
                address: self.address.clone(),
                api_key,
            })
    }

    /// Sends a request with the highest common version up to `version_max`, and waits up to `wait` for the response. Both
    /// have their current form, also if the broker only knows an older one.
    ///
    /// # Errors
    /// If there is no common version, the connection closes, the call times out or the response cannot be decoded.
    pub async fn call(&self, request: Request, version_max: i16, wait: Duration) -> Result<Response, CallError> {
        let version = self.version(request.api_key(), version_max)?;
        CallError::within(wait, &self.address, self.exchange_fitted(request, version)).await
    }

    /// Like [`Peer::call`], with a version that the caller chose using [`Peer::version`].
    ///
    /// # Errors
    /// See [`Peer::call`].
    pub async fn call_version(&self, request: Request, version: i16, wait: Duration) -> Result<Response, CallError> {
        CallError::within(wait, &self.address, self.exchange(request, version)).await
    }

    async fn exchange(&self, request: Request, version: i16) -> Result<Response, CallError> {
        let turn = match &self.session {
            Some(session) => Some(Box::pin(self.renewed(session)).await?),
            None => None,
        };
        self.exchange_in_turn(request, version, turn).await
    }

    /// Drops `turn` once the request is queued.
    async fn exchange_in_turn(
        &self,
        request: Request,
        version: i16,
        turn: Option<login::Turn<'_>>,
    ) -> Result<Response, CallError> {
        let api_key = request.api_key();
        let correlation_id = self.correlation.fetch_add(1, Ordering::Relaxed) & i32::MAX;
        let pieces = self
            .encode(&request, version, correlation_id)
            .map_err(|source| CallError::Encode { api_key, source })?;
        let (sender, answer) = oneshot::channel();
        let outgoing = Outgoing { pieces, answer: sender };
        self.outgoing.send(outgoing).await.map_err(|_| self.disconnected())?;
        drop(turn);
        let frame = answer.await.map_err(|_| self.disconnected())?;
        let decode = |source| CallError::Decode {
            address: self.address.clone(),
            api_key,
            source,
        };
        let mut reader = Reader::new(frame);
        let answered = decode_response_header(api_key, version, &mut reader).map_err(decode)?;
        if answered != correlation_id {
            return Err(self.disconnected());
        }
        Response::decode(api_key, version, &mut reader).map_err(decode)
    }

    fn disconnected(&self) -> CallError {
        CallError::Disconnected {
            address: self.address.clone(),
        }
    }

    fn encode(&self, request: &Request, version: i16, correlation_id: i32) -> Result<Vec<Bytes>, EncodeError> {
        let mut writer = Writer::new();
        encode_request_header(
            request.api_key(),
            version,
            correlation_id,
            Some(&self.client_id),
            &mut writer,
        )?;
        request.encode(&mut writer, version)?;
        Ok(writer.finish())
    }
}

/// Writes queued requests and passes each response to the oldest waiting caller. Ends when the socket fails or the peer
/// is dropped, which fails all pending calls.
async fn exchange(
    stream: impl AsyncRead + AsyncWrite,
    mut queue: mpsc::Receiver<Outgoing>,
    received: Arc<AtomicUsize>,
    memory: Option<Account>,
) {
    let (stream, mut writer) = tokio::io::split(stream);
    let mut frames = FrameReader::new(CountedReader { stream, received }, ANSWER_BYTES_MAX);
    if let Some(account) = memory {
        frames = frames.charging(account, |_| false);
    }
    let (waiting, mut turns) = mpsc::channel::<oneshot::Sender<Bytes>>(CALLS_WAITING_MAX);
    let read = async move {
        while let Ok(Some(frame)) = frames.next().await {
            // An unsolicited response closes the connection.
            let Ok(turn) = turns.try_recv() else { return };
            // The response is dropped if the caller has stopped waiting.
            let _ = turn.send(frame);
            if memory.is_some() {
                frames.release();
            }
        }
    };
    let write = async move {
        while let Some(Outgoing { pieces, answer }) = queue.recv().await {
            if waiting.send(answer).await.is_err() || write_frame(&mut writer, &pieces).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = read => {}
        () = write => {}
    }
}
