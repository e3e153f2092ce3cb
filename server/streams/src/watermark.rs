//! Stream time is the highest event time seen so far. It closes windows and never decreases.

use model::Timestamp;
use plugin::Window;

use crate::window::Windows;

/// Stream time of one task, over all keys of its partition, and the grace that windows get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Watermark {
    stream_time: Option<Timestamp>,
    grace_ms: i64,
}

impl Watermark {
    pub(crate) fn new(stream_time: Option<Timestamp>, grace_ms: i64) -> Self {
        Watermark { stream_time, grace_ms }
    }

    /// A window closes when stream time reaches end + grace. It then accepts no rows and its result is final.
    #[inline]
    pub(crate) fn has_closed(&self, window: Window) -> bool {
        self.stream_time
            .is_some_and(|stream_time| stream_time.millis() >= window.end.millis() + self.grace_ms)
    }

    /// The start time below which all windows are closed, or `None` if none are.
    pub(crate) fn closed_below(&self, windows: &Windows) -> Option<Timestamp> {
        let open_from = Timestamp::from_wire(self.stream_time?.millis() - self.grace_ms)?;
        windows
            .of(open_from)
            .next()
            .map(|first| first.start)
            .filter(|start| start.millis() > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_is_open_until_its_grace_is_over() {
        let window = Window {
            start: Timestamp::from_millis(0),
            end: Timestamp::from_millis(10),
        };
        let at = |millis| Watermark::new(Timestamp::from_wire(millis), 3);
        let windows = Windows::Tumbling(crate::Tumbling::new(10).unwrap());
        for open in [at(-1), at(2), at(12)] {
            assert_eq!((open.has_closed(window), open.closed_below(&windows)), (false, None));
        }
        assert_eq!(
            (at(13).has_closed(window), at(13).closed_below(&windows)),
            (true, Some(window.end))
        );
    }
}
