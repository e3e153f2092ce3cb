//! Calendar windows are the days, weeks or months of a time zone. A day can have 23 or 25 hours.
//!
//! A period begins at the first instant whose local date is in it. The periods therefore have no gaps and no overlaps,
//! even where a clock change skips or repeats midnight.

use chrono::{DateTime, Datelike, Days, Months, NaiveDate, NaiveTime, TimeDelta, TimeZone};
use chrono_tz::{TZ_VARIANTS, Tz};
use model::Timestamp;
use plugin::Window;
use plugin::operation::CalendarUnit;

use super::WindowError;

/// The end of the year 9999.
pub(super) const TIME_MS_MAX: i64 = 253_402_300_799_999;
/// The longest jump of a clock skipped one day.
const SKIPPED_MINUTES_MAX: i64 = 2 * 24 * 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Calendar {
    pub(crate) unit: CalendarUnit,
    pub(crate) zone: Tz,
}

impl Calendar {
    /// # Errors
    /// If the time zone is not in the IANA database.
    pub fn new(unit: CalendarUnit, time_zone: &str) -> Result<Self, WindowError> {
        let zone = TZ_VARIANTS
            .iter()
            .find(|zone| zone.name().eq_ignore_ascii_case(time_zone));
        let zone = *zone.ok_or(WindowError::TimeZone)?;
        Ok(Calendar { unit, zone })
    }

    pub(super) fn of(&self, event_time: Timestamp) -> Window {
        let millis = event_time.millis().clamp(0, TIME_MS_MAX);
        let instant = DateTime::from_timestamp_millis(millis).expect("the time is clamped");
        let mut first = self.first_day(instant.with_timezone(&self.zone).date_naive());
        let mut end = self.start_ms(self.following(first));
        // A clock that is set back across midnight shows the previous date again.
        if end <= millis {
            first = self.following(first);
            end = self.start_ms(self.following(first));
        }
        Window {
            start: Timestamp::from_millis(self.start_ms(first).max(0)),
            end: Timestamp::from_millis(end),
        }
    }

    fn first_day(&self, date: NaiveDate) -> NaiveDate {
        let days_before = match self.unit {
            CalendarUnit::Day => 0,
            CalendarUnit::Week => date.weekday().num_days_from_monday(),
            CalendarUnit::Month => date.day0(),
        };
        date - Days::new(days_before.into())
    }

    fn following(&self, first_day: NaiveDate) -> NaiveDate {
        match self.unit {
            CalendarUnit::Day => first_day + Days::new(1),
            CalendarUnit::Week => first_day + Days::new(7),
            CalendarUnit::Month => first_day + Months::new(1),
        }
    }

    fn start_ms(&self, date: NaiveDate) -> i64 {
        let midnight = date.and_time(NaiveTime::MIN);
        let instant = |minutes| {
            self.zone
                .from_local_datetime(&(midnight + TimeDelta::minutes(minutes)))
                .earliest()
        };
        let first = (0..=SKIPPED_MINUTES_MAX).find_map(instant);
        first.expect("no time zone skips two days").timestamp_millis()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use plugin::calendar::parse_millis;
    use proptest::prelude::*;

    #[test]
    fn periods_follow_the_local_clock() {
        use CalendarUnit::{Day, Month, Week};
        for (unit, zone, time, start, hours) in [
            (
                Day,
                "Europe/Berlin",
                "2026-03-29T12:00:00Z",
                "2026-03-29T00:00:00+01:00",
                23,
            ),
            (
                Day,
                "europe/berlin",
                "2026-10-25T22:59:59Z",
                "2026-10-25T00:00:00+02:00",
                25,
            ),
            (
                Day,
                "Asia/Kathmandu",
                "2026-01-01T18:15:00Z",
                "2026-01-02T00:00:00+05:45",
                24,
            ),
            // Midnight did not exist.
            (
                Day,
                "America/Sao_Paulo",
                "2018-11-04T12:00:00Z",
                "2018-11-04T01:00:00-02:00",
                23,
            ),
            // The clock went from 00:01 back to 23:01.
            (
                Day,
                "America/St_Johns",
                "2010-11-07T03:00:00Z",
                "2010-11-07T00:00:00-02:30",
                25,
            ),
            // December 30 did not exist.
            (
                Day,
                "Pacific/Apia",
                "2011-12-30T09:59:59Z",
                "2011-12-29T00:00:00-10:00",
                24,
            ),
            (
                Week,
                "America/New_York",
                "2026-03-08T12:00:00Z",
                "2026-03-02T00:00:00-05:00",
                167,
            ),
            (Month, "UTC", "2028-02-29T23:59:59Z", "2028-02-01T00:00:00Z", 29 * 24),
            (Week, "UTC", "1970-01-01T00:00:00Z", "1970-01-01T00:00:00Z", 4 * 24),
        ] {
            let time = Timestamp::from_millis(parse_millis(time).unwrap());
            let window = Calendar::new(unit, zone).unwrap().of(time);
            let start = parse_millis(start).unwrap();
            assert_eq!(
                (window.start.millis(), window.end.millis()),
                (start, start + hours * 3_600_000),
                "{zone}"
            );
        }
        assert_eq!(Calendar::new(Day, "Berlin"), Err(WindowError::TimeZone));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(10_000))]

        #[test]
        fn periods_hold_their_times_and_leave_no_gaps(
            zone in 0..TZ_VARIANTS.len(),
            unit in prop_oneof![Just(CalendarUnit::Day), Just(CalendarUnit::Week), Just(CalendarUnit::Month)],
            millis in prop_oneof![9 => 0..2_000_000_000_000i64, 1 => 0..TIME_MS_MAX - 10_000_000_000],
        ) {
            let (calendar, time) = (Calendar { unit, zone: TZ_VARIANTS[zone] }, Timestamp::from_millis(millis));
            let window = calendar.of(time);
            prop_assert!(window.start <= time && time < window.end);
            prop_assert_eq!(calendar.of(window.start), window);
            prop_assert_eq!(calendar.of(Timestamp::from_millis(window.end.millis() - 1)), window);
            prop_assert_eq!(calendar.of(window.end).start, window.end);
        }
    }
}
