//! What has become of the records that a task has read. It is committed with the task's position, so no record counts twice.
//!
//! It is stored as a list of numbers. A reader ignores those that a later release adds at the end.
//!
//! ```text
//! | the 9 counts: now, and at the start of the previous and the current period | period start | revision
//! | deleted at + 1, or 0 | is flushed | for each input: count, sampled keys … | count, repeated from … |
//! | partly late and rejected results, for the same three times | read at + 1, or 0 |
//! | joined at + 1, or 0 | settings | settings changed at + 1, or 0 | misordered, for the three times |
//! ```

use model::{PartitionIndex, Timestamp};

use crate::builtin::murmur2;

/// A period of recent records ends after this many, or after this long.
const PERIOD_RECORDS: u64 = 10_000;
const PERIOD_MS: i64 = 3_600_000;
const SAMPLED_KEYS_MAX: usize = 8;

/// Each record is in exactly one count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
#[cfg_attr(test, derive(serde::Deserialize), serde(default))]
pub struct RecordCounts {
    pub used: u64,
    /// A transform gave no result for it, or it is a tombstone that the operator has no use for.
    pub filtered: u64,
    /// A stream record of a join that found no partner.
    pub unmatched: u64,
    /// A stream record of a join that may still find one.
    pub waiting: u64,
    pub late: u64,
    pub rejected: u64,
    pub without_key: u64,
    /// Offsets that were deleted before the task reached them.
    pub deleted_unread: u64,
    /// The part of `used` that changed the table of a stream-table join.
    pub table_updates: u64,
    /// Records in other counts that were too late for a part of their effect, such as some of their windows.
    pub partly_late: u64,
    /// Results that became dead letters. Their records are in other counts.
    pub rejected_results: u64,
    /// Records in other counts that met a table in another order than that of their event times.
    pub misordered: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Tally {
    pub counts: RecordCounts,
    /// The counts at the start of the previous period and of the current one.
    periods: [RecordCounts; 2],
    period_start_ms: i64,
    revision: u64,
    /// When the task last found that records were deleted unread.
    pub deleted_at_ms: Option<i64>,
    /// When the task last read a record.
    pub read_at_ms: Option<i64>,
    /// The event time of the task's first record, if the input had earlier ones.
    pub joined_at_ms: Option<i64>,
    /// See [`Tally::set_settings`]. 0 if they are unknown.
    settings: u64,
    /// The stream time at which the settings last changed.
    pub changed_at_ms: Option<i64>,
    /// By input.
    pub keys: [KeySample; 2],
    /// Whether the task has written nothing since this commit. It commits again before it does.
    pub is_flushed: bool,
    /// By input: where the task last resumed after a run that ended without a flush. Empty if it never has.
    pub repeated_from: Vec<i64>,
}

/// The keys with the lowest hashes. A key that is in several partitions has the same hash in all, so their samples share it.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct KeySample(Vec<SampledKey>);

/// A key's rank in the upper half, and its murmur2 hash in the lower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SampledKey(u64);

impl RecordCounts {
    /// The sum of all counts.
    #[must_use]
    pub fn read(&self) -> u64 {
        let rest = [self.filtered, self.unmatched, self.waiting, self.late, self.rejected];
        let rest = rest.into_iter().chain([self.without_key, self.deleted_unread]);
        rest.fold(self.used, u64::saturating_add)
    }

    #[must_use]
    pub fn plus(self, other: RecordCounts) -> Self {
        self.zip(other, u64::saturating_add)
    }

    fn zip(self, other: RecordCounts, both: fn(u64, u64) -> u64) -> Self {
        RecordCounts {
            used: both(self.used, other.used),
            filtered: both(self.filtered, other.filtered),
            unmatched: both(self.unmatched, other.unmatched),
            waiting: both(self.waiting, other.waiting),
            late: both(self.late, other.late),
            rejected: both(self.rejected, other.rejected),
            without_key: both(self.without_key, other.without_key),
            deleted_unread: both(self.deleted_unread, other.deleted_unread),
            table_updates: both(self.table_updates, other.table_updates),
            partly_late: both(self.partly_late, other.partly_late),
            rejected_results: both(self.rejected_results, other.rejected_results),
            misordered: both(self.misordered, other.misordered),
        }
    }
}

impl Tally {
    /// The tally of a task of release 0.2.0, whose counters can overlap. All other records count as used.
    #[must_use]
    pub fn estimate(processed: u64, late: u64, without_key: u64, rejected: u64) -> Self {
        let mut used = processed;
        let [without_key, late, rejected] = [without_key, late, rejected].map(|count| {
            let count = count.min(used);
            used -= count;
            count
        });
        let counts = RecordCounts {
            used,
            late,
            rejected,
            without_key,
            ..RecordCounts::default()
        };
        Tally {
            counts,
            periods: [counts; 2],
            ..Tally::default()
        }
    }

