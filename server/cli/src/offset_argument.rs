//! Parses positions in a partition: `start`, `end`, `42`, `-5`, `-1h`, `2026-01-31T10:00:00Z`, `@1700000000000`.

use std::str::FromStr;

use client::Start;
use model::rfc3339::utc;
use model::{ErrorCode, Offset, Timestamp};

use crate::output::tell;
use crate::time::{TIME_FORMS, now_ms, time_ms};

/// Unix times from 2001 to 2286.
const PLAUSIBLE_SECONDS: std::ops::Range<i64> = 1_000_000_000..10_000_000_000;

/// A position to read from, seek to or trim to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OffsetArgument {
    Start,
    End,
    /// An absolute offset.
    At(Offset),
    /// A number of records before the end.
    BeforeEnd(u64),
    /// The first record at or after this time.
    Time(Timestamp),
}

impl FromStr for OffsetArgument {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        OffsetArgument::parse(text, now_ms())
            .ok_or_else(|| format!("expected start, end, an offset, -N, @MILLISECONDS, or a time such as {TIME_FORMS}"))
    }
}

impl OffsetArgument {
    fn parse(text: &str, now: i64) -> Option<Self> {
        let is_number = |digits: &str| digits.bytes().all(|byte| byte.is_ascii_digit());
        match (text, text.strip_prefix('-')) {
            ("start" | "earliest" | "beginning", _) => Some(OffsetArgument::Start),
            ("end" | "latest", _) => Some(OffsetArgument::End),
            (_, Some(count)) if is_number(count) => count.parse::<u64>().ok().map(OffsetArgument::BeforeEnd),
            _ if is_number(text) => Offset::from_wire(text.parse::<i64>().ok()?).map(OffsetArgument::At),
            _ => time_ms(text, now).map(Timestamp::from_millis).map(OffsetArgument::Time),
        }
    }

    /// A hint for an out-of-range offset that looks like a Unix time in seconds or milliseconds.
    pub(crate) fn time_hint(self) -> Option<String> {
        let OffsetArgument::At(offset) = self else {
            return None;
        };
        let millis = [offset.get(), offset.get().saturating_mul(1_000)]
            .into_iter()
            .find(|millis| PLAUSIBLE_SECONDS.contains(&(millis / 1_000)))?;
        Some(format!(
            "hint: a plain number is an offset; for the time {}, use @{millis}",
            utc(millis)
        ))
    }

    /// Prints the time hint if `error` says that this position is outside the log.
    pub fn explain(self, error: &client::Error) {
        if error.code() == ErrorCode::OffsetOutOfRange
            && let Some(hint) = self.time_hint()
        {
            tell(&hint);
        }
    }

    pub fn start(self) -> Start {
        match self {
            OffsetArgument::Start => Start::Earliest,
            OffsetArgument::End => Start::Latest,
            OffsetArgument::At(offset) => Start::Offset(offset),
            OffsetArgument::BeforeEnd(count) => Start::Last(count),
            OffsetArgument::Time(timestamp) => Start::Time(timestamp),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_write_a_position_is_read() {
        let cases = [
            ("start", OffsetArgument::Start),
            ("latest", OffsetArgument::End),
            ("0", OffsetArgument::At(Offset::ZERO)),
            ("9223372036854775807", OffsetArgument::At(Offset::MAX)),
            ("-5", OffsetArgument::BeforeEnd(5)),
            ("@12", OffsetArgument::Time(Timestamp::from_millis(12))),
            ("@-90m", OffsetArgument::Time(Timestamp::from_millis(600_000))),
            ("-90m", OffsetArgument::Time(Timestamp::from_millis(600_000))),
            (
                "1970-01-01T00:10:00Z",
                OffsetArgument::Time(Timestamp::from_millis(600_000)),
            ),
        ];
        for (text, argument) in cases {
            assert_eq!(OffsetArgument::parse(text, 6_000_000), Some(argument), "{text}");
        }
    }

    #[test]
    fn invalid_positions_are_rejected() {
        for text in [
            "",
            "-",
            "--5",
            "+5",
            "@",
            "@x",
            "@-",
            "@-5y",
            "@-h",
            "9223372036854775808",
            "5x",
            "@-9223372036854775807d",
        ] {
            assert!(text.parse::<OffsetArgument>().is_err(), "{text}");
        }
    }
}
