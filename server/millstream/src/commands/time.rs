//! Parses and formats points in time: RFC 3339, Unix times, and times relative to now.

use std::time::{SystemTime, UNIX_EPOCH};

use super::duration::duration_ms;

const DAY_MS: i64 = 86_400_000;
/// The last millisecond that RFC 3339 can express, in the year 9999.
pub(crate) const MILLIS_MAX: i64 = 253_402_300_799_999;
/// The accepted forms, for error messages.
pub(crate) const TIME_FORMS: &str = "2026-01-31T10:00:00Z, 2026-01-31, now or -90m";

pub(crate) fn now_ms() -> i64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX)
}

/// Parses an argument into milliseconds since 1970.
pub(crate) fn time_argument(text: &str) -> Result<i64, String> {
    time_ms(text, now_ms())
        .ok_or_else(|| format!("expected milliseconds since 1970, or a time from 1970 on such as {TIME_FORMS}"))
}

/// Milliseconds since 1970, never negative. A leading `@` is allowed. A time without a zone is UTC.
pub(crate) fn time_ms(text: &str, now: i64) -> Option<i64> {
    let text = text.strip_prefix('@').unwrap_or(text);
    if text == "now" {
        return Some(now);
    }
    let relative = text.strip_prefix("now").unwrap_or(text);
    if let Some(ago) = relative.strip_prefix('-').or_else(|| text.strip_suffix(" ago")) {
        return Some(now.saturating_sub(duration_ms(ago)?).max(0));
    }
    if let Some(ahead) = relative.strip_prefix('+') {
        return now.checked_add(duration_ms(ahead)?);
    }
    plugin::calendar::unix_millis(text, None)
        .or_else(|| digits(text, text.len()))
        .or_else(|| calendar_ms(text))
        .filter(|millis| *millis >= 0)
}

/// Formats a time as RFC 3339 in UTC. Values too large for that, such as nanoseconds, stay numbers.
pub(crate) fn utc(millis: i64) -> String {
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
pub(crate) fn date_of(millis: i64) -> (i64, i64, i64) {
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

fn calendar_ms(text: &str) -> Option<i64> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_of_a_time_agree() {
        for text in [
            "1700000000000",
            "@1700000000000",
            "1700000000",
            "@1700000000.000",
            "1700000000000000000",
            "2023-11-14T22:13:20Z",
            "2023-11-14t22:13:20.000999999z",
            "2023-11-14 22:13:20",
            "2023-11-15T03:43:20+05:30",
            "2023-11-14 14:13:20 -0800",
            "2023-11-14T23:13:20,0+01",
            "-1m",
            "now-60s",
            "1m ago",
        ] {
            assert_eq!(time_ms(text, 1_700_000_060_000), Some(1_700_000_000_000), "{text}");
        }
        assert_eq!(time_ms("1970-01-02", 0), Some(DAY_MS));
        assert_eq!(time_ms("1970-01-01T00:00:00.5Z", 0), Some(500));
        assert_eq!(time_ms("now+1s", 5), Some(1_005));
    }

    #[test]
    fn invalid_times_are_rejected() {
        for text in [
            "",
            "-1",
            "1h",
            "2023-02-29",
            "2023-13-01",
            "2023-00-00",
            "1969-12-31",
            "2023-01-01T24:00",
            "2023-01-01T",
            "2023-01-01T10:00+1é",
            "2023-01-01T10:00 CET",
            "+9223372036854775807ms",
        ] {
            assert_eq!(time_ms(text, 1), None, "{text}");
        }
    }

    #[test]
    fn formatted_times_parse_back() {
        for (millis, text) in [
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (951_868_799_999, "2000-02-29T23:59:59.999Z"),
            (1_709_251_199_999, "2024-02-29T23:59:59.999Z"),
            (1_704_067_199_999, "2023-12-31T23:59:59.999Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
            (MILLIS_MAX, "9999-12-31T23:59:59.999Z"),
        ] {
            assert_eq!(utc(millis), text);
            assert_eq!(time_ms(text, 0), Some(millis));
        }
        assert_eq!(utc(i64::MAX), "9223372036854775807");
        assert_eq!(utc(-1), "1969-12-31T23:59:59.999Z");
    }
}
