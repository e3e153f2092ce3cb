//! A task's state: as a transform uses it (`state` and `timers` in WIT), and as users query it.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use model::Timestamp;

use crate::window_aggregator::Window;

/// The names of the stores of aggregations, tables and joins.
pub const WINDOWS_STORE: &str = "windows";
pub const TABLE_STORE: &str = "table";
pub const LEFT_STORE: &str = "left";
pub const RIGHT_STORE: &str = "right";

/// The state during one call. It is shared because a WebAssembly instance cannot hold a borrow.
pub type SharedState = Arc<Mutex<dyn State>>;

/// The reason a call cannot go on. The plugin traps with it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StateError(pub String);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clock {
    EventTime,
    WallClock,
}

/// A timer is identified by its clock, key and tag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timer {
    pub clock: Clock,
    pub at: Timestamp,
    pub key: Bytes,
    pub tag: String,
}

/// The keys from `start` (inclusive) to `end` (exclusive).
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct KeyRange {
    pub start: Bytes,
    pub end: Option<Bytes>,
}

impl KeyRange {
    #[must_use]
    pub fn only(key: &[u8]) -> Self {
        KeyRange {
            start: Bytes::copy_from_slice(key),
            end: Some([key, &[0]].concat().into()),
        }
    }

    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        *self.start <= *key && self.end.as_ref().is_none_or(|end| *key < **end)
    }
}

/// The entries of a scan, and whether the range may have more.
pub type Scanned = (Vec<(Bytes, Bytes)>, bool);

/// Named key-value stores and timers. Every method fails if the local store does or the call exceeds a limit.
pub trait State: Send {
    fn get(&mut self, store: &str, key: &[u8]) -> Result<Option<Bytes>, StateError>;

    /// The entry expires after `ttl_ms` on the wall clock.
    fn put(&mut self, store: &str, key: &[u8], value: &[u8], ttl_ms: Option<u64>) -> Result<(), StateError>;

    fn remove(&mut self, store: &str, key: &[u8]) -> Result<(), StateError>;

    fn scan(&mut self, store: &str, keys: &KeyRange, limit: usize, reverse: bool) -> Result<Scanned, StateError>;

    fn set_timer(&mut self, timer: &Timer) -> Result<(), StateError>;

    fn cancel_timer(&mut self, clock: Clock, key: &[u8], tag: &str) -> Result<(), StateError>;

    /// Stream time before the rows of the call. `None` before the first row.
    fn stream_time(&self) -> Option<Timestamp>;

    /// The task's wall clock, which stands still during a call.
    fn now(&self) -> Timestamp;
}

/// A request for a page of one store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateQuery {
    pub store: String,
    pub keys: KeyRange,
    /// The [`StatePage::next`] of the previous page.
    pub cursor: Option<Bytes>,
    pub limit: usize,
}

impl StateQuery {
    /// The first entries of a store.
    #[must_use]
    pub fn all(store: &str, limit: usize) -> Self {
        StateQuery {
            store: store.to_owned(),
            keys: KeyRange::default(),
            cursor: None,
            limit,
        }
    }
}

/// Why a task does not answer a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueryError {
    Invalid(String),
    /// The task is not running here, or its store or module has failed.
    Unavailable(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct StatePage {
    pub entries: Vec<StateEntry>,
    /// Where the next page begins, if there may be one.
    pub next: Option<Bytes>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateEntry {
    pub key: Bytes,
    pub window: Option<Window>,
    /// The event time. Entries of a transform have none.
    pub timestamp: Option<Timestamp>,
    /// `None` for a deletion that a table with history still remembers.
    pub value: Option<Bytes>,
}
