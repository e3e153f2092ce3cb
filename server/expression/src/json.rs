//! Reads JSON in place. One pass checks the text and notes where each value is. Nothing is converted until it is used.
//!
//! ```text
//!   {"a":[1,2],"b":3}      tokens   | {…} | "a":[…] | 1 | 2 | "b":3 |
//!                          sizes    |  5  |    3    | 1 | 1 |   1   |
//! ```

use std::borrow::Cow;
use std::cell::RefCell;
use std::ops::Range;

use crate::budget::Budget;
use crate::error::Error;

const TOKENS_MAX: usize = 1 << 21;
/// A thread keeps so many buffers of up to so many tokens, so that ordinary records need no allocation.
const SPARE_BUFFERS_MAX: usize = 16;
const SPARE_TOKENS_MAX: usize = 1 << 10;
/// The first record of a file from Windows may begin with it.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
const NO_CONTAINER: u32 = u32::MAX;
/// Looking for a repeated name among more fields would take longer than taking their object apart.
const NORMAL_FIELDS_MAX: usize = 64;
/// A number of this length is in range, unless it has an exponent.
const NORMAL_NUMBER_BYTES_MAX: usize = 64;

thread_local! {
    static SPARE_BUFFERS: RefCell<Vec<Vec<Token>>> = const { RefCell::new(Vec::new()) };
}

/// The positions of a value, and of its name if it is a field. Those of texts include the quotes.
#[derive(Clone, Copy, Debug, Default)]
struct Token {
    name_start: u32,
    name_end: u32,
    start: u32,
    end: u32,
    /// The number of tokens of this value and all values inside it. Until a container is closed, the index of its parent.
    size: u32,
    is_name_escaped: bool,
    is_escaped: bool,
}

/// What a scan has found in some bytes.
#[derive(Debug)]
pub(crate) struct Index {
    tokens: Vec<Token>,
    is_json: bool,
}

impl Index {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        let spare = SPARE_BUFFERS.try_with(|spare| spare.borrow_mut().pop());
        let mut tokens = spare.ok().flatten().unwrap_or_default();
        tokens.clear();
        let is_json = scan(bytes, &mut tokens).is_some() && (bytes.is_ascii() || std::str::from_utf8(bytes).is_ok());
        Index { tokens, is_json }
    }

    /// The outermost value of the bytes that were scanned, if they are JSON.
    #[inline]
    pub(crate) fn root<'a>(&'a self, bytes: &'a [u8]) -> Result<Option<Json<'a>>, Error> {
        let tokens = &self.tokens[..];
        match self.is_json {
            true => Ok(Some(Json { bytes, tokens })),
            false if tokens.len() == TOKENS_MAX => {
                Err(Error::new(format!("the JSON has more than {TOKENS_MAX} values")))
            }
            false => Ok(None),
        }
    }
}

impl Drop for Index {
    fn drop(&mut self) {
        // A thread that is ending has no use for the buffer.
        let _ = SPARE_BUFFERS.try_with(|spare| {
            let mut spare = spare.borrow_mut();
            if spare.len() < SPARE_BUFFERS_MAX && self.tokens.capacity() <= SPARE_TOKENS_MAX {
                spare.push(std::mem::take(&mut self.tokens));
            }
        });
    }
}

/// A value within valid JSON.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Json<'a> {
    bytes: &'a [u8],
    /// Its own token, and then those inside it.
    tokens: &'a [Token],
}

impl<'a> Json<'a> {
    /// A place for a value that is yet to be found. It must not be read.
    pub(crate) const NONE: Self = Json {
        bytes: &[],
        tokens: &[],
    };

    /// The length of the value as it is written, or 0 if it has other values inside.
    #[inline]
    pub(crate) fn scalar_bytes(self) -> usize {
        if self.tokens.len() == 1 { self.raw().len() } else { 0 }
    }

