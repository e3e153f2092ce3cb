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
//! A checkpoint leaves as much of the state in `unstored` as fits, from the lowest key on. Only reads of higher keys go to the
//! store. Timers have the highest keys and so leave first, which suits them: they are read in order.

mod layer;

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use model::Timestamp;
use plugin::state::{Clock, StateEntry, StatePage, StateQuery};

use super::entry_format::{Key, Parts, Stored, read_timer_key, timer_key, timer_kind};
use super::setback::Setback;
use super::{Limits, QueryError};
use crate::changelog::{ChangelogError, ChangelogRecord, ENTRY, WALL_TIMER, record_bytes};
use crate::store::{MemoryStore, STORE_WRITE_BYTES_MAX, ScanLimit, Store, StoreError};
use layer::{Change, Item, Layer, Leaf};

/// The lowest key above all entries and timers.
const END: &[u8] = &[WALL_TIMER + 1];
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
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layers {
    /// The store has no other key in the range.
    InMemory,
    All,
}

pub(super) struct Entries {
    pub store: Box<dyn Store>,
    uncommitted: Layer,
    uncommitted_bytes: usize,
    unstored: Layer,
    /// The store has no key below this one that `unstored` lacks.
    complete_below: Vec<u8>,
    /// What `uncommitted` held before each write of the current call.
    undo: Leaf,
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
            uncommitted: Layer::default(),
            uncommitted_bytes: 0,
            unstored: Layer::default(),
            complete_below: END.to_vec(),
            undo: Leaf::default(),
            written_bytes: (0, 0),
            first_timers: [None, None],
            first_timers_before_call: [None, None],
            stored_timers: unread_timers(),
        }
    }
}

