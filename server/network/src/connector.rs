//! Opens every outgoing connection of a node or a command.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use config::security::{Login, Mechanism};
use model::Secret;
use protocol::Text;
use tls::{Socket, Tls};
use tokio::net::{TcpStream, ToSocketAddrs};

use crate::peer::{CallError, Peer};
use crate::token_source::TokenSource;

/// How long connecting, the exchange of versions and the login may take.
const CONNECT_WAIT_MAX: Duration = Duration::from_secs(10);

/// The default has no client id, TLS or login.
#[derive(Clone, Debug, Default)]
pub struct Connector {
    client_id: Text,
    tls: Option<Arc<Tls>>,
    login: Option<Arc<Login>>,
    tokens: Option<Arc<dyn TokenSource>>,
}

impl Connector {
    /// The login applies only to Kafka listeners.
    #[must_use]
    pub fn new(tls: Option<Arc<Tls>>, login: Option<Login>) -> Self {
        Connector {
            client_id: Text::default(),
            tls,
            login: login.map(Arc::new),
            tokens: None,
        }
    }

    /// A login with OAUTHBEARER needs them.
    #[must_use]
    pub fn with_tokens(self, tokens: Option<Arc<dyn TokenSource>>) -> Self {
        Connector { tokens, ..self }
    }

    #[must_use]
    pub fn named(&self, client_id: &str) -> Self {
        Connector {
            client_id: client_id.into(),
            ..self.clone()
        }
    }

    #[must_use]
    pub fn login(&self) -> Option<&Login> {
        self.login.as_deref()
    }

    /// Whether it logs in with PLAIN or SCRAM.
    #[must_use]
    pub fn sends_password(&self) -> bool {
        self.login()
            .is_some_and(|login| login.mechanism != Mechanism::OAuthBearer)
    }

    /// The same with another user. `None` if it has no mechanism for passwords.
    #[must_use]
    pub fn as_user(&self, user: &str, password: &Secret) -> Option<Self> {
        let login = Login {
            mechanism: self.login().filter(|_| self.sends_password())?.mechanism,
            user: user.to_owned(),
            password: password.clone(),
        };
        Some(Connector {
            login: Some(Arc::new(login)),
            ..self.clone()
        })
    }

    /// Whether the other side may know this one as another user than `ANONYMOUS`.
    #[must_use]
    pub fn is_secure(&self) -> bool {
        self.tls.is_some() || self.login.is_some()
    }

    /// `host` is the name or the address that the server's certificate must have.
    ///
    /// # Errors
    /// If the address does not resolve, accepts no connection or fails the TLS handshake.
    pub async fn stream(&self, address: impl ToSocketAddrs, host: &str) -> io::Result<Socket> {
        let stream = TcpStream::connect(address).await?;
        self.secure(stream, host).await
    }

    /// For a protocol that asks for TLS on the open connection.
    ///
    /// # Errors
    /// If the TLS handshake fails.
    pub async fn secure(&self, stream: TcpStream, host: &str) -> io::Result<Socket> {
        stream.set_nodelay(true)?;
        match &self.tls {
            Some(tls) => Box::pin(tls.connect(stream, host)).await,
            None => Ok(Socket::plain(stream)),
        }
    }

    /// The address that this machine has in a connection to `address`.
    ///
    /// # Errors
    /// See [`Connector::stream`].
    pub async fn local_ip(&self, address: &str) -> io::Result<IpAddr> {
        let socket = tokio::time::timeout(CONNECT_WAIT_MAX, TcpStream::connect(address)).await??;
        Ok(socket.local_addr()?.ip())
    }

    /// Connects to the Kafka listener at `host:port`, fetches its supported API versions, and logs in.
    ///
    /// # Errors
    /// If the connection fails or times out, the peer is not a Kafka node, or it refuses the login.
    pub async fn peer(&self, address: &str) -> Result<Peer, CallError> {
        self.charging_peer(address, None).await
    }

    /// See [`Peer::charging`].
    pub(crate) async fn charging_peer(
        &self,
        address: &str,
        memory: Option<memory::Account>,
    ) -> Result<Peer, CallError> {
        CallError::within(CONNECT_WAIT_MAX, address, async {
            let stream = self
                .stream(address, address.rsplit_once(':').map_or(address, |(host, _)| host))
                .await;
            let stream = stream.map_err(|source| CallError::Connect {
                address: address.to_owned(),
                source,
            })?;
            let peer = Peer::charging(stream, address, self.client_id.clone(), memory).await?;
            match &self.login {
                Some(login) => Box::pin(peer.logged_in(login.clone(), self.tokens.clone())).await,
                None => Ok(peer),
            }
        })
        .await
    }
}