    /// The value as it is written.
    #[inline]
    pub(crate) fn raw(self) -> &'a [u8] {
        &self.bytes[self.tokens[0].start as usize..self.tokens[0].end as usize]
    }

    /// The name of a field as it is written, with its quotes.
    #[inline]
    pub(crate) fn raw_name(self) -> &'a [u8] {
        &self.bytes[self.tokens[0].name_start as usize..self.tokens[0].name_end as usize]
    }

    /// Where a field is in the [scanned bytes](Json::scanned), from its name to its value. `None` if there are spaces between these.
    #[inline]
    pub(crate) fn field_span(self) -> Option<Range<usize>> {
        let token = &self.tokens[0];
        (token.name_end + 1 == token.start).then_some(token.name_start as usize..token.end as usize)
    }

    #[inline]
    pub(crate) fn scanned(self) -> &'a [u8] {
        self.bytes
    }

    #[inline]
    pub(crate) fn name(self) -> Cow<'a, str> {
        unquoted(self.raw_name(), self.tokens[0].is_name_escaped)
    }

    #[inline(always)]
    pub(crate) fn is_named(self, name: &str) -> bool {
        let token = &self.tokens[0];
        if token.is_name_escaped {
            return self.name() == name;
        }
        let length = (token.name_end - token.name_start) as usize;
        length == name.len() + 2 && self.raw_name()[1..length - 1] == *name.as_bytes()
    }

    /// The content of a string.
    #[inline]
    pub(crate) fn text(self) -> Cow<'a, str> {
        unquoted(self.raw(), self.tokens[0].is_escaped)
    }

    #[inline]
    pub(crate) fn is_object(self) -> bool {
        self.raw().starts_with(b"{")
    }

    /// The items of an array, or the fields of an object.
    #[inline]
    pub(crate) fn children(self) -> impl Iterator<Item = Json<'a>> {
        let (bytes, mut rest) = (self.bytes, &self.tokens[1..]);
        std::iter::from_fn(move || {
            let (tokens, later) = rest.split_at_checked(rest.first()?.size as usize)?;
            rest = later;
            Some(Json { bytes, tokens })
        })
    }

    /// Of an object's fields with this name, the last counts.
    #[inline(always)]
    pub(crate) fn field(self, name: &str, budget: &Budget) -> Result<Option<Json<'a>>, Error> {
        let (mut found, mut cost) = (None, 0);
        for field in self.children() {
            let token = &field.tokens[0];
            cost += (token.name_end - token.name_start) as usize;
            if field.is_named(name) {
                found = Some(field);
            }
        }
        budget.charge(cost)?;
        Ok(found)
    }

    /// True only if taking the value apart and writing it again gives the same bytes. It then has no spaces, escapes or repeated names,
    /// and at most `levels` of arrays and objects.
    #[inline]
    pub(crate) fn is_normal(self, levels: usize) -> bool {
        let raw = self.raw();
        match raw[0] {
            b'{' | b'[' => levels > 0 && self.has_normal_children(levels - 1),
            b'"' => !self.tokens[0].is_escaped,
            b't' | b'f' | b'n' => true,
            _ => raw.len() <= NORMAL_NUMBER_BYTES_MAX && raw.iter().all(|byte| *byte <= b'9'),
        }
    }

    fn has_normal_children(self, levels: usize) -> bool {
        let is_object = self.is_object();
        // The opening bracket, and each child with the comma or the bracket after it.
        let mut size_bytes = 1;
        // One bit for each name so far. Most names need no comparison, because their bit is not set.
        let mut seen_names = 0_u64;

        for (index, child) in self.children().enumerate() {
            if !child.is_normal(levels) {
                return false;
            }
            size_bytes += child.raw().len() + 1;
            if !is_object {
                continue;
            }

            let name = child.raw_name();
            let bit = 1 << ((name.len() + 3 * usize::from(name[1]) + 7 * usize::from(name[name.len() - 2])) % 64);
            let mut earlier = self.children().take(index);
            let is_repeated = seen_names & bit != 0 && earlier.any(|other| other.raw_name() == name);
            if is_repeated || child.tokens[0].is_name_escaped || index == NORMAL_FIELDS_MAX {
                return false;
            }
            seen_names |= bit;
            size_bytes += name.len() + 1;
        }
        self.raw().len() == size_bytes.max("{}".len())
    }
}

/// Calls `visit` with the name of each field of an object, and its value as it is written. Returns false if the bytes are no JSON object.
///
/// # Errors
/// The first of `visit`.
pub fn visit_fields<E>(bytes: &[u8], mut visit: impl FnMut(&str, &[u8]) -> Result<(), E>) -> Result<bool, E> {
    let index = Index::of(bytes);
    let Some(object) = index.root(bytes).ok().flatten().filter(|root| root.is_object()) else {
        return Ok(false);
    };

    for field in object.children() {
        visit(&field.name(), field.raw())?;
    }
    Ok(true)
}

