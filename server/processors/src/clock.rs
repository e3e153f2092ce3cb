//! The clocks that tasks pass to [`streams`].

use std::sync::LazyLock;
use std::time::{Instant, UNIX_EPOCH};

use model::{Monotonic, Timestamp};

pub(crate) fn now() -> Timestamp {
    let since = UNIX_EPOCH.elapsed().unwrap_or_default();
    Timestamp::from_millis(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

pub(crate) fn monotonic() -> Monotonic {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    Monotonic::from_start(START.elapsed())
}
