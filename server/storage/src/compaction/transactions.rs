//! Finds the batches of aborted transactions, and the markers whose transactions have no batches left.
//!
//! The transaction indexes are first read when a transactional batch is seen, and then for a window of offsets at a time.

use std::collections::BTreeMap;
use std::ops::Range;

use model::Offset;
use model::record_batch::{BatchHeader, ControlType};

use super::CleanError;
use crate::disk::Disk;
use crate::log_reader::LogReader;
use crate::segment::Wait;
use crate::transactions::OpenTransactions;

/// The number of offsets whose aborted transactions are in memory at once.
const WINDOW_OFFSETS: i64 = 1 << 16;

pub(super) struct Transactions<D: Disk> {
    reader: LogReader<D>,
    /// The end of the cleanable range.
    end: Offset,
    window: Range<Offset>,
    /// The first offset of each aborted transaction in the window, by producer and marker offset.
    aborted: BTreeMap<(i64, Offset), Offset>,
    /// The transactions that had a batch when the rewrite passed, even one that it removed. Their markers and index
    /// entries stay for another round, because a reader or follower may just have read that batch.
    pub(super) observed: OpenTransactions,
}

impl<D: Disk> Transactions<D> {
    pub(super) fn new(reader: LogReader<D>, end: Offset) -> Self {
        Transactions {
            reader,
            end,
            window: Offset::ZERO..Offset::ZERO,
            aborted: BTreeMap::new(),
            observed: OpenTransactions::default(),
        }
    }

    /// Whether the batch is part of an aborted transaction.
    pub(super) fn is_aborted(&mut self, header: &BatchHeader) -> Result<bool, CleanError> {
        if !header.attributes.is_transactional() || header.attributes.is_control() {
            return Ok(false);
        }
        let offset = header.first_offset();
        if !self.window.contains(&offset) {
            let window = offset..offset.plus(self.end.since(offset).clamp(1, WINDOW_OFFSETS));
            let aborted = self.reader.aborted_transactions(window.clone(), Wait::Allowed)?;
            let by_marker = aborted
                .iter()
                .map(|it| ((it.producer_id.get(), it.marker_offset), it.first_offset));
            (self.window, self.aborted) = (window, by_marker.collect());
        }
        let mut later = self
            .aborted
            .range((header.producer_id, offset)..=(header.producer_id, Offset::MAX));
        Ok(later.next().is_some_and(|(_, first_offset)| *first_offset <= offset))
    }

    /// Whether the batch is a marker whose transaction has no batches left. Call this before the batch is observed.
    pub(super) fn is_bare_marker(&self, header: &BatchHeader, marker: Option<(ControlType, i32)>) -> bool {
        let is_emptied = header.attributes.is_control() && header.record_count == 0;
        is_emptied || (marker.is_some() && self.observed.first_offset_of(header.producer_id).is_none())
    }
}
