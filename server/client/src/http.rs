//! An HTTP connection, for the command line, for other nodes and for identity providers.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use network::Connector;
use tokio::net::ToSocketAddrs;

/// Dropping it closes the connection, once a response that has begun is read.
pub struct Connection {
    sender: SendRequest<Full<Bytes>>,
    ends_with_reset: Arc<AtomicBool>,
}

impl Connection {
    /// # Errors
    /// See [`Connector::stream`].
    pub async fn open(connector: &Connector, address: impl ToSocketAddrs, host: &str) -> io::Result<Self> {
        let stream = TokioIo::new(connector.stream(address, host).await?);
        let (sender, driver) = handshake(stream).await.map_err(io::Error::other)?;
        let ends_with_reset = Arc::<AtomicBool>::default();
        let is_reset = ends_with_reset.clone();
        tokio::spawn(async move {
            // `send` reports the connection's errors.
            if let Ok(parts) = driver.without_shutdown().await
                && is_reset.load(Ordering::Relaxed)
            {
                // A socket that refuses the option is closed already.
                let _ = parts.io.inner().tcp().set_zero_linger();
            }
        });
        Ok(Connection {
            sender,
            ends_with_reset,
        })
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

    /// While this is set, dropping the connection or a request makes the server take its last response for lost.
    pub fn set_reset_on_drop(&self, resets: bool) {
        self.ends_with_reset.store(resets, Ordering::Relaxed);
    }
}
