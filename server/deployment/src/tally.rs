//! What has become of the records that a task has read. It is committed with the task's position, so no record counts twice.
//!
//! It is stored as a list of numbers. A reader ignores those that a later release adds at the end.
//!
//! ```text
//! | the 9 counts: now, and at the start of the previous and the current period | period start | revision
//! | deleted at + 1, or 0 | is flushed | for each input: count, sampled keys … | count, repeated from … |
//! | partly late and rejected results, for the same three times | read at + 1, or 0 |
//! | joined at + 1, or 0 | settings | settings changed at + 1, or 0 | misordered, for the three times |
//! | late in a row, for the three times | for each input: the CRC-32 of each sampled key …, its two outliers + 1, or 0 |
//! | count, the worst shares: loss, count, total, time … | behind | may have split sessions | skew |
//! | for each input, the unused time field: distance, length of its path or 0, each byte … |
//! | module | module changed at + 1, or 0 | has closed all | has found a partner | has changed a value |
//! | has seen all offsets | emitted panes | only if there is one, or more follows: the withheld time, or -1 |
//! | only after a request to close the windows, or if more follows: its id, the phase or -1, the needed time or -1 |
//! | only after a lookup: looked up and missed, for the three times |
//! ```

mod keys;

pub use keys::{KeySample, Partitioner, SampledKey, TaskPartition, rank};

use model::Timestamp;

use crate::closing::ClosingProgress;
use crate::time_fields::TimeField;

/// A period of recent records ends after this many, or after this long.
const PERIOD_RECORDS: u64 = 10_000;
const PERIOD_MS: i64 = 3_600_000;
/// How long a loss is remembered.
pub(crate) const DAY_MS: i64 = 86_400_000;
/// A share of fewer records says little.
pub(crate) const RECORDS_MIN: u64 = 10;
pub(crate) const HIGH_PERCENT: u64 = 5;
/// Many joins expect most records to have no partner, and half of a stream of changes can be tombstones.
pub(crate) const NEARLY_ALL_PERCENT: u64 = 90;

/// The indexes of [`Tally::changed_at_ms`].
pub(crate) const SETTINGS: usize = 0;
pub(crate) const MODULE: usize = 1;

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
    /// The part of `late` that belongs to a long run of late records of one key.
    pub late_in_a_row: u64,
    /// Records in other counts, or results, whose key a `lookup` step has searched for.
    pub looked_up: u64,
    /// The part of `looked_up` for which a table had no row.
    pub missed: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Tally {
    pub counts: RecordCounts,
    /// The counts at the start of the previous period and of the current one.
    periods: [RecordCounts; 2],
    period_start_ms: i64,
    /// By loss: the worst recent share of the last day, and when the last of its records was read.
    worst: [(Share, i64); Loss::ALL.len()],
    revision: u64,
    /// When the task last found that records were deleted unread.
    pub deleted_at_ms: Option<i64>,
    /// When the task last read a record.
    pub read_at_ms: Option<i64>,
    /// The event time of the task's first record, if the input had earlier ones. Behind a repartition topic, the latest of its writers'.
    pub joined_at_ms: Option<i64>,
    /// See [`Tally::set_settings`]. 0 if they are unknown.
    settings: [u64; 2],
    /// The stream times at which the settings and the module last changed.
    pub changed_at_ms: [Option<i64>; 2],
    /// The most by which a record was behind stream time. With this grace period, no record would have missed a window.
    pub behind_ms: u64,
    /// A record came after the grace period, so that its session may have closed. Or a table wrote it after a newer one of its key.
    pub had_harmful_disorder: bool,
    /// The most by which one clock of a join was steadily behind another. Positive if it is on the right side.
    pub skew_ms: i64,
    /// By input: a time that a record had in its value while the task went by timestamps.
    pub unused_times: [Option<TimeField>; 2],
    /// The clock or a request has closed everything that was open after the last record.
    pub has_closed_all: bool,
    /// A key of a table-table join has been in both tables, or may have been.
    pub has_found_partner: bool,
    /// A key in the table of a stream-table join without a history has had a second value, or was deleted.
    pub has_changed_value: bool,
    /// By input.
    pub keys: [KeySample; 2],
    /// The task began at offset 0, and no record has been deleted or compacted away ahead of it. Any offset that it has passed
    /// without a record was a marker or aborted.
    pub has_seen_all_offsets: bool,
    /// In the middle of an interval's updates: how many of the changed panes, in key order, have had theirs.
    pub emitted_panes: u64,
    /// The highest event time of a record that has not moved stream time, while that is still behind it.
    pub withheld_time: Option<Timestamp>,
    /// Whether the task has written nothing since this commit that a reader can see. It commits again before it does.
    pub is_flushed: bool,
    /// By input: where the task first resumed after a run that ended without a flush. Empty if it never has.
    pub repeated_from: Vec<i64>,
    /// With the latest request to close the windows of its pipeline.
    pub closing: Option<ClosingProgress>,
}

