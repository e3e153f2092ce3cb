//! Connects the broker to the quorum's channel to the active controller. The two crates do not know each other.

use std::sync::Arc;

use broker::{ControllerChannel, ControllerError, ControllerFuture};
use metadata::Image;
use model::Offset;
use network::RequestContext;
use protocol::Request;
use quorum::{Channel, ChannelError, ControllerHandle};

pub(crate) struct QuorumChannel {
    channel: Arc<Channel>,
    handle: ControllerHandle,
}

impl QuorumChannel {
    pub(crate) fn new(handle: ControllerHandle) -> Self {
        QuorumChannel {
            channel: Arc::new(Channel::new(handle.clone())),
            handle,
        }
    }
}

impl ControllerChannel for QuorumChannel {
    fn call(&self, request: Request) -> ControllerFuture {
        let channel = self.channel.clone();
        Box::pin(async move { channel.call(request).await.map_err(convert) })
    }

    fn forward(&self, request: Request, client: &RequestContext) -> ControllerFuture {
        let (channel, client) = (self.channel.clone(), client.clone());
        Box::pin(async move { channel.forward(request, &client).await.map_err(convert) })
    }

    fn committed_end(&self) -> Option<Offset> {
        Some(self.channel.committed_end())
    }

    fn committed_image(&self) -> Arc<Image> {
        self.handle.image()
    }

    fn kraft_version(&self) -> i16 {
        self.handle.status().kraft_version.level()
    }
}

fn convert(error: ChannelError) -> ControllerError {
    match error {
        ChannelError::Timeout => ControllerError::Timeout,
        ChannelError::Rejected(code) => ControllerError::Rejected(code),
        ChannelError::Stopped => ControllerError::Stopped,
    }
}
