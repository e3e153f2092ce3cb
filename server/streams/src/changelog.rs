//! The record format of a task's changelog.
//!
//! A commit is one batch: the progress record, then the changed state. A local store can hold the records unchanged,
//! because their keys sort bytewise in the order in which a task reads them. Deleted state is a tombstone, so the topic
//! can be compacted. Numbers are big-endian.
//!
//! ```text
//! progress  key   | 0x00 |                                            value: see `progress`
//! pane      key   | 0x01 | window start i64 | key … |
//!           value | version u8 = 1 or 2 | greatest event time i64 | only in 2: updated by i64 | accumulator … |
//! entry     key   | 0x02 | … |                                        see `task::entry_format`
//! timer     key   | 0x03 or 0x04 | due i64 | 0x02 | … |
//! ```
//!
//! Aligned windows use panes, and entries for their exact sets. All other operators use entries and timers.
//!
//! With `emit=interval`, a pane whose last row is not below `emitted below` still owes an update. Emitting it therefore
//! changes only the progress record.

mod pane_records;
mod progress;

pub use pane_records::PaneRecords;
pub use progress::{Layout, Progress};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use model::{Offset, Timestamp};

const PROGRESS: u8 = 0;
const PANE: u8 = 1;
pub(crate) const ENTRY: u8 = 2;
pub(crate) const EVENT_TIMER: u8 = 3;
pub(crate) const WALL_TIMER: u8 = 4;
const VERSION: u8 = 1;
/// The version of a pane that records its last row.
const VERSION_WITH_OFFSET: u8 = 2;
/// The maximum overhead of a record in a batch.
const FRAME_BYTES: usize = 32;
const PANE_KEY_PREFIX_BYTES: usize = 9;

/// Increases when the task moves. A write with a lower epoch than an earlier write comes from a fenced owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct TaskEpoch(u32);

impl TaskEpoch {
    #[must_use]
    pub const fn new(epoch: u32) -> Self {
        TaskEpoch(epoch)
    }

    #[must_use]
    pub const fn get(self) -> u32 {
        self.0
    }
}

/// One record of the changelog. A value of `None` is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangelogRecord {
    pub key: Bytes,
    pub value: Option<Bytes>,
}

impl ChangelogRecord {
    /// The size of key and value plus the maximum record overhead.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        record_bytes(&self.key, self.value.as_deref())
    }
}

pub(crate) fn record_bytes(key: &[u8], value: Option<&[u8]>) -> usize {
    FRAME_BYTES + key.len() + value.map_or(0, <[u8]>::len)
}

/// An error decoding a changelog record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangelogError {
    #[error("unsupported changelog key kind {0}")]
    Kind(u8),
    #[error("unsupported changelog value version {0}")]
    Version(u8),
    #[error("a changelog record of {0} bytes is truncated or too long")]
    Length(usize),
    #[error("a changelog record has no key")]
    NoKey,
    #[error("the progress record is deleted")]
    NoProgress,
    #[error("invalid {field} in the changelog: {value}")]
    Field { field: &'static str, value: i64 },
}

/// A decoded changelog key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangelogKey {
    Progress,
    Pane {
        start: Timestamp,
        key: Bytes,
    },
    /// An entry or a timer, with its whole key.
    Entry(Bytes),
}

impl ChangelogKey {
    #[must_use]
    pub fn encode(&self) -> Bytes {
        match self {
            ChangelogKey::Progress => Bytes::from_static(&[PROGRESS]),
            ChangelogKey::Pane { start, key } => pane_key(*start, key),
            ChangelogKey::Entry(key) => key.clone(),
        }
    }

    /// # Errors
    /// If the bytes are malformed or use an unsupported format.
    pub fn decode(mut bytes: Bytes) -> Result<Self, ChangelogError> {
        let length = bytes.len();
        if let [ENTRY, 1..=11, ..] | [EVENT_TIMER | WALL_TIMER, _, _, _, _, _, _, _, _, ENTRY, ..] = bytes[..] {
            return Ok(ChangelogKey::Entry(bytes));
        }
        match bytes.try_get_u8().map_err(|_| ChangelogError::NoKey)? {
            PROGRESS if bytes.is_empty() => Ok(ChangelogKey::Progress),
            PROGRESS => Err(ChangelogError::Length(length)),
            PANE => {
                let start = bytes.try_get_i64().map_err(|_| ChangelogError::Length(length))?;
                Ok(ChangelogKey::Pane {
                    start: time("window start", start)?,
                    key: bytes,
                })
            }
            kind => Err(ChangelogError::Kind(kind)),
        }
    }
}

/// The key of a pane. As bytes they sort by window start, then by key.
pub(crate) fn pane_key(start: Timestamp, key: &[u8]) -> Bytes {
    let mut bytes = Vec::with_capacity(PANE_KEY_PREFIX_BYTES + key.len());
    put_pane_key(&mut bytes, start, key);
    Bytes::from(bytes)
}

fn put_pane_key(bytes: &mut impl BufMut, start: Timestamp, key: &[u8]) {
    bytes.put_u8(PANE);
    bytes.put_i64(start.millis());
    bytes.put_slice(key);
}

/// The lowest key above that of a pane.
pub(crate) fn pane_after(start: Timestamp, key: &[u8]) -> Bytes {
    pane_key(start, &[key, &[0]].concat())
}

/// The lowest key of the panes that start at or after `start`.
pub(crate) fn pane_bound(start: Timestamp) -> Bytes {
    pane_key(start, &[])
}

/// The value of a pane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PaneState<'a> {
    /// The greatest event time among the rows in the pane.
    pub timestamp: Timestamp,
    /// The last row that was added. Kept only with [`Emit::Interval`].
    pub updated_by: Option<Offset>,
    pub accumulator: &'a [u8],
}

