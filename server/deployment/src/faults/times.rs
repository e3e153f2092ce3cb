//! Finds event times that are probably not the intended ones.

use std::ops::Range;

use super::{incomplete, rounded_up};
use crate::operation::{JoinSpec, TimeSource, WindowSpec};
use crate::running::ProcessorStatus;
use crate::tally::DAY_MS;
use model::{Fault, FaultCode};
use plugin::json_field::split_unit;

/// Seconds that are read as milliseconds are below this.
const FIRST_YEAR_MS: i64 = 365 * DAY_MS;
/// Today's date is in this range if its days or seconds since 1970 are read as milliseconds, or its seconds as microseconds.
const MISREAD_MS: Range<i64> = 10_000..FIRST_YEAR_MS;
/// The Unix seconds of the years 2001 to 2096.
const RECENT_SECONDS: Range<i64> = 1_000_000_000..4_000_000_000;
/// Times of this century that are written as year, month, day, hour and minute.
const DATES_AS_DIGITS: Range<i64> = 200_001_010_000..210_000_000_000;

impl ProcessorStatus {
    pub(super) fn unclear_time_unit(&self) -> Option<Fault> {
        let is_in = |range: Range<i64>| {
            let mut times = self.tasks.iter().filter_map(|task| task.stream_time);
            times.any(|time| range.contains(&time.millis()))
        };
        let is_stage = self.deployed.deployment.stage.is_some();
        let (detail, remedy) = match &self.operation().time {
            _ if is_stage && self.operation().window.is_some() && is_in(RECENT_SECONDS) => (
                "The event times are in early 1970. They are probably seconds, and must be milliseconds.".to_owned(),
                "Correct the pipeline's `time`, then replay it.".to_owned(),
            ),
            TimeSource::Record if self.operation().window.is_some() && is_in(RECENT_SECONDS) => (
                "The records' timestamps are in early 1970. They are probably seconds, and must be milliseconds.".to_owned(),
                "Correct the producer, or take the time from a field with `--time field:NAME`. Then replay the processor.".to_owned(),
            ),
            TimeSource::Field(name) if split_unit(name).is_none() && is_in(0..FIRST_YEAR_MS) => (
                format!("The numbers in field {name:?} are read as milliseconds, so the event times are in 1970."),
                format!(
                    "If they are seconds, deploy with `--time field:{name}:s` and replay the processor. Otherwise deploy with \
                     `--time field:{name}:ms`."
                ),
            ),
            TimeSource::Field(name) if split_unit(name).is_none() && is_in(DATES_AS_DIGITS) => (
                format!("The numbers in field {name:?} look like dates, such as 202612280700, and are read as milliseconds."),
                format!("Write Unix times or RFC 3339 times. If the year 1976 is right, deploy with `--time field:{name}:ms`."),
            ),
            _ => return None,
        };
        Some(incomplete(
            FaultCode::UnclearTimeUnit,
            "may misread its event times",
            detail,
            &remedy,
        ))
    }

    /// A simulation may count its time from 0, so this is only a warning.
    pub(super) fn times_in_1970(&self) -> Option<Fault> {
        let mut times = self.tasks.iter().filter_map(|task| task.stream_time);
        let has_windows = self
            .operation()
            .window
            .as_ref()
            .is_some_and(|it| *it != WindowSpec::Global {});
        // The `time` of a pipeline cannot name a unit to settle this, as a time field can.
        let is_stage = self.deployed.deployment.stage.is_some();
        let year = times.find_map(|time| match time.millis() {
            millis if MISREAD_MS.contains(&millis) => Some(1970),
            millis => (is_stage && DATES_AS_DIGITS.contains(&millis)).then_some(1976),
        })?;
        (has_windows && self.unclear_time_unit().is_none()).then(|| {
            let detail = format!("Its event times are in {year}. They may have another unit, or be dates as digits.");
            let remedy =
                "Correct the unit in `--time`, or write Unix times or RFC 3339 times. Then replay the processor.";
            incomplete(
                FaultCode::UnclearTimeUnit,
                "may misread its event times",
                detail,
                remedy,
            )
        })
    }

    /// The field may be a due date, so this is only a warning. It stays after `time` is corrected, until a replay.
    pub(super) fn unused_time_field(&self) -> Option<Fault> {
        let [left, right] = [0, 1].map(|side| {
            self.tasks
                .iter()
                .find_map(|task| task.tally.unused_times[side].as_ref())
        });
        let has_versions = right.is_some() || self.tasks.iter().any(|task| task.tally.has_changed_value);
        let field = match &self.operation().join {
            // A plain lookup needs no time, unless the table changes or has a time too.
            Some(JoinSpec::StreamTable { history_ms: None, .. }) => left.filter(|_| has_versions)?,
            _ => left.or(right)?,
        };
        let input = self.deployed.deployment.input_at(left.is_none().into());
        let is_in_all_inputs = self.operation().join.is_none() || left.map(|it| &it.path) == right.map(|it| &it.path);
        let path = &field.path;
        // The name comes from a record, and people paste the remedy into a shell.
        let is_plain = path.chars().all(|it| it.is_alphanumeric() || "._-@".contains(it));
        let option = format!("--time field:{}", if is_plain { path } else { "NAME" });
        let remedy = match self.operation().time {
            TimeSource::Record if field.distance_ms.is_none() => format!(
                "If the field is the time of the event, let the producer set the timestamp from it. Or write it as an RFC 3339 or Unix \
                 time, and deploy with `{option}`."
            ),
            TimeSource::Record if is_in_all_inputs => format!(
                "If the field is the time of the event, deploy with `{option}`, and replay the processor with a new `--output-topic`."
            ),
            TimeSource::Record => format!(
                "If the field is the time of the event, copy {input} with `--repartition {option}`, and join the copy. Do the same \
                 for the other topic if it has its time in a field."
            ),
            _ => "Its `time` has changed since. To correct the earlier results, replay it with a new `--output-topic`."
                .to_owned(),
        };
        let distance = match field.distance_ms {
            Some(distance_ms) => format!("{} from its timestamp", rounded_up(distance_ms)),
            None => "in a format that `--time` cannot read".to_owned(),
        };
        let detail = format!(
            "It has used the records' timestamps. A record of {input} has another time in its field {path:?}, {distance}."
        );
        Some(incomplete(
            FaultCode::UnusedTimeField,
            "may use the wrong event time",
            detail,
            &remedy,
        ))
    }

    /// A slow clock looks the same as a slow delivery, so this is only a warning.
    pub(super) fn clock_skew(&self) -> Option<Fault> {
        let skews = self.tasks.iter().map(|task| task.tally.skew_ms).filter(|it| *it != 0);
        let skew_ms = skews.max_by_key(|it| it.unsigned_abs())?;
        let behind = self.deployed.deployment.input_at((skew_ms > 0).into());
        let detail = format!(
            "Records of {behind} had event times about {} before those of other records that arrived at the same moment. If a \
             producer's clock is wrong, records have met the wrong partners.",
            rounded_up(skew_ms.unsigned_abs())
        );
        let remedy = "Correct that clock. The records that were written keep their wrong times, so a replay does not correct their \
                      results. A topic that is merely delivered later needs no correction.";
        Some(incomplete(
            FaultCode::ClockSkew,
            "joins records whose clocks may differ",
            detail,
            remedy,
        ))
    }
}
