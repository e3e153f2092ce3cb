//! The node's clocks. Time is read here and passed to other modules as an argument.
//!
//! Record timestamps use the wall clock. Age-based deletion uses a separate trusted time, which follows the wall clock
//! only while it advances like the monotonic clock. A wall clock that is set incorrectly therefore does not delete
//! recent data.
//!
//! ```text
//! wall clock   ──────────────┐ jumps ahead      ┌──────────── trusted after a day
//!                            └──────────────────┘
//! trusted time ──────────────────────────────── ┘
//! ```
//! No clock measures how long a node was down. The node therefore records the trusted time periodically. At startup it
//! trusts a wall clock that is up to a day ahead of the recorded time.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use client::clock::now as wall;
use model::{Monotonic, Timestamp};
use storage::log_directory::{KNOWN_TIME_FILE, KnownTime};
use tracing::{info, warn};

/// The maximum drift of the wall clock between two readings. A larger difference counts as a jump.
const DIFFERENCE_MAX: Duration = Duration::from_mins(1);
/// The time after a jump until retention follows the wall clock again.
const DISTRUST_PERIOD: Duration = Duration::from_hours(24);
/// The maximum downtime after which the wall clock is trusted immediately at startup.
const DOWNTIME_MAX: Duration = Duration::from_hours(24);

/// Reads the system clocks. Clones share their state. Monotonic time counts from the creation of the clock.
#[derive(Clone, Debug)]
pub struct Clock {
    start: Instant,
    trusted_time: Arc<Mutex<TrustedTime>>,
}

impl Clock {
    #[must_use]
    pub fn start() -> Self {
        Clock {
            start: Instant::now(),
            trusted_time: Arc::new(Mutex::new(TrustedTime::new(wall(), Monotonic::default()))),
        }
    }

    /// Restores the last recorded time, against which the wall clock is checked. Call it before any age-based deletion.
    pub fn resume_from(&self, known: KnownTime) {
        *self.trusted_time() = TrustedTime::resumed(known, self.monotonic());
    }

    /// Returns the trusted time to record for the next startup.
    #[must_use]
    pub fn known(&self) -> KnownTime {
        self.trusted_time().known(wall(), self.monotonic())
    }

    #[must_use]
    pub fn monotonic(&self) -> Monotonic {
        Monotonic::from_start(self.start.elapsed())
    }

    /// Returns the wall-clock time. A time before 1970 is returned as 1970.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        wall()
    }

    /// Returns the trusted time for age-based deletion. It does not run ahead of the time elapsed since startup.
    #[must_use]
    pub fn for_ages(&self) -> Timestamp {
        self.trusted_time().at(wall(), self.monotonic())
    }

    fn trusted_time(&self) -> MutexGuard<'_, TrustedTime> {
        self.trusted_time.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns how far the wall clock is ahead of the trusted time.
    #[must_use]
    pub fn doubted(&self) -> Duration {
        let (now, for_ages) = (wall(), self.for_ages());
        let ahead = now.millis().saturating_sub(for_ages.millis());
        let ahead = Duration::from_millis(u64::try_from(ahead).unwrap_or(0));
        if ahead > DIFFERENCE_MAX { ahead } else { Duration::ZERO }
    }
}

/// The time that the wall clock would show if it had not jumped.
#[derive(Debug)]
struct TrustedTime {
    wall: Timestamp,
    monotonic: Monotonic,
    /// The largest forward jump that is trusted immediately.
    ahead_max: Duration,
    /// The time at which the jump was detected.
    doubted_since: Option<Monotonic>,
    /// How long the wall clock had been untrusted before the node started.
    doubted_before: Duration,
}

impl TrustedTime {
    fn new(wall: Timestamp, monotonic: Monotonic) -> Self {
        TrustedTime {
            wall,
            monotonic,
            ahead_max: DIFFERENCE_MAX,
            doubted_since: None,
            doubted_before: Duration::ZERO,
        }
    }

    /// Resumes from the time recorded by the previous run, assuming no downtime.
    fn resumed(known: KnownTime, monotonic: Monotonic) -> Self {
        TrustedTime {
            ahead_max: DOWNTIME_MAX,
            doubted_before: known.doubted_for,
            ..TrustedTime::new(known.time, monotonic)
        }
    }

    /// Updates the state from both clocks and returns the trusted time. A backward jump applies immediately, because it
    /// only makes data appear younger.
    fn at(&mut self, wall: Timestamp, monotonic: Monotonic) -> Timestamp {
        let passed = i64::try_from(monotonic.since(self.monotonic).as_millis()).unwrap_or(i64::MAX);
        let expected = Timestamp::from_millis(self.wall.millis().saturating_add(passed));
        self.monotonic = monotonic;
        let difference_ms = wall.millis().saturating_sub(expected.millis());
        let difference_max = if difference_ms > 0 {
            self.ahead_max
        } else {
            DIFFERENCE_MAX
        };
        if Duration::from_millis(difference_ms.unsigned_abs()) <= difference_max {
            *self = TrustedTime::new(wall, monotonic);
            return wall;
        }
        let since = *self.doubted_since.get_or_insert_with(|| {
            warn_of_jump(difference_ms, self.ahead_max);
            monotonic
        });
        if self.doubted_before.saturating_add(monotonic.since(since)) >= DISTRUST_PERIOD {
            info!(difference_ms, "retention follows the wall clock again");
            *self = TrustedTime::new(wall, monotonic);
            return wall;
        }
        self.wall = expected;
        wall.min(expected)
    }

