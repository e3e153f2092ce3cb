//! Reads a task's panes in the order of their windows and keys.

use bytes::Bytes;
use model::{Offset, Timestamp};
use plugin::Window;

use super::Task;
use crate::changelog::{ChangelogKey, PaneState, pane_after, pane_bound};
use crate::store::{ScanLimit, StoreError};
use crate::window::TIME_MS_MAX;

/// A copy of a pane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredPane {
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

impl Task {
    /// Returns up to `limit` panes after `after`, sorted by window start and key. Each call visits the whole cache.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub fn panes(&self, after: Option<(Timestamp, &[u8])>, limit: usize) -> Result<Vec<StoredPane>, StoreError> {
        let from = match after {
            None => pane_bound(Timestamp::from_millis(0)),
            Some((start, key)) => pane_after(start, key),
        };
        let to = pane_bound(Timestamp::from_millis(TIME_MS_MAX + 1));
        let page = ScanLimit {
            entries: limit,
            bytes: usize::MAX,
        };
        let stored = self.stored(&from, &to, page)?;
        let cached = self.cache.panes();
        let cached = cached.filter_map(|(start, pane)| Some(((start, pane.key()), pane.state()?)));
        // The sort is stable, so the cached version of a pane comes first and stays.
        let mut panes: Vec<_> = cached.filter(|(place, _)| Some(*place) > after).collect();
        panes.extend(stored.iter().map(|it| ((it.window.start, &it.key[..]), it.state())));
        panes.sort_by_key(|(place, _)| *place);
        panes.dedup_by_key(|(place, _)| *place);
        let copy = |((start, key), state): (_, PaneState<'_>)| StoredPane {
            window: self.options.windows().starting_at(start),
            key: Bytes::copy_from_slice(key),
            accumulator: Bytes::copy_from_slice(state.accumulator),
            timestamp: state.timestamp,
            updated_by: state.updated_by,
        };
        Ok(panes.into_iter().take(limit).map(copy).collect())
    }

    /// Reads about as many panes from the store as one plugin call takes.
    pub(super) fn stored_page(&self, from: &[u8], to: &[u8]) -> Result<Vec<StoredPane>, StoreError> {
        let limits = &self.options.limits;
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
                    window: self.options.windows().starting_at(start),
                    key,
                    accumulator: value.slice_ref(state.accumulator),
                    timestamp: state.timestamp,
                    updated_by: state.updated_by,
                }),
                ChangelogKey::Progress => Err(StoreError("unexpected progress record in a pane scan".into())),
            }
        };
        self.store.scan(from, to, limit)?.into_iter().map(decode).collect()
    }
}
