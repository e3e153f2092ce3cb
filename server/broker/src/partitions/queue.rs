//! A set of partitions that need the attention of one task. A partition is in it at most once, which bounds its size.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use replication::{PartitionKey, PartitionState, SharedReads};
use tokio::sync::Notify;

use super::wake_relay::WakeRelay;

#[derive(Default)]
pub(crate) struct PartitionQueue {
    keys: Mutex<BTreeSet<PartitionKey>>,
    added: Notify,
}

/// The queues through which partitions pass work to the broker's tasks.
#[derive(Default)]
pub(crate) struct Queues {
    /// Partitions with unsynced data that no request waits for.
    pub(crate) unsynced: PartitionQueue,
    /// Leaders that propose new in-sync replicas.
    pub(crate) proposing: PartitionQueue,
    pub(crate) wake_relay: WakeRelay,
    shared_reads: Mutex<SharedReads>,
    has_had_replication: AtomicBool,
}

impl Queues {
    /// Call it before a partition publishes its assignment.
    pub(super) fn note_assignment(&self, assignment: &PartitionState) {
        if assignment.replicas.len() > 1 || assignment.is_recovering {
            self.has_had_replication.store(true, Ordering::Release);
        }
    }

    /// Whether any partition has had other replicas, or has had to recover.
    pub(super) fn has_had_replication(&self) -> bool {
        self.has_had_replication.load(Ordering::Acquire)
    }

    /// Locks the records that wait for a leader's other followers.
    pub(crate) fn shared_reads(&self) -> MutexGuard<'_, SharedReads> {
        self.shared_reads.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PartitionQueue {
    pub(crate) fn add(&self, key: PartitionKey) {
        self.add_quietly(key);
        self.added.notify_one();
    }

    /// Adds a partition without waking the task.
    pub(crate) fn add_quietly(&self, key: PartitionKey) {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner).insert(key);
    }

    /// Waits for the next [`PartitionQueue::add`], unless there was one since the last wait.
    pub(crate) async fn added(&self) {
        self.added.notified().await;
    }

    pub(crate) fn take(&self) -> BTreeSet<PartitionKey> {
        std::mem::take(&mut *self.keys.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// The requests and sessions that want to hear of one partition's next change.
#[derive(Default)]
pub(crate) struct Listeners(Vec<Weak<PartitionQueue>>);

impl Listeners {
    pub(crate) fn add(&mut self, changed: &Arc<PartitionQueue>) {
        self.0
            .retain(|it| it.strong_count() > 0 && it.as_ptr() != Arc::as_ptr(changed));
        self.0.push(Arc::downgrade(changed));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each listener is woken once.
    #[inline]
    pub(crate) fn wake(&mut self, key: PartitionKey) {
        self.0
            .drain(..)
            .filter_map(|it| it.upgrade())
            .for_each(|it| it.add(key));
    }
}