impl<'a> PaneState<'a> {
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut bytes = Vec::with_capacity(self.size_bytes());
        self.put(&mut bytes);
        Bytes::from(bytes)
    }

    /// # Errors
    /// If the bytes are malformed or use an unsupported format.
    pub fn decode(mut bytes: &'a [u8]) -> Result<Self, ChangelogError> {
        let length = bytes.len();
        let version = version(&mut bytes, VERSION_WITH_OFFSET)?;
        let mut number = || bytes.try_get_i64().map_err(|_| ChangelogError::Length(length));
        let timestamp = time("greatest event time", number()?)?;
        let updated_by = match version {
            VERSION_WITH_OFFSET => Some(offset("last row", number()?)?),
            _ => None,
        };
        Ok(PaneState {
            timestamp,
            updated_by,
            accumulator: bytes,
        })
    }

    fn put(&self, bytes: &mut impl BufMut) {
        bytes.put_u8(self.updated_by.map_or(VERSION, |_| VERSION_WITH_OFFSET));
        bytes.put_i64(self.timestamp.millis());
        if let Some(offset) = self.updated_by {
            bytes.put_i64(offset.get());
        }
        bytes.put_slice(self.accumulator);
    }

    fn size_bytes(&self) -> usize {
        1 + size_of::<i64>() + self.updated_by.map_or(0, |_| size_of::<i64>()) + self.accumulator.len()
    }
}

/// [`ChangelogRecord::size_bytes`] of a pane's record. Without a state, it is a tombstone.
pub(crate) fn pane_record_bytes(key: &[u8], state: Option<&PaneState<'_>>) -> usize {
    FRAME_BYTES + PANE_KEY_PREFIX_BYTES + key.len() + state.map_or(0, PaneState::size_bytes)
}

/// Encodes pane records into shared buffers, so that a record costs no allocation.
#[derive(Default)]
pub(crate) struct PaneEncoder(BytesMut);

impl PaneEncoder {
    const BUFFER_BYTES: usize = 16 << 10;

    pub(crate) fn record(&mut self, start: Timestamp, key: &[u8], state: Option<&PaneState<'_>>) -> ChangelogRecord {
        let size_bytes = pane_record_bytes(key, state);
        if self.0.capacity() < size_bytes {
            self.0 = BytesMut::with_capacity(size_bytes.max(Self::BUFFER_BYTES));
        }
        put_pane_key(&mut self.0, start, key);
        ChangelogRecord {
            key: self.0.split().freeze(),
            value: state.map(|state| {
                state.put(&mut self.0);
                self.0.split().freeze()
            }),
        }
    }
}

fn version(bytes: &mut impl Buf, newest: u8) -> Result<u8, ChangelogError> {
    match bytes.try_get_u8().map_err(|_| ChangelogError::Length(0))? {
        known if (VERSION..=newest).contains(&known) => Ok(known),
        other => Err(ChangelogError::Version(other)),
    }
}

fn offset(field: &'static str, value: i64) -> Result<Offset, ChangelogError> {
    Offset::from_wire(value).ok_or(ChangelogError::Field { field, value })
}

fn time(field: &'static str, value: i64) -> Result<Timestamp, ChangelogError> {
    if (0..=crate::window::TIME_MS_MAX).contains(&value) {
        Ok(Timestamp::from_millis(value))
    } else {
        Err(ChangelogError::Field { field, value })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_pane_survives_its_bytes(start in 0..1i64 << 60, timestamp in 0..1i64 << 60, updated_by: Option<u32>, key: Vec<u8>, accumulator: Vec<u8>) {
            let (start, updated_by) = (Timestamp::from_millis(start), updated_by.map(|it| Offset::new(it.into())));
            let state = PaneState { timestamp: Timestamp::from_millis(timestamp), updated_by, accumulator: &accumulator };
            let record = PaneEncoder::default().record(start, &key, Some(&state));
            prop_assert_eq!(record.size_bytes(), pane_record_bytes(&key, Some(&state)));
            prop_assert_eq!(ChangelogKey::decode(record.key), Ok(ChangelogKey::Pane { start, key: key.into() }));
            let value = record.value.unwrap();
            prop_assert_eq!(PaneState::decode(&value), Ok(state));
        }

        #[test]
        fn keys_sort_by_start_then_by_key(left in (0..500i64, any::<Vec<u8>>()), right in (0..500i64, any::<Vec<u8>>())) {
            let key = |part: &(i64, Vec<u8>)| pane_key(Timestamp::from_millis(part.0), &part.1);
            prop_assert_eq!(key(&left).cmp(&key(&right)), left.cmp(&right));
        }

        #[test]
        fn any_bytes_are_read_or_refused(bytes: Vec<u8>) {
            if let Ok(key) = ChangelogKey::decode(bytes.clone().into()) {
                prop_assert_eq!(&key.encode()[..], &bytes[..]);
            }
            let _ = PaneState::decode(&bytes);
        }
    }

    /// This format is persisted. Changing it requires a new version.
    #[test]
    fn the_bytes_of_versions_1_and_2_stay() {
        let key = pane_key(Timestamp::from_millis(0x0102), b"k");
        assert_eq!(key.as_ref(), [1, 0, 0, 0, 0, 0, 0, 1, 2, b'k']);
        let state = PaneState {
            timestamp: Timestamp::from_millis(3),
            updated_by: None,
            accumulator: b"ab",
        };
        assert_eq!(state.encode(), &b"\x01\0\0\0\0\0\0\0\x03ab"[..]);
        let updated_by = Some(Offset::new(4));
        let state = PaneState { updated_by, ..state };
        assert_eq!(state.encode(), &b"\x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x04ab"[..]);
    }
}
