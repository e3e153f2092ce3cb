//! Finds the last record of each key and window.
//!
//! In a partition, the last record has the highest offset. If a key is in several partitions, the timestamps of their last
//! records decide. A record without key and window replaces no other.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::record_batch::Record;
use model::{Offset, PartitionIndex, Timestamp};
use sha2::{Digest, Sha256};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::matching::window_of;
use crate::problem::Problem;
use crate::search::EXPORTED_KEYS_MAX;

/// A hash of the key and the window, so that long keys take no more memory than short ones.
type Identity = [u8; 16];

pub(super) struct LastRecords {
    positions: BTreeMap<(Identity, PartitionIndex), LastPosition>,
    /// One permit for each position.
    room: OwnedSemaphorePermit,
}

/// A record that replaces others, or is replaced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Version {
    identity: Identity,
    partition: PartitionIndex,
    position: LastPosition,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct LastPosition {
    offset: Offset,
    timestamp: Timestamp,
}

/// No record is later, and none is there.
const WRITTEN: LastPosition = LastPosition {
    offset: Offset::MAX,
    timestamp: Timestamp::from_millis(i64::MAX),
};

impl LastRecords {
    /// All exports of a node share `room`.
    pub(super) fn new(room: Arc<Semaphore>) -> Self {
        LastRecords {
            positions: BTreeMap::new(),
            room: room.try_acquire_many_owned(0).expect("the semaphore is never closed"),
        }
    }

    /// Takes versions in any order.
    pub(super) fn observe(&mut self, versions: impl IntoIterator<Item = Version>) -> Result<(), Problem> {
        for Version {
            identity,
            partition,
            position,
        } in versions
        {
            let last = self.positions.entry((identity, partition)).or_insert(position);
            if last.offset < position.offset {
                *last = position;
            }
        }

        self.claim_room()
    }

    /// True unless a later version was observed.
    pub(super) fn contains(&self, version: &Version) -> bool {
        let identity = version.identity;
        let in_all_partitions = (identity, PartitionIndex::new(0))..=(identity, PartitionIndex::new(i32::MAX));
        let last = self
            .positions
            .range(in_all_partitions)
            .max_by_key(|(_, position)| position.timestamp);
        last.is_none_or(|((_, index), position)| *index == version.partition && *position == version.position)
    }

    /// From now on, it contains no version of these keys and windows.
    pub(super) fn note_written(&mut self, versions: &[Version]) {
        for version in versions {
            if let Some(last) = self.positions.get_mut(&(version.identity, version.partition)) {
                *last = WRITTEN;
            }
        }
    }

    fn claim_room(&mut self) -> Result<(), Problem> {
        if self.positions.len() > EXPORTED_KEYS_MAX {
            let detail = format!(
                "`latest` works with at most {EXPORTED_KEYS_MAX} keys and windows; select fewer with `partition` or `since`"
            );
            return Err(Problem::unprocessable("too_many_keys", detail));
        }

        let added = u32::try_from(self.positions.len() - self.room.num_permits()).unwrap_or(u32::MAX);
        let Ok(more) = self.room.semaphore().clone().try_acquire_many_owned(added) else {
            let detail = "other exports with `latest` use the memory for keys; retry later";
            return Err(Problem::unavailable("overloaded", detail));
        };
        self.room.merge(more);
        Ok(())
    }
}

impl Version {
    /// `None` for a record without key and window.
    pub(super) fn of(partition: PartitionIndex, record: &Record, key: Option<&[u8]>) -> Option<Self> {
        let [start, end] = window_of(record).map(|time| time.map(|bytes| &bytes[..]));
        let parts = [key, start, end];
        if parts.iter().all(Option::is_none) {
            return None;
        }

        let mut hash = Sha256::new();
        for part in parts {
            hash.update(part.map_or(usize::MAX, <[u8]>::len).to_le_bytes());
            hash.update(part.unwrap_or_default());
        }
        Some(Version {
            identity: *hash.finalize().first_chunk()?,
            partition,
            position: LastPosition {
                offset: record.offset,
                timestamp: record.timestamp,
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(key: &'static str, partition: i32, offset: i64, millis: i64) -> Version {
        let record = Record {
            offset: Offset::new(offset),
            timestamp: Timestamp::from_millis(millis),
            key: Some(key.into()),
            value: None,
            headers: Vec::new(),
        };
        Version::of(PartitionIndex::new(partition), &record, record.key.as_deref()).unwrap()
    }

    #[test]
    fn offsets_decide_in_a_partition_and_timestamps_between_partitions() {
        let mut records = [record("a", 0, 0, 90), record("a", 0, 1, 10), record("a", 1, 0, 50)];

        for _ in 0..records.len() {
            records.rotate_left(1);
            let mut last = LastRecords::new(Arc::new(Semaphore::new(2)));
            last.observe(records).unwrap();

            let kept = records.iter().filter(|version| last.contains(version));
            assert_eq!(Vec::from_iter(kept), [&record("a", 1, 0, 50)]);
        }
    }

    #[test]
    fn exports_share_the_room_for_keys_and_return_it() {
        let room = Arc::new(Semaphore::new(3));
        let records = [record("a", 0, 0, 0), record("b", 0, 1, 0), record("a", 0, 2, 0)];

        let mut first = LastRecords::new(room.clone());
        first.observe(records).unwrap();
        assert_eq!(
            LastRecords::new(room.clone()).observe(records).unwrap_err().status(),
            503
        );

        drop(first);
        LastRecords::new(room).observe(records).unwrap();
    }
}
