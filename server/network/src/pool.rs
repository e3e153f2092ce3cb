//! The connection pool. For each address, short requests share one connection and each long request gets its own.
//!
//! The next request that needs a broken connection replaces it. Failed connection attempts back off exponentially.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use memory::Purpose;
use protocol::{Request, Response};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};

use crate::connector::Connector;
use crate::peer::{CallError, Peer};

/// The maximum number of concurrent long requests per address. Further requests wait.
const EXCLUSIVE_CALLS_MAX: usize = 256;
/// The same for fetches that wait for records. Each event stream has one, so they must not use up the permits of transactions.
const LONG_POLLS_MAX: usize = 16_384;
/// The maximum number of idle connections kept for long requests, apart from those that were in use just now.
const EXCLUSIVE_IDLE_MAX: usize = 16;
/// One record ends the polls of all its readers, and each of them polls again within this time.
const SURPLUS_IDLE_MAX: Duration = Duration::from_secs(2);
/// The number of addresses at which entries without an open connection are evicted.
const ADDRESSES_MAX: usize = 1024;
const PAUSE_FIRST: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// TCP repeats an attempt to connect at growing intervals, so after a network partition a new one succeeds sooner.
const EAGER_CONNECT_WAIT_MAX: Duration = Duration::from_secs(2);

/// Whether a call may queue behind others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lane {
    Shared,
    /// A connection whose request fails, times out or is abandoned is closed.
    Exclusive,
    /// Like [`Lane::Exclusive`], with a limit of its own. Thousands can be answered at once, so their responses wait for memory.
    LongPoll,
}

pub struct Pool {
    connector: Connector,
    is_eager: bool,
    slots: Mutex<BTreeMap<String, Arc<Slot>>>,
}

struct Slot {
    address: String,
    shared: tokio::sync::Mutex<Option<Arc<Peer>>>,
    exclusive: ExclusivePeers,
    long_polls: ExclusivePeers,
    pacing: Mutex<ReconnectBackoff>,
}

/// The connections of one lane to one address.
struct ExclusivePeers {
    /// The oldest first.
    idle: Mutex<Vec<IdlePeer>>,
    permits: Semaphore,
}

struct IdlePeer {
    peer: Peer,
    since: Instant,
}

/// The reconnect backoff state.
#[derive(Default)]
struct ReconnectBackoff {
    failures: u32,
    not_before: Option<Instant>,
}

impl Pool {
    #[must_use]
    pub fn new(connector: Connector) -> Self {
        Pool {
            connector,
            is_eager: false,
            slots: Mutex::default(),
        }
    }

    /// A pool that does not back off, for callers that pace their own attempts.
    #[must_use]
    pub fn eager(connector: Connector) -> Self {
        Pool {
            is_eager: true,
            ..Pool::new(connector)
        }
    }

    /// The shared connection to `address`, opened if there is none.
    ///
    /// # Errors
    /// See [`Connector::peer`].
    pub async fn shared(&self, address: &str) -> Result<Arc<Peer>, CallError> {
        let slot = self.slot(address);
        let mut shared = slot.shared.lock().await;
        if let Some(peer) = shared.as_ref().filter(|peer| peer.is_open()) {
            return Ok(peer.clone());
        }
        let peer = Arc::new(slot.open(self, Lane::Shared).await?);
        *shared = Some(peer.clone());
        Ok(peer)
    }

    /// Sends a request in the highest common version up to `version_max`.
    ///
    /// # Errors
    /// See [`Connector::peer`] and [`Peer::call`].
    pub async fn call(
        &self,
        address: &str,
        lane: Lane,
        request: Request,
        version_max: i16,
        wait: Duration,
    ) -> Result<Response, CallError> {
        if lane == Lane::Shared {
            let peer = self.shared(address).await?;
            let result = peer.call(request, version_max, wait).await;
            if matches!(result, Err(CallError::Timeout { .. })) {
                self.slot(address).give_up(&peer).await;
            }
            return result;
        }
        let slot = self.slot(address);
        let peers = if lane == Lane::LongPoll {
            &slot.long_polls
        } else {
            &slot.exclusive
        };
        let exchange = async {
            let _permit = peers.permits.acquire().await.expect("the semaphore is never closed");
            let peer = match peers.take_idle() {
                Some(peer) => peer,
                None => slot.open(self, lane).await?,
            };
            peer.call(request, version_max, wait)
                .await
                .inspect(|_| peers.keep(peer))
        };

        let result = CallError::within(wait, address, exchange).await;
        if result.is_err() {
            // The other connections to that node are likely to be broken too.
            slot.exclusive.idle().clear();
            slot.long_polls.idle().clear();
        }
        result
    }

