//! The faults that only this broker can see. DescribeLogDirs reports them, and `cluster health` shows them.

use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock, PoisonError};

use bytes::Bytes;
use client::admin::{ClusterFault, FaultKind};

#[derive(Default)]
pub(crate) struct Faults {
    stored: Mutex<BTreeMap<FaultKind, Vec<ClusterFault>>>,
    source: OnceLock<Box<dyn Fn() -> Vec<ClusterFault> + Send + Sync>>,
}

impl Faults {
    /// Replaces the faults of one kind. An empty list clears them.
    pub(crate) fn set(&self, kind: FaultKind, faults: Vec<ClusterFault>) {
        self.stored
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(kind, faults);
    }

    /// Adds the faults that `source` finds at each request. Only the first call has an effect.
    pub(crate) fn watch(&self, source: impl Fn() -> Vec<ClusterFault> + Send + Sync + 'static) {
        self.source.get_or_init(|| Box::new(source));
    }

    pub(crate) fn encode(&self) -> Bytes {
        let found = self.source.get().map(|source| source()).unwrap_or_default();
        let stored = self.stored.lock().unwrap_or_else(PoisonError::into_inner);
        ClusterFault::encode(stored.values().flatten().chain(&found))
    }
}
