//! Turns the counts between samples into current rates.

pub const MINUTE_MS: i64 = 60_000;
pub const HOUR_MS: i64 = 60 * MINUTE_MS;
pub const DAY_MS: i64 = 24 * HOUR_MS;

/// The time of a sample.
#[derive(Clone, Copy, Debug)]
pub struct Tick {
    pub now: i64,
    /// The monotonic time since the previous sample, above zero. `None` after a gap.
    pub elapsed_ms: Option<i64>,
}

impl Tick {
    /// The rate a second of what was counted since the previous sample.
    pub fn rate(self, count: Option<i64>) -> Option<f64> {
        Some(count? as f64 * 1000.0 / self.elapsed_ms? as f64)
    }

    /// How far a counter has grown since the previous sample. Unknown if it was reset.
    pub fn growth(self, before: Option<i64>, after: Option<i64>) -> Option<i64> {
        self.elapsed_ms?;
        after?.checked_sub(before?).filter(|count| *count >= 0)
    }
}

/// The sum of the known values, if there is one.
pub fn known_sum(values: impl IntoIterator<Item = Option<i64>>) -> Option<i64> {
    values.into_iter().flatten().reduce(i64::saturating_add)
}

/// The sum, if all values are known.
pub fn complete_sum(values: impl IntoIterator<Item = Option<i64>>) -> Option<i64> {
    values
        .into_iter()
        .try_fold(0_i64, |sum, value| Some(sum.saturating_add(value?)))
}

/// The mean rate over one to two spans, however often samples are taken. Unlike a decaying average, it reaches zero.
#[derive(Clone, Copy, Debug, Default)]
pub struct Meter<const SPAN_MS: u32 = 15_000> {
    /// Of the previous span and the current one.
    counts: [f32; 2],
    lengths_ms: [f32; 2],
}

impl<const SPAN_MS: u32> Meter<SPAN_MS> {
    /// A rate over a shorter time is mostly noise.
    const LENGTH_MS_MIN: u32 = SPAN_MS / 15;

    pub fn add(&mut self, tick: Tick, count: Option<i64>) {
        let Some((count, elapsed_ms)) = count.zip(tick.elapsed_ms) else {
            *self = Self::default();
            return;
        };
        self.counts[1] += count as f32;
        self.lengths_ms[1] += elapsed_ms as f32;
        if self.lengths_ms[1] >= SPAN_MS as f32 {
            (self.counts, self.lengths_ms) = ([self.counts[1], 0.0], [self.lengths_ms[1], 0.0]);
        }
    }

    /// The rate a second, with three decimals.
    pub fn rate(&self) -> Option<f64> {
        let [count, length_ms] = [self.counts, self.lengths_ms].map(|[one, other]| f64::from(one + other));
        (length_ms >= f64::from(Self::LENGTH_MS_MIN)).then(|| (count * 1e6 / length_ms).round() / 1e3)
    }
}
