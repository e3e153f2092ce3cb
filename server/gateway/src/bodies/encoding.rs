//! Content encodings of request bodies (RFC 9110, 8.4), and byte order marks.

use std::io::Read;

use axum::http::header::CONTENT_ENCODING;
use axum::http::{HeaderMap, StatusCode};
use bytes::{Bytes, BytesMut};
use flate2::bufread::ZlibDecoder;
use ingest::Compression;

use super::{BodyMemory, unsupported};
use crate::problem::Problem;

/// How much is decompressed between two checks of the limits.
const STEP_BYTES: usize = 32 * 1024;

/// How a body is compressed.
#[derive(Clone, Copy, Debug)]
pub(super) enum ContentEncoding {
    Gzip,
    Deflate,
    Zstd,
}

impl ContentEncoding {
    /// `None` if the body is not compressed.
    pub(super) fn of(headers: &HeaderMap) -> Result<Option<Self>, Problem> {
        let values = headers.get_all(CONTENT_ENCODING).iter();
        let names: Vec<String> = values
            .flat_map(|value| value.as_bytes().split(|byte| *byte == b','))
            .map(|name| String::from_utf8_lossy(name).trim().to_ascii_lowercase())
            // Some clients put the character set into this header.
            .filter(|name| !matches!(name.as_str(), "" | "identity" | "utf-8" | "utf8"))
            .collect();
        match names.join(", ").as_str() {
            "" => Ok(None),
            "gzip" | "x-gzip" => Ok(Some(ContentEncoding::Gzip)),
            "deflate" => Ok(Some(ContentEncoding::Deflate)),
            "zstd" => Ok(Some(ContentEncoding::Zstd)),
            other => Err(unsupported(format!(
                "content-encoding `{other}` is not supported; use gzip, deflate, zstd or no encoding"
            ))),
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            ContentEncoding::Gzip => "gzip",
            ContentEncoding::Deflate => "deflate",
            ContentEncoding::Zstd => "zstd",
        }
    }

    /// Decompresses `body` to at most `limit` bytes. `memory` is charged as the output grows, and is returned with it.
    pub(super) async fn decode(
        self,
        body: Bytes,
        limit: usize,
        mut memory: BodyMemory,
    ) -> Result<(Bytes, BodyMemory), Problem> {
        let decoding = tokio::task::spawn_blocking(move || {
            let decoder = match self {
                ContentEncoding::Gzip => Compression::Gzip.decoder(&body[..]),
                ContentEncoding::Zstd => Compression::Zstd.decoder(&body[..]),
                ContentEncoding::Deflate => Ok(Box::new(ZlibDecoder::new(&body[..])) as _),
            };
            let decoder = decoder.map_err(|error| Problem::unavailable("overloaded", error.to_string()))?;
            Ok((read_all(decoder, self.name(), limit, &mut memory)?, memory))
        });
        decoding.await?
    }
}

fn read_all(mut decoder: impl Read, name: &str, limit: usize, memory: &mut BodyMemory) -> Result<Bytes, Problem> {
    let mut decoded = BytesMut::new();
    let mut step = vec![0; STEP_BYTES];
    loop {
        let count = decoder.read(&mut step).map_err(|error| {
            Problem::invalid(format!(
                "the body does not match its content-encoding `{name}`: {error}"
            ))
        })?;
        if count == 0 {
            return Ok(decoded.freeze());
        }
        if decoded.len() + count > limit {
            let detail = format!("the decompressed body is larger than the limit of {limit} bytes");
            return Err(Problem::of_status(StatusCode::PAYLOAD_TOO_LARGE, detail));
        }
        decoded.extend_from_slice(&step[..count]);
        tokio::runtime::Handle::current().block_on(memory.grow_to(decoded.len()))?;
    }
}

/// Removes a UTF-8 byte order mark (RFC 8259, 8.1), and names the encoding of a body that is clearly not UTF-8.
pub(super) fn utf8_text(body: Bytes) -> Result<Bytes, Problem> {
    match body[..] {
        [0xef, 0xbb, 0xbf, ..] => Ok(body.slice(3..)),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [b'{', 0, ..] | [0, b'{', ..] => {
            Err(unsupported("the body is encoded as UTF-16; JSON must be sent as UTF-8"))
        }
        [0x1f, 0x8b, ..] => Err(unsupported(
            "the body is compressed; send it with `content-encoding: gzip`",
        )),
        _ => Ok(body),
    }
}
