//! The offset of each key's last record, for the partitions in which keys have been looked up lately. It does no I/O.
//!
//! ```text
//! | forgotten: must be scanned | indexed: a key that is absent has no record here | unread |
//!                              ▲ indexed_from                                     ▲ next
//! ```
//! Keys are kept as hashes, so the caller must compare the key of the record that it is sent to.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use memory::{Charge, Purpose};
use model::{LeaderEpoch, Monotonic, Offset, TopicId, TopicPartition};
use tokio::sync::Mutex;

/// An index that has not been used for this long is dropped.
const IDLE_MAX: Duration = Duration::from_secs(600);
/// The memory that a table takes for each key that it has room for.
const KEY_BYTES: usize = 20;

/// All indexes of a node.
pub(super) struct Indexes {
    partitions: HashMap<LogId, Index>,
    /// The number of keys for which all tables together may have room.
    keys_max: usize,
    memory: Charge,
}

/// A topic that is created again has another id, and so gets new indexes.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct LogId {
    pub(super) topic_id: TopicId,
    pub(super) partition: TopicPartition,
}

#[derive(Default)]
struct Index {
    offsets: HashMap<KeyHash, Offset>,
    indexed_from: Option<Offset>,
    position: IndexPosition,
    used_at: Monotonic,
    turns: Arc<Turns>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct KeyHash(pub(super) u64);

/// How far a partition has been read.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) struct IndexPosition {
    pub(super) next: Offset,
    /// The latest epoch of the records, by which a leader tells whether it has lost some of them.
    pub(super) record_epoch: Option<LeaderEpoch>,
    /// The leader that has last confirmed the position.
    pub(super) leader_epoch: Option<LeaderEpoch>,
    /// Compaction has removed records in favour of later ones below this offset. Until it is reached, their keys would seem absent.
    pub(super) compacted_to: Offset,
}

/// Each is held for one fetch, so that many requests neither read the same records nor hold many at once.
#[derive(Default)]
pub(super) struct Turns {
    pub(super) indexing: Mutex<()>,
    pub(super) scanning: Mutex<()>,
}

/// What an index knows of a key at one moment.
pub(super) struct IndexView {
    pub(super) position: IndexPosition,
    pub(super) location: KeyLocation,
    pub(super) turns: Arc<Turns>,
}

/// Where the last record of a key is, among those that have been read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum KeyLocation {
    At(Offset),
    /// Below this offset, if it has one.
    Below(Offset),
    Nowhere,
}

impl Indexes {
    pub(super) fn new(keys_max: usize) -> Self {
        Indexes {
            partitions: HashMap::new(),
            keys_max,
            memory: Purpose::Caches.account().charge(0),
        }
    }

    /// `hashes` are those of all forms in which the key may be stored. An unknown partition gets an empty index.
    pub(super) fn view(&mut self, log: &LogId, hashes: &[KeyHash], now: Monotonic) -> IndexView {
        let index = self.partitions.entry(log.clone()).or_default();
        index.used_at = now;

        let last = hashes.iter().filter_map(|hash| index.offsets.get(hash)).max();
        let location = match (last, index.indexed_from) {
            (Some(offset), _) => KeyLocation::At(*offset),
            (None, Some(offset)) => KeyLocation::Below(offset),
            (None, None) => KeyLocation::Nowhere,
        };
        IndexView {
            position: index.position,
            location,
            turns: index.turns.clone(),
        }
    }

    /// Adds the keys of the records between two positions, unless the index is no longer at the first.
    pub(super) fn extend(
        &mut self,
        log: &LogId,
        from: IndexPosition,
        to: IndexPosition,
        keys: impl Iterator<Item = (KeyHash, Offset)>,
    ) {
        let Some(index) = self.partitions.get_mut(log).filter(|index| index.position == from) else {
            return;
        };
        let capacity = index.offsets.capacity();
        index.offsets.extend(keys);
        index.position = to;

        if index.offsets.capacity() > capacity {
            self.keep_within_bound();
        }
    }