/// It does not recurse, so any depth is safe. It leaves UTF-8 unchecked.
fn scan(bytes: &[u8], tokens: &mut Vec<Token>) -> Option<()> {
    u32::try_from(bytes.len()).ok()?;
    // The innermost open container, and the bracket that ends it. In ASCII, that is two after the opening one.
    let (mut open, mut closer) = (NO_CONTAINER, 0_u8);
    let mark_bytes = bytes.len() - bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes).len();
    let mut at = after_space(bytes, mark_bytes);
    while tokens.len() < TOKENS_MAX {
        let mut token = Token::default();
        if closer == b'}' {
            let (end, is_escaped) = string_end(bytes, after(bytes, at, b'"')?)?;
            (token.name_start, token.name_end, token.is_name_escaped) = (at as u32, end as u32, is_escaped);
            at = after_space(bytes, after(bytes, after_space(bytes, end), b':')?);
        }
        token.start = at as u32;
        let first = *bytes.get(at)?;
        if matches!(first, b'{' | b'[') {
            (token.size, open, closer) = (open, tokens.len() as u32, first + 2);
            tokens.push(token);
            at = after_space(bytes, at + 1);
            if *bytes.get(at)? != closer {
                continue;
            }
        } else {
            let (end, is_escaped) = match first {
                b'"' => string_end(bytes, at + 1)?,
                b'-' | b'0'..=b'9' => (number_end(bytes, at)?, false),
                _ => (word_end(bytes, at)?, false),
            };
            (token.end, token.size, token.is_escaped) = (end as u32, 1, is_escaped);
            tokens.push(token);
            at = after_space(bytes, end);
        }
        while open != NO_CONTAINER && *bytes.get(at)? == closer {
            let size = tokens.len() as u32 - open;
            let container = &mut tokens[open as usize];
            container.end = at as u32 + 1;
            open = std::mem::replace(&mut container.size, size);
            closer = tokens.get(open as usize).map_or(0, |it| bytes[it.start as usize] + 2);
            at = after_space(bytes, at + 1);
        }
        if open == NO_CONTAINER {
            return (at == bytes.len()).then_some(());
        }
        at = after_space(bytes, after(bytes, at, b',')?);
    }
    None
}

#[inline]
fn after(bytes: &[u8], at: usize, expected: u8) -> Option<usize> {
    (*bytes.get(at)? == expected).then_some(at + 1)
}

#[inline]
fn after_space(bytes: &[u8], mut at: usize) -> usize {
    while matches!(bytes.get(at), Some(b' ' | b'\t' | b'\n' | b'\r')) {
        at += 1;
    }
    at
}

