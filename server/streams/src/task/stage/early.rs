//! When an aggregate takes a record before all writers of its repartition topic have reached that record's time.
//!
//! Under light traffic, some partition is always a little behind, and has not been silent for long enough. An update need not wait for
//! it if the aggregate ignores the order of its records. Stream time still waits, so no window closes sooner, and the same records are late.
//!
//! ```text
//! the window   | 10:00 ─────────────────────────────────────── 10:05 |
//! partition 0              10:02:07    has had no record for a second, so stream time stays here
//! partition 1                  10:02:08    its record is in an open window whenever it is taken
//! ```

use model::Timestamp;

use super::sequencer::Bound;
use crate::definition::Definition;
use crate::window::Windows;

/// No record passes a writer that is further behind the wall clock. A backlog therefore keeps its order, and few windows open ahead of a
/// writer that has stopped.
const BEHIND_MS_MAX: i64 = 60_000;

pub(super) struct EarlyRule {
    windows: Windows,
}

impl EarlyRule {
    pub(super) fn of(definition: &Definition) -> Option<Self> {
        match definition {
            Definition::Aligned(rules) => Some(EarlyRule { windows: rules.windows }),
            _ => None,
        }
    }

    /// `bound` is the time of the writer that is furthest behind.
    ///
    /// A record waits if one of its windows has ended by its carried time. Only that time tells whether it is late, or its update is.
    pub(super) fn allows(&self, event_time: Timestamp, carried: Timestamp, bound: Bound, now: Timestamp) -> bool {
        let is_live = bound >= now.millis().saturating_sub(BEHIND_MS_MAX).max(0);

        is_live
            && (0..=self.windows.time_ms_max()).contains(&event_time.millis())
            && self
                .windows
                .of(event_time)
                .next()
                .is_some_and(|first| carried < first.end)
    }
}
