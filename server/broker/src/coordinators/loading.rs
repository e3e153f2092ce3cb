//! Loads a coordinator by replaying its partition from the log start offset to the high watermark.

use std::time::Duration;

use coordinator::{Loader, Runner, Shard};
use model::record_batch::Batches;
use model::{ErrorCode, Offset};
use storage::{DamagedRange, Wait};
use tracing::{error, info};

use crate::errors::Refusal;
use crate::partitions::Partition;

/// How much of the log is held in memory at a time.
const READ_BYTES: usize = 1 << 20;
/// Loading waits up to 30 seconds for corrupt records to be repaired from another replica.
const REPAIR_CHECKS_MAX: u32 = 300;
const REPAIR_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Why a partition cannot be served.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoadError {
    #[error("cannot read the log at offset {0}: {1}")]
    Read(Offset, ErrorCode),
    #[error("cannot load the batch at offset {0}")]
    Batch(Offset, #[source] coordinator::LoadError),
}

/// Returns the corrupt range that caused a read to fail, if any.
fn damaged(partition: &Partition, refusal: &Refusal, offset: Offset) -> Option<DamagedRange> {
    if refusal.code != ErrorCode::CorruptMessage {
        return None;
    }
    let damage = partition.damage();
    damage
        .iter()
        .find(|range| range.from <= offset && offset < range.to)
        .copied()
}

/// Replays the log into the shard. Blocks on the disk.
pub(crate) fn load<S: Shard>(partition: &Partition, shard: S) -> Result<Runner<S>, LoadError> {
    let mut from = partition.ends().log_start_offset;
    let end = partition.ends().high_watermark;
    let mut loader = Loader::new(shard);
    let mut repair_checks = 0;
    while from < end {
        let slice = partition.read(from, READ_BYTES, true, Wait::Allowed);
        let damage = slice
            .as_ref()
            .err()
            .and_then(|refusal| damaged(partition, refusal, from));
        if let Some(range) = damage {
            if partition.is_replicated() && partition.is_leader() && repair_checks < REPAIR_CHECKS_MAX {
                repair_checks += 1;
                std::thread::sleep(REPAIR_CHECK_INTERVAL);
                continue;
            }
            // Continue with the rest of the log. Commits in the corrupt range are lost.
            let (topic, partition) = (partition.topic(), partition.index());
            error!(%topic, %partition, from = %range.from, to = %range.to, "skipping corrupt records; the offsets and transactions stored in them are lost");
            from = range.to;
            continue;
        }
        let slice = slice.map_err(|refusal| LoadError::Read(from, refusal.code))?;
        if slice.records.is_empty() {
            break;
        }
        for batch in Batches::new(&slice.records) {
            let batch = batch.map_err(|error| LoadError::Batch(from, error.into()))?;
            let next = batch.header.next_offset();
            loader.replay(batch).map_err(|error| LoadError::Batch(from, error))?;
            from = next;
        }
    }
    let records = loader.replayed();
    if records > 0 {
        info!(topic = %partition.topic(), partition = %partition.index(), records, "coordinator loaded");
    }
    Ok(loader.finish())
}
