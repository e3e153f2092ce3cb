//! A replica of a compacted partition that has reached the last commit has the latest value of each key, and no value of
//! a deleted key.

use std::collections::BTreeMap;

use model::Offset;
use model::record_batch::{Batch, DecompressionLimit, RecordReader};
use replication::Replica;
use storage::SimDisk;

use crate::batches::for_each_batch;

/// The offset of the value of each key.
#[derive(Default, PartialEq, Debug)]
pub(crate) struct LatestValues(BTreeMap<Vec<u8>, Offset>);

impl LatestValues {
    pub(crate) fn apply(&mut self, batch: Batch<'_>) -> anyhow::Result<()> {
        let mut records = RecordReader::new(batch, DecompressionLimit::DEFAULT)?;
        while let Some(record) = records.next_record()? {
            match (record.key, record.value) {
                (Some(key), Some(_)) => drop(self.0.insert(key.to_vec(), record.offset)),
                (Some(key), None) => drop(self.0.remove(key)),
                (None, _) => {}
            }
        }
        Ok(())
    }

    pub(crate) fn of(replica: &Replica<SimDisk>) -> anyhow::Result<Self> {
        let mut found = LatestValues::default();
        for_each_batch(replica.log(), Offset::ZERO..replica.high_watermark(), |batch| {
            found.apply(batch)
        })?;
        Ok(found)
    }

    /// Compares the committed values with those of a replica.
    pub(crate) fn check(&self, replica: &Replica<SimDisk>) -> anyhow::Result<()> {
        let found = LatestValues::of(replica)?;
        assert_eq!(found, *self, "broker {} has other values", replica.broker());
        Ok(())
    }
}
