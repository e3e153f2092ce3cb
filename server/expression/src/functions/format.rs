//! `"%s has %.2f".format([name, total])`, with the clauses of CEL's extension for strings.
//!
//! Numbers are rounded from their exact digits, as `math.round` does it.

use std::fmt::Write as _;

use super::{Call, Outcome};
use crate::budget::VALUE_COST;
use crate::encode::plain_text;
use crate::error::{Error, quoted};
use crate::number::{Number, Rounding};
use crate::value::{Value, deeper};

const PRECISION_DEFAULT: u8 = 6;
const PRECISION_MAX: u8 = 100;
const CLAUSES: &str = "%s, %d, %f, %.2f, %e, %x, %X, %o, %b and %%";

#[derive(Clone, Copy)]
enum Clause {
    Text,
    Decimal,
    Fixed { precision: u8 },
    Scientific { precision: u8 },
    Hexadecimal { is_upper: bool },
    Octal,
    Binary,
}

enum Piece<'a> {
    Plain(&'a str),
    Clause(Clause),
}

pub(super) fn format(call: &Call<'_>) -> Outcome {
    let pattern = call.text(0)?;
    let list = call.arguments[1].items(call.budget)?;
    let list = list.ok_or_else(|| call.mismatch(1, "a list, as in \"%s\".format([key])"))?;

    call.budget
        .charge(pattern.matches('%').count().saturating_mul(VALUE_COST))?;
    let pieces = pieces(pattern).map_err(|error| call.error(error))?;
    check_count(&pieces, list.items.len()).map_err(|error| call.error(error))?;

    let mut values = list.items.iter().enumerate();
    let mut text = String::new();
    for piece in pieces {
        match piece {
            Piece::Plain(plain) => text.push_str(plain),
            Piece::Clause(clause) => {
                let (at, value) = values.next().expect("there is a value for each clause");
                let written = written(call, clause, value);
                let written = written.map_err(|error| call.error(format_args!("item {at}: {error}")))?;
                call.budget.charge(written.len())?;
                text.push_str(&written);
            }
        }
    }
    Ok(Value::text(text))
}

/// Finds the mistakes in a constant pattern. `value_count` is the length of the list, if the expression shows it.
pub(crate) fn check_pattern(pattern: &str, value_count: Option<usize>) -> Result<(), Error> {
    let checked = pieces(pattern).and_then(|pieces| value_count.map_or(Ok(()), |count| check_count(&pieces, count)));
    checked.map_err(|error| Error::new(format!("`format`: {error}")))
}

fn check_count(pieces: &[Piece<'_>], value_count: usize) -> Result<(), Error> {
    let clause_count = pieces.iter().filter(|piece| matches!(piece, Piece::Clause(_))).count();
    if clause_count == value_count {
        return Ok(());
    }
    Err(Error::new(format!(
        "the pattern needs a list of size {clause_count}, not {value_count}"
    )))
}

fn pieces(pattern: &str) -> Result<Vec<Piece<'_>>, Error> {
    let mut pieces = Vec::new();
    let mut rest = pattern;

    while let Some((plain, later)) = rest.split_once('%') {
        let letter_at = later.find(|letter: char| !matches!(letter, '.' | '0'..='9'));
        let (modifier, later) = later.split_at(letter_at.unwrap_or(later.len()));
        let (letter, later) = later.split_at(later.chars().next().map_or(0, char::len_utf8));

        let piece = piece(modifier, letter).ok_or_else(|| {
            let clause = quoted(&format!("%{modifier}{letter}"));
            Error::new(format!(
                "unknown clause {clause}; the clauses are {CLAUSES}, with at most {PRECISION_MAX} digits"
            ))
        })?;
        pieces.extend([Piece::Plain(plain), piece]);
        rest = later;
    }
    pieces.push(Piece::Plain(rest));
    Ok(pieces)
}

fn piece(modifier: &str, letter: &str) -> Option<Piece<'static>> {
    let precision = match modifier {
        "" => PRECISION_DEFAULT,
        _ => modifier.strip_prefix('.')?.parse().ok()?,
    };

    let clause = match (modifier, letter) {
        _ if precision > PRECISION_MAX => return None,
        ("", "%") => return Some(Piece::Plain("%")),
        ("", "s") => Clause::Text,
        ("", "d") => Clause::Decimal,
        ("", "x") => Clause::Hexadecimal { is_upper: false },
        ("", "X") => Clause::Hexadecimal { is_upper: true },
        ("", "o") => Clause::Octal,
        ("", "b") => Clause::Binary,
        (_, "f") => Clause::Fixed { precision },
        (_, "e") => Clause::Scientific { precision },
        _ => return None,
    };
    Some(Piece::Clause(clause))
}

