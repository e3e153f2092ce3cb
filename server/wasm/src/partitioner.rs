//! The `partitioning` export.

use model::PartitionIndex;
use plugin::partitioner::{Topic, check_partitions};
use plugin::{Batch, Partitioner, Trap};

use crate::bindings::exports::millstream::plugin::partitioning;
use crate::guest_batch::GuestBatch;
use crate::instance::{CallSettings, Instance};

impl Partitioner for Instance<partitioning::Guest> {
    fn partition(&mut self, topic: &Topic, rows: &Batch) -> Result<Vec<Option<PartitionIndex>>, Trap> {
        let purpose = CallSettings::of_rows(rows);
        let offline: Vec<u32> = topic
            .offline
            .iter()
            .map(|partition| partition.get().unsigned_abs())
            .collect();
        let (answer, _) = self.call(purpose, |store, guest| {
            let topic = partitioning::Topic {
                name: topic.name.as_str(),
                partitions: topic.partitions,
                offline: &offline,
            };
            let rows = GuestBatch::new(rows, store);
            guest.call_partition(store, topic, rows.argument())
        })?;
        Ok(check_partitions(&answer, topic, rows.len()).inspect_err(|_| self.discard())?)
    }
}
