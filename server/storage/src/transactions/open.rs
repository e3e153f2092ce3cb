//! The transactions that are open at one point of a log. A transaction extends from its producer's first transactional
//! batch to that producer's next marker.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use model::Offset;
use model::record_batch::{BatchHeader, ControlType};

use super::TransactionIndexEntry;
use crate::disk::File;
use crate::segment::{Segment, Wait};

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct OpenTransactions {
    by_producer: BTreeMap<i64, Offset>,
    by_offset: BTreeSet<(Offset, i64)>,
}

impl OpenTransactions {
    /// Records the next batch of the log. `marker` is the type and coordinator epoch of a control batch. Returns the
    /// index entry if the batch aborts a transaction that has batches.
    pub(crate) fn note(
        &mut self,
        header: &BatchHeader,
        marker: Option<(ControlType, i32)>,
    ) -> Option<TransactionIndexEntry> {
        let producer_id = header.producer_id()?.get();
        if header.attributes.is_transactional() && !header.attributes.is_control() {
            self.begin(producer_id, header.first_offset());
        }
        let (control, _) = marker?;
        let first_offset = self.end(producer_id)?;
        (control == ControlType::Abort).then(|| TransactionIndexEntry {
            version: 0,
            producer_id,
            first_offset: first_offset.get(),
            last_offset: header.base_offset,
            last_stable_offset: self.first_unstable().unwrap_or(header.next_offset()).get(),
        })
    }

    /// Opens a transaction, unless the producer has one.
    pub(crate) fn begin(&mut self, producer_id: i64, first_offset: Offset) {
        if *self.by_producer.entry(producer_id).or_insert(first_offset) == first_offset {
            self.by_offset.insert((first_offset, producer_id));
        }
    }

    fn end(&mut self, producer_id: i64) -> Option<Offset> {
        let first_offset = self.by_producer.remove(&producer_id)?;
        self.by_offset.remove(&(first_offset, producer_id));
        Some(first_offset)
    }

    pub(crate) fn first_offset_of(&self, producer_id: i64) -> Option<Offset> {
        self.by_producer.get(&producer_id).copied()
    }

    pub(crate) fn has_producers_of(&self, other: &Self) -> bool {
        other.by_producer.keys().all(|id| self.by_producer.contains_key(id))
    }

    /// The first offset of the oldest transaction.
    pub(crate) fn first_unstable(&self) -> Option<Offset> {
        self.by_offset.first().map(|(first_offset, _)| *first_offset)
    }

    /// Drops the transactions that have no batch left below `at`, the offset of the snapshot that lists them. The cleaner
    /// may have removed their markers too, and a replay would then leave them open for ever.
    pub(crate) fn drop_compacted<F: File>(&mut self, segments: &[Arc<Segment<F>>], at: Offset) -> io::Result<()> {
        for (first_offset, producer_id) in self.by_offset.clone() {
            if !may_have_batch(segments, producer_id, first_offset, at)? {
                self.end(producer_id);
            }
        }
        Ok(())
    }
}

fn may_have_batch<F: File>(segments: &[Arc<Segment<F>>], producer: i64, from: Offset, to: Offset) -> io::Result<bool> {
    for segment in segments.iter().filter(|it| it.end_max() > from && it.base_offset < to) {
        let mut is_found = !segment.holes().is_empty();
        let visited = segment.visit_from(from, Wait::Allowed, |found| {
            is_found |= found.header.producer_id == producer && found.header.first_offset() < to;
            is_found || found.header.next_offset() >= to
        });
        match visited {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => return Ok(true),
            Ok(()) if is_found => return Ok(true),
            visited => visited?,
        }
    }
    Ok(false)
}
