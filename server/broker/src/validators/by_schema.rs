//! Refuses the records of a topic with schema validation unless they name a schema of their subject.
//!
//! A batch is judged by the schemas in memory. Only if that refuses a record does the broker catch up with the registry, and judge again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use config::{SchemaValidation, SubjectNameStrategy};
use model::ErrorCode;
use model::record_batch::{Batch, BatchError, Compression, DecompressionLimit, RecordReader, RecordView};

use registry::Registry;
use schemas::store::in_context;
use schemas::{Framed, Part, Schema, SchemaKey};
use storage::{AppendError, ValidatedBatch};

use super::{Validators, unavailable};
use crate::errors::Refusal;
use crate::partitions::Partition;

const REFUSED_MAX: usize = 1024;
/// The schemas of one batch that are remembered.
const SCHEMAS_MAX: usize = 64;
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

/// The check of the keys or of the values in one batch.
struct PartCheck<'a> {
    of: &'a Check,
    part: Part,
    wanted: SchemaValidation,
    /// The last schema that has passed, and what checks the payload. Most batches have only one.
    passed: Option<(SchemaKey, Option<Arc<Schema>>)>,
    parsed: BTreeMap<SchemaKey, Arc<Schema>>,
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
            !needs_parsing(wanted)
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
        if is_plain && check.wanted.iter().flatten().all(|it| !needs_parsing(*it)) {
            return check.judge();
        }
        let (check, permit) = (check.clone(), self.slots.clone().acquire_owned().await);
        let judged = tokio::task::spawn_blocking(move || (check.judge(), permit).0).await;
        judged.map_err(|_| unavailable("the check was aborted"))?
    }
}

fn needs_parsing(wanted: SchemaValidation) -> bool {
    wanted.checks_payload || wanted.strategy != SubjectNameStrategy::Topic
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
        let check = |part, wanted: Option<_>| {
            Some(PartCheck {
                of: self,
                part,
                wanted: wanted?,
                passed: None,
                parsed: BTreeMap::new(),
            })
        };
        let mut parts = [check(Part::Key, self.wanted[0]), check(Part::Value, self.wanted[1])];
        let deadline = self
            .wanted
            .iter()
            .flatten()
            .any(|it| needs_parsing(*it))
            .then(|| Instant::now() + BATCH_TIME_MAX);
        let mut reader = RecordReader::new(Batch::split_first(&self.batch)?.0, limit)?;
        let (mut verdict, mut index) = (Verdict::default(), 0);
        while let Some(record) = reader.next_record()? {
            for part in parts.iter_mut().flatten() {
                if let Err(reason) = part.judge(&record, &mut verdict.has_unknown_schema) {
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

impl PartCheck<'_> {
    #[inline]
    fn judge(&mut self, record: &RecordView<'_>, is_unknown: &mut bool) -> Result<(), String> {
        let Some(data) = (if self.part == Part::Key {
            record.key
        } else {
            record.value
        }) else {
            return Ok(());
        };
        let header = record
            .headers
            .filter(|it| it.key == self.part.header())
            .last()
            .and_then(|it| it.value);
        match Framed::of(data, header) {
            Some(framed) if self.passes_again(&framed) => Ok(()),
            Some(framed) => self.judge_framed(&framed, is_unknown),
            None => Err(format!(
                "the {} names no schema, which this topic requires; write it with a schema registry's serializer",
                self.part.name()
            )),
        }
    }

    #[inline]
    fn passes_again(&self, data: &Framed<'_>) -> bool {
        let passed = self.passed.as_ref().filter(|it| it.0 == data.key);
        passed.is_some_and(|(_, schema)| schema.as_ref().is_none_or(|it| it.check(data).is_ok()))
    }

    #[inline(never)]
    fn judge_framed(&mut self, data: &Framed<'_>, is_unknown: &mut bool) -> Result<(), String> {
        let (topic, part, key) = (self.of.partition.topic().as_str(), self.part.name(), data.key);
        let usual = self.part.subject(topic);
        let schema = needs_parsing(self.wanted).then(|| self.schema(key, &usual)).transpose();
        let schema = schema.inspect_err(|_| *is_unknown = true)?;
        let name = || {
            schema
                .as_ref()
                .and_then(|it| it.record_name(Some(data)))
                .ok_or_else(|| format!("{key} has no name for a subject"))
        };
        let subject = match self.wanted.strategy {
            SubjectNameStrategy::Topic => usual,
            SubjectNameStrategy::Record => name()?,
            SubjectNameStrategy::TopicRecord => format!("{topic}-{}", name()?),
        };
        // A reason must not quote a schema that belongs to another topic, which the producer may have no right to.
        let mut is_own = self.wanted.strategy == SubjectNameStrategy::Topic;
        let is_registered = self.of.registry.known().is_some_and(|store| {
            let subject = store
                .alias(&subject)
                .inspect(|_| is_own = false)
                .unwrap_or_else(|| subject.clone());
            store
                .holders(key, &subject)
                .any(|it| *it.subject == in_context(schemas::store::context_of(&it.subject), &subject))
        });
        if !is_registered {
            *is_unknown = true;
            let subject = match self.wanted.strategy {
                SubjectNameStrategy::Topic => format!("subject {subject}"),
                SubjectNameStrategy::Record => "the subject with its record's name".to_owned(),
                SubjectNameStrategy::TopicRecord => format!("the subject with `{topic}-` and its record's name"),
            };
            return Err(format!("the {part} has {key}, which is not registered under {subject}"));
        }
        let schema = schema.filter(|_| self.wanted.checks_payload);
        schema
            .iter()
            .try_for_each(|it| it.check(data))
            .map_err(|error| match is_own {
                true => format!("the {part} does not fit {key}: {error}"),
                false => format!("the {part} does not fit {key}"),
            })?;
        // With a strategy by name, each Protobuf message of a schema has its own subject.
        self.passed = (self.wanted.strategy == SubjectNameStrategy::Topic).then_some((key, schema));
        Ok(())
    }

    fn schema(&mut self, key: SchemaKey, subject: &str) -> Result<Arc<Schema>, String> {
        if let Some(known) = self.parsed.get(&key) {
            return Ok(known.clone());
        }
        let source = self
            .of
            .registry
            .known()
            .and_then(|store| Some(store.source(store.holders(key, subject).next()?)));
        let source = source.ok_or_else(|| format!("the {} has {key}, which is not registered", self.part.name()))?;
        let schema = source.schema().map_err(|_| format!("{key} cannot be parsed"))?;
        if self.parsed.len() >= SCHEMAS_MAX {
            self.parsed.clear();
        }
        Ok(self.parsed.entry(key).or_insert(schema).clone())
    }
}
