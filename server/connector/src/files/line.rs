//! A record as one line of JSON, in the form of `topic export --records`, which `topic load --records` reads.
//!
//! ```text
//! {"partition":0,"offset":7,"timestamp":1,"key":"a","key_format":"text","value":{"n":1},"value_format":"json","headers":[]}
//! ```
//! Only a missing key or value is null. An object or a list is embedded without its line breaks, because a query must find its
//! fields. An export keeps those as text. Other stored JSON is embedded only if it fits on the line unchanged.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use model::record_batch::{Record, RecordHeader};
use model::{Offset, PartitionIndex};
use serde::Serialize;
use serde_json::value::RawValue;

/// [`offset_in`] needs no more of a line.
pub(super) const HEAD_BYTES_MAX: usize = 64;
const OFFSET_FIELD: &str = ",\"offset\":";

pub struct Line<'a> {
    pub partition: PartitionIndex,
    pub record: &'a Record,
    pub key: Option<Field<'a>>,
    pub value: Option<Field<'a>>,
}

/// A key or a value.
#[derive(Clone, Copy)]
pub enum Field<'a> {
    StoredKey(&'a [u8]),
    StoredValue(&'a [u8]),
    /// What a serde or a schema has made of it. Its white space means nothing.
    Decoded(&'a [u8]),
    /// What a key serde has made of it, which has a string without quotes unless it would look like other JSON.
    TypedKey(&'a [u8]),
}

impl Line<'_> {
    /// With its line break.
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"{\"partition\":");
        write_json(out, &self.partition.get());
        out.extend_from_slice(OFFSET_FIELD.as_bytes());
        write_json(out, &self.record.offset.get());
        out.extend_from_slice(b",\"timestamp\":");
        write_json(out, &self.record.timestamp.millis());

        write_field(out, "key", self.key);
        write_field(out, "value", self.value);

        out.extend_from_slice(b",\"headers\":[");
        for (index, header) in self.record.headers.iter().enumerate() {
            if index > 0 {
                out.push(b',');
            }
            write_header(out, header);
        }
        out.extend_from_slice(b"]}\n");
    }
}

impl Field<'_> {
    /// Returns the name of the format that it has chosen.
    fn write(self, out: &mut Vec<u8>) -> &'static str {
        let (Field::StoredKey(bytes) | Field::StoredValue(bytes) | Field::Decoded(bytes) | Field::TypedKey(bytes)) =
            self;
        let Ok(text) = std::str::from_utf8(bytes) else {
            write_base64(out, bytes);
            return "base64";
        };

        let json = match self {
            Field::StoredKey(_) => None,
            Field::StoredValue(_) => {
                json_in(text).filter(|json| json.len() == text.len() || json.starts_with(['{', '[']))
            }
            Field::Decoded(_) | Field::TypedKey(_) => json_in(text),
        };
        if let Some(json) = json {
            write_on_one_line(out, json);
            return "json";
        }

        // Small binary numbers are valid UTF-8.
        let is_binary = |byte: &u8| byte.is_ascii_control() && !b"\t\n\r\x1b".contains(byte);
        if bytes.iter().any(is_binary) {
            write_base64(out, bytes);
            return "base64";
        }

        write_json(out, text);
        if matches!(self, Field::TypedKey(_)) {
            "json"
        } else {
            "text"
        }
    }
}

/// The offset of the line that begins with these bytes.
pub(super) fn offset_in(head: &[u8]) -> Option<Offset> {
    let start = memchr::memmem::find(head, OFFSET_FIELD.as_bytes())? + OFFSET_FIELD.len();
    let digits = head[start..].split(|byte| *byte == b',').next()?;
    Offset::from_wire(std::str::from_utf8(digits).ok()?.parse().ok()?)
}

fn write_field(out: &mut Vec<u8>, name: &str, field: Option<Field<'_>>) {
    write_all(out, [",\"", name, "\":"]);
    match field {
        Some(field) => {
            let format = field.write(out);
            write_all(out, [",\"", name, "_format\":\"", format, "\""]);
        }
        None => out.extend_from_slice(b"null"),
    }
}

fn write_header(out: &mut Vec<u8>, header: &RecordHeader) {
    out.extend_from_slice(b"{\"name\":");
    write_json(out, &String::from_utf8_lossy(&header.key));
    if std::str::from_utf8(&header.key).is_err() {
        out.extend_from_slice(b",\"name_base64\":");
        write_base64(out, &header.key);
    }

    let text = header
        .value
        .as_deref()
        .and_then(|value| std::str::from_utf8(value).ok());
    out.extend_from_slice(b",\"value\":");
    write_json(out, &text);
    if let Some(binary) = header.value.as_deref().filter(|_| text.is_none()) {
        out.extend_from_slice(b",\"value_base64\":");
        write_base64(out, binary);
    }
    out.push(b'}');
}

/// Without the white space around it. JSON's null would look like a tombstone.
fn json_in(text: &str) -> Option<&str> {
    let json = serde_json::from_str::<&RawValue>(text).ok()?.get();
    (json != "null" && !has_lone_surrogate(json.as_bytes())).then_some(json)
}

/// JavaScript writes one if it cuts a text inside an emoji. DuckDB would refuse the whole file for it.
fn has_lone_surrogate(json: &[u8]) -> bool {
    let unit_at = |at: usize| {
        let digits = json.get(at..at + 6)?.strip_prefix(b"\\u")?;
        u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
    };

    let mut escape_end = 0;
    for at in memchr::memchr_iter(b'\\', json) {
        if at < escape_end {
            continue;
        }
        escape_end = match unit_at(at) {
            Some(0xd800..=0xdbff) if matches!(unit_at(at + 6), Some(0xdc00..=0xdfff)) => at + 12,
            Some(0xd800..=0xdfff) => return true,
            _ => at + 2,
        };
    }
    false
}

