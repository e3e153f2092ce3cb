//! How hard a task presses its receiver. A failure of the receiver halves the concurrency and begins a pause. Each success adds one
//! request again.

use std::time::Duration;

use model::Monotonic;

const WAIT_MIN: Duration = Duration::from_millis(200);
const WAIT_MAX: Duration = Duration::from_secs(60);

pub(super) struct Pace {
    pub(super) concurrency: usize,
    concurrency_max: usize,
    pub(super) paused_until: Monotonic,
    pauses_in_a_row: u32,
    /// The requests up to this number were sent before the last pause began, so their failures are no news.
    paused_after: u64,
    random: u64,
}

impl Pace {
    pub(super) fn new(concurrency: usize, seed: u64) -> Self {
        Pace {
            concurrency,
            concurrency_max: concurrency,
            paused_until: Monotonic::from_millis(0),
            pauses_in_a_row: 0,
            paused_after: 0,
            random: seed,
        }
    }

    /// The receiver has answered request `number` as a working one does.
    pub(super) fn speed_up(&mut self, number: u64) {
        if number > self.paused_after {
            self.pauses_in_a_row = 0;
            self.concurrency = (self.concurrency + 1).min(self.concurrency_max);
        }
    }

    /// `sent` is the number of the latest request.
    pub(super) fn slow_down(&mut self, number: u64, sent: u64, retry_after: Option<Duration>, now: Monotonic) {
        let mut wait = retry_after.unwrap_or_default();
        if number > self.paused_after {
            self.paused_after = sent;
            self.concurrency = (self.concurrency / 2).max(1);
            self.pauses_in_a_row = self.pauses_in_a_row.saturating_add(1);
            wait = wait.max(self.wait_after(self.pauses_in_a_row));
        }
        self.paused_until = self.paused_until.max(now.plus(wait));
    }

    /// It doubles with each failure. Its second half is random, so that tasks do not all return at once.
    pub(super) fn wait_after(&mut self, failures: u32) -> Duration {
        let factor = 2_u32.saturating_pow(failures.saturating_sub(1));
        let half = WAIT_MIN.saturating_mul(factor).min(WAIT_MAX) / 2;

        // The generator of Knuth's MMIX. Its high bits are the good ones.
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        half + half * ((self.random >> 54) as u32) / 1024
    }
}
