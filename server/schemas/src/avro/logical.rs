//! The logical types that the plain form shows as decimals, UUIDs and times. An invalid one counts as its base type, as in Avro.

use std::fmt;

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};

use super::Kind;
use crate::decimal::Decimal;
use crate::framing::{read_zigzag, write_zigzag};
use crate::tree::Tree;
use crate::value::{Converted, refuse};

const UUID_BYTES: usize = 16;
/// The number of digits between the dashes of a UUID.
const UUID_GROUPS: [usize; 5] = [8, 4, 4, 4, 12];
const NANOS_PER_DAY: i128 = 86_400_000_000_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Logical {
    Decimal {
        precision: usize,
        scale: i32,
    },
    /// Each value has its own scale.
    BigDecimal,
    /// On a fixed. On a string it changes nothing.
    Uuid,
    Date,
    /// These have the digits of a second that they count.
    Time(usize),
    Timestamp(usize),
    LocalTimestamp(usize),
}

impl Logical {
    pub(super) fn of(tree: &Tree, kind: &Kind) -> Option<Self> {
        let number = |name| match tree.get(name)? {
            Tree::Integer(value) => i32::try_from(*value).ok(),
            _ => Some(-1),
        };
        Some(match (tree.get("logicalType")?.text()?, kind) {
            ("decimal", Kind::Bytes | Kind::Fixed(_)) => {
                let (precision, scale) = (number("precision")?, number("scale").unwrap_or(0));
                (precision > 0 && (0..=precision).contains(&scale)).then_some(())?;
                Logical::Decimal {
                    precision: precision as usize,
                    scale,
                }
            }
            ("big-decimal", Kind::Bytes) => Logical::BigDecimal,
            ("uuid", Kind::Fixed(UUID_BYTES)) => Logical::Uuid,
            ("date", Kind::Int) => Logical::Date,
            ("time-millis", Kind::Int) => Logical::Time(3),
            ("time-micros", Kind::Long) => Logical::Time(6),
            ("timestamp-millis", Kind::Long) => Logical::Timestamp(3),
            ("timestamp-micros", Kind::Long) => Logical::Timestamp(6),
            ("timestamp-nanos", Kind::Long) => Logical::Timestamp(9),
            ("local-timestamp-millis", Kind::Long) => Logical::LocalTimestamp(3),
            ("local-timestamp-micros", Kind::Long) => Logical::LocalTimestamp(6),
            ("local-timestamp-nanos", Kind::Long) => Logical::LocalTimestamp(9),
            _ => return None,
        })
    }

    /// `None` if RFC 3339 has no text for it, such as a year after 9999.
    pub(crate) fn show_time(self, count: i64) -> Option<String> {
        let nanos = i128::from(count) * self.unit_nanos();
        let (seconds, rest) = (nanos.div_euclid(1_000_000_000), nanos.rem_euclid(1_000_000_000));
        let since = SignedDuration::new(i64::try_from(seconds).ok()?, rest as i32);
        let moment = epoch().checked_add(since).ok().filter(|it| it.year() >= 0)?;
        Some(match self {
            Logical::Date => moment.date().to_string(),
            Logical::Time(digits) if (0..NANOS_PER_DAY).contains(&nanos) => format!("{:.digits$}", moment.time()),
            Logical::Timestamp(digits) => format!("{moment:.digits$}Z"),
            Logical::LocalTimestamp(digits) => format!("{moment:.digits$}"),
            _ => return None,
        })
    }

