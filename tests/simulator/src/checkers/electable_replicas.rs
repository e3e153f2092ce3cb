//! Every replica that the controller could elect holds all committed records, on its disk in `fsync` mode.

use std::collections::BTreeMap;

use metadata::Image;
use model::{BrokerId, Offset, PartitionIndex};
use replication::Replica;
use storage::{Durability, SimDisk};

use crate::scenario::TOPIC;

#[derive(Default)]
pub(crate) struct ElectableReplicas {
    durable_ends: BTreeMap<(PartitionIndex, BrokerId), Offset>,
}

impl ElectableReplicas {
    /// `image` is the newest that any node has seen committed.
    pub(crate) fn check(
        &mut self,
        index: PartitionIndex,
        replica: &Replica<SimDisk>,
        committed: Offset,
        image: &Image,
    ) {
        let durable_end = match replica.log().options().durability {
            Durability::Fsync => replica.log().synced_offset(),
            Durability::Replicated => replica.log().log_end_offset(),
        };
        self.durable_ends.insert((index, replica.broker()), durable_end);
        let partition = image
            .topics
            .partition(TOPIC, index)
            .expect("a replica has its partition");
        for broker in partition
            .in_sync_replicas
            .iter()
            .chain(&partition.eligible_leader_replicas)
        {
            let end = self.durable_ends.get(&(index, *broker)).copied().unwrap_or_default();
            assert!(
                end >= committed,
                "broker {broker} is electable for partition {index} with {end} of {committed} records"
            );
        }
    }
}
