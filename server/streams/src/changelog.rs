//! The record format of a task's changelog.
//!
//! A commit is one batch: the progress record, then the changed panes. Keys sort bytewise by window start, so a local
//! store can hold records unchanged and find closed panes with a range scan. A finished pane is a tombstone, so the
//! topic can be compacted. Numbers are big-endian.
//!
//! ```text
//! progress  key   | 0x00 |
//!           value | version u8 = 1 or 2 | task epoch u32 | position i64 | stream time i64, -1 for none
//!                 | windows u8 (1 tumbling, 2 hopping) | size i64 | advance i64 | grace i64
//!                 | emit u8 (1 update, 2 final, 3 interval) | only for 3: emitted below i64
//!                 | processed u64 | late u64 | late rows u64 | null keys u64 | rejected u64 |
//!       version 2 | future rows u64 | consecutive rejections u64 | reason length u32 | last reason, UTF-8 …
//!                 | revision u64 |
//! pane      key   | 0x01 | window start i64 | key … |
//!           value | version u8 = 1 or 2 | greatest event time i64 | only in 2: updated by i64 | accumulator … |
//! ```
//!
//! With `emit=interval`, a pane whose last row is not below `emitted below` still owes an update. Emitting it therefore
//! changes only the progress record.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use model::{Offset, Timestamp};

use crate::emit::Emit;
use crate::rejections::Rejections;
use crate::task::Counters;
use crate::window::{Hopping, Tumbling, Windows};

const PROGRESS: u8 = 0;
const PANE: u8 = 1;
const VERSION: u8 = 1;
/// The version of the progress record once a row has been rejected.
const VERSION_WITH_REJECTIONS: u8 = 2;
/// The version of a pane that records its last row.
const VERSION_WITH_OFFSET: u8 = 2;
const TUMBLING: u8 = 1;
const HOPPING: u8 = 2;
const UPDATE: u8 = 1;
const FINAL: u8 = 2;
const INTERVAL: u8 = 3;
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
        FRAME_BYTES + self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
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
    Pane { start: Timestamp, key: Bytes },
}

impl ChangelogKey {
    #[must_use]
    pub fn encode(&self) -> Bytes {
        match self {
            ChangelogKey::Progress => Bytes::from_static(&[PROGRESS]),
            ChangelogKey::Pane { start, key } => pane_key(*start, key),
        }
    }

    /// # Errors
    /// If the bytes are malformed or use an unsupported format.
    pub fn decode(mut bytes: Bytes) -> Result<Self, ChangelogError> {
        let length = bytes.len();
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

/// The value of the progress record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    pub epoch: TaskEpoch,
    /// The next row to read.
    pub position: Offset,
    pub stream_time: Option<Timestamp>,
    pub windows: Windows,
    pub grace_ms: i64,
    pub emit: Emit,
    /// The rows below this offset are in an emitted update. Stored only with [`Emit::Interval`].
    pub emitted_below: Offset,
    pub counters: Counters,
    pub rejections: Rejections,
    /// The writer's [`revision`](crate::TaskOptions::revision). Stored only together with rejections.
    pub revision: u64,
}

impl Progress {
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::new();
        let has_rejections = self.counters.future_rows > 0 || self.rejections != Rejections::default();
        bytes.put_u8(if has_rejections {
            VERSION_WITH_REJECTIONS
        } else {
            VERSION
        });
        bytes.put_u32(self.epoch.get());
        bytes.put_i64(self.position.get());
        bytes.put_i64(self.stream_time.map_or(-1, Timestamp::millis));
        bytes.put_u8(match self.windows {
            Windows::Tumbling(_) => TUMBLING,
            Windows::Hopping(_) => HOPPING,
        });
        bytes.put_i64(self.windows.size_ms());
        bytes.put_i64(self.windows.advance_ms());
        bytes.put_i64(self.grace_ms);
        bytes.put_u8(match self.emit {
            Emit::Update => UPDATE,
            Emit::Final => FINAL,
            Emit::Interval => INTERVAL,
        });
        if self.emit == Emit::Interval {
            bytes.put_i64(self.emitted_below.get());
        }
        let Counters {
            processed,
            late,
            late_rows,
            null_keys,
            rejected,
            future_rows,
        } = self.counters;
        for counter in [processed, late, late_rows, null_keys, rejected] {
            bytes.put_u64(counter);
        }
        if has_rejections {
            let reason = self.rejections.last_reason.as_deref().unwrap_or_default();
            bytes.put_u64(future_rows);
            bytes.put_u64(self.rejections.consecutive);
            bytes.put_u32(u32::try_from(reason.len()).expect("reasons are truncated"));
            bytes.put_slice(reason.as_bytes());
            bytes.put_u64(self.revision);
        }
        bytes.freeze()
    }

