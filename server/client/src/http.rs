//! A connection to a node's HTTP API, for the command line and for other nodes.

use std::io;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use network::Connector;
use tokio::net::ToSocketAddrs;
use tokio::sync::oneshot;

/// Dropping it closes the connection, once a response that has begun is read.
pub struct Connection {
    sender: SendRequest<Full<Bytes>>,
    reset: oneshot::Sender<()>,
}

impl Connection {
    /// # Errors
    /// See [`Connector::stream`].
    pub async fn open(connector: &Connector, address: impl ToSocketAddrs) -> io::Result<Self> {
        let stream = TokioIo::new(connector.stream(address).await?);
        let (sender, mut driver) = handshake(stream).await.map_err(io::Error::other)?;
        let (reset, is_reset) = oneshot::channel();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                Ok(()) = is_reset => driver.into_parts().io.inner().reset_on_drop(),
                // `send` reports the connection's errors.
                _ = &mut driver => {}
            }
        });
        Ok(Connection { sender, reset })
    }

    /// # Errors
    /// If the connection ends before the head of the response.
    pub async fn send(&mut self, request: Request<Bytes>) -> hyper::Result<Response<Incoming>> {
        self.sender.ready().await?;
        self.sender.send_request(request.map(Full::new)).await
    }

    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Ends the connection so that the server takes its last response for lost.
    pub fn reset(self) {
        let _ = self.reset.send(());
    }
}
