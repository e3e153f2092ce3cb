//! Where the bytes of a read are stored, so that a caller can free them and read them again later.

use std::io;
use std::sync::{Arc, Weak};

use crate::disk::File;
use crate::segment::{Segment, Wait, fill};

/// It does not keep a deleted segment on the disk.
#[derive(Clone, Debug)]
pub struct ReadSource {
    segment: Weak<dyn LogFile>,
    position: u64,
    /// The memory that the read holds. It can be several times the size of its batches.
    pub buffer_bytes: usize,
}

/// A segment from the start of a read on. It stays readable after the segment is deleted.
pub struct SegmentBytes {
    segment: Arc<dyn LogFile>,
    position: u64,
}

/// Hides the type of the disk.
trait LogFile: Send + Sync {
    fn fill(&self, buffer: &mut [u8], position: u64, wait: Wait) -> io::Result<()>;
}

impl<F: File> LogFile for Segment<F> {
    fn fill(&self, buffer: &mut [u8], position: u64, wait: Wait) -> io::Result<()> {
        fill(&self.log, buffer, position, wait)
    }
}

impl ReadSource {
    pub(super) fn new<F: File>(segment: &Arc<Segment<F>>, position: u64, buffer_bytes: usize) -> Self {
        let segment = Arc::downgrade(segment);
        ReadSource {
            segment,
            position,
            buffer_bytes,
        }
    }

    /// `None` if the segment has been deleted or replaced since the read.
    #[must_use]
    pub fn open(&self) -> Option<SegmentBytes> {
        Some(SegmentBytes {
            segment: self.segment.upgrade()?,
            position: self.position,
        })
    }
}

impl SegmentBytes {
    /// Fills `buffer` with what follows the first `skipped_bytes`. It checks nothing: a truncation or a failing disk may have
    /// changed the bytes, so the caller must compare a checksum.
    ///
    /// # Errors
    /// Any I/O error, or [`io::ErrorKind::WouldBlock`] if the read must not wait and would.
    pub fn fill(&self, buffer: &mut [u8], skipped_bytes: usize, wait: Wait) -> io::Result<()> {
        self.segment.fill(buffer, self.position + skipped_bytes as u64, wait)
    }
}