fn written(call: &Call<'_>, clause: Clause, value: &Value<'_>) -> Result<String, Error> {
    match (clause, value) {
        (Clause::Text, _) => text_of(call, value, 0),
        (Clause::Decimal, Value::Number(number, _)) => Ok(number.text()),
        (Clause::Fixed { precision }, Value::Number(number, _)) => Ok(fixed(*number, precision)),
        (Clause::Scientific { precision }, Value::Number(number, _)) => Ok(scientific(*number, precision)),
        (Clause::Binary, Value::Bool(truth)) => Ok(u8::from(*truth).to_string()),
        (Clause::Hexadecimal { is_upper: true }, _) => {
            let lower = written(call, Clause::Hexadecimal { is_upper: false }, value)?;
            Ok(lower.to_ascii_uppercase())
        }
        (Clause::Hexadecimal { .. }, Value::Text(text)) => Ok(hexadecimal(text.as_bytes())),
        (Clause::Hexadecimal { .. }, Value::Bytes(bytes)) => Ok(hexadecimal(bytes)),
        (Clause::Hexadecimal { .. }, _) => whole(value).map(|(sign, size)| format!("{sign}{size:x}")),
        (Clause::Octal, _) => whole(value).map(|(sign, size)| format!("{sign}{size:o}")),
        (Clause::Binary, _) => whole(value).map(|(sign, size)| format!("{sign}{size:b}")),
        _ => Err(value.mismatch("the value", "a number")),
    }
}

/// A list is `[a, 1]`, and an object is `{a: 1, b: c}` in the order of its names.
fn text_of(call: &Call<'_>, value: &Value<'_>, depth: usize) -> Result<String, Error> {
    let text = if let Some(list) = value.items(call.budget)? {
        let items = list.items.iter().map(|item| text_of(call, item, deeper(depth)?));
        format!("[{}]", items.collect::<Result<Vec<_>, _>>()?.join(", "))
    } else if let Some(map) = value.entries(call.budget)? {
        let mut fields = Vec::new();
        for (name, item) in &map.items {
            fields.push([text_of(call, name, depth)?, text_of(call, item, deeper(depth)?)?]);
        }
        fields.sort();
        let fields: Vec<String> = fields.iter().map(|field| field.join(": ")).collect();
        format!("{{{}}}", fields.join(", "))
    } else if let Value::Bytes(bytes) = value {
        String::from_utf8(bytes.to_vec()).map_err(|_| Error::new("the bytes are not UTF-8; write them with %x"))?
    } else {
        plain_text(value).as_deref().unwrap_or("null").to_owned()
    };

    call.budget.charge(text.len())?;
    Ok(text)
}

fn fixed(number: Number, precision: u8) -> String {
    let rounded = number.rounded(precision.into(), Rounding::Nearest);
    let zeros = (rounded.exponent + i32::from(precision)).unsigned_abs() as usize;
    let precision = usize::from(precision);

    let digits = rounded.digits.unsigned_abs().to_string() + &"0".repeat(zeros);
    let digits = format!("{digits:0>width$}", width = precision + 1);
    let (whole, fraction) = digits.split_at(digits.len() - precision);

    let point = if fraction.is_empty() { "" } else { "." };
    [sign(rounded.digits), whole, point, fraction].concat()
}

fn scientific(number: Number, precision: u8) -> String {
    // Rounding comes first, because it can add a digit, as from 9.99 to 10.0.
    let rounded = number.rounded(i32::from(precision) + 1 - number.order(), Rounding::Nearest);
    let exponent = if rounded.digits == 0 { 0 } else { rounded.order() - 1 };
    format!("{}e{exponent:+03}", fixed(rounded.shifted(-exponent), precision))
}

/// The sign and the size of a whole number.
fn whole(value: &Value<'_>) -> Result<(&'static str, u128), Error> {
    if let Value::Number(number, _) = value
        && let Some(whole) = number.truncated()
        && Number::decimal(whole, 0).compare(*number).is_eq()
    {
        return Ok((sign(whole), whole.unsigned_abs()));
    }
    Err(value.mismatch("the value", "a whole number"))
}

fn sign(digits: i128) -> &'static str {
    if digits < 0 { "-" } else { "" }
}

fn hexadecimal(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        write!(text, "{byte:02x}").expect("a string takes any text");
    }
    text
}
