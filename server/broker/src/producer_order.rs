//! Applies the rules of [`RefusedBatches`] to the batches of produce requests.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::record_batch::BatchHeader;
use model::{ErrorCode, Monotonic};
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use replication::{BatchSequence, ProducerHistory, RefusedBatches};

use crate::errors::Refusal;

/// The refused batches of all connections.
#[derive(Default)]
pub(crate) struct ProducerOrder(Mutex<RefusedBatches>);

impl ProducerOrder {
    /// # Errors
    /// A retriable error if the batch may have overtaken an earlier one.
    pub(crate) fn check(&self, batch: BatchSequence, history: ProducerHistory, now: Monotonic) -> Result<(), Refusal> {
        match self.lock().admits(batch, history, now) {
            true => Ok(()),
            false => Err(Refusal::new(
                ErrorCode::LeaderNotAvailable,
                "an earlier batch of this producer may be missing: send the unacknowledged batches again, in order",
            )),
        }
    }

    /// Records the outcome of a batch.
    pub(crate) fn note(&self, batch: BatchSequence, refusal: Option<&Refusal>, now: Monotonic) {
        match refusal {
            None => self.lock().on_appended(batch),
            Some(refusal) if refusal.code.is_retriable() => self.lock().on_refused(batch, now),
            Some(_) => self.lock().on_rejected(batch),
        }
    }

    fn lock(&self) -> MutexGuard<'_, RefusedBatches> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns `None` unless the batch is from an idempotent producer.
pub(crate) fn sequence_of(topic: &TopicProduceData, data: &PartitionProduceData) -> Option<BatchSequence> {
    let header = BatchHeader::parse(data.records.as_deref()?).ok()?;
    BatchSequence::of(&header, || {
        let mut hasher = DefaultHasher::new();
        (&*topic.name, topic.topic_id, data.index).hash(&mut hasher);
        hasher.finish()
    })
}
