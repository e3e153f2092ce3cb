//! Record batches in format version 2 (KIP-98), used both on the network and on disk.
//!
//! ```text
//!  0 base offset            i64   ┐ what a broker may change without touching the checksum
//!  8 batch length           i32   │ (counts from byte 12)
//! 12 partition leader epoch i32   │
//! 16 magic                  i8    │ 2
//! 17 checksum               u32   ┘ CRC-32C of everything from byte 21 on
//! 21 attributes             i16     compression 0..2, append time 3, transactional 4, control 5, delete horizon 6
//! 23 last offset delta      i32
//! 27 base timestamp         i64
//! 35 max timestamp          i64
//! 43 producer id            i64
//! 51 producer epoch         i16
//! 53 base sequence          i32
//! 57 record count           i32
//! 61 records, compressed as one block
//! ```
//!
//! All input is untrusted. Parsing returns a value or a [`BatchError`] and never panics. Allocations are bounded by the
//! input size or the caller's [`DecompressionLimit`].

mod builder;
mod chunks;
mod compression;
mod header;
mod lz4_frame;
mod prefix;
mod reader;
mod short_record;
mod varint;
mod walk;

pub use builder::{BatchBuilder, BatchOptions, BatchProducer, put_content};
pub use compression::{Compression, DecompressionLimit, Decompressor, compress, decompress};
pub use header::{
    Attributes, BASE_OFFSET_AT, Batch, BatchHeader, BatchMut, Batches, CHECKSUMMED_FROM, HEADER_BYTES,
    LENGTH_PREFIX_BYTES, MAGIC, TimestampType,
};
pub use prefix::Prefixes;
pub use reader::{ControlType, HeaderView, Headers, Record, RecordHeader, RecordReader, RecordView, Records, records};
pub use walk::{RECORDS_LISTED_MAX, Walk, keyless_records, records_with_timestamp, walk, walk_noting_prefixes};

/// An invalid record batch.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    #[error("batch is truncated: {needed} bytes needed, {available} available")]
    Truncated { needed: usize, available: usize },
    #[error("unsupported batch format version {0}; expected 2")]
    Magic(i8),
    #[error("batch length {0} is smaller than the batch header")]
    Length(i32),
    #[error("checksum is {computed:#010x}, but the header has {stored:#010x}")]
    Checksum { stored: u32, computed: u32 },
    #[error("base offset {0} is negative")]
    BaseOffset(i64),
    #[error("last offset delta {0} is negative")]
    LastOffsetDelta(i32),
    #[error("batch offsets exceed 2^63 - 1")]
    OffsetOverflow,
    #[error("record count {0} is negative")]
    RecordCount(i32),
    #[error("unknown compression code {0}")]
    UnknownCompression(u8),
    #[error("record {index} is malformed: {what}")]
    Record { index: i32, what: &'static str },
    #[error("trailing bytes after the last of {0} records")]
    TrailingBytes(i32),
    #[error("compressed records cannot be read: {0}")]
    Compressed(String),
    #[error("records are larger than {limit} bytes when decompressed")]
    DecompressedTooLarge { limit: usize },
    #[error("a batch cannot hold this record: {0}")]
    Unbuildable(&'static str),
}

#[cfg(test)]
mod tests;
