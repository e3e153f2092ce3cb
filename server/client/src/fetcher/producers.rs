//! Tells which producer has written a fetched record. Only the header of its batch says so.

use model::record_batch::Batches;
use model::{Offset, ProducerId};

/// The producers of the batches in one response.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BatchProducers {
    /// Each with the offset after its batch, in ascending order.
    batches: Vec<(Offset, Option<ProducerId>)>,
}

impl BatchProducers {
    pub(super) fn read(bytes: &[u8]) -> Self {
        let headers = Batches::new(bytes).map_while(|batch| Some(batch.ok()?.header));
        let batches = headers.map(|header| (header.next_offset(), header.producer_id()));
        BatchProducers {
            batches: batches.collect(),
        }
    }

    /// The producer of the record at this offset. `None` if it is not idempotent.
    #[must_use]
    pub fn at(&self, offset: Offset) -> Option<ProducerId> {
        let index = self.batches.partition_point(|(end, _)| *end <= offset);
        let (_, producer) = self.batches.get(index)?;
        *producer
    }
}
