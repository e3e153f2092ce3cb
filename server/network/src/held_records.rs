//! The records that a fetch has read into memory, and where each is stored.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use memory::{Account, Charge};

/// A response may have this much even if the budget is used up, so a read that has begun never waits for memory.
const GRANTED_BYTES_MIN: usize = 64 << 10;

/// The bytes of one read, as they are on the disk.
pub trait StoredRecords: Send + Sync {
    /// Fills `buffer` with what follows the first `skipped_bytes`.
    ///
    /// # Errors
    /// Any I/O error. Without `may_block`, [`io::ErrorKind::WouldBlock`] if they are not in the page cache.
    fn fill(&self, buffer: &mut [u8], skipped_bytes: usize, may_block: bool) -> io::Result<()>;
}

pub struct HeldRecords {
    charge: Charge,
    /// During a read, the charge also has the room for that.
    buffer_bytes: usize,
    reads: Vec<HeldRead>,
}

struct HeldRead {
    records: Bytes,
    stored: Arc<dyn StoredRecords>,
}

impl HeldRecords {
    #[must_use]
    pub fn new(account: Account) -> Self {
        HeldRecords {
            charge: account.charge(0),
            buffer_bytes: 0,
            reads: Vec::new(),
        }
    }

    /// Returns how many of `wanted_bytes` the next read may take. They are reserved until [`HeldRecords::end_read`].
    pub fn begin_read(&mut self, wanted_bytes: usize) -> usize {
        let granted = self.charge.fair_bytes().max(GRANTED_BYTES_MIN);
        let room = granted.saturating_sub(self.buffer_bytes).min(wanted_bytes);
        self.charge.set(self.buffer_bytes + room);
        room
    }

    /// `buffer_bytes` is the memory that the read has taken.
    pub fn end_read(&mut self, buffer_bytes: usize) {
        self.buffer_bytes += buffer_bytes;
        self.charge.set(self.buffer_bytes);
    }

    /// Lets the connection free `records`, or any part of them in the response, while its client is slow.
    pub fn note_stored(&mut self, records: Bytes, stored: Arc<dyn StoredRecords>) {
        self.reads.push(HeldRead { records, stored });
    }

    pub(crate) fn charge(&self) -> &Charge {
        &self.charge
    }

    /// Returns a function that finds where a piece of the encoded response is stored, and how many bytes of its read come before it.
    /// The encoder does not copy large fields, so the piece's address tells which read it belongs to.
    pub(crate) fn into_locator(mut self) -> impl Fn(&Bytes) -> Option<(Arc<dyn StoredRecords>, usize)> {
        self.reads.sort_unstable_by_key(|read| read.records.as_ptr());

        move |piece| {
            let after = self
                .reads
                .partition_point(|read| read.records.as_ptr() <= piece.as_ptr());
            let read = self.reads[..after].last()?;
            let skipped_bytes = piece.as_ptr().addr() - read.records.as_ptr().addr();
            (skipped_bytes + piece.len() <= read.records.len()).then(|| (read.stored.clone(), skipped_bytes))
        }
    }
}
