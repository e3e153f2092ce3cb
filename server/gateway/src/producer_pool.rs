//! The transactional producers with which a node performs atomic writes.
//!
//! Their ids contain the node's id, so a node that starts again can end what it left open. A producer is used again only after
//! its transaction has certainly ended. Otherwise its id gets a new producer, which ends that transaction first.
//!
//! A write to a partition that takes no records keeps its id busy even after its abort, because the marker waits too. The writes with the
//! same *subject*, which names their topics and group, therefore get only a part of the ids.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use client::{CallContext, Client, ProducerOptions, TransactionError, TransactionalProducer};
use futures_util::future::join_all;
use memory::SubjectLimit;
use model::{BrokerId, ErrorCode};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, timeout};

use crate::problem::Problem;

/// Maximum concurrent atomic writes on one node.
const PRODUCERS_MAX: u32 = 512;
/// Maximum concurrent writes with one subject. They get no further id while as many wait for the markers of failed ones.
const SUBJECT_PRODUCERS_MAX: usize = 32;
/// The most ids that one write passes over because they cannot begin.
const PASSED_IDS_MAX: usize = 32;
/// A write that has waited this long for a producer gives way if other requests need the memory of its body.
const GIVES_WAY_AFTER: Duration = Duration::from_secs(2);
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
    free: Mutex<VecDeque<FreeSlot>>,
    /// Never more than there are free slots.
    permits: Semaphore,
    subjects: SubjectLimit,
    memory_needed: Notify,
}

#[derive(Default)]
struct FreeSlot {
    number: u32,
    idle: Option<Idle>,
    /// The subject of the last write, unless that was committed.
    failed_subject: Option<String>,
}

struct Idle {
    producer: TransactionalProducer,
    since: Instant,
}

/// A producer for one transaction.
pub(crate) struct PooledProducer<'a> {
    slot: Slot<'a>,
    producer: TransactionalProducer,
    _of_subject: OwnedSemaphorePermit,
}

/// The use of one transactional id. It returns to the pool when dropped.
struct Slot<'a> {
    pool: &'a ProducerPool,
    id: FreeSlot,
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
            free: Mutex::new((0..PRODUCERS_MAX).map(FreeSlot::unused).collect()),
            permits: Semaphore::new(PRODUCERS_MAX as usize),
            subjects: SubjectLimit::new(SUBJECT_PRODUCERS_MAX),
            memory_needed: Notify::new(),
        }
    }

    /// Waits for a free producer. Fails with the cause if the cluster has no transactions.
    pub(crate) async fn take(&self, subject: &str) -> Result<PooledProducer<'_>, Problem> {
        let (of_subject, permit) = self.await_permits(subject).await?;
        self.check_failed_writes(subject).await?;

        let id = self.free().pop_front().expect("there is a slot for each permit");
        let mut slot = self.slot(id, permit);
        let others = self.free().len().min(PASSED_IDS_MAX);
        for _ in 0..others {
            if self.can_begin(slot.id.number).await {
                break;
            }
            let mut free = self.free();
            free.push_back(std::mem::take(&mut slot.id));
            slot.id = free.pop_front().expect("a slot was just added");
        }

        let producer = match slot.id.idle.take().filter(|it| it.since.elapsed() < IDLE_MAX) {
            Some(idle) => idle.producer,
            None => self
                .start_producer(slot.id.number)
                .await
                .map_err(|error| match error.code() {
                    ErrorCode::ConcurrentTransactions => markers_missing(),
                    _ => Problem::from(error),
                })?,
        };
        slot.id.failed_subject = Some(subject.to_owned());
        Ok(PooledProducer {
            slot,
            producer,
            _of_subject: of_subject,
        })
    }

    /// Makes the writes that wait for a stalled partition fail, so that their bodies are freed. Returns whether any write is under way.
    pub(crate) fn shed_stalled(&self) -> bool {
        self.memory_needed.notify_waiters();
        self.permits.available_permits() < PRODUCERS_MAX as usize
    }

    /// Fails the records of this producer's stalled partitions whenever memory is needed. It never returns.
    pub(crate) async fn keep_shedding(&self, producer: &TransactionalProducer) -> Infallible {
        loop {
            self.memory_needed.notified().await;
            let _is_sending = producer.producer().shed_stalled();
        }
    }

    async fn await_permits(&self, subject: &str) -> Result<(OwnedSemaphorePermit, SemaphorePermit<'_>), Problem> {
        let acquiring = async {
            let of_subject = self.subjects.acquire(subject.to_owned()).await;
            let permit = self.permits.acquire().await.expect("the semaphore is never closed");
            (of_subject, permit)
        };
        let giving_up = async {
            sleep(GIVES_WAY_AFTER).await;
            timeout(PRODUCER_WAIT_MAX - GIVES_WAY_AFTER, self.memory_needed.notified()).await
        };

        tokio::select! {
            permits = acquiring => Ok(permits),
            _ = giving_up => {
                let detail = format!(
                    "this node is busy with its limit of {SUBJECT_PRODUCERS_MAX} atomic writes to the same topics, or \
                     {PRODUCERS_MAX} in all; nothing was written"
                );
                Err(Problem::unavailable("overloaded", detail))
            }
        }
    }

    /// Fails if too many ids still wait for the markers of this subject's failed writes. The others are used first again.
    async fn check_failed_writes(&self, subject: &str) -> Result<(), Problem> {
        let failed = Vec::from_iter(
            self.free()
                .iter()
                .filter(|id| id.has_failed_for(subject))
                .map(|id| id.number),
        );
        if failed.len() < SUBJECT_PRODUCERS_MAX {
            return Ok(());
        }

        let have_ended = join_all(failed.iter().map(|number| self.can_begin(*number))).await;
        let mut free = self.free();
        for (number, _) in failed.iter().zip(have_ended).filter(|(_, has_ended)| *has_ended) {
            let at = free.iter().position(|id| id.number == *number);
            if let Some(mut id) = at.and_then(|at| free.remove(at)) {
                id.failed_subject = None;
                free.push_front(id);
            }
        }

        if free.iter().filter(|id| id.has_failed_for(subject)).count() >= SUBJECT_PRODUCERS_MAX {
            return Err(markers_missing());
        }
        Ok(())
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
                // Where they cannot be listed, they are left to their timeout.
                Ok(true) | Err(client::Error::Unsupported(_)) => return,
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
        let at = free.iter().position(|id| id.number == number && id.idle.is_none())?;
        Some(self.slot(free.remove(at)?, permit))
    }

    fn slot<'a>(&'a self, id: FreeSlot, permit: SemaphorePermit<'a>) -> Slot<'a> {
        Slot {
            pool: self,
            id,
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

    fn free(&self) -> MutexGuard<'_, VecDeque<FreeSlot>> {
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
        self.slot.id.number
    }

    pub(crate) async fn commit(self) -> Result<(), TransactionError> {
        let PooledProducer {
            mut slot,
            mut producer,
            _of_subject,
        } = self;
        producer.commit().await?;
        if !producer.is_describable() {
            // The pool cannot ask for these markers later. The write is committed also if this fails.
            let _ = timeout(MARKERS_WAIT_MAX, producer.await_markers()).await;
        }
        slot.id.failed_subject = None;
        slot.has_committed = true;
        slot.keep(producer);
        Ok(())
    }

    /// If the coordinator cannot be told, it aborts the transaction at its timeout.
    pub(crate) async fn abort(self) {
        let PooledProducer {
            mut slot,
            mut producer,
            _of_subject,
        } = self;
        let aborted = producer.abort().await;
        match aborted {
            Ok(()) => slot.keep(producer),
            Err(error) => tracing::debug!(error = model::causes::describe(&error), "cannot abort an atomic write"),
        }
    }
}

