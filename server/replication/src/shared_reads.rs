//! Keeps the records that one follower was sent for the other followers, so that a leader reads and verifies them once.
//!
//! In-sync followers ask for the same offsets within milliseconds. Those that get the same records also ask for the same
//! offset next. A leader never replaces records during its epoch, so the epoch and the offset identify them.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use model::{LeaderEpoch, Monotonic, Offset};

use crate::PartitionKey;

/// The number of reads that a node keeps. The oldest gives way.
const READS_MAX: usize = 32;
const READ_BYTES_MAX: usize = 1 << 20;
/// A later follower reads the log, which compaction may have changed.
const AGE_MAX: Duration = Duration::from_secs(1);

/// Where a read starts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReadStart {
    pub partition: PartitionKey,
    pub leader_epoch: LeaderEpoch,
    pub offset: Offset,
}

#[derive(Default)]
pub struct SharedReads(VecDeque<SharedRead>);

struct SharedRead {
    start: ReadStart,
    records: Bytes,
    followers_left: usize,
    read_at: Monotonic,
}

impl SharedReads {
    /// Keeps `records` until that many other followers have taken them.
    pub fn offer(&mut self, start: ReadStart, records: &Bytes, followers: usize, now: Monotonic) {
        if followers == 0 || !(1..=READ_BYTES_MAX).contains(&records.len()) {
            return;
        }
        if self.0.len() == READS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(SharedRead {
            start,
            records: records.clone(),
            followers_left: followers,
            read_at: now,
        });
    }

    pub fn take(&mut self, start: ReadStart, bytes_max: usize, now: Monotonic) -> Option<Bytes> {
        self.expire(now);
        let fits = |it: &SharedRead| it.start == start && it.records.len() <= bytes_max;
        let at = self.0.iter().position(fits)?;
        self.0[at].followers_left -= 1;
        match self.0[at].followers_left {
            0 => self.0.remove(at).map(|it| it.records),
            _ => Some(self.0[at].records.clone()),
        }
    }

    /// Frees the reads that no follower has asked for in time.
    pub fn expire(&mut self, now: Monotonic) {
        self.0.retain(|it| now.since(it.read_at) <= AGE_MAX);
    }
}

#[cfg(test)]
mod tests {
    use model::{PartitionIndex, Uuid};

    use super::*;

    static RECORDS: Bytes = Bytes::from_static(b"records");

    fn start(partition: i32, epoch: i32, offset: usize) -> ReadStart {
        ReadStart {
            partition: (Uuid::from_bytes([1; 16]), PartitionIndex::new(partition)),
            leader_epoch: LeaderEpoch::new(epoch),
            offset: Offset::new(offset as i64),
        }
    }

    #[test]
    fn records_go_only_to_followers_that_ask_for_them_and_have_room() {
        let (mut reads, now) = (SharedReads::default(), Monotonic::default());
        reads.offer(start(0, 3, 10), &RECORDS, 2, now);
        for other in [start(1, 3, 10), start(0, 4, 10), start(0, 3, 11)] {
            assert_eq!(reads.take(other, 7, now), None);
        }
        assert_eq!(reads.take(start(0, 3, 10), 6, now), None);
        let taken = [(); 3].map(|()| reads.take(start(0, 3, 10), 7, now));
        assert_eq!(taken, [Some(RECORDS.clone()), Some(RECORDS.clone()), None]);
    }

    #[test]
    fn reads_are_bounded_in_number_size_and_age() {
        let (mut reads, now) = (SharedReads::default(), Monotonic::default());
        reads.offer(start(0, 0, 0), &vec![0; READ_BYTES_MAX + 1].into(), 1, now);
        assert!(reads.0.is_empty());
        (0..=READS_MAX).for_each(|offset| reads.offer(start(0, 0, offset), &RECORDS, 1, now));
        assert_eq!(reads.take(start(0, 0, 0), 7, now), None);
        assert!(reads.take(start(0, 0, 1), 7, now.plus(AGE_MAX)).is_some());
        assert_eq!(reads.take(start(0, 0, 2), 7, now.plus(2 * AGE_MAX)), None);
    }
}
