//! What the reader of a repartition topic keeps for one task that writes to it.

use std::collections::VecDeque;

use model::{Offset, PartitionIndex, Timestamp};
use plugin::{Batch, BatchBuilder, Row};

use super::envelope::{Claim, Partial};

/// The memory of a waiting record and of a chunk, apart from keys, values and headers.
const RECORD_OVERHEAD_BYTES: usize = 64;
const CHUNK_OVERHEAD_BYTES: usize = 512;

#[derive(Default)]
pub(super) struct Source {
    /// Its records below this offset are in the queue, or have been released.
    pub unread_from: Offset,
    /// No unread record has a lower carried time.
    pub time: Option<Timestamp>,
    /// Set if the last that was read from it is a claim.
    pub claim: Option<Claim>,
    pub check: Check,
    /// It takes no more records from the batch that is being read.
    pub is_full: bool,
    pub size_bytes: usize,
    chunks: VecDeque<Chunk>,
    intake: Option<(BatchBuilder, Vec<Timing>)>,
}

/// Whether the topics of a claim still end where it says.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Check {
    /// There has been no lookup since the last records were fetched.
    #[default]
    Pending,
    Confirmed,
    Failed,
}

/// What the envelope of a waiting record has said.
#[derive(Clone, Copy)]
pub(super) struct Timing {
    pub carried: Option<Timestamp>,
    /// Whether it has an event time.
    pub has_time: bool,
    pub partial: Option<Partial>,
}

/// A copy of the source's records from one batch. A slice would keep those of all sources in memory.
struct Chunk {
    rows: Batch,
    timings: Vec<Timing>,
    released: usize,
    size_bytes: usize,
}

impl Source {
    pub(super) fn at(unread_from: Offset) -> Self {
        Source {
            unread_from,
            ..Source::default()
        }
    }

    /// Queues a record without its envelope, at the source's time. Returns the memory that this takes, or `None` if it does not fit.
    pub(super) fn push(
        &mut self,
        row: &Row<'_>,
        timestamp: Timestamp,
        has_time: bool,
        partial: Option<Partial>,
    ) -> Option<usize> {
        let new = || (BatchBuilder::new(0, PartitionIndex::new(0), row.offset()), Vec::new());
        let (builder, timings) = self.intake.get_or_insert_with(new);
        let (before, own_headers) = (builder.arena_bytes(), row.headers().count().saturating_sub(1));
        let headers = row.headers().take(own_headers);
        builder
            .push(row.offset(), timestamp, row.key(), row.value(), headers)
            .ok()?;
        timings.push(Timing {
            carried: self.time,
            has_time,
            partial,
        });
        let chunk_bytes = if timings.len() == 1 { CHUNK_OVERHEAD_BYTES } else { 0 };
        let size_bytes = builder.arena_bytes() - before + RECORD_OVERHEAD_BYTES + chunk_bytes;
        self.size_bytes += size_bytes;
        Some(size_bytes)
    }

    /// Makes the records that were pushed visible.
    pub(super) fn end_batch(&mut self) {
        if let Some((builder, timings)) = self.intake.take().filter(|(builder, _)| !builder.is_empty()) {
            self.chunks.push_back(Chunk {
                size_bytes: builder.arena_bytes() + timings.len() * RECORD_OVERHEAD_BYTES + CHUNK_OVERHEAD_BYTES,
                rows: builder.finish(),
                timings,
                released: 0,
            });
        }
    }

    /// The next record to release.
    #[inline]
    pub(super) fn head(&self) -> Option<(Row<'_>, Timing)> {
        let chunk = self.chunks.front()?;
        Some((chunk.rows.row(chunk.released), chunk.timings[chunk.released]))
    }

    #[inline]
    pub(super) fn pop(&mut self) {
        let Some(chunk) = self.chunks.front_mut() else { return };
        chunk.released += 1;
        if chunk.released == chunk.timings.len() {
            self.size_bytes -= chunk.size_bytes;
            self.chunks.pop_front();
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    pub(super) fn waiting_records(&self) -> usize {
        self.chunks.iter().map(|it| it.timings.len() - it.released).sum()
    }
}
