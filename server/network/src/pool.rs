//! Connections to other nodes, each with at most one request in flight.
//!
//! No request queues behind another. A connection whose request fails, times out or is abandoned is closed, so a
//! network partition leaves no connection behind that waits for TCP to retransmit.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use protocol::{Request, Response};
use tokio::time::timeout;

use crate::peer::{CallError, Peer};

/// The maximum number of idle connections. The one that has been idle longest is closed first.
const IDLE_MAX: usize = 16;
/// The maximum time to connect. TCP repeats an attempt at growing intervals, so a new one succeeds sooner.
const CONNECT_WAIT_MAX: Duration = Duration::from_secs(2);

/// The caller bounds the number of concurrent calls, and with it the number of connections.
pub struct Pool {
    client_id: String,
    idle: Mutex<Vec<Peer>>,
}

impl Pool {
    #[must_use]
    pub fn new(client_id: String) -> Self {
        Pool {
            client_id,
            idle: Mutex::default(),
        }
    }

    /// Sends a request in the highest common version. `wait` includes the time to connect.
    ///
    /// # Errors
    /// See [`Peer::connect`] and [`Peer::call`].
    pub async fn call(&self, address: &str, request: Request, wait: Duration) -> Result<Response, CallError> {
        let exchange = async {
            let peer = match self.take(address) {
                Some(peer) => peer,
                None => within(CONNECT_WAIT_MAX, address, Peer::connect(address, &self.client_id)).await?,
            };
            let response = peer.call(request, wait).await?;
            let mut idle = self.lock();
            if idle.len() == IDLE_MAX {
                idle.remove(0);
            }
            idle.push(peer);
            Ok(response)
        };
        // The other connections to that node are likely to be broken too.
        within(wait, address, exchange)
            .await
            .inspect_err(|_| self.lock().retain(|peer| peer.address() != address))
    }

    fn take(&self, address: &str) -> Option<Peer> {
        let mut idle = self.lock();
        idle.retain(Peer::is_open);
        let index = idle.iter().rposition(|peer| peer.address() == address)?;
        Some(idle.remove(index))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Peer>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn within<T>(
    wait: Duration,
    address: &str,
    call: impl Future<Output = Result<T, CallError>>,
) -> Result<T, CallError> {
    timeout(wait, call).await.map_err(|_| CallError::Timeout {
        address: address.to_owned(),
        wait,
    })?
}
