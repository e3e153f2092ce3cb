//! Separate types for wall-clock time (record timestamps, retention) and monotonic time (timeouts).

use std::fmt;
use std::time::Duration;

use crate::number::formatted_as_number;

/// Wall-clock time in milliseconds since 1970-01-01T00:00:00Z. Producers may send any value from 0 on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Timestamp(i64);

impl Timestamp {
    #[must_use]
    pub const fn from_millis(millis: i64) -> Self {
        Timestamp(millis)
    }

    /// Returns `None` for a negative value, which the protocol uses as a sentinel.
    #[must_use]
    pub const fn from_wire(millis: i64) -> Option<Self> {
        if millis < 0 { None } else { Some(Timestamp(millis)) }
    }

    #[must_use]
    pub const fn millis(self) -> i64 {
        self.0
    }
}

formatted_as_number!(Timestamp);

/// Monotonic time, measured from a process-wide origin.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Monotonic(Duration);

impl Monotonic {
    #[must_use]
    pub const fn from_start(elapsed: Duration) -> Self {
        Monotonic(elapsed)
    }

    #[must_use]
    pub const fn from_millis(millis: u64) -> Self {
        Monotonic(Duration::from_millis(millis))
    }

    #[must_use]
    pub const fn since_start(self) -> Duration {
        self.0
    }

    /// Adds `wait`, saturating at the maximum.
    #[must_use]
    pub const fn plus(self, wait: Duration) -> Self {
        Monotonic(self.0.saturating_add(wait))
    }

    /// The time elapsed since `earlier`, or zero if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Monotonic) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl fmt::Debug for Monotonic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