/// The position after the closing quote, and whether the string has escapes. `at` is after the opening quote.
#[inline(always)]
fn string_end(bytes: &[u8], mut at: usize) -> Option<(usize, bool)> {
    let mut is_escaped = false;
    loop {
        at += plain_bytes(bytes.get(at..)?);
        match bytes.get(at..)? {
            [b'"', ..] => return Some((at + 1, is_escaped)),
            [b'\\', b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', ..] => (at, is_escaped) = (at + 2, true),
            [b'\\', b'u', rest @ ..] if rest.get(..4)?.iter().all(u8::is_ascii_hexdigit) => {
                (at, is_escaped) = (at + 6, true);
            }
            _ => return None,
        }
    }
}

/// The number of bytes before the first that a string must escape: a quote, a backslash or a control character.
#[inline(always)]
pub(crate) fn plain_bytes(bytes: &[u8]) -> usize {
    const ONES: u64 = u64::MAX / 0xff;
    // Sets the top bit of the first byte that is below the limit, and of no byte before it.
    let below = |word: u64, limit: u64| word.wrapping_sub(ONES * limit) & !word & (ONES << 7);

    let mut rest = bytes;
    while let Some((chunk, later)) = rest.split_first_chunk::<8>() {
        let word = u64::from_le_bytes(*chunk);
        let [quotes, backslashes] = [b'"', b'\\'].map(|byte| below(word ^ (ONES * u64::from(byte)), 1));
        let special = quotes | backslashes | below(word, 0x20);
        if special != 0 {
            return bytes.len() - rest.len() + special.trailing_zeros() as usize / 8;
        }
        rest = later;
    }

    let plain = rest.iter().take_while(|byte| !matches!(byte, b'"' | b'\\' | 0..0x20));
    bytes.len() - rest.len() + plain.count()
}

#[inline]
fn number_end(bytes: &[u8], at: usize) -> Option<usize> {
    let digits_end = |start: usize| {
        let count = bytes.get(start..)?.iter().take_while(|it| it.is_ascii_digit()).count();
        (count > 0).then_some(start + count)
    };
    let at = after(bytes, at, b'-').unwrap_or(at);
    let mut at = after(bytes, at, b'0').or_else(|| digits_end(at))?;
    if let Some(fraction) = after(bytes, at, b'.') {
        at = digits_end(fraction)?;
    }
    if matches!(bytes.get(at), Some(b'e' | b'E')) {
        at = digits_end(at + 1 + usize::from(matches!(bytes.get(at + 1), Some(b'+' | b'-'))))?;
    }
    Some(at)
}

fn word_end(bytes: &[u8], at: usize) -> Option<usize> {
    let rest = bytes.get(at..)?;
    let word = ["true", "false", "null"]
        .into_iter()
        .find(|it| rest.starts_with(it.as_bytes()))?;
    Some(at + word.len())
}

/// The content of a valid string. Half of a surrogate pair becomes U+FFFD.
#[inline]
fn unquoted(string: &[u8], is_escaped: bool) -> Cow<'_, str> {
    let content = std::str::from_utf8(&string[1..string.len() - 1]).unwrap_or_default();
    if is_escaped {
        Cow::Owned(unescaped(content))
    } else {
        Cow::Borrowed(content)
    }
}

fn unescaped(mut rest: &str) -> String {
    let mut text = String::with_capacity(rest.len());
    while let Some(at) = rest.find('\\') {
        text.push_str(&rest[..at]);
        rest = &rest[at..];
        let (code, length) = match (code_unit(rest), rest.get(6..).and_then(code_unit)) {
            (Some(high @ 0xd800..0xdc00), Some(low @ 0xdc00..0xe000)) => {
                (0x1_0000 + ((high - 0xd800) << 10) + (low - 0xdc00), 12)
            }
            (Some(code), _) => (code, 6),
            (None, _) => (u32::from(escaped_byte(rest.as_bytes()[1])), 2),
        };
        text.push(char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER));
        rest = &rest[length..];
    }
    text.push_str(rest);
    text
}

fn code_unit(escape: &str) -> Option<u32> {
    u32::from_str_radix(escape.strip_prefix("\\u")?.get(..4)?, 16).ok()
}