    /// Makes later calls open new connections to `address`.
    pub fn forget(&self, address: &str) {
        self.slots
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(address);
    }

    fn slot(&self, address: &str) -> Arc<Slot> {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(slot) = slots.get(address) {
            return slot.clone();
        }
        if slots.len() >= ADDRESSES_MAX {
            slots.retain(|_, slot| slot.is_in_use());
        }
        let slot = Arc::new(Slot {
            address: address.to_owned(),
            shared: tokio::sync::Mutex::default(),
            exclusive: ExclusivePeers::new(EXCLUSIVE_CALLS_MAX),
            long_polls: ExclusivePeers::new(LONG_POLLS_MAX),
            pacing: Mutex::default(),
        });
        slots.insert(address.to_owned(), slot.clone());
        slot
    }
}

impl Slot {
    fn is_in_use(&self) -> bool {
        let shared = self.shared.try_lock();
        shared.map_or(true, |peer| peer.as_ref().is_some_and(|peer| peer.is_open()))
    }

    /// Discards an unresponsive shared connection, so that the next call opens a new one.
    async fn give_up(&self, silent: &Arc<Peer>) {
        let mut shared = self.shared.lock().await;
        if shared.as_ref().is_some_and(|peer| Arc::ptr_eq(peer, silent)) {
            *shared = None;
        }
    }

    async fn open(&self, pool: &Pool, lane: Lane) -> Result<Peer, CallError> {
        let memory = (lane == Lane::LongPoll).then(|| Purpose::KafkaRequests.account());
        if pool.is_eager {
            return CallError::within(
                EAGER_CONNECT_WAIT_MAX,
                &self.address,
                pool.connector.charging_peer(&self.address, memory),
            )
            .await;
        }
        let not_before = self.pacing.lock().unwrap_or_else(PoisonError::into_inner).not_before;
        if let Some(not_before) = not_before {
            sleep_until(not_before).await;
        }
        let opened = pool.connector.charging_peer(&self.address, memory).await;
        let mut pacing = self.pacing.lock().unwrap_or_else(PoisonError::into_inner);
        *pacing = match &opened {
            Ok(_) => ReconnectBackoff::default(),
            Err(_) => ReconnectBackoff {
                not_before: Some(Instant::now() + pause_after(pacing.failures)),
                failures: pacing.failures.saturating_add(1),
            },
        };
        opened
    }
}

impl ExclusivePeers {
    fn new(calls_max: usize) -> Self {
        ExclusivePeers {
            idle: Mutex::default(),
            permits: Semaphore::new(calls_max),
        }
    }

    fn take_idle(&self) -> Option<Peer> {
        let mut idle = self.idle();
        std::iter::from_fn(|| idle.pop())
            .map(|idle| idle.peer)
            .find(Peer::is_open)
    }

    fn keep(&self, peer: Peer) {
        let mut idle = self.idle();
        let now = Instant::now();
        idle.push(IdlePeer { peer, since: now });

        let surplus = idle.len().saturating_sub(EXCLUSIVE_IDLE_MAX);
        let expired = idle[..surplus].partition_point(|idle| now - idle.since > SURPLUS_IDLE_MAX);
        idle.drain(..expired);
    }

    fn idle(&self) -> MutexGuard<'_, Vec<IdlePeer>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn pause_after(failures: u32) -> Duration {
    PAUSE_FIRST.saturating_mul(2u32.saturating_pow(failures)).min(PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_between_attempts_double_up_to_a_second() {
        let pauses: Vec<u128> = (0..7).map(|failures| pause_after(failures).as_millis()).collect();
        assert_eq!(pauses, [50, 100, 200, 400, 800, 1000, 1000]);
        assert_eq!(pause_after(u32::MAX), PAUSE_MAX);
    }
}
