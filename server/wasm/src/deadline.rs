//! Call deadlines, measured in thread CPU time so that machine load does not time out a plugin.
//!
//! The ticker increments the epoch about every millisecond while calls run. A call with a limit of `n` milliseconds
//! first reads its clock at tick `n`, and after that only when the remaining time could have elapsed.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// The minimum interval between ticks.
pub(crate) const TICK: Duration = Duration::from_millis(1);

/// The deadline of the current call, in thread CPU time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    limit: Duration,
    ends_at: Duration,
}

/// A call used up its time.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the call took more than {} ms of CPU time", .limit.as_millis())]
pub(crate) struct Exceeded {
    limit: Duration,
}

impl Deadline {
    /// Begins now.
    pub(crate) fn after(limit: Duration) -> Self {
        Deadline {
            limit,
            ends_at: thread_time().saturating_add(limit),
        }
    }

    /// Lets the call go on for `reserve` beyond its limit.
    pub(crate) fn extend(&mut self, reserve: Duration) {
        self.ends_at = self.ends_at.saturating_add(reserve);
    }

    pub(crate) fn time_left(&self) -> Duration {
        self.ends_at.saturating_sub(thread_time())
    }

    /// The number of ticks until the next clock check.
    ///
    /// # Errors
    /// If the deadline has expired.
    pub(crate) fn ticks_left(&self) -> Result<u64, Exceeded> {
        let left = self.time_left();
        if left.is_zero() {
            return Err(Exceeded { limit: self.limit });
        }
        Ok(u64::try_from(left.as_nanos().div_ceil(TICK.as_nanos())).unwrap_or(u64::MAX / 2))
    }
}

/// CPU time used by this thread.
fn thread_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
    Duration::new(seconds, u32::try_from(time.tv_nsec).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_does_not_bring_a_deadline_nearer_and_working_does() {
        let deadline = Deadline::after(Duration::from_millis(20));
        let begin = std::time::Instant::now();
        while begin.elapsed() < Duration::from_millis(30) {
            std::thread::park_timeout(Duration::from_millis(5));
        }
        assert!(deadline.ticks_left().unwrap() > 10);
        while let Ok(ticks) = deadline.ticks_left() {
            assert!((1..=20).contains(&ticks), "{ticks}");
        }
        let error = deadline.ticks_left().unwrap_err().to_string();
        assert_eq!(error, "the call took more than 20 ms of CPU time");
    }
}