fn has_line_break(json: &str) -> bool {
    memchr::memchr2(b'\n', b'\r', json.as_bytes()).is_some()
}

/// In JSON, a line break can only be white space.
fn write_on_one_line(out: &mut Vec<u8>, json: &str) {
    if has_line_break(json) {
        write_all(out, json.split(['\n', '\r']));
    } else {
        out.extend_from_slice(json.as_bytes());
    }
}

fn write_base64(out: &mut Vec<u8>, bytes: &[u8]) {
    out.push(b'"');
    let start = out.len();
    out.resize(start + bytes.len().div_ceil(3) * 4, 0);
    STANDARD
        .encode_slice(bytes, &mut out[start..])
        .expect("it has room for the padded text");
    out.push(b'"');
}

fn write_json<T: Serialize + ?Sized>(out: &mut Vec<u8>, plain: &T) {
    serde_json::to_writer(out, plain).expect("a number or a text is JSON");
}

fn write_all<'a>(out: &mut Vec<u8>, texts: impl IntoIterator<Item = &'a str>) {
    for text in texts {
        out.extend_from_slice(text.as_bytes());
    }
}

#[cfg(test)]
pub(super) mod tests {
    use bytes::Bytes;
    use model::Timestamp;
    use proptest::prelude::*;

    use super::*;

    pub(in crate::files) fn record(offset: i64, value: &[u8]) -> Record {
        Record {
            offset: Offset::new(offset),
            timestamp: Timestamp::from_millis(5),
            key: None,
            value: Some(Bytes::copy_from_slice(value)),
            headers: Vec::new(),
        }
    }

    pub(in crate::files) fn line_of(record: &Record) -> Line<'_> {
        Line {
            partition: PartitionIndex::new(i32::MAX),
            record,
            key: record.key.as_deref().map(Field::StoredKey),
            value: record.value.as_deref().map(Field::StoredValue),
        }
    }

    fn text_of(record: &Record) -> String {
        let mut out = Vec::new();
        line_of(record).write(&mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn a_line_keeps_its_form() {
        let header = |key: &'static [u8], value: Option<&'static [u8]>| RecordHeader {
            key: key.into(),
            value: value.map(Into::into),
        };
        let tombstone = Record {
            key: Some("7".into()),
            value: None,
            headers: vec![
                header(b"a", Some(b"b")),
                header(b"a", None),
                header(b"\xff", Some(b"\xfe")),
            ],
            ..record(i64::MAX, b"")
        };

        let line = text_of(&tombstone);
        let expected = concat!(
            r#"{"partition":2147483647,"offset":9223372036854775807,"timestamp":5,"key":"7","key_format":"text","value":null,"#,
            r#""headers":[{"name":"a","value":"b"},{"name":"a","value":null},"#,
            "{\"name\":\"\u{fffd}\",\"name_base64\":\"/w==\",\"value\":null,\"value_base64\":\"/g==\"}]}\n"
        );
        assert_eq!(line, expected);
        assert_eq!(offset_in(&line.as_bytes()[..HEAD_BYTES_MAX]), Some(tombstone.offset));
    }

    #[test]
    fn a_field_is_json_only_if_nothing_but_the_layout_is_lost() {
        for (field, expected) in [
            (Field::StoredValue(br#"{"a": 1.50}"#), r#"json {"a": 1.50}"#),
            (Field::StoredValue(b"[\n1]"), "json [1]"),
            (Field::StoredValue(b"1 "), r#"text "1 ""#),
            (Field::StoredValue(b"null"), r#"text "null""#),
            (Field::StoredValue(b""), r#"text """#),
            (Field::StoredValue(b"\0\0\0\x07"), r#"base64 "AAAABw==""#),
            (
                Field::StoredValue(br#""\ud83d\ude00\\ud83d""#),
                r#"json "\ud83d\ude00\\ud83d""#,
            ),
            (Field::StoredValue(br#""\ud83d""#), r#"text "\"\\ud83d\"""#),
            (Field::Decoded(b" [\r\n1]\n"), "json [1]"),
            (Field::TypedKey(b"ada"), r#"json "ada""#),
            (Field::TypedKey(b"42"), "json 42"),
        ] {
            let mut out = Vec::new();
            let format = field.write(&mut out);
            assert_eq!(format!("{format} {}", String::from_utf8(out).unwrap()), expected);
        }
    }

    proptest! {
        #[test]
        fn any_value_can_be_restored_from_its_line(
            value in prop_oneof![any::<Vec<u8>>(), r#"[ \n]?[\["]?(\\ud83d|\\ude00|\\|1|,|\r|é){0,4}[\]"]?"#.prop_map(String::into_bytes)],
        ) {
            #[derive(serde::Deserialize)]
            struct Parsed<'a> {
                #[serde(borrow)]
                value: &'a RawValue,
                value_format: &'a str,
            }
            let line = text_of(&record(0, &value));
            prop_assert_eq!(line.find(['\n', '\r']), Some(line.len() - 1));

            let parsed: Parsed<'_> = serde_json::from_str(&line).unwrap();
            let string = || serde_json::from_str::<String>(parsed.value.get()).unwrap();
            let restored = match parsed.value_format {
                "json" => parsed.value.get().into(),
                "text" => string().into_bytes(),
                _ => STANDARD.decode(string()).unwrap(),
            };
            let mut expected = value.clone();
            if parsed.value_format == "json" {
                expected = value.trim_ascii().to_vec();
                expected.retain(|byte| !b"\r\n".contains(byte));
            }
            prop_assert_eq!(restored, expected);
        }
    }
}
