//! Parses dates and times in RFC 3339, ISO 8601 and the variants that loggers write. A time without an offset is UTC.
//!
//! | part | examples |
//! |---|---|
//! | date | `2001-01-14`, `2001/01/14`; `20010114` only before a time; `Jan 14 2001` only without one |
//! | separator | `T`, `t` or a space |
//! | time | `21:55`, `21:55:30`, `215530`, `21:55:30.250`, `21:55:30,250123` |
//! | offset | `Z`, `UTC`, `GMT`, `+01:00`, `-0530`, `+01`, `+0100 CET`, `+01:00[Europe/Paris]` |
//!
//! The server compiles this file too, so it uses only the standard library.

const DAY_MS: i64 = 86_400_000;
const MONTHS: [&str; 12] = [
    "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
];

/// Milliseconds since 1970, or `None` if `text` is not a date. Digits beyond milliseconds are dropped.
#[must_use]
pub fn parse_millis(text: &str) -> Option<i64> {
    let text = text.trim();
    if text.starts_with(|first: char| first.is_ascii_alphabetic()) {
        return named_month(text.trim_end_matches('Z'));
    }
    let Some((date, rest)) = text.split_once([' ', 'T', 't']) else {
        // Digits alone could also be a Unix time, so a date alone needs separators.
        return Some(separated_date(text.trim_end_matches('Z'))? * DAY_MS);
    };
    let (time, zone) = rest.split_at(
        rest.find(|next| !matches!(next, '0'..='9' | ':' | '.' | ','))
            .unwrap_or(rest.len()),
    );
    let date = separated_date(date).or_else(|| compact_date(date))?;
    Some(date * DAY_MS + time_of_day(time)? - offset(zone.trim_start())?)
}

/// Reads a Unix time in the unit `s`, `ms`, `us` or `ns`, and returns milliseconds. The number may have a fraction and an
/// exponent.
///
/// Without a unit, 10 digits are seconds, 16 are microseconds and 19 are nanoseconds: in each unit, that is 2001 to 2262.
/// Other large numbers are milliseconds. A number with fewer digits could be anything, and gives `None`.
#[must_use]
pub fn unix_millis(number: &str, unit: Option<&str>) -> Option<i64> {
    let (decimal, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = decimal.split_once('.').unwrap_or((decimal, ""));
    let mut digits = whole.chars().chain(fraction.chars());
    let digits = digits.try_fold(0i128, |sum, digit| {
        sum.checked_mul(10)?.checked_add(digit.to_digit(10)?.into())
    })?;
    let exponent = i32::from(exponent.parse::<i8>().ok()?) - i32::from(u8::try_from(fraction.len()).ok()?);
    let shifted = |by: i32| {
        let factor = 10i128.checked_pow(by.unsigned_abs())?;
        if by < 0 {
            Some(digits / factor)
        } else {
            digits.checked_mul(factor)
        }
    };
    let places = match (unit, shifted(exponent)?.checked_ilog10().map_or(0, |log| log + 1)) {
        _ if whole.is_empty() => return None,
        (Some("s"), _) | (None, 10) => 3,
        (Some("us"), _) | (None, 16) => -3,
        (Some("ns"), _) | (None, 19) => -6,
        (Some("ms"), _) | (None, 11..) => 0,
        _ => return None,
    };
    shifted(exponent + places)?.try_into().ok()
}

/// `2001-01-14`, in days since 1970.
fn separated_date(text: &str) -> Option<i64> {
    let mut parts = text.splitn(3, ['-', '/']).map(number);
    days(parts.next()??, parts.next()??, parts.next()??)
}

/// `20010114`, in days since 1970.
fn compact_date(text: &str) -> Option<i64> {
    let digits = number(text).filter(|_| text.len() == 8)?;
    days(digits / 10_000, digits / 100 % 100, digits % 100)
}

/// `Jan 1 2000`
fn named_month(text: &str) -> Option<i64> {
    let mut parts = text.split_ascii_whitespace();
    let (month, day, year) = (parts.next()?.to_ascii_lowercase(), parts.next()?, parts.next()?);
    let month = MONTHS.iter().position(|name| month == *name)?;
    let month = i64::try_from(month).ok()? + 1;
    let date = days(number(year)?, month, number(day.trim_end_matches(','))?)?;
    parts.next().is_none().then_some(date * DAY_MS)
}

/// Milliseconds since midnight.
fn time_of_day(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, "0"));
    // `21.55` is not 550 milliseconds after 21:00.
    let is_fraction_of_hour = whole.len() == 2 && text.len() > 2;
    if is_fraction_of_hour || fraction.is_empty() || !fraction.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let millis = number(&format!("{fraction:0<3.3}"))?;
    match clock(whole)? {
        (24, 0, 0) if millis == 0 => Some(DAY_MS),
        // Unix time has no leap seconds. Mapping one to the end of its minute keeps it in the right window.
        (hour @ 0..24, minute @ 0..60, 60) => Some((hour * 60 + minute + 1) * 60_000 - 1),
        (hour @ 0..24, minute @ 0..60, second @ 0..60) => Some(((hour * 60 + minute) * 60 + second) * 1_000 + millis),
        _ => None,
    }
}

