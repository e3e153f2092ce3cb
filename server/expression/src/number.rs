//! Numbers: integers of 64 bits, and decimals of 38 digits.
//!
//! Arithmetic is exact. Only a result that has no such form, such as a third, is calculated in binary floating point. It is
//! then kept as the shortest decimal for that float, so there is no NaN and no infinity, and all numbers have one order.

use std::cmp::Ordering;

use crate::error::Error;

pub(crate) const DIGITS_MAX: usize = 38;
/// A result has at most so many zeros after the point. The smallest float has fewer.
pub(crate) const ORDER_MAX: i32 = 400;
/// The largest exponent that is read.
const EXPONENT_MAX: i32 = 9_999;
/// A float holds all whole numbers with so many digits.
const FLOAT_DIGITS: i32 = 15;
/// So does an integer of 64 bits with so many.
const SHORT_DIGITS_MAX: usize = 18;

/// The powers of ten.
pub(crate) static POWERS: [i128; DIGITS_MAX + 1] = {
    let (mut powers, mut at) = ([1_i128; DIGITS_MAX + 1], 1);
    while at <= DIGITS_MAX {
        powers[at] = powers[at - 1] * 10;
        at += 1;
    }
    powers
};

/// `digits` × 10 ^ `exponent`. An integer has the exponent 0.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Number {
    pub digits: i128,
    pub exponent: i32,
    pub kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Int,
    Uint,
    Decimal,
    /// It has lost digits.
    Float,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    /// Drops the remainder if both numbers are integers.
    DivideIntegers,
    Remainder,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rounding {
    /// A half goes away from zero.
    Nearest,
    Down,
    Up,
}

impl Number {
    pub(crate) fn int(number: i64) -> Self {
        Number::new(number.into(), 0, Kind::Int)
    }

    pub(crate) fn uint(number: u64) -> Self {
        Number::new(number.into(), 0, Kind::Uint)
    }

    pub(crate) fn decimal(digits: i128, exponent: i32) -> Self {
        Number::new(digits, exponent, Kind::Decimal)
    }

    /// An integer if it fits into 64 bits.
    pub(crate) fn whole(digits: i128) -> Self {
        match (i64::try_from(digits), u64::try_from(digits)) {
            (Ok(number), _) => Number::int(number),
            (_, Ok(number)) => Number::uint(number),
            _ => Number::decimal(digits, 0),
        }
    }

    fn new(digits: i128, exponent: i32, kind: Kind) -> Self {
        let exponent = if digits == 0 { 0 } else { exponent };
        Number { digits, exponent, kind }
    }

