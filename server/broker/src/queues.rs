//! The queues of share groups in the partitions that this broker leads, and the sessions of their consumers.
//!
//! A record in a queue takes these steps:
//!
//! 1. A share group's heartbeat notes the partitions without state (`coordinator::group::modern`). `coordinators::shares`
//!    initializes them.
//! 2. At the first ShareFetch, the leader's `task` loads a `SharePartition` from its share coordinator, which fences earlier
//!    leaders.
//! 3. A fetch locks records in memory. An acknowledgement changes them at once (docs/decisions/0038), and is confirmed when the
//!    task has stored it in `__share_group_state`.
//! 4. `dead_letters` writes a failed record to the dead-letter topic, and only then finishes it.

mod dead_letters;
mod gaps;
mod queue;
mod reading;
mod sessions;
mod task;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use config::OffsetReset;
use coordinator::share::requests::ShareKey;
use model::{ErrorCode, Fault, FaultCode, Monotonic};
use protocol::Text;

use crate::coordinators::Coordinators;
use crate::node::Broker;
use crate::partitions::Partition;
use crate::peers::AskBroker;
pub(crate) use queue::{Offer, Queue};
pub(crate) use reading::Room;
pub(crate) use sessions::SessionPartitions;

const QUEUES_MAX: usize = 200_000;
const FAULT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A failure that lasts this long is a fault. A failover is shorter.
const FAULT_AFTER: Duration = Duration::from_secs(10);
const FAULTS_MAX: usize = 100;
/// A group that has not tried to initialize its partitions for this long has no members.
const INITIALIZATION_AGE_MAX: Duration = Duration::from_secs(30);
const STATE_REMEDY: &str =
    "Check that topic __share_group_state exists, and that its partitions have enough in-sync replicas.";

/// What the task of a queue works with.
pub(crate) struct QueueParts {
    pub(crate) broker: Arc<Broker>,
    pub(crate) coordinators: Arc<Coordinators>,
    pub(crate) queues: Arc<ShareQueues>,
    /// Takes the dead letters to the leader of their topic.
    pub(crate) brokers: Arc<dyn AskBroker>,
}

#[derive(Default)]
pub(crate) struct ShareQueues {
    /// By group. Each queue has a task, which removes it when it ends.
    open: Mutex<BTreeMap<ShareKey, Arc<Queue>>>,
    sessions: Mutex<sessions::Sessions>,
    /// The groups whose partitions cannot be initialized, with the first and the latest failure.
    uninitialized: Mutex<BTreeMap<Text, (Monotonic, Monotonic)>>,
    /// Counts the fetches, so that each begins with another partition.
    pub(crate) turns: AtomicUsize,
}

impl ShareQueues {
    /// The group's queue in the partition's current leader epoch, if it is open.
    pub(crate) fn find(&self, group_id: &Text, partition: &Partition) -> Option<Arc<Queue>> {
        lock(&self.open)
            .get(&key_of(group_id, partition))
            .filter(|it| it.is_current())
            .cloned()
    }

    /// Opens the queue if necessary. `reset` applies if the group has never read the partition.
    pub(crate) fn open(
        parts: QueueParts,
        group_id: &Text,
        partition: &Arc<Partition>,
        reset: OffsetReset,
    ) -> Result<Arc<Queue>, ErrorCode> {
        let queues = parts.queues.clone();
        let mut open = lock(&queues.open);
        let key = key_of(group_id, partition);

        match open.get(&key).filter(|it| it.is_current()) {
            Some(queue) => Ok(queue.clone()),
            None if open.len() >= QUEUES_MAX => Err(ErrorCode::ReplicaNotAvailable),
            None => {
                let queue = Arc::new(Queue::new(key.clone(), partition.clone(), parts.broker.clock().clone()));
                tokio::spawn(task::run(parts, queue.clone(), reset));
                open.insert(key, queue.clone());
                Ok(queue)
            }
        }
    }

    /// Makes the group's queues check their stored state before they deliver again.
    pub(crate) fn doubt(&self, group_id: &Text) {
        self.of_group(group_id).iter().for_each(|it| it.doubt());
    }

    pub(crate) fn note_initialization(&self, group_id: &Text, outcome: Result<(), ErrorCode>, now: Monotonic) {
        let mut failing = lock(&self.uninitialized);
        match outcome {
            Err(_) if failing.len() < FAULTS_MAX || failing.contains_key(group_id) => {
                failing.entry(group_id.clone()).or_insert((now, now)).1 = now
            }
            _ => drop(failing.remove(group_id)),
        }
    }

    fn of_group(&self, group_id: &Text) -> Vec<Arc<Queue>> {
        let open = lock(&self.open);
        let from_first = open.range((group_id.clone(), Default::default())..);
        from_first
            .take_while(|it| it.0.0 == *group_id)
            .map(|it| it.1.clone())
            .collect()
    }
}

/// Shows the queues that cannot go on in the cluster's health, with one fault for each cause.
pub(crate) async fn report_faults(broker: Arc<Broker>, queues: Arc<ShareQueues>) {
    loop {
        tokio::time::sleep(FAULT_CHECK_INTERVAL).await;
        let now = broker.clock().monotonic();
        let mut causes = BTreeMap::<_, Vec<_>>::new();
        let open = Vec::from_iter(lock(&queues.open).values().cloned());
        for queue in open {
            if let Some(cause) = queue.lasting_trouble() {
                causes
                    .entry((queue.key.0.clone(), cause))
                    .or_default()
                    .push(queue.partition.topic_partition());
            }
        }
        let mut failing = lock(&queues.uninitialized);
        failing.retain(|_, (_, latest)| now.since(*latest) < INITIALIZATION_AGE_MAX);
        for (group_id, _) in failing
            .iter()
            .filter(|(_, (first, latest))| latest.since(*first) >= FAULT_AFTER)
        {
            causes
                .entry((
                    group_id.clone(),
                    ("cannot initialize its partitions".to_owned(), STATE_REMEDY),
                ))
                .or_default();
        }
        let faults = causes
            .into_iter()
            .take(FAULTS_MAX)
            .map(|((group_id, (what, remedy)), partitions)| {
                let detail = format!("Share group {group_id} {what}.");
                Fault::of_cluster(FaultCode::StalledQueue, detail, remedy)
                    .caused_by(&[broker.id()])
                    .affecting(partitions)
            });
        broker.faults().set(FaultCode::StalledQueue, faults.collect());
    }
}

fn key_of(group_id: &Text, partition: &Partition) -> ShareKey {
    (group_id.clone(), (partition.topic_id(), partition.index().get()))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
