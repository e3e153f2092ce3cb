//! Tells how much of a restore is downloaded. All its threads share it.

use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use cli::output::Progress;

pub(super) struct Downloaded {
    total_bytes: u64,
    began_at: Instant,
    state: Mutex<State>,
}

struct State {
    done_bytes: u64,
    progress: Progress,
}

impl Downloaded {
    pub(super) fn new(total_bytes: u64) -> Self {
        Downloaded {
            total_bytes,
            began_at: Instant::now(),
            state: Mutex::new(State {
                done_bytes: 0,
                progress: Progress::begin(),
            }),
        }
    }

    pub(super) fn add(&self, bytes: u64) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        // The total leaves out the small objects beside the records.
        state.done_bytes = (state.done_bytes + bytes).min(self.total_bytes);

        let done = state.done_bytes >> 20;
        state.progress.tell(|| {
            let rate = done / self.began_at.elapsed().as_secs().max(1);
            format!("{done} of {} MiB, {rate} MiB/s", self.total_bytes >> 20)
        });
    }
}
