//! Emit modes and the window headers of results.
//!
//! A result has the headers `window.start` and `window.end` (decimal milliseconds since the Unix epoch) and
//! `window.kind` (`update` or `final`).

use bytes::Bytes;
use model::Timestamp;
use plugin::{FiringReason, Header, Window};

/// Header of a result: the window's first millisecond.
pub const WINDOW_START: &str = "window.start";
/// Header of a result: the first millisecond past the window, or the last one in a sliding window or a session.
pub const WINDOW_END: &str = "window.end";
/// Header of a result: whether the window may still change.
pub const WINDOW_KIND: &str = "window.kind";

/// Header of a result whose window may have had records before the first one that the task read.
pub const WINDOW_PARTIAL: &str = "window.partial";

/// Controls when windows emit results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Emit {
    /// After every row that is added to a window.
    Update,
    /// Once, when the window closes.
    Final,
    /// Once per [`emit_interval`](crate::TaskOptions::emit_interval) for each window that has changed. An aligned
    /// window that closes emits its outstanding update at once.
    Interval,
}

impl Emit {
    /// The value of the header `window.kind`.
    #[must_use]
    pub fn kind(self) -> &'static str {
        match self {
            Emit::Update | Emit::Interval => "update",
            Emit::Final => "final",
        }
    }
}

/// The firing reason of an open window, which depends on whether stream time has reached its end.
pub(crate) fn update_reason(window: Window, stream_time: Timestamp) -> FiringReason {
    if stream_time < window.end {
        FiringReason::Early
    } else {
        FiringReason::Late
    }
}

/// The headers that precede those of the plugin.
#[must_use]
pub fn window_headers(window: Window, emit: Emit) -> [Header; 3] {
    let number = |time: Timestamp| Some(Bytes::from(time.millis().to_string()));
    [
        Header {
            name: WINDOW_START.into(),
            value: number(window.start),
        },
        Header {
            name: WINDOW_END.into(),
            value: number(window.end),
        },
        Header {
            name: WINDOW_KIND.into(),
            value: Some(Bytes::from_static(emit.kind().as_bytes())),
        },
    ]
}

/// The size of the names and values of [`window_headers`].
pub(crate) fn window_header_bytes(window: Window, emit: Emit) -> usize {
    let digits = |time: Timestamp| time.millis().checked_ilog10().map_or(1, |log| log as usize + 1);
    let names = WINDOW_START.len() + WINDOW_END.len() + WINDOW_KIND.len();
    names + digits(window.start) + digits(window.end) + emit.kind().len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_headers_name_the_window_and_have_the_computed_size() {
        for (emit, kind) in [
            (Emit::Update, "update"),
            (Emit::Interval, "update"),
            (Emit::Final, "final"),
        ] {
            let (start, end) = (Timestamp::from_millis(0), Timestamp::from_millis(1_000));
            let text = |header: Header| format!("{}{}", header.name, String::from_utf8_lossy(&header.value.unwrap()));
            let headers = window_headers(Window { start, end }, emit).map(text);
            assert_eq!(
                headers,
                ["window.start0", "window.end1000", &format!("window.kind{kind}")]
            );
            assert_eq!(window_header_bytes(Window { start, end }, emit), headers.concat().len());
        }
    }
}
