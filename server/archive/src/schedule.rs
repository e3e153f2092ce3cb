//! When the coordinator takes its next point, and when the lack of one is a fault.

use std::time::Duration;

use model::Timestamp;

use crate::point::Point;

const FIRST_RETRY: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(60);
/// Somebody waits for the point.
const WANTED_RETRY_MAX: Duration = Duration::from_secs(1);
/// A partition that is only changing its leader should not make a point partial.
const FAILURES_BEFORE_PARTIAL: u32 = 3;
const OVERDUE_INTERVALS: u32 = 3;
/// A broker that has died takes this long to be fenced, and no point can be taken meanwhile.
const OVERDUE_MIN: Duration = Duration::from_secs(15);

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Schedule {
    /// The attempts since the last whole point, and the end of the last one.
    failures: Option<(u32, Timestamp)>,
    wanted_after: Option<Timestamp>,
}

impl Schedule {
    /// Asks for a whole point that is later than `after`.
    pub fn want(&mut self, after: Timestamp) {
        self.wanted_after = self.wanted_after.max(Some(after));
    }

    /// `points` are those of the archive, the oldest first.
    #[must_use]
    pub fn is_due(&self, points: &[Point], interval: Duration, now: Timestamp) -> bool {
        let newest = newest_time(points, now, |point| !point.is_partial());
        let is_wanted = self
            .wanted_after
            .is_some_and(|after| Some(after) >= newest && now > after);

        match self.failures {
            Some((count, ended)) => {
                let wait_max = if is_wanted {
                    WANTED_RETRY_MAX
                } else {
                    RETRY_MAX.min(interval)
                };
                between(ended, now)
                    >= FIRST_RETRY
                        .saturating_mul(2_u32.saturating_pow(count - 1))
                        .min(wait_max)
            }
            None => is_wanted || newest.is_none_or(|time| between(time, now) >= interval),
        }
    }

    /// While no whole point can be taken, a partial one is taken in each interval.
    #[must_use]
    pub fn accepts_partial(&self, points: &[Point], interval: Duration, now: Timestamp) -> bool {
        let newest = newest_time(points, now, |_| true);
        self.failures.is_some_and(|(count, _)| count >= FAILURES_BEFORE_PARTIAL)
            && newest.is_none_or(|time| between(time, now) >= interval)
    }

    pub fn on_whole_point(&mut self) {
        self.failures = None;
    }

    /// Also for a partial point. It ends the haste of those who have asked; they ask again if they still wait.
    pub fn on_failure(&mut self, now: Timestamp) {
        let count = self.failures.map_or(0, |(count, _)| count);
        self.failures = Some((count.saturating_add(1), now));
        self.wanted_after = None;
    }

    /// The age of the newest point, or of a waiting upload, at which health reports it.
    #[must_use]
    pub fn overdue_after(interval: Duration) -> Duration {
        interval.saturating_mul(OVERDUE_INTERVALS).max(OVERDUE_MIN)
    }
}

/// A point from the future was taken under a wrong clock, and must not hold back the next.
fn newest_time(points: &[Point], now: Timestamp, counts: impl Fn(&Point) -> bool) -> Option<Timestamp> {
    let newest = points.iter().rfind(|point| point.id.time <= now && counts(point));
    newest.map(|point| point.id.time)
}

fn between(one: Timestamp, other: Timestamp) -> Duration {
    Duration::from_millis(one.millis().abs_diff(other.millis()))
}

#[cfg(test)]
mod tests {
    use model::{PartitionIndex, TopicName};

    use super::*;
    use crate::point::{Gap, Part, PointId};

    const MINUTE: Duration = Duration::from_secs(60);

    fn at(second: i64) -> Timestamp {
        Timestamp::from_millis(second * 1000)
    }

    fn point(second: i64, is_partial: bool) -> Point {
        let gap = Gap {
            topic: TopicName::new("orders").unwrap(),
            partition: PartitionIndex::new(0),
            reason: String::new(),
        };
        Point {
            id: PointId::new(at(second), 0),
            cluster_id: String::new(),
            topics: 1,
            partitions: 1,
            metadata: Part {
                file: String::new(),
                checksum: 0,
                log_bytes: 0,
            },
            parts: Vec::new(),
            gaps: Vec::from_iter(is_partial.then_some(gap)),
        }
    }

    #[test]
    fn a_point_is_due_an_interval_after_the_last_whole_one_or_when_it_is_wanted() {
        let mut schedule = Schedule::default();
        let points = [point(100, false), point(130, true), point(9000, false)];
        assert!(schedule.is_due(&[], MINUTE, at(0)));
        assert!(!schedule.is_due(&points, MINUTE, at(159)));
        assert!(schedule.is_due(&points, MINUTE, at(160)));

        schedule.want(at(99));
        assert!(!schedule.is_due(&points, MINUTE, at(140)));
        schedule.want(at(100));
        assert!(schedule.is_due(&points, MINUTE, at(140)));
    }

    #[test]
    fn failures_slow_the_attempts_down_and_then_allow_one_partial_point_in_each_interval() {
        let mut schedule = Schedule::default();
        let points = [point(0, false)];
        schedule.on_failure(at(100));
        assert!(schedule.is_due(&points, MINUTE, at(101)));
        assert!(!schedule.accepts_partial(&points, MINUTE, at(101)));

        for _ in 0..100 {
            schedule.on_failure(at(100));
        }
        assert!(!schedule.is_due(&points, MINUTE, at(159)));
        assert!(schedule.is_due(&points, MINUTE, at(160)));
        assert!(schedule.accepts_partial(&points, MINUTE, at(160)));
        assert!(!schedule.accepts_partial(&[point(0, false), point(150, true)], MINUTE, at(160)));

        schedule.want(at(100));
        assert!(schedule.is_due(&points, MINUTE, at(101)));
    }
}
