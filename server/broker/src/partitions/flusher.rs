//! Syncs data that no request waits for, such as records produced with acks=1, within [`FLUSH_INTERVAL`].

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::sleep;

use super::Partition;

/// The maximum time that data without a waiter stays unsynced.
const FLUSH_INTERVAL: Duration = Duration::from_millis(50);

/// The partitions with unsynced data. A partition registers once per sync.
#[derive(Default)]
pub(crate) struct Flusher {
    dirty: Mutex<Vec<Arc<Partition>>>,
    something: Notify,
}

impl Flusher {
    pub(crate) fn add(&self, partition: Arc<Partition>) {
        let mut dirty = self.dirty.lock().unwrap_or_else(PoisonError::into_inner);
        dirty.push(partition);
        if dirty.len() == 1 {
            self.something.notify_one();
        }
    }

    /// Runs until the node stops.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            self.something.notified().await;
            sleep(FLUSH_INTERVAL).await;
            let dirty = std::mem::take(&mut *self.dirty.lock().unwrap_or_else(PoisonError::into_inner));
            for partition in dirty {
                partition.start_sync();
            }
        }
    }
}
