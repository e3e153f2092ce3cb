//! Durations as arguments. They are written as in a pipeline's file.

pub(crate) use pipeline::duration::{duration_ms, shown};

/// Parses a duration argument into milliseconds.
pub(crate) fn duration_argument(text: &str) -> Result<i64, String> {
    duration_ms(text)
        .ok_or_else(|| "expected a whole number and a unit (ms, s, m, h or d), such as 90s or 15m".to_owned())
}
