//! Reads numbers, booleans and missing values from cells.

use std::borrow::Cow;

const CURRENCY_SIGNS: [char; 5] = ['$', '€', '£', '¥', '₹'];
/// They are null in a column of numbers or booleans, and text in any other.
const MISSING: [&str; 8] = ["NA", "N/A", "NULL", "NaN", "#N/A", "nil", "None", r"\N"];
/// A plain space is not among them, because phone numbers have it.
const NEUTRAL_GROUP_MARKS: [&str; 4] = ["\u{a0}", "\u{202f}", "'", "’"];

/// The decimal mark. The other of the two separates thousands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Decimal {
    Point,
    Comma,
}

/// The parts of a number, as they are written.
pub(super) struct Number<'a> {
    is_negative: bool,
    /// With its group marks. It is empty in `.5`.
    whole: &'a str,
    fraction: &'a str,
    exponent: &'a str,
}

impl Decimal {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text {
            "." | "point" => Some(Decimal::Point),
            "," | "comma" => Some(Decimal::Comma),
            _ => None,
        }
    }

    #[must_use]
    pub fn mark(self) -> &'static str {
        match self {
            Decimal::Point => ".",
            Decimal::Comma => ",",
        }
    }

    pub(super) fn other(self) -> Self {
        match self {
            Decimal::Point => Decimal::Comma,
            Decimal::Comma => Decimal::Point,
        }
    }
}

impl<'a> Number<'a> {
    /// A leading zero or plus is not accepted, because a postal code or a phone number would lose it.
    pub(super) fn guess(cell: &'a str, decimal: Decimal) -> Option<Self> {
        let number = Number::parse(cell, decimal)?;
        let is_code = cell.starts_with('+') || (number.whole.len() > 1 && number.whole.starts_with('0'));
        let is_address = number.whole.len() >= "10.100.100.100".len() && cell.parse::<std::net::Ipv4Addr>().is_ok();
        (!is_code && !is_address).then_some(number)
    }

    pub(super) fn parse(cell: &'a str, decimal: Decimal) -> Option<Self> {
        let negative = cell.strip_prefix(['-', '−']);
        let unsigned = negative.or(cell.strip_prefix('+')).unwrap_or(cell);
        let (whole, rest) = unsigned.split_at(whole_length(unsigned, decimal));

        let (fraction, exponent) = match rest.strip_prefix(decimal.mark()) {
            Some(digits) if digit_count(digits) > 0 => digits.split_at(digit_count(digits)),
            _ => ("", rest),
        };
        if whole.is_empty() && fraction.is_empty() {
            return None;
        }

        if !exponent.is_empty() {
            let power = exponent.strip_prefix(['e', 'E'])?;
            let power = power.strip_prefix(['+', '-']).unwrap_or(power);
            // A longer one is beyond any floating-point number, so the cell is an id such as 12e4567.
            if !(1..=3).contains(&power.len()) || digit_count(power) < power.len() {
                return None;
            }
        }
        Some(Number {
            is_negative: negative.is_some(),
            whole,
            fraction,
            exponent,
        })
    }

    pub(super) fn write_json(&self, out: &mut Vec<u8>) {
        if self.is_negative {
            out.push(b'-');
        }

        match self.whole.trim_start_matches('0') {
            "" => out.push(b'0'),
            whole => out.extend(whole.bytes().filter(u8::is_ascii_digit)),
        }
        if !self.fraction.is_empty() {
            out.push(b'.');
            out.extend_from_slice(self.fraction.as_bytes());
        }
        out.extend_from_slice(self.exponent.as_bytes());
    }
}

/// The length of the digits at the start, with any groups of three that follow.
fn whole_length(text: &str, decimal: Decimal) -> usize {
    let mut length = digit_count(text);
    if !(1..=3).contains(&length) || text.starts_with('0') || text[length..].starts_with(decimal.mark()) {
        return length;
    }

    let mut marks = [decimal.other().mark()].into_iter().chain(NEUTRAL_GROUP_MARKS);
    if let Some(mark) = marks.find(|mark| text[length..].starts_with(mark)) {
        while text[length..]
            .strip_prefix(mark)
            .is_some_and(|group| digit_count(group) == 3)
        {
            length += mark.len() + 3;
        }
    }
    length
}

fn digit_count(text: &str) -> usize {
    text.bytes().take_while(u8::is_ascii_digit).count()
}

/// Whether the cell is a whole number as JSON writes it. Most numbers are.
#[inline]
pub(super) fn is_plain_integer(cell: &str) -> bool {
    match cell.as_bytes() {
        [b'0'] => true,
        [b'1'..=b'9', rest @ ..] | [b'-', b'1'..=b'9', rest @ ..] => rest.iter().all(u8::is_ascii_digit),
        _ => false,
    }
}

/// Rewrites an amount as accountants write it: `-$8`, `($8)`, `-8 €` and `8-` all become `-8`.
pub(super) fn plain_amount(cell: &str) -> Cow<'_, str> {
    let is_sign = |sign: char| sign.is_whitespace() || CURRENCY_SIGNS.contains(&sign);
    let bare = cell.trim_matches(is_sign);
    let in_brackets = bare.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));

    match in_brackets.or(bare.strip_suffix('-')).or(bare.strip_prefix('-')) {
        Some(magnitude) => format!("-{}", magnitude.trim_matches(is_sign)).into(),
        None => bare.into(),
    }
}

/// The sign that [`plain_amount`] removes, if the cell is an amount.
pub(super) fn currency(cell: &str) -> Option<char> {
    let sign = cell.chars().find(|sign| CURRENCY_SIGNS.contains(sign))?;
    let amount = plain_amount(cell);
    [Decimal::Point, Decimal::Comma]
        .into_iter()
        .any(|decimal| Number::parse(&amount, decimal).is_some())
        .then_some(sign)
}

pub(super) fn is_number(cell: &str) -> bool {
    [Decimal::Point, Decimal::Comma]
        .into_iter()
        .any(|decimal| Number::guess(cell, decimal).is_some())
}

/// The JSON of the cell, if it is a boolean.
pub(super) fn boolean(cell: &str) -> Option<&'static str> {
    ["true", "false"]
        .into_iter()
        .find(|word| word.eq_ignore_ascii_case(cell))
}

pub(super) fn is_missing(cell: &str) -> bool {
    cell.is_empty() || MISSING.iter().any(|word| word.eq_ignore_ascii_case(cell))
}
