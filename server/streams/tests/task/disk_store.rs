//! A store that outlives its task and, like a real one, loses what it has not written.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use model::Offset;
use streams::changelog::ChangelogKey;
use streams::{ChangelogRecord, MemoryStore, ScanLimit, Store, StoreError};

#[derive(Default)]
struct Disk {
    written: MemoryStore,
    end: usize,
    tears: bool,
    reads: usize,
}

#[derive(Clone, Default)]
pub(crate) struct DiskStore(Arc<Mutex<Disk>>);

struct OpenStore {
    disk: DiskStore,
    view: MemoryStore,
    buffered: Vec<ChangelogRecord>,
}

impl DiskStore {
    pub(crate) fn reopen(&self) -> Box<dyn Store> {
        Box::new(OpenStore {
            disk: self.clone(),
            view: self.0.lock().unwrap().written.clone(),
            buffered: Vec::new(),
        })
    }

    /// The changelog offset from which to restore.
    pub(crate) fn end(&self) -> usize {
        self.0.lock().unwrap().end
    }

    /// The number of lookups of single keys.
    pub(crate) fn reads(&self) -> usize {
        self.0.lock().unwrap().reads
    }

    pub(crate) fn tear_next_checkpoint(&self) {
        self.0.lock().unwrap().tears = true;
    }
}

impl Store for OpenStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.disk.0.lock().unwrap().reads += 1;
        self.view.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: ScanLimit) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        self.view.scan(from, to, limit)
    }

    fn last(&self, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        self.view.last(from, to)
    }

    fn apply(&mut self, changes: &[ChangelogRecord]) -> Result<(), StoreError> {
        self.buffered.extend_from_slice(changes);
        self.view.apply(changes)
    }

    fn write(&mut self) -> Result<(), StoreError> {
        let changes = std::mem::take(&mut self.buffered);
        self.disk.0.lock().unwrap().written.apply(&changes)
    }

    fn committed(&mut self, changelog_end: Offset) -> Result<(), StoreError> {
        if std::mem::take(&mut self.disk.0.lock().unwrap().tears) {
            self.buffered.retain(|it| it.key != ChangelogKey::Progress.encode());
            self.write()?;
            return Err(StoreError("the process is killed".into()));
        }
        self.disk.0.lock().unwrap().end = usize::try_from(changelog_end.get()).unwrap();
        self.write()
    }
}
