//! The clocks, and the durations in requests.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use model::Timestamp;
pub use network::lease::monotonic;

/// A time before 1970 is returned as 1970.
#[must_use]
pub fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_millis(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

pub(crate) fn wire_millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}
