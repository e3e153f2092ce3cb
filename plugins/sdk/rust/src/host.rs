//! Host functions available to plugins.

use crate::bindings::millstream::plugin::{context, log, metrics};

/// Returns a value from the deployment's configuration.
#[must_use]
pub fn config(name: &str) -> Option<String> {
    context::config(name)
}

/// Wall-clock time in milliseconds since the Unix epoch. Results that depend on it change when rows are reprocessed.
#[must_use]
pub fn now() -> i64 {
    context::now()
}

/// A random seed that is the same for the same task and rows.
#[must_use]
pub fn seed() -> u64 {
    context::seed()
}

/// Log severity. If a call traps, its last error message is reported as the reason.
pub use log::Level;

/// Logs a message. The host limits the bytes logged per second.
pub fn log(level: Level, message: &str) {
    log::log(level, message, &[]);
}

/// Installs a hook that logs panic messages. Plugins that use this crate's traits get it automatically.
pub fn report_panics() {
    std::panic::set_hook(Box::new(|info| log(Level::Error, &info.to_string())));
}

/// Adds to a counter.
pub fn count(name: &str, delta: u64) {
    metrics::count(name, delta, &[]);
}
