//! What a task remembers about the busy keys of its sliding windows between calls.
//!
//! All of it follows from the stored rows, so a key can be forgotten at any time. A call takes out the keys that it
//! uses, and puts them back only if it succeeds.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::merge_tree::{MergeTree, NODE_BYTES};

#[derive(Default)]
pub(super) struct BusyKeys {
    keys: BTreeMap<Bytes, BusyKey>,
    size_bytes: usize,
}

#[derive(Default)]
pub(super) struct BusyKey {
    /// The rows of the window that was merged last.
    pub(super) tree: MergeTree,
    /// The time and offset of each row in `tree`.
    pub(super) times: BTreeSet<(i64, i64)>,
    /// The first time after that window.
    pub(super) merged_below: i64,
    /// By slice of time: no fewer rows and bytes than are stored.
    pub(super) slices: BTreeMap<i64, (usize, usize)>,
}

impl BusyKeys {
    /// The part of the task's cache that is in use. One key may exceed the budget, and does not count beyond it.
    pub(super) fn size_bytes(&self, cache_bytes: usize) -> usize {
        self.size_bytes.min(budget_bytes(cache_bytes))
    }

    pub(super) fn take(&mut self, key: &[u8]) -> Option<BusyKey> {
        let busy = self.keys.remove(key)?;
        self.size_bytes -= busy.size_bytes(key);
        Some(busy)
    }

    /// Forgets the key if it does not fit. Keys take turns, so evicting the oldest would evict each just before its use.
    pub(super) fn put_back(&mut self, key: Bytes, busy: BusyKey, cache_bytes: usize) {
        let size_bytes = self.size_bytes + busy.size_bytes(&key);
        if size_bytes <= budget_bytes(cache_bytes) || self.keys.is_empty() {
            self.size_bytes = size_bytes;
            self.keys.insert(key, busy);
        }
    }
}

impl BusyKey {
    pub(super) fn insert(&mut self, time: i64, offset: i64, accumulator: &[u8]) {
        self.times.insert((time, offset));
        self.tree.insert(offset, accumulator);
    }

    fn size_bytes(&self, key: &[u8]) -> usize {
        /// The first allocation of each map.
        const EMPTY_BYTES: usize = 2_048;
        EMPTY_BYTES + key.len() + self.tree.size_bytes() + self.slices.len() * NODE_BYTES
    }
}

/// The other half is for changed entries.
fn budget_bytes(cache_bytes: usize) -> usize {
    cache_bytes / 2
}
