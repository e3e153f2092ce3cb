//! The positions of length and count fields in an encoded message, for tests that corrupt them.
//!
//! Decode with [`crate::Reader::traced`]. [`crate::Reader::trace`] then lists the length fields in order.

/// The kind of item that a length field describes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LengthKind {
    String,
    Bytes,
    Array,
    TaggedFieldCount,
    TaggedFieldSize,
}

/// How a length field is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LengthEncoding {
    /// Big-endian, -1 for null.
    Int16,
    /// Big-endian, -1 for null.
    Int32,
    /// Unsigned varint of the length plus one, 0 for null.
    CompactVarint,
    /// Unsigned varint of the length itself.
    Varint,
}

/// A length or count within an encoded message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LengthField {
    /// The position of the first byte in the reader's input.
    pub position: usize,
    /// Bytes that the length field itself takes.
    pub width: usize,
    pub kind: LengthKind,
    pub encoding: LengthEncoding,
    /// The length or count found there; `None` for null.
    pub value: Option<usize>,
    /// Message and field that it belongs to.
    pub field: &'static str,
}