    /// # Errors
    /// If the bytes are malformed or use an unsupported format.
    pub fn decode(mut bytes: Bytes) -> Result<Self, ChangelogError> {
        let length = bytes.len();
        let version = version(&mut bytes, VERSION_WITH_REJECTIONS)?;
        let mut progress = Self::decode_fields(&mut bytes).map_err(|error| error.of(length))?;
        if version == VERSION_WITH_REJECTIONS {
            progress
                .decode_rejections(&mut bytes)
                .map_err(|error| error.of(length))?;
        }
        if bytes.is_empty() {
            Ok(progress)
        } else {
            Err(ChangelogError::Length(length))
        }
    }

    fn decode_rejections(&mut self, bytes: &mut Bytes) -> Result<(), FieldError> {
        self.counters.future_rows = bytes.try_get_u64()?;
        self.rejections.consecutive = bytes.try_get_u64()?;
        let length = bytes.try_get_u32()? as usize;
        let reason = bytes.get(..length).ok_or(FieldError::Short)?;
        self.rejections.last_reason = (length > 0).then(|| String::from_utf8_lossy(reason).into_owned());
        bytes.advance(length);
        self.revision = bytes.try_get_u64()?;
        Ok(())
    }

    fn decode_fields(bytes: &mut Bytes) -> Result<Self, FieldError> {
        let epoch = TaskEpoch::new(bytes.try_get_u32()?);
        let position = bytes.try_get_i64()?;
        let stream_time = bytes.try_get_i64()?;
        let kind = bytes.try_get_u8()?;
        let (size_ms, advance_ms) = (bytes.try_get_i64()?, bytes.try_get_i64()?);
        let windows = match kind {
            TUMBLING => Tumbling::new(size_ms).map(Windows::Tumbling),
            HOPPING => Hopping::new(size_ms, advance_ms).map(Windows::Hopping),
            _ => return Err(FieldError::Value("windows", i64::from(kind))),
        };
        let windows = windows.map_err(|_| FieldError::Value("window size", size_ms))?;
        if windows.advance_ms() != advance_ms {
            return Err(FieldError::Value("advance", advance_ms));
        }
        let grace_ms = bytes.try_get_i64()?;
        crate::window::check_grace(grace_ms).map_err(|_| FieldError::Value("grace", grace_ms))?;
        let emit = match bytes.try_get_u8()? {
            UPDATE => Emit::Update,
            FINAL => Emit::Final,
            INTERVAL => Emit::Interval,
            other => return Err(FieldError::Value("emit", i64::from(other))),
        };
        let emitted_below = if emit == Emit::Interval {
            bytes.try_get_i64()?
        } else {
            0
        };
        let emitted_below =
            Offset::from_wire(emitted_below).ok_or(FieldError::Value("emitted offset", emitted_below))?;
        let counters = Counters {
            processed: bytes.try_get_u64()?,
            late: bytes.try_get_u64()?,
            late_rows: bytes.try_get_u64()?,
            null_keys: bytes.try_get_u64()?,
            rejected: bytes.try_get_u64()?,
            future_rows: 0,
        };
        let position = Offset::from_wire(position).ok_or(FieldError::Value("position", position))?;
        let stream_time = match stream_time {
            -1 => None,
            other => Some(time("stream time", other).map_err(|_| FieldError::Value("stream time", other))?),
        };
        Ok(Progress {
            epoch,
            position,
            stream_time,
            windows,
            grace_ms,
            emit,
            emitted_below,
            counters,
            rejections: Rejections::default(),
            revision: 0,
        })
    }
}

