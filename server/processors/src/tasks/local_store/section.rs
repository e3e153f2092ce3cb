//! The keys of one task in the database.
//!
//! Creating a keyspace takes several syncs, so the tasks of a processor share one, with their partition as the prefix. A task
//! uses a keyspace of its own if it has one. Release 0.2.0 gave one to each task.

use std::ops::Bound;
use std::time::{Duration, Instant};

use bytes::Bytes;
use deployment::ProcessorName;
use fjall::config::PartitioningPolicy;
use fjall::{AbstractTree, Database, Keyspace, KeyspaceCreateOptions, PersistMode};
use memory::Budget;
use model::PartitionIndex;
use streams::StoreError;

use super::{META, failed};

/// The limit of fjall.
const KEY_BYTES_MAX: usize = u16::MAX as usize;
/// How many keys one write removes when a section is cleared.
pub(super) const CLEARED_KEYS_MAX: usize = 10_000;
/// A memtable that is due for a flush may grow to this part of the memory budget before writes wait.
const BUDGET_DIVISOR: u64 = 64;
/// The bounds of that limit, as multiples of the size at which the flush is due.
const EXCESS_MIN: u64 = 2;
const EXCESS_MAX: u64 = 16;
/// fjall drops the request for a flush if its queue is full. Only the next write repeats it.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(30);
const FLUSH_CHECK_INTERVAL: Duration = Duration::from_millis(2);

pub(super) struct Section {
    database: Database,
    pub(super) keyspace: Keyspace,
    /// Empty in the task's own keyspace.
    prefix: Vec<u8>,
    own_name: String,
    memtable_bytes: u64,
}

pub(super) fn keyspace(database: &Database, name: &str, memtable_bytes: u64) -> Result<Keyspace, StoreError> {
    // The filter or the index of a large table does not fit into the block cache in one piece. Each lookup would read all of it again.
    let options = || {
        KeyspaceCreateOptions::default()
            .max_memtable_size(memtable_bytes)
            .filter_block_partitioning_policy(PartitioningPolicy::all(true))
            .index_block_partitioning_policy(PartitioningPolicy::all(true))
    };
    database.keyspace(name, options).map_err(failed)
}

/// A higher limit lets tasks work on during a compaction.
fn memtable_limit_bytes(memtable_bytes: u64, budget: &Budget) -> u64 {
    let share_bytes = budget.limit_bytes() as u64 / BUDGET_DIVISOR;
    share_bytes.clamp(EXCESS_MIN * memtable_bytes, EXCESS_MAX * memtable_bytes)
}

impl Section {
    pub(super) fn open(
        database: Database,
        name: &ProcessorName,
        partition: PartitionIndex,
        memtable_bytes: u64,
    ) -> Result<Self, StoreError> {
        let own_name = format!("{name}/{partition}");
        let (used_name, prefix) = match database.keyspace_exists(&own_name) {
            true => (own_name.clone(), Vec::new()),
            false => (format!("{name}/shared"), partition.get().to_be_bytes().to_vec()),
        };
        Ok(Section {
            keyspace: keyspace(&database, &used_name, memtable_bytes)?,
            database,
            prefix,
            own_name,
            memtable_bytes,
        })
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let (key, true) = self.key(key) else { return Ok(None) };
        let stored = self.keyspace.get(key).map_err(failed)?;
        Ok(stored.map(|value| Bytes::copy_from_slice(&value)))
    }

    pub(super) fn range(
        &self,
        from: &[u8],
        to: &[u8],
    ) -> impl DoubleEndedIterator<Item = Result<(Bytes, Bytes), StoreError>> + use<> {
        // A bound that was cut is above the stored key that equals the rest of it.
        let from = match self.key(from) {
            (key, true) => Bound::Included(key),
            (key, false) => Bound::Excluded(key),
        };
        let to = match self.key(to) {
            (key, true) => Bound::Excluded(key),
            (key, false) => Bound::Included(key),
        };
        let prefix_bytes = self.prefix.len();
        self.keyspace.range((from, to)).map(move |guard| {
            let (key, value) = guard.into_inner().map_err(failed)?;
            Ok((
                Bytes::copy_from_slice(&key[prefix_bytes..]),
                Bytes::copy_from_slice(&value),
            ))
        })
    }

