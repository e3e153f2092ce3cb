//! Detects idle clients without resetting a timer for every request. One timer fires periodically and checks whether a
//! request has arrived.

use std::pin::Pin;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep};

/// The idle time after which a connection frees its buffer.
const PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Since {
    /// A request arrived after the timer was set.
    Heard,
    /// No request arrived.
    Quiet,
    /// No request arrived, and the pause has been reported.
    Paused,
}

/// The idle threshold that was reached.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Silence {
    /// The connection has been idle for [`PAUSE`]. Reported once.
    Pause,
    /// The connection has reached its idle timeout.
    TooLong,
}

/// The timer of one connection.
pub(crate) struct IdleTimer {
    timer: Pin<Box<Sleep>>,
    since: Since,
}

impl IdleTimer {
    /// Creates a timer with an initial idle timeout of `max`.
    pub(crate) fn new(max: Duration) -> Self {
        IdleTimer {
            timer: Box::pin(sleep(max.min(PAUSE))),
            since: Since::Quiet,
        }
    }

    /// Records that a request has arrived.
    pub(crate) fn heard(&mut self) {
        if self.since == Since::Paused {
            self.ring_in(PAUSE);
        }
        self.since = Since::Heard;
    }

    /// Waits for the next idle threshold. `max` is the idle timeout, which may be exceeded by up to [`PAUSE`]. Cancel
    /// safe.
    pub(crate) async fn silence(&mut self, max: Duration) -> Silence {
        loop {
            self.timer.as_mut().await;
            let pause = max.min(PAUSE);
            match self.since {
                Since::Heard => {
                    self.since = Since::Quiet;
                    self.ring_in(pause);
                }
                Since::Quiet => {
                    self.since = Since::Paused;
                    self.ring_in(max - pause);
                    return Silence::Pause;
                }
                Since::Paused => return Silence::TooLong,
            }
        }
    }

    fn ring_in(&mut self, wait: Duration) {
        self.timer.as_mut().reset(Instant::now() + wait);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn a_silence_is_told_when_it_begins_and_when_it_is_too_long() {
        let began = Instant::now();
        let mut timer = IdleTimer::new(MAX);
        assert_eq!(timer.silence(MAX).await, Silence::Pause);
        assert_eq!(began.elapsed().as_secs(), 1);
        assert_eq!(timer.silence(MAX).await, Silence::TooLong);
        assert_eq!(began.elapsed().as_secs(), 60);
    }

    #[tokio::test(start_paused = true)]
    async fn requests_put_off_both() {
        let mut timer = IdleTimer::new(MAX);
        for _ in 0..100 {
            let soon = tokio::time::timeout(Duration::from_millis(700), timer.silence(MAX)).await;
            assert!(soon.is_err(), "{soon:?}");
            timer.heard();
        }
        assert_eq!(timer.silence(MAX).await, Silence::Pause);
        // The next request ends the pause and restarts the full timeout.
        timer.heard();
        let heard = Instant::now();
        assert_eq!(timer.silence(MAX).await, Silence::Pause);
        assert_eq!(timer.silence(MAX).await, Silence::TooLong);
        let waited = heard.elapsed();
        assert!(waited >= MAX && waited <= MAX + PAUSE, "{waited:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn less_than_a_pause_may_be_all_that_is_allowed() {
        let max = Duration::from_millis(200);
        let began = Instant::now();
        let mut timer = IdleTimer::new(max);
        assert_eq!(timer.silence(max).await, Silence::Pause);
        assert_eq!(timer.silence(max).await, Silence::TooLong);
        assert!(
            began.elapsed() <= max + Duration::from_millis(2),
            "{:?}",
            began.elapsed()
        );
    }
}
