//! The usual spellings of a date with an optional time of day and offset.
//!
//! ```text
//!   2024-01-31T10:00:05.5+01:00    2024/01/31 10:00    2024-01    20240131T100005Z
//!   31.01.2024    1/31/2024 10:00 PM    Jan 31, 2024    Jan 2024
//!   Wed, 31 Jan 2024 10:00:05 GMT    31/Jan/2024:10:00:05 +0100    Wed Jan 31 10:00:05 UTC 2024
//! ```
//! Abbreviations of zones, such as CST, have several meanings and are not read.

use jiff::civil::{Date, Time};
use jiff::tz::Offset;

use super::fraction_millis;

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
const WEEKDAYS: [&str; 7] = [
    "monday",
    "tuesday",
    "wednesday",
    "thursday",
    "friday",
    "saturday",
    "sunday",
];

pub(super) struct Spelled {
    pub(super) day: Day,
    pub(super) time: Time,
    pub(super) offset: Option<Offset>,
}

#[derive(Clone, Copy)]
pub(super) enum Day {
    Certain(Date),
    Numbers(DateNumbers),
}

/// A date such as 01/02/2024.
#[derive(Clone, Copy)]
pub(super) struct DateNumbers {
    first: i8,
    second: i8,
    year: i16,
    /// In 24/01/31, the year could also be first.
    pub(super) has_short_year: bool,
    pub(super) has_points: bool,
}

/// The unread part of a text.
struct Rest<'a>(&'a [u8]);

impl Spelled {
    pub(super) fn parse(text: &str) -> Option<Self> {
        Spelled::parse_date_first(text).or_else(|| Spelled::parse_date_first(&with_year_before_time(text)?))
    }

    fn parse_date_first(text: &str) -> Option<Self> {
        let mut rest = Rest(text.as_bytes());
        if rest.name(&WEEKDAYS).is_some() {
            rest.skip(b", ");
        }

        let day = rest.day()?;
        if rest.0.is_empty() {
            return Some(Spelled {
                day,
                time: Time::MIN,
                offset: None,
            });
        }

        rest.one_of(b"Tt ,:_")?;
        rest.skip(b" ");
        let time = rest.time()?;

        rest.skip(b" ");
        let offset = if rest.0.is_empty() { None } else { Some(rest.offset()?) };
        Some(Spelled { day, time, offset })
    }
}

impl DateNumbers {
    pub(super) fn day_first(self) -> Option<Date> {
        Date::new(self.year, self.second, self.first).ok()
    }

    pub(super) fn month_first(self) -> Option<Date> {
        Date::new(self.year, self.first, self.second).ok()
    }

    pub(super) fn is_alike_in_both_orders(self) -> bool {
        !self.has_short_year && self.day_first() == self.month_first()
    }
}

