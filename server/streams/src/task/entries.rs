//! Ordered key-value state with timers, for operators that look up the history of one key.
//!
//! ```text
//! write ──► uncommitted ──commit──► unstored ──checkpoint──► local store
//!              ▲ an undo log takes back the writes of a failed call
//! ```
//!
//! A read sees the newest layer that has the key. An entry that is inserted and removed between two commits never
//! reaches the changelog.
//!
//! While the whole state fits into the cache, a checkpoint leaves it in `unstored` too, and no read goes to the store.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use bytes::Bytes;
use model::Timestamp;
use plugin::state::{Clock, StateEntry, StatePage, StateQuery};

use super::entry_format::{Key, Parts, Stored, read_timer_key, timer_key, timer_kind};
use super::work::Setback;
use super::{Limits, QueryError};
use crate::changelog::{ChangelogError, ChangelogRecord, ENTRY, record_bytes};
use crate::store::{MemoryStore, STORE_WRITE_BYTES_MAX, ScanLimit, Store, StoreError};

/// The memory of a change apart from its record.
const CHANGE_OVERHEAD_BYTES: usize = 128;
/// The limit of a page of a query.
pub(super) const PAGE_BYTES_MAX: usize = 4 << 20;

/// The timers that one read of the store fetches.
const TIMER_PAGE: ScanLimit = ScanLimit {
    entries: 128,
    bytes: 16 << 10,
};

const LOAD_PAGE: ScanLimit = ScanLimit {
    entries: 1024,
    bytes: 1 << 20,
};

/// Which layers a read needs. A read of the store costs many times more than one of the others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Layers {
    /// The store has no other key in the range.
    InMemory,
    All,
}

type Layer = BTreeMap<Bytes, Change>;

#[derive(Clone)]
struct Change {
    value: Option<Bytes>,
    /// No older layer has the key, so removing it needs no tombstone.
    is_new: bool,
    /// The store has the same value.
    is_stored: bool,
}

pub(super) struct Entries {
    pub store: Box<dyn Store>,
    uncommitted: Layer,
    uncommitted_bytes: usize,
    unstored: Layer,
    unstored_bytes: usize,
    /// The layers in which reads find everything.
    complete: Layers,
    /// What `uncommitted` held before each write of the current call.
    undo: Vec<(Bytes, Option<Change>)>,
    /// The size of the current call's writes, and of the largest one.
    written_bytes: (usize, usize),
    /// By clock: no timer has a lower key. `None` if there is no timer. Scans start here to skip removed timers.
    first_timers: [Option<Bytes>; 2],
    first_timers_before_call: [Option<Bytes>; 2],
    /// By clock: the store's next timers. `None` if it has no more.
    stored_timers: [Option<VecDeque<Bytes>>; 2],
}

impl Default for Entries {
    fn default() -> Self {
        Entries {
            store: Box::new(MemoryStore::new()),
            uncommitted: Layer::new(),
            uncommitted_bytes: 0,
            unstored: Layer::new(),
            unstored_bytes: 0,
            complete: Layers::InMemory,
            undo: Vec::new(),
            written_bytes: (0, 0),
            first_timers: [None, None],
            first_timers_before_call: [None, None],
            stored_timers: unread_timers(),
        }
    }
}

