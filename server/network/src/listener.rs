//! A listener accepts connections up to its limits and serves each in a separate task.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{info, warn};

use crate::admission::{Admission, ConnectionQuotas};
use crate::connection::{Connection, ConnectionLimits};
use crate::dispatch::Dispatch;
use crate::gate::Gate;
use crate::lobby::Lobby;
use crate::metrics::ListenerMetrics;

/// The delay after a failed accept, for example when file descriptors run out.
const ACCEPT_RETRY_WAIT: Duration = Duration::from_millis(100);
/// The time that connections get to send their pending responses when the listener stops.
const STOP_WAIT_MAX: Duration = Duration::from_secs(5);
/// The wait for a connection to a port on this machine.
const PROBE_WAIT_MAX: Duration = Duration::from_secs(1);
/// Large enough for the clients that reconnect together after a restart.
const DEFAULT_BACKLOG: u32 = 1024;

/// The limits of a listener and of each of its connections.
#[derive(Clone, Debug)]
pub struct ListenerLimits {
    pub quotas: ConnectionQuotas,
    pub socket: SocketOptions,
    pub connection: ConnectionLimits,
}

/// Options of a listening socket. The kernel tunes a buffer whose size is `None`.
#[derive(Clone, Copy, Debug, Default)]
pub struct SocketOptions {
    /// `socket.send.buffer.bytes`
    pub send_buffer_bytes: Option<u32>,
    /// `socket.receive.buffer.bytes`
    pub receive_buffer_bytes: Option<u32>,
    /// `socket.listen.backlog.size`
    pub backlog: Option<u32>,
}

/// Why a listener cannot start.
#[derive(Debug, thiserror::Error)]
#[error("cannot bind listener {listener} to {address}")]
pub struct BindError {
    pub listener: String,
    pub address: String,
    #[source]
    pub source: io::Error,
}

/// A bound socket that accepts no connection yet.
pub struct Listener {
    metrics: ListenerMetrics,
    sockets: Vec<TcpListener>,
    limits: ConnectionLimits,
    admission: Admission,
    gate: Arc<Gate>,
}

impl Listener {
    /// Binds to every address that `host` resolves to. An empty host means all interfaces.
    ///
    /// # Errors
    /// If the name cannot be resolved or an address cannot be bound.
    pub async fn bind(name: &str, host: &str, port: u16, limits: ListenerLimits) -> Result<Self, BindError> {
        let host = if host.is_empty() { "0.0.0.0" } else { host };
        let error = |source| BindError {
            listener: name.to_owned(),
            address: if host.contains(':') {
                format!("[{host}]:{port}")
            } else {
                format!("{host}:{port}")
            },
            source,
        };
        let mut sockets = Vec::new();
        let addresses: Vec<SocketAddr> = tokio::net::lookup_host((host, port)).await.map_err(error)?.collect();
        for address in addresses {
            match listen(address, limits.socket) {
                Ok(socket) => sockets.push(socket),
                // `localhost` may name an IPv6 address on a machine that has none.
                Err(source) if source.kind() == io::ErrorKind::AddrNotAvailable && !sockets.is_empty() => {}
                Err(source) => return Err(error(source)),
            }
        }
        if sockets.is_empty() {
            return Err(error(io::ErrorKind::AddrNotAvailable.into()));
        }
        Ok(Listener {
            metrics: ListenerMetrics::new(name),
            sockets,
            limits: limits.connection,
            admission: Admission::new(limits.quotas),
            gate: Arc::default(),
        })
    }

    /// Makes clients pass TLS or SASL.
    #[must_use]
    pub fn behind(self, gate: Arc<Gate>) -> Self {
        Listener { gate, ..self }
    }

    /// The handle through which the quotas can change while the listener runs.
    #[must_use]
    pub fn admission(&self) -> Admission {
        self.admission.clone()
    }

    /// The handle through which the counts can be read while the listener runs.
    #[must_use]
    pub fn metrics(&self) -> ListenerMetrics {
        self.metrics.clone()
    }

    #[must_use]
    pub fn name(&self) -> &str {
        self.metrics.name()
    }

    /// Returns the first bound address. If port 0 was requested, it has the port that the system assigned.
    ///
    /// # Errors
    /// If the socket's address cannot be read.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.sockets
            .first()
            .ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected))?
            .local_addr()
    }

    /// Serves connections until `stop` becomes true, then closes them. Pending produce responses are sent first.
    pub async fn serve<N: Dispatch>(self, node: Arc<N>, stop: watch::Receiver<bool>) {
        let mut acceptors = JoinSet::new();
        for socket in self.sockets {
            acceptors.spawn(accept(
                socket,
                self.metrics.clone(),
                self.limits.clone(),
                node.clone(),
                self.admission.clone(),
                self.gate.clone(),
                stop.clone(),
            ));
        }
        while acceptors.join_next().await.is_some() {}
        info!(listener = %self.metrics.name(), "listener stopped");
    }
}

