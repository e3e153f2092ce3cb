//! Samples the keys of a partition, so that a key in several partitions or a second partitioner can be noticed.

use model::checksum::crc32;
use model::{PartitionIndex, murmur2};

const SAMPLED_KEYS_MAX: usize = 8;

/// The default partitioners of most clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitioner {
    Java,
    Librdkafka,
}

/// A partition, and the number of partitions of its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaskPartition {
    pub index: PartitionIndex,
    pub count: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct KeySample {
    /// The keys with the lowest ranks. A key that is in several partitions has the same rank in all, so their samples share it.
    pub(super) keys: Vec<SampledKey>,
    /// By partitioner: the hash of a key that it would have put into another partition. Every key is checked for that.
    pub(super) outliers: [Option<u32>; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SampledKey {
    pub(super) rank: u32,
    /// By partitioner.
    pub(super) hashes: [u32; 2],
}

impl Partitioner {
    pub const ALL: [Partitioner; 2] = [Partitioner::Java, Partitioner::Librdkafka];

    #[inline]
    fn hash(self, key: &[u8]) -> u32 {
        match self {
            Partitioner::Java => murmur2(key).cast_unsigned(),
            Partitioner::Librdkafka => crc32(key),
        }
    }

    #[inline]
    fn chooses(self, task_partition: TaskPartition, hash: u32) -> bool {
        let hash = if self == Partitioner::Java {
            hash & 0x7fff_ffff
        } else {
            hash
        };
        hash.checked_rem(task_partition.count)
            .is_none_or(|index| index == task_partition.index.get().unsigned_abs())
    }
}

impl KeySample {
    /// Returns the key if it would change the sample.
    #[inline]
    #[must_use]
    pub fn candidate(&self, key: &[u8], task_partition: TaskPartition) -> Option<SampledKey> {
        let rank = rank(key);
        let is_low = self.keys.get(SAMPLED_KEYS_MAX - 1).is_none_or(|last| rank < last.rank);
        let is_outlier =
            |it: Partitioner| self.outliers[it as usize].is_none() && !it.chooses(task_partition, it.hash(key));
        let is_wanted = (is_low && self.keys.iter().all(|known| known.rank != rank))
            || (task_partition.count > 1 && Partitioner::ALL.into_iter().any(is_outlier));
        is_wanted.then(|| SampledKey {
            rank,
            hashes: Partitioner::ALL.map(|it| it.hash(key)),
        })
    }

    pub fn add(&mut self, key: SampledKey, task_partition: TaskPartition) {
        for partitioner in Partitioner::ALL
            .into_iter()
            .filter(|it| !key.is_placed_by(*it, task_partition))
        {
            self.outliers[partitioner as usize].get_or_insert(key.hashes[partitioner as usize]);
        }
        if let Err(at) = self.keys.binary_search(&key) {
            self.keys.insert(at, key);
            self.keys.truncate(SAMPLED_KEYS_MAX);
        }
    }

    /// Forgets outliers that were judged by an outdated number of partitions.
    pub fn move_to(&mut self, task_partition: TaskPartition) {
        for partitioner in Partitioner::ALL {
            self.outliers[partitioner as usize].take_if(|hash| partitioner.chooses(task_partition, *hash));
        }
    }

    #[must_use]
    pub fn keys(&self) -> &[SampledKey] {
        &self.keys
    }

    /// Whether the partition has a key that the partitioner would have put elsewhere.
    #[must_use]
    pub fn has_outlier(&self, partitioner: Partitioner, task_partition: TaskPartition) -> bool {
        self.outliers[partitioner as usize].is_some_and(|hash| !partitioner.chooses(task_partition, hash))
    }
}

impl SampledKey {
    #[must_use]
    pub fn is_placed_by(self, partitioner: Partitioner, task_partition: TaskPartition) -> bool {
        partitioner.chooses(task_partition, self.hashes[partitioner as usize])
    }
}

/// A hash that is cheaper than murmur2 and unrelated to it. Samples are stored, so it must not change.
#[inline]
#[must_use]
pub fn rank(key: &[u8]) -> u32 {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    let mix = |hash: u64, word: u64| (hash.rotate_left(32) ^ word).wrapping_mul(ODD);
    let (words, rest) = key.as_chunks::<8>();
    let last = match key.last_chunk() {
        Some(last) => u64::from_le_bytes(*last),
        None => rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)),
    };
    let hash = words
        .iter()
        .fold(key.len() as u64, |hash, word| mix(hash, u64::from_le_bytes(*word)));
    (mix(mix(hash, last), 0) >> 32) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task_partition(index: i32, count: u32) -> TaskPartition {
        let index = PartitionIndex::new(index);
        TaskPartition { index, count }
    }

    #[test]
    fn a_sample_does_not_depend_on_the_order_of_its_keys() {
        let sample = |numbers: &mut dyn Iterator<Item = u32>| {
            let mut sample = KeySample::default();
            for number in numbers {
                if let Some(key) =
                    sample.candidate(format!("customer-{}", number % 500).as_bytes(), task_partition(0, 1))
                {
                    sample.add(key, task_partition(0, 1));
                }
            }
            sample
        };
        assert_eq!(sample(&mut (0..1000)), sample(&mut (0..500).rev()));
        assert_eq!(sample(&mut (0..1000)).keys().len(), SAMPLED_KEYS_MAX);
    }

    #[test]
    fn the_hashes_stay() {
        assert_eq!([&b"a"[..], b"customer-17"].map(rank), [57_242_757, 1_301_607_607]);
        assert_eq!(Partitioner::Librdkafka.hash(b"123456789"), 0xcbf4_3926);
    }

    #[test]
    fn an_outlier_counts_only_under_the_current_number_of_partitions() {
        // The CRC-32 of this key leaves 2 when divided by 3 or by 4.
        let (mut sample, partitioner) = (KeySample::default(), Partitioner::Librdkafka);
        sample.add(
            sample.candidate(b"123456789", task_partition(2, 4)).unwrap(),
            task_partition(1, 4),
        );
        assert!(
            sample.has_outlier(partitioner, task_partition(1, 4))
                && !sample.has_outlier(partitioner, task_partition(2, 3))
        );
        sample.move_to(task_partition(2, 3));
        assert!(!sample.has_outlier(partitioner, task_partition(1, 4)));
    }
}