impl Rest<'_> {
    fn day(&mut self) -> Option<Day> {
        let certain = |year, month, day| Date::new(year, month, day).ok().map(Day::Certain);

        match self.digit_count() {
            0 => {
                let month = self.name(&MONTHS)?;
                self.skip(b" -.");
                let day = if self.digit_count() == 4 { 1 } else { self.small()? };
                self.skip(b" -,");
                certain(self.digits(4)?, month, day)
            }
            1 | 2 => {
                let first = self.small()?;
                let separator = self.one_of(b"/.- ")?;
                self.skip(b" ");
                if let Some(month) = self.name(&MONTHS) {
                    self.skip(b"/.- ,");
                    return certain(self.year()?, month, first);
                }

                let second = self.small()?;
                self.one_of(&[separator])?;
                self.skip(b" ");
                let has_short_year = self.digit_count() == 2;
                Some(Day::Numbers(DateNumbers {
                    first,
                    second,
                    year: self.year()?,
                    has_short_year,
                    has_points: separator == b'.',
                }))
            }
            4 => {
                let year = self.digits(4)?;
                let separator = self.one_of(b"-/.")?;
                let month = self.name(&MONTHS).or_else(|| self.small())?;
                if self.0.is_empty() && separator != b'.' {
                    return certain(year, month, 1);
                }

                self.one_of(&[separator])?;
                certain(year, month, self.small()?)
            }
            8 if self.0.len() > 8 => certain(self.digits(4)?, self.small()?, self.small()?),
            _ => None,
        }
    }

    fn year(&mut self) -> Option<i16> {
        if self.digit_count() != 2 {
            return self.digits(4);
        }
        // The rule of strptime in POSIX.
        self.digits(2).map(|year| year + if year < 69 { 2000 } else { 1900 })
    }

    fn time(&mut self) -> Option<Time> {
        let is_compact = matches!(self.digit_count(), 4 | 6);
        let mut hour = self.small()?;

        let mut minute_and_second = [0; 2];
        let mut has_second = false;
        for part in &mut minute_and_second {
            has_second = if is_compact {
                self.digit_count() > 0
            } else {
                self.one_of(b":").is_some()
            };
            if has_second {
                *part = self.small()?;
            }
        }

        let mut millis = 0;
        if has_second && self.one_of(b".,").is_some() {
            let (digits, rest) = self.0.split_at(self.digit_count());
            millis = fraction_millis(digits);
            self.0 = rest;
        }

        self.skip(b" ");
        // Browsers and Java put a narrow space before AM and PM.
        self.word("\u{202f}");
        let is_afternoon = self.word("pm");
        if is_afternoon || self.word("am") {
            if hour > 12 {
                return None;
            }
            hour = hour % 12 + if is_afternoon { 12 } else { 0 };
        }

        // Unix time has no leap seconds.
        let [minute, second] = minute_and_second;
        Time::new(hour, minute, if second == 60 { 59 } else { second }, millis * 1_000_000).ok()
    }

    fn offset(&mut self) -> Option<Offset> {
        let is_utc = self.word("z") || self.word("utc") || self.word("gmt");
        if is_utc && matches!(self.0, [] | [b'[', ..]) {
            return Some(Offset::UTC);
        }

        let sign = if self.one_of(b"+-")? == b'-' { -1 } else { 1 };
        let hours = i32::from(self.small()?);
        self.one_of(b":");
        let minutes = i32::from(self.digits(2).unwrap_or(0));

        // Java, Go and JavaScript add the zone's name.
        if minutes >= 60 || !matches!(self.0, [] | [b'[', ..] | [b' ', b'(' | b'A'..=b'Z', ..]) {
            return None;
        }
        Offset::from_seconds(sign * (3600 * hours + 60 * minutes)).ok()
    }

    /// Reads one of the names or its abbreviation, and returns its number from 1.
    fn name(&mut self, names: &[&str]) -> Option<i8> {
        let (word, rest) = self
            .0
            .split_at(self.0.iter().take_while(|byte| byte.is_ascii_alphabetic()).count());
        if word.len() < 3 {
            return None;
        }

        let is_meant = |name: &&str| {
            name.as_bytes()
                .get(..word.len())
                .is_some_and(|start| start.eq_ignore_ascii_case(word))
        };
        let index = names.iter().position(is_meant)?;
        self.0 = rest;
        i8::try_from(index + 1).ok()
    }

    fn word(&mut self, word: &str) -> bool {
        match self.0.split_at_checked(word.len()) {
            Some((start, rest)) if start.eq_ignore_ascii_case(word.as_bytes()) => {
                self.0 = rest;
                true
            }
            _ => false,
        }
    }

    /// A number of one or two digits.
    fn small(&mut self) -> Option<i8> {
        self.digits(2).or_else(|| self.digits(1))?.try_into().ok()
    }

    /// `count` is at most 4.
    fn digits(&mut self, count: usize) -> Option<i16> {
        let (digits, rest) = self.0.split_at_checked(count)?;
        if !digits.iter().all(u8::is_ascii_digit) {
            return None;
        }
        self.0 = rest;
        Some(
            digits
                .iter()
                .fold(0, |number, digit| 10 * number + i16::from(digit - b'0')),
        )
    }

    fn digit_count(&self) -> usize {
        self.0.iter().take_while(|byte| byte.is_ascii_digit()).count()
    }

    fn one_of(&mut self, bytes: &[u8]) -> Option<u8> {
        let (first, rest) = self.0.split_first().filter(|(first, _)| bytes.contains(first))?;
        self.0 = rest;
        Some(*first)
    }

    fn skip(&mut self, bytes: &[u8]) {
        while self.one_of(bytes).is_some() {}
    }
}

/// C's `ctime`, `date` and git write the year after the time of day, with a zone on either side.
fn with_year_before_time(text: &str) -> Option<String> {
    let words = Vec::from_iter(text.split_ascii_whitespace().take(7));
    let ([weekday, month, day, time], rest) = words.split_first_chunk()?;
    let is_year = |word: &str| Rest(word.as_bytes()).digit_count() == 4;

    let (year, zone) = match *rest {
        [year] if is_year(year) => (year, ""),
        [year, zone] | [zone, year] if is_year(year) => (year, zone),
        _ => return None,
    };
    Some(format!("{weekday} {month} {day} {year} {time} {zone}"))
}
