//! What the conversions of values share: the two forms of JSON, errors with a path, and the limits.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_PAD_INDIFFERENT};

use crate::decimal::Decimal;
use crate::limits::{ITEMS_MAX, NESTING_MAX, VALUE_BYTES_MAX};
use crate::tree::Tree;

/// How a value is written in JSON.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Style {
    /// The form of the native API, in which a value looks like any other JSON.
    Plain,
    /// The JSON encodings of Avro and Protobuf, as Confluent's REST Proxy uses them.
    RestProxy,
}

/// A value that does not fit its schema.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub struct ValueError {
    /// Such as `legs[2].km`. Empty for the whole value.
    pub path: String,
    pub reason: String,
}

pub(crate) type Converted<T = ()> = Result<T, Box<ValueError>>;

impl fmt::Display for ValueError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.path.is_empty() {
            true => f.write_str(&self.reason),
            false => write!(f, "`{}`: {}", self.path, self.reason),
        }
    }
}

#[cold]
pub(crate) fn refuse(reason: impl fmt::Display) -> Box<ValueError> {
    let (path, reason) = (String::new(), reason.to_string());
    Box::new(ValueError { path, reason })
}

pub(crate) fn expected(wanted: &str, found: &Tree) -> Box<ValueError> {
    refuse(format_args!("expected {wanted}, found {}", found.kind()))
}

/// Adds a step to the front of an error's path.
pub(crate) trait Located {
    fn in_field(self, name: &str) -> Self;
    fn at_index(self, index: usize) -> Self;
}

impl<T> Located for Converted<T> {
    #[inline]
    fn in_field(self, name: &str) -> Self {
        self.map_err(|error| below(error, name))
    }

    #[inline]
    fn at_index(self, index: usize) -> Self {
        self.map_err(|error| below(error, &format!("[{index}]")))
    }
}

#[cold]
fn below(mut error: Box<ValueError>, step: &str) -> Box<ValueError> {
    const STEP_BYTES_MAX: usize = 100;
    let step = &step[..step.floor_char_boundary(STEP_BYTES_MAX)];
    let dot = if error.path.is_empty() || error.path.starts_with('[') {
        ""
    } else {
        "."
    };
    error.path = format!("{step}{dot}{}", error.path);
    error
}

/// Counts the items of one value.
#[derive(Default)]
pub(crate) struct Budget(usize);

impl Budget {
    /// `bytes` is the size of the result so far.
    #[inline]
    pub(crate) fn spend(&mut self, depth: usize, bytes: usize) -> Converted {
        self.0 += 1;
        if self.0 > ITEMS_MAX || depth > NESTING_MAX || bytes > VALUE_BYTES_MAX {
            return Err(self.exceeded(depth));
        }
        Ok(())
    }

    #[cold]
    fn exceeded(&self, depth: usize) -> Box<ValueError> {
        refuse(match self.0 {
            _ if depth > NESTING_MAX => format!("the value is nested more than {NESTING_MAX} levels deep"),
            ..=ITEMS_MAX => too_large(),
            _ => format!("the value has more than {ITEMS_MAX} items"),
        })
    }
}

pub(crate) fn too_large() -> String {
    format!("the value is larger than {} MiB", VALUE_BYTES_MAX >> 20)
}

pub(crate) fn write_json(out: &mut Vec<u8>, value: &(impl serde::Serialize + ?Sized)) {
    serde_json::to_writer(out, value).expect("a string or a number is JSON");
}

pub(crate) fn write_base64(out: &mut Vec<u8>, bytes: &[u8]) {
    write_json(out, &STANDARD.encode(bytes));
}

/// JSON has no numbers for NaN and the infinities. A `float` is printed with the digits that it has.
pub(crate) fn write_float<F: Into<f64> + serde::Serialize + Copy>(out: &mut Vec<u8>, value: F) {
    match value.into() {
        f64::INFINITY => write_json(out, "Infinity"),
        f64::NEG_INFINITY => write_json(out, "-Infinity"),
        wide if wide.is_nan() => write_json(out, "NaN"),
        _ => write_json(out, &value),
    }
}

/// Takes both alphabets, with or without padding.
pub(crate) fn read_base64(value: &Tree) -> Converted<Vec<u8>> {
    let text = value.text().ok_or_else(|| expected("a string in base64", value))?;
    let decoded = STANDARD_PAD_INDIFFERENT.decode(text.replace('-', "+").replace('_', "/"));
    decoded.map_err(|_| refuse("the string is not base64"))
}

/// Takes `1.0` and `1e3` too, because some languages have no other numbers.
pub(crate) fn read_integer<T: TryFrom<i128>>(value: &Tree, takes_text: bool, name: &str) -> Converted<T> {
    let whole = match value {
        Tree::Integer(value) => Some(i128::from(*value)),
        Tree::Number(digits) => Decimal::parse(digits).and_then(|it| it.to_integer()),
        Tree::Text(digits) if takes_text => Decimal::parse(digits).and_then(|it| it.to_integer()),
        _ => return Err(expected("an integer", value)),
    };
    let fitted = whole.and_then(|it| T::try_from(it).ok());
    fitted.ok_or_else(|| refuse(format_args!("expected a whole number in the range of {name}")))
}

/// Parses the digits directly, because a `float` by way of a `double` would be rounded twice.
pub(crate) fn read_float<F: std::str::FromStr + Into<f64> + Copy>(value: &Tree, takes_text: bool) -> Converted<F> {
    let (text, is_special) = match value {
        Tree::Integer(_) | Tree::Number(_) => (value.to_string(), false),
        Tree::Text(text) if ["NaN", "Infinity", "-Infinity"].contains(&text.as_str()) => (text.clone(), true),
        Tree::Text(text) if takes_text => (text.clone(), false),
        _ => return Err(expected("a number", value)),
    };
    let parsed = text.parse::<F>().map_err(|_| expected("a number", value))?;
    match is_special || parsed.into().is_finite() {
        true => Ok(parsed),
        false => Err(refuse("the number is too large for its type")),
    }
}