impl Entries {
    /// Loads as much of the state as fits into `bytes_max`.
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
            complete_below: vec![ENTRY],
            ..Entries::default()
        };
        entries.load(bytes_max)?;
        Ok(entries)
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Stored>, StoreError> {
        Ok(self.get_bytes(key)?.map(Stored::decode).transpose()?)
    }

    pub(super) fn contains(&self, key: &[u8]) -> Result<bool, StoreError> {
        match self.change(key) {
            Some(change) => Ok(change.value.is_some()),
            None => Ok(*key >= *self.complete_below && self.store.get(key)?.is_some()),
        }
    }

    fn get_bytes(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match self.change(key) {
            Some(change) => Ok(change.value.map(Bytes::copy_from_slice)),
            None if *key < *self.complete_below => Ok(None),
            None => self.store.get(key),
        }
    }

    fn change(&self, key: &[u8]) -> Option<Change<'_>> {
        self.uncommitted.get(key).or_else(|| self.unstored.get(key))
    }

    /// Whether a read of keys below `to` must ask the store.
    fn needs_store(&self, layers: Layers, to: &[u8]) -> bool {
        layers == Layers::All && *to > *self.complete_below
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
        let Some((key, value)) = self.last_bytes(layers, from, to)? else {
            return Ok(None);
        };
        Ok(Some((key, Stored::decode(value)?)))
    }

    fn last_bytes(&self, layers: Layers, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        let mut removed: Option<Bytes> = None;
        loop {
            let to = removed.as_deref().unwrap_or(to);
            let stored = match from < to && self.needs_store(layers, to) {
                true => self.store.last(from, to)?,
                false => None,
            };
            let start = stored.as_ref().map_or(from, |(key, _)| key);
            let changes = overlay(
                self.uncommitted.descending(start, to),
                self.unstored.descending(start, to),
                true,
            );
            if let Some((key, value)) = overlay(changes, items(stored.as_slice()), true).find_map(present) {
                return Ok(Some((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value))));
            }
            // The store's last entry has been removed since.
            let Some((key, _)) = stored else { return Ok(None) };
            removed = Some(key);
        }
    }

    /// Adds an entry whose key is absent.
    pub(super) fn insert(&mut self, key: &[u8], value: &Stored) {
        self.write(key, Some(&value.encode()), true);
    }

    pub(super) fn put(&mut self, key: &[u8], value: &Stored) {
        self.write(key, Some(&value.encode()), false);
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        self.write(key, None, false);
    }

    /// Adds a timer for an entry. The entry must not have a timer with the same time.
    pub(super) fn set_timer(&mut self, clock: Clock, due: i64, entry: &[u8]) {
        let key = timer_key(clock, due, entry);
        let first = &mut self.first_timers[clock as usize];
        if first.as_ref().is_none_or(|first| key < *first) {
            *first = Some(key.clone());
        }
        self.write(&key, Some(&[]), true);
    }

    /// Adds a timer that the entry may have already.
    pub(super) fn set_timer_again(&mut self, clock: Clock, due: i64, entry: &[u8]) {
        self.cancel_timer(clock, due, entry);
        self.set_timer(clock, due, entry);
    }

    pub(super) fn has_timer(&self, clock: Clock, due: i64, entry: &[u8]) -> Result<bool, StoreError> {
        self.contains(&timer_key(clock, due, entry))
    }

    pub(super) fn cancel_timer(&mut self, clock: Clock, due: i64, entry: &[u8]) {
        self.write(&timer_key(clock, due, entry), None, false);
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
        if !self.needs_store(Layers::All, &[timer_kind(clock) + 1]) {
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

    pub(super) fn last_event_timer(&self) -> Result<Option<Timestamp>, StoreError> {
        let kind = timer_kind(Clock::EventTime);
        let Some((key, _)) = self.last_bytes(Layers::All, &[kind], &[kind + 1])? else {
            return Ok(None);
        };
        Ok(Some(read_timer_key(&key)?.0))
    }

    /// The latest time that `time_of` gives for any event-time timer, from its due time and its entry.
    pub(super) fn latest_of_event_timers(
        &self,
        time_of: impl Fn(i64, &[u8]) -> Result<Option<i64>, StoreError>,
    ) -> Result<Option<Timestamp>, StoreError> {
        let end = [timer_kind(Clock::EventTime) + 1];
        let mut next = self.first_timers[Clock::EventTime as usize].clone();
        let mut latest = None;

        while let Some(from) = next {
            let page = self.scan_bytes(Layers::All, &from, &end, TIMER_PAGE)?;
            for (key, _) in &page {
                let (due, entry) = read_timer_key(key)?;
                latest = latest.max(time_of(due.millis(), &entry)?);
            }
            next = page.last().map(|(key, _)| successor(key));
        }
        Ok(latest.map(Timestamp::from_millis))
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
        for (key, before) in std::mem::take(&mut self.undo).iter().rev() {
            self.uncommitted.update(key, |undone| {
                self.uncommitted_bytes = self.uncommitted_bytes + commit_bytes(key, before) - commit_bytes(key, undone);
                before
            });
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
                "the record's state needs {size} bytes, the limit is {limit}"
            ))),
            None => Ok(()),
        }
    }

    pub(super) fn uncommitted_bytes(&self) -> usize {
        self.uncommitted_bytes
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.uncommitted.size_bytes() + self.unstored.size_bytes()
    }

    /// Adds the entries that have changed to a commit.
    pub(super) fn commit(&mut self, records: &mut Vec<ChangelogRecord>) {
        self.begin_call();
        let mut buffer = BytesMut::with_capacity(std::mem::take(&mut self.uncommitted_bytes));
        for (key, change) in std::mem::take(&mut self.uncommitted).iter() {
            records.push(record(key, change.value, &mut buffer));
            let is_new = change.is_new || *key < *self.complete_below;
            self.unstored.update(key, |older| Change {
                is_new: if older.is_absent() { is_new } else { older.is_new },
                ..change
            });
        }
    }

    /// Writes the committed changes to the store, and keeps at most `bytes_max` of the state in memory.
    pub(super) fn checkpoint(&mut self, bytes_max: usize) -> Result<(), StoreError> {
        let (mut buffer, mut changes, mut buffered_bytes) = (BytesMut::new(), Vec::new(), 0);
        self.unstored.store(|key, value| {
            buffered_bytes += record_bytes(key, value);
            changes.push(record(key, value, &mut buffer));
            if buffered_bytes >= STORE_WRITE_BYTES_MAX {
                self.store.apply(&std::mem::take(&mut changes))?;
                self.store.write()?;
                buffered_bytes = 0;
            }
            Ok::<_, StoreError>(())
        })?;
        self.store.apply(&changes)?;
        self.unstored.truncate(&self.complete_below);
        self.stored_timers = unread_timers();
        // The gap between the two sizes keeps a steady state from being loaded and dropped in turn.
        match self.memory_bytes() < bytes_max / 2 {
            true => self.load(bytes_max)?,
            false => self.shrink_to(bytes_max),
        }
        Ok(())
    }

    /// Reads further keys from the store, which must have all changes.
    fn load(&mut self, bytes_max: usize) -> Result<(), StoreError> {
        while *self.complete_below < *END && self.memory_bytes() < bytes_max {
            let page = self.store.scan(&self.complete_below, END, LOAD_PAGE)?;
            for (key, value) in &page {
                self.unstored.update(key, |_| Change::stored(value));
            }
            self.complete_below = page.last().map_or(END.to_vec(), |(last, _)| successor(last).into());
        }
        self.shrink_to(bytes_max);
        Ok(())
    }

    fn shrink_to(&mut self, bytes_max: usize) {
        if let Some(from) = self.unstored.shrink_to(bytes_max) {
            self.complete_below = from.max(vec![ENTRY]);
        }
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
        let (mut found, mut bytes, mut after_page) = (Vec::new(), 0, None::<Bytes>);
        loop {
            let from = after_page.as_deref().unwrap_or(from);
            let page = match from < to && found.len() < limit.entries && self.needs_store(layers, to) {
                true => self.store.scan(from, to, limit)?,
                false => Vec::new(),
            };
            // After a page, the store may have more entries that come before the next change.
            let next = page.last().map(|(last, _)| successor(last));
            let end = next.as_deref().unwrap_or(to);
            let changes = overlay(
                self.uncommitted.ascending(from, end),
                self.unstored.ascending(from, end),
                false,
            );
            for (key, value) in overlay(changes, items(&page), false).filter_map(present) {
                bytes += key.len() + value.len();
                if found.len() == limit.entries || (bytes > limit.bytes && !found.is_empty()) {
                    return Ok(found);
                }
                found.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            }
            if next.is_none() {
                return Ok(found);
            }
            after_page = next;
        }
    }

    fn write(&mut self, key: &[u8], value: Option<&[u8]>, is_absent: bool) {
        let size_bytes = record_bytes(key, value);
        self.written_bytes = (self.written_bytes.0 + size_bytes, self.written_bytes.1.max(size_bytes));
        self.uncommitted.update(key, |before| {
            let change = Change {
                value,
                is_new: if before.is_absent() { is_absent } else { before.is_new },
                is_stored: false,
            };
            self.undo.push(key, before);
            self.uncommitted_bytes = self.uncommitted_bytes + commit_bytes(key, change) - commit_bytes(key, before);
            change
        });
    }
}

