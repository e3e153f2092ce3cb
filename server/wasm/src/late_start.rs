//! Extra time for a guest that does part of its start on first use, such as compiling regular expressions.
//!
//! Once a single item has timed out, an instance gets the time of a start once more, as a reserve for its calls. An endless loop
//! uses that up in vain. For a while, only single items then get a reserve, and only about as much as has helped before.
//!
//! Nothing but the whole reserve tells a first use from a loop. A processor therefore always gets it for one of an item's two tries,
//! and its task pays with time instead of good records. A topic's plugin does not, because a request waits for it.

use std::time::{Duration, Instant};

use plugin::host::InstanceLimits;

/// How long the full reserve is withheld.
const PAUSE: Duration = Duration::from_secs(60);
/// The reserves that a guest may waste before its first answer. Until then, nothing shows what a good item needs.
const FIRST_WASTED_MAX: u32 = 3;

/// What the instances of one guest have shown so far.
#[derive(Default)]
pub(crate) struct LateStart {
    /// The last timeout was that of a single item without the whole reserve. Callers repeat the item once. An answer changes nothing,
    /// because one try can take several calls, such as for the key, the accumulator and the result.
    is_suspected: bool,
    /// The most of its reserve that an instance has used for calls that succeeded. `None` before the first answer.
    needed: Option<Duration>,
    wasted: u32,
    paused_until: Option<Instant>,
}

impl LateStart {
    /// The reserve for a call with this many items, including what the instance has used already.
    pub(crate) fn reserve(&self, limits: &InstanceLimits, items: usize, now: Instant) -> Duration {
        let is_paused = self.is_paused(now);
        let needed = self.needed.unwrap_or_default();
        let is_processor = limits.chosen.is_some();
        let is_owed = is_processor && self.is_suspected && items <= 1;

        if is_owed || (!is_paused && (self.is_suspected || !needed.is_zero())) {
            limits.start_time
        } else if items <= 1 && !needed.is_zero() {
            // The same work can take twice as long on a busy machine.
            (needed * 2 + limits.call_time).min(limits.start_time)
        } else {
            Duration::ZERO
        }
    }

    pub(crate) fn note_answer(&mut self, reserve_used: Duration) {
        self.needed = self.needed.max(Some(reserve_used));
    }

    pub(crate) fn note_timeout(&mut self, limits: &InstanceLimits, reserve: Duration, items: usize, now: Instant) {
        self.is_suspected = reserve < limits.start_time && items <= 1;
        if reserve.is_zero() || self.is_paused(now) {
            return;
        }

        self.wasted = self.wasted.saturating_add(1);
        if self.needed.is_some() || self.wasted >= FIRST_WASTED_MAX {
            self.paused_until = Some(now + PAUSE);
        }
    }

    fn is_paused(&self, now: Instant) -> bool {
        self.paused_until.is_some_and(|until| now < until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: InstanceLimits = InstanceLimits {
        call_time: Duration::from_millis(10),
        ..InstanceLimits::REQUEST
    };

    /// The reserve that these calls of an endless loop get together.
    fn waste(late_start: &mut LateStart, calls: usize, now: Instant) -> Duration {
        let mut total = Duration::ZERO;
        for _ in 0..calls {
            let reserve = late_start.reserve(&LIMITS, 1, now);
            late_start.note_timeout(&LIMITS, reserve, 1, now);
            total += reserve;
        }
        total
    }

    #[test]
    fn a_wasted_reserve_is_withheld_for_a_while() {
        let now = Instant::now();
        let mut late_start = LateStart::default();
        assert_eq!(waste(&mut late_start, 100, now), LIMITS.start_time * FIRST_WASTED_MAX);
        assert_eq!(waste(&mut late_start, 100, now + PAUSE), LIMITS.start_time);
    }

    #[test]
    fn each_item_of_a_processor_gets_the_whole_reserve_once() {
        let limits = InstanceLimits {
            call_time: LIMITS.call_time,
            ..InstanceLimits::PROCESSOR
        };
        let now = Instant::now();

        for needed in [Duration::ZERO, Duration::from_millis(50)] {
            let mut late_start = LateStart::default();
            let mut time_out = || {
                late_start.note_answer(needed);
                let reserve = late_start.reserve(&limits, 1, now);
                late_start.note_timeout(&limits, reserve, 1, now);
                reserve == limits.start_time
            };

            for _ in 0..10 {
                let first = time_out();
                let second = time_out();
                assert_ne!(first, second);
            }
            assert_eq!(late_start.reserve(&limits, 2, now), Duration::ZERO);
        }
    }

    #[test]
    fn a_single_item_still_gets_what_first_use_needs() {
        let now = Instant::now();
        let mut late_start = LateStart::default();
        late_start.note_answer(Duration::from_millis(50));
        assert_eq!(waste(&mut late_start, 1, now), LIMITS.start_time);

        assert_eq!(late_start.reserve(&LIMITS, 2, now), Duration::ZERO);
        assert_eq!(late_start.reserve(&LIMITS, 1, now), Duration::from_millis(110));
    }
}
