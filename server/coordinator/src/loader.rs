//! Replays the committed batches of a coordinator's partition into a new shard.

use bytes::Bytes;
use model::ProducerId;
use model::record_batch::{Batch, BatchError, ControlType, DecompressionLimit, RecordReader};

use crate::runner::Runner;
use crate::shard::{Record, ReplayError, Replayed, Shard};

/// Why a batch cannot be replayed. Its partition must not be served.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("cannot decode the batch")]
    Batch(#[from] BatchError),
    #[error("cannot replay a record")]
    Replay(#[from] ReplayError),
}

pub(crate) enum Entry {
    /// With its producer, if it belongs to a transaction.
    Record(Option<ProducerId>, Record),
    /// The end of a transaction, and whether it commits.
    Marker(ProducerId, bool),
}

pub struct Loader<S> {
    shard: S,
    replayed: u64,
}

impl<S: Shard> Loader<S> {
    pub fn new(shard: S) -> Self {
        Loader { shard, replayed: 0 }
    }

    /// Takes the next batch of the log.
    ///
    /// # Errors
    /// See [`LoadError`].
    pub fn replay(&mut self, batch: Batch<'_>) -> Result<(), LoadError> {
        read_entries(batch, |entry| {
            let replayed = match entry {
                Entry::Marker(producer, commits) => {
                    self.shard.replay_marker(producer, commits);
                    return Ok(());
                }
                Entry::Record(Some(producer), record) => self.shard.replay_transactional(producer, &record)?,
                Entry::Record(None, record) => self.shard.replay(&record)?,
            };
            self.replayed += u64::from(replayed == Replayed::Applied);
            Ok(())
        })
    }

    /// The number of records that were applied.
    pub fn replayed(&self) -> u64 {
        self.replayed
    }

    /// The runner's first input must be [`Shard::loaded`].
    pub fn finish(self) -> Runner<S> {
        Runner { shard: self.shard }
    }
}

pub(crate) fn read_entries(
    batch: Batch<'_>,
    mut take: impl FnMut(Entry) -> Result<(), ReplayError>,
) -> Result<(), LoadError> {
    let header = batch.header;
    let transaction = header.producer_id().filter(|_| header.attributes.is_transactional());
    let mut records = RecordReader::new(batch, DecompressionLimit::DEFAULT)?;

    while let Some(view) = records.next_record()? {
        let Some(key) = view.key else { continue };
        if !header.attributes.is_control() {
            let record = Record {
                key: Bytes::copy_from_slice(key),
                value: view.value.map(Bytes::copy_from_slice),
            };
            take(Entry::Record(transaction, record))?;
        } else if let (Some(producer), Some(control @ (ControlType::Commit | ControlType::Abort))) =
            (transaction, ControlType::from_key(key))
        {
            take(Entry::Marker(producer, control == ControlType::Commit))?;
        }
    }
    Ok(())
}
