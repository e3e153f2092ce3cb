//! The header fields of a corrupt batch that help to find the next batch. Any of them may be wrong.

use std::io;

use model::record_batch::HEADER_BYTES;

use crate::disk::{File, read_exact_at};

const LENGTH_AT: usize = 8;
const LENGTH_PREFIX_BYTES: u64 = 12;
const MAGIC_AT: usize = 16;
const MAGIC: u8 = 2;
const CHECKSUM_AT: usize = 17;
const CHECKSUMMED_FROM: u64 = 21;
const LAST_OFFSET_DELTA_AT: usize = 23;
const READ_BYTES_MAX: usize = 16 << 10;

#[derive(Clone)]
pub(super) struct CorruptBatch {
    /// The file position after the batch, according to its length.
    pub(super) end: Option<u64>,
    /// The offset after the batch, according to its base offset and last offset delta.
    pub(super) next_offset: Option<i64>,
    /// The magic byte is wrong, so the length and the checksum around it may both be lost.
    pub(super) is_header_overwritten: bool,
    stored_checksum: Option<u32>,
    /// The checksum of the batch's bytes up to `checked_to`.
    checksum: u32,
    checked_to: u64,
}

impl CorruptBatch {
    /// `header` holds the bytes at `position`. It is shorter than a header at the end of a file.
    pub(super) fn new(position: u64, header: &[u8]) -> Self {
        let field = |at: usize| header.get(at..)?.first_chunk::<4>().copied();
        let base = header.first_chunk::<8>().copied().map(i64::from_be_bytes);
        let delta = field(LAST_OFFSET_DELTA_AT).map(i32::from_be_bytes);
        CorruptBatch {
            end: field(LENGTH_AT)
                .and_then(|length| u64::try_from(i32::from_be_bytes(length)).ok())
                .map(|length| position + LENGTH_PREFIX_BYTES + length)
                .filter(|end| *end >= position + HEADER_BYTES as u64),
            next_offset: base
                .zip(delta)
                .and_then(|(base, delta)| base.checked_add(i64::from(delta) + 1)),
            is_header_overwritten: header.get(MAGIC_AT) != Some(&MAGIC),
            stored_checksum: field(CHECKSUM_AT).map(u32::from_be_bytes),
            checksum: 0,
            checked_to: position + CHECKSUMMED_FROM,
        }
    }

    /// Whether the checksum matches if the batch ends at `position`. Positions must ascend, so that each byte is read once.
    pub(super) fn ends_at<F: File>(&mut self, file: &F, position: u64) -> io::Result<bool> {
        let mut buffer = [0; READ_BYTES_MAX];
        while self.checked_to < position {
            let size = (position - self.checked_to).min(READ_BYTES_MAX as u64);
            let bytes = &mut buffer[..size as usize];
            read_exact_at(file, bytes, self.checked_to)?;
            self.checksum = model::checksum::crc32c_append(self.checksum, bytes);
            self.checked_to += size;
        }
        Ok(self.checked_to == position && self.stored_checksum == Some(self.checksum))
    }
}
