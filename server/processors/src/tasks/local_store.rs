//! The local state stores of this node's tasks: one fjall database with one keyspace per processor (docs/decisions/0010).
//!
//! A store writes only data that is already in the changelog. Each write includes the changelog's end offset, its leader
//! epoch and the ids of the changelog and input topics. After any shutdown, a store is therefore either completed by replaying
//! the changelog from that offset, or is detected as invalid and wiped.
//!
//! The database is opened when the first task starts. It is never synced, because data lost in a power failure is
//! restored from the changelog.

mod section;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::ops::Bound;
use std::path::PathBuf;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use deployment::ProcessorName;
use fjall::Database;
use model::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use streams::{ChangelogRecord, ScanLimit, Store, StoreError};
use tracing::{info, warn};

use super::changelog::Ids;
use section::Section;

/// The key of the store's changelog offset and topic ids. No changelog key has this prefix.
const META: &[u8] = &[0xff];
/// The prefix of pane keys. Only the progress record sorts before it.
const PANES: &[u8] = &[1];

/// The resource limits for the stores of one node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoresSettings {
    /// The size of the block cache shared by all tasks.
    pub(crate) cache_bytes: u64,
    /// The maximum disk size of writes not yet flushed to tables. They use about as much memory, as long as fjall's thread keeps
    /// up. When the journal is full, the keyspaces with the oldest writes are flushed.
    pub(crate) journal_bytes: u64,
    /// The size at which a processor's memtable is flushed to a table.
    pub(crate) memtable_bytes: u64,
    pub(crate) files_max: usize,
    pub(crate) threads: usize,
}

impl Default for StoresSettings {
    fn default() -> Self {
        StoresSettings {
            cache_bytes: 16 << 20,
            journal_bytes: 64 << 20,
            memtable_bytes: 8 << 20,
            files_max: 256,
            threads: 1,
        }
    }
}

/// All stores of this node.
pub(crate) struct Stores {
    folder: PathBuf,
    settings: StoresSettings,
    database: Mutex<Option<Database>>,
}

impl Stores {
    pub(crate) fn new(folder: PathBuf, settings: StoresSettings) -> Self {
        Stores {
            folder,
            settings,
            database: Mutex::new(None),
        }
    }

    /// Opens a task's store. Creates an empty one if it is missing or belongs to other topics. In a cluster without topic ids,
    /// any store may be that of an earlier changelog.
    pub(super) fn open(
        &self,
        name: &ProcessorName,
        partition: PartitionIndex,
        ids: Ids,
    ) -> Result<LocalStore, StoreError> {
        let store = LocalStore::of(self.section(name, partition)?, ids)?;
        if !ids.changelog.is_zero() && store.is_of(ids)? {
            return Ok(store);
        }
        drop(store);
        self.recreate(name, partition, ids)
    }

    /// Replaces a task's store with an empty one.
    pub(super) fn recreate(
        &self,
        name: &ProcessorName,
        partition: PartitionIndex,
        ids: Ids,
    ) -> Result<LocalStore, StoreError> {
        let mut section = self.section(name, partition)?;
        section.clear()?;
        LocalStore::of(section, ids)
    }

    /// Removes the stores of all processors that are not among these.
    pub(super) fn keep_only(&self, names: &[ProcessorName]) -> Result<(), StoreError> {
        if names.is_empty() {
            *self.lock() = None;
            return match fs::remove_dir_all(&self.folder) {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(failed(error)),
                _ => Ok(()),
            };
        }
        if self.lock().is_none() && !self.folder.exists() {
            return Ok(());
        }
        let database = self.database()?;
        for keyspace in database.list_keyspace_names() {
            let of = keyspace.rsplit_once('/').map(|(name, _)| name);
            if names.iter().any(|name| Some(name.as_str()) == of) {
                continue;
            }
            let handle = section::keyspace(&database, &keyspace, self.settings.memtable_bytes)?;
            database.delete_keyspace(handle).map_err(failed)?;
        }
        Ok(())
    }

    /// Drops the database, which rejects all writes after one has failed. It can be reopened once all tasks have
    /// released it.
    pub(super) fn give_up(&self) {
        *self.lock() = None;
    }

    fn section(&self, name: &ProcessorName, partition: PartitionIndex) -> Result<Section, StoreError> {
        Section::open(self.database()?, name, partition, self.settings.memtable_bytes)
    }

