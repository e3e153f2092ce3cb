//! The broker's client for the active controller.
//!
//! The broker and quorum crates do not depend on each other. The binary supplies the channel, which is in-process when
//! this node is the active controller.

use std::future::Future;
use std::ops::Deref;
use std::pin::Pin;
use std::sync::Arc;

use metadata::Image;
use model::{ErrorCode, Offset};
use network::RequestContext;
use protocol::{Request, Response};

/// The reason why the controller did not respond. The request may still have taken effect.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ControllerError {
    #[error("the controller is not active")]
    NotActive,
    #[error("the request to the controller timed out")]
    Timeout,
    #[error("the controller cannot take the request: {0}")]
    Rejected(ErrorCode),
    #[error("the controller is shutting down")]
    Stopped,
}

pub type ControllerFuture = Pin<Box<dyn Future<Output = Result<Response, ControllerError>> + Send>>;

/// Sends requests to the active controller, and repeats them for a bounded time while the controller changes.
pub trait ControllerChannel: Send + Sync + 'static {
    /// Sends a request of this broker in the highest version that the controller supports.
    fn call(&self, request: Request) -> ControllerFuture;

    /// Sends a client's request in the client's version and name.
    fn forward(&self, request: Request, _client: &RequestContext) -> ControllerFuture {
        self.call(request)
    }

    /// The latest committed metadata on this node. The broker may not have applied it yet.
    fn committed_image(&self) -> Arc<Image> {
        Arc::default()
    }

    /// The level of `kraft.version`. The quorum's control records hold it, so no image does.
    fn kraft_version(&self) -> i16 {
        0
    }

    /// Returns the last known committed end offset of the metadata log, or `None` if it is unknown. The records of all
    /// forwarded requests that have completed are below this offset.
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
}

impl Deref for ControllerClient {
    type Target = dyn ControllerChannel;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}
