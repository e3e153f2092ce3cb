//! Recognizes a producer's retries, also those that the producer state has forgotten.
//!
//! A producer may retry its last five batches, but Kafka's snapshot format keeps only the last. A replica that leads soon
//! after a restart or a truncation would answer the others with OUT_OF_ORDER_SEQUENCE_NUMBER, which is fatal to some
//! clients. Such a batch is looked up in the log instead.

use std::collections::VecDeque;

use model::record_batch::BatchHeader;
use model::{Offset, Timestamp};

use super::PartitionLog;
use crate::disk::Disk;
use crate::producer_state::{DuplicateBatch, ProducerError};
use crate::recovery::visit_headers;

/// How many offsets are searched. Batches that were in flight together lie close together.
const SEARCHED_OFFSETS_MAX: i64 = 100_000;

impl<D: Disk> PartitionLog<D> {
    /// As [`crate::ProducerStates::check`].
    ///
    /// # Errors
    /// The reason why the log would reject the batch.
    pub fn check_sequence(&self, header: &BatchHeader) -> Result<Option<DuplicateBatch>, ProducerError> {
        self.producers
            .check(header)
            .or_else(|error| self.find_forgotten(header).map(Some).ok_or(error))
    }

    fn find_forgotten(&self, retried: &BatchHeader) -> Option<DuplicateBatch> {
        let (end, missing) = self.producers.forgotten_before(retried)?;
        let from = Offset::from_wire(end.get() - SEARCHED_OFFSETS_MAX).unwrap_or_default();
        let mut recent = VecDeque::new();
        let visited = visit_headers(&self.segments(), from, end, |header, _| {
            if (header.producer_id, header.producer_epoch) == (retried.producer_id, retried.producer_epoch) {
                recent.truncate(missing - 1);
                recent.push_front(*header);
            }
            Ok(())
        });
        visited.ok()?;
        let sequences = |header: &BatchHeader| (header.base_sequence, header.last_offset_delta);
        let original = recent.iter().find(|header| sequences(header) == sequences(retried))?;
        Some(DuplicateBatch {
            first_offset: original.first_offset(),
            last_offset: original.last_offset(),
            timestamp: Timestamp::from_millis(original.max_timestamp),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use model::record_batch::{BatchBuilder, BatchOptions, BatchProducer};
    use model::{LeaderEpoch, ProducerEpoch, ProducerId, Sequence};

    use super::*;
    use crate::{AppendAs, LogOptions, Origin, SimDisk, Start};

    #[test]
    fn the_last_five_batches_are_duplicates_after_a_restart_too() {
        let (disk, now) = (SimDisk::new(1), Timestamp::from_millis(1000));
        let open = |start| {
            PartitionLog::open(disk.clone(), Path::new("/t-0"), LogOptions::default(), start, now)
                .unwrap()
                .0
        };
        let send = |log: &mut PartitionLog<SimDisk>, sequence| {
            let producer = Some(BatchProducer {
                id: ProducerId::new(7),
                epoch: ProducerEpoch::ZERO,
                base_sequence: Sequence::from_wire(sequence),
            });
            let mut batch = BatchBuilder::new(BatchOptions {
                producer,
                ..BatchOptions::default()
            });
            batch.append(now, None, None, &[]).unwrap();
            let role = AppendAs::Leader {
                epoch: LeaderEpoch::ZERO,
                origin: Origin::Client,
            };
            log.append(&batch.build().unwrap(), role, now)
                .ok()
                .map(|it| it.first_offset.get())
        };
        let mut log = open(Start::default());
        for sequence in 0..6 {
            send(&mut log, sequence).unwrap();
        }
        let mut log = open(Start {
            clean: true,
            recovery_point: log.close().unwrap(),
            ..Start::default()
        });
        assert_eq!(
            [0, 1, 4, 5].map(|sequence| send(&mut log, sequence)),
            [None, Some(1), Some(4), Some(5)]
        );
        assert_eq!(log.log_end_offset(), Offset::new(6));
    }
}
