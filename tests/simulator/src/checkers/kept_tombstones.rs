//! A replica with current metadata removes no tombstone that another replica still lacks.

use metadata::Image;
use model::PartitionIndex;
use replication::Replica;
use storage::{LogReader, SimDisk};

use super::complete_leader::Logs;
use crate::scenario::TOPIC;

pub(crate) fn check(index: PartitionIndex, replica: &Replica<SimDisk>, image: &Image, logs: &Logs) {
    let (state, removed_to) = (replica.state(), replica.log().reader().tombstones_removed_to());
    let partition = image.topics.partition(TOPIC, index);
    if partition.is_some_and(|it| it.partition_epoch.get() == state.partition_epoch) {
        for other in &state.replicas {
            let end = logs.get(&(index, *other)).map(LogReader::log_end_offset);
            assert!(
                end >= Some(removed_to),
                "a tombstone was removed that broker {other} lacks"
            );
        }
    }
}