    /// Empties the index of a log that no longer has the records which were read.
    pub(super) fn restart(&mut self, log: &LogId, log_start: Offset) {
        if let Some(index) = self.partitions.get_mut(log) {
            index.offsets = HashMap::new();
            index.indexed_from = None;
            index.position = IndexPosition {
                next: log_start,
                ..IndexPosition::default()
            };
        }
    }

    pub(super) fn drop_idle(&mut self, now: Monotonic) {
        self.partitions.retain(|_, index| now.since(index.used_at) < IDLE_MAX);
        self.keep_within_bound();
    }

    /// No index is dropped for this. Two large topics could otherwise take each other's room for ever, and neither reach its end.
    fn keep_within_bound(&mut self) {
        let keys_max = self.keys_max.min(self.memory.fair_bytes() / KEY_BYTES);
        while self.capacity() > keys_max
            && let Some(largest) = self
                .partitions
                .values_mut()
                .max_by_key(|index| index.offsets.capacity())
        {
            largest.forget_older_half();
        }
        self.memory.set(self.capacity() * KEY_BYTES);
    }

    fn capacity(&self) -> usize {
        self.partitions.values().map(|index| index.offsets.capacity()).sum()
    }
}

impl Index {
    fn forget_older_half(&mut self) {
        let mut offsets = Vec::from_iter(self.offsets.values().copied());
        if let Some(last) = offsets.len().checked_sub(1) {
            let (_, median, _) = offsets.select_nth_unstable(last / 2);
            self.offsets.retain(|_, offset| offset > median);
            self.indexed_from = Some(median.plus(1));
        }
        self.offsets.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use model::{PartitionIndex, TopicName};
    use proptest::prelude::*;

    use super::*;

    fn log(partition: i32) -> LogId {
        LogId {
            topic_id: TopicId::default(),
            partition: TopicName::new("t").unwrap().partition(PartitionIndex::new(partition)),
        }
    }

    fn append(indexes: &mut Indexes, log: &LogId, key: u64) -> Offset {
        let from = indexes.view(log, &[], Monotonic::default()).position;
        let to = IndexPosition {
            next: from.next.plus(1),
            ..from
        };
        indexes.extend(log, from, to, [(KeyHash(key), from.next)].into_iter());
        from.next
    }

    proptest! {
        #[test]
        fn a_full_index_stays_within_its_bound_and_denies_no_key(
            keys_max in 0..80_usize,
            writes in prop::collection::vec((0..3, 0..40_u64), 0..200),
        ) {
            let mut indexes = Indexes::new(keys_max);
            let mut last_offsets = HashMap::new();
            for (partition, key) in writes {
                last_offsets.insert((partition, key), append(&mut indexes, &log(partition), key));
                prop_assert!(indexes.capacity() <= keys_max);
            }

            for ((partition, key), last) in last_offsets {
                match indexes.view(&log(partition), &[KeyHash(key)], Monotonic::default()).location {
                    KeyLocation::Below(offset) => prop_assert!(last < offset),
                    location => prop_assert_eq!(location, KeyLocation::At(last)),
                }
            }
        }
    }

    #[test]
    fn an_idle_index_is_dropped_and_takes_no_records_from_the_middle() {
        let mut indexes = Indexes::new(100);
        append(&mut indexes, &log(0), 7);
        append(&mut indexes, &log(1), 7);
        let later = Monotonic::default().plus(IDLE_MAX);
        let position = indexes.view(&log(0), &[], later).position;

        indexes.drop_idle(later);
        assert_eq!(indexes.view(&log(0), &[], later).position, position);
        assert_eq!(indexes.view(&log(1), &[], later).position.next, Offset::ZERO);

        indexes.extend(&log(1), position, position, std::iter::empty());
        assert_eq!(indexes.view(&log(1), &[], later).position.next, Offset::ZERO);
    }
}
