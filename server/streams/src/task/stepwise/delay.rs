//! Finds the steady delay between an input's event times and their arrival, as a slow clock causes it.
//!
//! A load of old records has no such delay, because its event times run faster than its arrivals. Only their order then counts.

/// Arrivals are rounded up to a second, so a shorter span would tell little.
const SPAN_MS: i64 = 3_000;
/// The greatest error of a delay.
pub(super) const DELAY_ERROR_MS: i64 = 1_500;

#[derive(Default)]
pub(in crate::task) struct Delay {
    /// The first arrival of the current span, and its least delay.
    span: Option<(i64, i64)>,
    previous_ms: Option<i64>,
    /// The least delay of the previous span, if the one before it had the same.
    pub(super) steady_ms: Option<i64>,
}

impl Delay {
    pub(super) fn note(&mut self, time: i64, arrival_ms: i64) {
        let delay_ms = arrival_ms.saturating_sub(time);
        match &mut self.span {
            // A row from a fast clock is ordered by its arrival.
            _ if delay_ms < 0 => {}
            Some((start_ms, least_ms)) if arrival_ms.saturating_sub(*start_ms) < SPAN_MS => {
                *least_ms = delay_ms.min(*least_ms)
            }
            span => {
                let least_ms = span.replace((arrival_ms, delay_ms)).map(|(_, least_ms)| least_ms);
                let previous_ms = std::mem::replace(&mut self.previous_ms, least_ms);
                self.steady_ms =
                    least_ms.filter(|it| previous_ms.is_some_and(|other| (it - other).abs() <= DELAY_ERROR_MS));
            }
        }
    }
}