    /// The stored form.
    #[must_use]
    pub fn numbers(&self) -> Vec<u64> {
        let mut numbers = Vec::with_capacity(64);
        for it in [&self.counts, &self.periods[0], &self.periods[1]] {
            numbers.extend_from_slice(&[it.used, it.filtered, it.unmatched, it.waiting, it.late]);
            numbers.extend_from_slice(&[it.rejected, it.without_key, it.deleted_unread, it.table_updates]);
        }
        let times = [
            self.deleted_at_ms,
            self.read_at_ms,
            self.joined_at_ms,
            self.changed_at_ms,
        ];
        let [deleted_at, read_at, joined_at, changed_at] = times.map(|time| time.map_or(0, |it| it.unsigned_abs() + 1));
        numbers.extend([
            self.period_start_ms.cast_unsigned(),
            self.revision,
            deleted_at,
            self.is_flushed.into(),
        ]);
        for sample in &self.keys {
            numbers.push(sample.0.len() as u64);
            numbers.extend(sample.0.iter().map(|key| key.0));
        }
        numbers.push(self.repeated_from.len() as u64);
        numbers.extend(self.repeated_from.iter().map(|it| it.cast_unsigned()));
        for it in [&self.counts, &self.periods[0], &self.periods[1]] {
            numbers.extend([it.partly_late, it.rejected_results]);
        }
        numbers.extend([read_at, joined_at, self.settings, changed_at]);
        numbers.extend([&self.counts, &self.periods[0], &self.periods[1]].map(|it| it.misordered));
        numbers
    }

    /// `None` if the list is too short.
    pub fn from_numbers(mut numbers: impl Iterator<Item = u64>) -> Option<Self> {
        let mut counts = || {
            Some(RecordCounts {
                used: numbers.next()?,
                filtered: numbers.next()?,
                unmatched: numbers.next()?,
                waiting: numbers.next()?,
                late: numbers.next()?,
                rejected: numbers.next()?,
                without_key: numbers.next()?,
                deleted_unread: numbers.next()?,
                table_updates: numbers.next()?,
                ..RecordCounts::default()
            })
        };
        let mut tally = Tally {
            counts: counts()?,
            periods: [counts()?, counts()?],
            period_start_ms: numbers.next()?.cast_signed(),
            revision: numbers.next()?,
            deleted_at_ms: numbers.next()?.checked_sub(1).map(u64::cast_signed),
            is_flushed: numbers.next()? != 0,
            ..Tally::default()
        };
        for sample in &mut tally.keys {
            for _ in 0..numbers.next()? {
                sample.add(SampledKey(numbers.next()?));
            }
        }
        for _ in 0..numbers.next()? {
            tally.repeated_from.push(numbers.next()?.cast_signed());
        }
        let mut optional = || numbers.next().unwrap_or(0);
        for it in std::iter::once(&mut tally.counts).chain(&mut tally.periods) {
            (it.partly_late, it.rejected_results) = (optional(), optional());
        }
        let time = |number: u64| number.checked_sub(1).map(u64::cast_signed);
        (tally.read_at_ms, tally.joined_at_ms) = (time(optional()), time(optional()));
        (tally.settings, tally.changed_at_ms) = (optional(), time(optional()));
        for it in std::iter::once(&mut tally.counts).chain(&mut tally.periods) {
            it.misordered = optional();
        }
        Some(tally)
    }

    /// Counts `read` new records and `released` ones that wait no longer. Those that are not in `unused` are used.
    pub fn add(&mut self, read: u64, released: u64, unused: RecordCounts, now: Option<Timestamp>) {
        let (now_ms, counts) = (now.map_or(0, Timestamp::millis), self.counts);
        let is_over = counts.read().saturating_sub(self.periods[1].read()) >= PERIOD_RECORDS
            || now_ms.saturating_sub(self.period_start_ms) >= PERIOD_MS;
        if is_over && read > 0 {
            (self.periods, self.period_start_ms) = ([self.periods[1], counts], now_ms);
        }
        if read > 0 {
            self.read_at_ms = now.map(Timestamp::millis);
        }
        self.counts = counts.plus(unused);
        // A record that began to wait in release 0.2.0 is counted as used.
        let released = released.min(self.counts.waiting);
        self.counts.waiting -= released;
        self.counts.used = counts
            .used
            .saturating_add(read + released)
            .saturating_sub(unused.read());
    }

    /// The counts of the last one or two periods.
    #[must_use]
    pub fn recent(&self) -> RecordCounts {
        self.counts.zip(self.periods[0], u64::saturating_sub)
    }

    /// `settings` is a hash of what decides how records enter the state. A change leaves state of the old ones behind.
    pub fn set_settings(&mut self, settings: u64, stream_time: Option<Timestamp>) {
        if ![0, settings].contains(&std::mem::replace(&mut self.settings, settings)) {
            self.changed_at_ms = stream_time.map(Timestamp::millis);
        }
    }

