//! Recognises compressed and binary files by their first bytes.

use std::io::{self, BufRead, Read};

use flate2::bufread::MultiGzDecoder;
use memchr::memmem;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Compression {
    Gzip,
    Zstd,
}

impl Compression {
    /// Needs the first four bytes.
    #[must_use]
    pub fn of(head: &[u8]) -> Option<Self> {
        match head {
            [0x1f, 0x8b, 0x08, ..] => Some(Compression::Gzip),
            // pzstd begins with a skippable frame.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some(Compression::Zstd),
            _ => None,
        }
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Compression::Gzip => "gzip",
            Compression::Zstd => "zstd",
        }
    }

    /// The decoder reads concatenated files as one, and fails if the last is cut off.
    pub fn decoder<'a>(self, input: impl BufRead + Send + 'a) -> io::Result<Box<dyn Read + Send + 'a>> {
        Ok(match self {
            Compression::Gzip => Box::new(MultiGzDecoder::new(input)),
            Compression::Zstd => Box::new(zstd::Decoder::with_buffer(input)?),
        })
    }
}

const SIGNATURES: [(&[u8], &str); 13] = [
    (b"PAR1\x15", "a Parquet file"),
    (b"PAR1\0", "a Parquet file"),
    (b"ARROW1\0", "an Arrow file"),
    (b"Obj\x01", "an Avro file"),
    (b"\xd0\xcf\x11\xe0", "an Excel workbook"),
    (b"SQLite format 3\0", "an SQLite database"),
    (b"%PDF-", "a PDF file"),
    (b"\xfd7zXZ\0", "an xz file"),
    (b"7z\xbc\xaf\x27\x1c", "a 7z file"),
    (b"\x04\x22\x4d\x18", "an LZ4 file"),
    (b"\x89PNG", "a PNG image"),
    (b"\xff\xd8\xff", "a JPEG image"),
    (b"PK\x03\x04", "a zip file"),
];
const TAR_SIGNATURE_AT: usize = 257;

/// What kind of file this is, such as "a Parquet file", if it is a well-known one that is not text.
#[must_use]
pub fn binary_format(head: &[u8]) -> Option<&'static str> {
    let has_at = |at: usize, signature: &[u8]| head.get(at..).is_some_and(|rest| rest.starts_with(signature));
    let contains = |name: &str| memmem::find(head, name.as_bytes()).is_some();

    match Compression::of(head) {
        Some(Compression::Gzip) => return Some("a gzip file"),
        Some(Compression::Zstd) => return Some("a zstd file"),
        None => {}
    }
    if has_at(0, b"PK\x03\x04")
        && ["[Content_Types]", "docProps/", "xl/", ".spreadsheet"]
            .into_iter()
            .any(contains)
    {
        return Some("a workbook");
    }
    if has_at(0, b"BZh") && has_at(4, b"1AY&SY") {
        return Some("a bzip2 file");
    }
    if has_at(TAR_SIGNATURE_AT - 1, b"\0ustar") {
        return Some("a tar file");
    }

    let known = SIGNATURES.iter().find(|(signature, _)| head.starts_with(signature));
    known.map(|(_, name)| *name)
}
