//! Parses points in time: RFC 3339, Unix times, and times relative to now.

use model::rfc3339;

use crate::duration::duration_ms;

/// The accepted forms, for error messages.
pub(crate) const TIME_FORMS: &str = "2026-01-31T10:00:00Z, 2026-01-31, now or -90m";

pub(crate) fn now_ms() -> i64 {
    client::clock::now().millis()
}

/// Parses an argument into milliseconds since 1970.
///
/// `topic produce` calls this for every record. `inline` has it compiled there, with optimisations.
#[inline]
pub fn time_argument(text: &str) -> Result<i64, String> {
    time_ms(text, now_ms())
        .ok_or_else(|| format!("expected milliseconds since 1970, or a time from 1970 on such as {TIME_FORMS}"))
}

/// Milliseconds since 1970, never negative. A leading `@` is allowed. A time without a zone is UTC.
#[inline]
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
        .or_else(|| {
            text.parse()
                .ok()
                .filter(|_| text.bytes().all(|byte| byte.is_ascii_digit()))
        })
        .or_else(|| rfc3339::parse(text))
        .filter(|millis| *millis >= 0)
}

#[cfg(test)]
mod tests {
    use model::rfc3339::{MILLIS_MAX, utc};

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
        assert_eq!(time_ms("1970-01-02", 0), Some(86_400_000));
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
