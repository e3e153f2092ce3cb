//! Opens every outgoing connection of a node or a command.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use protocol::Text;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, ToSocketAddrs};

use crate::peer::{CallError, Peer};

/// How long connecting and the exchange of versions may take.
const CONNECT_WAIT_MAX: Duration = Duration::from_secs(10);

/// The bytes of a connection, in both directions.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {
    /// Makes the other side see a reset instead of an orderly end when the stream is dropped.
    fn reset_on_drop(&self);
}

impl Stream for TcpStream {
    fn reset_on_drop(&self) {
        // A socket that refuses the option is closed already.
        let _ = self.set_zero_linger();
    }
}

#[derive(Clone, Debug)]
pub struct Connector {
    client_id: Text,
}

impl Connector {
    #[must_use]
    pub fn new(client_id: &str) -> Self {
        Connector {
            client_id: client_id.into(),
        }
    }

    /// # Errors
    /// If the address does not resolve, or accepts no connection.
    pub async fn stream(&self, address: impl ToSocketAddrs) -> io::Result<Box<dyn Stream>> {
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        Ok(Box::new(socket))
    }

    /// The address that this machine has in a connection to `address`.
    ///
    /// # Errors
    /// See [`Connector::stream`].
    pub async fn local_ip(&self, address: &str) -> io::Result<IpAddr> {
        let socket = tokio::time::timeout(CONNECT_WAIT_MAX, TcpStream::connect(address)).await??;
        Ok(socket.local_addr()?.ip())
    }

    /// Connects to the Kafka listener at `host:port`, and fetches its supported API versions.
    ///
    /// # Errors
    /// If the connection fails or times out, or the peer is not a Kafka node.
    pub async fn peer(&self, address: &str) -> Result<Peer, CallError> {
        CallError::within(CONNECT_WAIT_MAX, address, async {
            let stream = self.stream(address).await;
            let stream = stream.map_err(|source| CallError::Connect {
                address: address.to_owned(),
                source,
            })?;
            Peer::over(stream, address, self.client_id.clone()).await
        })
        .await
    }
}