    fn database(&self) -> Result<Database, StoreError> {
        let mut database = self.lock();
        if let Some(database) = database.as_ref() {
            return Ok(database.clone());
        }
        let opened = match self.open_database() {
            Err(fjall::Error::Locked) => return Err(failed(fjall::Error::Locked)),
            Err(error) => {
                // The stores are a cache, so an unreadable database is rebuilt from the changelogs.
                warn!(%error, folder = %self.folder.display(), "cannot open the local stores; rebuilding them from the changelogs");
                fs::remove_dir_all(&self.folder).map_err(failed)?;
                self.open_database().map_err(failed)?
            }
            Ok(opened) => opened,
        };
        info!(folder = %self.folder.display(), "local stores opened");
        Ok(database.insert(opened).clone())
    }

    fn open_database(&self) -> Result<Database, fjall::Error> {
        fs::create_dir_all(&self.folder)?;
        Database::builder(&self.folder)
            .cache_size(self.settings.cache_bytes)
            .max_journaling_size(self.settings.journal_bytes)
            .max_cached_files(Some(self.settings.files_max))
            .worker_threads(self.settings.threads)
            .open()
    }

    /// Ignores lock poisoning, because a panic cannot leave the `Option` partially updated.
    fn lock(&self) -> MutexGuard<'_, Option<Database>> {
        self.database.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> StoreError {
    StoreError(Box::new(error))
}

/// A leader epoch in which the changelog had all commits of a store. The run raises it while its task owns the store.
#[derive(Clone)]
pub(super) struct ChangelogEpoch(Arc<AtomicI32>);

impl ChangelogEpoch {
    pub(super) fn new(epoch: Option<LeaderEpoch>) -> Self {
        ChangelogEpoch(Arc::new(AtomicI32::new(epoch.map_or(-1, LeaderEpoch::get))))
    }

    pub(super) fn get(&self) -> Option<LeaderEpoch> {
        LeaderEpoch::from_wire(self.0.load(Ordering::Relaxed))
    }

    pub(super) fn raise(&self, epoch: Option<LeaderEpoch>) {
        self.0.fetch_max(epoch.map_or(-1, LeaderEpoch::get), Ordering::Relaxed);
    }
}

/// The store of one task.
pub(super) struct LocalStore {
    section: Section,
    ids: Ids,
    /// The changelog's end when the store was last written; `None` for a new one.
    end: Option<Offset>,
    pub(super) epoch: ChangelogEpoch,
    /// The applied changes that have not been written yet.
    pending: BTreeMap<Bytes, Option<Bytes>>,
    /// The keyspace has no pane below this key. Scans start here to skip the tombstones of closed windows.
    empty_below: RefCell<Vec<u8>>,
}

impl LocalStore {
    fn of(section: Section, ids: Ids) -> Result<Self, StoreError> {
        let meta = section.get(META)?.and_then(|meta| read_meta(&meta));
        Ok(LocalStore {
            end: meta.map(|(_, end, _)| end),
            epoch: ChangelogEpoch::new(meta.and_then(|(.., epoch)| epoch)),
            section,
            ids,
            pending: BTreeMap::new(),
            empty_below: RefCell::new(PANES.to_vec()),
        })
    }

    /// Whether the store is empty or belongs to these topics.
    fn is_of(&self, ids: Ids) -> Result<bool, StoreError> {
        Ok(match self.section.get(META)? {
            Some(meta) => read_meta(&meta).is_some_and(|(found, ..)| found == ids),
            None => self.section.range(&[0], META).next().transpose()?.is_none(),
        })
    }

    /// Returns the changelog offset from which to resume restoring.
    pub(super) fn end(&self) -> Option<Offset> {
        self.end
    }

    /// Flushes the memtable to tables on disk.
    #[cfg(test)]
    pub(super) fn write_tables(&self) {
        self.section.keyspace.rotate_memtable_and_wait().unwrap();
    }

