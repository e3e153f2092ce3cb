//! Lag in time: how long the oldest unread record of a partition has waited.
//!
//! A record's timestamp may be an event time from years ago, and reading it costs a fetch. The samples therefore keep two
//! earlier ends of the log around the group's position. The record was written between their times.
//!
//! ```text
//! ──────┬──────────┬──────────┬──────────┬──► offsets
//!     passed      next      ahead       end
//! ```
//!
//! If the two are close, the time is interpolated. Otherwise the record's timestamp counts, if it lies between them.

use super::meter::MINUTE_MS;

/// Marks further apart than this are too coarse for interpolation.
const MARK_DISTANCE_MS_MAX: i64 = MINUTE_MS;

/// The end of the log at a time.
#[derive(Clone, Copy, Debug)]
struct Mark {
    end: i64,
    time: i64,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Waiting {
    next: i64,
    passed: Option<Mark>,
    /// `None` if everything has been read.
    ahead: Option<Mark>,
    /// The timestamp of the record at `next`.
    timestamp: Option<i64>,
    is_looked_up: bool,
}

impl Waiting {
    pub(super) fn observe(&mut self, next: i64, end: i64, now: i64) {
        if next < self.next || self.ahead.is_some_and(|ahead| end < ahead.end || now < ahead.time) {
            *self = Waiting::default();
        }
        if next != self.next || next >= end {
            (self.next, self.timestamp, self.is_looked_up) = (next, None, false);
        }
        let current = Mark { end, time: now };
        if next >= end {
            (self.passed, self.ahead) = (Some(current), None);
        } else {
            self.passed = self.ahead.take_if(|ahead| ahead.end <= next).or(self.passed);
            self.ahead.get_or_insert(current);
        }
    }

    /// The offset of the record whose timestamp would improve the estimate.
    pub fn wanted(&self) -> Option<i64> {
        let ahead = self.ahead?;
        let is_coarse = self
            .passed
            .is_none_or(|passed| ahead.time - passed.time > MARK_DISTANCE_MS_MAX);
        (is_coarse && !self.is_looked_up).then_some(self.next)
    }

    /// Takes the result of a lookup. A record that cannot be read is not wanted again.
    pub fn learn(&mut self, offset: i64, timestamp: Option<i64>) {
        if offset == self.next {
            (self.timestamp, self.is_looked_up) = (timestamp, true);
        }
    }

    pub(super) fn lag_ms(&self, now: i64) -> Option<i64> {
        let Some(ahead) = self.ahead else {
            return self.passed.map(|_| 0);
        };
        let written = match (self.timestamp, self.passed) {
            (Some(timestamp), None) => timestamp.min(ahead.time),
            (Some(timestamp), Some(passed)) if (passed.time..=ahead.time).contains(&timestamp) => timestamp,
            (_, Some(passed)) => {
                let share = (self.next + 1 - passed.end) as f64 / (ahead.end - passed.end) as f64;
                passed.time + (share * (ahead.time - passed.time) as f64) as i64
            }
            // Only a lower bound is known. A short one says nothing.
            (None, None) if now - ahead.time < MARK_DISTANCE_MS_MAX => return None,
            (None, None) => ahead.time,
        };
        Some(now.saturating_sub(written).max(0))
    }
}
