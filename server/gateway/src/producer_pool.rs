//! The transactional producers with which a node performs atomic writes.
//!
//! Their ids contain the node's id, so a node that starts again can end what it left open. A producer is used again only after
//! its transaction has certainly ended. Otherwise its id gets a new producer, which ends that transaction first.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use client::{CallContext, Client, ProducerOptions, TransactionError, TransactionalProducer};
use futures_util::future::join_all;
use model::{BrokerId, ErrorCode};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, timeout};

use crate::problem::Problem;

/// Maximum concurrent atomic writes on one node.
const PRODUCERS_MAX: u32 = 32;
const PRODUCER_WAIT_MAX: Duration = Duration::from_secs(10);
/// An id whose coordinator does not answer within this time is passed over.
const STATE_WAIT_MAX: Duration = Duration::from_millis(300);
const MARKERS_WAIT_MAX: Duration = Duration::from_secs(10);
/// The transaction of a node that never returns holds readers back for this long.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(15);
/// The time for all writes of a transaction. The rest is left for the commit.
pub(crate) const WRITES_WAIT_MAX: Duration = Duration::from_secs(12);
/// Shorter, so that a write can fail with its own cause.
const DELIVERY_WAIT_MAX: Duration = Duration::from_secs(10);
/// The id of a producer that was unused for longer may have expired.
const IDLE_MAX: Duration = Duration::from_secs(600);
/// Together, these outlast the timeout of the transactions that they look for.
const RECOVERY_ATTEMPTS_MAX: usize = 120;
const RECOVERY_PAUSE: Duration = Duration::from_millis(250);

pub(crate) struct ProducerPool {
    client: Client,
    /// A transactional id continues with the number of its slot.
    prefix: String,
    /// The slots that no request has. The next request takes the first.
    free: Mutex<VecDeque<(u32, Option<Idle>)>>,
    /// Never more than there are free slots.
    permits: Semaphore,
}

struct Idle {
    producer: TransactionalProducer,
    since: Instant,
}

/// A producer for one transaction.
pub(crate) struct PooledProducer<'a> {
    slot: Slot<'a>,
    producer: TransactionalProducer,
}

/// The use of one transactional id. It returns to the pool when dropped.
struct Slot<'a> {
    pool: &'a ProducerPool,
    number: u32,
    idle: Option<Idle>,
    has_committed: bool,
    _permit: SemaphorePermit<'a>,
}

impl ProducerPool {
    pub(crate) fn new(client: Client, node_id: Option<BrokerId>) -> Self {
        // A gateway outside the cluster must not fence another one.
        let random = || format!("{:016x}", RandomState::new().hash_one(0));
        let node = node_id.map_or_else(random, |id| id.to_string());
        ProducerPool {
            client,
            prefix: format!("millstream-http-{node}-"),
            free: Mutex::new((0..PRODUCERS_MAX).map(|number| (number, None)).collect()),
            permits: Semaphore::new(PRODUCERS_MAX as usize),
        }
    }

