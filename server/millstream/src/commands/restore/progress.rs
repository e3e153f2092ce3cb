//! Tells how much of a restore is downloaded. All its threads share it.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use cli::output::tell;

const INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Progress {
    total_bytes: u64,
    began_at: Instant,
    state: Mutex<State>,
}

struct State {
    done_bytes: u64,
    told_at: Instant,
}

impl Progress {
    pub(super) fn new(total_bytes: u64) -> Self {
        let now = Instant::now();
        Progress {
            total_bytes,
            began_at: now,
            state: Mutex::new(State {
                done_bytes: 0,
                told_at: now,
            }),
        }
    }

    pub(super) fn add(&self, bytes: u64) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        // The total leaves out the small objects beside the records.
        state.done_bytes = (state.done_bytes + bytes).min(self.total_bytes);

        if state.told_at.elapsed() >= INTERVAL {
            state.told_at = Instant::now();
            let done = state.done_bytes >> 20;
            let rate = done / self.began_at.elapsed().as_secs().max(1);
            tell(&format!("{done} of {} MiB, {rate} MiB/s", self.total_bytes >> 20));
        }
    }
}
