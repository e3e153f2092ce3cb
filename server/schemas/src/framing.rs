//! How a record names its schema: in a prefix of its key or value, or in a header.
//!
//! ```text
//! by id      | 00 | id, 4 bytes   | Protobuf's message indexes |
//! by GUID    | 01 | MD5, 16 bytes | Protobuf's message indexes |
//! ```

use std::fmt;
use std::str::FromStr;

/// The MD5 of a schema's text, references, metadata and rules.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Guid(pub [u8; 16]);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SchemaKey {
    Id(i32),
    Guid(Guid),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Part {
    Key,
    Value,
}

/// A key or value that names a schema.
#[derive(Clone, Copy, Debug)]
pub struct Framed<'a> {
    pub key: SchemaKey,
    /// What follows the id in the header. `None` with a prefix, where the indexes are part of `rest`.
    pub(crate) in_header: Option<&'a [u8]>,
    pub(crate) rest: &'a [u8],
}

impl Part {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Part::Key => "key",
            Part::Value => "value",
        }
    }

    #[must_use]
    pub const fn header(self) -> &'static [u8] {
        match self {
            Part::Key => b"__key_schema_id",
            Part::Value => b"__value_schema_id",
        }
    }

    /// The subject of this part of a topic's records.
    #[must_use]
    pub fn subject(self, topic: &str) -> String {
        [topic, "-", self.name()].concat()
    }
}

impl<'a> Framed<'a> {
    /// `header` is the value of the last header that is named [`Part::header`]. `None` if no schema is named.
    #[inline]
    #[must_use]
    pub fn of(data: &'a [u8], header: Option<&'a [u8]>) -> Option<Self> {
        let (key, after) = match header.unwrap_or(data).split_first()? {
            (0, rest) => rest
                .split_first_chunk()
                .map(|(id, it)| (SchemaKey::Id(i32::from_be_bytes(*id)), it))?,
            (1, rest) => rest
                .split_first_chunk()
                .map(|(guid, it)| (SchemaKey::Guid(Guid(*guid)), it))?,
            _ => return None,
        };
        let (in_header, rest) = if header.is_some() {
            (Some(after), data)
        } else {
            (None, after)
        };
        Some(Framed { key, in_header, rest })
    }
}

impl fmt::Display for SchemaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaKey::Id(id) => write!(f, "schema {id}"),
            SchemaKey::Guid(guid) => write!(f, "schema {guid}"),
        }
    }
}

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = format!("{:032x}", u128::from_be_bytes(self.0));
        write!(
            f,
            "{}-{}-{}-{}-{}",
            &hex[..8],
            &hex[8..12],
            &hex[12..16],
            &hex[16..20],
            &hex[20..]
        )
    }
}

impl FromStr for Guid {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        u128::from_str_radix(&text.replace('-', ""), 16).map(|it| Guid(it.to_be_bytes()))
    }
}

/// Reads a zigzag varint, as Avro's numbers and Protobuf's message indexes are written.
#[inline(always)]
pub(crate) fn read_zigzag(bytes: &mut &[u8]) -> Option<i64> {
    let (raw, rest) = match **bytes {
        [low @ ..0x80, ref rest @ ..] => (u64::from(low), rest),
        [low, high @ ..0x80, ref rest @ ..] => (u64::from(low & 0x7f) | u64::from(high) << 7, rest),
        _ => read_long_varint(bytes)?,
    };
    *bytes = rest;
    Some((raw >> 1).cast_signed() ^ -(raw & 1).cast_signed())
}

#[inline(never)]
fn read_long_varint(mut bytes: &[u8]) -> Option<(u64, &[u8])> {
    Some((prost::encoding::decode_varint(&mut bytes).ok()?, bytes))
}

pub(crate) fn write_zigzag(out: &mut Vec<u8>, value: i64) {
    prost::encoding::encode_varint(((value << 1) ^ (value >> 63)).cast_unsigned(), out);
}