    /// Returns the lowest key at or above `from` that may have an entry.
    fn seek(&self, from: &[u8]) -> (Vec<u8>, bool) {
        let empty_below = self.empty_below.borrow();
        let covers = from >= PANES && from <= empty_below.as_slice();
        let start = if covers { empty_below.clone() } else { from.to_vec() };
        (start, covers)
    }
}

impl Store for LocalStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if let Some(pending) = self.pending.get(key) {
            return Ok(pending.clone());
        }
        self.section.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: ScanLimit) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        if from >= to {
            return Ok(Vec::new());
        }
        let (start, covers) = self.seek(from);
        let edges = (Bound::Included(from), Bound::Excluded(to));
        let mut pending = self.pending.range::<[u8], _>(edges).peekable();
        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut take = |key: Bytes, value: Bytes| {
            bytes += key.len() + value.len();
            let fits = entries.len() < limit.entries && (bytes <= limit.bytes || entries.is_empty());
            if fits {
                entries.push((key, value));
            }
            fits
        };
        let mut first = covers;
        if start.as_slice() < to {
            for stored in self.section.range(&start, to) {
                let (key, value) = stored?;
                if std::mem::take(&mut first) {
                    *self.empty_below.borrow_mut() = key.to_vec();
                }
                while let Some((before, change)) = pending.next_if(|(before, _)| before[..] < key[..]) {
                    if let Some(value) = change
                        && !take(before.clone(), value.clone())
                    {
                        return Ok(entries);
                    }
                }
                let (key, value) = match pending.next_if(|(same, _)| same[..] == key[..]) {
                    Some((_, None)) => continue,
                    Some((key, Some(value))) => (key.clone(), value.clone()),
                    None => (key, value),
                };
                if !take(key, value) {
                    return Ok(entries);
                }
            }
            if first {
                // The keyspace is empty up to the end of this scan.
                *self.empty_below.borrow_mut() = to.to_vec();
            }
        }
        for (key, change) in pending {
            if let Some(value) = change
                && !take(key.clone(), value.clone())
            {
                break;
            }
        }
        Ok(entries)
    }

    fn last(&self, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        if from >= to {
            return Ok(None);
        }
        let pending = self
            .pending
            .range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
        let pending = pending
            .rev()
            .find_map(|(key, value)| Some((key.clone(), value.clone()?)));
        let from = pending.as_ref().map_or(from, |(key, _)| key);
        for stored in self.section.range(from, to).rev() {
            let (key, value) = stored?;
            if !self.pending.contains_key(&key[..]) {
                return Ok(Some((key, value)));
            }
        }
        Ok(pending)
    }

    fn apply(&mut self, changes: &[ChangelogRecord]) -> Result<(), StoreError> {
        let is_sorted = changes.is_sorted_by(|one, next| one.key < next.key);
        let changes = changes.iter().map(|change| (change.key.clone(), change.value.clone()));
        match is_sorted && self.pending.is_empty() {
            // A checkpoint's changes are sorted. Building a map from them takes one comparison each, and inserting them dozens.
            true => self.pending = changes.collect(),
            false => self.pending.extend(changes),
        }
        Ok(())
    }

    fn write(&mut self) -> Result<(), StoreError> {
        self.write_pending(self.end)
    }

    fn committed(&mut self, changelog_end: Offset) -> Result<(), StoreError> {
        self.write_pending(Some(changelog_end))
    }
}

impl LocalStore {
    /// Without an end offset, the store is wiped when it is next opened.
    fn write_pending(&mut self, end: Option<Offset>) -> Result<(), StoreError> {
        let mut written = self
            .pending
            .range::<[u8], _>((Bound::Included(PANES), Bound::Unbounded));
        if let Some((lowest, _)) = written.find(|(_, value)| value.is_some())
            && lowest[..] < self.empty_below.get_mut()[..]
        {
            *self.empty_below.get_mut() = lowest.to_vec();
        }
        let meta = end.map(|end| meta(self.ids, end, self.epoch.get()));
        let changes = self.pending.iter().map(|(key, value)| (&key[..], value.as_deref()));
        self.section
            .write(changes.chain(meta.as_deref().map(|meta| (META, Some(meta)))))?;
        self.pending.clear();
        self.end = end;
        Ok(())
    }
}

fn meta(ids: Ids, end: Offset, epoch: Option<LeaderEpoch>) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_slice(ids.changelog.as_bytes());
    bytes.put_slice(ids.input.as_bytes());
    bytes.put_i64(end.get());
    bytes.put_i32(epoch.map_or(-1, LeaderEpoch::get));
    bytes.freeze()
}

fn read_meta(mut bytes: &[u8]) -> Option<(Ids, Offset, Option<LeaderEpoch>)> {
    let mut id = || {
        let mut id = [0; 16];
        bytes.try_copy_to_slice(&mut id).ok()?;
        Some(TopicId::from_bytes(id))
    };
    let ids = Ids {
        changelog: id()?,
        input: id()?,
    };
    let end = Offset::from_wire(bytes.try_get_i64().ok()?)?;
    // Releases before 0.3.0 wrote no epoch.
    let epoch = bytes.try_get_i32().ok().and_then(LeaderEpoch::from_wire);
    bytes.is_empty().then_some((ids, end, epoch))
}

#[cfg(test)]
mod tests;
