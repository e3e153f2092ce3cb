//! Decodes and parses Java properties files.

use crate::error::{ConfigError, cut};
use crate::layers::Configs;

/// Decodes a text file: as UTF-16 if it has that byte order mark, as UTF-8 if it is valid, otherwise as Latin-1 like Java.
///
/// # Errors
/// If the file is not text in one of these encodings.
pub fn decode_text(bytes: &[u8]) -> Result<String, ConfigError> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks::<2>();
        let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
        let text = String::from_utf16(&units).ok().filter(|_| rest.is_empty());
        text.ok_or_else(|| ConfigError::plain("the file starts as UTF-16 but is not valid UTF-16; save it as UTF-8"))
    };
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => match std::str::from_utf8(rest) {
            Ok(text) => text.to_owned(),
            Err(_) => rest.iter().copied().map(char::from).collect(),
        },
    };
    if text.contains('\0') {
        return Err(ConfigError::plain(
            "the file contains NUL bytes, so it is binary, UTF-32, or UTF-16 without a byte order mark; save it as UTF-8",
        ));
    }
    Ok(text)
}

/// A properties file of Java: `key=value`, `key: value` or `key value`, comments with `#` and `!`, lines that go on
/// after a `\`, and the escapes `\n`, `\t`, `\f`, `\r` and `\uXXXX`. The last value of a name wins.
///
/// # Errors
/// If an escape `\u` is not followed by four hexadecimal digits.
pub(super) fn parse_properties(text: &str) -> Result<Configs, ConfigError> {
    let mut values = Configs::new();
    for line in logical_lines(text) {
        let (name, value) = split_pair(&line);
        // The value may be a password, so the error names only the key.
        let malformed = || {
            ConfigError::plain(format!(
                "{} has a malformed \\uxxxx escape; write \\\\ for a backslash",
                cut(name)
            ))
        };
        let (name, value) = unescape(name).zip(unescape(value)).ok_or_else(malformed)?;
        values.insert(name, value.trim_end().to_owned());
    }
    Ok(values)
}

/// Lines with their continuations, without blank ones and comments.
fn logical_lines(text: &str) -> Vec<String> {
    let text = text
        .strip_prefix('\u{feff}')
        .unwrap_or(text)
        .replace("\r\n", "\n")
        .replace('\r', "\n");
    let mut lines = Vec::new();
    let mut open: Option<String> = None;
    for line in text.split('\n') {
        let line = line.trim_start_matches([' ', '\t', '\u{c}']);
        let is_continued = line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1;
        if open.is_none() && (line.is_empty() || line.starts_with(['#', '!'])) {
            continue;
        }
        let part = if is_continued { &line[..line.len() - 1] } else { line };
        let mut whole = open.take().unwrap_or_default();
        whole.push_str(part);
        if is_continued {
            open = Some(whole);
        } else {
            lines.push(whole);
        }
    }
    lines.extend(open.filter(|line| !line.is_empty()));
    lines
}

/// Name and value of a logical line, still with their escapes.
fn split_pair(line: &str) -> (&str, &str) {
    let is_blank = |character: char| character == ' ' || character == '\t' || character == '\u{c}';
    let mut escaped = false;
    let end = line
        .char_indices()
        .find(|(_, character)| {
            let ends = !escaped && (is_blank(*character) || *character == '=' || *character == ':');
            escaped = !escaped && *character == '\\';
            ends
        })
        .map_or(line.len(), |(at, _)| at);
    let rest = line[end..].trim_start_matches(is_blank);
    let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (&line[..end], rest.trim_start_matches(is_blank))
}

fn unescape(text: &str) -> Option<String> {
    if !text.contains('\\') {
        return Some(text.to_owned());
    }
    // Characters beyond the first 65536 are written as two escapes, so the text is gathered in UTF-16.
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        let escaped = if character == '\\' { characters.next() } else { None };
        let plain = match escaped {
            None if character == '\\' => continue,
            None => character,
            Some('n') => '\n',
            Some('t') => '\t',
            Some('r') => '\r',
            Some('f') => '\u{c}',
            Some('u') => {
                let rest = characters.as_str();
                let digits = rest
                    .get(..4)
                    .filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
                units.push(u16::from_str_radix(digits?, 16).ok()?);
                characters = rest[4..].chars();
                continue;
            }
            Some(other) => other,
        };
        units.extend_from_slice(plain.encode_utf16(&mut [0; 2]));
    }
    Some(String::from_utf16_lossy(&units))
}