    /// Waits for a free producer. Fails with the cause if the cluster has no transactions.
    pub(crate) async fn take(&self) -> Result<PooledProducer<'_>, Problem> {
        let Ok(permit) = timeout(PRODUCER_WAIT_MAX, self.permits.acquire()).await else {
            let detail =
                format!("this node is busy with its limit of {PRODUCERS_MAX} atomic writes; nothing was written");
            return Err(Problem::unavailable("overloaded", detail));
        };
        let permit = permit.expect("the semaphore is never closed");
        let (number, idle) = self.free().pop_front().expect("there is a slot for each permit");
        let mut slot = self.slot(number, permit);
        slot.idle = idle;
        let others = self.free().len();
        for _ in 0..others {
            if self.can_begin(slot.number).await {
                break;
            }
            let mut free = self.free();
            free.push_back((slot.number, slot.idle.take()));
            (slot.number, slot.idle) = free.pop_front().expect("a slot was just added");
        }
        let producer = match slot.idle.take().filter(|it| it.since.elapsed() < IDLE_MAX) {
            Some(idle) => idle.producer,
            None => self
                .start_producer(slot.number)
                .await
                .map_err(|error| match error.code() {
                    ErrorCode::ConcurrentTransactions => {
                        let detail =
                            "earlier atomic writes wait for a partition that accepts no writes; nothing was written";
                        Problem::unavailable("transaction_aborted", detail)
                    }
                    _ => Problem::from(error),
                })?,
        };
        Ok(PooledProducer { slot, producer })
    }

    /// False while the markers of the id's last transaction are missing. They may wait for an offline partition.
    async fn can_begin(&self, number: u32) -> bool {
        let (context, id) = (CallContext::node(), format!("{}{number}", self.prefix));
        let described = timeout(STATE_WAIT_MAX, self.client.describe_transaction(&context, &id)).await;
        // Any error but a silent coordinator shows best when the producer starts.
        described.is_ok_and(|found| !found.is_ok_and(|it| it.is_ending()))
    }

    /// Waits until readers see the last transaction of the id. It is committed also if the time runs out.
    pub(crate) async fn await_markers(&self, number: u32) {
        let start = Instant::now();
        while !self.can_begin(number).await && start.elapsed() < MARKERS_WAIT_MAX {
            sleep(start.elapsed() / 2).await;
        }
    }

    /// Ends the transactions that an earlier process of this node has left open, so that they need not time out.
    pub(crate) async fn recover(&self) {
        for _ in 0..RECOVERY_ATTEMPTS_MAX {
            match self.recover_once().await {
                Ok(true) => return,
                Ok(false) => {}
                Err(error) => tracing::debug!(%error, "cannot end interrupted atomic writes"),
            }
            sleep(RECOVERY_PAUSE).await;
        }
    }

    /// Waits until no transaction is under way.
    pub(crate) async fn idle(&self) {
        drop(self.permits.acquire_many(PRODUCERS_MAX).await);
    }

    /// Returns whether all coordinators have answered.
    async fn recover_once(&self) -> Result<bool, client::Error> {
        let list = self.client.list_transactions(&CallContext::node()).await?;
        let mut restarts = Vec::new();
        for listing in &list.transactions {
            let number = listing.transactional_id.strip_prefix(self.prefix.as_str());
            if let Some(number) = number.and_then(|it| it.parse::<u32>().ok())
                && listing.is_open()
            {
                restarts.push(self.restart(number));
            }
        }
        for restarted in join_all(restarts).await {
            restarted?;
        }
        Ok(list.is_complete)
    }

    /// A slot that is in use or has a producer needs nothing: its own start ends the earlier transaction.
    async fn restart(&self, number: u32) -> Result<(), client::Error> {
        let Some(mut slot) = self.take_unstarted(number) else {
            return Ok(());
        };
        slot.keep(self.start_producer(number).await?);
        Ok(())
    }

    fn take_unstarted(&self, number: u32) -> Option<Slot<'_>> {
        let permit = self.permits.try_acquire().ok()?;
        let mut free = self.free();
        let at = free.iter().position(|(its, idle)| *its == number && idle.is_none())?;
        free.remove(at);
        Some(self.slot(number, permit))
    }

    fn slot<'a>(&'a self, number: u32, permit: SemaphorePermit<'a>) -> Slot<'a> {
        Slot {
            pool: self,
            number,
            idle: None,
            has_committed: false,
            _permit: permit,
        }
    }

    async fn start_producer(&self, number: u32) -> Result<TransactionalProducer, client::Error> {
        let options = ProducerOptions {
            delivery_wait_max: DELIVERY_WAIT_MAX,
            ..ProducerOptions::default()
        };
        let id = format!("{}{number}", self.prefix);
        TransactionalProducer::init(
            self.client.clone(),
            CallContext::node(),
            options,
            &id,
            TRANSACTION_TIMEOUT,
        )
        .await
    }

    fn free(&self) -> MutexGuard<'_, VecDeque<(u32, Option<Idle>)>> {
        self.free.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PooledProducer<'_> {
    /// It writes as the node. A request must use [`client::Producer::for_caller`].
    pub(crate) fn get(&self) -> &TransactionalProducer {
        &self.producer
    }

    /// The number in its transactional id.
    pub(crate) fn number(&self) -> u32 {
        self.slot.number
    }

    pub(crate) async fn commit(self) -> Result<(), TransactionError> {
        let PooledProducer { mut slot, mut producer } = self;
        producer.commit().await?;
        slot.has_committed = true;
        slot.keep(producer);
        Ok(())
    }

    /// If the coordinator cannot be told, it aborts the transaction at its timeout.
    pub(crate) async fn abort(self) {
        let PooledProducer { mut slot, mut producer } = self;
        let aborted = producer.abort().await;
        match aborted {
            Ok(()) => slot.keep(producer),
            Err(error) => tracing::debug!(error = model::causes::describe(&error), "cannot abort an atomic write"),
        }
    }
}

impl Slot<'_> {
    fn keep(&mut self, producer: TransactionalProducer) {
        self.idle = Some(Idle {
            producer,
            since: Instant::now(),
        });
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        let (entry, mut free) = ((self.number, self.idle.take()), self.pool.free());
        // An id whose write has failed may still have an open transaction.
        if self.has_committed {
            free.push_front(entry);
        } else {
            free.push_back(entry);
        }
    }
}

#[cfg(test)]
mod tests {
    use client::Options;

    use super::*;
    use crate::fake_node::{FakeNode, NODE_ID};

    fn pool() -> ProducerPool {
        let id = BrokerId::new(NODE_ID);
        ProducerPool::new(
            Client::in_process(FakeNode::with(&[]), id, Options::default()),
            Some(id),
        )
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_is_refused_while_all_producers_are_in_use() {
        let pool = pool();
        let slots: Vec<_> = (0..PRODUCERS_MAX)
            .map(|number| pool.take_unstarted(number).unwrap())
            .collect();
        assert!(pool.take().await.err().unwrap().text().contains("overloaded"));
        drop(slots);
        pool.idle().await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_cluster_without_transactions_refuses_each_write_and_uses_up_no_slot() {
        let pool = pool();
        for _ in 0..=PRODUCERS_MAX {
            assert_eq!(pool.take().await.err().unwrap().status().as_u16(), 501);
        }
    }
}
