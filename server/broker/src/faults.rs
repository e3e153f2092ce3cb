//! The faults that only this broker can see. DescribeLogDirs reports them, and `cluster health` shows them.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use client::admin::{ClusterFault, FaultKind};

#[derive(Default)]
pub(crate) struct Faults(Mutex<BTreeMap<FaultKind, Vec<ClusterFault>>>);

impl Faults {
    /// Replaces the faults of one kind. An empty list clears them.
    pub(crate) fn set(&self, kind: FaultKind, faults: Vec<ClusterFault>) {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(kind, faults);
    }

    pub(crate) fn encode(&self) -> Bytes {
        ClusterFault::encode(self.0.lock().unwrap_or_else(PoisonError::into_inner).values().flatten())
    }
}
