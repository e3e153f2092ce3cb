//! The cached panes of one window. They are found by hash while the window is open, and sorted once when it closes.

use std::collections::VecDeque;
use std::hint::black_box;

use hashbrown::HashTable;
use siphasher::sip::SipHasher13;

use super::{CachedPane, Flag};

/// One list of all panes would leave up to half of its memory unused.
const CHUNK_PANES: usize = 128;
/// How many closing panes are loaded into the CPU cache together.
const PRELOADED_PANES: usize = 64;

pub(super) struct WindowPanes {
    chunks: Vec<Vec<CachedPane>>,
    /// The indexes of the panes, like the lists below.
    table: HashTable<u32>,
    /// Once the window is closing: the panes that have yet to close, by key.
    closing: Option<VecDeque<u32>>,
    /// These two lists may still name panes that have closed.
    pub(super) uncommitted: Vec<u32>,
    pub(super) unemitted: VecDeque<u32>,
    /// Whether the store may have a pane that is not here.
    pub(super) may_be_stored: bool,
}

impl WindowPanes {
    pub(super) fn new(may_be_stored: bool) -> Self {
        WindowPanes {
            chunks: Vec::new(),
            table: HashTable::new(),
            closing: None,
            uncommitted: Vec::new(),
            unemitted: VecDeque::new(),
            may_be_stored,
        }
    }

    pub(super) fn find(&self, key: &[u8], hash: u64) -> Option<u32> {
        self.table.find(hash, |&index| self.get(index).key() == key).copied()
    }

    pub(super) fn insert(&mut self, pane: CachedPane, hash: u64, hasher: &SipHasher13) -> u32 {
        assert!(!self.is_closing(), "a closed window takes no rows");
        let WindowPanes { chunks, table, .. } = self;
        let index = u32::try_from(table.len()).expect("the cache is bounded");
        let hash_of = |&index: &u32| hasher.hash(pane_at(chunks, index).key());
        if table.len() == table.capacity() {
            // The table would grow in its own order, with a cache miss for each pane.
            *table = HashTable::with_capacity(table.len() + 1);
            for earlier in 0..index {
                table.insert_unique(hash_of(&earlier), earlier, hash_of);
            }
        }
        table.insert_unique(hash, index, hash_of);
        match chunks.last_mut() {
            Some(chunk) if chunk.len() < CHUNK_PANES => chunk.push(pane),
            last => {
                // Many windows never have a second pane.
                let mut chunk = Vec::with_capacity(last.map_or(1, |_| CHUNK_PANES));
                chunk.push(pane);
                chunks.push(chunk);
            }
        }
        index
    }

    pub(super) fn get(&self, index: u32) -> &CachedPane {
        pane_at(&self.chunks, index)
    }

    pub(super) fn get_mut(&mut self, index: u32) -> &mut CachedPane {
        &mut self.chunks[index as usize / CHUNK_PANES][index as usize % CHUNK_PANES]
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &CachedPane> {
        self.chunks.iter().flatten()
    }

    /// The indexes of some panes, sorted by key.
    pub(super) fn in_key_order(&self, is_wanted: impl Fn(&CachedPane) -> bool) -> Vec<u32> {
        let wanted = self.iter().zip(0u32..).filter(|(pane, _)| is_wanted(pane));
        self.sorted(wanted.map(|(_, index)| index))
    }

    pub(super) fn sorted(&self, indexes: impl Iterator<Item = u32>) -> Vec<u32> {
        // Most comparisons are decided by the prefixes, without a cache miss for each key.
        let mut order = Vec::from_iter(indexes.map(|index| (prefix(self.get(index).key()), index)));
        order.sort_unstable_by(|(left_prefix, left), (right_prefix, right)| {
            let by_key = || self.get(*left).key().cmp(self.get(*right).key());
            left_prefix.cmp(right_prefix).then_with(by_key)
        });
        order.iter().map(|(_, index)| *index).collect()
    }

    /// Drops the other panes, which must be stored, and returns their memory.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&CachedPane) -> bool, hasher: &SipHasher13) -> usize {
        if self.iter().all(&is_kept) {
            return 0;
        }
        let chunks = std::mem::take(&mut self.chunks);
        *self = WindowPanes::new(true);
        let count = chunks.iter().flatten().filter(|pane| is_kept(pane)).count();
        self.table = HashTable::with_capacity(count);
        let mut freed_bytes = 0;
        for pane in chunks.into_iter().flatten() {
            if !is_kept(&pane) {
                assert!(!pane.is(Flag::Unstored), "only stored panes are evicted");
                freed_bytes += pane.size_bytes();
                continue;
            }
            let (hash, is_unemitted) = (hasher.hash(pane.key()), pane.is(Flag::Unemitted));
            let index = self.insert(pane, hash, hasher);
            self.unemitted.extend(is_unemitted.then_some(index));
        }
        freed_bytes
    }

    pub(super) fn is_closing(&self) -> bool {
        self.closing.is_some()
    }

    pub(super) fn begin_closing(&mut self) {
        if !self.is_closing() {
            self.table = HashTable::new();
            self.closing = Some(self.in_key_order(|pane| pane.is(Flag::HasState)).into());
        }
    }

    /// The panes that have yet to close, by key.
    pub(super) fn closing(&self) -> impl Iterator<Item = &CachedPane> {
        let groups = self.closing.iter().flat_map(|it| <[_; 2]>::from(it.as_slices()));
        groups.flat_map(|it| it.chunks(PRELOADED_PANES)).flat_map(|indexes| {
            // In key order, nearly every pane is a cache miss. In a loop that does nothing else, the misses overlap.
            let panes = indexes.iter().map(|index| self.get(*index));
            black_box(panes.clone().fold(0, |sum, pane| sum ^ pane.preload()));
            panes
        })
    }

    pub(super) fn pop_closing(&mut self) -> Option<&mut CachedPane> {
        let index = self.closing.as_mut()?.pop_front()?;
        Some(self.get_mut(index))
    }
}

fn pane_at(chunks: &[Vec<CachedPane>], index: u32) -> &CachedPane {
    &chunks[index as usize / CHUNK_PANES][index as usize % CHUNK_PANES]
}

/// The first 16 bytes of a key, padded with zeroes. A lower prefix implies a lower key.
fn prefix(key: &[u8]) -> (u64, u64) {
    let mut bytes = [0; 16];
    let length = key.len().min(bytes.len());
    bytes[..length].copy_from_slice(&key[..length]);
    let number = u128::from_be_bytes(bytes);
    ((number >> 64) as u64, number as u64)
}