impl Entries {
    /// Loads the state if it takes no more memory than `bytes_max`.
    pub(super) fn restored(store: Box<dyn Store>, bytes_max: usize) -> Result<Self, StoreError> {
        let first = |clock| {
            let found = store.scan(
                &[timer_kind(clock)],
                &[timer_kind(clock) + 1],
                ScanLimit { entries: 1, bytes: 0 },
            );
            found.map(|mut found| found.pop().map(|(key, _)| key))
        };
        let mut entries = Entries {
            first_timers: [first(Clock::EventTime)?, first(Clock::WallClock)?],
            store,
            ..Entries::default()
        };
        for kind in [ENTRY, timer_kind(Clock::EventTime), timer_kind(Clock::WallClock)] {
            let mut from = Bytes::copy_from_slice(&[kind]);
            while let page @ [.., (last, _)] = &entries.store.scan(&from, &[kind + 1], LOAD_PAGE)?[..] {
                from = successor(last);
                for (key, value) in page {
                    entries.unstored_bytes += record_bytes(key, Some(value));
                    // A shared buffer could hold far more memory than is counted.
                    let (value, is_new, is_stored) = (Some(Bytes::copy_from_slice(value)), false, true);
                    entries.unstored.insert(
                        Bytes::copy_from_slice(key),
                        Change {
                            value,
                            is_new,
                            is_stored,
                        },
                    );
                }
                if entries.memory_bytes() > bytes_max {
                    entries.evict();
                    return Ok(entries);
                }
            }
        }
        Ok(entries)
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Stored>, StoreError> {
        Ok(self.get_bytes(key)?.map(Stored::decode).transpose()?)
    }

    fn get_bytes(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match self.uncommitted.get(key).or_else(|| self.unstored.get(key)) {
            Some(change) => Ok(change.value.clone()),
            None if self.complete == Layers::InMemory => Ok(None),
            None => self.store.get(key),
        }
    }

    /// The first entries from `from` (inclusive) to `to` (exclusive), within `limit`.
    pub(super) fn scan(&self, from: &[u8], to: &[u8], limit: ScanLimit) -> Result<Vec<(Bytes, Stored)>, StoreError> {
        self.scan_in(Layers::All, from, to, limit)
    }

    pub(super) fn scan_in(
        &self,
        layers: Layers,
        from: &[u8],
        to: &[u8],
        limit: ScanLimit,
    ) -> Result<Vec<(Bytes, Stored)>, StoreError> {
        let decode = |(key, value)| Ok((key, Stored::decode(value)?));
        self.scan_bytes(layers, from, to, limit)?
            .into_iter()
            .map(decode)
            .collect()
    }

    /// The last entry from `from` (inclusive) to `to` (exclusive).
    pub(super) fn last(&self, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Stored)>, StoreError> {
        self.last_in(Layers::All, from, to)
    }

    pub(super) fn last_in(
        &self,
        layers: Layers,
        from: &[u8],
        to: &[u8],
    ) -> Result<Option<(Bytes, Stored)>, StoreError> {
        let mut to = Bytes::copy_from_slice(to);
        while *from < *to {
            let stored = match layers.min(self.complete) {
                Layers::All => self.store.last(from, &to)?,
                Layers::InMemory => None,
            };
            let start = stored.as_ref().map_or(from, |(key, _)| key);
            let changes = overlay(
                changes(&self.uncommitted, start, &to).rev(),
                changes(&self.unstored, start, &to).rev(),
                true,
            );
            let oldest = stored.iter().map(|(key, value)| (key, Some(value)));
            if let Some((key, value)) = overlay(changes, oldest, true).find_map(|(key, value)| Some((key, value?))) {
                return Ok(Some((key.clone(), Stored::decode(value.clone())?)));
            }
            // The store's last entry has been removed since.
            let Some((key, _)) = stored else { break };
            to = key;
        }
        Ok(None)
    }

    /// Adds an entry whose key is absent.
    pub(super) fn insert(&mut self, key: &[u8], value: &Stored) {
        self.write(Bytes::copy_from_slice(key), Some(value.encode()), true);
    }

    pub(super) fn put(&mut self, key: &[u8], value: &Stored) {
        self.write(Bytes::copy_from_slice(key), Some(value.encode()), false);
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        self.write(Bytes::copy_from_slice(key), None, false);
    }

    /// Adds a timer for an entry. The entry must not have a timer with the same time.
    pub(super) fn set_timer(&mut self, clock: Clock, due: i64, entry: &[u8]) {
        let key = timer_key(clock, due, entry);
        let first = &mut self.first_timers[clock as usize];
        if first.as_ref().is_none_or(|first| key < *first) {
            *first = Some(key.clone());
        }
        self.write(key, Some(Bytes::new()), true);
    }

    /// Adds a timer that the entry may have already.
    pub(super) fn set_timer_again(&mut self, clock: Clock, due: i64, entry: &[u8]) {
        self.cancel_timer(clock, due, entry);
        self.set_timer(clock, due, entry);
    }

    pub(super) fn has_timer(&self, clock: Clock, due: i64, entry: &[u8]) -> Result<bool, StoreError> {
        Ok(self.get_bytes(&timer_key(clock, due, entry))?.is_some())
    }

    pub(super) fn cancel_timer(&mut self, clock: Clock, due: i64, entry: &[u8]) {
        self.write(timer_key(clock, due, entry), None, false);
    }

    /// The time and the entry of the earliest timer, if it is due by `until`.
    pub(super) fn first_timer(
        &mut self,
        clock: Clock,
        until: Timestamp,
    ) -> Result<Option<(Timestamp, Bytes)>, StoreError> {
        let Some(from) = self.first_timers[clock as usize].clone() else {
            return Ok(None);
        };
        if read_timer_key(&from)?.0 > until {
            return Ok(None);
        }
        let (stored, end) = (self.first_stored_timer(clock, &from)?, [timer_kind(clock) + 1]);
        let one = ScanLimit { entries: 1, bytes: 0 };
        let mut earlier = self.scan_bytes(Layers::InMemory, &from, stored.as_deref().unwrap_or(&end), one)?;
        let first = earlier.pop().map(|(key, _)| key).or(stored);
        let timer = first.as_ref().map(read_timer_key).transpose()?;
        self.first_timers[clock as usize] = first;
        Ok(timer.filter(|(due, _)| *due <= until))
    }

    /// The store's first timer from `from` on that has not been cancelled since.
    fn first_stored_timer(&mut self, clock: Clock, from: &Bytes) -> Result<Option<Bytes>, StoreError> {
        if self.complete == Layers::InMemory {
            return Ok(None);
        }
        let mut from = from.clone();
        while let Some(timers) = &mut self.stored_timers[clock as usize] {
            let Some(key) = timers.front() else {
                let page = self.store.scan(&from, &[timer_kind(clock) + 1], TIMER_PAGE)?;
                let keys = VecDeque::from_iter(page.into_iter().map(|(key, _)| key));
                self.stored_timers[clock as usize] = Some(keys).filter(|it| !it.is_empty());
                continue;
            };
            let change = self.uncommitted.get(key).or_else(|| self.unstored.get(key));
            if change.is_none_or(|it| it.value.is_some()) {
                return Ok(Some(key.clone()));
            }
            from = from.max(successor(key));
            timers.pop_front();
        }
        Ok(None)
    }

    pub(super) fn next_event_timer(&mut self) -> Result<Option<Timestamp>, StoreError> {
        let first = self.first_timer(Clock::EventTime, Timestamp::from_millis(i64::MAX))?;
        Ok(first.map(|(due, _)| due))
    }

    /// No wall-clock timer is due before this time.
    pub(super) fn next_wall_timer(&self) -> Option<Timestamp> {
        let first = self.first_timers[Clock::WallClock as usize].as_ref()?;
        Some(read_timer_key(first).ok()?.0)
    }

    /// Keeps the writes so far, and starts a call whose writes can be taken back.
    pub(super) fn begin_call(&mut self) {
        self.undo.clear();
        self.written_bytes = (0, 0);
        self.first_timers_before_call = self.first_timers.clone();
    }

    pub(super) fn roll_back(&mut self) {
        while let Some((key, before)) = self.undo.pop() {
            self.replace(key, before);
        }
        (self.first_timers, self.stored_timers) = (self.first_timers_before_call.clone(), unread_timers());
        self.written_bytes = (0, 0);
    }

    /// The changelog bytes that the current call has written.
    pub(super) fn written_bytes(&self) -> usize {
        self.written_bytes.0
    }

    /// The writes of a call must fit into a commit beside the earlier ones.
    pub(super) fn check_call(&self, limits: &Limits) -> Result<(), Setback> {
        let (total, largest) = self.written_bytes;
        let checks = [(largest, limits.pane_bytes), (total, limits.call_state_bytes())];
        match checks.into_iter().find(|(size, limit)| size > limit) {
            Some((size, limit)) => Err(Setback::TooLarge(format!(
                "the row's state needs {size} bytes, the limit is {limit}"
            ))),
            None => Ok(()),
        }
    }

    pub(super) fn uncommitted_bytes(&self) -> usize {
        self.uncommitted_bytes
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let changes = self.uncommitted.len() + self.unstored.len();
        self.uncommitted_bytes + self.unstored_bytes + changes * CHANGE_OVERHEAD_BYTES
    }

    /// Adds the entries that have changed to a commit.
    pub(super) fn commit(&mut self, records: &mut Vec<ChangelogRecord>) {
        self.begin_call();
        records.reserve(self.uncommitted.len());
        for (key, mut change) in std::mem::take(&mut self.uncommitted) {
            records.push(ChangelogRecord {
                key: key.clone(),
                value: change.value.clone(),
            });
            if let Some(older) = self.unstored.remove(&key) {
                self.unstored_bytes -= record_bytes(&key, older.value.as_deref());
                change.is_new = older.is_new;
            }
            if change.value.is_some() || !change.is_new {
                self.unstored_bytes += record_bytes(&key, change.value.as_deref());
                self.unstored.insert(key, change);
            }
        }
        self.uncommitted_bytes = 0;
    }

    /// Writes the committed changes to the store. The state stays in memory if it is complete there and within `bytes_max`.
    pub(super) fn checkpoint(&mut self, bytes_max: usize) -> Result<(), StoreError> {
        let mut buffered_bytes = 0;
        for (key, change) in self.unstored.iter_mut().filter(|(_, it)| !it.is_stored) {
            let (key, value) = (key.clone(), change.value.clone());
            (change.is_new, change.is_stored) = (false, true);
            let size_bytes = record_bytes(&key, value.as_deref());
            buffered_bytes += size_bytes;
            self.unstored_bytes -= if value.is_none() { size_bytes } else { 0 };
            self.store.apply(&[ChangelogRecord { key, value }])?;
            if buffered_bytes >= STORE_WRITE_BYTES_MAX {
                self.store.write()?;
                buffered_bytes = 0;
            }
        }
        if self.complete == Layers::InMemory {
            self.unstored.retain(|_, it| it.value.is_some());
        }
        if self.complete == Layers::All || self.memory_bytes() > bytes_max {
            self.evict();
        }
        Ok(())
    }

    /// Frees the entries that are in the store, which must be all.
    fn evict(&mut self) {
        (self.unstored, self.unstored_bytes) = (Layer::new(), 0);
        (self.complete, self.stored_timers) = (Layers::All, unread_timers());
    }

    /// Answers a query for the entries whose keys continue `prefix` with the user's key. `show` gets the remaining parts
    /// of the key, and may hide an entry.
    pub(super) fn page(
        &self,
        prefix: Key,
        query: &StateQuery,
        show: impl Fn(Parts<'_>, Stored) -> Result<Option<StateEntry>, ChangelogError>,
    ) -> Result<StatePage, QueryError> {
        if query.cursor.as_ref().is_some_and(|cursor| !cursor.starts_with(&prefix)) {
            return Err(QueryError::Cursor);
        }
        let (from, to) = prefix.range(&query.keys);
        let from = query.cursor.as_deref().unwrap_or_default().max(&from);
        let found = self.scan(
            from,
            &to,
            ScanLimit {
                entries: query.limit,
                bytes: PAGE_BYTES_MAX,
            },
        )?;
        let mut page = StatePage::default();
        if let Some((last, _)) = found.last() {
            let after = successor(last);
            let more = self.scan_bytes(Layers::All, &after, &to, ScanLimit { entries: 1, bytes: 0 })?;
            page.next = (!more.is_empty()).then_some(after);
        }
        for (key, stored) in found {
            let entry = Parts::of(&key).and_then(|parts| show(parts, stored));
            page.entries.extend(entry.map_err(StoreError::from)?);
        }
        Ok(page)
    }

    fn scan_bytes(
        &self,
        layers: Layers,
        from: &[u8],
        to: &[u8],
        limit: ScanLimit,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let (mut found, mut bytes) = (Vec::new(), 0);
        let mut from = Bytes::copy_from_slice(from);
        while *from < *to && found.len() < limit.entries {
            let page = match layers.min(self.complete) {
                Layers::All => self.store.scan(&from, to, limit)?,
                Layers::InMemory => Vec::new(),
            };
            // After a page, the store may have more entries that come before the next change.
            let end = page
                .last()
                .map_or_else(|| Bytes::copy_from_slice(to), |(last, _)| successor(last));
            let changes = overlay(
                changes(&self.uncommitted, &from, &end),
                changes(&self.unstored, &from, &end),
                false,
            );
            let stored = page.iter().map(|(key, value)| (key, Some(value)));
            for (key, value) in overlay(changes, stored, false).filter_map(|(key, value)| Some((key, value?))) {
                bytes += key.len() + value.len();
                if found.len() == limit.entries || (bytes > limit.bytes && !found.is_empty()) {
                    return Ok(found);
                }
                found.push((key.clone(), value.clone()));
            }
            from = end;
        }
        Ok(found)
    }

    fn write(&mut self, key: Bytes, value: Option<Bytes>, is_absent: bool) {
        let size_bytes = record_bytes(&key, value.as_deref());
        self.written_bytes = (self.written_bytes.0 + size_bytes, self.written_bytes.1.max(size_bytes));
        let is_new = self.uncommitted.get(&key).map_or(is_absent, |change| change.is_new);
        let change = (value.is_some() || !is_new).then_some(Change {
            value,
            is_new,
            is_stored: false,
        });
        let before = self.replace(key.clone(), change);
        self.undo.push((key, before));
    }

    fn replace(&mut self, key: Bytes, change: Option<Change>) -> Option<Change> {
        let size = |change: &Option<Change>| change.as_ref().map_or(0, |it| record_bytes(&key, it.value.as_deref()));
        self.uncommitted_bytes += size(&change);
        let before = match change {
            Some(change) => self.uncommitted.insert(key.clone(), change),
            None => self.uncommitted.remove(&key),
        };
        self.uncommitted_bytes -= size(&before);
        before
    }
}

fn unread_timers() -> [Option<VecDeque<Bytes>>; 2] {
    [Some(VecDeque::new()), Some(VecDeque::new())]
}

/// The lowest key above `key`.
pub(super) fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// A key and its value, or `None` if it is removed.
type Item<'a> = (&'a Bytes, Option<&'a Bytes>);

fn changes<'a>(layer: &'a Layer, from: &[u8], to: &[u8]) -> impl DoubleEndedIterator<Item = Item<'a>> + use<'a> {
    let changes = layer.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
    changes.map(|(key, change)| (key, change.value.as_ref()))
}

/// Merges two sorted layers. Where both have a key, `newer` wins.
fn overlay<'a>(
    newer: impl Iterator<Item = Item<'a>>,
    older: impl Iterator<Item = Item<'a>>,
    is_descending: bool,
) -> impl Iterator<Item = Item<'a>> {
    let (mut newer, mut older) = (newer.peekable(), older.peekable());
    std::iter::from_fn(move || {
        let (Some((new, _)), Some((old, _))) = (newer.peek(), older.peek()) else {
            return newer.next().or_else(|| older.next());
        };
        let order = if is_descending { old.cmp(new) } else { new.cmp(old) };
        let hidden = older.next_if(|_| order.is_ge());
        newer.next_if(|_| order.is_le()).or(hidden)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]

        #[test]
        fn the_layers_and_the_changelog_equal_one_map(steps in prop::collection::vec((0..12u8, 0..8u8, 0..9u8), 0..50)) {
            let (mut entries, mut changelog) = (Entries::default(), Vec::new());
            let (mut model, mut before_call) = (BTreeMap::new(), BTreeMap::new());
            for (time, (action, key, to)) in (0..).zip(steps) {
                let value = Stored::new(time, None);
                match action {
                    0..5 if model.insert(key, value.clone()).is_none() && action < 3 => entries.insert(&[key], &value),
                    0..5 => entries.put(&[key], &value),
                    5..8 => {
                        model.remove(&key);
                        entries.remove(&[key]);
                    }
                    8 => {
                        model.clone_from(&before_call);
                        entries.roll_back();
                    }
                    9 => entries.begin_call(),
                    _ => entries.commit(&mut changelog),
                }
                if action == 11 {
                    let bytes_max = usize::from(to) * CHANGE_OVERHEAD_BYTES;
                    entries.checkpoint(bytes_max).unwrap();
                    prop_assert!(entries.memory_bytes() <= bytes_max);
                }
                if action >= 9 {
                    before_call.clone_from(&model);
                }
                let range = model.iter().filter(|(it, _)| (key / 2..to).contains(*it));
                let range: Vec<_> = range.map(|(key, value)| (Bytes::from(vec![*key]), value.clone())).collect();
                let found = entries.scan(&[key / 2], &[to], ScanLimit { entries: 3, bytes: 99 }).unwrap();
                prop_assert_eq!(&found[..], &range[..range.len().min(3)]);
                prop_assert_eq!(entries.last(&[key / 2], &[to]).unwrap(), range.last().cloned());
                prop_assert_eq!(entries.get(&[key]).unwrap(), model.get(&key).cloned());
            }
            entries.commit(&mut changelog);
            let mut restored = Entries::default();
            restored.evict();
            restored.store.apply(&changelog).unwrap();
            for key in 0..8 {
                prop_assert_eq!(restored.get(&[key]).unwrap(), model.get(&key).cloned());
            }
        }
    }
}
