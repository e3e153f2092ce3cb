//! Represents keys and values in JSON as text, embedded JSON or base64.
//!
//! JSON is stored and returned verbatim, so numbers keep every digit. If stored bytes do not match the requested
//! format, the field is null, `…_error` gives the reason and `…_base64` holds the bytes.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use utoipa::ToSchema;

/// The representation of a key or value in JSON.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// A string, stored as UTF-8.
    Text,
    /// Any JSON value, stored verbatim.
    Json,
    /// A string: the bytes in base64 (RFC 4648, with padding).
    Base64,
    /// A JSON value, stored in the encoding of a registered schema.
    Schema,
}

/// What a media type or an instance of the REST Proxy says about keys and values.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Embedded {
    Plain(Format),
    Schema(schemas::Format),
}

/// The representation of a key or value that is read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ReadFormat {
    Text,
    Json,
    Base64,
    /// The first format that fits each record: JSON (for values), text or base64.
    Auto,
    /// Decodes each record that names a registered schema, and is like `auto` for the others.
    Schema,
}

impl From<Format> for ReadFormat {
    fn from(format: Format) -> Self {
        match format {
            Format::Text => ReadFormat::Text,
            Format::Json => ReadFormat::Json,
            Format::Base64 => ReadFormat::Base64,
            Format::Schema => ReadFormat::Schema,
        }
    }
}

impl Format {
    /// Converts `written`, a slice of `body`, to bytes. JSON is not copied. Returns `None` for null.
    pub fn bytes(self, written: &RawValue, body: &Bytes) -> Result<Option<Bytes>, String> {
        let text = written.get();
        if text == "null" {
            return Ok(None);
        }
        let string = || {
            serde_json::from_str::<String>(text)
                .map_err(|_| format!("must be a string because its format is {}", self.name()))
        };
        match self {
            Format::Json | Format::Schema => Ok(Some(body.slice_ref(text.as_bytes()))),
            Format::Text => Ok(Some(Bytes::from(string()?))),
            Format::Base64 => match STANDARD.decode(string()?) {
                Ok(bytes) => Ok(Some(Bytes::from(bytes))),
                Err(error) => Err(format!("is not base64: {error}")),
            },
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Format::Text => "text",
            Format::Json => "json",
            Format::Base64 => "base64",
            Format::Schema => "schema",
        }
    }

    /// Renders stored bytes as JSON.
    pub fn show(self, stored: Option<&[u8]>) -> Rendered {
        let Some(stored) = stored else {
            return Rendered::default();
        };
        let shown = match self {
            Format::Base64 => Ok(raw(&STANDARD.encode(stored))),
            Format::Text => std::str::from_utf8(stored)
                .map(raw)
                .map_err(|_| "the bytes are not UTF-8".to_owned()),
            Format::Json | Format::Schema => {
                verbatim(stored).map_err(|error| format!("the bytes are not JSON: {error}"))
            }
        };
        match shown {
            Ok(value) => Rendered::json(value),
            Err(error) => Rendered::bytes(stored, error),
        }
    }
}

/// The schema of a key or value. A write needs only some of the fields, and uses the latest version of the topic's subject by default.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordSchema {
    pub id: Option<i32>,
    pub subject: Option<String>,
    pub version: Option<i32>,
    /// The full name of a Protobuf message. A write uses the file's first by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// A rendered key or value. All fields are `None` for null.
#[derive(Debug, Default)]
pub struct Rendered {
    pub value: Option<Box<RawValue>>,
    pub error: Option<String>,
    /// The error is not about these bytes, which may be valid.
    pub(crate) is_unchecked: bool,
    pub base64: Option<String>,
    /// The format that `auto` has chosen.
    pub format: Option<Format>,
    pub schema: Option<Box<RecordSchema>>,
}

impl Rendered {
    /// Renders bytes as JSON if they are JSON, and otherwise like [`Rendered::text_or_base64`].
    pub fn detected(stored: &[u8]) -> Self {
        // JSON's null would look like a tombstone.
        match verbatim(stored).ok().filter(|json| json.get() != "null") {
            Some(json) => Rendered::json(json).labelled(Format::Json),
            None => Rendered::text_or_base64(stored),
        }
    }

    /// Small binary numbers are valid UTF-8, so control characters also rule out text.
    pub fn text_or_base64(stored: &[u8]) -> Self {
        let is_binary = |letter: char| letter.is_ascii_control() && !"\t\n\r\x1b".contains(letter);
        match std::str::from_utf8(stored)
            .ok()
            .filter(|text| !text.contains(is_binary))
        {
            Some(text) => Rendered::text(text).labelled(Format::Text),
            None => Rendered::text(&STANDARD.encode(stored)).labelled(Format::Base64),
        }
    }