/// A way in which results become wrong, and stay so until a replay. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    Late = 0,
    LateKey = 1,
    Unmatched = 2,
    Misordered = 3,
    WithoutKey = 4,
    RejectedResults = 5,
    Missed = 6,
}

/// Some records among a number of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Share {
    pub count: u64,
    pub total: u64,
}

impl Loss {
    pub const ALL: [Loss; 7] = [
        Loss::Late,
        Loss::LateKey,
        Loss::Unmatched,
        Loss::Misordered,
        Loss::WithoutKey,
        Loss::RejectedResults,
        Loss::Missed,
    ];

    #[must_use]
    pub fn share(self, it: RecordCounts) -> Share {
        let joined = it.used.saturating_sub(it.table_updates);
        let (count, total) = match self {
            Loss::Late => (it.late.saturating_add(it.partly_late), it.read()),
            Loss::LateKey => (it.late_in_a_row, it.read()),
            Loss::Unmatched => (it.unmatched, it.unmatched.saturating_add(joined)),
            Loss::Misordered => (it.misordered, it.read()),
            Loss::WithoutKey => (it.without_key, it.read()),
            Loss::RejectedResults => (it.rejected_results, it.read()),
            Loss::Missed => (it.missed, it.looked_up),
        };
        Share { count, total }
    }

    /// Orders shares. Those that are certainly a fault are equal, so that the latest one is remembered.
    fn weight(self, share: Share) -> (u64, u64) {
        let percent_max = if matches!(self, Loss::Unmatched | Loss::Missed) {
            NEARLY_ALL_PERCENT
        } else {
            HIGH_PERCENT
        };
        (share.count.min(RECORDS_MIN), share.percent().min(percent_max))
    }
}