fn commit_bytes(key: &[u8], change: Change<'_>) -> usize {
    if change.is_absent() {
        0
    } else {
        record_bytes(key, change.value)
    }
}

/// Records that share a buffer need no allocations of their own.
fn record(key: &[u8], value: Option<&[u8]>, buffer: &mut BytesMut) -> ChangelogRecord {
    const BUFFER_BYTES_MIN: usize = 16 << 10;
    let size_bytes = key.len() + value.map_or(0, <[u8]>::len);
    if buffer.capacity() < size_bytes {
        *buffer = BytesMut::with_capacity(size_bytes.max(BUFFER_BYTES_MIN));
    }
    let mut copy = |part: &[u8]| {
        buffer.extend_from_slice(part);
        buffer.split().freeze()
    };
    ChangelogRecord {
        key: copy(key),
        value: value.map(copy),
    }
}

fn unread_timers() -> [Option<VecDeque<Bytes>>; 2] {
    [Some(VecDeque::new()), Some(VecDeque::new())]
}

/// The lowest key above `key`.
pub(super) fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

fn items(stored: &[(Bytes, Bytes)]) -> impl Iterator<Item = Item<'_>> {
    stored.iter().map(|(key, value)| (&key[..], Change::stored(value)))
}

/// The key and value of an item that is no tombstone.
fn present((key, change): Item<'_>) -> Option<(&[u8], &[u8])> {
    Some((key, change.value?))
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
    use std::collections::BTreeMap;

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
                    0..5 if model.insert(key, value.clone()).is_none() && action < 3 => entries.insert(&[ENTRY, key], &value),
                    0..5 => entries.put(&[ENTRY, key], &value),
                    5..8 => {
                        model.remove(&key);
                        entries.remove(&[ENTRY, key]);
                    }
                    8 => {
                        model.clone_from(&before_call);
                        entries.roll_back();
                    }
                    9 => entries.begin_call(),
                    _ => entries.commit(&mut changelog),
                }
                if action == 11 {
                    let bytes_max = usize::from(to) * 128;
                    entries.checkpoint(bytes_max).unwrap();
                    prop_assert!(entries.memory_bytes() <= bytes_max);
                }
                if action >= 9 {
                    before_call.clone_from(&model);
                }
                let range = model.iter().filter(|(it, _)| (key / 2..to).contains(*it));
                let range: Vec<_> = range.map(|(key, value)| (Bytes::from(vec![ENTRY, *key]), value.clone())).collect();
                let found = entries.scan(&[ENTRY, key / 2], &[ENTRY, to], ScanLimit { entries: 3, bytes: 99 }).unwrap();
                prop_assert_eq!(&found[..], &range[..range.len().min(3)]);
                prop_assert_eq!(entries.last(&[ENTRY, key / 2], &[ENTRY, to]).unwrap(), range.last().cloned());
                prop_assert_eq!(entries.get(&[ENTRY, key]).unwrap(), model.get(&key).cloned());
                prop_assert_eq!(entries.contains(&[ENTRY, key]).unwrap(), model.contains_key(&key));
            }
            entries.commit(&mut changelog);
            let mut store = MemoryStore::new();
            store.apply(&changelog).unwrap();
            let restored = Entries::restored(Box::new(store), 500).unwrap();
            for key in 0..8 {
                prop_assert_eq!(restored.get(&[ENTRY, key]).unwrap(), model.get(&key).cloned());
            }
        }
    }
}
