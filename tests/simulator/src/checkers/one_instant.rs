//! The ends of a whole point are the committed ends of all partitions at one instant, which is not before the point began. So it
//! has everything that was acknowledged before.

use std::collections::{BTreeMap, BTreeSet};

use archive::{Contents, PointId};
use model::{Offset, PartitionIndex};

use crate::scenario::TRANSACTIONS_PARTITION;

/// By partition.
type Ends = [Offset; TRANSACTIONS_PARTITION.get() as usize + 1];

#[derive(Default)]
pub(crate) struct OneInstant {
    now: Ends,
    earlier: BTreeSet<Ends>,
    /// Without the points that have found no broker to ask.
    at_beginning: BTreeMap<PointId, Ends>,
}

impl OneInstant {
    pub(super) fn on_committed(&mut self, index: PartitionIndex, end: Offset) {
        if self.now[slot(index)] != end {
            self.earlier.insert(self.now);
            self.now[slot(index)] = end;
        }
    }

    pub(crate) fn on_begun(&mut self, point: PointId) {
        self.at_beginning.insert(point, self.now);
    }

    pub(super) fn check(&self, point: PointId, contents: &Contents) {
        let mut ends = Ends::default();
        for log in contents.logs.values() {
            ends[slot(log.partition)] = log.end();
        }

        assert!(
            ends == self.now || self.earlier.contains(&ends),
            "the ends of point {point} are not of one instant: {ends:?}"
        );
        // The ends only grow, so their order is that of the instants.
        assert!(
            Some(&ends) >= self.at_beginning.get(&point),
            "point {point} lacks records that were committed before it"
        );
    }
}

fn slot(index: PartitionIndex) -> usize {
    index.get() as usize
}
