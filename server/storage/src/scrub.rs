//! Checks segments for corruption without waiting for a read, at a rate that the caller controls.
//!
//! Corrupt ranges are quarantined as if a reader had found them. No lock is held while a segment is read.

use std::io;
use std::ops::ControlFlow;
use std::sync::atomic::Ordering;

use model::Offset;

use crate::disk::Disk;
use crate::log_reader::{LogReader, ReadError};
use crate::quarantine::examine;
use crate::segment::Wait;

/// The result of one scrubber step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Scrubbed {
    /// The start offset of the next step, or the log end offset if nothing remains.
    pub next: Offset,
    pub bytes: u64,
    /// Whether new corruption was found.
    pub found: bool,
}

impl<D: Disk> LogReader<D> {
    /// Checks the segment that contains `from`, or the next one. Returns `None` if nothing remains. `pace` receives the
    /// bytes read since its last call, and may block or stop the check.
    ///
    /// # Errors
    /// Returns any I/O error. Corruption is not an error.
    pub fn scrub(
        &self,
        from: Offset,
        mut pace: impl FnMut(usize) -> ControlFlow<()>,
    ) -> Result<Option<Scrubbed>, ReadError> {
        let shared = self.shared();
        let segments = shared.segments.load_full();
        let first = segments
            .partition_point(|segment| segment.base_offset <= from)
            .saturating_sub(1);
        let log_end = self.log_end_offset();
        let Some(segment) = segments.get(first).filter(|_| from < log_end) else {
            return Ok(None);
        };
        let size = segment.size();
        let next = segment.limit().unwrap_or(log_end);
        let epochs = shared.with_epochs(Clone::clone);
        let mut has_transactions = false;
        let examined = examine(segment, next, &epochs, |header| {
            has_transactions |= header.attributes.is_transactional();
            match pace(header.size_bytes()) {
                ControlFlow::Continue(()) => Ok(()),
                ControlFlow::Break(()) => Err(io::ErrorKind::Interrupted.into()),
            }
        });
        let examined = match examined {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(None),
            examined => examined?,
        };
        let (known, known_damage) = (segment.holes(), self.damage());
        let is_short = shared.lacks(segment, examined.next_offset, Wait::Allowed)?;
        let found = *known != examined.holes || examined.is_list_useless || is_short;
        if found {
            // Check again without throttling, because the log may have been truncated meanwhile.
            shared.examine(segment)?;
        }
        let lacks_transactions = !has_transactions && examined.holes.is_empty() && !is_short;
        segment
            .lacked_transactions
            .fetch_or(lacks_transactions, Ordering::Relaxed);
        if has_transactions {
            // Kafka would trust a damaged index. Only the active segment can have entries that no checksum covers yet.
            if segment.limit().is_some() {
                segment.transactions.forget();
            }
            shared.verify_transactions(segment)?;
        }
        Ok(Some(Scrubbed {
            next,
            bytes: size,
            found: found && (*segment.holes() != *known || self.damage() != known_damage),
        }))
    }
}