    fn known(&mut self, wall: Timestamp, monotonic: Monotonic) -> KnownTime {
        self.at(wall, monotonic);
        let doubted_for = self
            .doubted_since
            .map_or(Duration::ZERO, |since| monotonic.since(since));
        KnownTime {
            time: self.wall,
            doubted_for: self.doubted_before.saturating_add(doubted_for),
        }
    }
}

fn warn_of_jump(difference_ms: i64, ahead_max: Duration) {
    if difference_ms > 0 && ahead_max == DOWNTIME_MAX {
        warn!(
            ahead_ms = difference_ms,
            "the wall clock is far ahead of this node's last recorded time; retention ignores the jump for 24 hours; \
             if the clock is correct, stop the node and delete {KNOWN_TIME_FILE} from each log directory to skip the \
             wait"
        );
    } else {
        warn!(
            difference_ms,
            "the wall clock jumped; for 24 hours, retention uses the old or the new clock, whichever is earlier"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000;
    const START: i64 = 1_000_000 * HOUR;

    /// Returns the trusted time for each pair of clock readings, in hours since the start.
    fn reckon(looks: &[(i64, i64)]) -> Vec<i64> {
        reckon_by(
            TrustedTime::new(Timestamp::from_millis(START), Monotonic::default()),
            looks,
        )
    }

    fn reckon_by(mut trusted_time: TrustedTime, looks: &[(i64, i64)]) -> Vec<i64> {
        let looks = looks.iter().map(|(wall, passed)| {
            let monotonic = Monotonic::from_start(Duration::from_hours(u64::try_from(*passed).unwrap()));
            let at = trusted_time.at(Timestamp::from_millis(START + wall * HOUR), monotonic);
            (at.millis() - START) / HOUR
        });
        looks.collect()
    }

    #[test]
    fn a_clock_that_runs_is_believed() {
        assert_eq!(reckon(&[(0, 0), (1, 1), (30, 30), (500, 500)]), [0, 1, 30, 500]);
    }

    #[test]
    fn a_jump_ahead_is_not_believed_for_a_day() {
        assert_eq!(
            reckon(&[(1, 1), (50, 2), (60, 12), (73, 25), (74, 26)]),
            [1, 2, 12, 25, 74]
        );
    }

    #[test]
    fn a_jump_that_is_taken_back_leaves_no_trace() {
        assert_eq!(reckon(&[(1, 1), (50, 2), (3, 3), (40, 40)]), [1, 2, 3, 40]);
    }

    #[test]
    fn two_jumps_ahead_are_doubted_from_the_first_on() {
        assert_eq!(reckon(&[(50, 1), (100, 2), (123, 25)]), [1, 2, 123]);
    }

    #[test]
    fn a_clock_that_is_set_back_is_believed_at_once_and_is_not_ahead_when_it_is_set_right() {
        assert_eq!(reckon(&[(10, 10), (-38, 12), (14, 14)]), [10, -38, 14]);
        // After a day the new time is trusted.
        assert_eq!(reckon(&[(10, 10), (-38, 12), (-14, 36), (38, 38)]), [10, -38, -14, -12]);
    }

    /// Like [`reckon`], for a node that stopped at hour 0 after distrusting its clock for `doubted_hours`.
    fn resume(doubted_hours: u64, looks: &[(i64, i64)]) -> Vec<i64> {
        let known = KnownTime {
            time: Timestamp::from_millis(START),
            doubted_for: Duration::from_hours(doubted_hours),
        };
        reckon_by(TrustedTime::resumed(known, Monotonic::default()), looks)
    }

    #[test]
    fn a_clock_that_is_up_to_a_day_ahead_when_the_node_starts_is_believed() {
        assert_eq!(resume(0, &[(0, 0), (1, 1)]), [0, 1]);
        assert_eq!(resume(0, &[(24, 0), (25, 1), (50, 2)]), [24, 25, 26]);
    }

    #[test]
    fn a_clock_that_is_further_ahead_when_the_node_starts_has_to_stand_for_a_day() {
        assert_eq!(resume(0, &[(1_000, 0), (1_023, 23), (1_024, 24)]), [0, 23, 1_024]);
        // The clock has been corrected to two hours after the node stopped.
        assert_eq!(resume(0, &[(1_000, 0), (7, 5), (8, 6)]), [0, 7, 8]);
    }

    #[test]
    fn a_doubt_goes_on_over_a_restart() {
        assert_eq!(resume(20, &[(1_000, 0), (1_003, 3), (1_004, 4)]), [0, 3, 1_004]);
        let mut trusted_time = TrustedTime::new(Timestamp::from_millis(START), Monotonic::default());
        let jumped = Timestamp::from_millis(START + 1_000 * HOUR);
        let mut known = |hours| {
            let known = trusted_time.known(jumped, Monotonic::from_start(Duration::from_hours(hours)));
            ((known.time.millis() - START) / HOUR, known.doubted_for)
        };
        assert_eq!(known(1), (1, Duration::ZERO));
        assert_eq!(known(4), (4, Duration::from_hours(3)));
        assert_eq!(known(25), (1_000, Duration::ZERO));
    }

    #[test]
    fn a_clock_that_begins_in_the_past_and_is_set_right_is_believed_both_times() {
        assert_eq!(resume(0, &[(-400_000, 0), (12, 1), (13, 2)]), [-400_000, 12, 13]);
    }

    #[test]
    fn a_minute_is_what_clocks_are_set_by() {
        let mut trusted_time = TrustedTime::new(Timestamp::from_millis(START), Monotonic::default());
        let mut at = |wall: i64| {
            trusted_time
                .at(Timestamp::from_millis(START + wall), Monotonic::default())
                .millis()
                - START
        };
        assert_eq!(at(60_000), 60_000);
        assert_eq!(at(120_001), 60_000);
    }
}
