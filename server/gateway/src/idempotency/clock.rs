//! Keeps a jump of the wall clock from ending the lifetime of idempotency keys early.
//!
//! After a jump, there are two times: the new one, and the one that the clock would show without the jump. A key lives while
//! either is close to its timestamp. One lifetime later, only the new time counts.

use std::time::Duration;

use model::Timestamp;
use tokio::time::Instant;

/// How long a key is remembered after its last change.
pub(super) const LIFETIME: Duration = Duration::from_mins(10);
/// A smaller difference between the two times is drift.
const JUMP_MIN: Duration = Duration::from_secs(1);

/// The time by the wall clock, and the time without its last jump.
#[derive(Clone, Copy)]
pub(super) struct Now(pub(super) [Timestamp; 2]);

impl Now {
    /// A time far ahead comes from a wrong clock, and would keep all later keys.
    pub(super) fn has_outlived(self, time: Timestamp) -> bool {
        self.0.iter().all(|now| distance(*now, time) > LIFETIME)
    }

    /// Records before this time have expired.
    pub(super) fn horizon(self) -> Timestamp {
        Timestamp::from_millis(self.0[0].min(self.0[1]).millis() - millis(LIFETIME))
    }
}

pub(super) struct Clock {
    /// A reading of both clocks from before the jump.
    trusted: (Timestamp, Instant),
    jump_noticed_at: Option<Instant>,
}

impl Clock {
    pub(super) fn new(wall: Timestamp, instant: Instant) -> Self {
        Clock {
            trusted: (wall, instant),
            jump_noticed_at: None,
        }
    }

    pub(super) fn read(&mut self, wall: Timestamp, instant: Instant) -> Now {
        let steady = Timestamp::from_millis(self.trusted.0.millis().saturating_add(millis(instant - self.trusted.1)));
        if distance(wall, steady) >= JUMP_MIN && instant - *self.jump_noticed_at.get_or_insert(instant) <= LIFETIME {
            return Now([wall, steady]);
        }
        *self = Clock::new(wall, instant);
        Now([wall; 2])
    }
}

fn distance(one: Timestamp, other: Timestamp) -> Duration {
    Duration::from_millis(one.millis().abs_diff(other.millis()))
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE_MS: i64 = 60_000;
    const MONTH_MS: i64 = 30 * 24 * 60 * MINUTE_MS;

    #[test]
    fn a_key_lives_ten_minutes_although_the_clock_jumps() {
        for jump_ms in [0, MONTH_MS, -MONTH_MS] {
            let (written, start) = (Timestamp::from_millis(2 * MONTH_MS), Instant::now());
            let mut clock = Clock::new(written, start);
            let mut after = |minutes: i64| {
                let wall = Timestamp::from_millis(written.millis() + jump_ms + minutes * MINUTE_MS);
                (
                    wall,
                    clock.read(wall, start + Duration::from_mins(minutes.unsigned_abs())),
                )
            };
            let (rewritten, now) = after(5);
            assert!(!now.has_outlived(written) && !now.has_outlived(rewritten));
            assert!(now.horizon() <= written.min(rewritten));
            let (_, now) = after(11);
            assert!(now.has_outlived(written) && !now.has_outlived(rewritten));
            let (wall, now) = after(16);
            assert!(now.has_outlived(rewritten));
            assert_eq!(now.0, [wall; 2]);
        }
    }
}
