//! The keys and values of entries and timers. See [`crate::changelog`] for their place in the changelog.
//!
//! Keys sort bytewise like their parts. Numbers are big-endian and not negative. In a byte string, 0x00 is written as
//! 0x00 0xff, and 0x00 0x00 ends it.
//!
//! ```text
//! entry  key   | 0x02 | table u8 | parts … |
//!        value | flags u8 (1 null, 2 marked) | time i64 | bytes … |
//! timer  key   | 0x03 event time, 0x04 wall clock | due i64 | the key of its entry |        value: empty
//! ```

use bytes::{Buf, BufMut, Bytes};
use model::Timestamp;
use plugin::state::{Clock, KeyRange};

use crate::changelog::{ChangelogError, ENTRY, EVENT_TIMER, WALL_TIMER};

const IS_NULL: u8 = 1;
const IS_MARKED: u8 = 2;
/// The bytes of a timer key before the key of its entry.
const TIMER_PREFIX_BYTES: usize = 9;

/// The tables of all operators, with the parts of their keys. The numbers are stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Table {
    /// Key, then the start of a sliding window or the end of a session.
    Windows = 1,
    /// Key, time, offset: the rows of sliding windows.
    Rows = 2,
    /// Key: the latest value. In a stream-stream join: key, time, offset.
    Left = 3,
    /// Like `Left`. With history: key, time.
    Right = 4,
    /// Offset: the stream rows that wait for table updates, or the rows of a `sort`. In a `delay`: due time, offset.
    Waiting = 5,
    /// No parts: the greatest event time of a table, or the floor of a `sort`.
    Time = 6,
    /// Store name, key.
    Stores = 7,
    /// Clock, key, tag: when a transform's timer is due.
    Timers = 8,
    /// Key, kind, start, end: the results that wait for the next interval.
    Unemitted = 9,
    /// Key: its sliding windows are merged when they close. Release 0.2.0 cannot do that, and refuses this table.
    Busy = 10,
    /// Set, window start, key, and then the bytes of a member: the exact sets of aligned windows.
    Members = 11,
}

#[derive(PartialEq, Eq)]
pub(super) struct Key(Vec<u8>);

/// A copy keeps the spare room, because further parts follow.
impl Clone for Key {
    fn clone(&self) -> Self {
        let mut bytes = Vec::with_capacity(self.0.capacity());
        bytes.extend_from_slice(self);
        Key(bytes)
    }
}

impl Key {
    pub(super) fn new(table: Table) -> Self {
        let mut bytes = Vec::with_capacity(64);
        bytes.extend([ENTRY, table as u8]);
        Key(bytes)
    }

    pub(super) fn bytes(mut self, part: &[u8]) -> Self {
        for byte in part {
            self.0.push(*byte);
            if *byte == 0 {
                self.0.push(0xff);
            }
        }
        self.0.extend([0, 0]);
        self
    }

    /// A negative number is the lower bound of a scan, and counts as 0.
    pub(super) fn number(mut self, part: i64) -> Self {
        self.0.put_i64(part.max(0));
        self
    }

    /// No part can follow these bytes, so they need no escapes.
    pub(super) fn ending_with(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }

    /// The lowest key above all that begin with this one, which ends with its table or a byte string.
    pub(super) fn end(mut self) -> Self {
        *self.0.last_mut().expect("a key has a table") += 1;
        self
    }

    /// The bounds of the keys that continue this one with a byte string in `range`.
    pub(super) fn range(self, range: &KeyRange) -> (Key, Key) {
        let from = self.clone().bytes(&range.start);
        match &range.end {
            Some(end) => (from, self.bytes(end)),
            None => (from, self.end()),
        }
    }
}

impl std::ops::Deref for Key {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

/// Reads the parts of a key.
pub(super) struct Parts<'a> {
    table: u8,
    rest: &'a [u8],
}

impl<'a> Parts<'a> {
    pub(super) fn of(key: &'a [u8]) -> Result<Self, ChangelogError> {
        match key {
            [ENTRY, table, rest @ ..] => Ok(Parts { table: *table, rest }),
            _ => Err(ChangelogError::Length(key.len())),
        }
    }

    pub(super) fn is_in(&self, table: Table) -> bool {
        self.table == table as u8
    }

    pub(super) fn bytes(&mut self) -> Result<Bytes, ChangelogError> {
        let mut part = Vec::with_capacity(self.rest.len());
        loop {
            self.rest = match self.rest {
                [0, 0, rest @ ..] => {
                    self.rest = rest;
                    return Ok(part.into());
                }
                [byte @ 0, 0xff, rest @ ..] | [byte @ 1..=0xff, rest @ ..] => {
                    part.push(*byte);
                    rest
                }
                _ => return Err(ChangelogError::Length(part.len())),
            };
        }
    }

    pub(super) fn number(&mut self) -> Result<i64, ChangelogError> {
        let value = self
            .rest
            .try_get_i64()
            .map_err(|_| ChangelogError::Length(self.rest.len()))?;
        checked(value)
    }
}

