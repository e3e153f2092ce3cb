//! When the records of a partition reached its leader. A record's own timestamp comes from its producer's clock.
//!
//! ```text
//! offsets   0 ……… 40 ……… 45 ……… 90
//! arrived by  10:00:01 10:00:02 10:07:30
//! ```
//! Each entry says that all records below its offset had arrived by its time. That stays true if other entries are lost, so
//! a missing entry makes records look younger, never older.

use bytes::{BufMut, Bytes};

use crate::{Offset, Timestamp};

const ENTRY_BYTES: usize = 12;

/// All records below `end` had arrived by the Unix time `second`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Arrival {
    pub end: Offset,
    pub second: u32,
}

impl Arrival {
    /// Rounds `now` up to a whole second.
    #[must_use]
    pub fn new(end: Offset, now: Timestamp) -> Self {
        let second = now.millis().max(0).unsigned_abs().div_ceil(1000);
        Arrival {
            end,
            second: u32::try_from(second).unwrap_or(u32::MAX),
        }
    }

    #[must_use]
    pub fn time(self) -> Timestamp {
        Timestamp::from_millis(i64::from(self.second) * 1000)
    }

    #[must_use]
    pub fn to_bytes(self) -> [u8; ENTRY_BYTES] {
        let mut bytes = [0; ENTRY_BYTES];
        let mut rest = &mut bytes[..];
        rest.put_i64(self.end.get());
        rest.put_u32(self.second);
        bytes
    }

    /// Returns `None` for too few bytes or a negative offset.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (end, rest) = bytes.split_first_chunk()?;
        Some(Arrival {
            end: Offset::from_wire(i64::from_be_bytes(*end))?,
            second: u32::from_be_bytes(*rest.first_chunk()?),
        })
    }
}

/// The arrivals of a range of offsets, with increasing ends.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Arrivals(Vec<Arrival>);

impl Arrivals {
    /// The tagged field of a Fetch request that asks for arrivals, and of each partition in the response. Kafka ignores it.
    pub const TAG: u32 = 0x4d55;

    /// The time by which the record at `offset` had arrived, if it is known.
    #[inline]
    #[must_use]
    pub fn time_of(&self, offset: Offset) -> Option<Timestamp> {
        let at = self.0.partition_point(|it| it.end <= offset);
        self.0.get(at).map(|it| it.time())
    }

    #[must_use]
    pub fn as_slice(&self) -> &[Arrival] {
        &self.0
    }

    /// Forgets the entries that cover only offsets below `offset`.
    pub fn forget_below(&mut self, offset: Offset) {
        self.0.drain(..self.0.partition_point(|it| it.end <= offset));
    }

    /// The value of the tagged field, or `None` if there is nothing to tell.
    #[must_use]
    pub fn to_wire(&self) -> Option<Bytes> {
        let entries = self.0.iter().map(|it| it.to_bytes());
        (!self.0.is_empty()).then(|| entries.collect::<Vec<_>>().into_flattened().into())
    }

    /// Skips malformed entries.
    #[must_use]
    pub fn from_wire(field: Option<&Bytes>) -> Self {
        let entries = field.into_iter().flat_map(|bytes| bytes.chunks(ENTRY_BYTES));
        entries.filter_map(Arrival::from_bytes).collect()
    }
}

/// Skips entries that do not reach further than the last one.
impl Extend<Arrival> for Arrivals {
    fn extend<I: IntoIterator<Item = Arrival>>(&mut self, entries: I) {
        for entry in entries {
            match self.0.last_mut() {
                Some(last) if entry.end <= last.end => {}
                Some(last) if entry.second == last.second => *last = entry,
                _ => self.0.push(entry),
            }
        }
    }
}

impl FromIterator<Arrival> for Arrivals {
    fn from_iter<I: IntoIterator<Item = Arrival>>(entries: I) -> Self {
        let mut arrivals = Arrivals::default();
        arrivals.extend(entries);
        arrivals
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrival(end: i64, now_ms: i64) -> Arrival {
        Arrival::new(Offset::new(end), Timestamp::from_millis(now_ms))
    }

    #[test]
    fn a_record_has_the_time_of_the_first_entry_after_it_rounded_up() {
        let mut arrivals = Arrivals::from_iter([arrival(2, 1), arrival(4, 1000), arrival(3, 0), arrival(5, 1001)]);
        let times = |arrivals: &Arrivals| [0, 3, 4, 5].map(|it| Some(arrivals.time_of(Offset::new(it))?.millis()));
        assert_eq!(times(&arrivals), [Some(1000), Some(1000), Some(2000), None]);
        arrivals.forget_below(Offset::new(4));
        assert_eq!(arrivals.as_slice(), [arrival(5, 2000)]);
    }

    #[test]
    fn a_field_that_is_cut_short_yields_its_whole_entries() {
        let entries = [arrival(7, 3000), arrival(9, 5000)];
        let field = Arrivals::from_iter(entries).to_wire().unwrap();
        assert_eq!(field[..ENTRY_BYTES], [0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 3]);
        for length in 0..=field.len() {
            let read = Arrivals::from_wire(Some(&field.slice(..length)));
            assert_eq!(read.as_slice(), &entries[..length / ENTRY_BYTES]);
        }
    }
}