async fn accept<N: Dispatch>(
    socket: TcpListener,
    metrics: ListenerMetrics,
    limits: ConnectionLimits,
    node: Arc<N>,
    admission: Admission,
    gate: Arc<Gate>,
    mut stop: watch::Receiver<bool>,
) {
    let (name, mut connections, mut lobby) = (metrics.name(), JoinSet::new(), Lobby::default());
    loop {
        tokio::select! {
            () = stopped(&mut stop) => break,
            Some(_) = connections.join_next(), if !connections.is_empty() => {}
            accepted = socket.accept() => match accepted {
                Ok((stream, client)) => {
                    let permit = match admission.admit(client.ip()) {
                        Ok(permit) => permit,
                        Err(limit) => {
                            warn!(listener = %name, %client, limit, "connection refused: too many connections");
                            continue;
                        }
                    };
                    // Further clients wait in the backlog meanwhile.
                    if let Some(start) = admission.throttle(Instant::now()) {
                        sleep_until(start).await;
                    }
                    if let Err(error) = stream.set_nodelay(true) {
                        warn!(listener = %name, %client, %error, "connection refused: cannot configure the socket");
                        continue;
                    }
                    let mut stop = stop.clone();
                    let stop = async move { stopped(&mut stop).await };
                    let (node, metrics, gate, limits) = (node.clone(), metrics.clone(), gate.clone(), limits.clone());
                    lobby.spawn(&mut connections, client.ip(), |seat| async move {
                        if let Some(connection) = Connection::open(node, &metrics, gate, (stream, client, &seat), limits, stop).await {
                            connection.run(seat).await;
                        }
                        drop(permit);
                    });
                }
                Err(error) => {
                    warn!(listener = %name, %error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_RETRY_WAIT).await;
                }
            },
        }
    }
    drop(socket);
    let all_ended = async { while connections.join_next().await.is_some() {} };
    if timeout(STOP_WAIT_MAX, all_ended).await.is_err() {
        warn!(listener = %name, "closing connections whose clients did not read their responses in time");
    }
}

/// Returns when a stop is requested or the sender is dropped.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}

/// Accepted sockets inherit the buffer sizes. Setting them before `listen` lets TCP choose a matching window scale.
///
/// # Errors
/// If the address cannot be bound.
pub fn listen(address: SocketAddr, options: SocketOptions) -> io::Result<TcpListener> {
    if cfg!(target_os = "macos") {
        check_unserved(address)?;
    }

    let socket = socket_for(address)?;
    socket.set_reuseaddr(true)?;
    if let Some(bytes) = options.send_buffer_bytes {
        socket.set_send_buffer_size(bytes)?;
    }
    if let Some(bytes) = options.receive_buffer_bytes {
        socket.set_recv_buffer_size(bytes)?;
    }
    socket.bind(address)?;
    socket.listen(options.backlog.unwrap_or(DEFAULT_BACKLOG))
}

fn socket_for(address: SocketAddr) -> io::Result<TcpSocket> {
    if address.is_ipv4() {
        TcpSocket::new_v4()
    } else {
        TcpSocket::new_v6()
    }
}

/// Fails if another program listens at `address`. With `SO_REUSEADDR`, macOS would let a socket bind `127.0.0.1:9092`
/// beside one on `0.0.0.0:9092`, and take its clients.
fn check_unserved(address: SocketAddr) -> io::Result<()> {
    let bound = socket_for(address)?.bind(address);
    let is_served = || std::net::TcpStream::connect_timeout(&address, PROBE_WAIT_MAX).is_ok();

    match bound {
        // Without `SO_REUSEADDR`, the closed connections of an earlier process also count as a use.
        Err(error) if error.kind() == io::ErrorKind::AddrInUse && is_served() => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_port_is_taken_by_a_listener_but_not_by_its_leftover_connections() {
        let options = SocketOptions::default();
        let listener = listen(([127, 0, 0, 1], 0).into(), options).unwrap();
        let address = listener.local_addr().unwrap();
        let _client = tokio::net::TcpStream::connect(address).await.unwrap();
        let _leftover = listener.accept().await.unwrap();

        assert_eq!(check_unserved(address).unwrap_err().kind(), io::ErrorKind::AddrInUse);

        drop(listener);
        check_unserved(address).unwrap();
    }
}