    pub(crate) fn labelled(mut self, format: Format) -> Self {
        self.format = self.value.is_some().then_some(format);
        self
    }

    pub(crate) fn json(value: Box<RawValue>) -> Self {
        Rendered {
            value: Some(value),
            ..Rendered::default()
        }
    }

    pub fn text(text: &str) -> Self {
        Rendered::json(raw(text))
    }

    /// Bytes that cannot be rendered, with the reason.
    pub fn bytes(bytes: &[u8], error: String) -> Self {
        Rendered {
            error: Some(error),
            base64: Some(STANDARD.encode(bytes)),
            ..Rendered::default()
        }
    }

    /// Bytes that no serde or schema has tried, with the reason.
    pub(crate) fn unchecked(bytes: &[u8], error: String) -> Self {
        Rendered {
            is_unchecked: true,
            ..Rendered::bytes(bytes, error)
        }
    }
}

/// The content of a JSON string, or any other JSON as it is written.
pub fn plain_text(json: &RawValue) -> Cow<'_, str> {
    let string = json
        .get()
        .starts_with('"')
        .then(|| serde_json::from_str(json.get()).ok());
    string.flatten().map_or(Cow::Borrowed(json.get()), Cow::Owned)
}

/// In JSON, a line break can only be whitespace.
pub(crate) fn push_on_one_line(out: &mut String, json: &str) {
    // A search for one character skips many bytes at a time, and one for either of two does not.
    out.extend(json.split('\n').flat_map(|line| line.split('\r')));
}

fn raw(text: &str) -> Box<RawValue> {
    to_raw_value(text).expect("a string is JSON")
}

/// The stored JSON without surrounding whitespace.
fn verbatim(stored: &[u8]) -> Result<Box<RawValue>, serde_json::Error> {
    serde_json::from_slice::<&RawValue>(stored).map(ToOwned::to_owned)
}

pub(crate) fn is_json(bytes: impl AsRef<[u8]>) -> bool {
    std::str::from_utf8(bytes.as_ref()).is_ok_and(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXACT: &[&str] = &[
        "9223372036854775807",
        "-18446744073709551616",
        "1e400",
        "0.10",
        "1E+2",
        r#"{"a":1,"a":2}"#,
        r#"{ "b" : [ 1 , 2 ],  "a":null }"#,
        r#""\u00e4\ud83d\ude00 \/ \u0000""#,
        "\"\\ud800\"",
        "[1,\n 2]",
        "true",
    ];

    #[test]
    fn json_is_stored_and_shown_exactly_as_it_was_sent() {
        for text in EXACT {
            let body = Bytes::from(format!("  {text} "));
            let written: &RawValue = serde_json::from_slice(&body).unwrap();
            let stored = Format::Json.bytes(written, &body).unwrap().unwrap();
            assert_eq!(stored, text.as_bytes());
            let shown = Format::Json.show(Some(&stored));
            assert_eq!(shown.value.unwrap().get(), *text);
        }
    }

    #[test]
    fn what_has_not_the_form_is_shown_in_base64_with_the_reason() {
        for (format, stored) in [
            (Format::Json, &b"{"[..]),
            (Format::Json, b""),
            (Format::Json, b"1 2"),
            (Format::Json, b"\"\xff\""),
            (Format::Text, b"\xff\xfe"),
        ] {
            let shown = format.show(Some(stored));
            assert!(shown.value.is_none() && shown.error.is_some(), "{stored:?}");
            assert_eq!(STANDARD.decode(shown.base64.unwrap()).unwrap(), stored);
        }
    }

    #[test]
    fn null_is_no_value_in_every_format_and_back() {
        let body = Bytes::from_static(b"null");
        let written: &RawValue = serde_json::from_slice(&body).unwrap();
        for format in [Format::Text, Format::Json, Format::Base64] {
            assert_eq!(format.bytes(written, &body), Ok(None));
            let shown = format.show(None);
            assert!(shown.value.is_none() && shown.error.is_none() && shown.base64.is_none());
        }
    }

    #[test]
    fn text_and_base64_have_to_be_strings() {
        let body = Bytes::from_static(b"7");
        let written: &RawValue = serde_json::from_slice(&body).unwrap();
        for format in [Format::Text, Format::Base64] {
            assert!(format.bytes(written, &body).is_err());
        }
        let body = Bytes::from_static(b"\"!\"");
        let written: &RawValue = serde_json::from_slice(&body).unwrap();
        assert!(Format::Base64.bytes(written, &body).is_err());
        assert_eq!(Format::Text.bytes(written, &body), Ok(Some(Bytes::from_static(b"!"))));
    }
}