enum FieldError {
    Short,
    Value(&'static str, i64),
}

impl FieldError {
    fn of(self, length: usize) -> ChangelogError {
        match self {
            FieldError::Short => ChangelogError::Length(length),
            FieldError::Value(field, value) => ChangelogError::Field { field, value },
        }
    }
}

impl From<bytes::TryGetError> for FieldError {
    fn from(_: bytes::TryGetError) -> Self {
        FieldError::Short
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

    fn any_progress() -> impl Strategy<Value = Progress> {
        let windows = prop_oneof![
            (1..1000i64).prop_map(|size| Windows::Tumbling(Tumbling::new(size).unwrap())),
            (1..1000i64, 1..1000i64)
                .prop_map(|(size, advance)| Windows::Hopping(Hopping::new(size, advance.min(size)).unwrap())),
        ];
        let times = (
            any::<u32>(),
            0..i64::MAX,
            prop::option::of(0..1i64 << 60),
            0..1i64 << 60,
        );
        let emit = prop_oneof![Just(Emit::Update), Just(Emit::Final), Just(Emit::Interval)];
        let rejections = prop::option::of((any::<u64>(), any::<u64>(), prop::option::of(".+")));
        (times, windows, emit, any::<[u64; 5]>(), rejections).prop_map(|(times, windows, emit, counts, rejections)| {
            let (future_rows, consecutive, last_reason) = rejections.unwrap_or_default();
            let (epoch, position, stream_time, grace_ms) = times;
            let [processed, late, late_rows, null_keys, rejected] = counts;
            Progress {
                epoch: TaskEpoch::new(epoch),
                position: Offset::new(position),
                stream_time: stream_time.map(Timestamp::from_millis),
                windows,
                grace_ms,
                emit,
                emitted_below: Offset::new(if emit == Emit::Interval { position / 2 } else { 0 }),
                counters: Counters {
                    processed,
                    late,
                    late_rows,
                    null_keys,
                    rejected,
                    future_rows,
                },
                revision: future_rows ^ consecutive,
                rejections: Rejections {
                    consecutive,
                    last_reason,
                },
            }
        })
    }

    proptest! {
        #[test]
        fn progress_survives_its_bytes(progress in any_progress()) {
            prop_assert_eq!(Progress::decode(progress.encode()), Ok(progress));
        }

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
        fn any_bytes_are_read_or_refused(bytes: Vec<u8>, progress in any_progress(), cut in 0..150usize) {
            let _ = ChangelogKey::decode(bytes.clone().into());
            let _ = PaneState::decode(&bytes);
            let _ = Progress::decode(bytes.into());
            let whole = progress.encode();
            let cut = cut.min(whole.len() - 1);
            prop_assert!(Progress::decode(whole.slice(..cut)).is_err());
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
        let progress = Progress {
            epoch: TaskEpoch::new(7),
            position: Offset::new(5),
            stream_time: None,
            windows: Windows::Hopping(Hopping::new(6, 2).unwrap()),
            grace_ms: 1,
            emit: Emit::Final,
            emitted_below: Offset::ZERO,
            counters: Counters {
                processed: 1,
                late: 2,
                late_rows: 3,
                null_keys: 4,
                rejected: 5,
                future_rows: 0,
            },
            rejections: Rejections::default(),
            revision: 0,
        };
        let number = |value: i64| value.to_be_bytes().to_vec();
        let expected = [
            vec![1, 0, 0, 0, 7],
            number(5),
            number(-1),
            vec![2],
            number(6),
            number(2),
            number(1),
            vec![2],
            number(1),
            number(2),
            number(3),
            number(4),
            number(5),
        ];
        assert_eq!(progress.encode().as_ref(), expected.concat());
        let by_interval = Progress {
            emit: Emit::Interval,
            emitted_below: Offset::new(4),
            ..progress.clone()
        };
        let with_offset = [expected[..7].concat(), vec![3], number(4), expected[8..].concat()];
        assert_eq!(by_interval.encode(), with_offset.concat());
        let mut progress = progress;
        progress.counters.future_rows = 6;
        progress.revision = 8;
        progress.rejections.reject("r");
        let version_2 = [
            &[2],
            &expected.concat()[1..],
            &number(6),
            &number(1),
            b"\0\0\0\x01r",
            &number(8),
        ]
        .concat();
        assert_eq!(progress.encode(), version_2);
    }
}
