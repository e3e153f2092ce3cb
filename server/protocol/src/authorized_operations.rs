//! The authorized operations that responses report (KIP-430), as bits numbered by Kafka's ACL operations.
//!
//! Each set has every operation that applies to its resource type.

/// Read 3, write 4, create 5, delete 6, alter 7, describe 8, describe configs 10, alter configs 11.
pub const TOPIC_OPERATIONS: i32 = bits(&[3, 4, 5, 6, 7, 8, 10, 11]);
/// Read 3, delete 6, describe 8, describe configs 10, alter configs 11.
pub const GROUP_OPERATIONS: i32 = bits(&[3, 6, 8, 10, 11]);
/// Create 5, alter 7, describe 8, cluster action 9, describe configs 10, alter configs 11, idempotent write 12.
pub const CLUSTER_OPERATIONS: i32 = bits(&[5, 7, 8, 9, 10, 11, 12]);

const fn bits(operations: &[u32]) -> i32 {
    let mut bits = 0;
    let mut at = 0;
    while at < operations.len() {
        bits |= 1 << operations[at];
        at += 1;
    }
    bits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_the_bits_that_kafka_answers() {
        assert_eq!(TOPIC_OPERATIONS, 3576);
        assert_eq!(CLUSTER_OPERATIONS, 8096);
        assert_eq!(GROUP_OPERATIONS, 3400);
    }
}