    /// Reads JSON's numbers, and also `+1`, `007` and `.5`.
    #[inline]
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        short_integer(text).map(Number::int).or_else(|| Number::parse_any(text))
    }

    fn parse_any(text: &[u8]) -> Option<Self> {
        let (is_negative, text) = match text {
            [b'-', rest @ ..] => (true, rest),
            [b'+', rest @ ..] => (false, rest),
            _ => (false, text),
        };
        let (mut digits, mut exponent) = (0_i128, 0_i64);
        let (mut has_digit, mut has_point, mut has_exponent, mut is_cut) = (false, false, false, false);
        for (at, &byte) in text.iter().enumerate() {
            match byte {
                b'0'..=b'9' if digits < POWERS[DIGITS_MAX - 1] => {
                    digits = digits.wrapping_mul(10) + i128::from(byte - b'0');
                    exponent -= i64::from(has_point);
                    has_digit = true;
                }
                b'0'..=b'9' => {
                    exponent += i64::from(!has_point);
                    is_cut |= byte != b'0';
                }
                b'.' if !has_point => has_point = true,
                b'e' | b'E' => {
                    exponent += i64::from(std::str::from_utf8(&text[at + 1..]).ok()?.parse::<i32>().ok()?);
                    has_exponent = true;
                    break;
                }
                _ => return None,
            }
        }
        if !has_digit || exponent.abs() > i64::from(EXPONENT_MAX) {
            return None;
        }
        let (digits, exponent) = (if is_negative { -digits } else { digits }, exponent as i32);
        Some(match (is_cut, has_point || has_exponent || exponent != 0) {
            (true, _) => Number::new(digits, exponent, Kind::Float),
            (false, true) => Number::decimal(digits, exponent),
            (false, false) => Number::whole(digits),
        })
    }

    /// The shortest JSON. Equal numbers have the same text.
    pub(crate) fn text(self) -> String {
        match self.exponent {
            0 => i64::try_from(self.digits).map_or_else(|_| self.digits.to_string(), |short| short.to_string()),
            exponent => decimal_text(self.digits < 0, &self.digits.unsigned_abs().to_string(), exponent),
        }
    }

    pub(crate) fn is_integer(self) -> bool {
        matches!(self.kind, Kind::Int | Kind::Uint)
    }

    /// The number of digits before the point, or minus the number of zeros after it.
    pub(crate) fn order(self) -> i32 {
        self.digit_count() + self.exponent
    }

    pub(crate) fn digit_count(self) -> i32 {
        let size = self.digits.unsigned_abs();
        // The processor has no instruction that divides 128 bits.
        let log = u64::try_from(size).map_or_else(|_| size.checked_ilog10(), u64::checked_ilog10);
        log.map_or(0, |log| log as i32 + 1)
    }

    /// The number times a power of ten.
    pub(crate) fn shifted(self, places: i32) -> Self {
        Number::decimal(self.digits, self.exponent + places)
    }

    /// The part before the point. `None` if it is too large.
    pub(crate) fn truncated(self) -> Option<i128> {
        match usize::try_from(-self.exponent) {
            Ok(places @ 1..) => Some(POWERS.get(places).map_or(0, |power| self.digits / power)),
            _ => scaled(self.digits, self.exponent),
        }
    }

    /// `None` if the number has a fraction or is too large.
    pub(crate) fn integer(self) -> Option<i64> {
        let whole = i64::try_from(self.truncated()?).ok()?;
        Number::int(whole).compare(self).is_eq().then_some(whole)
    }

    /// Keeps so many digits after the point.
    pub(crate) fn rounded(self, places: i32, rounding: Rounding) -> Self {
        let Ok(dropped @ 1..) = usize::try_from(-places - self.exponent) else {
            return self;
        };
        let (kept, rest, is_half) = match POWERS.get(dropped) {
            Some(power) => {
                let rest = self.digits % power;
                (self.digits / power, rest, rest.abs() >= power / 2)
            }
            None => (0, self.digits, false),
        };
        let is_away = match rounding {
            Rounding::Nearest => is_half,
            Rounding::Down => rest < 0,
            Rounding::Up => rest > 0,
        };
        Number::decimal(if is_away { kept + rest.signum() } else { kept }, -places)
    }

    #[inline]
    pub(crate) fn compare(self, other: Number) -> Ordering {
        if self.exponent == other.exponent {
            return self.digits.cmp(&other.digits);
        }
        match self.aligned(other) {
            Some((left, right, _)) => left.cmp(&right),
            // The number that overflows is the one further from zero.
            None if self.exponent > other.exponent => self.digits.cmp(&0),
            None => other.digits.cmp(&0).reverse(),
        }
    }

    pub(crate) fn negated(self) -> Result<Number, Error> {
        match self.is_integer() {
            true => Number::int(0).calculate(Arithmetic::Subtract, self),
            false => Ok(Number::new(-self.digits, self.exponent, self.kind)),
        }
    }

    pub(crate) fn calculate(self, operator: Arithmetic, other: Number) -> Result<Number, Error> {
        let divides = !matches!(operator, Arithmetic::Add | Arithmetic::Subtract | Arithmetic::Multiply);
        if divides && other.digits == 0 {
            return Err(Error::new("division by zero"));
        }
        if self.is_integer()
            && other.is_integer()
            && (operator != Arithmetic::Divide || self.digits % other.digits == 0)
        {
            let result = self.with_integers(operator, other);
            return result.ok_or_else(|| Error::new("integer overflow: the result needs more than 64 bits"));
        }
        let has_float = self.kind == Kind::Float || other.kind == Kind::Float;
        let result = match has_float && operator != Arithmetic::Remainder {
            true => self.with_floats(operator, other),
            false => self
                .with_decimals(operator, other)
                .or_else(|| self.trimmed().with_decimals(operator, other.trimmed()))
                .or_else(|| self.with_floats(operator, other)),
        };
        result
            .filter(|it| it.is_in_range())
            .ok_or_else(|| Error::new("overflow: the result is too large or too close to zero"))
    }

    /// Without zeros at the end of the digits.
    pub(crate) fn trimmed(mut self) -> Self {
        while self.digits != 0 && self.digits % 10 == 0 {
            self = Number::decimal(self.digits / 10, self.exponent + 1);
        }
        self
    }

    /// Readers of JSON would take a larger number for infinity.
    fn is_in_range(self) -> bool {
        match self.order() {
            order if order > f64::MAX_10_EXP => self.float().is_finite(),
            order => order >= -ORDER_MAX,
        }
    }

    fn with_integers(self, operator: Arithmetic, other: Number) -> Option<Number> {
        let (left, right) = (self.digits, other.digits);
        let result = match operator {
            Arithmetic::Add => left + right,
            Arithmetic::Subtract => left - right,
            Arithmetic::Multiply => left.checked_mul(right)?,
            Arithmetic::Divide | Arithmetic::DivideIntegers => left / right,
            // CEL refuses the remainder of a division that overflows.
            Arithmetic::Remainder if left == i128::from(i64::MIN) && right == -1 => return None,
            Arithmetic::Remainder => left % right,
        };
        let has = |kind: Kind| self.kind == kind || other.kind == kind;
        match (i64::try_from(result), u64::try_from(result)) {
            (Ok(number), _) if has(Kind::Int) => Some(Number::int(number)),
            (_, Ok(number)) if has(Kind::Uint) => Some(Number::uint(number)),
            _ => None,
        }
    }

    fn with_decimals(self, operator: Arithmetic, other: Number) -> Option<Number> {
        let (digits, exponent) = match operator {
            Arithmetic::Multiply => (self.digits.checked_mul(other.digits)?, self.exponent + other.exponent),
            Arithmetic::Divide | Arithmetic::DivideIntegers => self.quotient(other.trimmed())?,
            Arithmetic::Add | Arithmetic::Subtract | Arithmetic::Remainder => {
                let (left, right, exponent) = self.aligned(other)?;
                let digits = match operator {
                    Arithmetic::Add => left.checked_add(right),
                    Arithmetic::Subtract => left.checked_sub(right),
                    _ => left.checked_rem(right),
                };
                (digits?, exponent)
            }
        };
        fits(digits).then(|| Number::decimal(digits, exponent))
    }

    /// The digits and the exponent of a quotient that ends, or of one whose whole part a float cannot hold.
    fn quotient(self, divisor: Number) -> Option<(i128, i32)> {
        let exponent = self.exponent - divisor.exponent;
        // To divide by 2 is to multiply by 5 and move the point, and the other way round.
        let (mut dividend, mut rest, mut factor, mut places) = (self.digits, divisor.digits, 1_i128, 0);
        for (prime, complement) in [(2_i128, 5_i128), (5, 2)] {
            while rest % prime == 0 {
                rest /= prime;
                if dividend % prime == 0 {
                    dividend /= prime;
                } else {
                    (factor, places) = (factor.checked_mul(complement)?, places + 1);
                }
            }
        }
        if dividend % rest == 0 {
            return Some(((dividend / rest).checked_mul(factor)?, exponent - places));
        }
        let room = DIGITS_MAX as i32 - self.digit_count();
        let is_large = self.order() - divisor.order() >= FLOAT_DIGITS && divisor.digit_count() <= FLOAT_DIGITS;
        let digits = scaled(self.digits, room).filter(|_| is_large)?;
        Some((digits / divisor.digits, exponent - room))
    }

    fn with_floats(self, operator: Arithmetic, other: Number) -> Option<Number> {
        let (left, right) = (self.float(), other.float());
        let (result, may_be_zero) = match operator {
            Arithmetic::Add => (left + right, true),
            Arithmetic::Subtract => (left - right, true),
            Arithmetic::Multiply => (left * right, self.digits == 0 || other.digits == 0),
            Arithmetic::Divide | Arithmetic::DivideIntegers => (left / right, self.digits == 0),
            Arithmetic::Remainder => return None,
        };
        Number::of_float(result).filter(|number| may_be_zero || number.digits != 0)
    }

    /// `None` for infinity and NaN, whose texts are not numbers.
    pub(crate) fn of_float(float: f64) -> Option<Number> {
        let number = Number::parse(format!("{float:e}").as_bytes())?;
        Some(Number::new(number.digits, number.exponent, Kind::Float))
    }

    pub(crate) fn float(self) -> f64 {
        match self.exponent {
            0 => self.digits as f64,
            exponent => format!("{}e{exponent}", self.digits).parse().unwrap_or(f64::NAN),
        }
    }

    /// The digits of both numbers for one exponent, and that exponent.
    fn aligned(self, other: Number) -> Option<(i128, i128, i32)> {
        let exponent = match (self.digits, other.digits) {
            (0, _) => other.exponent,
            (_, 0) => self.exponent,
            _ => self.exponent.min(other.exponent),
        };
        let digits = |number: Number| scaled(number.digits, number.exponent - exponent);
        Some((digits(self)?, digits(other)?, exponent))
    }
}

