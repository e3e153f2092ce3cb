//! The faults that only this broker can see. DescribeLogDirs reports them, and `cluster health` shows them.

use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock, PoisonError};

use bytes::Bytes;
use client::admin::encode_faults;
use model::{Fault, FaultCode};

#[derive(Default)]
pub(crate) struct Faults {
    stored: Mutex<BTreeMap<FaultCode, Vec<Fault>>>,
    source: OnceLock<Box<dyn Fn() -> Vec<Fault> + Send + Sync>>,
}

impl Faults {
    /// Replaces the faults of one kind. An empty list clears them.
    pub(crate) fn set(&self, code: FaultCode, faults: Vec<Fault>) {
        self.stored
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(code, faults);
    }

    /// Adds the faults that `source` finds at each request. Only the first call has an effect.
    pub(crate) fn watch(&self, source: impl Fn() -> Vec<Fault> + Send + Sync + 'static) {
        self.source.get_or_init(|| Box::new(source));
    }

    pub(crate) fn encode(&self) -> Bytes {
        let found = self.source.get().map(|source| source()).unwrap_or_default();
        let stored = self.stored.lock().unwrap_or_else(PoisonError::into_inner);
        encode_faults(stored.values().flatten().chain(&found))
    }
}
