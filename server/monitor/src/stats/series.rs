//! The history of one number, in a fixed amount of memory.
//!
//! A series has four rings, from short steps to long ones. Each point is the time-weighted mean of its step. Steps are
//! counted from 1970, so the points of all series line up. A point takes 16 bits.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;

use super::meter::{DAY_MS, HOUR_MS, MINUTE_MS, Tick};

/// The step in milliseconds and the number of points of each ring.
pub type Resolution = [(i64, usize); 4];
/// For the many topics, groups and processors: seven days in 448 bytes.
pub const COARSE: &Resolution = &[
    (10_000, 60),
    (3 * MINUTE_MS, 60),
    (30 * MINUTE_MS, 48),
    (3 * HOUR_MS, 56),
];
/// For the cluster and its disks: two weeks, so that a week can be compared with the one before.
pub const FINE: &Resolution = &[
    (10_000, 360),
    (MINUTE_MS, 180),
    (5 * MINUTE_MS, 288),
    (30 * MINUTE_MS, 672),
];

/// The point of a step without a sample.
const GAP: u16 = u16::MAX;
/// A point is an `f32` without its sign, with 6 bits of exponent and 10 of mantissa: from 2^-14 to 2^50.
const DROPPED_BITS: u32 = 13;
const EXPONENT_BASE: u32 = (127 - 14) << 10;

/// How far a history goes back. `auto` is the shortest range that holds all that the node has recorded, at most a day.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize, ToSchema)]
pub enum HistoryRange {
    #[default]
    #[serde(rename = "auto")]
    Auto,
    #[serde(rename = "10m")]
    TenMinutes,
    #[serde(rename = "1h")]
    Hour,
    #[serde(rename = "3h")]
    ThreeHours,
    #[serde(rename = "1d")]
    Day,
    #[serde(rename = "7d")]
    Week,
}

impl HistoryRange {
    pub(super) fn covering(length_ms: i64) -> Self {
        let ranges = [Self::TenMinutes, Self::Hour, Self::ThreeHours, Self::Day];
        ranges
            .into_iter()
            .find(|range| range.length_ms() >= length_ms)
            .unwrap_or(Self::Week)
    }

    const fn length_ms(self) -> i64 {
        match self {
            Self::Auto | Self::TenMinutes => 10 * MINUTE_MS,
            Self::Hour => HOUR_MS,
            Self::ThreeHours => 3 * HOUR_MS,
            Self::Day => DAY_MS,
            Self::Week => 7 * DAY_MS,
        }
    }
}

/// The times of a history's points. The last point contains the latest sample.
#[derive(Clone, Copy, Debug, Serialize, ToSchema)]
pub struct TimeAxis {
    pub range: HistoryRange,
    /// When the first point begins.
    pub start: i64,
    step_ms: i64,
    points: i64,
    /// The index of the ring to read, and its step.
    #[serde(skip)]
    ring: (usize, i64),
}

impl TimeAxis {
    pub(super) fn new(resolution: &Resolution, range: HistoryRange, now: i64) -> Self {
        let covers = |&(step_ms, length): &(i64, usize)| step_ms * length as i64 >= range.length_ms();
        let ring = resolution.iter().position(covers).expect("the last ring holds a week");
        let (step_ms, _) = resolution[ring];
        let points = range.length_ms() / step_ms;
        TimeAxis {
            range,
            start: (now / step_ms + 1 - points) * step_ms,
            step_ms,
            points,
            ring: (ring, step_ms),
        }
    }

    /// The same axis a week earlier, for a [`FINE`] series.
    pub fn week_ago(self) -> Self {
        let last = FINE.len() - 1;
        TimeAxis {
            start: self.start - 7 * DAY_MS,
            ring: (last, FINE[last].0),
            ..self
        }
    }
}

/// The mean of each step of a time axis, to three significant digits. Null where nothing was recorded.
#[derive(Debug, Serialize, ToSchema)]
pub struct Points(pub Vec<Option<f32>>);

/// Takes no memory until a value is recorded.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Series(Option<Box<[Ring; 4]>>);

impl Series {
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Records the value for the time since the previous sample. A series must always get the same resolution.
    pub fn record(&mut self, resolution: &Resolution, tick: Tick, value: Option<f64>) {
        let Some(value) = value else { return };
        for (ring, &(step_ms, length)) in self.0.get_or_insert_default().iter_mut().zip(resolution) {
            ring.points.resize(length, GAP);
            ring.record(step_ms, tick, value);
        }
    }

