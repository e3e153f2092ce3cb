//! Connects a [`Shard`] to its partition's log: appends its writes in order, and tells it how each has ended.

use std::collections::VecDeque;

use bytes::Bytes;
use model::record_batch::{BatchBuilder, BatchOptions, BatchProducer};
use model::{ErrorCode, Offset, Sequence, Timestamp};
use protocol::Response;

use crate::shard::{Effect, Now, Producer, Record, Shard, Token};
use crate::transaction::Markers;

/// The maximum batch size. A larger write is split at record boundaries.
const BATCH_BYTES_MAX: usize = 512 * 1024;

/// The partition that this node leads.
pub trait Log {
    /// `max.message.bytes`.
    fn batch_bytes_max(&self) -> usize;

    /// Appends one batch, and returns the offset after it.
    ///
    /// # Errors
    /// Only if no part of the batch is in the log.
    fn append(&mut self, batch: &Bytes, now: Timestamp) -> Result<Offset, ErrorCode>;

    /// Learns why a write has failed, in order to log it.
    fn refused(&mut self, _code: ErrorCode) {}
}

/// Only the first batches of a write are in the log. The shard must be dropped and loaded again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("only a part of a write has reached the log")]
pub struct PartialWrite;

/// A loaded shard. [`Loader`](crate::Loader) makes one.
pub struct Runner<S> {
    pub(crate) shard: S,
}

impl<S: Shard> Runner<S> {
    pub fn shard(&self) -> &S {
        &self.shard
    }

    /// Gives the shard one input, such as a request, a tick or a new high watermark, and executes its effects. Returns
    /// the markers to send.
    ///
    /// # Errors
    /// See [`PartialWrite`].
    pub fn step(
        &mut self,
        log: &mut dyn Log,
        now: Now,
        input: impl FnOnce(&mut S, &mut Vec<Effect>),
        mut respond: impl FnMut(Token, Response),
    ) -> Result<Vec<Markers>, PartialWrite> {
        let (mut new, mut effects, mut to_send) = (Vec::new(), VecDeque::new(), Vec::new());
        input(&mut self.shard, &mut new);
        loop {
            effects.extend(new.drain(..));
            match effects.pop_front() {
                None => return Ok(to_send),
                Some(Effect::SendMarkers(markers)) => to_send.push(markers),
                Some(Effect::Respond { token, response }) => respond(token, response),
                Some(Effect::Append {
                    write,
                    records,
                    producer,
                }) => match append(log, &records, producer, now.wall)? {
                    Ok(end) => self.shard.appended(write, end),
                    Err(code) => {
                        log.refused(code);
                        self.shard.append_failed(write, code, now, &mut new);
                    }
                },
            }
        }
    }
}

/// Returns the offset after the last record, or why nothing was appended.
fn append(
    log: &mut dyn Log,
    records: &[Record],
    producer: Option<Producer>,
    now: Timestamp,
) -> Result<Result<Offset, ErrorCode>, PartialWrite> {
    let batches = match build_batches(records, producer, log.batch_bytes_max(), now) {
        Ok(batches) => batches,
        Err(code) => return Ok(Err(code)),
    };
    let mut outcome = Err(ErrorCode::UnknownServerError);
    for batch in &batches {
        match log.append(batch, now) {
            Err(_) if outcome.is_ok() => return Err(PartialWrite),
            Err(code) => return Ok(Err(code)),
            end => outcome = end,
        }
    }
    Ok(outcome)
}

/// Builds all batches before the first is appended, so that one above `limit_bytes` cannot cause a partial write.
fn build_batches(
    records: &[Record],
    producer: Option<Producer>,
    limit_bytes: usize,
    now: Timestamp,
) -> Result<Vec<Bytes>, ErrorCode> {
    // Nobody checks the sequence of a coordinator's batch, but Kafka's cleaner requires one.
    let producer = producer.map(|Producer { id, epoch }| BatchProducer {
        id,
        epoch,
        base_sequence: Some(Sequence::ZERO),
    });
    let options = BatchOptions {
        producer,
        transactional: producer.is_some(),
        ..BatchOptions::default()
    };
    let mut batches = Vec::new();
    let mut left = records;
    while !left.is_empty() {
        let mut builder = BatchBuilder::new(options.clone());
        let mut taken = 0;
        for record in left {
            let size = record.key.len() + record.value.as_ref().map_or(0, Bytes::len);
            if taken > 0 && builder.uncompressed_bytes() + size > BATCH_BYTES_MAX {
                break;
            }
            builder
                .append(now, Some(&record.key), record.value.as_deref(), &[])
                .map_err(|_| ErrorCode::UnknownServerError)?;
            taken += 1;
        }
        left = &left[taken..];
        let batch = builder.build().map_err(|_| ErrorCode::UnknownServerError)?;
        if batch.len() > limit_bytes {
            return Err(ErrorCode::MessageTooLarge);
        }
        batches.push(batch);
    }
    Ok(batches)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes this many more batches.
    struct Room(i64);

    impl Log for Room {
        fn batch_bytes_max(&self) -> usize {
            1 << 20
        }

        fn append(&mut self, _: &Bytes, _: Timestamp) -> Result<Offset, ErrorCode> {
            self.0 -= 1;
            Offset::from_wire(self.0).ok_or(ErrorCode::NotEnoughReplicas)
        }
    }

    #[test]
    fn a_write_fails_only_if_none_of_its_batches_is_in_the_log() {
        for (room, bytes, expected, room_left) in [
            (2, 600_000, Ok(Ok(Offset::ZERO)), 0),
            (1, 600_000, Err(PartialWrite), -1),
            (0, 600_000, Ok(Err(ErrorCode::NotEnoughReplicas)), -1),
            (2, 2 << 20, Ok(Err(ErrorCode::MessageTooLarge)), 2),
        ] {
            let records = [1, bytes].map(|bytes| Record {
                key: "k".into(),
                value: Some(vec![0; bytes].into()),
            });
            let log = &mut Room(room);
            assert_eq!(
                (append(log, &records, None, Timestamp::from_millis(0)), log.0),
                (expected, room_left)
            );
        }
    }
}
