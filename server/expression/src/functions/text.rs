//! Functions of texts and regular expressions. Positions count characters, from 0.

use std::borrow::Cow;

use regex::{Captures, Regex};

use super::{Call, Outcome};
use crate::budget::{ITERATION_COST, VALUE_COST};
use crate::error::Error;
use crate::value::Value;

/// Finding groups takes much longer for each byte than finding a match.
const CAPTURE_COST: usize = 8;
const USUAL_PARTS: usize = 8;

pub(super) fn check(call: &Call<'_>, holds: fn(&str, &str) -> bool) -> Outcome {
    Ok(Value::Bool(holds(call.text(0)?, call.text(1)?)))
}

pub(super) fn change(call: &Call<'_>, changed: fn(&str) -> String) -> Outcome {
    Ok(Value::text(changed(call.text(0)?)))
}

pub(super) fn index_of(call: &Call<'_>) -> Outcome {
    let text = call.text(0)?;
    let start = byte_offset(call, text, call.integer_or(2, 0)?)?;
    Ok(position(text, text[start..].find(call.text(1)?).map(|at| start + at)))
}

pub(super) fn last_index_of(call: &Call<'_>) -> Outcome {
    let text = call.text(0)?;
    Ok(position(text, text.rfind(call.text(1)?)))
}

pub(super) fn substring(call: &Call<'_>) -> Outcome {
    let text = call.text(0)?;
    let start = byte_offset(call, text, call.integer_or(1, 0)?)?;
    let end = match call.has(2) {
        true => byte_offset(call, text, call.integer_or(2, 0)?)?,
        false => text.len(),
    };
    let part = text.get(start..end);
    Ok(Value::text(
        part.ok_or_else(|| call.error("the start is after the end"))?,
    ))
}

