//! Decompresses a payload in chunks to validate a produced batch. Stored batches are read by the more lenient
//! decompressor in `compression`.
//!
//! Only one chunk is in memory at a time. Each thread reuses its chunk buffer and its zstd context, because setting them
//! up can cost more than decompressing a small batch. Leftover data from earlier batches does not affect results.

use std::cell::Cell;
use std::io::Read;

use flate2::bufread::GzDecoder;
use zstd::zstd_safe::{DCtx, InBuffer, OutBuffer, ResetDirective, get_error_name};

use super::compression::{SnappyReader, room, unreadable};
use super::lz4_frame::Lz4Frame;
use super::{BatchError, Compression, DecompressionLimit};

/// The chunk size for gzip and zstd. For lz4 and snappy a chunk is one block.
const CHUNK_BYTES: usize = 128 << 10;
/// A buffer or a zstd context that has grown beyond this is freed instead of reused.
const REUSED_BYTES_MAX: usize = 5 << 20;

thread_local! {
    static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
    static ZSTD_CONTEXT: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
}

pub(super) struct Chunks<'a> {
    /// `None` after the end of the payload.
    decoder: Option<Decoder<'a>>,
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    produced_bytes: usize,
    limit: usize,
}

enum Decoder<'a> {
    Gzip(Box<GzDecoder<&'a [u8]>>),
    Snappy(SnappyReader<'a>),
    Lz4(Lz4Frame<'a>),
    Zstd(ZstdFrames<'a>),
}

impl<'a> Chunks<'a> {
    /// Returns `None` if the payload is not compressed.
    pub(super) fn open(
        compression: Compression,
        payload: &'a [u8],
        limit: DecompressionLimit,
    ) -> Result<Option<Self>, BatchError> {
        let decoder = match compression {
            Compression::None => return Ok(None),
            Compression::Gzip => Decoder::Gzip(Box::new(GzDecoder::new(payload))),
            Compression::Snappy => Decoder::Snappy(SnappyReader::new(payload, limit.get())),
            Compression::Lz4 => Decoder::Lz4(Lz4Frame::open(payload)?),
            Compression::Zstd => Decoder::Zstd(ZstdFrames::open(payload)?),
        };
        Ok(Some(Chunks {
            decoder: Some(decoder),
            buffer: BUFFER.take(),
            start: 0,
            end: 0,
            produced_bytes: 0,
            limit: limit.get(),
        }))
    }

    /// The unread bytes of the current chunk. Empty only at the end of the payload.
    #[inline]
    pub(super) fn unread(&mut self) -> Result<&[u8], BatchError> {
        if self.start == self.end {
            self.refill()?;
        }
        Ok(&self.buffer[self.start..self.end])
    }

    /// Marks the first `bytes` of [`Chunks::unread`] as read.
    #[inline]
    pub(super) fn consume(&mut self, bytes: usize) {
        self.start += bytes;
    }

    pub(super) fn produced_bytes(&self) -> usize {
        self.produced_bytes
    }

    /// Each turn of the loop consumes input, so the size of the payload bounds it.
    fn refill(&mut self) -> Result<(), BatchError> {
        (self.start, self.end) = (0, 0);
        while self.end == 0
            && let Some(decoder) = &mut self.decoder
        {
            match decoder.next_chunk(&mut self.buffer)? {
                Some(size) => self.end = size,
                None => self.release_decoder(),
            }
        }
        self.produced_bytes += self.end;
        if self.produced_bytes > self.limit {
            return Err(BatchError::DecompressedTooLarge { limit: self.limit });
        }
        Ok(())
    }

    fn release_decoder(&mut self) {
        if let Some(Decoder::Zstd(frames)) = self.decoder.take()
            && frames.context.sizeof() <= REUSED_BYTES_MAX
        {
            ZSTD_CONTEXT.set(Some(frames.context));
        }
    }
}

impl Drop for Chunks<'_> {
    fn drop(&mut self) {
        self.release_decoder();
        if self.buffer.capacity() <= REUSED_BYTES_MAX {
            BUFFER.set(std::mem::take(&mut self.buffer));
        }
    }
}

impl Decoder<'_> {
    /// Writes the next chunk to the front of `buffer` and returns its size, or `None` at the end.
    fn next_chunk(&mut self, buffer: &mut Vec<u8>) -> Result<Option<usize>, BatchError> {
        match self {
            Decoder::Gzip(decoder) => {
                let size = decoder
                    .read(room(buffer, CHUNK_BYTES))
                    .map_err(|error| unreadable(&error))?;
                // librdkafka reads only the first member and silently drops the records of the others.
                if size == 0 && !decoder.get_ref().is_empty() {
                    return Err(BatchError::Compressed(
                        "gzip data must be one member with no bytes after it".to_owned(),
                    ));
                }
                Ok((size > 0).then_some(size))
            }
            Decoder::Snappy(reader) => reader.decompress_block(buffer),
            Decoder::Lz4(frame) => frame.next_block(buffer),
            Decoder::Zstd(frames) => frames.next_chunk(room(buffer, CHUNK_BYTES)),
        }
    }
}

/// One or more zstd frames. The context refuses windows above 128 MiB, which is zstd's default.
struct ZstdFrames<'a> {
    context: DCtx<'static>,
    rest: &'a [u8],
    is_frame_complete: bool,
}

impl<'a> ZstdFrames<'a> {
    fn open(payload: &'a [u8]) -> Result<Self, BatchError> {
        let mut context = ZSTD_CONTEXT.take().unwrap_or_default();
        context.reset(ResetDirective::SessionOnly).map_err(zstd_error)?;
        Ok(ZstdFrames {
            context,
            rest: payload,
            is_frame_complete: false,
        })
    }

    fn next_chunk(&mut self, buffer: &mut [u8]) -> Result<Option<usize>, BatchError> {
        if self.is_frame_complete && self.rest.is_empty() {
            return Ok(None);
        }
        let (mut input, mut output) = (InBuffer::around(self.rest), OutBuffer::around(buffer));
        let wanted = self.context.decompress_stream(&mut output, &mut input);
        self.is_frame_complete = wanted.map_err(zstd_error)? == 0;
        if input.pos() == 0 && output.pos() == 0 && !self.is_frame_complete {
            return Err(BatchError::Compressed("zstd frame is truncated".to_owned()));
        }
        self.rest = &self.rest[input.pos()..];
        Ok(Some(output.pos()))
    }
}

fn zstd_error(code: usize) -> BatchError {
    BatchError::Compressed(get_error_name(code).to_owned())
}
