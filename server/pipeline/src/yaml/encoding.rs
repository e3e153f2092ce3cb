//! Turns the bytes of a file into text that the YAML parser reads correctly.

use std::ops::Range;

use serde::de::IgnoredAny;

use super::{Error, Position};

const BYTE_ORDER_MARK: char = '\u{feff}';
/// The length of `\ud83d\ude00`.
const PAIR_LENGTH: usize = 12;

/// Decodes UTF-8 or UTF-16, and removes a byte order mark.
///
/// # Errors
/// At the first character in another encoding. The bytes do not tell which one it is, and a guess could change a string.
pub fn decode(bytes: &[u8]) -> Result<String, Error> {
    let text = match bytes {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => utf16(bytes, u16::from_le_bytes)?,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => utf16(bytes, u16::from_be_bytes)?,
        _ => String::from_utf8(bytes.to_vec()).map_err(|error| {
            let valid = String::from_utf8_lossy(&bytes[..error.utf8_error().valid_up_to()]);
            error_after(&valid, "this character is not UTF-8; save the file as UTF-8")
        })?,
    };
    // The parser would take a NUL for the end of the text.
    match text.split_once('\0') {
        Some((before, _)) => Err(error_after(
            before,
            "found a NUL character; save the file as UTF-8 text",
        )),
        None => Ok(text.trim_start_matches(BYTE_ORDER_MARK).to_owned()),
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, Error> {
    // A byte that is left over becomes a surrogate without a partner, which is an error.
    let units = bytes
        .chunks(2)
        .map(|pair| <[u8; 2]>::try_from(pair).map_or(0xd800, unit));
    let mut text = String::new();
    for character in char::decode_utf16(units) {
        match character {
            Ok(character) => text.push(character),
            Err(_) => {
                return Err(error_after(
                    &text,
                    "this character is not UTF-16; save the file as UTF-8",
                ));
            }
        }
    }
    Ok(text)
}

fn error_after(valid: &str, message: &str) -> Error {
    let lines = valid.trim_start_matches(BYTE_ORDER_MARK).split('\n');
    let at = Position {
        line: lines.clone().count(),
        column: lines.rev().take(1).flat_map(str::chars).count() + 1,
    };
    Error::new(at, message)
}

/// Replaces what JSON allows and the parser refuses: a tab after a colon, and surrogate pairs. Every value keeps its
/// position. `None` unless the text is a JSON object.
pub(super) fn json_as_yaml(text: &str) -> Option<String> {
    if !text.trim_start().starts_with('{') || serde_json::from_str::<IgnoredAny>(text).is_err() {
        return None;
    }
    let (mut yaml, mut rest, mut padding) = (String::new(), text, 0_usize);
    while let Some(character) = rest.chars().next() {
        let mut length = character.len_utf8();
        match (character, surrogate_pair(rest)) {
            (_, Some(decoded)) => {
                yaml.push(decoded);
                padding += PAIR_LENGTH - 1;
                length = PAIR_LENGTH;
            }
            ('\\', None) => {
                length = 2;
                yaml.push_str(rest.get(..length)?);
            }
            ('"', None) => {
                yaml.push('"');
                yaml.extend(std::iter::repeat_n(' ', std::mem::take(&mut padding)));
            }
            ('\t', None) => yaml.push(' '),
            (_, None) => yaml.push(character),
        }
        rest = rest.get(length..)?;
    }
    Some(yaml)
}

fn surrogate_pair(text: &str) -> Option<char> {
    let unit = |range: Range<usize>| u16::from_str_radix(text.get(range)?.strip_prefix("\\u")?, 16).ok();
    let units = [unit(0..PAIR_LENGTH / 2)?, unit(PAIR_LENGTH / 2..PAIR_LENGTH)?];
    let first = char::decode_utf16(units).next()?.ok()?;
    (first.len_utf16() == 2).then_some(first)
}
