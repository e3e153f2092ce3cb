//! A sorted map of changes, packed into leaves of a few kilobytes.
//!
//! An entry takes 13 bytes apart from its key and value, and a lookup reads one leaf. A tree of separately allocated keys takes
//! over 100 bytes, and has a cache miss for each comparison.
//!
//! ```text
//! fence ""  ──► | flags key value | flags key value | …      A leaf holds the keys from its fence to the next one.
//! fence "k" ──► | flags key value | …                        No leaf is empty.
//! ```

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use smallvec::SmallVec;

/// A larger leaf is split, unless it has only one entry. Unit tests need many leaves from few entries.
const LEAF_BYTES: usize = if cfg!(test) { 32 } else { 2_048 };
/// A leaf's entry in the index, whose nodes can be half empty.
const LEAF_OVERHEAD_BYTES: usize = 2 * size_of::<(Fence, Leaf)>();
/// About the square root of the entries in a leaf.
const SEARCH_STEP: usize = if cfg!(test) { 2 } else { 8 };
const HAS_VALUE: u8 = 1;
const IS_NEW: u8 = 2;
const IS_STORED: u8 = 4;

/// A key in the index. Its first bytes are also a number, which decides most comparisons without a call to `memcmp`.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Fence {
    head: u128,
    key: SmallVec<[u8; 36]>,
}

