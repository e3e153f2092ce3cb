//! Durable timers of a transform. A timer is identified by its clock, key and tag.

use crate::bindings::millstream::plugin::timers;

pub use timers::{Clock, Fired as Timer};

/// Schedules [`crate::Transform::on_timer`] for `at`, in milliseconds since 1970. Replaces an existing timer.
pub fn set(clock: Clock, at: i64, key: &[u8], tag: &str) {
    timers::set(clock, at, key, tag);
}

/// Cancels a timer if it exists.
pub fn cancel(clock: Clock, key: &[u8], tag: &str) {
    timers::cancel(clock, key, tag);
}