    /// A changed deployment is judged by its own records.
    pub fn set_revision(&mut self, revision: u64) {
        if std::mem::replace(&mut self.revision, revision) != revision {
            self.periods = [self.counts; 2];
        }
    }
}

impl KeySample {
    /// Returns the key if it would change the sample.
    #[inline]
    #[must_use]
    pub fn candidate(&self, key: &[u8]) -> Option<SampledKey> {
        let rank = rank(key);
        let is_low = self.0.get(SAMPLED_KEYS_MAX - 1).is_none_or(|last| rank < last.0 >> 32);
        let is_new = is_low && self.0.iter().all(|known| known.0 >> 32 != rank);
        is_new.then(|| SampledKey(rank << 32 | u64::from(murmur2(key).cast_unsigned())))
    }

    pub fn add(&mut self, key: SampledKey) {
        if let Err(at) = self.0.binary_search(&key) {
            self.0.insert(at, key);
            self.0.truncate(SAMPLED_KEYS_MAX);
        }
    }

    #[must_use]
    pub fn keys(&self) -> &[SampledKey] {
        &self.0
    }
}

impl SampledKey {
    /// Whether Kafka's Java client writes the key to this partition.
    #[must_use]
    pub fn belongs_in(self, partition: PartitionIndex, partitions: usize) -> bool {
        (self.0 & 0x7fff_ffff).checked_rem(partitions as u64) == u64::try_from(partition.get()).ok()
    }
}

/// A hash of 32 bits that is cheaper than murmur2 and unrelated to it. Samples are stored, so it must not change.
#[inline]
fn rank(key: &[u8]) -> u64 {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    let mix = |hash: u64, word: u64| (hash.rotate_left(32) ^ word).wrapping_mul(ODD);
    let (words, rest) = key.as_chunks::<8>();
    let last = match key.last_chunk() {
        Some(last) => u64::from_le_bytes(*last),
        None => rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)),
    };
    let hash = words
        .iter()
        .fold(key.len() as u64, |hash, word| mix(hash, u64::from_le_bytes(*word)));
    mix(mix(hash, last), 0) >> 32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn late(late: u64) -> RecordCounts {
        RecordCounts {
            late,
            ..RecordCounts::default()
        }
    }

    #[test]
    fn records_are_recent_for_one_or_two_periods() {
        for (records, step_ms) in [(PERIOD_RECORDS, 0), (10, PERIOD_MS)] {
            let mut tally = Tally::default();
            let recent_late = [(0, 5), (1, 0), (2, 0)].map(|(period, count)| {
                tally.add(records, 0, late(count), Some(Timestamp::from_millis(period * step_ms)));
                tally.recent().late
            });
            assert_eq!((recent_late, tally.counts.late), ([5, 5, 0], 5));
        }
    }

    #[test]
    fn the_counts_of_an_earlier_release_add_up() {
        let mut tally = Tally::estimate(10, 4, 1, 2);
        let unmatched = RecordCounts {
            unmatched: 2,
            ..RecordCounts::default()
        };
        tally.add(0, 2, unmatched, None);
        assert_eq!((tally.counts.read(), tally.counts.used), (10, 1));
        assert_eq!(Tally::estimate(3, 9, 1, 9).counts.read(), 3);
    }

    #[test]
    fn a_sample_does_not_depend_on_the_order_of_its_keys() {
        let sample = |numbers: &mut dyn Iterator<Item = u32>| {
            let mut sample = KeySample::default();
            for number in numbers {
                if let Some(key) = sample.candidate(format!("customer-{}", number % 500).as_bytes()) {
                    sample.add(key);
                }
            }
            sample
        };
        assert_eq!(sample(&mut (0..1000)), sample(&mut (0..500).rev()));
        assert_eq!(sample(&mut (0..1000)).keys().len(), SAMPLED_KEYS_MAX);
    }

    #[test]
    fn the_stored_form_stays() {
        let stored = Vec::from_iter((1..=30).chain([1, 1, 7, 0, 2, 40, 41]).chain(51..=63));
        let tally = Tally::from_numbers(stored.iter().copied().chain([99])).unwrap();
        assert_eq!(
            (tally.counts.late, tally.deleted_at_ms, tally.is_flushed),
            (5, Some(29), true)
        );
        assert_eq!(
            (tally.keys[0].keys(), &tally.repeated_from[..]),
            (&[SampledKey(7)][..], &[40, 41][..])
        );
        assert_eq!((tally.counts.rejected_results, tally.read_at_ms), (52, Some(56)));
        assert_eq!(tally.numbers(), stored);
        assert!(Tally::from_numbers(stored.iter().copied().take(37)).is_some());
        assert_eq!(Tally::from_numbers(stored.into_iter().take(36)), None);
        assert_eq!([&b"a"[..], b"customer-17"].map(rank), [57_242_757, 1_301_607_607]);
    }
}
