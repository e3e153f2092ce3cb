//! Replays the committed batches of a coordinator's partition into a new shard.

use bytes::Bytes;
use model::record_batch::{Batch, BatchError, ControlType, DecompressionLimit, RecordReader};

use crate::pending::{PendingTransactions, TooManyPending};
use crate::runner::Runner;
use crate::shard::{Record, ReplayError, Replayed, Shard};

/// Why a batch cannot be replayed. Its partition must not be served.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("cannot decode the batch")]
    Batch(#[from] BatchError),
    #[error("cannot replay a record")]
    Replay(#[from] ReplayError),
    #[error("cannot buffer the batch until its transaction ends")]
    Pending(#[from] TooManyPending),
}

pub struct Loader<S> {
    shard: S,
    /// Transactional offset commits, found in logs written by Kafka.
    pending: PendingTransactions,
    replayed: u64,
}

impl<S: Shard> Loader<S> {
    pub fn new(shard: S) -> Self {
        Loader {
            shard,
            pending: PendingTransactions::default(),
            replayed: 0,
        }
    }

    /// Takes the next batch of the log.
    ///
    /// # Errors
    /// See [`LoadError`].
    pub fn replay(&mut self, batch: Batch<'_>) -> Result<(), LoadError> {
        let header = batch.header;
        let transaction = header.producer_id().filter(|_| header.attributes.is_transactional());
        let mut records = RecordReader::new(batch, DecompressionLimit::DEFAULT)?;
        while let Some(view) = records.next_record()? {
            let Some(key) = view.key else { continue };
            let effective = if header.attributes.is_control() {
                let commits = match ControlType::from_key(key) {
                    Some(ControlType::Commit) => true,
                    Some(ControlType::Abort) => false,
                    _ => continue,
                };
                transaction.map(|id| self.pending.end(id, commits)).unwrap_or_default()
            } else {
                let (key, value) = (Bytes::copy_from_slice(key), view.value.map(Bytes::copy_from_slice));
                Vec::from_iter(self.pending.record(transaction, view.offset, Record { key, value })?)
            };
            for record in &effective {
                self.replayed += u64::from(self.shard.replay(record)? == Replayed::Applied);
            }
        }
        Ok(())
    }

    /// The numbers of records that were applied, and that wait for the end of their transaction.
    pub fn counts(&self) -> (u64, usize) {
        (self.replayed, self.pending.len())
    }

    /// The runner's first input must be [`Shard::loaded`].
    pub fn finish(self) -> Runner<S> {
        Runner { shard: self.shard }
    }
}
