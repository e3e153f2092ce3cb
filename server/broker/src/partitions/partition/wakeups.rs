//! The requests and sessions to wake after a change of a partition, once its lock is released.

use std::sync::Arc;

use model::ErrorCode;
use replication::PartitionKey;
use tokio::sync::{Notify, oneshot};

use super::Watcher;
use crate::partitions::Listeners;

#[must_use]
pub(super) struct Wakeups {
    pub(super) readers: Listeners,
    pub(super) watchers: Vec<Watcher>,
    /// Oldest first.
    pub(super) waiters: Vec<(Waiting, Result<(), ErrorCode>)>,
}

/// The handle that wakes a waiter.
pub(super) enum Waiting {
    Result(oneshot::Sender<Result<(), ErrorCode>>),
    Consumer(Arc<Notify>),
}

impl Wakeups {
    pub(super) fn is_empty(&self) -> bool {
        self.readers.is_empty() && self.watchers.is_empty() && self.waiters.is_empty()
    }

    #[inline]
    pub(super) fn wake(mut self, key: PartitionKey) {
        self.readers.wake(key);
        for session in self.watchers.iter().filter_map(|it| it.changed.upgrade()) {
            session.add(key);
        }
        // Wake the newest first. A connection awaits its oldest response, so the others are ready when it wakes.
        for (waiting, result) in self.waiters.into_iter().rev() {
            match waiting {
                // The request may have timed out in the meantime.
                Waiting::Result(sender) => drop(sender.send(result)),
                Waiting::Consumer(grown) => grown.notify_one(),
            }
        }
    }
}