impl Fence {
    fn of(key: &[u8]) -> Self {
        Fence {
            head: u128::from_be_bytes(padded(key)),
            key: SmallVec::from_slice(key),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Change<'a> {
    /// `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    /// No older layer has the key, so removing it needs no tombstone.
    pub is_new: bool,
    /// The store has the same value.
    pub is_stored: bool,
}

pub(super) type Item<'a> = (&'a [u8], Change<'a>);

impl<'a> Change<'a> {
    /// Writing this takes a key out of a layer.
    pub(super) const ABSENT: Self = Change {
        value: None,
        is_new: true,
        is_stored: false,
    };

    pub(super) fn stored(value: &'a [u8]) -> Self {
        Change {
            value: Some(value),
            is_new: false,
            is_stored: true,
        }
    }

    pub(super) fn is_absent(self) -> bool {
        self.value.is_none() && self.is_new
    }

    fn flags(self) -> u8 {
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        flag(self.value.is_some(), HAS_VALUE) | flag(self.is_new, IS_NEW) | flag(self.is_stored, IS_STORED)
    }
}

#[derive(Default)]
pub(super) struct Layer {
    leaves: BTreeMap<Fence, Leaf>,
    size_bytes: usize,
}

impl Layer {
    /// The memory that the layer has allocated.
    pub(super) fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Change<'_>> {
        let (_, leaf) = self.leaf_of(key)?;
        Some(leaf.item(leaf.search(key).ok()?).1)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Item<'_>> {
        self.leaves.values().flat_map(Leaf::iter)
    }

    /// The entries from `from` (inclusive) to `to` (exclusive).
    pub(super) fn ascending<'a>(&'a self, from: &'a [u8], to: &'a [u8]) -> impl Iterator<Item = Item<'a>> {
        let first = self.leaf_of(from).map(|(_, leaf)| (leaf, leaf.count_below(from)));
        let first = first
            .into_iter()
            .flat_map(|(leaf, skipped)| (skipped..leaf.len()).map(|at| leaf.item(at)));
        // Most scans end in their first leaf, and then need no second search of the index.
        let later = std::iter::once_with(move || self.leaves.range((Excluded(Fence::of(from)), Unbounded)));
        let items = first.chain(later.flatten().flat_map(|(_, leaf)| leaf.iter()));
        items.take_while(move |(key, _)| *key < to)
    }

    /// Like [`Layer::ascending`], from the last entry to the first.
    pub(super) fn descending<'a>(&'a self, from: &'a [u8], to: &'a [u8]) -> impl Iterator<Item = Item<'a>> {
        let leaves = self.leaves.range(..Fence::of(to)).rev();
        let items = leaves.flat_map(move |(_, leaf)| (0..leaf.count_below(to)).rev().map(|at| leaf.item(at)));
        items.take_while(move |(key, _)| *key >= from)
    }

    /// Replaces the change of a key, which may be [absent](Change::ABSENT) before and after.
    pub(super) fn update<'a>(&mut self, key: &[u8], replace: impl FnOnce(Change<'_>) -> Change<'a>) {
        let Some((fence, leaf)) = self.leaves.range_mut(..=Fence::of(key)).next_back() else {
            let (change, mut leaf) = (replace(Change::ABSENT), Leaf::default());
            if !change.is_absent() {
                leaf.push(key, change);
            }
            return self.attach(Fence::default(), leaf);
        };
        let found = leaf.search(key);
        let change = replace(found.map_or(Change::ABSENT, |at| leaf.item(at).1));
        self.size_bytes -= leaf.size_bytes();
        leaf.splice(found, (!change.is_absent()).then_some((key, change)));
        self.size_bytes += leaf.size_bytes();
        if leaf.len() == 0 || leaf.is_overfull() {
            let fence = fence.clone();
            let leaf = self.detach(&fence);
            self.attach(fence, leaf);
        }
    }

    /// Passes the changes that the store lacks to `store`, in order. Then marks the values as stored, and drops the tombstones.
    pub(super) fn store<E>(&mut self, mut store: impl FnMut(&[u8], Option<&[u8]>) -> Result<(), E>) -> Result<(), E> {
        let has_unstored = |(_, leaf): &(&Fence, &Leaf)| leaf.iter().any(|(_, change)| !change.is_stored);
        let fences = Vec::from_iter(self.leaves.iter().filter(has_unstored).map(|(fence, _)| fence.clone()));
        for fence in fences {
            let (old, mut new) = (self.detach(&fence), Leaf::default());
            new.bytes.reserve_exact(old.bytes.len());
            new.slots.reserve_exact(old.len());
            for (key, change) in old.iter() {
                if !change.is_stored {
                    store(key, change.value)?;
                }
                change
                    .value
                    .into_iter()
                    .for_each(|value| new.push(key, Change::stored(value)));
            }
            self.attach(fence, new);
        }
        Ok(())
    }

    /// Drops the keys from `from` on.
    pub(super) fn truncate(&mut self, from: &[u8]) {
        while let Some((fence, mut leaf)) = self.pop() {
            if *fence.key < *from {
                leaf.split_off(leaf.count_below(from));
                return self.attach(fence, leaf);
            }
        }
    }

    /// Drops the highest keys until at most `bytes_max` remain. Returns the key from which it has dropped, if it has.
    pub(super) fn shrink_to(&mut self, bytes_max: usize) -> Option<Vec<u8>> {
        let dropped = std::iter::from_fn(|| (self.size_bytes > bytes_max).then(|| self.pop())?);
        dropped.last().map(|(fence, _)| fence.key.into_vec())
    }

    fn leaf_of(&self, key: &[u8]) -> Option<(&Fence, &Leaf)> {
        self.leaves.range(..=Fence::of(key)).next_back()
    }

    /// Adds a leaf, unless it is empty, and splits it as far as necessary.
    fn attach(&mut self, fence: Fence, mut leaf: Leaf) {
        if leaf.is_overfull() {
            let upper = leaf.split_off(leaf.len() / 2);
            let (below, above) = (leaf.item(leaf.len() - 1).0, upper.item(0).0);
            self.attach(Fence::of(&above[..=shared_bytes(below, above)]), upper);
            return self.attach(fence, leaf);
        }
        if leaf.len() > 0 {
            leaf.set_heads();
            self.size_bytes += fence.key.len() + leaf.size_bytes();
            self.leaves.insert(fence, leaf);
        }
    }

    fn detach(&mut self, fence: &Fence) -> Leaf {
        let leaf = self.leaves.remove(fence).expect("the fence is from the index");
        self.size_bytes -= fence.key.len() + leaf.size_bytes();
        leaf
    }

    fn pop(&mut self) -> Option<(Fence, Leaf)> {
        let fence = self.leaves.last_key_value()?.0.clone();
        let leaf = self.detach(&fence);
        Some((fence, leaf))
    }
}

/// Entries that lie one after the other. In a layer, they are sorted.
#[derive(Default)]
pub(super) struct Leaf {
    bytes: Vec<u8>,
    slots: Vec<Slot>,
    /// In a layer, all keys begin with the same bytes, at least this many.
    prefix_bytes: usize,
}

#[derive(Clone, Copy)]
struct Slot {
    /// The position of the entry's flags.
    start: u32,
    key_bytes: u32,
    /// The bytes of the key that follow the leaf's prefix. They decide most comparisons without a read of the key.
    head: u32,
}

