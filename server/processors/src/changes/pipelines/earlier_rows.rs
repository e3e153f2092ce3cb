//! Deletes the rows that a pipeline has written to `to`, before a replay starts its table over.
//!
//! The new run has no state, so it would never delete a row that it no longer gives. The output itself says which rows there are,
//! whatever steps, serdes and partitioner have made them.
//!
//! Invariants:
//! - The earlier stages are paused, and the new ones are not stored yet. A repeat after a crash finds the rows that are left.
//! - A tombstone has the key's bytes, the partition and the timestamp of the record that it deletes.
//! - Each transaction has a turn of its own, and commits only if that was still held after its last write. So no tombstone follows a
//!   new result.
//! - A key stays if another writer has its last record, even one that comes during the replay. A transaction whose tombstone has
//!   followed such a record is aborted.

mod keys;
mod reader;
mod scan;
mod writers;

use std::ops::Range;
use std::time::Duration;

use client::admin::TransactionStatus;
use client::log_bounds::partitions_of;
use client::{CallContext, Isolation, ProduceRecord, ProducerOptions, Start, TransactionalProducer};
use deployment::ProcessorName;
use deployment::pipeline::{DeployedPipeline, PipelineName};
use model::causes::describe;
use model::{Offset, PartitionIndex, TopicName, TopicPartition};

use self::keys::Keys;
use self::reader::RowReader;
use self::scan::Scan;
use self::writers::Writers;
use super::candidate::Candidate;
use super::table_replay::Claim;
use crate::changes::Writer;
use crate::changes::topics::find_topic;
use crate::error::{Error, Refusal};
use crate::plugins::Plugins;

/// It keeps a transaction far from its timeout.
const TRANSACTION_RECORDS_MAX: usize = 10_000;
/// After a crash, readers of the output wait this long unless the replay is repeated.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(30);
/// How often in a row other writers may get in the way of one transaction.
const CONFLICTS_MAX: usize = 100;
/// An older transaction is not that of a task, and may not end soon.
const AWAITED_TRANSACTION_AGE_MAX: Duration = Duration::from_secs(90);

/// The rows of one pipeline in its output.
pub(super) struct EarlierRows {
    pipeline: PipelineName,
    topic: TopicName,
    /// Whether they all have [`PIPELINE_HEADER`](deployment::table::PIPELINE_HEADER).
    are_marked: bool,
}

impl EarlierRows {
    /// `None` unless the candidate's results are rows.
    pub(super) fn of(candidate: &Candidate, current: &DeployedPipeline) -> Option<Self> {
        if !candidate.writes_table() {
            return None;
        }

        let topic = candidate.record.to.clone();
        let are_marked = if current.stages.is_empty() {
            // An unfinished replay deletes the stages only after the rows.
            current.record.to == topic && current.record.has_table()
        } else {
            let mut earlier = current.stages.iter().map(|stage| &stage.deployment);
            earlier.any(|stage| stage.writes_table() && stage.output == topic)
        };

        Some(EarlierRows {
            pipeline: candidate.name.clone(),
            topic,
            are_marked,
        })
    }

    /// Refuses the replay if it could not delete the rows, before it stops the pipeline.
    pub(super) async fn check(&self, plugins: &Plugins) -> Result<(), Error> {
        self.check_transactions(plugins).await?;
        self.check_writers(plugins).await
    }

    /// The replay cannot read past an open transaction.
    async fn check_transactions(&self, plugins: &Plugins) -> Result<(), Error> {
        let partitions = self.partitions(plugins).await?.into_iter().collect();
        let open = plugins.client.open_transactions(&plugins.context, &partitions).await;
        let lasting = open.transactions.iter().find(|transaction| match transaction.status {
            TransactionStatus::Coordinated { age, .. } => age > AWAITED_TRANSACTION_AGE_MAX,
            TransactionStatus::Hanging => true,
            TransactionStatus::Unknown { .. } => false,
        });
        let Some(transaction) = lasting else {
            return Ok(());
        };

        let detail = format!(
            "the replay of pipeline {} must read {}, but a transaction of producer {} has long been open at offset {}; nothing was \
             changed, so repeat the request when it has ended, or use `millstream transaction abort`",
            self.pipeline, transaction.partition, transaction.producer.id, transaction.first_offset
        );
        Err(Error::new(Refusal::OutputInUse, detail))
    }

    /// Looks for a row that may or may not be the pipeline's.
    async fn check_writers(&self, plugins: &Plugins) -> Result<(), Error> {
        if self.are_marked {
            return Ok(());
        }

        let writers = self.writers(plugins).await?;
        for partition in self.partitions(plugins).await? {
            let offsets = offsets_of(plugins, &partition, Isolation::ReadCommitted).await?;
            let mut scan = Scan::new(plugins, &partition, offsets);
            while let Some((record, producer)) = scan.next().await? {
                if record.value.is_some() {
                    writers.of(&partition, &record, producer)?;
                }
            }
        }
        Ok(())
    }

