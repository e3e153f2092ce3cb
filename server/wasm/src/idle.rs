//! Holds the memory of instances between their calls, so that another instance or a lookup table can have it when the budget is short.
//!
//! A guest keeps nothing durable, and its next call starts it again. Without this, idle tasks and pools would keep all memory for
//! plugins, and the others would wait forever.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Instant;

use wasmtime::Store;

use crate::host::HostState;

/// One for each instance of the process, as the budget is that of the process.
static SLOTS: Mutex<Vec<Weak<Slot>>> = Mutex::new(Vec::new());

type Slot = Mutex<Option<Parked>>;

struct Parked {
    store: Store<HostState>,
    since: Instant,
}

/// Where one instance keeps its store while it is not in a call.
pub(crate) struct IdleStore(Arc<Slot>);

impl IdleStore {
    pub(crate) fn new() -> Self {
        let slot = Arc::default();

        let mut slots = lock(&SLOTS);
        slots.retain(|slot| slot.strong_count() > 0);
        slots.push(Arc::downgrade(&slot));
        IdleStore(slot)
    }

    pub(crate) fn put(&self, store: Store<HostState>) {
        let since = Instant::now();
        *lock(&self.0) = Some(Parked { store, since });
    }

    /// `None` if it was freed meanwhile.
    pub(crate) fn take(&self) -> Option<Store<HostState>> {
        lock(&self.0).take().map(|parked| parked.store)
    }
}

/// Frees instances that are not in a call, the longest unused first, until `is_enough`.
pub fn free_idle_instances(is_enough: &dyn Fn() -> bool) {
    if is_enough() {
        return;
    }

    let mut slots = Vec::from_iter(lock(&SLOTS).iter().filter_map(Weak::upgrade));
    slots.sort_by_cached_key(|slot| lock(slot).as_ref().map(|parked| parked.since));
    for slot in slots {
        let parked = lock(&slot).take();
        drop(parked);
        if is_enough() {
            return;
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
