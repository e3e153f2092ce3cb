//! An exactly-once processor that counts its input. Each transaction has results, the state and the group's offset.
//!
//! A new instance first writes a claim to its changelog, and restores only from a leader whose last stable offset has passed
//! that. A deposed leader, or another producer's open transaction, could otherwise hide the last state.

use model::{Offset, PartitionIndex};

use crate::batches::Record;
use crate::scenario::COMPACTED_PARTITION;

/// The results go to this partition too. They are no input.
pub(crate) const INPUT: PartitionIndex = PartitionIndex::new(0);
pub(crate) const CHANGELOG: PartitionIndex = COMPACTED_PARTITION;
/// No other producer uses these keys.
pub(crate) const STATE_KEY: &[u8] = b"state";
pub(super) const CLAIM_KEY: &[u8] = b"claim";

/// The number of input records below a position. It is the state, and also the result for the last of these records.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct Count {
    pub(crate) position: Offset,
    pub(crate) records: i64,
}

impl Count {
    /// `None` for the records of other producers, whose values are shorter.
    pub(crate) fn of(record: &Record) -> Option<Self> {
        let ([position, records], []) = record.value.as_ref()?.as_chunks() else {
            return None;
        };
        Some(Count {
            position: Offset::new(i64::from_be_bytes(*position)),
            records: i64::from_be_bytes(*records),
        })
    }

    pub(super) fn to_bytes(self) -> Vec<u8> {
        [self.position.get().to_be_bytes(), self.records.to_be_bytes()].concat()
    }

    pub(super) fn restore(changelog: &[Record]) -> Self {
        let last = changelog.iter().rfind(|it| it.key.as_deref() == Some(STATE_KEY));
        last.and_then(Count::of).unwrap_or_default()
    }

    /// Counts the input among `records`, and returns the results.
    pub(super) fn process(&mut self, records: &[Record]) -> Vec<Count> {
        let mut results = Vec::new();
        for record in records.iter().filter(|it| Count::of(it).is_none()) {
            (self.position, self.records) = (record.offset.plus(1), self.records + 1);
            results.push(*self);
        }
        results
    }
}