/// The parts of a text from the record borrow from it.
pub(super) fn split<'a>(call: &Call<'_>, arguments: &[Value<'a>]) -> Result<Value<'a>, Error> {
    match &arguments[0] {
        Value::Text(Cow::Borrowed(text)) => parts(call, text, |part| Value::Text(Cow::Borrowed(part))),
        _ => parts(call, call.text(0)?, Value::text),
    }
}

fn parts<'text, 'a>(
    call: &Call<'_>,
    mut rest: &'text str,
    value_of: impl Fn(&'text str) -> Value<'a>,
) -> Result<Value<'a>, Error> {
    let (separator, limit) = (call.text(1)?, call.limit(2)?);
    if let &[byte] = separator.as_bytes() {
        // The search for a text takes longer to prepare than a short one takes to run.
        return list(
            call,
            rest.splitn(limit, |letter| letter == char::from(byte)).map(value_of),
        );
    }
    if !separator.is_empty() {
        return list(call, rest.splitn(limit, separator).map(value_of));
    }
    let characters = (1..=limit).map_while(|count| {
        let first = rest.chars().next()?;
        let (part, later) = rest.split_at(if count == limit { rest.len() } else { first.len_utf8() });
        rest = later;
        Some(part)
    });
    list(call, characters.map(value_of))
}

pub(super) fn join(call: &Call<'_>) -> Outcome {
    let list = call.arguments[0].items(call.budget)?;
    let list = list.ok_or_else(|| call.mismatch(0, "a list"))?;
    let (separator, mut joined) = (call.text_or(1, "")?, String::new());
    call.budget.charge(list.items.len().saturating_mul(separator.len()))?;
    for (at, item) in list.items.iter().enumerate() {
        let Value::Text(text) = item else {
            return Err(call.error(format_args!("item {at} is {}, not a string", item.described())));
        };
        joined.push_str(if at == 0 { "" } else { separator });
        joined.push_str(text);
    }
    Ok(Value::text(joined))
}

pub(super) fn replace(call: &Call<'_>) -> Outcome {
    let (text, old, new) = (call.text(0)?, call.text(1)?, call.text(2)?);
    let count = text.matches(old).take(call.limit(3)?).count();
    call.budget.charge(count.saturating_mul(new.len() + 1))?;
    Ok(Value::text(text.replacen(old, new, count)))
}

pub(super) fn is_match(call: &Call<'_>) -> Outcome {
    Ok(Value::Bool(pattern(call).is_match(call.text(0)?)))
}

/// The group of the first match, or all of the match if the pattern has no group. Null if there is no match.
pub(super) fn extract(call: &Call<'_>) -> Outcome {
    let found = pattern(call).captures(searched(call)?);
    Ok(found.as_ref().and_then(extracted).map_or(Value::Null, Value::text))
}

pub(super) fn extract_all(call: &Call<'_>) -> Outcome {
    let mut parts = Vec::new();
    for groups in pattern(call).captures_iter(searched(call)?) {
        call.budget.charge(ITERATION_COST)?;
        parts.extend(extracted(&groups));
    }
    list(call, parts.into_iter().map(Value::text))
}

/// In the replacement, `\0` is the match, `\1` to `\9` are its groups, and `\\` is a backslash.
pub(super) fn replace_matches(call: &Call<'_>) -> Outcome {
    let (text, replacement) = (searched(call)?, call.text(2)?);
    let (mut replaced, mut copied) = (String::new(), 0);
    for groups in pattern(call).captures_iter(text).take(call.limit(3)?) {
        let whole = groups.get(0).expect("a match is its own first group");
        call.budget.charge(ITERATION_COST + replacement.len())?;
        replaced.push_str(&text[copied..whole.start()]);
        let mut rest = replacement;
        while let Some((plain, escape)) = rest.split_once('\\') {
            let part = match escape.bytes().next() {
                Some(b'\\') => "\\",
                Some(digit @ b'0'..=b'9') if usize::from(digit - b'0') < groups.len() => {
                    groups.get(usize::from(digit - b'0')).map_or("", |it| it.as_str())
                }
                _ => return Err(call.error("a backslash in the replacement must be followed by a group's number")),
            };
            call.budget.charge(part.len())?;
            replaced.push_str(plain);
            replaced.push_str(part);
            rest = &escape[1..];
        }
        replaced.push_str(rest);
        copied = whole.end();
    }
    replaced.push_str(&text[copied..]);
    Ok(Value::text(replaced))
}

fn pattern<'a>(call: &Call<'a>) -> &'a Regex {
    call.pattern.expect("the compiler gives these functions their pattern")
}

/// The text in which groups are to be found.
fn searched<'a>(call: &'a Call<'_>) -> Result<&'a str, Error> {
    let text = call.text(0)?;
    call.budget.charge(text.len().saturating_mul(CAPTURE_COST))?;
    Ok(text)
}

fn extracted<'a>(groups: &Captures<'a>) -> Option<&'a str> {
    groups.get(groups.len() - 1).map(|it| it.as_str())
}

fn list<'a>(call: &Call<'_>, parts: impl Iterator<Item = Value<'a>>) -> Result<Value<'a>, Error> {
    let mut items = Vec::with_capacity(USUAL_PARTS);
    for part in parts {
        call.budget.charge(VALUE_COST)?;
        items.push(part);
    }
    Ok(Value::list(items))
}

fn position(text: &str, found: Option<usize>) -> Value<'static> {
    Value::int(found.map_or(-1, |at| text[..at].chars().count() as i64))
}

fn byte_offset(call: &Call<'_>, text: &str, position: i64) -> Result<usize, Error> {
    let mut offsets = text.char_indices().map(|(at, _)| at).chain([text.len()]);
    let found = usize::try_from(position).ok().and_then(|it| offsets.nth(it));
    found.ok_or_else(|| {
        let size = text.chars().count();
        call.error(format_args!(
            "position {position} is outside a text of {size} characters"
        ))
    })
}
