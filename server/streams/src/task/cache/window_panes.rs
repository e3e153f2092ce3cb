//! The cached panes of one window. They are found by hash while the window is open, and sorted once when it closes.

use std::collections::VecDeque;

use hashbrown::HashTable;

use super::CachedPane;

pub(super) struct WindowPanes {
    panes: Vec<CachedPane>,
    /// Indexes into `panes`, like the lists below.
    table: HashTable<u32>,
    /// Once the window is closing: how many of the first panes have closed.
    closed: Option<usize>,
    /// These two lists may still name panes that have closed.
    pub(super) uncommitted: Vec<u32>,
    pub(super) unemitted: VecDeque<u32>,
    /// Whether the store may have a pane that is not here.
    pub(super) may_be_stored: bool,
}

impl WindowPanes {
    pub(super) fn new(may_be_stored: bool) -> Self {
        WindowPanes {
            panes: Vec::new(),
            table: HashTable::new(),
            closed: None,
            uncommitted: Vec::new(),
            unemitted: VecDeque::new(),
            may_be_stored,
        }
    }

    pub(super) fn find(&self, key: &[u8], hash: u64) -> Option<u32> {
        self.table.find(hash, |&index| self.get(index).key() == key).copied()
    }

    pub(super) fn insert(&mut self, pane: CachedPane) -> u32 {
        assert!(!self.is_closing(), "a closed window takes no rows");
        let index = u32::try_from(self.panes.len()).expect("the cache is bounded");
        let WindowPanes { panes, table, .. } = self;
        table.insert_unique(pane.hash, index, |&index| panes[index as usize].hash);
        panes.push(pane);
        index
    }

    pub(super) fn get(&self, index: u32) -> &CachedPane {
        &self.panes[index as usize]
    }

    pub(super) fn get_mut(&mut self, index: u32) -> &mut CachedPane {
        &mut self.panes[index as usize]
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &CachedPane> {
        self.panes.iter()
    }

    /// The indexes of some panes, sorted by key.
    pub(super) fn in_key_order(&self, is_wanted: impl Fn(&CachedPane) -> bool) -> Vec<u32> {
        // Most comparisons are decided by the prefixes, without a cache miss for each key.
        let wanted = self.iter().zip(0u32..).filter(|(pane, _)| is_wanted(pane));
        let mut order = Vec::from_iter(wanted.map(|(pane, index)| (prefix(pane.key()), index)));
        order.sort_unstable_by(|(left_prefix, left), (right_prefix, right)| {
            let by_key = || self.get(*left).key().cmp(self.get(*right).key());
            left_prefix.cmp(right_prefix).then_with(by_key)
        });
        order.into_iter().map(|(_, index)| index).collect()
    }

    /// Drops the other panes, which must be stored, and returns their memory.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&CachedPane) -> bool) -> usize {
        if self.iter().all(&is_kept) {
            return 0;
        }
        let mut freed_bytes = 0;
        for pane in std::mem::replace(self, WindowPanes::new(true)).panes {
            if !is_kept(&pane) {
                assert!(!pane.is_unstored, "only stored panes are evicted");
                freed_bytes += pane.size_bytes();
            } else if pane.is_unemitted {
                let index = self.insert(pane);
                self.unemitted.push_back(index);
            } else {
                self.insert(pane);
            }
        }
        freed_bytes
    }

    pub(super) fn is_closing(&self) -> bool {
        self.closed.is_some()
    }

    /// Moves the panes into the order of their keys. Closing visits each pane twice, and a sorted list of indexes would
    /// cost a cache miss both times.
    pub(super) fn begin_closing(&mut self) {
        if self.is_closing() {
            return;
        }
        (self.table, self.closed) = (HashTable::new(), Some(0));
        let order = self.in_key_order(|_| true);
        let mut moved_to = vec![0; order.len()];
        for (from, to) in order.iter().zip(0..) {
            moved_to[*from as usize] = to;
        }
        for index in self.uncommitted.iter_mut().chain(&mut self.unemitted) {
            *index = moved_to[*index as usize];
        }
        let take = |from| std::mem::replace(self.get_mut(from), CachedPane::new(&[], 0));
        self.panes = order.into_iter().map(take).collect();
    }

    /// The panes that have yet to close, by key.
    pub(super) fn closing(&self) -> impl Iterator<Item = &CachedPane> {
        let rest = self.closed.map_or(&[][..], |closed| &self.panes[closed..]);
        rest.iter().filter(|pane| pane.state().is_some())
    }

    pub(super) fn pop_closing(&mut self) -> Option<&mut CachedPane> {
        let closed = self.closed.as_mut()?;
        *closed += self.panes[*closed..].iter().position(|pane| pane.state().is_some())? + 1;
        Some(&mut self.panes[*closed - 1])
    }
}

/// The first 16 bytes of a key, padded with zeroes. A lower prefix implies a lower key.
fn prefix(key: &[u8]) -> (u64, u64) {
    let mut bytes = [0; 16];
    let length = key.len().min(bytes.len());
    bytes[..length].copy_from_slice(&key[..length]);
    let number = u128::from_be_bytes(bytes);
    ((number >> 64) as u64, number as u64)
}
