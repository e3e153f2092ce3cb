//! A marker leaves only when its decision is committed, and finds no other transaction open than its own. One of another
//! epoch would have been unknown to the coordinator, and might have stayed open for ever.

use coordinator::transaction::Markers;
use model::PartitionIndex;
use replication::{Marker, Replica};
use storage::SimDisk;

use super::Checkers;
use crate::scenario::{TOPIC, TRANSACTIONS_PARTITION};

impl Checkers {
    pub(crate) fn on_markers_sent(&self, markers: &Markers) {
        assert!(
            self.complete_leader.has_lost_records || markers.decision <= self.records[&TRANSACTIONS_PARTITION].end,
            "markers leave before their decision is committed"
        );
    }

    /// Call this before a leader appends the marker. A late marker may find a later transaction, which it must not end.
    pub(crate) fn on_marker_arrived(&self, index: PartitionIndex, replica: &Replica<SimDisk>, marker: &Marker) {
        let partition = self.image.topics.partition(TOPIC, index);
        let is_current = partition.is_some_and(|it| it.leader_epoch == replica.state().leader_epoch);
        if let Some((epoch, offset)) = replica.log().producers().open_transaction(marker.producer_id) {
            let is_forgotten = epoch.get() < marker.producer_epoch.get() - i16::from(marker.raises_epoch);
            assert!(
                !(is_forgotten && is_current) || self.complete_leader.has_lost_records,
                "the coordinator does not know the transaction at {offset} of partition {index}"
            );
        }
    }
}