impl Leaf {
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = Item<'_>> {
        (0..self.len()).map(|at| self.item(at))
    }

    pub(super) fn push(&mut self, key: &[u8], change: Change<'_>) {
        self.slots.push(Slot::new(self.bytes.len(), key, 0));
        self.bytes.push(change.flags());
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(change.value.unwrap_or_default());
    }

    /// Keeps a small allocation. When the two sides of a join alternate, each row is a call with an undo log of its own.
    pub(super) fn clear(&mut self) {
        if self.bytes.capacity() > LEAF_BYTES {
            *self = Leaf::default();
        }
        self.bytes.clear();
        self.slots.clear();
    }

    fn len(&self) -> usize {
        self.slots.len()
    }

    fn is_overfull(&self) -> bool {
        self.bytes.len() > LEAF_BYTES && self.len() > 1
    }

    fn size_bytes(&self) -> usize {
        LEAF_OVERHEAD_BYTES + self.bytes.capacity() + self.slots.capacity() * size_of::<Slot>()
    }

    /// Where an entry begins, or the end of the last one.
    fn start(&self, at: usize) -> usize {
        self.slots.get(at).map_or(self.bytes.len(), |slot| slot.start as usize)
    }

    fn key(&self, slot: Slot) -> &[u8] {
        &self.bytes[slot.start as usize + 1..][..slot.key_bytes as usize]
    }

    fn prefix(&self) -> &[u8] {
        &self.bytes[1..][..self.prefix_bytes]
    }

    fn item(&self, at: usize) -> Item<'_> {
        let (start, key) = (self.start(at), self.key(self.slots[at]));
        let has = |flag: u8| self.bytes[start] & flag != 0;
        let change = Change {
            value: has(HAS_VALUE).then(|| &self.bytes[start + 1 + key.len()..self.start(at + 1)]),
            is_new: has(IS_NEW),
            is_stored: has(IS_STORED),
        };
        (key, change)
    }

    /// The leaves of a large state are not in the CPU's cache. A binary search would wait for one miss after the other, but the CPU
    /// runs ahead of a loop with fixed steps, and so overlaps them.
    fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let prefix = self.prefix();
        if !key.starts_with(prefix) {
            return Err(if key < prefix { 0 } else { self.len() });
        }
        let head = self.head_of(key);
        let order = |at: usize| {
            let slot = self.slots.get(at)?;
            Some(slot.head.cmp(&head).then_with(|| self.key(*slot).cmp(key)))
        };
        let mut at = 0;
        for step in [SEARCH_STEP, 1] {
            while order(at + step - 1) == Some(Ordering::Less) {
                at += step;
            }
        }
        if order(at) == Some(Ordering::Equal) {
            Ok(at)
        } else {
            Err(at)
        }
    }

    /// The leaf must be sorted, and not empty.
    fn set_heads(&mut self) {
        self.prefix_bytes = shared_bytes(self.item(0).0, self.item(self.len() - 1).0);
        for at in 0..self.len() {
            self.slots[at].head = self.head_of(self.key(self.slots[at]));
        }
    }

    fn head_of(&self, key: &[u8]) -> u32 {
        u32::from_be_bytes(padded(key.get(self.prefix_bytes..).unwrap_or_default()))
    }

    fn count_below(&self, key: &[u8]) -> usize {
        self.search(key).unwrap_or_else(|at| at)
    }

    /// Puts `item` or nothing at the position that a search has found.
    fn splice(&mut self, found: Result<usize, usize>, item: Option<Item<'_>>) {
        let (at, after) = found.map_or_else(|at| (at, at), |at| (at, at + 1));
        // Only a new first or last key can lack the prefix.
        let is_outer = found == Err(0) || found == Err(self.len());
        let lacks_prefix = is_outer && item.is_some_and(|(key, _)| !key.starts_with(self.prefix()));
        let (start, old_end, old_length) = (self.start(at), self.start(after), self.bytes.len());
        let new_end = start + item.map_or(0, |(key, change)| 1 + key.len() + change.value.map_or(0, <[u8]>::len));
        if new_end != old_end {
            let new_length = old_length - old_end + new_end;
            reserve(&mut self.bytes, new_length);
            self.bytes.resize(old_length.max(new_length), 0);
            self.bytes.copy_within(old_end..old_length, new_end);
            self.bytes.truncate(new_length);
            let shift = narrow(new_end).wrapping_sub(narrow(old_end));
            for slot in &mut self.slots[after..] {
                slot.start = slot.start.wrapping_add(shift);
            }
        }
        let Some((key, change)) = item else {
            self.slots.drain(at..after);
            return self.release();
        };
        if found.is_err() {
            let count = self.len() + 1;
            reserve(&mut self.slots, count);
            self.slots.insert(at, Slot::new(start, key, self.head_of(key)));
        }
        self.bytes[start] = change.flags();
        let (key_part, value_part) = self.bytes[start + 1..new_end].split_at_mut(key.len());
        key_part.copy_from_slice(key);
        value_part.copy_from_slice(change.value.unwrap_or_default());
        if lacks_prefix {
            self.set_heads();
        }
        self.release();
    }

    /// Frees memory once half of it is unused.
    fn release(&mut self) {
        if self.bytes.len() < self.bytes.capacity() / 2 {
            self.bytes.shrink_to_fit();
            self.slots.shrink_to_fit();
        }
    }

    fn split_off(&mut self, at: usize) -> Leaf {
        let start = self.start(at);
        let mut upper = Leaf {
            bytes: self.bytes.split_off(start),
            slots: self.slots.split_off(at),
            prefix_bytes: self.prefix_bytes,
        };
        upper.slots.iter_mut().for_each(|slot| slot.start -= narrow(start));
        self.bytes.shrink_to_fit();
        self.slots.shrink_to_fit();
        upper
    }
}

