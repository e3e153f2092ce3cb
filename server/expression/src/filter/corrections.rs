//! The functions that stand in where the interpreter differs from CEL's specification, or would fail on ordinary JSON.

use std::sync::LazyLock;

use cel::ExecutionError;
use cel::common::ast::operators::{ADD, DIVIDE, MULTIPLY, SUBSTRACT};
use cel::common::types::{CelDouble, CelInt, CelString, CelTimestamp, CelUInt};
use cel::common::value::{CowVal, Val};

use super::Function;

/// Each operator, and the function that replaces it.
pub(super) const OPERATORS: [(&str, &str); 4] = [(ADD, "@+"), (SUBSTRACT, "@-"), (MULTIPLY, "@*"), (DIVIDE, "@/")];
/// Divides numbers from JSON, where 5 and 5.0 are the same.
pub(super) const DIVIDE_EXACTLY: &str = "@/.";
pub(super) const IN_UTC: &str = "@utc";
pub(super) const DURATION_TEXT: &str = "@duration";

#[derive(Clone, Copy)]
enum Number {
    Whole(i128),
    Double(f64),
}

pub(super) fn functions() -> impl Iterator<Item = (&'static str, Function)> {
    let names = OPERATORS.into_iter().map(|(_, name)| name).chain([DIVIDE_EXACTLY]);
    let others = [(IN_UTC, in_utc()), (DURATION_TEXT, duration_text())];
    names.map(|name| (name, arithmetic(name))).chain(others)
}

fn arithmetic(name: &'static str) -> Function {
    Box::new(move |call| {
        let failed = |reason: &str| ExecutionError::function_error(&name[1..2], reason);
        let [left, right] = &call.args[..] else {
            return Err(failed("needs two operands"));
        };
        let (left, right) = (left.as_ref(), right.as_ref());
        let unsigned = [left, right].map(|it| it.downcast_ref::<CelUInt>().is_some());
        let result = match (number(left).zip(number(right)), name) {
            (Some((left, right)), _) => calculate(name, left, right),
            (None, "@+") if let Some(left) = left.as_adder() => {
                return Ok(CowVal::Owned(left.add(right)?.into_owned()));
            }
            (None, "@-") if let Some(left) = left.as_subtractor() => {
                return Ok(CowVal::Owned(left.sub(right)?.into_owned()));
            }
            (None, _) => {
                let types = format!(
                    "cannot combine {} and {}",
                    left.get_type().name(),
                    right.get_type().name()
                );
                return Err(failed(&types));
            }
        };
        match result {
            Some(Number::Double(double)) => Ok(CowVal::owned(CelDouble::from(double))),
            Some(Number::Whole(whole))
                if unsigned.contains(&false)
                    && let Ok(int) = i64::try_from(whole) =>
            {
                Ok(CowVal::owned(CelInt::from(int)))
            }
            Some(Number::Whole(whole))
                if unsigned.contains(&true)
                    && let Ok(uint) = u64::try_from(whole) =>
            {
                Ok(CowVal::owned(CelUInt::from(uint)))
            }
            _ => Err(failed("integer overflow or division by zero")),
        }
    })
}

fn number(value: &dyn Val) -> Option<Number> {
    let int = value.downcast_ref::<CelInt>().map(|it| i128::from(*it.inner()));
    let whole = int.or_else(|| Some(i128::from(*value.downcast_ref::<CelUInt>()?.inner())));
    let double = || Some(Number::Double(*value.downcast_ref::<CelDouble>()?.inner()));
    whole.map(Number::Whole).or_else(double)
}

fn calculate(name: &str, left: Number, right: Number) -> Option<Number> {
    if let (Number::Whole(left), Number::Whole(right)) = (left, right)
        && (name != DIVIDE_EXACTLY || left.checked_rem(right)? == 0)
    {
        let whole = match name {
            "@+" => left.checked_add(right),
            "@-" => left.checked_sub(right),
            "@*" => left.checked_mul(right),
            _ => left.checked_div(right),
        };
        return whole.map(Number::Whole);
    }
    let [left, right] = [left, right].map(|number| match number {
        Number::Whole(whole) => whole as f64,
        Number::Double(double) => double,
    });
    Some(Number::Double(match name {
        "@+" => left + right,
        "@-" => left - right,
        "@*" => left * right,
        _ => left / right,
    }))
}

/// The interpreter keeps the offset of a parsed time, and `getHours` would answer in it.
fn in_utc() -> Function {
    Box::new(|call| {
        let time = call.args.first().and_then(|it| it.downcast_ref::<CelTimestamp>());
        let time = time.ok_or_else(|| ExecutionError::function_error("timestamp", "the result is not a time"))?;
        Ok(CowVal::owned(CelTimestamp::from(time.inner().to_utc().fixed_offset())))
    })
}

/// The interpreter ignores whatever follows the valid start of a duration.
fn duration_text() -> Function {
    static VALID: LazyLock<regex_lite::Regex> = LazyLock::new(|| {
        regex_lite::Regex::new(r"^[-+]?(0|([0-9.e]+(h|m|s|ms|us|ns))+)$").expect("the pattern is valid")
    });
    Box::new(|call| {
        let invalid =
            || ExecutionError::function_error("duration", "expected a text such as \"1h30m\", without spaces");
        let value = call.args.pop().ok_or_else(invalid)?;
        match value
            .downcast_ref::<CelString<'_>>()
            .is_none_or(|text| VALID.is_match(text.inner()))
        {
            true => Ok(value),
            false => Err(invalid()),
        }
    })
}

/// Gives `\w`, `\d`, `\s` and `\b` the meaning that they have in RE2, which is limited to ASCII.
pub(super) fn ascii_classes(pattern: &str) -> String {
    let (mut rewritten, mut letters) = (String::new(), pattern.chars());
    while let Some(letter) = letters.next() {
        let escaped = if letter == '\\' { letters.next() } else { None };
        match escaped {
            Some('w') => rewritten += "[[:word:]]",
            Some('W') => rewritten += "[[:^word:]]",
            Some('d') => rewritten += "[0-9]",
            Some('D') => rewritten += "[^0-9]",
            Some('s') => rewritten += r"[\t\n\f\r\x20]",
            Some('S') => rewritten += r"[^\t\n\f\r\x20]",
            Some('b') => rewritten += r"(?-u:\b)",
            Some('B') => rewritten += r"(?-u:\B)",
            _ => rewritten.extend([letter].into_iter().chain(escaped)),
        }
    }
    rewritten
}
