//! Notices that an input was deleted and created again, in a cluster without topic ids.
//!
//! Each commit names the last record of each input, by its offset and a checksum. That record is the input's landmark. A task
//! checks its landmarks when it restores and before each commit. A new topic has another record at that offset, or ends before it.
//!
//! Invariants:
//! - A commit takes the new landmarks first, and checks the old ones afterwards. If the check passes, the new landmarks and all
//!   rows of the commit are from the same topic as the old ones.
//! - Only a worker meets such a cluster. Its results are in the commit's transaction, so a failed check takes them back.
//! - A landmark that retention or compaction has removed proves nothing, and passes.

use std::fmt;

use client::{CallContext, Client, FetchLimits, Fetched, Isolation, Start};
use model::causes::describe;
use model::record_batch::Record;
use model::{Offset, TopicPartition};
use sha2::{Digest as _, Sha256};

use super::halt::Halt;

/// For the input, and for the right side of a join.
pub(super) type Landmarks = [Option<Landmark>; 2];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Landmark {
    offset: Offset,
    checksum: u64,
}

impl Landmark {
    fn of(record: &Record) -> Self {
        let digest = Sha256::new()
            .chain_update(record.timestamp.millis().to_be_bytes())
            .chain_update(record.key.as_deref().unwrap_or_default())
            .chain_update(record.value.as_deref().unwrap_or_default())
            .finalize();

        Landmark {
            offset: record.offset,
            checksum: u64::from_be_bytes(*digest.first_chunk().expect("a digest has 32 bytes")),
        }
    }

    /// Reads what `Display` writes.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (offset, checksum) = text.split_once(':')?;
        Some(Landmark {
            offset: Offset::from_wire(offset.parse().ok()?)?,
            checksum: u64::from_str_radix(checksum, 16).ok()?,
        })
    }
}

impl fmt::Display for Landmark {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{:x}", self.offset, self.checksum)
    }
}

/// Reads the landmarks of a task's inputs.
pub(super) struct LandmarkReader<'a> {
    pub(super) client: &'a Client,
    pub(super) owner: &'a CallContext,
    pub(super) inputs: &'a [TopicPartition],
}

impl LandmarkReader<'_> {
    /// The landmarks at the current ends of the inputs.
    pub(super) async fn renewed(&self, mut landmarks: Landmarks) -> Result<Landmarks, Halt> {
        for (input, landmark) in self.inputs.iter().zip(&mut landmarks) {
            let fetched = self.fetch_one(input, Start::Last(1)).await;
            let fetched = fetched.map_err(|error| Halt::Again(describe(&error)))?;
            // If retention has emptied the topic, the old landmark still tells it from a new one.
            *landmark = fetched.records.first().map(Landmark::of).or(*landmark);
        }
        Ok(landmarks)
    }

    /// Whether one of the inputs is another topic than the one that its landmark was taken from.
    pub(super) async fn is_replaced(&self, landmarks: Landmarks) -> Result<bool, Halt> {
        for (input, landmark) in self.inputs.iter().zip(landmarks) {
            if let Some(landmark) = landmark
                && self.contradicts(input, landmark).await?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn contradicts(&self, input: &TopicPartition, landmark: Landmark) -> Result<bool, Halt> {
        let offset = landmark.offset;
        match self.fetch_one(input, Start::Offset(offset)).await {
            // A new leader's high watermark may still be behind.
            Ok(fetched) if fetched.next == offset => Err(Halt::Again(format!(
                "waiting for {input} to reach offset {}",
                offset.plus(1)
            ))),
            Ok(fetched) if fetched.has_gaps(offset) => Ok(false),
            Ok(fetched) => Ok(fetched.records.first().map(Landmark::of) != Some(landmark)),
            Err(client::Error::OutOfRange { log_start, .. }) => Ok(log_start <= offset),
            Err(error) => Err(Halt::Again(describe(&error))),
        }
    }

    async fn fetch_one(&self, input: &TopicPartition, start: Start) -> Result<Fetched, client::Error> {
        let limits = FetchLimits {
            records_max: 1,
            bytes_max: 1,
            isolation: Isolation::ReadUncommitted,
            ..FetchLimits::default()
        };
        self.client.fetch(self.owner, input, start, &limits).await
    }
}