/// The first number in the key of an entry that begins with a byte string.
pub(super) fn time_of(key: &[u8]) -> Result<i64, ChangelogError> {
    let mut parts = Parts::of(key)?;
    parts.bytes()?;
    parts.number()
}

/// The value of an entry. Each table gives the time and the mark a meaning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stored {
    pub time: i64,
    pub is_marked: bool,
    pub value: Option<Bytes>,
}

impl Stored {
    pub(super) fn new(time: i64, value: Option<Bytes>) -> Self {
        let is_marked = false;
        Stored { time, is_marked, value }
    }

    pub(super) fn size_bytes(&self) -> usize {
        1 + size_of::<i64>() + self.value.as_ref().map_or(0, Bytes::len)
    }

    pub(super) fn encode(&self) -> Bytes {
        let value = self.value.as_deref().unwrap_or_default();
        let mut bytes = Vec::with_capacity(self.size_bytes());
        bytes.put_u8(if self.value.is_none() { IS_NULL } else { 0 } | if self.is_marked { IS_MARKED } else { 0 });
        bytes.put_i64(self.time);
        bytes.put_slice(value);
        bytes.into()
    }

    pub(super) fn decode(mut bytes: Bytes) -> Result<Self, ChangelogError> {
        let short = ChangelogError::Length(bytes.len());
        let flags = bytes.try_get_u8().map_err(|_| short.clone())?;
        if flags > IS_NULL | IS_MARKED {
            return Err(ChangelogError::Version(flags));
        }
        Ok(Stored {
            time: checked(bytes.try_get_i64().map_err(|_| short)?)?,
            is_marked: flags & IS_MARKED != 0,
            value: (flags & IS_NULL == 0).then_some(bytes),
        })
    }
}

/// The greatest stored number. Durations can be added to it without overflow.
pub(super) const NUMBER_MAX: i64 = i64::MAX / 2;

fn checked(value: i64) -> Result<i64, ChangelogError> {
    match (0..=NUMBER_MAX).contains(&value) {
        true => Ok(value),
        false => Err(ChangelogError::Field {
            field: "time or offset",
            value,
        }),
    }
}

pub(super) fn timer_kind(clock: Clock) -> u8 {
    match clock {
        Clock::EventTime => EVENT_TIMER,
        Clock::WallClock => WALL_TIMER,
    }
}

pub(super) fn timer_key(clock: Clock, due: i64, entry: &[u8]) -> Bytes {
    let mut bytes = Vec::with_capacity(TIMER_PREFIX_BYTES + entry.len());
    bytes.put_u8(timer_kind(clock));
    bytes.put_i64(due);
    bytes.put_slice(entry);
    bytes.into()
}

/// When a timer is due, and the key of its entry.
pub(super) fn read_timer_key(key: &Bytes) -> Result<(Timestamp, Bytes), ChangelogError> {
    let due = key
        .get(1..)
        .and_then(<[u8]>::first_chunk)
        .ok_or(ChangelogError::Length(key.len()))?;
    Ok((
        Timestamp::from_millis(i64::from_be_bytes(*due)),
        key.slice(TIMER_PREFIX_BYTES..),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// This format is persisted.
    #[test]
    fn the_bytes_stay() {
        let key = Key::new(Table::Rows).bytes(b"a\0").number(258);
        assert_eq!(*key, *b"\x02\x02a\0\xff\0\0\0\0\0\0\0\0\x01\x02");
        assert_eq!(timer_key(Clock::WallClock, 3, b"k"), &b"\x04\0\0\0\0\0\0\0\x03k"[..]);
        assert_eq!(Stored::new(4, Some("v".into())).encode(), &b"\0\0\0\0\0\0\0\0\x04v"[..]);
        let marked = Stored {
            is_marked: true,
            ..Stored::new(4, None)
        };
        assert_eq!(marked.encode(), &b"\x03\0\0\0\0\0\0\0\x04"[..]);
    }

    fn parts() -> impl Strategy<Value = (Vec<u8>, i64)> {
        (
            prop::collection::vec(prop_oneof![Just(0), Just(1), Just(0xff)], 0..4),
            0..600i64,
        )
    }

    proptest! {
        #[test]
        fn keys_sort_like_their_parts_and_are_read_back(left in parts(), right in parts()) {
            let key = |(bytes, number): &(Vec<u8>, i64)| Key::new(Table::Left).bytes(bytes).number(*number);
            let (one, other) = (key(&left), key(&right));
            prop_assert_eq!((*one).cmp(&*other), left.cmp(&right));
            prop_assert_eq!(*other < *Key::new(Table::Left).bytes(&left.0).end(), right.0 <= left.0);
            let mut read = Parts::of(&one).unwrap();
            prop_assert_eq!((read.bytes().unwrap().to_vec(), read.number().unwrap()), left);
        }

        #[test]
        fn any_bytes_are_read_or_refused(bytes: Vec<u8>) {
            let _ = time_of(&[&[ENTRY, 1], &bytes[..]].concat());
            let _ = read_timer_key(&bytes.clone().into());
            if let Ok(stored) = Stored::decode(bytes.into()) {
                prop_assert_eq!(Stored::decode(stored.encode()), Ok(stored));
            }
        }
    }
}
