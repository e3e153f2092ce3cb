//! Writes a certificate's subject as Java does (RFC 2253), because ACLs and mapping rules for Kafka contain that text.

use std::fmt::Write as _;

use x509_parser::asn1_rs::Tag;
use x509_parser::prelude::{AttributeTypeAndValue, X509Name};

/// Any other attribute, such as `emailAddress`, is written as its number and the hex of its value.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

pub(crate) fn rfc_2253(name: &X509Name<'_>) -> String {
    let mut parts = Vec::from_iter(
        name.iter()
            .map(|part| Vec::from_iter(part.iter().map(attribute)).join("+")),
    );
    parts.reverse();
    parts.join(",")
}

/// Encodes one DER value.
pub(crate) fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len().to_be_bytes();
    let length = &length[content.len().leading_zeros() as usize / 8..];
    let head = match content.len() {
        short @ 0..0x80 => vec![tag, short as u8],
        _ => [&[tag, 0x80 | length.len() as u8], length].concat(),
    };
    [&head, content].concat()
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let (number, value) = (attribute.attr_type().to_id_string(), attribute.attr_value());
    let keyword = KEYWORDS
        .iter()
        .find(|(it, _)| *it == number)
        .map(|(_, keyword)| *keyword);
    let text = match value.tag() {
        Tag::PrintableString | Tag::Utf8String | Tag::Ia5String => String::from_utf8(value.data.to_vec()).ok(),
        Tag::TeletexString => Some(value.data.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            let units = value.data.as_chunks().0.iter().copied().map(u16::from_be_bytes);
            String::from_utf16(&Vec::from_iter(units)).ok()
        }
        _ => None,
    };
    if let Some((keyword, text)) = keyword.zip(text) {
        return format!("{keyword}={}", escaped(&text));
    }
    let mut written = format!("{}=#", keyword.unwrap_or(&number));
    for byte in der(value.tag().0 as u8, value.data) {
        let _ = write!(written, "{byte:02x}");
    }
    written
}

fn escaped(text: &str) -> String {
    let blank = [' ', '\r'];
    let inner = text.len() - text.trim_start_matches(blank).len()..text.trim_end_matches(blank).len();
    let mut escaped = String::new();
    for (at, character) in text.char_indices() {
        match character {
            '\0' => escaped += "\\00",
            _ if ",=+<>#;\"\\".contains(character) || !inner.contains(&at) => escaped.extend(['\\', character]),
            _ => escaped.push(character),
        }
    }
    escaped
}
