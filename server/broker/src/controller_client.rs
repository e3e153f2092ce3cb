//! The broker's client for the active controller.
//!
//! The broker and quorum crates do not depend on each other. The binary supplies the channel, which is in-process when
//! the node has both roles.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use model::Offset;
use protocol::{Request, Response};

/// The reason why the controller did not respond.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ControllerError {
    #[error("the controller is not active")]
    NotActive,
    #[error("the request to the controller timed out")]
    Timeout,
    #[error("the controller is shutting down")]
    Stopped,
}

pub type ControllerFuture = Pin<Box<dyn Future<Output = Result<Response, ControllerError>> + Send>>;

/// Sends requests of a given version to the active controller.
pub trait ControllerChannel: Send + Sync + 'static {
    fn call(&self, request: Request, version: i16) -> ControllerFuture;

    /// Returns the last known committed end offset of the metadata log, or `None` if it is unknown. The records of all
    /// completed requests are below this offset.
    fn committed_end(&self) -> Option<Offset>;
}

/// The broker's handle on its controller; cheap to clone.
#[derive(Clone)]
pub struct ControllerClient(Arc<dyn ControllerChannel>);

impl ControllerClient {
    #[must_use]
    pub fn new(channel: Arc<dyn ControllerChannel>) -> Self {
        ControllerClient(channel)
    }

    /// Sends a request of this broker, using the latest version.
    pub(crate) async fn call(&self, request: Request) -> Result<Response, ControllerError> {
        let version = *request.api_key().stable_versions().end();
        self.0.call(request, version).await
    }

    /// As [`ControllerChannel::committed_end`].
    pub(crate) fn committed_end(&self) -> Option<Offset> {
        self.0.committed_end()
    }

    /// Forwards a client's request, using the client's version.
    pub(crate) async fn forward(&self, request: Request, version: i16) -> Result<Response, ControllerError> {
        self.0.call(request, version).await
    }
}