/// Milliseconds ahead of UTC. Names such as `CST` are ambiguous, so they are accepted only after an offset.
fn offset(text: &str) -> Option<i64> {
    let is_name = |name: &str| name.bytes().all(|letter| letter.is_ascii_uppercase()) && name.len() >= 3;
    let text = match (text.split_once('['), text.split_once(' ')) {
        (Some((offset, name)), _) if !offset.is_empty() && name.ends_with(']') => offset,
        (_, Some((offset, name))) if is_name(name) => offset,
        _ => text,
    };
    if ["", "Z", "UTC", "GMT"]
        .iter()
        .any(|name| name.eq_ignore_ascii_case(text))
    {
        return Some(0);
    }
    let sign = if text.starts_with('+') { 1 } else { -1 };
    match clock(text.strip_prefix(['+', '-'])?)? {
        (hours @ 0..24, minutes @ 0..60, 0) => Some(sign * (hours * 60 + minutes) * 60_000),
        _ => None,
    }
}

/// Hours, minutes and seconds of `21:55:30` or `215530`. Missing parts are 0; ranges are not checked.
fn clock(text: &str) -> Option<(i64, i64, i64)> {
    if text.contains(':') {
        let mut parts = text.splitn(3, ':').map(number);
        return Some((parts.next()??, parts.next()??, parts.next().unwrap_or(Some(0))?));
    }
    let digits = number(text)?;
    match text.len() {
        2 => Some((digits, 0, 0)),
        4 => Some((digits / 100, digits % 100, 0)),
        6 => Some((digits / 10_000, digits / 100 % 100, digits % 100)),
        _ => None,
    }
}

fn number(digits: &str) -> Option<i64> {
    let plain = !digits.is_empty() && digits.len() <= 9 && digits.bytes().all(|digit| digit.is_ascii_digit());
    plain.then(|| digits.parse().ok()).flatten()
}

/// Days since 1970 in the Gregorian calendar, counted in years that begin in March.
fn days(year: i64, month: i64, day: i64) -> Option<i64> {
    let leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    let length = match month {
        2 if leap => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        1..=12 => 31,
        _ => return None,
    };
    if !(1..=length).contains(&day) || year > 9_999 {
        return None;
    }
    let (year, month) = if month > 2 {
        (year, month - 3)
    } else {
        (year - 1, month + 9)
    };
    let (era, of_era) = (year.div_euclid(400), year.rem_euclid(400));
    let of_year = (153 * month + 2) / 5 + day - 1;
    Some(era * 146_097 + of_era * 365 + of_era / 4 - of_era / 100 + of_year - 719_468)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From `date -d 2026-01-01T10:00:00Z +%s`.
    const TEN_O_CLOCK: i64 = 1_767_261_600_000;

    #[test]
    fn times_are_parsed_as_loggers_write_them() {
        for (text, later_ms) in [
            ("2026-01-01T10:00:00+00:00", 0),
            ("2026-01-01t10:00:00z", 0),
            ("2026-01-01T15:30:00.5+05:30", 500),
            ("2025-12-31T23:00:00-1100", 0),
            ("2026-01-01 11:00:00.123456+01", 123),
            ("2026-01-01 10:00:00,250", 250),
            ("2026-01-01 10:00:00 UTC", 0),
            ("2026-01-01 11:00:00.999999999999 +0100 CET", 999),
            ("2026-01-01T11:00+01:00[Europe/Paris]", 0),
            ("20260101T100000Z", 0),
            ("2026/1/1 10:00", 0),
            ("2026-01-01T09:59:60Z", -1),
            ("2025-12-31T24:00:00-10:00", 0),
            ("2026-01-01", -36_000_000),
            ("Jan 1 2026", -36_000_000),
        ] {
            assert_eq!(parse_millis(text), Some(TEN_O_CLOCK + later_ms), "{text}");
        }
    }

    #[test]
    fn unix_times_are_read_in_every_unit() {
        for (number, unit, millis) in [
            ("1767261600", None, Some(TEN_O_CLOCK)),
            ("1767261600.123", None, Some(TEN_O_CLOCK + 123)),
            ("1.7672616005E+9", None, Some(TEN_O_CLOCK + 500)),
            ("1767261600123", None, Some(TEN_O_CLOCK + 123)),
            ("1767261600123.9", None, Some(TEN_O_CLOCK + 123)),
            ("1767261600123999", None, Some(TEN_O_CLOCK + 123)),
            ("1767261600123999999", None, Some(TEN_O_CLOCK + 123)),
            ("1767261600", Some("ms"), Some(1_767_261_600)),
            ("12.5", Some("s"), Some(12_500)),
            ("2500", Some("us"), Some(2)),
            ("999999999", None, None),
            ("1767261600", Some("h"), None),
            ("-1767261600", None, None),
            ("1e99", None, None),
            ("", Some("s"), None),
        ] {
            assert_eq!(unix_millis(number, unit), millis, "{number}");
        }
    }

    #[test]
    fn impossible_and_ambiguous_times_are_refused() {
        for text in ["", "20260101", "2026-02-29", "2026-01-01-01", "10000-01-01", "ä"] {
            assert_eq!(parse_millis(text), None, "{text}");
        }
        for time in [
            "",
            "24:01",
            "10:60",
            "10.30",
            "10:00:00.",
            "10:00:00:00",
            "10:00+24:00",
            "10:00+",
            "10:00 CST",
            "10:00 PM",
            "10:00[Europe/Paris]",
            "10:00ä",
        ] {
            assert_eq!(parse_millis(&format!("2026-01-01T{time}")), None, "{time}");
        }
    }
}
