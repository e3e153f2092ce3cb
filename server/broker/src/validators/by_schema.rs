//! Refuses the records of a topic with schema validation unless they name a schema of their subject.
//!
//! A batch is judged by the schemas in memory. Only if that refuses a record does the broker catch up with the registry, and judge again.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use config::SchemaValidation;
use model::ErrorCode;
use model::record_batch::{Batch, BatchError, Compression, DecompressionLimit, RecordReader, RecordView};

use registry::{Registry, SchemaCheck};
use schemas::{Framed, Part};
use storage::{AppendError, ValidatedBatch};

use super::{Validators, unavailable};
use crate::errors::Refusal;
use crate::partitions::Partition;

const REFUSED_MAX: usize = 1024;
const BATCH_TIME_MAX: Duration = Duration::from_secs(10);
/// A connection's other requests wait meanwhile.
const CATCH_UP_WAIT_MAX: Duration = Duration::from_secs(2);

/// For keys and for values.
type Wanted = [Option<SchemaValidation>; 2];

#[derive(Clone)]
struct Check {
    registry: Arc<Registry>,
    partition: Arc<Partition>,
    batch: Bytes,
    wanted: Wanted,
}

#[derive(Default)]
struct Verdict {
    /// The index in the batch, and the reason.
    refused: Vec<(i32, String)>,
    /// Whether a newer state of the registry could change it.
    has_unknown_schema: bool,
}

impl Validators {
    /// Whether the log's own validation has seen enough to accept the batch, as for most that a serializer has written.
    pub(crate) fn has_valid_ids(&self, wanted: Wanted, partition: &Partition, batch: &ValidatedBatch) -> bool {
        let (Some(prefixes), Some(store)) = (batch.prefixes(), self.registry.get().and_then(|it| it.known())) else {
            return false;
        };
        let is_valid = |at: usize, part: Part| {
            let Some(wanted) = wanted[at].filter(|_| !prefixes[at].are_all_null()) else {
                return true;
            };
            let key = prefixes[at].shared().and_then(|it| Some(Framed::of(&it, None)?.key));
            let subject = part.subject(partition.topic().as_str());
            !wanted.needs_parsing()
                && store.alias(&subject).is_none()
                && key.is_some_and(|key| store.holders(key, &subject).any(|it| *it.subject == subject))
        };
        is_valid(0, Part::Key) && is_valid(1, Part::Value)
    }

    /// Reads the records of a batch that has passed the log's own validation.
    ///
    /// # Errors
    /// INVALID_RECORD with the refused records, or a retriable error if the registry cannot be read.
    pub(crate) async fn check_schemas(
        &self,
        wanted: Wanted,
        partition: &Arc<Partition>,
        batch: &Bytes,
    ) -> Result<(), Refusal> {
        let registry = self
            .registry
            .get()
            .ok_or_else(|| unavailable("the schema registry has not started"))?;
        let check = Check {
            registry: registry.clone(),
            partition: partition.clone(),
            batch: batch.clone(),
            wanted,
        };
        let mut verdict = self.run(&check).await;
        if verdict.as_ref().is_ok_and(|it| it.has_unknown_schema) {
            let caught_up = tokio::time::timeout(CATCH_UP_WAIT_MAX, registry.catch_up()).await;
            caught_up
                .map_err(|_| unavailable("the schema registry cannot read its topic"))?
                .map_err(unavailable)?;
            verdict = self.run(&check).await;
        }
        let refused = verdict?.refused;
        let Some((index, reason)) = refused.first() else {
            return Ok(());
        };
        // A batch that the log has must get its offsets.
        if partition.has_batch(batch) {
            return Ok(());
        }
        let refusal = Refusal::new(
            ErrorCode::InvalidRecord,
            format!("record {index} of the batch: {reason}"),
        );
        Err(Refusal {
            record_errors: refused,
            ..refusal
        })
    }

    async fn run(&self, check: &Check) -> Result<Verdict, Refusal> {
        let is_plain = Batch::split_first(&check.batch)
            .is_ok_and(|it| matches!(it.0.header.attributes.compression(), Ok(Compression::None)));
        if is_plain && check.wanted.iter().flatten().all(|it| !it.needs_parsing()) {
            return check.judge();
        }
        let (check, permit) = (check.clone(), self.slots.clone().acquire_owned().await);
        let judged = tokio::task::spawn_blocking(move || (check.judge(), permit).0).await;
        judged.map_err(|_| unavailable("the check was aborted"))?
    }
}

impl Check {
    fn judge(&self) -> Result<Verdict, Refusal> {
        let limit = self.partition.options().decompression_limit;
        let verdict = self.read(limit).map_err(AppendError::Corrupt)?;
        let seconds = BATCH_TIME_MAX.as_secs();
        verdict.ok_or_else(|| {
            unavailable(format!(
                "the schemas took more than {seconds} seconds; send smaller batches"
            ))
        })
    }

    /// `None` if it takes too long.
    fn read(&self, limit: DecompressionLimit) -> Result<Option<Verdict>, BatchError> {
        let check =
            |part, wanted: Option<_>| Some(SchemaCheck::new(&self.registry, self.partition.topic(), part, wanted?));
        let mut parts = [check(Part::Key, self.wanted[0]), check(Part::Value, self.wanted[1])];
        let deadline = self
            .wanted
            .iter()
            .flatten()
            .any(|it| it.needs_parsing())
            .then(|| Instant::now() + BATCH_TIME_MAX);
        let mut reader = RecordReader::new(Batch::split_first(&self.batch)?.0, limit)?;
        let (mut verdict, mut index) = (Verdict::default(), 0);
        while let Some(record) = reader.next_record()? {
            for part in parts.iter_mut().flatten() {
                if let Err(reason) = judge_part(part, &record, &mut verdict.has_unknown_schema) {
                    verdict.refused.push((index, reason));
                    break;
                }
            }
            if verdict.refused.len() >= REFUSED_MAX {
                break;
            }
            if deadline.is_some_and(|it| Instant::now() > it) {
                return Ok(None);
            }
            index += 1;
        }
        Ok(Some(verdict))
    }
}

#[inline]
fn judge_part(check: &mut SchemaCheck<'_>, record: &RecordView<'_>, is_unknown: &mut bool) -> Result<(), String> {
    let part = check.part();
    let Some(data) = (if part == Part::Key { record.key } else { record.value }) else {
        return Ok(());
    };

    let header = record.headers.filter(|header| header.key == part.header()).last();
    check.judge(data, header.and_then(|header| header.value), is_unknown)
}
