//! Tracks when a task last emitted updates, committed and wrote its store.
//!
//! An interval counts from the previous action, so the first change after a quiet period is handled at once.

use std::time::Duration;

use model::Monotonic;

#[derive(Clone, Copy)]
pub(super) enum Action {
    Emit,
    Commit,
    Checkpoint,
}

#[derive(Default)]
pub(super) struct Schedule {
    now: Option<Monotonic>,
    /// By [`Action`].
    last: [Monotonic; 3],
    /// Whether the changelog has commits that the store lacks.
    pub is_store_behind: bool,
    /// How long the last commit of output took, as far as the caller has told. `None` before the first.
    pub transaction_cost: Option<Duration>,
}

impl Schedule {
    /// All intervals begin with the first call.
    pub(super) fn set_clock(&mut self, now: Monotonic) {
        if self.now.replace(now).is_none() {
            self.last = [now; 3];
        }
    }

    pub(super) fn now(&self) -> Monotonic {
        self.now.unwrap_or_default()
    }

    pub(super) fn next(&self, action: Action, interval: Duration) -> Monotonic {
        self.last[action as usize].plus(interval)
    }

    pub(super) fn is_due(&self, action: Action, interval: Duration) -> bool {
        self.next(action, interval) <= self.now()
    }

    pub(super) fn done(&mut self, action: Action) {
        self.last[action as usize] = self.now();
    }
}
