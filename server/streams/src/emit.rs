//! Emit modes and the window headers of results.
//!
//! A result has the headers `window.start` and `window.end` (decimal milliseconds since the Unix epoch) and
//! `window.kind` (`update` or `final`).

use bytes::Bytes;
use model::Timestamp;
use plugin::{FiringReason, Header, Window};

/// Header of a result: the window's first millisecond.
pub const WINDOW_START: &str = "window.start";
/// Header of a result: the first millisecond that is past the window.
pub const WINDOW_END: &str = "window.end";
/// Header of a result: whether the window may still change.
pub const WINDOW_KIND: &str = "window.kind";

/// Controls when windows emit results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Emit {
    /// After every row that is added to a window.
    Update,
    /// Once, when the window closes.
    Final,
}

impl Emit {
    /// The value of the header `window.kind`.
    #[must_use]
    pub fn kind(self) -> &'static str {
        match self {
            Emit::Update => "update",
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

pub(crate) fn window_headers(window: Window, emit: Emit) -> [Header; 3] {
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
