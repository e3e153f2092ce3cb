//! Durable key-value stores of a transform.

use std::time::Duration;

use crate::bindings::millstream::plugin::state;

/// Entries that [`Store::scan`] reads with one call to the host.
const PAGE_ENTRIES: u32 = 256;

/// A store of one task. Writes are committed together with the task's position and output.
///
/// A store can be opened in [`crate::Plugin::start`], but used only while a row or a timer is handled.
pub struct Store(state::Store);

impl Store {
    /// Traps unless the descriptor declares the store with [`crate::Descriptor::store`].
    #[must_use]
    pub fn open(name: &str) -> Self {
        Store(state::Store::open(name))
    }

    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(key)
    }

    pub fn put(&self, key: &[u8], value: &[u8]) {
        self.0.put(key, value, None);
    }

    /// Stores a value that expires after `ttl` of wall-clock time.
    pub fn put_with_ttl(&self, key: &[u8], value: &[u8], ttl: Duration) {
        let ttl_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
        self.0.put(key, value, Some(ttl_ms));
    }

    /// Adds to a counter and returns its new value. Traps if the stored value does not have 8 bytes.
    pub fn add(&self, key: &[u8], delta: i64) -> i64 {
        self.0.add(key, delta)
    }

    pub fn remove(&self, key: &[u8]) {
        self.0.remove(key);
    }

    /// Keys and values in key order, from `start` up to but excluding `end`.
    pub fn scan<'a>(
        &'a self,
        start: &[u8],
        end: Option<&'a [u8]>,
    ) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> + use<'a> {
        let mut next = Some(start.to_vec());
        let pages = std::iter::from_fn(move || {
            let page = self.0.scan(&next.take()?, end, PAGE_ENTRIES, false);
            if page.more {
                next = page.entries.last().map(|(key, _)| [key.as_slice(), &[0]].concat());
            }
            Some(page.entries)
        });
        pages.flatten()
    }
}
