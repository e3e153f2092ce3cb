//! The panes that a task holds in memory. The store holds the others, and older versions of these.
//!
//! ```text
//! a row changes a pane ──► uncommitted ──commit──► unstored ──checkpoint──► may be evicted
//! ```
//!
//! A pane without a state counts as absent, so looking up a row's pane has no effect if the plugin call then fails.
//! Nothing observable depends on the order of a hash table.

mod pane;
mod window_panes;

use std::collections::BTreeMap;

use model::Timestamp;
use siphasher::sip::SipHasher13;

use crate::changelog::{PaneEncoder, PaneRecords, PaneState, pane_bound, pane_key};
use crate::store::{STORE_WRITE_BYTES_MAX, ScanLimit, Store, StoreError};
pub(super) use pane::{CachedPane, Flag};
use window_panes::WindowPanes;

/// The memory of a window without panes.
const WINDOW_BYTES: usize = 512;

pub(super) struct Cache {
    /// By window start.
    windows: BTreeMap<Timestamp, WindowPanes>,
    hasher: SipHasher13,
    /// Each pane of each plugin call gets the next number. It is the clock by which panes age.
    next_touch: u64,
    /// The first number of the current plugin call.
    first_touch: u64,
    pane_bytes: usize,
    uncommitted_bytes: usize,
    /// The number of panes that owe an update.
    unemitted: usize,
}

/// Locates a pane until the next eviction, or until its window closes.
#[derive(Clone, Copy, Debug)]
pub(super) struct PaneId {
    pub start: Timestamp,
    index: u32,
}

/// A pane in the current plugin call.
pub(super) enum Touched {
    /// The call did not have the pane yet.
    First(PaneId),
    /// The pane's index in the call.
    Again(u32),
}

impl Cache {
    pub(super) fn new([key0, key1]: [u64; 2]) -> Self {
        Cache {
            windows: BTreeMap::new(),
            hasher: SipHasher13::new_with_keys(key0, key1),
            next_touch: 1,
            first_touch: 1,
            pane_bytes: 0,
            uncommitted_bytes: 0,
            unemitted: 0,
        }
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.pane_bytes + self.windows.len() * WINDOW_BYTES
    }

    /// The changelog bytes of the panes that have changed since the last commit.
    pub(super) fn uncommitted_bytes(&self) -> usize {
        self.uncommitted_bytes
    }

    pub(super) fn begin_call(&mut self) {
        self.first_touch = self.next_touch;
    }

    pub(super) fn hash(&self, key: &[u8]) -> u64 {
        self.hasher.hash(key)
    }

    /// Finds a pane for the current call, and loads it from the store if necessary. A pane that is new to the call gets
    /// the next index in it.
    pub(super) fn touch(
        &mut self,
        start: Timestamp,
        (key, hash): (&[u8], u64),
        store: &dyn Store,
    ) -> Result<Touched, StoreError> {
        let window = match self.windows.get_mut(&start) {
            Some(window) => window,
            None => {
                let window = WindowPanes::new(has_window(store, start)?);
                self.windows.entry(start).or_insert(window)
            }
        };
        let index = match window.find(key, hash) {
            Some(index) => index,
            None => {
                let mut pane = CachedPane::new(key);
                if window.may_be_stored
                    && let Some(stored) = store.get(&pane_key(start, key))?
                {
                    pane.set_state(&PaneState::decode(&stored)?);
                    pane.set(Flag::InChangelog, true);
                }
                self.pane_bytes += pane.size_bytes();
                window.insert(pane, hash, &self.hasher)
            }
        };
        let pane = window.get_mut(index);
        if let Some(index) = pane.last_touch().checked_sub(self.first_touch) {
            let index = u32::try_from(index).expect("the folds of a call are bounded");
            return Ok(Touched::Again(index));
        }
        pane.touch(self.next_touch);
        self.next_touch += 1;
        Ok(Touched::First(PaneId { start, index }))
    }

