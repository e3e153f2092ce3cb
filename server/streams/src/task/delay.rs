//! Finds the steady delay between an input's event times and their arrival, as a wrong clock causes it.
//!
//! Arrivals are rounded up to a second, so one row gives the delay only to within a second. Rows from different parts of a second
//! narrow that down. A load of old records has no steady delay, because its event times run faster than its arrivals.

use deployment::operation::TimeSource;
use plugin::Row;

use super::operator::Core;
use super::outcome::DISORDER_MS_MAX;

const SPAN_MS: i64 = 3_000;
const ROUNDING_MS: i64 = 1_000;
/// Batching and the network vary a delay by this much, so clocks that differ by less look equal.
const JITTER_MS: i64 = 250;
/// Disorder can look like two clocks by chance, but hardly in this many spans in a row.
const TWO_CLOCKS_SPANS_MIN: u32 = 3;
/// The greatest error of [`Delay::steady_ms`].
pub(super) const DELAY_ERROR_MS: i64 = 1_500;

#[derive(Default)]
pub(super) struct Delay {
    /// The first arrival of the current span, and the delays of its rows.
    span: Option<(i64, Bounds)>,
    /// The delay that all recent spans allow.
    agreed: Option<Bounds>,
    /// At least two spans agree.
    is_steady: bool,
    /// The first arrival of the spans that agree.
    agreed_since_ms: i64,
    /// The input had no row for a while before the current span.
    is_sparse: bool,
    pub(super) latest_time: i64,
    /// Whether the current span has a row that is far from both its fastest and its slowest one.
    is_scattered: bool,
    /// The distance between two steady clocks within this input, and the number of spans in a row that have shown it.
    two_clocks: (i64, u32),
}

#[derive(Clone, Copy)]
struct Bounds {
    least_ms: i64,
    most_ms: i64,
}

impl Core {
    /// Notes the delay of a join's row, and compares the clocks of both sides.
    pub(super) fn note_delay(&mut self, row: &Row<'_>, time: i64) {
        let input = row.input();
        let has_clock = self.has_event_time(row) && self.options.time != TimeSource::Processing;
        let arrival = self.arrival_at(input, row.offset());
        if !has_clock || (arrival.is_none() && self.stage.is_none()) {
            return;
        }
        let own = &mut self.delays[input as usize];
        if let Some(arrival) = arrival {
            own.note(time, arrival.millis());
        }
        // A table does not move stream time, so nothing else measures its disorder.
        own.latest_time = own.latest_time.max(time);
        if let behind_ms @ ..DISORDER_MS_MAX = own.latest_time.abs_diff(time) {
            self.tally.behind_ms = self.tally.behind_ms.max(behind_ms);
        }
        let [left, right] = &self.delays;
        let sides = left
            .beside(right)
            .zip(right.beside(left))
            .filter(|(left, right)| left.is_apart_from(*right));
        let between_ms = sides.map_or(0, |(left, right)| right.most_ms - left.most_ms);
        for skew_ms in [between_ms, -left.inner_skew_ms(), right.inner_skew_ms()] {
            if skew_ms.unsigned_abs() > self.tally.skew_ms.unsigned_abs() {
                self.tally.skew_ms = skew_ms;
            }
        }
    }
}

impl Delay {
    /// `None` for a fast clock, whose rows are ordered by their arrival.
    pub(super) fn steady_ms(&self) -> Option<i64> {
        self.steady().map(|it| it.most_ms).filter(|it| *it >= 0)
    }

    fn inner_skew_ms(&self) -> i64 {
        let (distance_ms, spans) = self.two_clocks;
        if spans >= TWO_CLOCKS_SPANS_MIN { distance_ms } else { 0 }
    }

    /// Two producers with different clocks give two narrow groups of delays. Disorder fills the range between them.
    fn look_for_two_clocks(&mut self, rows: Bounds) {
        let (distance_ms, (before_ms, spans)) = (rows.most_ms - rows.least_ms, self.two_clocks);
        let has_two_groups = !std::mem::take(&mut self.is_scattered) && distance_ms > 3 * DELAY_ERROR_MS;
        let spans = if (distance_ms - before_ms).abs() <= DELAY_ERROR_MS {
            spans
        } else {
            0
        };
        self.two_clocks = (
            distance_ms,
            if has_two_groups && self.is_steady {
                spans.saturating_add(1)
            } else {
                0
            },
        );
    }

    fn steady(&self) -> Option<Bounds> {
        self.agreed.filter(|_| self.is_steady)
    }

    /// The delay to compare with that of the other side. A single update of a table counts if it arrived while the stream was live.
    fn beside(&self, other: &Delay) -> Option<Bounds> {
        let is_update =
            |(start_ms, _): &(i64, Bounds)| self.is_sparse && other.is_steady && *start_ms > other.agreed_since_ms;
        let update = self
            .span
            .filter(is_update)
            .map(|(_, rows)| Bounds::new(rows.least_ms - ROUNDING_MS, rows.least_ms));
        self.steady().or(update)
    }

    fn note(&mut self, time: i64, arrival_ms: i64) {
        let delay_ms = arrival_ms - time;
        if let Some((start_ms, rows)) = &mut self.span
            && arrival_ms - *start_ms < SPAN_MS
        {
            let middle_ms = delay_ms.clamp(rows.least_ms, rows.most_ms);
            *rows = Bounds::new(rows.least_ms.min(delay_ms), rows.most_ms.max(delay_ms));
            self.is_scattered |= (middle_ms - rows.least_ms).min(rows.most_ms - middle_ms) > DELAY_ERROR_MS;
            return;
        }
        self.is_sparse = self
            .span
            .is_none_or(|(start_ms, _)| arrival_ms - start_ms > SPAN_MS + ROUNDING_MS);
        let Some((start_ms, rows)) = self.span.replace((arrival_ms, Bounds::new(delay_ms, delay_ms))) else {
            return;
        };
        // If rows are out of order, only the fastest one tells something about the clock.
        let is_in_order = rows.most_ms - rows.least_ms <= ROUNDING_MS + JITTER_MS;
        let slowest_ms = if is_in_order { rows.most_ms } else { rows.least_ms };
        let span = Bounds::new(slowest_ms - ROUNDING_MS, rows.least_ms);
        let earlier = self.agreed.filter(|it| !it.is_apart_from(span));
        self.is_steady = earlier.is_some();
        self.look_for_two_clocks(rows);
        if !self.is_steady {
            self.agreed_since_ms = start_ms;
        }
        let earlier = earlier.unwrap_or(span);
        self.agreed = Some(Bounds::new(
            earlier.least_ms.max(span.least_ms),
            earlier.most_ms.min(span.most_ms),
        ));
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
