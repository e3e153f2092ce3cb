//! Parses and formats sizes: `4096`, `64KiB`, `8MiB`, `1GiB`.

const UNITS: [(&str, i64); 3] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];

/// Parses a size argument into bytes.
///
/// # Errors
/// If the text is no size.
pub fn size_argument(text: &str) -> Result<i64, String> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = match &text[digits.len()..] {
        "" => Some(1),
        written => UNITS
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(written))
            .map(|it| it.1),
    };
    let count = digits.trim_end().parse::<i64>().ok().filter(|count| *count >= 0);
    let bytes = count.zip(unit).and_then(|(count, unit)| count.checked_mul(unit));
    bytes.ok_or_else(|| "expected a whole number of bytes, KiB, MiB or GiB, such as 65536 or 64MiB".to_owned())
}

/// Formats a size in the largest unit that represents it exactly.
#[must_use]
pub fn shown_size(bytes: i64) -> String {
    match UNITS.iter().find(|(_, unit)| bytes != 0 && bytes % unit == 0) {
        Some((name, unit)) => format!("{}{name}", bytes / unit),
        None => bytes.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shown_size_reads_back() {
        for (text, bytes) in [
            ("0", 0),
            ("1025", 1_025),
            ("64KiB", 65_536),
            ("8MiB", 8 << 20),
            ("4GiB", 4 << 30),
        ] {
            assert_eq!((size_argument(text), shown_size(bytes)), (Ok(bytes), text.to_owned()));
        }
        assert_eq!(size_argument("8 mib"), Ok(8 << 20));
        for invalid in ["", "MiB", "-1", "1.5MiB", "8MB", "9999999999999GiB"] {
            assert!(size_argument(invalid).is_err(), "{invalid}");
        }
    }
}
