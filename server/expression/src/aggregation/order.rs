//! Writes values so that their bytes are in the order of the values. Equal values give equal bytes, and no form begins with another.
//!
//! ```text
//!   number    | type | sign | powers of ten, u16 | digits | 0 |       inverted after the sign if it is negative
//!   text      | type | escaped text, or the date of a time | 0, or 1 and nanoseconds |
//!   list      | type | item | item | … | 0 |
//! ```
//! The type decides between values of different types. These bytes are stored, so their form must not change.

use crate::budget::Budget;
use crate::error::Error;
use crate::number::Number;
use crate::time_text::sort_key;
use crate::value::{Value, deeper};

/// An order becomes a part of a key in the state of a table.
const ORDER_BYTES_MAX: usize = 4_096;
/// Enough for a list of three numbers.
const USUAL_ORDER_BYTES: usize = 64;
/// Above the magnitude of every exponent that is read or calculated.
const MAGNITUDE_BIAS: i32 = 1 << 15;

const END_OF_LIST: u8 = 0;
const NULL: u8 = 1;
const BOOL: u8 = 2;
const BYTES: u8 = 3;
const TEXT: u8 = 4;
const DURATION: u8 = 5;
const TIMESTAMP: u8 = 6;
const NUMBER: u8 = 7;
const LIST: u8 = 8;

pub(super) fn of(value: &Value<'_>, budget: &Budget) -> Result<Vec<u8>, Error> {
    let mut order = Vec::with_capacity(USUAL_ORDER_BYTES);
    write(value, budget, 0, &mut order)?;

    if order.len() > ORDER_BYTES_MAX {
        return Err(Error::new(format!(
            "the value to sort by needs more than {ORDER_BYTES_MAX} bytes"
        )));
    }
    Ok(order)
}

/// Reverses the order of forms that do not begin with each other.
pub(super) fn invert(bytes: &mut [u8]) {
    for byte in bytes {
        *byte = !*byte;
    }
}

/// Writes bytes so that they keep their order, and begin no other such text.
pub(super) fn write_escaped(bytes: &[u8], out: &mut Vec<u8>) {
    for &byte in bytes {
        if byte <= 1 {
            out.extend_from_slice(&[1, byte + 1]);
        } else {
            out.push(byte);
        }
    }
    out.push(0);
}

fn write(value: &Value<'_>, budget: &Budget, depth: usize, out: &mut Vec<u8>) -> Result<(), Error> {
    match value {
        Value::Null => out.push(NULL),
        Value::Bool(truth) => out.extend_from_slice(&[BOOL, u8::from(*truth)]),
        Value::Number(number, _) => write_number(*number, out),
        Value::Text(text) => write_text(text, out),
        Value::Bytes(bytes) => {
            out.push(BYTES);
            write_escaped(bytes, out);
        }
        Value::Timestamp(nanos) => write_nanos(TIMESTAMP, *nanos, out),
        Value::Duration(nanos) => write_nanos(DURATION, *nanos, out),
        other => {
            let expected = "a number, a string, a timestamp or a list of those";
            let list = other.items(budget)?;
            let list = list.ok_or_else(|| other.mismatch("the order", expected))?;

            out.push(LIST);
            for item in &list.items {
                write(item, budget, deeper(depth)?, out)?;
            }
            out.push(END_OF_LIST);
        }
    }
    Ok(())
}

fn write_number(number: Number, out: &mut Vec<u8>) {
    out.extend_from_slice(&[NUMBER, (number.digits.signum() + 2) as u8]);
    if number.digits == 0 {
        return;
    }

    let start = out.len();
    let magnitude = (number.order() + MAGNITUDE_BIAS).clamp(0, u16::MAX.into()) as u16;
    out.extend_from_slice(&magnitude.to_be_bytes());
    let digits = Number::decimal(number.digits, 0).text();
    out.extend_from_slice(digits.trim_start_matches('-').trim_end_matches('0').as_bytes());
    out.push(0);

    if number.digits < 0 {
        invert(&mut out[start..]);
    }
}

fn write_text(text: &str, out: &mut Vec<u8>) {
    let (beginning, nanos, _) = sort_key(text.as_bytes());
    out.push(TEXT);
    write_escaped(&beginning, out);

    match nanos {
        Some(nanos) => write_nanos(1, nanos, out),
        None => out.push(0),
    }
}

fn write_nanos(tag: u8, nanos: i128, out: &mut Vec<u8>) {
    out.push(tag);
    out.extend_from_slice(&(nanos ^ i128::MIN).to_be_bytes());
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn bytes_of(value: &Value<'_>) -> Vec<u8> {
        of(value, &Budget::default()).unwrap()
    }

    fn number() -> impl Strategy<Value = Number> {
        let digits = prop_oneof![-120_i64..120, any::<i64>()];
        (digits, -3..3).prop_map(|(digits, exponent)| Number::decimal(digits.into(), exponent))
    }

    /// This format is persisted.
    #[test]
    fn the_bytes_stay() {
        let list = Value::list(vec![Value::int(120), Value::int(-1), Value::text("a\0"), Value::Null]);
        let expected = [
            &[8][..],
            &[7, 3, 128, 3, b'1', b'2', 0],
            &[7, 1, 127, 254, !b'1', 255],
            &[4, b'a', 1, 1, 0, 0],
            &[1, 0],
        ];
        assert_eq!(bytes_of(&list), expected.concat());
    }

    proptest! {
        #[test]
        fn lists_of_a_number_and_a_text_compare_from_the_left(
            numbers in [number(), number()],
            texts in ["[\0-\x02ab]{0,3}", "[\0-\x02ab]{0,3}"],
        ) {
            let bytes = [0, 1].map(|at| bytes_of(&Value::list(vec![Value::number(numbers[at]), Value::text(&*texts[at])])));
            let expected = numbers[0].compare(numbers[1]).then(texts[0].cmp(&texts[1]));
            prop_assert_eq!(bytes[0].cmp(&bytes[1]), expected);

            let bytes = texts.clone().map(|text| bytes_of(&Value::list(vec![Value::text(text), Value::int(1)])));
            prop_assert_eq!(bytes[0].cmp(&bytes[1]), texts[0].cmp(&texts[1]));
        }
    }
}
