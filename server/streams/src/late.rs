//! Determines lateness per window. A row can be late for older windows and on time for newer ones.

use model::Timestamp;
use plugin::Window;

use crate::watermark::Watermark;
use crate::window::Windows;

/// A row's windows, split into open and closed.
pub(crate) struct Admission {
    /// Earliest first.
    pub open: Vec<Window>,
    /// The number of windows that closed before the row arrived.
    pub late: u32,
}

/// `watermark` must already include the row's event time.
pub(crate) fn admit(event_time: Timestamp, windows: &Windows, watermark: &Watermark) -> Admission {
    let mut admission = Admission {
        open: Vec::new(),
        late: 0,
    };
    for window in windows.of(event_time) {
        if watermark.has_closed(window) {
            admission.late += 1;
        } else {
            admission.open.push(window);
        }
    }
    admission
}