    pub(super) fn get(&self, id: PaneId) -> &CachedPane {
        self.windows[&id.start].get(id.index)
    }

    /// Replaces a pane's state. With [`PaneState::updated_by`], the pane then owes an update.
    pub(super) fn update(&mut self, id: PaneId, state: &PaneState<'_>) {
        let window = self.windows.get_mut(&id.start).expect("the pane was just touched");
        let pane = window.get_mut(id.index);
        self.pane_bytes -= pane.size_bytes();
        self.uncommitted_bytes -= pane.uncommitted_bytes();
        pane.set_state(state);
        let was_uncommitted = pane.set(Flag::Uncommitted, true);
        let begins_to_owe = state.updated_by.is_some() && !pane.set(Flag::Unemitted, true);
        pane.set(Flag::Unstored, true);
        self.pane_bytes += pane.size_bytes();
        self.uncommitted_bytes += pane.uncommitted_bytes();
        if !was_uncommitted {
            window.uncommitted.push(id.index);
        }
        if begins_to_owe {
            window.unemitted.push_back(id.index);
            self.unemitted += 1;
        }
    }

    /// Adds the panes that have changed to a commit.
    pub(super) fn commit(&mut self, records: &mut PaneRecords) {
        for (&start, window) in &mut self.windows {
            for index in std::mem::take(&mut window.uncommitted) {
                let pane = window.get_mut(index);
                if let Some(state) = pane.state() {
                    records.push(start, pane.key(), Some(&state));
                    pane.set(Flag::Uncommitted, false);
                    pane.set(Flag::InChangelog, true);
                }
            }
        }
        self.uncommitted_bytes = 0;
    }

    /// Writes the panes that the store lacks. They must all be committed. In the order of their keys, they cost it far less.
    pub(super) fn store(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        assert_eq!(self.uncommitted_bytes, 0, "a store holds only committed state");
        let (mut encoder, mut changes, mut buffered_bytes) = (PaneEncoder::default(), Vec::new(), 0);
        for (&start, window) in &mut self.windows {
            for index in window.in_key_order(|pane| pane.is(Flag::Unstored)) {
                let pane = window.get_mut(index);
                let record = encoder.record(start, pane.key(), pane.state().as_ref());
                buffered_bytes += record.size_bytes();
                changes.push(record);
                pane.set(Flag::Unstored, false);
                if buffered_bytes >= STORE_WRITE_BYTES_MAX {
                    store.apply(&std::mem::take(&mut changes))?;
                    store.write()?;
                    buffered_bytes = 0;
                }
            }
        }
        store.apply(&changes)
    }

    /// Drops the least recently touched panes until at most `bytes` remain. All panes must be stored. Panes that owe an
    /// update or are being closed stay.
    pub(super) fn evict(&mut self, bytes: usize) {
        let now = self.next_touch;
        let age = |pane: &CachedPane| rounded(now - pane.last_touch());
        let mut bytes_by_age: BTreeMap<u64, usize> = BTreeMap::new();
        let open = self.windows.values().filter(|window| !window.is_closing());
        for pane in open
            .flat_map(WindowPanes::iter)
            .filter(|pane| !pane.is(Flag::Unemitted))
        {
            *bytes_by_age.entry(age(pane)).or_default() += pane.size_bytes();
        }
        let (mut left_bytes, mut least_evicted_age) = (self.size_bytes(), u64::MAX);
        for (age, age_bytes) in bytes_by_age.into_iter().rev() {
            if left_bytes <= bytes {
                break;
            }
            left_bytes -= age_bytes;
            least_evicted_age = age;
        }
        let is_kept = |pane: &CachedPane| pane.is(Flag::Unemitted) || age(pane) < least_evicted_age;
        for window in self.windows.values_mut().filter(|window| !window.is_closing()) {
            self.pane_bytes -= window.retain(is_kept, &self.hasher);
        }
        self.windows.retain(|_, window| window.iter().next().is_some());
    }

    pub(super) fn owes_updates(&self) -> bool {
        self.unemitted > 0
    }

