//! Applies a replication throttle to the partitions that their topics list as throttled (KIP-73).

use std::sync::{Mutex, PoisonError};

use model::Monotonic;
use replication::Throttle;

/// A throttle shared by all fetches in one direction. Replicas that are in sync are neither limited nor counted.
#[derive(Default)]
pub(crate) struct SharedThrottle(Mutex<Throttle>);

impl SharedThrottle {
    pub(crate) fn allows(&self, bytes_per_second: u64, now: Monotonic) -> bool {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .allows(bytes_per_second, now)
    }

    pub(crate) fn spend(&self, bytes: usize) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).spend(bytes);
    }
}
