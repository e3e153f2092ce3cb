//! Exact sums. Numbers with one exponent are added up, and the exponents meet only in the result. Nothing is ever rounded, so the
//! order plays no part.
//!
//! ```text
//!   | exponent | digits | exponent | digits | …      signed varints, in ascending order of exponents
//! ```

use std::borrow::Cow;
use std::cmp::Ordering;

use super::varint;
use crate::error::Error;
use crate::number::{DIGITS_MAX, Kind, Number, ORDER_MAX, POWERS, decimal_text, fits, scaled};
use crate::value::Value;

/// A longer number becomes two terms, so that 128 bits hold the sum of as many terms as a count can count.
const TERM_DIGITS_MAX: usize = 19;
const EXPONENT_MAX: u32 = ORDER_MAX.unsigned_abs() + DIGITS_MAX as u32;

/// An exponent and digits.
type Term = (i32, i128);

/// `is_read` tells that the number is from JSON, and was not calculated.
pub(super) fn start(number: Number, is_read: bool, out: &mut Vec<u8>) -> Result<(), Error> {
    if is_read && number.kind == Kind::Float {
        return Err(Error::new(format!(
            "the number has more than {DIGITS_MAX} digits, so its sum would not be exact; round() it"
        )));
    }
    let (Number { digits, exponent, .. }, limit) = (number, POWERS[TERM_DIGITS_MAX]);
    if digits.abs() < limit {
        write((exponent, digits), out);
    } else {
        write((exponent, digits % limit), out);
        write((exponent + TERM_DIGITS_MAX as i32, digits / limit), out);
    }
    Ok(())
}

pub(super) fn merge(own: &mut Vec<u8>, mut right: &[u8], merged: &mut Vec<u8>) -> Option<()> {
    let mut left = &own[..];
    merged.clear();
    while !left.is_empty() && !right.is_empty() {
        let ((first, after_first), (second, after_second)) = (read(left)?, read(right)?);
        let term = match first.0.cmp(&second.0) {
            Ordering::Less => first,
            Ordering::Equal => (first.0, first.1.checked_add(second.1)?),
            Ordering::Greater => second,
        };
        write(term, merged);
        left = if first.0 == term.0 { after_first } else { left };
        right = if second.0 == term.0 { after_second } else { right };
    }
    merged.extend_from_slice(left);
    merged.extend_from_slice(right);
    std::mem::swap(own, merged);
    Some(())
}

/// Takes out a sum that was merged in. Terms that become zero go, so that values which have left do not take up room.
pub(super) fn subtract(own: &mut Vec<u8>, mut other: &[u8], scratch: &mut Vec<u8>) -> Option<()> {
    let mut negated = Vec::with_capacity(other.len());
    while !other.is_empty() {
        let ((exponent, digits), rest) = read(other)?;
        write((exponent, digits.checked_neg()?), &mut negated);
        other = rest;
    }
    merge(own, &negated, scratch)?;

    let mut terms = &own[..];
    scratch.clear();
    while !terms.is_empty() {
        let (term, rest) = read(terms)?;
        if term.1 != 0 {
            write(term, scratch);
        }
        terms = rest;
    }

    // An empty part would stand for a sum of no values.
    if scratch.is_empty() {
        write((0, 0), scratch);
    }
    std::mem::swap(own, scratch);
    Some(())
}

/// A sum that is too long for a number still has all its digits when it is written as it is.
pub(super) fn total(mut bytes: &[u8]) -> Option<Value<'static>> {
    let mut terms = Vec::new();
    while !bytes.is_empty() {
        let (term, rest) = read(bytes)?;
        terms.push(term);
        bytes = rest;
    }
    let lowest = terms.first()?.0;
    let short = terms.iter().try_fold(0_i128, |sum, &(exponent, digits)| {
        sum.checked_add(scaled(digits, exponent - lowest)?)
    });
    Some(match short.filter(|digits| fits(*digits)) {
        Some(digits) if lowest == 0 => Value::number(Number::whole(digits)),
        Some(digits) => Value::number(Number::decimal(digits, lowest)),
        None => {
            let text = long_text(&terms, 1).or_else(|| long_text(&terms, -1))?;
            Value::Number(Number::parse(text.as_bytes())?, Some(Cow::Owned(text.into_bytes())))
        }
    })
}

/// Adds digit by digit. `None` if the sum has the other sign.
fn long_text(terms: &[Term], sign: i128) -> Option<String> {
    let lowest = terms.first()?.0;
    let (mut terms, mut exponent, mut carry) = (terms.iter().peekable(), lowest, 0_i128);
    let mut reversed = Vec::new();
    while terms.peek().is_some() || !(-1..=0).contains(&carry) {
        if let Some((_, digits)) = terms.next_if(|term| term.0 <= exponent) {
            carry = carry.checked_add(digits.checked_mul(sign)?)?;
        }
        reversed.push(char::from(b'0' + carry.rem_euclid(10) as u8));
        (carry, exponent) = (carry.div_euclid(10), exponent + 1);
    }
    let digits: String = reversed.into_iter().rev().collect();
    (carry == 0).then(|| decimal_text(sign < 0, &digits, lowest))
}

fn write((exponent, digits): Term, out: &mut Vec<u8>) {
    varint::write_signed(exponent.into(), out);
    varint::write_signed(digits, out);
}

fn read(mut bytes: &[u8]) -> Option<(Term, &[u8])> {
    let exponent = i32::try_from(varint::read_signed(&mut bytes)?).ok()?;
    let digits = varint::read_signed(&mut bytes)?;
    (exponent.unsigned_abs() <= EXPONENT_MAX).then_some(((exponent, digits), bytes))
}