impl Share {
    #[must_use]
    pub fn percent(self) -> u64 {
        self.count
            .saturating_mul(100)
            .checked_div(self.total)
            .unwrap_or(0)
            .min(100)
    }
}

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
            late_in_a_row: both(self.late_in_a_row, other.late_in_a_row),
            looked_up: both(self.looked_up, other.looked_up),
            missed: both(self.missed, other.missed),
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
            has_found_partner: processed > 0,
            ..Tally::default()
        }
    }

    /// The stored form.
    #[must_use]
    pub fn numbers(&self) -> Vec<u64> {
        let mut numbers = Vec::with_capacity(96);
        for it in [&self.counts, &self.periods[0], &self.periods[1]] {
            numbers.extend_from_slice(&[it.used, it.filtered, it.unmatched, it.waiting, it.late]);
            numbers.extend_from_slice(&[it.rejected, it.without_key, it.deleted_unread, it.table_updates]);
        }
        let times = [
            self.deleted_at_ms,
            self.read_at_ms,
            self.joined_at_ms,
            self.changed_at_ms[SETTINGS],
            self.changed_at_ms[MODULE],
        ];
        let [deleted_at, read_at, joined_at, changed_at, upgraded_at] =
            times.map(|time| time.map_or(0, |it| it.unsigned_abs() + 1));
        numbers.extend([
            self.period_start_ms.cast_unsigned(),
            self.revision,
            deleted_at,
            self.is_flushed.into(),
        ]);
        for sample in &self.keys {
            numbers.push(sample.keys.len() as u64);
            numbers.extend(
                sample
                    .keys
                    .iter()
                    .map(|key| u64::from(key.rank) << 32 | u64::from(key.hashes[0])),
            );
        }
        numbers.push(self.repeated_from.len() as u64);
        numbers.extend(self.repeated_from.iter().map(|it| it.cast_unsigned()));
        for it in [&self.counts, &self.periods[0], &self.periods[1]] {
            numbers.extend([it.partly_late, it.rejected_results]);
        }
        numbers.extend([read_at, joined_at, self.settings[SETTINGS], changed_at]);
        numbers.extend([&self.counts, &self.periods[0], &self.periods[1]].map(|it| it.misordered));
        numbers.extend([&self.counts, &self.periods[0], &self.periods[1]].map(|it| it.late_in_a_row));
        for sample in &self.keys {
            numbers.extend(sample.keys.iter().map(|key| u64::from(key.hashes[1])));
            numbers.extend(sample.outliers.map(|hash| hash.map_or(0, |it| u64::from(it) + 1)));
        }
        let worst = (0..).zip(&self.worst).filter(|(_, (share, _))| share.count > 0);
        numbers.push(worst.clone().count() as u64);
        numbers
            .extend(worst.flat_map(|(loss, (share, at_ms))| [loss, share.count, share.total, at_ms.cast_unsigned()]));
        numbers.extend([
            self.behind_ms,
            self.had_harmful_disorder.into(),
            self.skew_ms.cast_unsigned(),
        ]);
        for field in &self.unused_times {
            let (distance_ms, path) = field
                .as_ref()
                .map_or((0, ""), |it| (it.distance_ms.unwrap_or(0), &it.path));
            numbers.extend([distance_ms, path.len() as u64]);
            numbers.extend(path.bytes().map(u64::from));
        }
        numbers.extend([self.settings[MODULE], upgraded_at]);
        numbers.extend([self.has_closed_all, self.has_found_partner, self.has_changed_value].map(u64::from));
        numbers.extend([u64::from(self.has_seen_all_offsets), self.emitted_panes]);

        let has_lookups = self.counts.looked_up > 0;
        if self.withheld_time.is_some() || self.closing.is_some() || has_lookups {
            numbers.push(self.withheld_time.map_or(-1, Timestamp::millis).cast_unsigned());
        }
        numbers.extend(self.closing.into_iter().flat_map(ClosingProgress::numbers));
        if has_lookups {
            if self.closing.is_none() {
                numbers.extend(ClosingProgress::ABSENT);
            }
            for counts in [&self.counts, &self.periods[0], &self.periods[1]] {
                numbers.extend([counts.looked_up, counts.missed]);
            }
        }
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
                let number = numbers.next()?;
                let (rank, hashes) = ((number >> 32) as u32, [number as u32, 0]);
                sample.keys.push(SampledKey { rank, hashes });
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
        (tally.settings[SETTINGS], tally.changed_at_ms[SETTINGS]) = (optional(), time(optional()));
        for it in std::iter::once(&mut tally.counts).chain(&mut tally.periods) {
            it.misordered = optional();
        }
        for it in std::iter::once(&mut tally.counts).chain(&mut tally.periods) {
            it.late_in_a_row = optional();
        }
        for sample in &mut tally.keys {
            sample.keys.iter_mut().for_each(|key| key.hashes[1] = optional() as u32);
            sample.outliers = [optional(), optional()].map(|number| number.checked_sub(1).map(|hash| hash as u32));
        }
        for _ in 0..optional() {
            let [loss, count, total, at_ms] = [numbers.next()?, numbers.next()?, numbers.next()?, numbers.next()?];
            if let Some(worst) = tally.worst.get_mut(loss as usize) {
                *worst = (Share { count, total }, at_ms.cast_signed());
            }
        }
        let [behind_ms, has_split, skew_ms] = [(); 3].map(|()| numbers.next().unwrap_or(0));
        (tally.behind_ms, tally.skew_ms) = (behind_ms, skew_ms.cast_signed());
        tally.had_harmful_disorder = has_split != 0;
        for field in &mut tally.unused_times {
            let [distance_ms, length] = [(); 2].map(|()| numbers.next().unwrap_or(0));
            let path = String::from_utf8(numbers.by_ref().take(length as usize).map(|it| it as u8).collect()).ok()?;
            let distance_ms = (distance_ms > 0).then_some(distance_ms);
            *field = (length > 0).then_some(TimeField { path, distance_ms });
        }
        (tally.settings[MODULE], tally.changed_at_ms[MODULE]) =
            (numbers.next().unwrap_or(0), numbers.next().and_then(time));
        tally.has_closed_all = numbers.next() == Some(1);
        tally.has_found_partner = numbers.next() != Some(0);
        tally.has_changed_value = numbers.next() == Some(1);
        tally.has_seen_all_offsets = numbers.next() == Some(1);
        tally.emitted_panes = numbers.next().unwrap_or(0);
        tally.withheld_time = numbers.next().and_then(|it| Timestamp::from_wire(it.cast_signed()));
        tally.closing = ClosingProgress::from_numbers(&mut numbers);
        for counts in std::iter::once(&mut tally.counts).chain(&mut tally.periods) {
            counts.looked_up = numbers.next().unwrap_or(0);
            counts.missed = numbers.next().unwrap_or(0);
        }
        Some(tally)
    }

    /// Counts `read` new records and `released` ones that wait no longer. Those that are not in `unused` are used.
    pub fn add(&mut self, read: u64, released: u64, unused: RecordCounts, now: Option<Timestamp>) {
        let (now_ms, counts) = (now.map_or(0, Timestamp::millis), self.counts);
        let is_over = counts.read().saturating_sub(self.periods[1].read()) >= PERIOD_RECORDS
            || now_ms.saturating_sub(self.period_start_ms) >= PERIOD_MS;
        if is_over && read > 0 {
            self.remember_losses();
            (self.periods, self.period_start_ms) = ([self.periods[1], counts], now_ms);
        }
        if read > 0 {
            (self.read_at_ms, self.has_closed_all) = (now.map(Timestamp::millis), false);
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

    /// Takes the hashes of the settings and of the module that decide how records enter the state. A change leaves state of the old
    /// ones behind.
    pub fn set_settings(&mut self, hashes: [u64; 2], stream_time: Option<Timestamp>) {
        for ((known, changed_at_ms), hash) in self.settings.iter_mut().zip(&mut self.changed_at_ms).zip(hashes) {
            if ![0, hash].contains(&std::mem::replace(known, hash)) && self.counts.used > 0 {
                *changed_at_ms = stream_time.map(Timestamp::millis);
            }
        }
    }

    /// A changed deployment is judged by its own records. Earlier losses are remembered apart.
    pub fn set_revision(&mut self, revision: u64) {
        if std::mem::replace(&mut self.revision, revision) != revision {
            self.remember_losses();
            self.periods = [self.counts; 2];
        }
    }

    /// The worst share of the last day among records that may no longer be recent.
    #[must_use]
    pub fn worst(&self, loss: Loss, now: Timestamp) -> Share {
        let (share, at_ms) = self.worst[loss as usize];
        if now.millis().saturating_sub(at_ms) < DAY_MS {
            share
        } else {
            Share::default()
        }
    }

    fn remember_losses(&mut self) {
        let (recent, at_ms) = (self.recent(), self.read_at_ms.unwrap_or(0));
        for loss in Loss::ALL {
            let share = loss.share(recent);
            if loss.weight(share) >= loss.weight(self.worst(loss, Timestamp::from_millis(at_ms))) {
                // Without records, nothing is stored.
                self.worst[loss as usize] = if share.count > 0 {
                    (share, at_ms)
                } else {
                    Default::default()
                };
            }
        }
    }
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
    fn the_worst_share_of_a_loss_is_kept_for_a_day() {
        let (mut tally, at) = (Tally::default(), Timestamp::from_millis);
        let worst = |tally: &Tally, now_ms| tally.worst(Loss::Late, at(now_ms)).count;
        for (now_ms, count) in [(1, 1700), (2, 0), (3, 0), (4, 20), (5, 0), (6, 0), (7, 0)] {
            tally.add(PERIOD_RECORDS, 0, late(count), Some(at(now_ms)));
        }
        assert_eq!((tally.recent().late, worst(&tally, DAY_MS + 1)), (0, 1700));
        assert_eq!(worst(&tally, DAY_MS + 2), 0);
        tally.add(40, 0, late(30), Some(at(DAY_MS + 9)));
        tally.set_revision(1);
        assert_eq!((tally.recent().late, worst(&tally, 2 * DAY_MS)), (0, 30));
    }

    #[test]
    fn the_counts_of_lookups_are_stored_with_and_without_a_request_to_close() {
        let lookups = RecordCounts {
            looked_up: 5,
            missed: 3,
            ..RecordCounts::default()
        };
        for closing in [None, ClosingProgress::from_numbers([7, 1, 60].into_iter())] {
            let mut tally = Tally::default();
            tally.add(5, 0, lookups, None);
            tally.closing = closing;
            assert_eq!(Tally::from_numbers(tally.numbers().into_iter()), Some(tally));
        }
    }

    #[test]
    fn the_stored_form_stays() {
        let first = (1..=30).chain([1, 1, 7, 0, 2, 40, 41]).chain(51..=66);
        let stored = Vec::from_iter(
            first
                .chain([8, 9, 0, 0, 0])
                .chain([1, 2, 70, 80, 90, 95, 1, 6, 7, 2, 97, 116, 0, 0, 33, 44, 1, 0, 1])
                .chain([1, 12, 13]),
        );
        let tally = Tally::from_numbers(stored.iter().copied().chain([99])).unwrap();
        assert_eq!(
            (tally.counts.late, tally.deleted_at_ms, tally.is_flushed),
            (5, Some(29), true)
        );
        let (key, outliers) = (tally.keys[0].keys[0], tally.keys[0].outliers);
        assert_eq!((key.hashes, outliers), ([7, 8], [Some(8), None]));
        assert_eq!((tally.counts.rejected_results, tally.read_at_ms), (52, Some(56)));
        assert_eq!(
            (&tally.repeated_from[..], tally.counts.late_in_a_row),
            (&[40, 41][..], 64)
        );
        assert_eq!(tally.worst(Loss::Unmatched, Timestamp::from_millis(90)).total, 80);
        assert_eq!(
            (tally.skew_ms, &*tally.unused_times[0].as_ref().unwrap().path),
            (6, "at")
        );
        assert_eq!((tally.has_seen_all_offsets, tally.emitted_panes), (true, 12));
        assert_eq!(tally.withheld_time, Some(Timestamp::from_millis(13)));
        assert_eq!((tally.behind_ms, &tally.numbers()), (95, &stored));
        assert!(Tally::from_numbers(stored.iter().copied().take(37)).is_some());
        assert_eq!(Tally::from_numbers(stored.into_iter().take(36)), None);
    }
}
