//! Formats and parses times such as `2026-01-31T10:00:00Z`.

const DAY_MS: i64 = 86_400_000;
/// The last millisecond that RFC 3339 can express, in the year 9999.
pub const MILLIS_MAX: i64 = 253_402_300_799_999;

/// Formats a time as RFC 3339 in UTC. Values too large for that, such as nanoseconds, stay numbers.
#[must_use]
pub fn utc(millis: i64) -> String {
    let (year, month, day) = date_of(millis);
    if !(0..=9_999).contains(&year) {
        return millis.to_string();
    }
    let of_day = millis.rem_euclid(DAY_MS);
    let (hour, minute) = (of_day / 3_600_000, of_day / 60_000 % 60);
    let (second, milli) = (of_day / 1_000 % 60, of_day % 1_000);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{milli:03}Z")
}

/// Year, month and day in the proleptic Gregorian calendar.
#[must_use]
pub fn date_of(millis: i64) -> (i64, i64, i64) {
    // Eras have 400 years. Years start in March, so that the leap day comes last.
    let since = millis.div_euclid(DAY_MS) + 719_468;
    let (era, of_era) = (since.div_euclid(146_097), since.rem_euclid(146_097));
    let year_of_era = (of_era - of_era / 1_460 + of_era / 36_524 - of_era / 146_096) / 365;
    let of_year = of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let from_march = (5 * of_year + 2) / 153;
    let day = of_year - (153 * from_march + 2) / 5 + 1;
    let month = (from_march + 2) % 12 + 1;
    (era * 400 + year_of_era + i64::from(month <= 2), month, day)
}

/// Parses a date, with or without a time of day, into milliseconds since 1970. A time without a zone is UTC.
#[must_use]
pub fn parse(text: &str) -> Option<i64> {
    let (date, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, "00:00"));
    let (clock, zone) = time.split_at(time.find(['Z', 'z', '+', '-', ' ']).unwrap_or(time.len()));
    Some(date_ms(date)? + clock_ms(clock)? - zone_ms(zone.trim_start())?)
}

fn date_ms(text: &str) -> Option<i64> {
    let (year, rest) = text.split_once('-')?;
    let (month, day) = rest.split_once('-')?;
    let (year, month, day) = (digits(year, 4)?, digits(month, 2)?, digits(day, 2)?);
    let years = year - i64::from(month <= 2);
    let of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    let millis = (years * 365 + years / 4 - years / 100 + years / 400 + of_year - 719_468) * DAY_MS;
    // An invalid date, such as February 30, converts back to a different one.
    (date_of(millis) == (year, month, day)).then_some(millis)
}

fn clock_ms(text: &str) -> Option<i64> {
    let (hour, rest) = text.split_once(':')?;
    let (minute, rest) = rest.split_once(':').unwrap_or((rest, "00"));
    let (second, fraction) = rest.split_once(['.', ',']).unwrap_or((rest, "0"));
    let (hour, minute, second) = (digits(hour, 2)?, digits(minute, 2)?, digits(second, 2)?);
    digits(fraction, fraction.len())?;
    let milli = digits(&format!("{fraction:0<3.3}"), 3)?;
    // Second 60 is a leap second.
    (hour < 24 && minute < 60 && second <= 60).then_some(((hour * 60 + minute) * 60 + second) * 1_000 + milli)
}

fn zone_ms(text: &str) -> Option<i64> {
    if matches!(text, "" | "Z" | "z" | "UTC") {
        return Some(0);
    }
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let (hour, rest) = text.strip_prefix(['+', '-'])?.split_at_checked(2)?;
    let minute = if rest.is_empty() {
        "00"
    } else {
        rest.strip_prefix(':').unwrap_or(rest)
    };
    let (hour, minute) = (digits(hour, 2)?, digits(minute, 2)?);
    (hour < 24 && minute < 60).then_some(sign * (hour * 60 + minute) * 60_000)
}

/// Parses exactly `count` decimal digits.
fn digits(text: &str, count: usize) -> Option<i64> {
    let is_valid = text.len() == count && text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse::<i64>().ok().filter(|_| is_valid)
}