    /// Writes the changes atomically. `None` removes a key.
    pub(super) fn write<'a>(
        &mut self,
        changes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + Clone,
    ) -> Result<(), StoreError> {
        let leaves_no_room = |(key, _): (&[u8], _)| self.prefix.len() + key.len() > KEY_BYTES_MAX;
        if !self.prefix.is_empty() && changes.clone().any(leaves_no_room) {
            self.move_to_own_keyspace()?;
        }
        let mut batch = self.database.batch();
        for (key, value) in changes {
            let key = [&self.prefix, key].concat();
            match value {
                Some(value) => batch.insert(&self.keyspace, key, value),
                None => batch.remove(&self.keyspace, key),
            }
        }
        batch.commit().map_err(failed)?;
        self.await_room(&self.keyspace)
    }

    /// A shared keyspace cannot be deleted under the other tasks. If it cannot be read, this task leaves it.
    pub(super) fn clear(&mut self) -> Result<(), StoreError> {
        if self.prefix.is_empty() || self.remove_keys().is_err() {
            self.database.delete_keyspace(self.own_keyspace()?).map_err(failed)?;
            (self.keyspace, self.prefix) = (self.own_keyspace()?, Vec::new());
        }
        Ok(())
    }

    /// The key with its prefix, and whether that fits. If not, it is cut.
    fn key(&self, key: &[u8]) -> (Vec<u8>, bool) {
        let room = KEY_BYTES_MAX - self.prefix.len();
        ([&self.prefix, &key[..key.len().min(room)]].concat(), key.len() <= room)
    }

    fn own_keyspace(&self) -> Result<Keyspace, StoreError> {
        keyspace(&self.database, &self.own_name, self.memtable_bytes)
    }

    /// [`META`] sorts last, so half a copy is not taken for a valid store.
    fn move_to_own_keyspace(&mut self) -> Result<(), StoreError> {
        let own = self.own_keyspace()?;
        for guard in self.keyspace.prefix(&self.prefix) {
            let (key, value) = guard.into_inner().map_err(failed)?;
            own.insert(&key[self.prefix.len()..], value).map_err(failed)?;
            self.await_room(&own)?;
        }
        self.remove_keys()?;
        (self.keyspace, self.prefix) = (own, Vec::new());
        Ok(())
    }

    /// [`META`] goes first, so the rest is not taken for a valid store.
    fn remove_keys(&self) -> Result<(), StoreError> {
        self.keyspace.remove(self.key(META).0).map_err(failed)?;
        let mut keys = self.keyspace.prefix(&self.prefix).peekable();
        while keys.peek().is_some() {
            let mut batch = self.database.batch();
            for guard in keys.by_ref().take(CLEARED_KEYS_MAX) {
                batch.remove(&self.keyspace, guard.key().map_err(failed)?);
            }
            batch.commit().map_err(failed)?;
            self.await_room(&self.keyspace)?;
        }
        Ok(())
    }

    /// While fjall's thread is busy with a compaction or a slow disk, it lets a full memtable grow without limit.
    fn await_room(&self, keyspace: &Keyspace) -> Result<(), StoreError> {
        let deadline = Instant::now() + FLUSH_WAIT_MAX;
        let limit_bytes = memtable_limit_bytes(self.memtable_bytes, Budget::of_process());

        while keyspace.tree.active_memtable().size() > limit_bytes && Instant::now() < deadline {
            // This fails once an error has ended that thread.
            self.database.persist(PersistMode::Buffer).map_err(failed)?;
            std::thread::sleep(FLUSH_CHECK_INTERVAL);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_a_memtable_follows_the_memory_budget() {
        let limit_mib = |budget_mib: usize| memtable_limit_bytes(8 << 20, &Budget::new(budget_mib << 20)) >> 20;

        assert_eq!([256, 2048, 65_536].map(limit_mib), [16, 32, 128]);
    }

    #[test]
    fn writes_wait_while_a_full_memtable_is_not_flushed() {
        const MEMTABLE_BYTES: u64 = 12_500;
        const VALUE: [u8; 10_000] = [7; 10_000];
        let limit_bytes = memtable_limit_bytes(MEMTABLE_BYTES, Budget::of_process());

        // The test takes the part of fjall's thread.
        let folder = tempfile::tempdir().unwrap();
        let database = Database::builder(&folder).worker_threads_unchecked(0).open().unwrap();
        let name = ProcessorName::new("p").unwrap();
        let mut section = Section::open(database, &name, PartitionIndex::new(0), MEMTABLE_BYTES).unwrap();
        let keyspace = section.keyspace.clone();

        let writer = std::thread::spawn(move || {
            for key in 0..50u8 {
                section.write([(&[key][..], Some(&VALUE[..]))].into_iter()).unwrap();
            }
            section
        });
        let mut largest_bytes = 0;
        loop {
            let is_done = writer.is_finished();
            let size_bytes = keyspace.tree.active_memtable().size();
            largest_bytes = largest_bytes.max(size_bytes);
            if is_done {
                break;
            }
            if size_bytes > limit_bytes {
                keyspace.rotate_memtable().unwrap();
            }
            std::thread::sleep(Duration::from_millis(50));
        }

        assert!(largest_bytes < limit_bytes + 2 * VALUE.len() as u64, "{largest_bytes}");
        assert_eq!(writer.join().unwrap().range(&[0], META).count(), 50);
    }
}
