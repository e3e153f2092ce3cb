//! Functions that convert between types and encodings, or round numbers.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_PAD_INDIFFERENT, URL_SAFE_PAD_INDIFFERENT};
use sha2::{Digest as _, Sha256};

use super::{Call, Outcome};
use crate::encode::{Style, json_of, plain_text};
use crate::error::{Error, quoted};
use crate::number::{DIGITS_MAX, Number, Rounding};
use crate::record::Payload;
use crate::time::SECOND;
use crate::value::Value;

/// Hashing and scanning take longer for each byte than copying.
const BYTE_COST: usize = 2;

pub(super) fn size(call: &Call<'_>) -> Outcome {
    let size = match &call.arguments[0] {
        Value::Text(text) => text.chars().count(),
        Value::Bytes(bytes) => bytes.len(),
        Value::List(list) => list.items.len(),
        Value::Json(json) if !json.is_object() => json.children().count(),
        other => match other.entries(call.budget)? {
            Some(map) => map.items.len(),
            None => return Err(call.mismatch(0, "a string, a list or a map")),
        },
    };
    call.budget.charge(size)?;
    Ok(Value::int(size as i64))
}

pub(super) fn int(call: &Call<'_>) -> Outcome {
    let number = i64::try_from(whole(call)?).map_err(|_| call.error("integer overflow"))?;
    Ok(Value::int(number))
}

pub(super) fn uint(call: &Call<'_>) -> Outcome {
    let number = u64::try_from(whole(call)?).map_err(|_| call.error("integer overflow"))?;
    Ok(Value::number(Number::uint(number)))
}

fn whole(call: &Call<'_>) -> Result<i128, Error> {
    match &call.arguments[0] {
        Value::Number(number, _) => number.truncated().ok_or_else(|| call.error("integer overflow")),
        Value::Text(text) => text.parse().map_err(|_| unreadable(call, text, "a whole number")),
        Value::Timestamp(nanos) => Ok(nanos.div_euclid(SECOND)),
        _ => Err(call.mismatch(0, "a number, a string or a timestamp")),
    }
}

pub(super) fn double(call: &Call<'_>) -> Outcome {
    let number = match &call.arguments[0] {
        Value::Text(text) => Number::parse(text.as_bytes()).ok_or_else(|| unreadable(call, text, "a number"))?,
        _ => call.number(0)?,
    };
    Ok(Value::number(if number.is_integer() {
        number.shifted(0)
    } else {
        number
    }))
}

pub(super) fn string(call: &Call<'_>) -> Outcome {
    let text = match &call.arguments[0] {
        Value::Bytes(bytes) => String::from_utf8(bytes.to_vec()).map_err(|_| call.error("the bytes are not UTF-8"))?,
        other => {
            let text = plain_text(other).ok_or_else(|| call.mismatch(0, "a single value; use json.encode()"))?;
            text.into_owned()
        }
    };
    Ok(Value::text(text))
}

pub(super) fn bytes(call: &Call<'_>) -> Outcome {
    Ok(Value::Bytes(Cow::Owned(call.bytes(0)?.to_vec())))
}

pub(super) fn boolean(call: &Call<'_>) -> Outcome {
    if let Value::Bool(truth) = &call.arguments[0] {
        return Ok(Value::Bool(*truth));
    }
    match call.text(0)? {
        "1" | "t" | "true" | "TRUE" | "True" => Ok(Value::Bool(true)),
        "0" | "f" | "false" | "FALSE" | "False" => Ok(Value::Bool(false)),
        text => Err(unreadable(call, text, "true or false")),
    }
}

pub(super) fn round(call: &Call<'_>, rounding: Rounding) -> Outcome {
    let (number, places) = (call.number(0)?, call.integer_or(1, 0)?);
    match places.unsigned_abs() <= DIGITS_MAX as u64 {
        true => Ok(Value::number(number.rounded(places as i32, rounding))),
        false => Err(call.error(format_args!(
            "the digits must be between -{DIGITS_MAX} and {DIGITS_MAX}"
        ))),
    }
}

pub(super) fn absolute(call: &Call<'_>) -> Outcome {
    let number = call.number(0)?;
    Ok(Value::number(if number.digits < 0 {
        number.negated()?
    } else {
        number
    }))
}

pub(super) fn encode_json(call: &Call<'_>) -> Outcome {
    let json = json_of(&call.arguments[0], Style::Original, call.budget)?;
    Ok(Value::text(String::from_utf8_lossy(&json)))
}

pub(super) fn decode_json(call: &Call<'_>) -> Outcome {
    let bytes = call.bytes(0)?;
    call.budget.charge(bytes.len().saturating_mul(BYTE_COST))?;
    let payload = Payload::new(Some(bytes));
    let json = payload.json()?;
    let json = json.ok_or_else(|| unreadable(call, &String::from_utf8_lossy(bytes), "valid JSON"))?;
    let value = Value::of_json(json)?;
    value.detached(call.budget, 0)
}

pub(super) fn encode_base64(call: &Call<'_>) -> Outcome {
    Ok(Value::text(STANDARD.encode(call.bytes(0)?)))
}

/// Takes both alphabets, with or without padding.
pub(super) fn decode_base64(call: &Call<'_>) -> Outcome {
    let text = call.text(0)?;
    let decoded = STANDARD_PAD_INDIFFERENT.decode(text);
    let decoded = decoded.or_else(|_| URL_SAFE_PAD_INDIFFERENT.decode(text));
    Ok(Value::Bytes(Cow::Owned(
        decoded.map_err(|_| unreadable(call, text, "base64"))?,
    )))
}

/// In lowercase hexadecimal.
pub(super) fn sha256(call: &Call<'_>) -> Outcome {
    let bytes = call.bytes(0)?;
    call.budget.charge(bytes.len().saturating_mul(BYTE_COST))?;
    let digits = Sha256::digest(bytes)
        .into_iter()
        .flat_map(|byte| [byte >> 4, byte & 0xf]);
    let text: String = digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect();
    Ok(Value::text(text))
}

fn unreadable(call: &Call<'_>, text: &str, expected: &str) -> Error {
    call.error(format_args!("{} is not {expected}", quoted(text)))
}
