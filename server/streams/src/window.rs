//! Assigns event times to windows.
//!
//! These windows are the same for all keys, and close in start order. Tumbling and hopping windows are aligned to the
//! Unix epoch: each starts at a non-negative multiple of the advance.
//!
//! ```text
//! tumbling, size 5      |0 ───── 5|5 ──── 10|10 ─── 15|
//! hopping, 5 by 2       |0 ───── 5|
//!                           |2 ───── 7|
//!                               |4 ───── 9|
//! ```

mod calendar;
mod hopping;
mod tumbling;

pub use calendar::Calendar;
pub use hopping::Hopping;
pub use tumbling::Tumbling;

use model::Timestamp;
use plugin::Window;

/// Greatest size, grace and event time, in milliseconds: the sum of any three is a valid time.
pub const TIME_MS_MAX: i64 = i64::MAX / 4;

/// Maximum windows per row.
pub const WINDOWS_PER_ROW_MAX: i64 = 1000;

pub(crate) const GLOBAL: Window = Window {
    start: Timestamp::from_millis(0),
    end: Timestamp::from_millis(TIME_MS_MAX + 1),
};

/// An invalid window definition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WindowError {
    #[error("invalid window size of {0} ms: must be between 1 and {TIME_MS_MAX} ms")]
    Size(i64),
    #[error("invalid advance of {advance_ms} ms: must be between 1 ms and the window size of {size_ms} ms")]
    Advance { advance_ms: i64, size_ms: i64 },
    #[error(
        "a size of {size_ms} ms with an advance of {advance_ms} ms puts each row in more than {WINDOWS_PER_ROW_MAX} \
         windows"
    )]
    Overlap { advance_ms: i64, size_ms: i64 },
    #[error("invalid grace period of {0} ms: must be between 0 and {TIME_MS_MAX} ms")]
    Grace(i64),
    #[error("unknown time zone; expected an IANA name such as Europe/Berlin or UTC")]
    TimeZone,
}

/// The definition of event-time windows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Windows {
    Tumbling(Tumbling),
    Hopping(Hopping),
    Calendar(Calendar),
    /// One window that holds all times and never closes.
    Global,
}

impl Windows {
    /// Maximum windows per row.
    #[must_use]
    pub fn per_row_max(&self) -> usize {
        match self {
            Windows::Hopping(hopping) => usize::try_from(hopping.per_row_max()).expect("at most WINDOWS_PER_ROW_MAX"),
            _ => 1,
        }
    }

    /// The greatest event time that has a window.
    #[must_use]
    pub fn time_ms_max(&self) -> i64 {
        match self {
            Windows::Calendar(_) => calendar::TIME_MS_MAX,
            _ => TIME_MS_MAX,
        }
    }

    /// The windows that hold `event_time`, which is neither negative nor above [`Windows::time_ms_max`], earliest first.
    #[inline]
    pub fn of(&self, event_time: Timestamp) -> impl Iterator<Item = Window> + use<> {
        let at = Timestamp::from_millis;
        let (first, last_start, advance_ms) = match self {
            Windows::Tumbling(tumbling) => (self.starting_at(at(tumbling.start(event_time))), -1, 0),
            Windows::Hopping(hopping) => {
                let (first, last) = hopping.starts(event_time);
                (self.starting_at(at(first)), last, hopping.advance_ms())
            }
            Windows::Calendar(calendar) => (calendar.of(event_time), -1, 0),
            Windows::Global => (GLOBAL, -1, 0),
        };
        std::iter::successors(Some(first), move |window| {
            (window.start.millis() < last_start).then(|| Window {
                start: at(window.start.millis() + advance_ms),
                end: at(window.end.millis() + advance_ms),
            })
        })
    }

    #[inline]
    #[must_use]
    pub fn starting_at(&self, start: Timestamp) -> Window {
        let after = |size_ms| Timestamp::from_millis(start.millis().saturating_add(size_ms));
        let end = match self {
            Windows::Tumbling(tumbling) => after(tumbling.size_ms()),
            Windows::Hopping(hopping) => after(hopping.size_ms()),
            Windows::Calendar(calendar) => calendar.end(start),
            Windows::Global => GLOBAL.end,
        };
        Window { start, end }
    }
}

/// Checks a grace period.
pub(crate) fn check_grace(grace_ms: i64) -> Result<i64, WindowError> {
    if (0..=TIME_MS_MAX).contains(&grace_ms) {
        Ok(grace_ms)
    } else {
        Err(WindowError::Grace(grace_ms))
    }
}

fn check_size(size_ms: i64) -> Result<i64, WindowError> {
    if (1..=TIME_MS_MAX).contains(&size_ms) {
        Ok(size_ms)
    } else {
        Err(WindowError::Size(size_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn starts(windows: &Windows, at: i64) -> Vec<i64> {
        windows
            .of(Timestamp::from_millis(at))
            .map(|window| window.start.millis())
            .collect()
    }

    #[test]
    fn a_tumbling_window_holds_its_start_and_not_its_end() {
        let windows = Windows::Tumbling(Tumbling::new(5_000).unwrap());
        assert_eq!(starts(&windows, 4_999), [0]);
        assert_eq!(starts(&windows, 5_000), [5_000]);
    }

    #[test]
    fn no_hopping_window_starts_below_zero() {
        let windows = Windows::Hopping(Hopping::new(5_000, 2_000).unwrap());
        assert_eq!(starts(&windows, 0), [0]);
        assert_eq!(starts(&windows, 4_000), [0, 2_000, 4_000]);
        assert_eq!(starts(&windows, 5_000), [2_000, 4_000]);
    }

    #[test]
    fn invalid_windows_are_refused() {
        assert_eq!(Tumbling::new(0), Err(WindowError::Size(0)));
        assert_eq!(
            Hopping::new(5, 6),
            Err(WindowError::Advance {
                advance_ms: 6,
                size_ms: 5
            })
        );
        assert_eq!(
            Hopping::new(1001, 1),
            Err(WindowError::Overlap {
                advance_ms: 1,
                size_ms: 1001
            })
        );
        assert_eq!(check_grace(-1), Err(WindowError::Grace(-1)));
    }

    proptest! {
        #[test]
        fn the_windows_of_a_time_are_all_aligned_ones_that_hold_it(size in 1..60i64, advance in 1..60i64, at in 0..300i64) {
            let advance = advance.min(size);
            let windows = Windows::Hopping(Hopping::new(size, advance).unwrap());
            let expected: Vec<i64> = (0..=at).filter(|start| start % advance == 0 && at < start + size).collect();
            prop_assert!(expected.len() <= windows.per_row_max());
            prop_assert_eq!(starts(&windows, at), expected);
        }

        #[test]
        fn the_largest_times_do_not_overflow(size in 1..=TIME_MS_MAX) {
            let windows = Windows::Tumbling(Tumbling::new(size).unwrap());
            for window in windows.of(Timestamp::from_millis(TIME_MS_MAX)) {
                prop_assert_eq!(window.end.millis() - window.start.millis(), size);
            }
        }
    }
}