    pub(super) fn read_time(self, text: &str) -> Converted<i64> {
        let since_epoch = |it: DateTime| it.duration_since(epoch()).as_nanos();
        // The parser of local times would drop an offset.
        let is_local = !text
            .rsplit(['T', 't', ' '])
            .next()
            .is_some_and(|it| it.contains(':') && it.contains(['+', '-']));
        let (nanos, example) = match self {
            Logical::Date => {
                let date = text.parse::<Date>().ok().filter(|it| it.to_string() == text);
                (date.map(|it| since_epoch(it.into())), "2026-01-31")
            }
            Logical::Time(_) => {
                let time = text.parse::<Time>().ok().filter(|_| !text.contains('-') && is_local);
                (time.map(|it| it.duration_since(Time::MIN).as_nanos()), "08:30:00")
            }
            Logical::LocalTimestamp(_) => (
                text.parse().ok().filter(|_| is_local).map(since_epoch),
                "2026-01-31T08:30:00",
            ),
            _ => {
                // The last hours of the year 9999 are beyond the range of `Timestamp`, and are a common "never".
                let in_utc = text.strip_suffix('Z').and_then(|it| it.parse().ok());
                let moment = text.parse::<Timestamp>().ok().map(|it| Offset::UTC.to_datetime(it));
                (moment.or(in_utc).map(since_epoch), "2026-01-31T08:30:00Z")
            }
        };
        let nanos = nanos.ok_or_else(|| refuse(format_args!("expected a {self} such as {example}")))?;
        if nanos % self.unit_nanos() != 0 {
            return Err(refuse(format_args!("the time has more digits than a {self} can hold")));
        }
        i64::try_from(nanos / self.unit_nanos())
            .map_err(|_| refuse(format_args!("the time is beyond the range of a {self}")))
    }

    fn unit_nanos(self) -> i128 {
        match self {
            Logical::Time(digits) | Logical::Timestamp(digits) | Logical::LocalTimestamp(digits) => {
                10_i128.pow(9 - digits as u32)
            }
            Logical::Date | Logical::Decimal { .. } | Logical::BigDecimal | Logical::Uuid => NANOS_PER_DAY,
        }
    }
}

/// The bytes hold Avro's encoding of the unscaled value as bytes, and of the scale as an int.
pub(super) fn read_big_decimal(mut bytes: &[u8]) -> Option<Decimal> {
    let length = usize::try_from(read_zigzag(&mut bytes)?).ok()?;
    let unscaled = bytes.split_off(..length)?;
    let scale = i32::try_from(read_zigzag(&mut bytes)?).ok()?;

    Decimal::from_bytes(unscaled, scale).ok().filter(|_| bytes.is_empty())
}

pub(super) fn big_decimal_bytes(decimal: &Decimal) -> Converted<Vec<u8>> {
    let scale = i32::try_from(decimal.scale()).map_err(|_| refuse("the exponent is too large"))?;
    let unscaled = decimal.to_bytes();

    let mut bytes = Vec::new();
    write_zigzag(&mut bytes, unscaled.len() as i64);
    bytes.extend(unscaled);
    write_zigzag(&mut bytes, scale.into());
    Ok(bytes)
}

pub(super) fn show_uuid(bytes: &[u8]) -> String {
    let number = bytes.iter().fold(0, |sum, byte| sum << 8 | u128::from(*byte));
    let mut text = format!("{number:032x}");

    let mut end = text.len();
    for digits in UUID_GROUPS[1..].iter().rev() {
        end -= digits;
        text.insert(end, '-');
    }
    text
}

pub(super) fn uuid_bytes(text: &str) -> Option<[u8; UUID_BYTES]> {
    let has_groups = text.split('-').map(str::len).eq(UUID_GROUPS);
    if !has_groups || text.contains('+') {
        return None;
    }
    let number = u128::from_str_radix(&text.replace('-', ""), 16).ok()?;
    Some(number.to_be_bytes())
}

fn epoch() -> DateTime {
    jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0)
}

impl fmt::Display for Logical {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = |digits: &usize| ["millis", "micros", "nanos"][digits / 3 - 1];
        match self {
            Logical::Decimal { precision, scale } => write!(f, "decimal({precision}, {scale})"),
            Logical::BigDecimal => f.write_str("big-decimal"),
            Logical::Uuid => f.write_str("uuid"),
            Logical::Date => f.write_str("date"),
            Logical::Time(digits) => write!(f, "time-{}", unit(digits)),
            Logical::Timestamp(digits) => write!(f, "timestamp-{}", unit(digits)),
            Logical::LocalTimestamp(digits) => write!(f, "local-timestamp-{}", unit(digits)),
        }
    }
}
