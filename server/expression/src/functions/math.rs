//! Functions of numbers whose results need not be exact, and numbers in binary form.
//!
//! Floats are calculated in software, because the libraries of operating systems differ in the last digit.

use super::{Call, Outcome};
use crate::budget::ITERATION_COST;
use crate::number::{Arithmetic, DIGITS_MAX, Kind, Number, fits};
use crate::value::Value;

/// The largest exponent for which a power is first tried with exact numbers. 2 ^ 127 has more digits than those.
const EXACT_EXPONENT_MAX: u64 = 127;
/// The most places by which `decimal` moves the point.
const SCALE_MAX: i64 = 255;

pub(super) fn of_float(call: &Call<'_>, function: fn(f64) -> f64) -> Outcome {
    float_result(call, function(call.number(0)?.float()))
}

pub(super) fn atan2(call: &Call<'_>) -> Outcome {
    float_result(call, libm::atan2(call.number(0)?.float(), call.number(1)?.float()))
}

/// It is exact if the exponent is whole and the result has few enough digits.
pub(super) fn power(call: &Call<'_>) -> Outcome {
    let base = call.number(0)?;
    let exponent = call.number(1)?;

    if let Some(whole) = exponent.integer()
        && whole.unsigned_abs() <= EXACT_EXPONENT_MAX
    {
        call.budget.charge(whole.unsigned_abs() as usize)?;
        if let Some(exact) = exact_power(base, whole) {
            return Ok(Value::number(exact));
        }
    }
    float_result(call, libm::pow(base.float(), exponent.float()))
}

/// JSON has no number for NaN or infinity. Records with a schema have these texts in their place.
pub(super) fn is_one_of(call: &Call<'_>, texts: &[&str]) -> Outcome {
    match &call.arguments[0] {
        Value::Number(..) => Ok(Value::Bool(false)),
        Value::Text(text) if call.arguments[0].is_non_finite() => Ok(Value::Bool(texts.contains(&&**text))),
        _ => Err(call.mismatch(0, "a number")),
    }
}

/// Reads a big-endian number in two's complement, and moves its point to the left.
pub(super) fn decimal(call: &Call<'_>) -> Outcome {
    // A text is most likely base64, whose letters would give a wrong number.
    let Value::Bytes(bytes) = &call.arguments[0] else {
        return Err(call.mismatch(0, "bytes; convert it with base64.decode() or bytes()"));
    };
    let scale = call.integer_or(1, 0)?;
    if !(-SCALE_MAX..=SCALE_MAX).contains(&scale) {
        return Err(call.error(format_args!("the scale must be between -{SCALE_MAX} and {SCALE_MAX}")));
    }
    let Some((first, rest)) = bytes.split_first() else {
        return Err(call.error("there are no bytes"));
    };

    let append = |digits: i128, byte: &u8| digits.checked_mul(256)?.checked_add((*byte).into());
    let digits = rest.iter().try_fold(first.cast_signed().into(), append);
    let Some(digits) = digits.filter(|digits| fits(*digits)) else {
        return Err(call.error(format_args!("the number has more than {DIGITS_MAX} digits")));
    };

    if scale == 0 {
        return Ok(Value::number(Number::whole(digits)));
    }
    Ok(Value::number(Number::decimal(digits, -scale as i32)))
}

fn exact_power(base: Number, exponent: i64) -> Option<Number> {
    let one = Number::decimal(1, 0);
    let exact = |result: Result<Number, _>| result.ok().filter(|number| number.kind != Kind::Float);

    let mut power = one;
    for _ in 0..exponent.unsigned_abs() {
        power = exact(power.calculate(Arithmetic::Multiply, base))?;
    }
    if exponent < 0 {
        return exact(one.calculate(Arithmetic::Divide, power));
    }
    Some(power)
}

fn float_result(call: &Call<'_>, result: f64) -> Outcome {
    call.budget.charge(ITERATION_COST)?;
    match Number::of_float(result) {
        Some(number) => Ok(Value::number(number)),
        None => Err(call.error("the result is not a finite number")),
    }
}
