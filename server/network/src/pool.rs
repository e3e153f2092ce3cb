//! The connection pool. For each address, short requests share one connection and each long request gets its own. Writes share one for
//! each topic and transaction.
//!
//! The next request that needs a broken connection replaces it. Failed connection attempts back off exponentially.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use memory::Purpose;
use model::TopicId;
use protocol::{Request, Response, Text};
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::{Instant, sleep_until};

use crate::connector::Connector;
use crate::peer::{CallError, Peer};

/// The maximum number of concurrent long requests per address. Further requests wait.
const EXCLUSIVE_CALLS_MAX: usize = 256;
/// The same for fetches that wait for records. Each event stream has one, so they must not use up the permits of transactions.
const LONG_POLLS_MAX: usize = 16_384;
/// The same for writes. A producer has one under way for each partition.
const WRITES_MAX: usize = 16_384;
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
    /// For Produce, which waits for replication. A request queues only behind those for the same topic and transaction.
    Write,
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
    writes: ExclusivePeers,
    loans: Mutex<BTreeMap<Borrower, Weak<Loan>>>,
    pacing: Mutex<ReconnectBackoff>,
}

/// What the writes that share a connection have in common.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Borrower {
    /// A request names its topic by id, by name, or by both.
    topic_id: TopicId,
    topic: Text,
    /// A leader reads no further request while the coordinator adds a partition to a transaction, which is a replicated write. On one
    /// connection, the last of a node's tasks would wait for those of all others.
    transactional_id: Option<Text>,
}

/// A connection that writes share, for as long as any of them is under way.
struct Loan {
    slot: Arc<Slot>,
    peer: OnceCell<Peer>,
    /// Also counts the requests that failed or were abandoned. Their responses would hold up the next topic.
    unanswered: AtomicUsize,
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
        if lane == Lane::Write {
            return self.write(&slot, request, version_max, wait).await;
        }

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
            slot.close_idle();
        }
        result
    }

    async fn write(
        &self,
        slot: &Arc<Slot>,
        request: Request,
        version_max: i16,
        wait: Duration,
    ) -> Result<Response, CallError> {
        let loan = slot.loan(&request);
        let connect = || async {
            match slot.writes.take_idle() {
                Some(peer) => Ok(peer),
                None => slot.open(self, Lane::Write).await,
            }
        };

        let _permit = slot
            .writes
            .permits
            .acquire()
            .await
            .expect("the semaphore is never closed");
        let peer = loan.peer.get_or_try_init(connect).await?;
        loan.unanswered.fetch_add(1, Ordering::Relaxed);
        let result = peer.call(request, version_max, wait).await;

        if result.is_ok() {
            loan.unanswered.fetch_sub(1, Ordering::Relaxed);
        } else {
            slot.loans().retain(|_, lent| lent.as_ptr() != Arc::as_ptr(&loan));
            slot.close_idle();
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
            writes: ExclusivePeers::new(WRITES_MAX),
            loans: Mutex::default(),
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

    /// For after a failed call. The other connections to that node are likely to be broken too.
    fn close_idle(&self) {
        for peers in [&self.exclusive, &self.long_polls, &self.writes] {
            peers.idle().clear();
        }
    }

    fn loan(self: &Arc<Self>, request: &Request) -> Arc<Loan> {
        let borrower = Borrower::of(request).unwrap_or_default();

        let mut loans = self.loans();
        if let Some(loan) = loans.get(&borrower).and_then(Weak::upgrade)
            && loan.peer.get().is_none_or(Peer::is_open)
        {
            return loan;
        }

        let loan = Arc::new(Loan {
            slot: self.clone(),
            peer: OnceCell::new(),
            unanswered: AtomicUsize::new(0),
        });
        loans.retain(|_, lent| lent.strong_count() > 0);
        loans.insert(borrower, Arc::downgrade(&loan));
        loan
    }

    fn loans(&self) -> MutexGuard<'_, BTreeMap<Borrower, Weak<Loan>>> {
        self.loans.lock().unwrap_or_else(PoisonError::into_inner)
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

impl Borrower {
    fn of(request: &Request) -> Option<Self> {
        let Request::Produce(produce) = request else {
            return None;
        };
        let first = produce.topic_data.first()?;
        Some(Borrower {
            topic_id: first.topic_id,
            topic: first.name.clone(),
            transactional_id: produce.transactional_id.clone(),
        })
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        if *self.unanswered.get_mut() == 0
            && let Some(peer) = self.peer.take()
        {
            self.slot.writes.keep(peer);
        }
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
