//! Reads an LZ4 frame block by block into the caller's buffer, and accepts only what every Kafka consumer can read.
//!
//! The frame decoder of `lz4_flex` allocates and clears its buffers for each frame. It also accepts linked blocks, legacy
//! frames and frames without an end mark, all of which stop a Java consumer.
//!
//! ```text
//! magic │ flags │ block size │ [content size] │ header checksum │ (length, block, [checksum])* │ 0 │ [content checksum]
//! ```

use std::hash::Hasher;

use twox_hash::XxHash32;

use super::BatchError;
use super::compression::{room, unreadable};

const MAGIC: u32 = 0x184d_2204;
/// Version 1 with independent blocks and no dictionary.
const REQUIRED_FLAGS: u8 = 0x60;
const BLOCK_CHECKSUMS: u8 = 0x10;
const CONTENT_SIZE: u8 = 0x08;
const CONTENT_CHECKSUM: u8 = 0x04;
/// Set in the length of a block that is not compressed.
const STORED: u32 = 1 << 31;
/// One byte of a block adds at most 255 to the length of a match.
const RATIO_MAX: usize = 255;

pub(super) struct Lz4Frame<'a> {
    rest: &'a [u8],
    block_bytes_max: usize,
    has_block_checksums: bool,
    content_bytes: Option<u64>,
    content_hasher: Option<XxHash32>,
    produced_bytes: u64,
}

impl<'a> Lz4Frame<'a> {
    pub(super) fn open(mut rest: &'a [u8]) -> Result<Self, BatchError> {
        require(
            u32::from_le_bytes(take(&mut rest)?) == MAGIC,
            "has a wrong magic number",
        )?;
        let descriptor = rest;
        let [flags, block_size] = take(&mut rest)?;
        require(
            flags & !(BLOCK_CHECKSUMS | CONTENT_SIZE | CONTENT_CHECKSUM) == REQUIRED_FLAGS,
            "must be version 1 with independent blocks and no dictionary",
        )?;
        require(
            matches!(block_size, 0x40 | 0x50 | 0x60 | 0x70),
            "has an invalid block size",
        )?;
        let content_bytes = match flags & CONTENT_SIZE {
            0 => None,
            _ => Some(u64::from_le_bytes(take(&mut rest)?)),
        };
        let [_, checksum, ..] = XxHash32::oneshot(0, &descriptor[..descriptor.len() - rest.len()]).to_le_bytes();
        require(take(&mut rest)? == [checksum], "has a wrong header checksum")?;
        Ok(Lz4Frame {
            rest,
            block_bytes_max: 1 << (8 + 2 * (block_size >> 4)),
            has_block_checksums: flags & BLOCK_CHECKSUMS != 0,
            content_bytes,
            content_hasher: (flags & CONTENT_CHECKSUM != 0).then(|| XxHash32::with_seed(0)),
            produced_bytes: 0,
        })
    }

    /// Decompresses the next block to the front of `buffer` and returns its size, or `None` at the end mark.
    pub(super) fn next_block(&mut self, buffer: &mut Vec<u8>) -> Result<Option<usize>, BatchError> {
        let word = u32::from_le_bytes(take(&mut self.rest)?);
        let length = (word & !STORED) as usize;
        if length == 0 {
            // Java takes an empty stored block for the end mark, but librdkafka does not.
            require(word == 0, "has an empty block")?;
            self.check_content()?;
            // librdkafka fails on such a batch and never gets past it.
            require(self.rest.is_empty(), "is followed by more bytes")?;
            return Ok(None);
        }
        require(
            length <= self.block_bytes_max,
            "has a block that exceeds the maximum block size",
        )?;
        let block = self.rest.split_off(..length).ok_or_else(|| invalid("is truncated"))?;
        if self.has_block_checksums {
            let stored = u32::from_le_bytes(take(&mut self.rest)?);
            require(stored == XxHash32::oneshot(0, block), "has a wrong block checksum")?;
        }
        let size = if word & STORED == 0 {
            let output = room(buffer, self.block_bytes_max.min(length * RATIO_MAX));
            lz4_flex::block::decompress_into(block, output).map_err(|error| unreadable(&error))?
        } else {
            room(buffer, length).copy_from_slice(block);
            length
        };
        if let Some(hasher) = &mut self.content_hasher {
            hasher.write(&buffer[..size]);
        }
        self.produced_bytes += size as u64;
        Ok(Some(size))
    }

    fn check_content(&mut self) -> Result<(), BatchError> {
        if let Some(hasher) = &self.content_hasher {
            let stored = u32::from_le_bytes(take(&mut self.rest)?);
            require(stored == hasher.finish_32(), "has a wrong content checksum")?;
        }
        // The reference implementation reads a content size of 0 as "unknown".
        let size_matches = |bytes| bytes == 0 || bytes == self.produced_bytes;
        require(self.content_bytes.is_none_or(size_matches), "has a wrong content size")
    }
}

fn take<const N: usize>(input: &mut &[u8]) -> Result<[u8; N], BatchError> {
    let (bytes, rest) = input.split_first_chunk().ok_or_else(|| invalid("is truncated"))?;
    *input = rest;
    Ok(*bytes)
}

fn require(holds: bool, fault: &str) -> Result<(), BatchError> {
    if holds { Ok(()) } else { Err(invalid(fault)) }
}

fn invalid(fault: &str) -> BatchError {
    BatchError::Compressed(format!("lz4 frame {fault}"))
}
