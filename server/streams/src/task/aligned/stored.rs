//! Reads a task's panes in the order of their windows and keys.

use bytes::Bytes;
use model::{Offset, Timestamp};
use plugin::Window;
use plugin::state::{KeyRange, StateEntry, StatePage, StateQuery};

use super::Aggregation;
use crate::changelog::{ChangelogKey, PaneState, pane_after, pane_bound, pane_key};
use crate::store::{ScanLimit, StoreError};
use crate::task::QueryError;
use crate::task::entries::PAGE_BYTES_MAX;
use crate::window::{TIME_MS_MAX, Windows};

/// The panes that a query reads from the store at a time. It skips ahead when it has left its range of keys.
const QUERY_READ: ScanLimit = ScanLimit {
    entries: 64,
    bytes: 1 << 20,
};

/// A copy of a pane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StoredPane {
    pub window: Window,
    pub key: Bytes,
    pub accumulator: Bytes,
    /// The greatest event time among the rows in the pane.
    pub timestamp: Timestamp,
    /// See [`PaneState::updated_by`].
    pub updated_by: Option<Offset>,
}

impl StoredPane {
    pub(super) fn state(&self) -> PaneState<'_> {
        PaneState {
            timestamp: self.timestamp,
            updated_by: self.updated_by,
            accumulator: &self.accumulator,
        }
    }
}

impl Aggregation {
    /// Answers a query, by window start and key. Each call visits the whole cache.
    pub(super) fn page(&self, query: &StateQuery) -> Result<StatePage, QueryError> {
        let (start, key) = match query.cursor.clone().map(ChangelogKey::decode) {
            None => (Timestamp::from_millis(0), Bytes::new()),
            Some(Ok(ChangelogKey::Pane { start, key })) => (start, key),
            Some(_) => return Err(QueryError::Cursor),
        };
        // One more than the limit tells where the next page begins.
        let wanted = query.limit.saturating_add(1);
        let (stored, is_store_cut) = self.stored_in(&query.keys, pane_key(start, &key), wanted)?;
        let end = stored
            .last()
            .filter(|_| is_store_cut)
            .map(|last| (last.window.start, &last.key[..]));
        let cached = self
            .core
            .cache
            .panes()
            .filter_map(|(start, pane)| Some(((start, pane.key()), pane.state()?)));
        let is_wanted = |position: (Timestamp, &[u8])| {
            query.keys.contains(position.1) && position >= (start, &key[..]) && end.is_none_or(|end| position <= end)
        };
        let mut panes: Vec<_> = cached.filter(|(position, _)| is_wanted(*position)).collect();
        if panes.len() > wanted {
            panes.select_nth_unstable_by_key(wanted, |(position, _)| *position);
            panes.truncate(wanted);
        }
        panes.extend(stored.iter().map(|it| ((it.window.start, &it.key[..]), it.state())));
        // The sort is stable, so the cached version of a pane comes first and stays.
        panes.sort_by_key(|(position, _)| *position);
        panes.dedup_by_key(|(position, _)| *position);
        let (mut page, mut bytes) = (StatePage::default(), 0);
        page.next = end.map(|(start, key)| pane_after(start, key));
        for ((start, key), state) in panes {
            if page.entries.len() == query.limit || bytes > PAGE_BYTES_MAX {
                page.next = Some(pane_key(start, key));
                break;
            }
            bytes += key.len() + state.accumulator.len();
            page.entries.push(StateEntry {
                key: Bytes::copy_from_slice(key),
                window: (self.rules.windows != Windows::Global).then(|| self.rules.windows.starting_at(start)),
                timestamp: Some(state.timestamp),
                value: Some(Bytes::copy_from_slice(state.accumulator)),
            });
        }
        Ok(page)
    }

    /// The start of the earliest open window.
    pub(super) fn first_start(&self) -> Result<Option<Timestamp>, StoreError> {
        let stored = self.stored(&self.closed_below, &pane_end(), ScanLimit { entries: 1, bytes: 0 })?;
        let starts = [
            stored.first().map(|pane| pane.window.start),
            self.core.cache.first_start(),
        ];
        Ok(starts.into_iter().flatten().min())
    }

    /// The start of the latest open window. It visits the whole cache.
    pub(super) fn last_start(&self) -> Result<Option<Timestamp>, StoreError> {
        let last = self.core.entries.store.last(&self.closed_below, &pane_end())?;
        let stored = match last.map(|(key, _)| ChangelogKey::decode(key)).transpose()? {
            Some(ChangelogKey::Pane { start, .. }) => Some(start),
            _ => None,
        };
        let cached = self.core.cache.panes().map(|(start, _)| start).max();
        Ok(stored.max(cached))
    }

    /// The first stored panes with these keys, and whether there may be more.
    fn stored_in(&self, keys: &KeyRange, mut from: Bytes, limit: usize) -> Result<(Vec<StoredPane>, bool), StoreError> {
        let (mut found, mut bytes) = (Vec::new(), 0);
        while found.len() < limit && bytes <= PAGE_BYTES_MAX {
            let mut read = self.stored(&from, &pane_end(), QUERY_READ)?;
            let Some(last) = read.last() else {
                return Ok((found, false));
            };
            let start = last.window.start;
            from = match keys.contains(&last.key) {
                true => pane_after(start, &last.key),
                false if last.key < keys.start => pane_key(start, &keys.start),
                false => pane_key(Timestamp::from_millis(start.millis() + 1), &keys.start),
            };
            read.retain(|pane| keys.contains(&pane.key));
            bytes += read
                .iter()
                .map(|pane| pane.key.len() + pane.accumulator.len())
                .sum::<usize>();
            found.extend(read);
        }
        Ok((found, true))
    }

    /// Reads about as many panes from the store as one plugin call takes.
    pub(super) fn stored_page(&self, from: &[u8], to: &[u8]) -> Result<Vec<StoredPane>, StoreError> {
        let limits = &self.core.options.limits;
        let page = ScanLimit {
            entries: limits.firings_per_call.max(1),
            bytes: limits.pane_bytes,
        };
        self.stored(from, to, page)
    }

    fn stored(&self, from: &[u8], to: &[u8], limit: ScanLimit) -> Result<Vec<StoredPane>, StoreError> {
        let decode = |(key, value): (Bytes, Bytes)| {
            let state = PaneState::decode(&value)?;
            match ChangelogKey::decode(key)? {
                ChangelogKey::Pane { start, key } => Ok(StoredPane {
                    window: self.rules.windows.starting_at(start),
                    key,
                    accumulator: value.slice_ref(state.accumulator),
                    timestamp: state.timestamp,
                    updated_by: state.updated_by,
                }),
                _ => Err(StoreError("unexpected record in a pane scan".into())),
            }
        };
        self.core
            .entries
            .store
            .scan(from, to, limit)?
            .into_iter()
            .map(decode)
            .collect()
    }
}

/// The lowest key above those of all panes.
pub(super) fn pane_end() -> Bytes {
    pane_bound(Timestamp::from_millis(TIME_MS_MAX + 1))
}