    pub fn points(&self, axis: TimeAxis) -> Points {
        let (ring, step_ms) = axis.ring;
        let point = |index| self.0.as_ref()?[ring].point((axis.start + index * axis.step_ms) / step_ms);
        Points((0..axis.points).map(point).collect())
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Ring {
    /// Step `n` is at index `n` modulo the length.
    #[serde(serialize_with = "write_points", deserialize_with = "read_points")]
    points: Vec<u16>,
    /// The newest step, with its exact mean and the part of it that samples cover.
    step: i64,
    mean: f64,
    covered_ms: i64,
}

impl Ring {
    fn record(&mut self, step_ms: i64, tick: Tick, value: f64) {
        let (from, until) = (tick.now + 1 - tick.elapsed_ms.unwrap_or(1), tick.now + 1);
        let last = tick.now / step_ms;
        for step in (from / step_ms).max(self.step).min(last)..=last {
            self.move_to(step);
            let part_ms = (until.min((step + 1) * step_ms) - from.max(step * step_ms)).max(1);
            self.covered_ms += part_ms;
            self.mean += (value - self.mean) * part_ms as f64 / self.covered_ms as f64;
            self.set(step, pack(self.mean));
        }
    }

    /// Clears the steps that were skipped or, if the clock was set back, that now lie in the future.
    fn move_to(&mut self, step: i64) {
        if step != self.step {
            for passed in (self.step.min(step)..self.step.max(step)).take(self.points.len()) {
                self.set(passed + 1, GAP);
            }
            (self.step, self.mean, self.covered_ms) = (step, 0.0, 0);
        }
    }

    fn set(&mut self, step: i64, point: u16) {
        let index = step.rem_euclid(self.points.len() as i64);
        self.points[index as usize] = point;
    }

    fn point(&self, step: i64) -> Option<f32> {
        let length = self.points.len() as i64;
        let is_kept = (0..length).contains(&self.step.saturating_sub(step));
        is_kept
            .then(|| self.points[step.rem_euclid(length) as usize])
            .and_then(unpack)
    }
}

fn pack(value: f64) -> u16 {
    let rounded = ((value as f32).abs().to_bits() + (1 << (DROPPED_BITS - 1))) >> DROPPED_BITS;
    rounded.saturating_sub(EXPONENT_BASE).min(u32::from(GAP - 1)) as u16
}

fn unpack(point: u16) -> Option<f32> {
    match point {
        GAP => None,
        0 => Some(0.0),
        _ => Some(f32::from_bits((u32::from(point) + EXPONENT_BASE) << DROPPED_BITS)),
    }
}

fn write_points<S: Serializer>(points: &[u16], serializer: S) -> Result<S::Ok, S::Error> {
    let bytes: Vec<u8> = points.iter().flat_map(|point| point.to_be_bytes()).collect();
    serializer.serialize_str(&STANDARD.encode(bytes))
}

fn read_points<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u16>, D::Error> {
    let bytes = STANDARD
        .decode(String::deserialize(deserializer)?)
        .map_err(Error::custom)?;
    Ok(bytes.as_chunks().0.iter().copied().map(u16::from_be_bytes).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: i64 = 20_000 * DAY_MS - 1;

    fn record(series: &mut Series, second: i64, elapsed_seconds: i64, value: f64) {
        let tick = Tick {
            now: START + second * 1000,
            elapsed_ms: Some(elapsed_seconds * 1000),
        };
        series.record(COARSE, tick, Some(value));
    }

    fn points(series: &Series, second: i64) -> Vec<Option<f32>> {
        series
            .points(TimeAxis::new(COARSE, HistoryRange::TenMinutes, START + second * 1000))
            .0
    }

    #[test]
    fn a_point_keeps_three_digits_from_slow_rates_to_petabytes() {
        for value in std::iter::successors(Some(1e-4), |value| Some(value * 1.01)).take_while(|value| *value < 1e15) {
            assert!(
                (f64::from(unpack(pack(value)).unwrap()) / value - 1.0).abs() < 0.0005,
                "{value}"
            );
        }
        assert_eq!(unpack(pack(0.0)), Some(0.0));
        assert!(unpack(pack(f64::MAX)).unwrap() > 1e15);
    }

    #[test]
    fn points_are_weighted_by_time_and_gaps_are_null() {
        let mut series = Series::default();
        record(&mut series, 19, 19, 10.0);
        record(&mut series, 20, 1, 110.0);
        record(&mut series, 40, 10, 0.0);
        assert_eq!(
            points(&series, 50)[54..],
            [None, Some(10.0), Some(20.0), None, Some(0.0), None]
        );
    }

    #[test]
    fn a_clock_that_jumps_shows_no_point_at_a_wrong_time() {
        let known = |series: &Series, second| points(series, second).into_iter().flatten().collect::<Vec<_>>();
        let mut series = Series::default();
        record(&mut series, 100, 100, 1.0);
        record(&mut series, 30, 10, 2.0);
        assert_eq!(known(&series, 30), [1.0, 1.0, 2.0]);
        record(&mut series, 4_000_000_000, 10, 3.0);
        assert_eq!(known(&series, 4_000_000_000), [3.0]);
        record(&mut series, 50, 10, 4.0);
        assert_eq!(known(&series, 50), [4.0]);
    }

    #[test]
    fn the_week_before_is_kept_and_nothing_older() {
        let mut series = Series::default();
        for hour in 0..20 * 24 {
            let tick = Tick {
                now: START + (hour + 1) * HOUR_MS,
                elapsed_ms: Some(HOUR_MS),
            };
            series.record(FINE, tick, Some((hour / 24) as f64));
        }
        let day = TimeAxis::new(FINE, HistoryRange::Day, START + 20 * DAY_MS);
        assert_eq!(series.points(day).0, [Some(19.0); 288]);
        assert_eq!(series.points(day.week_ago()).0, [Some(12.0); 288]);
        assert_eq!(series.points(day.week_ago().week_ago()).0, [None; 288]);
    }
}