fn escaped_byte(letter: u8) -> u8 {
    match letter {
        b'b' => 0x08,
        b'f' => 0x0c,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encode::{Style, json_of};
    use crate::value::{NESTING_MAX, Value};
    use proptest::prelude::*;
    use serde_json::value::RawValue;

    const SAMPLE: &str = r#" {"a":[1,-0.5e+3,{},[ ],[[null]]], "long name\t\u00e9" : "a long text, é \"\\\/","b":{"c":true,"d":false}} "#;

    const NORMAL_SAMPLE: &str = r#"{"a":[1,-0.50,{},[],[[null]]],"b":"a long text, é","c":{"a":true,"b":false},"e":0}"#;

    fn rebuilt(json: Json<'_>) -> serde_json::Value {
        match json.raw()[0] {
            b'{' => json
                .children()
                .map(|it| (it.name().into_owned(), rebuilt(it)))
                .collect(),
            b'[' => json.children().map(rebuilt).collect(),
            b'"' => json.text().into_owned().into(),
            _ => serde_json::from_slice(json.raw()).unwrap(),
        }
    }

    fn check(bytes: &[u8]) {
        let (index, shown) = (Index::of(bytes), String::from_utf8_lossy(bytes));
        let root = index.root(bytes).unwrap();
        let is_json = std::str::from_utf8(bytes).is_ok_and(|it| serde_json::from_str::<&RawValue>(it).is_ok());
        assert_eq!(root.is_some(), is_json, "{shown}");
        if let Ok(expected) = serde_json::from_slice::<serde_json::Value>(bytes) {
            assert_eq!(rebuilt(root.unwrap()), expected, "{shown}");
        }

        if let Some(root) = root.filter(|root| root.is_normal(NESTING_MAX)) {
            let budget = Budget::default();
            let apart = Value::of_json(root).unwrap().detached(&budget, 0).unwrap();
            assert_eq!(
                json_of(&apart, Style::Original, &budget).unwrap(),
                root.raw(),
                "{shown}"
            );
        }
    }

    fn is_normal(text: &str) -> bool {
        check(text.as_bytes());
        let index = Index::of(text.as_bytes());
        index.root(text.as_bytes()).unwrap().unwrap().is_normal(NESTING_MAX)
    }

    #[test]
    fn only_json_that_would_be_written_the_same_is_normal() {
        let nested = |levels| "[".repeat(levels) + &"]".repeat(levels);
        for text in [
            NORMAL_SAMPLE,
            "{}",
            "[]",
            r#"{"":1,"ab":2,"aXb":3}"#,
            &nested(NESTING_MAX),
        ] {
            assert!(is_normal(text), "{text}");
        }

        let others = r#"{ }|[1, 2]|[1 ]|{"a" :1}|{"a":1,"b":2,"a":3}|[{"a":1,"a":1}]|["\/"]|{"\u0061":1}|[1e99999]"#;
        for text in others.split('|').chain([&*nested(NESTING_MAX + 1)]) {
            assert!(!is_normal(text), "{text}");
        }
    }

    #[test]
    fn the_scan_agrees_with_another_parser() {
        let texts = r#"0|-0|01|-|1.|.5|1e|1E-2|+1|tru|truex|null|""|"|"\"|"\x"|"\u12"|"\ud83d\ude00"|"\ud83d"|[]|[,]|[1,]|[1 2]|[}|{}|{,}|{"a"}|{"a":}|{"a":1,}|{a:1}|{"a":1]|{} x|[[]|[]]|1,2|| "#;
        for text in texts
            .split('|')
            .chain([SAMPLE, "\"a\nb\"", "\"a long text with a\ttab\""])
        {
            check(text.as_bytes());
        }
        check(b"\"\xff\"");
        for end in 0..SAMPLE.len() {
            check(&SAMPLE.as_bytes()[..end]);
        }
    }

    #[test]
    fn a_repeated_name_keeps_its_first_place_and_its_last_value_in_a_large_object() {
        let object = |fields: &[(usize, usize)]| {
            let fields = fields.iter().map(|(name, value)| format!(r#""f{name}":{value}"#));
            format!("{{{}}}", Vec::from_iter(fields).join(","))
        };
        let mut fields = Vec::from_iter((0..40).map(|name| (name, 0)));
        let text = object(&[&fields[..], &[(3, 1), (16, 1), (39, 1), (16, 2)]].concat());
        assert!(!is_normal(&text));

        let (index, budget) = (Index::of(text.as_bytes()), Budget::default());
        let root = Value::Json(index.root(text.as_bytes()).unwrap().unwrap());
        for (name, value) in [(3, 1), (16, 2), (39, 1)] {
            fields[name].1 = value;
        }
        assert_eq!(json_of(&root, Style::Key, &budget).unwrap(), object(&fields).as_bytes());
    }

    #[test]
    fn too_many_values_are_an_error_and_not_a_text() {
        let list = format!("[{}0]", "0,".repeat(TOKENS_MAX));
        assert!(Index::of(list.as_bytes()).root(list.as_bytes()).is_err());
    }

    proptest! {
        #[test]
        fn changed_bytes_are_judged_as_another_parser_does(
            changes in prop::collection::vec(
                (0..SAMPLE.len(), prop_oneof![any::<u8>(), prop::sample::select(b"\"\\{}[],:0e.- ".to_vec())]),
                1..3,
            ),
        ) {
            let mut bytes = SAMPLE.as_bytes().to_vec();
            for (at, byte) in changes {
                bytes[at] = byte;
            }
            check(&bytes);
        }

        #[test]
        fn a_changed_byte_leaves_json_normal_only_if_it_is_written_the_same(
            at in 0..NORMAL_SAMPLE.len(),
            byte in prop::sample::select(b"abce\\ 0".to_vec()),
        ) {
            let mut bytes = NORMAL_SAMPLE.as_bytes().to_vec();
            bytes[at] = byte;
            check(&bytes);
        }
    }
}
