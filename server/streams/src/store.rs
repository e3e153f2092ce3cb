//! A task's local state: the latest changelog value for each key, sorted bytewise.
//!
//! The changelog is the source of truth and the store is a cache. A persistent store buffers changes from
//! [`Store::apply`] until [`Store::committed`], then writes them with the changelog's end offset. A restore replays the
//! changelog from that offset. A store that is ahead of the changelog is wiped and restored.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use model::Offset;

use crate::changelog::{ChangelogError, ChangelogRecord};

/// Changelog bytes per write to the store.
pub(crate) const STORE_WRITE_BYTES_MAX: usize = 1 << 20;

/// A store that could not be read or written.
#[derive(Debug, thiserror::Error)]
#[error("the task's local store failed")]
pub struct StoreError(#[source] pub Box<dyn std::error::Error + Send + Sync>);

impl From<ChangelogError> for StoreError {
    fn from(error: ChangelogError) -> Self {
        StoreError(error.into())
    }
}

/// Maximum entries and bytes per scan. The first entry is always returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScanLimit {
    pub entries: usize,
    pub bytes: usize,
}

/// The state of one task.
pub trait Store: Send {
    /// # Errors
    /// If the store cannot be read.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// The first entries from `from` (inclusive) to `to` (exclusive), in the order of their keys, within `limit`.
    ///
    /// # Errors
    /// If the store cannot be read.
    fn scan(&self, from: &[u8], to: &[u8], limit: ScanLimit) -> Result<Vec<(Bytes, Bytes)>, StoreError>;

    /// The last entry from `from` (inclusive) to `to` (exclusive).
    ///
    /// # Errors
    /// If the store cannot be read.
    fn last(&self, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError>;

    /// Applies changes atomically. Reads see them immediately.
    ///
    /// # Errors
    /// If the changes cannot be applied.
    fn apply(&mut self, changes: &[ChangelogRecord]) -> Result<(), StoreError>;

    /// Writes the applied changes, which must be in the changelog, and keeps the stored offset. Replaying the changelog
    /// from that offset overwrites them, so a large checkpoint need not be atomic.
    ///
    /// # Errors
    /// If the buffered changes cannot be written.
    fn write(&mut self) -> Result<(), StoreError>;

    /// Reports that all applied changes are in the changelog, which ends at `changelog_end`.
    ///
    /// # Errors
    /// If the buffered changes cannot be written.
    fn committed(&mut self, changelog_end: Offset) -> Result<(), StoreError>;
}

/// A store that is restored from the changelog at each start.
#[derive(Clone, Debug, Default)]
pub struct MemoryStore {
    entries: BTreeMap<Bytes, Bytes>,
}

impl MemoryStore {
    #[must_use]
    pub fn new() -> Self {
        MemoryStore::default()
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

impl Store for MemoryStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        Ok(self.entries.get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: ScanLimit) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        if from >= to {
            return Ok(Vec::new());
        }
        let edges = (Bound::Included(from), Bound::Excluded(to));
        let mut entries = Vec::new();
        let mut bytes = 0;
        for (key, value) in self.entries.range::<[u8], _>(edges).take(limit.entries) {
            bytes += key.len() + value.len();
            if bytes > limit.bytes && !entries.is_empty() {
                break;
            }
            entries.push((key.clone(), value.clone()));
        }
        Ok(entries)
    }

    fn last(&self, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        let edges = (Bound::Included(from), Bound::Excluded(to.max(from)));
        let last = self.entries.range::<[u8], _>(edges).next_back();
        Ok(last.map(|(key, value)| (key.clone(), value.clone())))
    }

    fn apply(&mut self, changes: &[ChangelogRecord]) -> Result<(), StoreError> {
        for change in changes {
            match &change.value {
                Some(value) => self.entries.insert(change.key.clone(), value.clone()),
                None => self.entries.remove(&change.key),
            };
        }
        Ok(())
    }

    fn write(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    fn committed(&mut self, _changelog_end: Offset) -> Result<(), StoreError> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_stops_at_its_limits_and_brings_at_least_one_entry() {
        let mut store = MemoryStore::new();
        let record = |key: &'static [u8]| ChangelogRecord {
            key: key.into(),
            value: Some(Bytes::from(vec![0; 10])),
        };
        store.apply(&[record(b"a"), record(b"b"), record(b"c")]).unwrap();
        let keys = |entries, bytes| {
            let found = store.scan(b"a", b"c", ScanLimit { entries, bytes }).unwrap();
            found.into_iter().map(|(key, _)| key).collect::<Vec<_>>()
        };
        assert_eq!(keys(9, 100), ["a", "b"]);
        assert_eq!(keys(1, 100), ["a"]);
        assert_eq!(keys(9, 21), ["a"]);
        assert_eq!(keys(9, 0), ["a"]);
    }
}