    /// Writes the tombstones on behalf of `owner`.
    pub(super) async fn delete(&self, claim: &Claim<'_>, owner: &CallContext) -> Result<(), Error> {
        let plugins = claim.plugins;
        let partitions = self.partitions(plugins).await?;
        if partitions.is_empty() {
            return Ok(());
        }

        let writers = self.writers(plugins).await?;
        // Without a turn, this could fence the producer of a later replay.
        let mut producer = claim
            .turn()
            .await?
            .keep_turn_during(self.start_producer(plugins))
            .await?;
        for partition in &partitions {
            // A task may have left a transaction open that still commits.
            let offsets = offsets_of(plugins, partition, Isolation::ReadUncommitted).await?;
            let mut rows = RowReader::new(plugins, partition, &writers, offsets);

            while let Some(keys) = rows.next_keys().await? {
                self.delete_keys(claim, &mut producer, owner, &mut rows, keys).await?;
            }
        }
        Ok(())
    }

    async fn delete_keys(
        &self,
        claim: &Claim<'_>,
        producer: &mut TransactionalProducer,
        owner: &CallContext,
        rows: &mut RowReader<'_>,
        mut keys: Keys,
    ) -> Result<(), Error> {
        let mut conflicts = 0;
        while conflicts < CONFLICTS_MAX {
            rows.catch_up(&mut keys).await?;
            let tombstones = keys.first_tombstones(TRANSACTION_RECORDS_MAX, rows.partition.partition);
            let count = tombstones.len();
            if count == 0 {
                return Ok(());
            }

            let mut writer = claim.turn().await?;
            let is_safe = async {
                let end = self.send(&mut writer, producer, owner, tombstones).await?;
                let is_overtaken = writer.keep_turn_during(rows.has_new_row_of(&keys, end)).await?;
                Ok::<bool, Error>(!is_overtaken)
            };
            if self.end_transaction(is_safe.await, &mut writer, producer).await? {
                keys.remove_first(count);
                conflicts = 0;
            } else {
                conflicts += 1;
            }
        }
        Err(self.unfinished("other writers keep writing the same keys"))
    }

    async fn partitions(&self, plugins: &Plugins) -> Result<Vec<TopicPartition>, Error> {
        let topic = find_topic(plugins, &self.topic).await?;
        let mut partitions = topic.as_ref().map(partitions_of).unwrap_or_default();
        partitions.sort();
        Ok(partitions)
    }

    async fn writers(&self, plugins: &Plugins) -> Result<Writers<'_>, Error> {
        if self.are_marked {
            return Ok(Writers::by_header(&self.pipeline));
        }
        Writers::by_producer(plugins, &self.pipeline).await
    }

    /// Also ends the transaction of an interrupted replay. The id has the form of a task's, which users cannot take, and no stage
    /// has its name.
    async fn start_producer(&self, plugins: &Plugins) -> Result<TransactionalProducer, Error> {
        let name = ProcessorName::new(format!("{}.output.replay", self.pipeline));
        let name = name.expect("a pipeline's name leaves room for those of its stages");
        let id = name.transactional_id(PartitionIndex::new(0));
        let options = ProducerOptions {
            inherited_topics: vec![self.topic.clone()],
            ..ProducerOptions::default()
        };

        let client = plugins.client.clone();
        Ok(TransactionalProducer::init(client, CallContext::node(), options, &id, TRANSACTION_TIMEOUT).await?)
    }

    /// Returns whether it has committed.
    async fn end_transaction(
        &self,
        is_safe: Result<bool, Error>,
        writer: &mut Writer<'_>,
        producer: &mut TransactionalProducer,
    ) -> Result<bool, Error> {
        let ended = match is_safe {
            Ok(true) => writer
                .keep_turn_during(producer.commit())
                .await
                .map_err(|error| describe(&error)),
            Ok(false) => writer
                .keep_turn_during(producer.abort())
                .await
                .map_err(|error| describe(&error)),
            Err(_) => {
                // If the coordinator cannot be told, it aborts the transaction at its timeout.
                let _ = producer.abort().await;
                return is_safe;
            }
        };
        ended.map_err(|cause| self.unfinished(&cause)).and(is_safe)
    }

    /// Returns the offset after the last tombstone.
    async fn send(
        &self,
        writer: &mut Writer<'_>,
        producer: &TransactionalProducer,
        owner: &CallContext,
        tombstones: Vec<ProduceRecord>,
    ) -> Result<Offset, Error> {
        let sender = producer.producer().for_caller(owner);
        let outcomes = writer.keep_turn_during(sender.send(&self.topic, tombstones)).await?;
        let mut end = Offset::ZERO;
        for outcome in outcomes {
            let written = outcome.map_err(|error| self.unfinished(&error.to_string()))?;
            end = end.max(written.offset.plus(1));
        }

        writer.confirm_turn().await?;
        Ok(end)
    }

    fn unfinished(&self, cause: &str) -> Error {
        let EarlierRows { pipeline, topic, .. } = self;
        let detail = format!(
            "cannot delete the earlier rows in {topic}: {cause}; pipeline {pipeline} is stopped, so repeat the request, or set `to` to \
             a new topic"
        );
        Error::new(Refusal::UnfinishedChange, detail)
    }
}

async fn offsets_of(
    plugins: &Plugins,
    partition: &TopicPartition,
    isolation: Isolation,
) -> Result<Range<Offset>, Error> {
    let position = |start| plugins.client.position(&plugins.context, partition, start, isolation);
    Ok(position(Start::Earliest).await?..position(Start::Latest).await?)
}
