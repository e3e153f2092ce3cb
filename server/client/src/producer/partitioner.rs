//! Selects the partition of records without a key, by sticky partitioning (KIP-480, KIP-794).

use model::PartitionIndex;

use crate::Topic;

/// The bytes sent to one partition before switching to the next.
const STICKY_BYTES: usize = 16 * 1024;

/// The current partition for records without a key.
#[derive(Debug, Default)]
pub(super) struct Sticky {
    turn: usize,
    bytes: usize,
}

impl Sticky {
    /// Selects the partition for a record of `size_bytes`, preferring partitions with a leader.
    pub(super) fn next(&mut self, topic: &Topic, size_bytes: usize) -> Option<PartitionIndex> {
        if self.bytes >= STICKY_BYTES {
            self.turn = self.turn.wrapping_add(1);
            self.bytes = 0;
        }
        self.bytes = self.bytes.saturating_add(size_bytes);
        let led = topic.partitions.iter().filter(|partition| partition.leader.is_some());
        let available = led.clone().count();
        if available > 0 {
            return led.map(|partition| partition.index).nth(self.turn % available);
        }
        let at = self.turn.checked_rem(topic.partitions.len())?;
        topic.partitions.get(at).map(|partition| partition.index)
    }
}
