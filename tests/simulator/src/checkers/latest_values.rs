//! A replica of a compacted partition that has reached the last commit has the latest value of each key, and no value of
//! a deleted key. Only stable records count, and no aborted ones.

use std::collections::BTreeMap;

use model::Offset;
use replication::Replica;
use storage::SimDisk;

use crate::batches::{Record, visible_records};

/// The offset of the value of each key.
#[derive(Default, PartialEq, Debug)]
pub(crate) struct LatestValues(BTreeMap<Vec<u8>, Offset>);

impl LatestValues {
    pub(crate) fn apply(&mut self, record: &Record) {
        match (&record.key, &record.value) {
            (Some(key), Some(_)) => drop(self.0.insert(key.clone(), record.offset)),
            (Some(key), None) => drop(self.0.remove(key)),
            (None, _) => {}
        }
    }

    pub(crate) fn after<'a>(records: impl IntoIterator<Item = &'a Record>) -> Self {
        let mut found = LatestValues::default();
        for record in records {
            found.apply(record);
        }
        found
    }

    pub(crate) fn of(replica: &Replica<SimDisk>) -> anyhow::Result<Self> {
        let records = visible_records(replica, replica.log().log_start_offset(), 1 << 16)?;
        Ok(LatestValues::after(&records))
    }

    /// Compares the committed values with those of a replica.
    pub(crate) fn check(&self, replica: &Replica<SimDisk>) -> anyhow::Result<()> {
        let found = LatestValues::of(replica)?;
        assert_eq!(found, *self, "broker {} has other values", replica.broker());
        Ok(())
    }
}
