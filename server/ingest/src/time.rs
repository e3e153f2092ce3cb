//! Reads the times of records.
//!
//! The order of day and month, and the unit of numbers, hold for the whole input. A time that could mean two things is never guessed.

mod spelling;

use jiff::civil::{Date, DateTime};
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::{Offset, TimeZone};
use model::Timestamp;
use model::rfc3339::MILLIS_MAX;

use crate::error::{Error, Flaw, quoted};
use spelling::{Day, Spelled};

/// Real Unix seconds rarely look like dates this often in a row.
const HOURLY_DATES_MIN: u64 = 3;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum TimeFormat {
    Unix(Unit),
    DayFirst,
    MonthFirst,
    /// As for strftime.
    Pattern(String),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Unit {
    Seconds,
    Millis,
    Micros,
    Nanos,
}

pub(crate) struct TimeReader {
    format: Option<TimeFormat>,
    zone: TimeZone,
    first_unit: Option<Unit>,
}

/// Looks at times until one shows how all are meant. For most inputs, that is the first.
#[derive(Default)]
pub(crate) struct TimeSurvey {
    /// A date such as 01/02/2024.
    open_date: Option<String>,
    /// The last number such as 202401311000.
    date_number: Option<String>,
    /// How often that number has changed.
    date_numbers: u64,
    order: Option<TimeFormat>,
    pub(crate) unit: Option<Unit>,
    pub(crate) is_settled: bool,
}

/// A decimal number without a sign or an exponent.
struct Number<'a> {
    whole: &'a str,
    fraction: &'a str,
}

impl TimeFormat {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let units = [Unit::Seconds, Unit::Millis, Unit::Micros, Unit::Nanos].map(TimeFormat::Unix);
        let mut named = units.into_iter().chain([TimeFormat::DayFirst, TimeFormat::MonthFirst]);

        named
            .find(|format| format.name() == text)
            .or_else(|| text.contains('%').then(|| TimeFormat::Pattern(text.to_owned())))
    }

    pub(crate) fn name(&self) -> &str {
        match self {
            TimeFormat::Unix(unit) => unit.name(),
            TimeFormat::DayFirst => "dmy",
            TimeFormat::MonthFirst => "mdy",
            TimeFormat::Pattern(pattern) => pattern,
        }
    }
}

impl Unit {
    fn name(self) -> &'static str {
        match self {
            Unit::Seconds => "s",
            Unit::Millis => "ms",
            Unit::Micros => "us",
            Unit::Nanos => "ns",
        }
    }
}

impl TimeReader {
    pub(crate) fn new(format: Option<TimeFormat>, first_unit: Option<Unit>, zone: TimeZone) -> Self {
        TimeReader {
            format,
            zone,
            first_unit,
        }
    }

    pub(crate) fn read(&mut self, text: &str) -> Result<Timestamp, Flaw> {
        let text = text.trim_ascii();
        if text.is_empty() || text == "null" {
            return Err(Flaw::EmptyTime);
        }

        let millis = if let Some(TimeFormat::Pattern(pattern)) = &self.format {
            let mismatch = |error: jiff::Error| Flaw::TimeMismatch {
                text: quoted(text),
                reason: error.to_string(),
            };
            Some(self.read_by_pattern(text, pattern).map_err(mismatch)?)
        } else if let Some(number) = Number::parse(text) {
            number.millis(self.unit_of(&number, text)?)
        } else if text.strip_prefix('-').and_then(Number::parse).is_some() {
            None
        } else {
            self.read_spelled(text)?
        };

        let valid = millis.filter(|millis| (0..=MILLIS_MAX).contains(millis));
        valid
            .map(Timestamp::from_millis)
            .ok_or_else(|| Flaw::TimeOutOfRange(quoted(text)))
    }

    fn unit_of(&mut self, number: &Number<'_>, text: &str) -> Result<Unit, Flaw> {
        if let Some(TimeFormat::Unix(unit)) = self.format {
            return Ok(unit);
        }

        let unit = number.likely_unit().ok_or_else(|| Flaw::OpenUnit(quoted(text)))?;
        let first = *self.first_unit.get_or_insert(unit);
        if unit != first {
            return Err(Flaw::MixedUnits {
                text: quoted(text),
                unit: first.name(),
            });
        }
        Ok(unit)
    }

    fn read_spelled(&self, text: &str) -> Result<Option<i64>, Flaw> {
        let unknown = || Flaw::UnknownTime(quoted(text));
        let spelled = Spelled::parse(text).ok_or_else(unknown)?;

        let date = match (spelled.day, &self.format) {
            (Day::Certain(date), _) => Some(date),
            (Day::Numbers(numbers), Some(TimeFormat::DayFirst)) => numbers.day_first(),
            (Day::Numbers(numbers), Some(TimeFormat::MonthFirst)) => numbers.month_first(),
            (Day::Numbers(numbers), _) if numbers.is_alike_in_both_orders() => numbers.day_first(),
            (Day::Numbers(_), _) => return Err(Flaw::OpenDate(quoted(text))),
        };
        let local = date.ok_or_else(unknown)?.to_datetime(spelled.time);
        Ok(self.millis(local, spelled.offset).ok())
    }