impl Slot {
    fn new(start: usize, key: &[u8], head: u32) -> Self {
        Slot {
            start: narrow(start),
            key_bytes: narrow(key.len()),
            head,
        }
    }
}

/// The first bytes, and zeros after a shorter key. Where these differ, they sort like the keys.
#[inline]
fn padded<const N: usize>(key: &[u8]) -> [u8; N] {
    let short = || std::array::from_fn(|at| key.get(at).copied().unwrap_or(0));
    key.first_chunk().copied().unwrap_or_else(short)
}

fn shared_bytes(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

fn narrow(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("the writes of a call are bounded")
}

/// Doubling would leave a quarter of all memory unused.
fn reserve<T>(list: &mut Vec<T>, length: usize) {
    if length > list.capacity() {
        list.reserve_exact(length + length / 4 - list.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Some keys end around the last byte of a fence's head or of a slot's.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        let parts = (
            prop_oneof![Just(0), Just(3), Just(15)],
            prop::collection::vec(0..3u8, 0..4),
        );
        parts.prop_map(|(zeros, rest)| [vec![0; zeros], rest].concat())
    }

    proptest! {
        #[test]
        fn a_layer_equals_a_map(steps in prop::collection::vec((0..20u8, key(), key(), 0..50usize), 0..80)) {
            let (mut layer, mut model) = (Layer::default(), BTreeMap::new());
            let values = Vec::from_iter(0..50u8);
            for (action, key, to, length) in steps {
                match action {
                    0 => {
                        layer.truncate(&key);
                        model.split_off(&key);
                    }
                    1 => {
                        if let Some(from) = layer.shrink_to(40 * length) {
                            model.split_off(&from);
                        }
                        prop_assert!(layer.size_bytes() <= 40 * length);
                    }
                    2 => {
                        let mut unstored = model.clone().into_iter().filter(|(_, it): &(_, Change<'_>)| !it.is_stored);
                        layer.store(|key, value| {
                            let next = unstored.next().map(|(key, it)| (key, it.value));
                            prop_assert_eq!(next, Some((key.to_vec(), value)));
                            Ok(())
                        })?;
                        prop_assert!(unstored.next().is_none());
                        model.retain(|_, it| it.value.map(|value| *it = Change::stored(value)).is_some());
                    }
                    _ => {
                        let value = (action > 8).then(|| &values[length..]);
                        let change = Change { value, is_new: action % 2 == 0, is_stored: false };
                        let before = model.remove(&key).unwrap_or(Change::ABSENT);
                        model.extend((!change.is_absent()).then(|| (key.clone(), change)));
                        layer.update(&key, |found| {
                            assert_eq!(found, before);
                            change
                        });
                    }
                }
                let all = model.iter().map(|(key, change)| (&key[..], *change));
                let range = Vec::from_iter(all.clone().filter(|(it, _)| (&key[..]..&to[..]).contains(it)));
                prop_assert!(layer.iter().eq(all));
                prop_assert!(layer.ascending(&key, &to).eq(range.iter().copied()));
                prop_assert!(layer.descending(&key, &to).eq(range.into_iter().rev()));
                prop_assert_eq!(layer.get(&to), model.get(&to).copied());
            }
            layer.truncate(&[]);
            prop_assert_eq!(layer.size_bytes(), 0);
        }
    }
}