/// Reads the most common numbers without arithmetic of 128 bits: those that have only digits, and too few to overflow.
#[inline]
fn short_integer(text: &[u8]) -> Option<i64> {
    if !(1..=SHORT_DIGITS_MAX).contains(&text.len()) {
        return None;
    }
    text.iter().try_fold(0_i64, |number, byte| {
        let digit = byte.wrapping_sub(b'0');
        (digit <= 9).then(|| number.wrapping_mul(10).wrapping_add(digit.into()))
    })
}

/// Whether a decimal can have these digits.
pub(crate) fn fits(digits: i128) -> bool {
    digits.unsigned_abs() < POWERS[DIGITS_MAX].unsigned_abs()
}

/// Appends zeros. `None` on overflow, or if their number is negative.
pub(crate) fn scaled(digits: i128, zeros: i32) -> Option<i128> {
    match digits == 0 || zeros == 0 {
        true => Some(digits),
        false => digits.checked_mul(*POWERS.get(usize::try_from(zeros).ok()?)?),
    }
}

/// The shortest JSON for any number of digits. It has an exponent only to avoid dozens of zeros.
pub(crate) fn decimal_text(is_negative: bool, digits: &str, exponent: i32) -> String {
    let digits = digits.trim_start_matches('0');
    let (order, digits) = (digits.len() as i32 + exponent, digits.trim_end_matches('0'));
    let (sign, places) = (if is_negative { "-" } else { "" }, order.unsigned_abs() as usize);
    match order {
        _ if digits.is_empty() => "0".to_owned(),
        1..=40 if places >= digits.len() => [sign, digits, &"0".repeat(places - digits.len())].concat(),
        1..=40 => [sign, &digits[..places], ".", &digits[places..]].concat(),
        -20..=0 => [sign, "0.", &"0".repeat(places), digits].concat(),
        _ if digits.len() == 1 => format!("{sign}{digits}e{}", order - 1),
        _ => format!("{sign}{}.{}e{}", &digits[..1], &digits[1..], order - 1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn number(text: &str) -> Number {
        Number::parse(text.as_bytes()).unwrap()
    }

    #[test]
    fn numbers_are_written_in_their_shortest_form() {
        for (text, written, kind) in [
            ("-0", "0", Kind::Int),
            ("-0.00", "0", Kind::Decimal),
            ("-9223372036854775808", "-9223372036854775808", Kind::Int),
            ("18446744073709551615", "18446744073709551615", Kind::Uint),
            ("18446744073709551616", "18446744073709551616", Kind::Decimal),
            ("10.50", "10.5", Kind::Decimal),
            ("1.2E+3", "1200", Kind::Decimal),
            ("-12e-4", "-0.0012", Kind::Decimal),
            ("1e-30", "1e-30", Kind::Decimal),
            ("-1.50e300", "-1.5e300", Kind::Decimal),
            ("1.0000000000000000000000000000000000000000", "1", Kind::Decimal),
            ("1.0000000000000000000000000000000000000001", "1", Kind::Float),
        ] {
            assert_eq!(
                (number(text).text().as_str(), number(text).kind),
                (written, kind),
                "{text}"
            );
        }
        for text in [
            "",
            "-",
            ".",
            "e1",
            "1e",
            "1.2.3",
            "1 ",
            "inf",
            "NaN",
            "1e10000",
            "1e99999999999",
        ] {
            assert!(Number::parse(text.as_bytes()).is_none(), "{text}");
        }
    }

    #[test]
    fn numbers_of_all_sizes_have_one_order() {
        let ascending = [
            "-1e400",
            "-9223372036854775808",
            "-0.1",
            "-1e-400",
            "0",
            "1e-400",
            "0.1",
            "0.10000000000000000001",
            "9007199254740992.0",
            "9007199254740993",
            "18446744073709551615",
            "1e400",
        ];
        for (low, left) in ascending.into_iter().enumerate() {
            for (high, right) in ascending.into_iter().enumerate() {
                assert_eq!(
                    number(left).compare(number(right)),
                    low.cmp(&high),
                    "{left} and {right}"
                );
            }
        }
    }

    fn any_number() -> impl Strategy<Value = Number> {
        let digits = prop_oneof![
            -9..10_i128,
            any::<i64>().prop_map(i128::from),
            1 - POWERS[38]..POWERS[38]
        ];
        let exponent = prop_oneof![-3..3_i32, -50..50_i32, -9_000..9_000_i32];
        prop_oneof![
            (digits, exponent).prop_map(|(digits, exponent)| Number::decimal(digits, exponent)),
            any::<i64>().prop_map(Number::int),
            any::<u64>().prop_map(Number::uint),
        ]
    }

    proptest! {
        #[test]
        fn each_result_is_an_error_or_reads_back_the_same(left in any_number(), right in any_number()) {
            use Arithmetic::{Add, Divide, DivideIntegers, Multiply, Remainder, Subtract};
            for operator in [Add, Subtract, Multiply, Divide, DivideIntegers, Remainder] {
                if let Ok(result) = left.calculate(operator, right) {
                    let text = result.text();
                    prop_assert!(text.parse::<f64>().unwrap().is_finite(), "{}", text);
                    prop_assert!(number(&text).compare(result).is_eq(), "{}", text);
                }
            }
        }

        #[test]
        fn prices_are_calculated_exactly(left in any::<i32>(), right in 1..=i32::MAX) {
            let (left, right) = (i128::from(left), i128::from(right));
            let (price, rate) = (Number::decimal(left, -2), Number::decimal(right, -3));
            let product = Number::decimal(left * right, -5);
            for (result, expected) in [
                (price.calculate(Arithmetic::Add, rate), Number::decimal(10 * left + right, -3)),
                (price.calculate(Arithmetic::Subtract, rate), Number::decimal(10 * left - right, -3)),
                (price.calculate(Arithmetic::Multiply, rate), product),
                (product.calculate(Arithmetic::Divide, rate), price),
            ] {
                prop_assert_eq!(result.unwrap().text(), expected.text());
            }
        }
    }
}
