//! A log that is restored from a whole point has exactly the records that were committed at its end, and a committed read shows the same
//! of them. A compacted log has the same latest values, and no deleted key.

use std::collections::BTreeMap;

use model::{Offset, PartitionIndex};

use super::committed_records::CommittedRecords;
use super::latest_values::LatestValues;
use super::restored_log::RestoredLog;
use crate::batches::Record;

#[derive(Default)]
pub(crate) struct RestoredRecords {
    /// All that committed reads have ever shown.
    visible: BTreeMap<PartitionIndex, Vec<Record>>,
}

impl RestoredRecords {
    pub(super) fn on_visible(&mut self, index: PartitionIndex, records: Vec<Record>) {
        if !records.is_empty() {
            self.visible.entry(index).or_default().extend(records);
        }
    }

    pub(super) fn check(&self, index: PartitionIndex, restored: &RestoredLog, committed: &CommittedRecords) {
        let RestoredLog { start, end, .. } = *restored;
        let stable = committed.history.stable_at(end).unwrap_or(Offset::ZERO).max(start);
        assert_eq!(
            restored.stable, stable,
            "restored partition {index} has another last stable offset"
        );

        let shown = self.visible.get(&index).into_iter().flatten();
        let expected = shown.filter(|record| (start..stable).contains(&record.offset));
        if restored.is_compacted {
            assert!(
                LatestValues::after(&restored.visible) == LatestValues::after(expected),
                "restored partition {index} has other values"
            );
            return;
        }

        assert!(
            committed.batches_in(start..end).eq(&restored.batches),
            "restored partition {index} has other batches"
        );
        assert!(
            expected.eq(&restored.visible),
            "restored partition {index} shows other records"
        );
    }
}
