//! Checks JSON values and finds their fields. Nothing is converted, so numbers keep their digits and fields their order.

mod items;

use std::borrow::Cow;
use std::fmt;

use memchr::{memchr2, memchr2_iter, memchr3};
use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::error::{Flaw, quoted};
use crate::limits::DEPTH_MAX;
pub(crate) use items::Items;

/// How much text an error shows on each side of a mistake.
const CONTEXT_BYTES: usize = 20;

/// Validates one value. If it is an object, calls `visit` with the name and the JSON of each field.
pub(crate) fn for_each_field<'a>(json: &'a str, visit: impl FnMut(&str, &'a str)) -> Result<(), Flaw> {
    if !json.trim_ascii_start().starts_with('{') {
        return validate(json);
    }

    let mut parser = serde_json::Deserializer::from_str(json);
    let parsed = parser.deserialize_map(Fields(visit)).and_then(|()| parser.end());
    parsed.map_err(|error| invalid(&error, json))
}

pub(crate) fn validate(json: &str) -> Result<(), Flaw> {
    serde_json::from_str::<IgnoredAny>(json)
        .map(drop)
        .map_err(|error| invalid(&error, json))
}

/// The parser counts lines from the start of the value, so the message shows the text instead.
fn invalid(error: &serde_json::Error, json: &str) -> Flaw {
    let message = error.to_string();
    let cause = message.rsplit_once(" at line ").map_or(&*message, |(cause, _)| cause);

    let line = json.split('\n').nth(error.line().saturating_sub(1)).unwrap_or_default();
    let start = line.floor_char_boundary(error.column().saturating_sub(CONTEXT_BYTES));
    let context = quoted(line[start..line.floor_char_boundary(error.column() + CONTEXT_BYTES)].trim());

    Flaw::InvalidJson(if error.is_eof() {
        format!("the value is incomplete after {context}")
    } else {
        format!("{cause} near {context}")
    })
}

/// Removes the spaces between the tokens of a valid value, and checks its depth.
pub(crate) fn compact(json: &mut Vec<u8>) -> Result<(), Flaw> {
    let has_spaces = memchr3(b' ', b'\n', b'\t', json).is_some() || json.contains(&b'\r');
    if !has_spaces && memchr2_iter(b'{', b'[', json).nth(DEPTH_MAX).is_none() {
        return Ok(());
    }

    let mut nesting = Nesting::default();
    let mut is_too_deep = false;
    json.retain(|byte| {
        nesting.pass(*byte);
        is_too_deep |= nesting.depth > DEPTH_MAX;
        nesting.is_in_string || !byte.is_ascii_whitespace()
    });

    if is_too_deep { Err(Flaw::TooDeep) } else { Ok(()) }
}

/// The content of a string, or any other value as it is written.
pub(crate) fn plain_text(json: &str) -> Result<Cow<'_, str>, Flaw> {
    match json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(content) if content.contains('\\') => serde_json::from_str(json)
            .map(Cow::Owned)
            .map_err(|error| invalid(&error, json)),
        Some(content) => Ok(Cow::Borrowed(content)),
        None => Ok(Cow::Borrowed(json)),
    }
}

pub(crate) fn write_string(text: &str, out: &mut Vec<u8>) {
    serde_json::to_writer(out, text).expect("a vector takes any bytes");
}

pub(crate) fn utf8(bytes: &[u8]) -> Result<&str, Flaw> {
    std::str::from_utf8(bytes).map_err(|_| Flaw::DamagedText)
}

/// Follows the strings and brackets of JSON that arrives in pieces.
#[derive(Default)]
struct Nesting {
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl Nesting {
    #[inline]
    fn pass(&mut self, byte: u8) {
        if self.is_in_string {
            self.is_in_string = self.is_escaped || byte != b'"';
            self.is_escaped = !self.is_escaped && byte == b'\\';
            return;
        }
        match byte {
            b'"' => self.is_in_string = true,
            b'{' | b'[' => self.depth += 1,
            b'}' | b']' => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
    }

    /// The length of the rest of a string, an array or an object, if it ends in this piece.
    fn find_end(&mut self, piece: &[u8]) -> Result<Option<usize>, Flaw> {
        let mut at = 0;
        while let Some(byte) = piece.get(at) {
            self.pass(*byte);
            at += 1;

            if self.is_in_string {
                if !self.is_escaped {
                    at += memchr2(b'"', b'\\', &piece[at..]).unwrap_or(piece.len() - at);
                }
            } else if self.depth == 0 {
                return Ok(Some(at));
            } else if self.depth > DEPTH_MAX {
                return Err(Flaw::TooDeep);
            }
        }
        Ok(None)
    }
}

struct Fields<F>(F);

#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'a, F: FnMut(&str, &'a str)> Visitor<'a> for Fields<F> {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut fields: A) -> Result<(), A::Error> {
        while let Some((Name(name), value)) = fields.next_entry::<Name<'a>, &'a RawValue>()? {
            (self.0)(&name, value.get());
        }
        Ok(())
    }
}
