//! The clocks that tasks pass to [`streams`].

use std::sync::LazyLock;
use std::time::Instant;

pub(crate) use client::clock::now;
use model::Monotonic;

pub(crate) fn monotonic() -> Monotonic {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    Monotonic::from_start(START.elapsed())
}
