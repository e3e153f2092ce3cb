//! Maps a key to the internal topic partition that coordinates it.

use crate::PartitionIndex;

/// Returns the partition of a group in `__consumer_offsets`, or of a transactional id in `__transaction_state`: the absolute
/// value of Java's `String.hashCode` (0 for `i32::MIN`), modulo the partition count.
///
/// # Panics
/// If `partitions` is not positive.
#[must_use]
pub fn coordinator_partition(key: &str, partitions: i32) -> PartitionIndex {
    assert!(partitions > 0, "an internal topic has partitions");
    let hash = key
        .encode_utf16()
        .fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    PartitionIndex::new(hash.checked_abs().unwrap_or(0) % partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Taken from `Utils.abs("…".hashCode()) % 50` on a JVM.
    #[test]
    fn groups_go_to_the_partition_that_kafka_chooses() {
        for (group, partition) in GOLDEN {
            assert_eq!(coordinator_partition(group, 50).get(), *partition, "{group}");
        }
    }

    const GOLDEN: &[(&str, i32)] = &[
        ("", 0),
        ("g", 3),
        ("console-consumer-12345", 6),
        ("polygenelubricants", 0),
        ("o\u{f9}", 40),
        ("\u{1f600}", 49),
        ("connect-cluster", 13),
        ("a-very-long-group-name-with-many-characters-0123456789", 15),
    ];
}