    fn read_by_pattern(&self, text: &str, pattern: &str) -> Result<i64, jiff::Error> {
        let parts = BrokenDownTime::parse(pattern, text)?;
        if let Some(instant) = parts.timestamp() {
            return Ok(instant.as_millisecond());
        }

        // A pattern for years or months means their first day.
        let has_week = parts
            .iso_week()
            .or(parts.monday_based_week())
            .or(parts.sunday_based_week())
            .is_some();
        let local = match (parts.year(), parts.day(), parts.day_of_year()) {
            (Some(year), None, None) if !has_week => {
                Date::new(year, parts.month().unwrap_or(1), 1)?.to_datetime(parts.to_time()?)
            }
            _ => parts.to_datetime()?,
        };

        match parts.iana_time_zone().and_then(|name| expression::zone(name).ok()) {
            Some(zone) => TimeReader::new(None, None, zone).millis(local, parts.offset()),
            None => self.millis(local, parts.offset()),
        }
    }

    fn millis(&self, local: DateTime, offset: Option<Offset>) -> Result<i64, jiff::Error> {
        let instant = match offset {
            Some(offset) => offset.to_timestamp(local)?,
            None => self.zone.to_ambiguous_timestamp(local).compatible()?,
        };
        Ok(instant.as_millisecond())
    }
}

impl TimeSurvey {
    pub(crate) fn add(&mut self, text: &str) {
        let text = text.trim_ascii();
        if let Some(number) = Number::parse(text) {
            return self.add_number(&number);
        }

        match Spelled::parse(text).map(|spelled| spelled.day) {
            Some(Day::Numbers(numbers)) => {
                match (numbers.day_first(), numbers.month_first()) {
                    (None, Some(_)) => self.order = Some(TimeFormat::MonthFirst),
                    _ if numbers.has_short_year => {
                        self.open_date.get_or_insert_with(|| quoted(text));
                    }
                    (Some(_), None) => self.order = Some(TimeFormat::DayFirst),
                    // The countries that write points put the day first.
                    (Some(_), Some(_)) if numbers.has_points => self.order = Some(TimeFormat::DayFirst),
                    (one, other) if one != other && self.open_date.is_none() => self.open_date = Some(quoted(text)),
                    _ => {}
                }
                self.is_settled = self.order.is_some();
            }
            Some(_) => self.is_settled = self.open_date.is_none(),
            None => {}
        }
    }

    fn add_number(&mut self, number: &Number<'_>) {
        self.unit = self.unit.or(number.likely_unit());
        if !number.may_be_date() {
            // After several dates, it is more likely a mark for a missing one.
            self.date_number.take_if(|_| self.date_numbers < HOURLY_DATES_MIN);
            self.is_settled = self.open_date.is_none();
        } else if self.date_number.as_deref() != Some(number.whole) {
            self.date_number = Some(number.whole.to_owned());
            self.date_numbers += 1;
        }
    }

    /// The order of day and month, if the times need one.
    pub(crate) fn finish(self) -> Result<Option<TimeFormat>, Error> {
        if let Some(number) = self.date_number
            && (number.len() > 10 || self.date_numbers >= HOURLY_DATES_MIN)
        {
            return Err(Error::OpenNumber(number));
        }
        match (self.order, self.open_date) {
            (None, Some(date)) => Err(Error::OpenDateOrder(date)),
            (order, _) => Ok(order),
        }
    }
}

impl<'a> Number<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (whole, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
        let fraction = if rest.is_empty() { rest } else { rest.strip_prefix('.')? };

        (!whole.is_empty() && fraction.bytes().all(|byte| byte.is_ascii_digit())).then_some(Number { whole, fraction })
    }

    fn likely_unit(&self) -> Option<Unit> {
        match self.whole.len() {
            10 => Some(Unit::Seconds),
            11..=13 => Some(Unit::Millis),
            15..=16 => Some(Unit::Micros),
            18..=19 => Some(Unit::Nanos),
            _ => None,
        }
    }

    /// Whether the number can be a date and a time of day, such as 2024013110.
    fn may_be_date(&self) -> bool {
        let has =
            |digits: std::ops::Range<usize>, first: &str, last: &str| (first..=last).contains(&&self.whole[digits]);
        matches!(self.whole.len(), 10 | 12)
            && has(0..4, "1970", "2099")
            && has(4..6, "01", "12")
            && has(6..8, "01", "31")
            && has(8..10, "00", "24")
    }

    fn millis(&self, unit: Unit) -> Option<i64> {
        let whole: i64 = self.whole.parse().ok()?;
        match unit {
            Unit::Seconds => whole
                .checked_mul(1000)?
                .checked_add(fraction_millis(self.fraction.as_bytes()).into()),
            Unit::Millis => Some(whole),
            Unit::Micros => Some(whole / 1000),
            Unit::Nanos => Some(whole / 1_000_000),
        }
    }
}

/// The milliseconds in the digits after a decimal mark.
fn fraction_millis(digits: &[u8]) -> i32 {
    digits
        .iter()
        .chain(b"000")
        .take(3)
        .fold(0, |millis, digit| 10 * millis + i32::from(digit - b'0'))
}

/// Whether the text is a date in a known spelling.
pub(crate) fn is_date(text: &str) -> bool {
    Spelled::parse(text).is_some()
}

/// Whether the text is a number that can be a Unix time between 2001 and 2033.
pub(crate) fn is_recent_unix_time(text: &str) -> bool {
    Number::parse(text)
        .is_some_and(|number| number.whole.starts_with('1') && matches!(number.whole.len(), 10 | 13 | 16 | 19))
}
