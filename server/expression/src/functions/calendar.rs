//! Functions of timestamps and durations. Time patterns are those of `strftime`, and the zone is UTC unless one is given.

use jiff::fmt::strtime::{self, BrokenDownTime};
use model::rfc3339;

use super::{Call, Outcome};
use crate::budget::VALUE_COST;
use crate::error::{Error, quoted};
use crate::number::{Number, Rounding};
use crate::time;
use crate::value::Value;

const DAY_MS: i64 = 86_400_000;

/// A number is in seconds since 1970, as in CEL, unless a unit follows.
pub(super) fn timestamp(call: &Call<'_>) -> Outcome {
    let places = time::unit_places(call.text_or(1, "s")?)?;
    let number = match &call.arguments[0] {
        Value::Timestamp(nanos) => return Ok(Value::Timestamp(*nanos)),
        Value::Number(number, _) => *number,
        Value::Text(text) if call.has(1) => {
            let number = Number::parse(text.as_bytes());
            number.ok_or_else(|| call.error(format_args!("{} is not a number", quoted(text))))?
        }
        Value::Text(text) => {
            return time::timestamp(time::parse_timestamp(text).ok_or_else(|| time::not_a_time(text))?);
        }
        _ => return Err(call.mismatch(0, "a string or a number")),
    };
    let nanos = number.shifted(places).rounded(0, Rounding::Down).truncated();
    nanos.and_then(|it| time::timestamp(it).ok()).ok_or_else(|| {
        call.error(format_args!(
            "{} is out of range; name its unit, as in timestamp(NUMBER, \"ms\")",
            number.text()
        ))
    })
}

pub(super) fn duration(call: &Call<'_>) -> Outcome {
    if let Value::Duration(nanos) = &call.arguments[0] {
        return Ok(Value::Duration(*nanos));
    }
    let nanos = time::parse_duration(call.text(0)?);
    time::duration(nanos.ok_or_else(|| call.error("expected a text such as \"1h30m\", without spaces"))?)
}

/// The zone is for texts that name none. Of a local time that occurs twice, the earlier counts.
pub(super) fn parse_time(call: &Call<'_>) -> Outcome {
    let (text, pattern) = (call.text(0)?, pattern(call)?);
    let unfit = |error: jiff::Error| call.error(format_args!("{} does not fit the pattern: {error}", quoted(text)));
    let parts = BrokenDownTime::parse(pattern, text).map_err(unfit)?;
    let is_short = |year: i16| (0..100).contains(&year) && !text.contains(&format!("{year:04}"));
    if pattern.contains("%Y") && parts.year().is_some_and(is_short) {
        return Err(call.error(format_args!(
            "{} has a year with two digits; read it with %y",
            quoted(text)
        )));
    }
    let instant = if parts.timestamp().is_some() || parts.offset().is_some() {
        parts.to_timestamp()
    } else {
        let zone = time::zone(parts.iana_time_zone().unwrap_or(call.text_or(2, "")?))?;
        parts.to_datetime().and_then(|local| zone.to_timestamp(local))
    };
    time::timestamp(instant.map_err(unfit)?.as_nanosecond())
}

pub(super) fn format_time(call: &Call<'_>) -> Outcome {
    let (nanos, pattern, zone) = (instant(call)?, pattern(call)?, time::zone(call.text_or(2, "")?)?);
    call.budget.charge(pattern.len().saturating_mul(VALUE_COST))?;
    let local = jiff::Timestamp::from_nanosecond(nanos).map(|it| it.to_zoned_datetime(zone));
    let text = local.and_then(|it| strtime::format(pattern, &it));
    Ok(Value::text(text.map_err(|error| call.error(error))?))
}

/// Whole seconds since 1970, or whole units of another kind.
pub(super) fn unix_time(call: &Call<'_>) -> Outcome {
    let places = time::unit_places(call.text_or(1, "s")?)?;
    let units = Number::decimal(instant(call)?, -places).rounded(0, Rounding::Down);
    Ok(Value::int(
        units.integer().ok_or_else(|| call.error("integer overflow"))?,
    ))
}

#[derive(Clone, Copy)]
pub(super) struct Date {
    pub year: i64,
    /// Month and day count from 1.
    pub month: i64,
    pub day: i64,
    days_since_1970: i64,
}

impl Date {
    /// From 0 for Sunday.
    pub(super) fn day_of_week(self) -> i64 {
        (self.days_since_1970 + 4).rem_euclid(7)
    }

    /// From 0.
    pub(super) fn day_of_year(self) -> i64 {
        let is_leap_year = self.year % 4 == 0 && (self.year % 100 != 0 || self.year % 400 == 0);
        let lengths = [31, 28 + i64::from(is_leap_year), 31, 30, 31, 30, 31, 31, 30, 31, 30];
        lengths.iter().take(self.month as usize - 1).sum::<i64>() + self.day - 1
    }
}

pub(super) fn of_date(call: &Call<'_>, part: fn(Date) -> i64) -> Outcome {
    let millis = time::millis(local(call)?);
    let (year, month, day) = rfc3339::date_of(millis);
    Ok(Value::int(part(Date {
        year,
        month,
        day,
        days_since_1970: millis.div_euclid(DAY_MS),
    })))
}

/// A part of a timestamp's time of day, which has `count` such units. For a duration, its whole length in the unit.
pub(super) fn of_clock(call: &Call<'_>, unit: i128, count: i128) -> Outcome {
    let part = match call.arguments {
        [Value::Duration(nanos)] => nanos / unit,
        _ => local(call)?.div_euclid(unit).rem_euclid(count),
    };
    Ok(Value::int(part as i64))
}

fn instant(call: &Call<'_>) -> Result<i128, Error> {
    match &call.arguments[0] {
        Value::Timestamp(nanos) => Ok(*nanos),
        _ => Err(call.mismatch(0, "a timestamp; convert it with timestamp()")),
    }
}

fn local(call: &Call<'_>) -> Result<i128, Error> {
    Ok(time::local(instant(call)?, &time::zone(call.text_or(1, "")?)?))
}

/// A pattern in Java's style would otherwise be written as it is.
fn pattern<'a>(call: &'a Call<'_>) -> Result<&'a str, Error> {
    let pattern = call.text(1)?;
    match pattern.contains('%') {
        true => Ok(pattern),
        false => Err(Error::new(format!(
            "the time pattern {} has no `%`; write it as \"%Y-%m-%d %H:%M:%S\"",
            quoted(pattern)
        ))),
    }
}
