//! Tells which producer has written a fetched record. Only the header of its batch says so.

use model::record_batch::Batches;
use model::{LeaderEpoch, Offset, ProducerId};

/// The producers of the batches in one response, and the leader epochs in which they were written.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BatchProducers {
    /// Each with the offset after its batch, in ascending order.
    batches: Vec<(Offset, Option<ProducerId>, Option<LeaderEpoch>)>,
}

impl BatchProducers {
    pub(super) fn read(bytes: &[u8]) -> Self {
        let headers = Batches::new(bytes).map_while(|batch| Some(batch.ok()?.header));
        let batches = headers.map(|header| (header.next_offset(), header.producer_id(), header.leader_epoch()));
        BatchProducers {
            batches: batches.collect(),
        }
    }

    /// The producer of the record at this offset. `None` if it is not idempotent.
    #[must_use]
    pub fn at(&self, offset: Offset) -> Option<ProducerId> {
        self.batch_at(offset)?.1
    }

    #[must_use]
    pub fn leader_epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.batch_at(offset)?.2
    }

    fn batch_at(&self, offset: Offset) -> Option<&(Offset, Option<ProducerId>, Option<LeaderEpoch>)> {
        self.batches
            .get(self.batches.partition_point(|(end, ..)| *end <= offset))
    }
}
