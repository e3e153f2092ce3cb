//! Sends requests to the active controller: in process if this node leads, otherwise over the network.
//!
//! The node's own Raft state says who leads. A request is repeated for a bounded time if its controller has lost the
//! lead or cannot be reached, so it may take effect more than once.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use metadata::Refusal;
use model::{ErrorCode, Offset};
use network::{CallError, Lane, Pool, RequestContext};
use protocol::{ApiKey, Request, Response};
use raft::Address;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use crate::handle::{ControllerError, ControllerHandle};
use crate::operations::{self, is_not_controller, refused};
use crate::{describe_quorum, envelope};

/// The time after which a request is not sent again.
const RETRY_TIME_MAX: Duration = Duration::from_secs(10);
/// The delay before a request is sent again, unless the leader changes first.
const RETRY_WAIT: Duration = Duration::from_millis(25);
/// How long a client's request still waits for a leader that has a successor. A leader that resigns has responded first,
/// and a repeated request would fail because it has taken effect.
const LAST_RESPONSE_WAIT: Duration = Duration::from_secs(1);
/// The timeout of a request on behalf of a client. Repeating one is visible to the client, so it is generous.
const CLIENT_REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum number of connections for requests on behalf of clients. A node's own requests never wait for them.
const CLIENT_REQUESTS_MAX: usize = 16;

/// Why there is no response. The request may have taken effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ChannelError {
    #[error("no active controller responded in time")]
    Timeout,
    #[error("the controller cannot take the request: {0}")]
    Rejected(ErrorCode),
    #[error("this node is shutting down")]
    Stopped,
}

pub struct Channel {
    handle: ControllerHandle,
    pool: Pool,
    client_requests: Semaphore,
    /// The greatest high watermark that a leader on another node has reported.
    remote_committed: AtomicI64,
}

impl Channel {
    #[must_use]
    pub fn new(handle: ControllerHandle) -> Self {
        Channel {
            pool: Pool::eager(handle.options.connector.named(&handle.node_id().to_string())),
            handle,
            client_requests: Semaphore::new(CLIENT_REQUESTS_MAX),
            remote_committed: AtomicI64::new(0),
        }
    }

    /// Sends a request of this node.
    ///
    /// # Errors
    /// If no controller responds.
    pub async fn call(&self, request: Request) -> Result<Response, ChannelError> {
        self.send(&request, None).await
    }

    /// Sends a client's request. If no controller responds, the response says so.
    ///
    /// # Errors
    /// If this node is stopping.
    pub async fn forward(&self, request: Request, client: &RequestContext) -> Result<Response, ChannelError> {
        let (code, error) = match self.send(&request, Some(client)).await {
            Ok(response) => {
                if !matches!(
                    request,
                    Request::DescribeQuorum(_) | Request::ListPartitionReassignments(_)
                ) {
                    self.learn_committed_end().await;
                }
                return Ok(response);
            }
            Err(ChannelError::Stopped) => return Err(ChannelError::Stopped),
            Err(error @ ChannelError::Timeout) => (ErrorCode::RequestTimedOut, error),
            Err(error @ ChannelError::Rejected(code)) => (code, error),
        };
        let message = Some(error.to_string());
        refused(&request, client.api_version, &Refusal { code, message }).ok_or(error)
    }

    /// An offset above the records of all requests that [`Channel::forward`] has completed.
    #[must_use]
    pub fn committed_end(&self) -> Offset {
        let remote = Offset::new(self.remote_committed.load(Ordering::Acquire));
        remote.max(self.handle.image().end_offset)
    }

    /// A response does not say where its records are, but they are below the leader's high watermark.
    async fn learn_committed_end(&self) {
        let described = timeout(
            self.handle.options.tuning.request_timeout,
            self.call(describe_quorum::request().into()),
        );
        if let Ok(Ok(Response::DescribeQuorum(response))) = described.await {
            for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
                self.remote_committed
                    .fetch_max(partition.high_watermark, Ordering::AcqRel);
            }
        }
    }

    async fn send(&self, request: &Request, client: Option<&RequestContext>) -> Result<Response, ChannelError> {
        let deadline = Instant::now() + RETRY_TIME_MAX;
        let mut statuses = self.handle.status.clone();
        while Instant::now() < deadline {
            let status = statuses.borrow_and_update().clone();
            let response = match &status.leader {
                _ if status.is_leader => Some(self.send_locally(request, client).await?),
                Some((_, address)) => tokio::select! {
                    biased;
                    sent = self.send_remotely(address, request, client) => sent?,
                    // The old leader may be frozen or cut off.
                    () = async {
                        drop(statuses.wait_for(|now| now.epoch > status.epoch && now.leader.is_some()).await);
                        if client.is_some() {
                            sleep(LAST_RESPONSE_WAIT).await;
                        }
                    } => None,
                },
                None => None,
            };
            if let Some(response) = response.filter(|response| !is_not_controller(response)) {
                return Ok(response);
            }
            if let Ok(Err(_closed)) = timeout(RETRY_WAIT, statuses.changed()).await {
                return Err(ChannelError::Stopped);
            }
        }
        Err(ChannelError::Timeout)
    }

    async fn send_locally(&self, request: &Request, client: Option<&RequestContext>) -> Result<Response, ChannelError> {
        let version = client.map_or(*request.api_key().stable_versions().end(), |client| client.api_version);
        self.handle
            .call(request.clone(), version)
            .await
            .map_err(|error| match error {
                ControllerError::NotServed => ChannelError::Rejected(ErrorCode::UnsupportedVersion),
                ControllerError::Stopped => ChannelError::Stopped,
            })
    }

    /// Returns `None` if the request should be sent again.
    async fn send_remotely(
        &self,
        address: &Address,
        request: &Request,
        client: Option<&RequestContext>,
    ) -> Result<Option<Response>, ChannelError> {
        let api_key = request.api_key();
        let is_own = operations::find(api_key).is_some_and(|operation| operation.is_between_nodes);
        let _permit = if is_own {
            None
        } else {
            Some(
                timeout(RETRY_TIME_MAX, self.client_requests.acquire())
                    .await
                    .map_err(|_| ChannelError::Timeout)?,
            )
        };
        let is_repeatable = is_own || api_key == ApiKey::DescribeQuorum;
        let wait = if is_repeatable {
            self.handle.options.tuning.request_timeout
        } else {
            CLIENT_REQUEST_TIMEOUT
        };
        let unsupported = ChannelError::Rejected(ErrorCode::UnsupportedVersion);
        // An envelope names a user, and the controller knows this node only by its login.
        let own = client.filter(|it| it.caller.is_node() && self.handle.options.connector.is_secure());
        let (client, version_max) = own.map_or((client, i16::MAX), |it| (None, it.api_version));
        let outgoing = match client {
            Some(client) => envelope::wrap(request, client).map_err(|_| unsupported)?.into(),
            None => request.clone(),
        };
        match (
            self.pool
                .call(&address.to_string(), Lane::Exclusive, outgoing, version_max, wait)
                .await,
            client,
        ) {
            (Ok(Response::Envelope(response)), Some(client)) => {
                match envelope::open_response(response, api_key, client.api_version) {
                    Err(ErrorCode::NotController) => Ok(None),
                    opened => opened.map(Some).map_err(ChannelError::Rejected),
                }
            }
            (Ok(response), _) => Ok(Some(response)),
            (Err(CallError::Unsupported { .. } | CallError::Encode { .. }), _) => Err(unsupported),
            (Err(error), _) => {
                tracing::debug!(%error, %api_key, "a request to the active controller failed");
                Ok(None)
            }
        }
    }
}
