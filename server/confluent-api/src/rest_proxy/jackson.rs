//! Reads and writes JSON as Jackson does in Confluent's REST Proxy.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig};
use plugin::calendar::{parse_millis, unix_millis};
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// From here on, a timestamp in seconds would be after the year 5000. Such a number is milliseconds.
const SECONDS_MAX: i64 = 100_000_000_000;

/// A number or a boolean, which may be in quotes. An integer may end with `.0`.
pub(super) fn quotable<'de, D: Deserializer<'de>, T: DeserializeOwned>(deserializer: D) -> Result<T, D::Error> {
    let json = <&RawValue>::deserialize(deserializer)?.get();
    let bare = json.trim_matches('"').trim();
    let parsed = serde_json::from_str(bare.strip_suffix(".0").unwrap_or(bare));
    parsed.map_err(|_| Error::custom(format_args!("unexpected value {json:.40}")))
}

/// The timestamp of a v3 record, in milliseconds.
pub(super) fn instant<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i64>, D::Error> {
    let Some(json) = Option::<&RawValue>::deserialize(deserializer)?.map(RawValue::get) else {
        return Ok(None);
    };
    let text = serde_json::from_str::<String>(json).unwrap_or_else(|_| json.to_owned());
    let number = unix_millis(&text, Some("ms")).or_else(|| text.parse().ok());
    let seconds = number
        .filter(|it| *it < SECONDS_MAX)
        .and_then(|_| unix_millis(&text, Some("s")));
    let millis = seconds.or(number).or_else(|| parse_millis(&text));
    let invalid = || Error::custom("`timestamp` must be an RFC 3339 string, or seconds or milliseconds since 1970");
    millis.map(Some).ok_or_else(invalid)
}

/// Decodes base64 that has line breaks or lacks its padding.
pub(super) fn loose_base64(json: &RawValue) -> Option<Vec<u8>> {
    const LOOSE: GeneralPurposeConfig = GeneralPurposeConfig::new()
        .with_decode_padding_mode(base64::engine::DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true);
    let mut text: String = serde_json::from_str(json.get()).ok()?;
    text.retain(|letter| !letter.is_ascii_whitespace());
    GeneralPurpose::new(&base64::alphabet::STANDARD, LOOSE)
        .decode(text)
        .ok()
}

/// The one form that Jackson gives to all spellings of a value. `json` must be valid.
pub(super) fn compact(mut json: &str) -> String {
    let mut out = String::with_capacity(json.len());
    while let Some(first) = json.chars().next() {
        let length = match first {
            '"' => {
                let mut is_escaped = false;
                let is_end = |letter| {
                    !std::mem::take(&mut is_escaped) && {
                        is_escaped = letter == '\\';
                        letter == '"'
                    }
                };
                json[1..].find(is_end).map_or(json.len(), |end| end + 2)
            }
            '-' | '0'..='9' => json
                .find(|it| !matches!(it, '0'..='9' | '-' | '+' | '.' | 'e' | 'E'))
                .unwrap_or(json.len()),
            _ => first.len_utf8(),
        };
        let token;
        (token, json) = json.split_at(length);
        match first {
            '"' if let Ok(text) = serde_json::from_str::<String>(token) => write_string(&text, &mut out),
            '-' | '0'..='9' => write_number(token, &mut out),
            _ => out += token.trim_ascii(),
        }
    }
    out
}

fn write_string(text: &str, out: &mut String) {
    out.push('"');
    for letter in text.chars() {
        match "\"\\\x08\t\n\x0c\r".find(letter) {
            Some(at) => out.extend(['\\', char::from(br#""\btnfr"#[at])]),
            None if (' '..='\u{ffff}').contains(&letter) => out.push(letter),
            None => {
                for unit in letter.encode_utf16(&mut [0; 2]) {
                    let _ = write!(out, "\\u{unit:04X}");
                }
            }
        }
    }
    out.push('"');
}

/// An integer keeps its digits. Any other number is written as by Java's `Double.toString`.
fn write_number(token: &str, out: &mut String) {
    let double = token
        .parse::<f64>()
        .ok()
        .filter(|it| it.is_finite() && token.contains(['.', 'e', 'E']));
    let text = match double {
        None => return *out += if token == "-0" { "0" } else { token },
        Some(double) if double == 0.0 || (1e-3..1e7).contains(&double.abs()) => format!("{double}"),
        Some(double) => format!("{double:E}"),
    };
    let (digits, exponent) = text.split_at(text.find('E').unwrap_or(text.len()));
    out.extend([digits, if digits.contains('.') { "" } else { ".0" }, exponent]);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected texts are those of jackson-databind's `writeValueAsBytes`.
    #[test]
    fn all_spellings_of_a_value_have_one_form() {
        for (written, expected) in [
            (
                " { \"b\" : [1 , true,null],\n\"a b\": -0 } ",
                r#"{"b":[1,true,null],"a b":0}"#,
            ),
            (
                r#""Z\u00fcrich \/ \\\" \u000a\u001f😀""#,
                r#""Zürich / \\\" \n\u001F\uD83D\uDE00""#,
            ),
            (
                "[1.50,1e2,1e7,0.00012,-0.0,12345678901234567890123]",
                "[1.5,100.0,1.0E7,1.2E-4,-0.0,12345678901234567890123]",
            ),
        ] {
            assert_eq!(compact(written), expected);
        }
    }

    #[test]
    fn a_timestamp_is_seconds_unless_it_is_too_large_for_that() {
        for json in [
            "1700000000.5",
            "\"1700000000.5\"",
            "1700000000500",
            "\"2023-11-14T22:13:20.5Z\"",
        ] {
            let read = instant(&mut serde_json::Deserializer::from_str(json)).unwrap();
            assert_eq!(read, Some(1_700_000_000_500), "{json}");
        }
    }
}