    /// The panes that owe an update, by window and then in the order in which they changed, unless they were sorted since.
    pub(super) fn unemitted(&self) -> impl Iterator<Item = (Timestamp, &CachedPane)> {
        let panes = self.windows.iter().flat_map(|(&start, window)| {
            let indexes = window.unemitted.iter();
            indexes.map(move |&index| (start, window.get(index)))
        });
        panes.filter(|(_, pane)| pane.is(Flag::Unemitted))
    }

    /// Brings [`Cache::unemitted`] into the order of the store.
    pub(super) fn sort_unemitted(&mut self) {
        for window in self.windows.values_mut().filter(|window| window.unemitted.len() > 1) {
            window.unemitted = window.sorted(window.unemitted.iter().copied()).into();
        }
    }

    /// Marks the first of [`Cache::unemitted`], which is in the given window.
    pub(super) fn mark_emitted(&mut self, start: Timestamp) {
        let window = self.windows.get_mut(&start).expect("the pane owes an update");
        while let Some(index) = window.unemitted.pop_front() {
            if window.get_mut(index).set(Flag::Unemitted, false) {
                self.unemitted -= 1;
                return;
            }
        }
    }

    /// The panes of the windows that start below `bound`, by window and key. These windows take no more rows.
    pub(super) fn closed(&mut self, bound: Timestamp) -> impl Iterator<Item = (Timestamp, &CachedPane)> {
        for (_, window) in self.windows.range_mut(..bound) {
            window.begin_closing();
        }
        let windows = self.windows.range(..bound);
        windows.flat_map(|(&start, window)| window.closing().map(move |pane| (start, pane)))
    }

    /// Removes the first of [`Cache::closed`], which is in the given window. Returns whether the changelog has it.
    pub(super) fn remove_closed(&mut self, start: Timestamp) -> bool {
        let window = self.windows.get_mut(&start).expect("the window is closing");
        let pane = window.pop_closing().expect("the pane was listed");
        let closed = std::mem::replace(pane, CachedPane::new(&[]));
        self.uncommitted_bytes -= closed.uncommitted_bytes();
        self.unemitted -= usize::from(closed.is(Flag::Unemitted));
        self.pane_bytes -= closed.size_bytes() - pane.size_bytes();
        closed.is(Flag::InChangelog)
    }

    /// Frees the windows that start below `bound`, once all their panes have been removed.
    pub(super) fn forget_below(&mut self, bound: Timestamp) {
        let open = self.windows.split_off(&bound);
        let closed = std::mem::replace(&mut self.windows, open);
        let panes = closed.values().flat_map(WindowPanes::iter);
        self.pane_bytes -= panes.map(CachedPane::size_bytes).sum::<usize>();
    }

    /// The start of the earliest window that has a pane with a state.
    pub(super) fn first_start(&self) -> Option<Timestamp> {
        self.panes().next().map(|(start, _)| start)
    }

    /// All panes that have a state, by window.
    pub(super) fn panes(&self) -> impl Iterator<Item = (Timestamp, &CachedPane)> {
        let windows = self.windows.iter();
        let panes = windows.flat_map(|(&start, window)| window.iter().map(move |pane| (start, pane)));
        panes.filter(|(_, pane)| pane.state().is_some())
    }
}

/// Rounds down by up to 3%, so that few different ages remain.
fn rounded(age: u64) -> u64 {
    let dropped_bits = age.checked_ilog2().unwrap_or(0).saturating_sub(5);
    age >> dropped_bits << dropped_bits
}

/// One scan of a new window saves a lookup for each of its keys.
fn has_window(store: &dyn Store, start: Timestamp) -> Result<bool, StoreError> {
    let (from, to) = (
        pane_bound(start),
        pane_bound(Timestamp::from_millis(start.millis() + 1)),
    );
    Ok(!store.scan(&from, &to, ScanLimit { entries: 1, bytes: 0 })?.is_empty())
}
