//! Finds the steady delay between an input's event times and their arrival, as a wrong clock causes it.
//!
//! Arrivals are rounded up to a second, so one row gives the delay only to within a second. Rows from different parts of a second
//! narrow that down. A load of old records has no steady delay, because its event times run faster than its arrivals.

use plugin::operation::TimeSource;

use super::Event;
use crate::task::operator::Core;

const SPAN_MS: i64 = 3_000;
const ROUNDING_MS: i64 = 1_000;
/// Batching and the network vary a delay by this much, so clocks that differ by less look equal.
const JITTER_MS: i64 = 250;
/// The greatest error of [`Delay::steady_ms`].
pub(super) const DELAY_ERROR_MS: i64 = 1_500;

#[derive(Default)]
pub(in crate::task) struct Delay {
    /// The first arrival of the current span, and the delays of its rows.
    span: Option<(i64, Bounds)>,
    /// The delay that all recent spans allow.
    agreed: Option<Bounds>,
    /// At least two spans agree.
    is_steady: bool,
}

#[derive(Clone, Copy)]
struct Bounds {
    least_ms: i64,
    most_ms: i64,
}

impl Core {
    /// Notes the delay of a join's row, and compares the clocks of both sides.
    pub(super) fn note_delay(&mut self, event: &Event<'_>) {
        let input = event.row.input();
        if event.has_time
            && self.options.time != TimeSource::Processing
            && let Some(arrival) = self.arrival_at(input, event.row.offset())
            && self.delays[input as usize].note(event.time, arrival.millis())
            && let [Some(left), Some(right)] = self.delays.each_ref().map(Delay::steady)
            && left.is_apart_from(right)
            && (right.most_ms - left.most_ms).unsigned_abs() > self.tally.skew_ms.unsigned_abs()
        {
            self.tally.skew_ms = right.most_ms - left.most_ms;
        }
    }
}

impl Delay {
    /// `None` for a fast clock, whose rows are ordered by their arrival.
    pub(super) fn steady_ms(&self) -> Option<i64> {
        self.steady().map(|it| it.most_ms).filter(|it| *it >= 0)
    }

    fn steady(&self) -> Option<Bounds> {
        self.agreed.filter(|_| self.is_steady)
    }

    /// Returns whether a span has ended.
    fn note(&mut self, time: i64, arrival_ms: i64) -> bool {
        let delay_ms = arrival_ms - time;
        if let Some((start_ms, rows)) = &mut self.span
            && arrival_ms - *start_ms < SPAN_MS
        {
            *rows = Bounds::new(rows.least_ms.min(delay_ms), rows.most_ms.max(delay_ms));
            return false;
        }
        let Some((_, rows)) = self.span.replace((arrival_ms, Bounds::new(delay_ms, delay_ms))) else {
            return false;
        };
        // If rows are out of order, only the fastest one tells something about the clock.
        let is_in_order = rows.most_ms - rows.least_ms <= ROUNDING_MS + JITTER_MS;
        let slowest_ms = if is_in_order { rows.most_ms } else { rows.least_ms };
        let span = Bounds::new(slowest_ms - ROUNDING_MS, rows.least_ms);
        let earlier = self.agreed.filter(|it| !it.is_apart_from(span));
        self.is_steady = earlier.is_some();
        let earlier = earlier.unwrap_or(span);
        self.agreed = Some(Bounds::new(
            earlier.least_ms.max(span.least_ms),
            earlier.most_ms.min(span.most_ms),
        ));
        true
    }
}

impl Bounds {
    /// Jitter can lift the lower bound above the upper one, which is certain.
    fn new(least_ms: i64, most_ms: i64) -> Self {
        Bounds {
            least_ms: least_ms.min(most_ms),
            most_ms,
        }
    }

    fn is_apart_from(self, other: Bounds) -> bool {
        self.least_ms > other.most_ms + JITTER_MS || other.least_ms > self.most_ms + JITTER_MS
    }
}