impl FreeSlot {
    fn unused(number: u32) -> Self {
        FreeSlot {
            number,
            ..FreeSlot::default()
        }
    }

    fn has_failed_for(&self, subject: &str) -> bool {
        self.failed_subject.as_deref() == Some(subject)
    }
}

impl Slot<'_> {
    fn keep(&mut self, producer: TransactionalProducer) {
        self.id.idle = Some(Idle {
            producer,
            since: Instant::now(),
        });
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        let (entry, mut free) = (std::mem::take(&mut self.id), self.pool.free());
        // An id whose write has failed may still have an open transaction.
        if self.has_committed {
            free.push_front(entry);
        } else {
            free.push_back(entry);
        }
    }
}

fn markers_missing() -> Problem {
    let detail = "earlier atomic writes wait for a partition that accepts no writes; nothing was written";
    Problem::unavailable("transaction_aborted", detail)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use client::Options;
    use network::{ApiVersionRange, Dispatch, DispatchFuture, RequestContext};
    use protocol::{ApiKey, Request};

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
        assert!(pool.take("orders").await.err().unwrap().text().contains("overloaded"));
        drop(slots);
        pool.idle().await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_subject_at_its_limit_holds_back_no_other_and_gives_way_for_memory() {
        let pool = pool();
        let held = join_all((0..SUBJECT_PRODUCERS_MAX).map(|_| pool.subjects.acquire("audit".to_owned()))).await;
        let mut waiting = Box::pin(pool.take("audit"));
        assert!(timeout(GIVES_WAY_AFTER * 2, &mut waiting).await.is_err());

        // This cluster has no transactions, so the write has got as far as its producer.
        assert_eq!(pool.take("orders").await.err().unwrap().status().as_u16(), 501);

        pool.shed_stalled();
        let refusal = futures_util::FutureExt::now_or_never(waiting).unwrap();
        assert!(refusal.err().unwrap().text().contains("overloaded"));
        drop(held);
    }

    /// Never answers, so no transaction is known to have ended.
    struct SilentNode([ApiVersionRange; 1]);

    impl Dispatch for SilentNode {
        fn api_versions(&self) -> &[ApiVersionRange] {
            &self.0
        }

        fn dispatch(self: Arc<Self>, _: RequestContext, _: Request) -> DispatchFuture {
            Box::pin(std::future::pending())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_subject_gets_no_further_id_until_its_failed_transactions_have_ended() {
        let id = BrokerId::new(NODE_ID);
        let silent = Arc::new(SilentNode([ApiVersionRange::plain(ApiKey::FindCoordinator, 4..=4)]));
        let waiting = ProducerPool::new(Client::in_process(silent, id, Options::default()), Some(id));

        for (pool, have_ended) in [(waiting, false), (pool(), true)] {
            for slot in pool.free().iter_mut().rev().take(SUBJECT_PRODUCERS_MAX) {
                slot.failed_subject = Some("audit".to_owned());
            }
            assert!(pool.check_failed_writes("orders").await.is_ok());
            assert_eq!(pool.check_failed_writes("audit").await.is_ok(), have_ended);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_cluster_without_transactions_refuses_each_write_and_uses_up_no_slot() {
        let pool = pool();
        for _ in 0..=PRODUCERS_MAX {
            assert_eq!(pool.take("orders").await.err().unwrap().status().as_u16(), 501);
        }
    }
}
