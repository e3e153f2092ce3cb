//! Decides where a produced batch is validated, so that decompression does not stall other connections.
//!
//! - A batch that needs no compression or decompression is validated by the log just before the write.
//! - A compressed batch is validated on the connection's task, without the partition's lock.
//! - If it turns out to be large, or must be recompressed, it moves to the blocking pool. Only its own connection waits.

use std::num::NonZero;
use std::sync::Arc;

use bytes::Bytes;
use model::record_batch::{BatchError, BatchHeader, Compression, DecompressionLimit};
use model::{ErrorCode, Timestamp};
use storage::{AppendError, CompressionPolicy, LogOptions, ValidatedBatch};
use tokio::sync::Semaphore;

use crate::errors::Refusal;

/// The largest uncompressed size that is validated on a connection's task: about a millisecond of work. The default batch
/// sizes of common producers are below it.
const INLINE_BYTES_MAX: usize = 1 << 20;
/// Validating this many bytes costs one of the 128 units of work after which tokio lets other tasks run.
const BYTES_PER_BUDGET_UNIT: usize = INLINE_BYTES_MAX / 128;
/// The bounds on concurrent validations in the pool, which otherwise follow the number of cores. Each may hold a zstd
/// window of up to 128 MiB.
const POOLED_MIN: usize = 2;
const POOLED_MAX: usize = 8;

pub(crate) struct BatchValidator {
    pool_slots: Arc<Semaphore>,
}

impl Default for BatchValidator {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        BatchValidator {
            pool_slots: Arc::new(Semaphore::new(cores.clamp(POOLED_MIN, POOLED_MAX))),
        }
    }
}

impl BatchValidator {
    /// Returns `None` if the batch is left for the log to validate.
    pub(crate) async fn validate(
        &self,
        batch: &Bytes,
        options: &Arc<LogOptions>,
        now: Timestamp,
    ) -> Result<Option<ValidatedBatch>, Refusal> {
        let sent = BatchHeader::parse(batch).and_then(|header| header.attributes.compression());
        let Ok(sent) = sent else { return Ok(None) };
        let is_recompressed =
            matches!(options.compression, CompressionPolicy::Fixed { compression, .. } if compression != sent);
        if !is_recompressed && sent == Compression::None && batch.len() <= options.segment_size_bytes as usize {
            return Ok(None);
        }
        let inline = if is_recompressed || batch.len() > INLINE_BYTES_MAX {
            None
        } else {
            validate_inline(batch, options, now).await?
        };
        let validated = match inline {
            Some(validated) => validated,
            None => self.validate_in_pool(batch.clone(), options.clone(), now).await?,
        };
        check_segment_size(validated.size_bytes(), options)?;
        Ok(Some(validated))
    }

    async fn validate_in_pool(
        &self,
        batch: Bytes,
        options: Arc<LogOptions>,
        now: Timestamp,
    ) -> Result<ValidatedBatch, Refusal> {
        let slot = self
            .pool_slots
            .clone()
            .acquire_owned()
            .await
            .expect("the semaphore is never closed");
        let work = tokio::task::spawn_blocking(move || {
            // The work goes on if the connection closes, so it owns the slot.
            let _slot = slot;
            ValidatedBatch::new(&batch, &options, now)
        });
        // The pool drops work only when the node is stopping.
        Ok(work.await.map_err(|_| ErrorCode::NotLeaderOrFollower)??)
    }
}

/// Returns `None` if the records are larger than [`INLINE_BYTES_MAX`].
async fn validate_inline(
    batch: &Bytes,
    options: &LogOptions,
    now: Timestamp,
) -> Result<Option<ValidatedBatch>, AppendError> {
    let topic_limit = options.decompression_limit.get();
    let capped = LogOptions {
        decompression_limit: DecompressionLimit::bytes(topic_limit.min(INLINE_BYTES_MAX)),
        ..options.clone()
    };
    let outcome = ValidatedBatch::new(batch, &capped, now);
    // One request can carry thousands of batches that are each below the cap.
    let spent_bytes = outcome.as_ref().map_or(INLINE_BYTES_MAX, |validated| {
        validated.inspected_bytes().max(batch.len())
    });
    for _ in 0..spent_bytes.div_ceil(BYTES_PER_BUDGET_UNIT) {
        tokio::task::coop::consume_budget().await;
    }
    match outcome {
        Err(AppendError::Corrupt(BatchError::DecompressedTooLarge { limit })) if limit < topic_limit => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// This limit is for producers only. The log gives a larger batch of a coordinator a segment of its own.
fn check_segment_size(size_bytes: usize, options: &LogOptions) -> Result<(), Refusal> {
    let limit = options.segment_size_bytes;
    if size_bytes <= limit as usize {
        return Ok(());
    }
    let message = format!("record batch of {size_bytes} bytes exceeds the limit of {limit} bytes (segment.bytes)");
    Err(Refusal::new(ErrorCode::RecordListTooLarge, message))
}

#[cfg(test)]
mod tests {
    use model::record_batch::{BatchBuilder, BatchOptions};

    use super::*;

    async fn validate(validator: &BatchValidator, value_bytes: usize) -> usize {
        let now = Timestamp::default();
        let mut builder = BatchBuilder::new(BatchOptions {
            compression: Compression::Zstd,
            ..BatchOptions::default()
        });
        builder.append(now, None, Some(&vec![0; value_bytes]), &[]).unwrap();
        let options = Arc::new(LogOptions {
            validate_records: true,
            ..LogOptions::default()
        });
        let validated = validator.validate(&builder.build().unwrap(), &options, now).await;
        validated.unwrap().unwrap().inspected_bytes()
    }

    #[tokio::test]
    async fn a_large_batch_waits_for_the_pool_while_small_ones_pass() {
        let validator = Arc::new(BatchValidator {
            pool_slots: Arc::new(Semaphore::new(0)),
        });
        let shared = validator.clone();
        let large = tokio::spawn(async move { validate(&shared, 2 * INLINE_BYTES_MAX).await });
        for _ in 0..10 {
            tokio::task::yield_now().await;
            assert!(validate(&validator, 100).await > 100);
        }
        assert!(!large.is_finished());
        validator.pool_slots.add_permits(1);
        assert!(large.await.unwrap() > 2 * INLINE_BYTES_MAX);
    }

    #[tokio::test]
    async fn a_run_of_inline_batches_lets_other_tasks_run() {
        let validator = BatchValidator::default();
        let other = tokio::spawn(async {});
        for _ in 0..4 {
            validate(&validator, INLINE_BYTES_MAX / 2).await;
        }
        assert!(other.is_finished());
    }
}
