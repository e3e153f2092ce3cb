//! Assigns each partition that this broker follows to a fetcher task. A leader has up to `num.replica.fetchers` of them.
//!
//! A follower copies its leader in these steps:
//!
//! 1. `metadata_listener` gives each replica its role. This module assigns each follower to a task for its leader.
//! 2. The task sends Fetch requests in a session. The leader records each offset as that follower's progress, and answers with
//!    records or with the point where the logs diverge. In-sync followers share one read (`shared_reads`).
//! 3. The follower appends or truncates, syncs, and fetches again.
//! 4. `in_sync_changes` sends the leaders' proposals to the controller. They take effect through the metadata log.

mod task;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::BrokerId;
use replication::PartitionKey;
use tokio::task::AbortHandle;

use crate::node::Broker;
pub(crate) use task::leader_log_start;
use task::{Changes, Shared};

/// The maximum number of fetchers for one leader, regardless of the configuration.
const FETCHERS_MAX: usize = 32;

/// A leader and the number of one of its fetchers.
type FetcherId = (BrokerId, usize);

struct Running {
    changes: Arc<Changes>,
    partitions: usize,
    task: AbortHandle,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Default)]
struct State {
    running: BTreeMap<FetcherId, Running>,
    assigned: BTreeMap<PartitionKey, FetcherId>,
    is_stopped: bool,
}

pub(crate) struct ReplicaFetchers {
    shared: Arc<Shared>,
    state: Mutex<State>,
}

impl ReplicaFetchers {
    pub(crate) fn new(broker: Arc<Broker>) -> Self {
        ReplicaFetchers {
            shared: Arc::new(Shared::new(broker)),
            state: Mutex::default(),
        }
    }

    /// Sets the leader that each partition is copied from, or `None` to stop copying it. Call this for every new leader
    /// epoch.
    pub(crate) fn follow(&self, leaders: impl IntoIterator<Item = (PartitionKey, Option<BrokerId>)>) {
        let count = self
            .shared
            .broker
            .settings()
            .replication
            .fetchers
            .clamp(1, FETCHERS_MAX);
        let mut state = self.lock();
        let State {
            running,
            assigned,
            is_stopped,
        } = &mut *state;
        for (key @ (topic, index), leader) in leaders {
            if let Some(previous) = assigned.remove(&key).and_then(|id| running.get_mut(&id)) {
                previous.partitions -= 1;
                previous.changes.set(key, false);
            }
            let Some(leader) = leader.filter(|_| !*is_stopped) else {
                continue;
            };
            let number = (usize::from(topic.as_bytes()[0]) + index.get().unsigned_abs() as usize) % count;
            let fetcher = running.entry((leader, number)).or_insert_with(|| {
                let changes = Arc::<Changes>::default();
                let task = tokio::spawn(task::run(self.shared.clone(), leader, number, changes.clone()));
                Running {
                    changes,
                    partitions: 0,
                    task: task.abort_handle(),
                }
            });
            fetcher.partitions += 1;
            fetcher.changes.set(key, true);
            assigned.insert(key, (leader, number));
        }
        running.retain(|_, fetcher| fetcher.partitions > 0);
    }

    pub(crate) fn stop(&self) {
        *self.lock() = State {
            is_stopped: true,
            ..State::default()
        };
    }

    /// Returns the bytes received from leaders, and the number of answers that required a truncation.
    pub(crate) fn totals(&self) -> (u64, u64) {
        (
            self.shared.received_bytes.load(Ordering::Relaxed),
            self.shared.truncations.load(Ordering::Relaxed),
        )
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
