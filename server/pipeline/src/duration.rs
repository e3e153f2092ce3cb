//! Parses and formats durations: `500ms`, `90s`, `1h30m`, `1 minute`, `90d`.

/// The milliseconds of each unit and its names, the usual one first.
const UNITS: [(i64, &[&str]); 5] = [
    (86_400_000, &["d", "day", "days"]),
    (3_600_000, &["h", "hr", "hrs", "hour", "hours"]),
    (60_000, &["m", "min", "mins", "minute", "minutes"]),
    (1_000, &["s", "sec", "secs", "second", "seconds"]),
    (1, &["ms", "millisecond", "milliseconds"]),
];

/// Parses whole numbers with units, the largest first, into milliseconds. A number without a unit is ambiguous and is
/// rejected.
#[must_use]
pub fn duration_ms(text: &str) -> Option<i64> {
    let mut smaller_units = UNITS.iter();
    let (mut rest, mut total) = (text, 0_i64);
    loop {
        let (digits, after) = leading(rest, char::is_ascii_digit);
        let (name, after) = leading(after.trim_start(), char::is_ascii_alphabetic);
        let (unit, _) = smaller_units.find(|(_, names)| names.contains(&name))?;
        total = total.checked_add(digits.parse::<i64>().ok()?.checked_mul(*unit)?)?;
        rest = after.trim_start();
        if rest.is_empty() {
            return Some(total);
        }
    }
}

/// Formats a duration in the largest unit that represents it exactly.
#[must_use]
pub fn shown(millis: i64) -> String {
    match UNITS.iter().find(|(unit, _)| millis != 0 && millis % unit == 0) {
        Some((unit, names)) => format!("{}{}", millis / unit, names[0]),
        None => "0ms".to_owned(),
    }
}

fn leading(text: &str, fits: fn(&char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c: char| !fits(&c)).unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_unit_is_read() {
        let cases = [
            ("7ms", 7),
            ("500ms", 500),
            ("90s", 90_000),
            ("15m", 900_000),
            ("2h", 7_200_000),
            ("90d", 7_776_000_000),
            ("1 minute", 60_000),
            ("1 min", 60_000),
            ("5 m", 300_000),
            ("1h30m", 5_400_000),
            ("2 days 1 second", 172_801_000),
        ];
        for (text, millis) in cases {
            assert_eq!(duration_ms(text), Some(millis), "{text}");
        }
        for text in [
            "",
            "7",
            "m",
            "-5m",
            "+5",
            "1.5h",
            "5w",
            "1M",
            "1h30",
            "30m1h",
            "1m1m",
            "9223372036854775807d",
            "1s9223372036854775807ms",
        ] {
            assert_eq!(duration_ms(text), None, "{text}");
        }
    }

    #[test]
    fn what_is_shown_reads_back() {
        for (millis, text) in [
            (0, "0ms"),
            (1, "1ms"),
            (1_500, "1500ms"),
            (90_000, "90s"),
            (900_000, "15m"),
            (3_600_000, "1h"),
            (7_776_000_000, "90d"),
        ] {
            assert_eq!(shown(millis), text);
            assert_eq!(duration_ms(text), Some(millis));
        }
    }
}
