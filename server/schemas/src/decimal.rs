//! Exact decimal numbers, between JSON's digits and the two's complement of Avro and Protobuf.

use std::fmt;

use num_bigint::BigInt;

use crate::tree::Tree;
use crate::value::{Converted, expected, refuse};

/// Conversions take quadratic time.
const DIGITS_MAX: usize = 1000;
const BYTES_MAX: usize = 416;

/// `digits` × 10^-`scale`. The digits have no leading zero, unless they are `0`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Decimal {
    is_negative: bool,
    digits: String,
    scale: i64,
}

impl Decimal {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let unsigned = text.strip_prefix('-');
        let rest = unsigned.unwrap_or(text);
        let (mantissa, exponent) = rest.split_once(['e', 'E']).unwrap_or((rest, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = [whole, fraction].concat();
        if digits.is_empty() || digits.len() > DIGITS_MAX || !digits.bytes().all(|it| it.is_ascii_digit()) {
            return None;
        }
        let significant = digits.trim_start_matches('0');
        Some(Decimal {
            is_negative: unsigned.is_some() && !significant.is_empty(),
            digits: if significant.is_empty() { "0" } else { significant }.to_owned(),
            scale: fraction.len() as i64 - i64::from(exponent.parse::<i32>().ok()?),
        })
    }

    /// Takes a number, or a string with one.
    pub(crate) fn read(value: &Tree) -> Converted<Self> {
        let parsed = match value {
            Tree::Integer(whole) => Decimal::parse(&whole.to_string()),
            Tree::Number(text) | Tree::Text(text) => Decimal::parse(text),
            _ => return Err(expected("a number", value)),
        };
        parsed.ok_or_else(|| refuse(format_args!("expected a number of at most {DIGITS_MAX} digits")))
    }

    pub(crate) fn from_bytes(bytes: &[u8], scale: i32) -> Converted<Self> {
        let text = match bytes.len() {
            ..=16 => {
                let sign = -i128::from(bytes.first().is_some_and(|it| *it >= 0x80));
                bytes
                    .iter()
                    .fold(sign, |sum, it| sum << 8 | i128::from(*it))
                    .to_string()
            }
            17..=BYTES_MAX => BigInt::from_signed_bytes_be(bytes).to_string(),
            _ => return Err(refuse(format_args!("the decimal has more than {DIGITS_MAX} digits"))),
        };
        Ok(Decimal {
            is_negative: text.starts_with('-'),
            digits: text.trim_start_matches('-').to_owned(),
            scale: scale.into(),
        })
    }

    /// The unscaled value, in as few bytes as possible.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        self.unscaled().to_signed_bytes_be()
    }

    pub(crate) fn scale(&self) -> i64 {
        self.scale
    }

    pub(crate) fn precision(&self) -> usize {
        self.digits.len()
    }

    /// `None` if that would round it, or give it too many digits.
    pub(crate) fn with_scale(&self, scale: i64) -> Option<Self> {
        let (mut digits, change) = (self.digits.clone(), scale - self.scale);
        let count = usize::try_from(change.unsigned_abs()).ok()?;
        if digits != "0" && change >= 0 {
            digits += &"0".repeat(Some(count).filter(|it| *it <= DIGITS_MAX)?);
        } else if digits != "0" {
            let cut = digits.split_off(digits.len().checked_sub(count)?);
            cut.bytes().all(|it| it == b'0').then_some(())?;
        }
        Some(Decimal { digits, scale, ..*self })
    }

    pub(crate) fn to_integer(&self) -> Option<i128> {
        let size: i128 = self.with_scale(0)?.digits.parse().ok()?;
        Some(if self.is_negative { -size } else { size })
    }

    pub(crate) fn is_multiple_of(&self, other: &Decimal) -> bool {
        let scale = self.scale.max(other.scale);
        let pair = self.with_scale(scale).zip(other.with_scale(scale));
        pair.is_some_and(|(own, other)| other.digits != "0" && own.unscaled() % other.unscaled() == BigInt::ZERO)
    }

    /// As Java's `BigDecimal` prints it.
    pub(crate) fn to_java(&self) -> String {
        let exponent = self.digits.len() as i64 - 1 - self.scale;
        if self.scale >= 0 && exponent >= -6 {
            return self.to_string();
        }
        let (first, rest) = self.digits.split_at(1);
        let dot = if rest.is_empty() { "" } else { "." };
        format!("{}{first}{dot}{rest}E{exponent:+}", self.sign())
    }

    fn unscaled(&self) -> BigInt {
        let text = format!("{}{}", self.sign(), self.digits);
        text.parse().expect("the constructors allow only digits")
    }

    fn sign(&self) -> &'static str {
        if self.is_negative { "-" } else { "" }
    }
}

/// A JSON number that shows the scale, such as `0.50`.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match usize::try_from(self.scale) {
            Ok(0) => write!(f, "{}{}", self.sign(), self.digits),
            Ok(scale @ ..=DIGITS_MAX) => {
                let padded = format!("{:0>1$}", self.digits, scale + 1);
                let (whole, fraction) = padded.split_at(padded.len() - scale);
                write!(f, "{}{whole}.{fraction}", self.sign())
            }
            _ => write!(f, "{}{}E{:+}", self.sign(), self.digits, -self.scale),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decimal_keeps_every_digit_and_is_never_rounded() {
        for text in [
            "0.00",
            "-0.05",
            "12.34",
            "-128",
            "128",
            "-12345678901234567890123456789012345678901234.5",
        ] {
            let read = Decimal::parse(text).unwrap();
            let back = Decimal::from_bytes(&read.to_bytes(), read.scale() as i32).unwrap();
            assert_eq!(back.to_string(), text);
        }
        let scaled = |text| Decimal::parse(text).unwrap().with_scale(2).map(|it| it.to_string());
        assert_eq!(
            ["1.500", "1e2", "0e-9"].map(|it| scaled(it).unwrap()),
            ["1.50", "100.00", "0.00"]
        );
        assert_eq!(["1.005", "0.001", "1e2000000000"].map(scaled), [None, None, None]);
    }
}
