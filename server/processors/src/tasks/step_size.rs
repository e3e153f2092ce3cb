//! Chooses how many rows a task passes to its plugin at a time.
//!
//! A plugin pays for each pane in a call, so larger calls are cheaper when keys repeat. They must stay well within the
//! plugin's time limit, so the size grows only while there is a backlog and calls are quick.

use std::time::Duration;

use deployment::stage::Stage;
use streams::Definition;

/// The smallest step, unless its rows would be added to more than `FOLDS_MIN` windows in total.
const ROWS_MIN: usize = 1_024;
const FOLDS_MIN: usize = 16_384;
/// The largest step, likewise. The task's own limits for one call are the same.
const ROWS_MAX: usize = 32_768;
const FOLDS_MAX: usize = 65_536;
/// The steps of a pipeline that have no state gain nothing from more. The readers of a repartition topic hold a few steps of each writer.
const STAGE_ROWS_MAX: usize = 8_192;
/// The times of a step below which it doubles and above which it halves. A plugin call may take 100 ms.
const QUICK: Duration = Duration::from_millis(20);
const SLOW: Duration = Duration::from_millis(50);
/// A transform has no panes, so it gains little from large steps. Its steps grow beyond `BYTES_MIN` only if a row takes less than this.
/// Interpreters are slower, and their SDKs would decode the values of a large step one by one. In Python that takes a third more time.
const TRANSFORM_ROW_QUICK: Duration = Duration::from_nanos(500);
const BYTES_MIN: usize = 1 << 20;
/// The byte limit grows with the row limit, as if rows had this size.
const BYTES_PER_ROW: usize = 128;

pub(super) struct StepSize {
    rows: usize,
    min: usize,
    max: usize,
    is_transform: bool,
}

impl StepSize {
    pub(super) fn new(definition: &Definition, stage: Option<&Stage>) -> Self {
        let is_small = stage.is_some_and(|it| it.state.is_none() || it.writes_as.is_some());
        let rows_max = if is_small { STAGE_ROWS_MAX } else { ROWS_MAX };
        let rows = |rows: usize, folds: usize| (folds / definition.folds_per_row()).clamp(1, rows);
        let (min, max) = (rows(ROWS_MIN, FOLDS_MIN), rows(rows_max, FOLDS_MAX));
        StepSize {
            rows: min,
            min,
            max,
            is_transform: *definition == Definition::Transform,
        }
    }

    pub(super) fn rows(&self) -> usize {
        self.rows
    }

    pub(super) fn bytes(&self) -> usize {
        (self.rows * BYTES_PER_ROW).max(BYTES_MIN)
    }

    pub(super) fn on_step(&mut self, rows: usize, elapsed: Duration) {
        let is_large_transform = self.is_transform && 2 * self.rows * BYTES_PER_ROW > BYTES_MIN;
        let quick = if is_large_transform {
            QUICK.min(TRANSFORM_ROW_QUICK.saturating_mul(u32::try_from(rows).unwrap_or(u32::MAX)))
        } else {
            QUICK
        };
        if elapsed > SLOW {
            self.rows = (self.rows / 2).max(self.min);
        } else if elapsed < quick && 2 * rows > self.rows {
            self.rows = (2 * self.rows).min(self.max);
        }
    }

    /// Isolating a bad row takes longer in a large step, and the size itself may have caused the trap.
    pub(super) fn reset(&mut self) {
        self.rows = self.min;
    }
}

#[cfg(test)]
mod tests {
    use streams::{Emit, Hopping, Windows};

    use super::*;

    fn hopping(windows_per_row: i64) -> Definition {
        Definition::aligned(
            Windows::Hopping(Hopping::new(windows_per_row, 1).unwrap()),
            0,
            Emit::Final,
        )
        .unwrap()
    }

    #[test]
    fn steps_grow_only_with_a_backlog_and_a_quick_plugin() {
        let mut size = StepSize::new(&Definition::Transform, None);
        size.on_step(100, Duration::ZERO);
        size.on_step(ROWS_MIN, QUICK);
        assert_eq!((size.rows(), size.bytes()), (ROWS_MIN, BYTES_MIN));
        (0..10).for_each(|_| size.on_step(size.rows(), Duration::ZERO));
        assert_eq!((size.rows(), size.bytes()), (ROWS_MAX, 4 << 20));
        size.on_step(1, 2 * SLOW);
        assert_eq!(size.rows(), ROWS_MAX / 2);
        size.reset();
        size.on_step(ROWS_MIN, 2 * SLOW);
        assert_eq!(size.rows(), ROWS_MIN);
    }

    #[test]
    fn only_a_very_quick_transform_gets_more_than_a_mebibyte() {
        let grown = |definition: &Definition, microseconds_per_1024_rows: u64| {
            let mut size = StepSize::new(definition, None);
            for _ in 0..10 {
                let elapsed = Duration::from_micros(microseconds_per_1024_rows * size.rows() as u64 / 1024);
                size.on_step(size.rows(), elapsed);
            }
            size.bytes() >> 20
        };
        assert_eq!(grown(&Definition::Transform, 200), 4);
        assert_eq!(grown(&Definition::Transform, 1_000), 1);
        assert_eq!(grown(&hopping(1), 1_000), 4);
        let mut size = StepSize::new(&Definition::Transform, None);
        (0..3).for_each(|_| size.on_step(size.rows(), Duration::ZERO));
        size.on_step(size.rows() / 2 + 1, Duration::from_millis(3));
        assert_eq!(size.bytes(), BYTES_MIN, "a step that is quick because it is half full");
    }

    #[test]
    fn overlapping_windows_take_fewer_rows() {
        let size = StepSize::new(&hopping(1_000), None);
        assert_eq!((size.min, size.max), (16, 65));
    }
}
