//! Writes the results and the dead letters of a sink's task, and commits them with its position.

use std::sync::Arc;

use client::{ProduceRecord, Producer, Topic};
use connector::{Ending, Mapping, Released};
use deployment::dead_letter::{REDRIVE_OFFSET, REDRIVE_TARGET};
use deployment::records::encode_value;
use deployment::sink::{COMMIT_KEY, SinkCommit};
use deployment::table::PIPELINE_HEADER;
use model::causes::describe;
use model::record_batch::{BatchBuilder, BatchOptions, Record};
use model::{Offset, PartitionIndex, Timestamp, TopicName};
use plugin::schemas::SCHEMA_HEADER;

use super::super::commit::{cannot_send, cannot_write, is_caused_by_record, send_letters};
use super::super::dead_letters::Sender;
use super::super::halt::Halt;
use super::reading::Item;
use super::{SinkTask, Subject};
use crate::coders::Role;
use crate::coders::records::{Draft, Serdes};

/// With so many dead letters in a row, the task counts as rejecting its input.
const REJECTED_IN_A_ROW_MIN: u64 = 10;
/// They describe the input record, and would be untrue of its result.
const DROPPED_HEADERS: [&str; 4] = [SCHEMA_HEADER, REDRIVE_TARGET, REDRIVE_OFFSET, PIPELINE_HEADER];

/// The released records of a commit, by what must be written for them.
#[derive(Default)]
struct Writes {
    /// Each result comes from the record at its index in `sources`.
    results: Vec<Draft>,
    sources: Vec<Record>,
    rejected: Vec<(Record, String)>,
}

impl SinkTask {
    pub(super) async fn commit(
        &mut self,
        mut commit: SinkCommit,
        released: Released<Item>,
        mapping: &Arc<Mapping>,
    ) -> Result<(), Halt> {
        let subject = self.subject.clone();
        let count = released.delivered + released.records.len() as u64;
        let mut rejected = Vec::new();

        if !released.records.is_empty() {
            self.task_log.begin_transaction();
            let producer = self
                .task_log
                .transactional_producer()
                .expect("a restored task has transactions");
            let producer = producer.for_caller(&subject.owner);

            rejected = subject.write_results(&producer, released.records, mapping).await?;
            subject.write_letters(&producer, &rejected).await?;
        }

        let counts = &mut commit.counts;
        let rejected_count = rejected.len() as u64;
        counts.delivered = counts.delivered.saturating_add(count - rejected_count);
        counts.rejected = counts.rejected.saturating_add(rejected_count);
        counts.rejected_in_a_row = if count > rejected_count {
            0
        } else {
            counts.rejected_in_a_row.saturating_add(rejected_count)
        };
        self.append(commit).await?;

        if let Some((_, reason)) = rejected.pop() {
            subject
                .entry
                .show_sink(|status, _| status.last_rejection = Some(reason));
        }
        Ok(())
    }

    pub(super) async fn append(&mut self, mut commit: SinkCommit) -> Result<(), Halt> {
        commit.input_id = self.subject.input_id.to_string();
        commit.landmark = self.subject.renewed_landmark(&commit).await?;
        commit.task_epoch = self.epoch.get();

        let mut builder = BatchBuilder::new(BatchOptions::default());
        let appended = builder.append(
            client::clock::now(),
            Some(COMMIT_KEY),
            Some(&encode_value(&commit)),
            &[] as &[(&str, Option<&[u8]>)],
        );
        let batch = appended.and_then(|()| builder.build());
        let batch = batch.map_err(|error| Halt::Again(describe(&error)))?;
        self.task_log
            .commit(batch, 1)
            .await
            .map_err(|error| Halt::Again(describe(&error)))?;

        self.committed = commit;
        self.show_commit();
        Ok(())
    }

    /// The status never runs ahead of the changelog, so a crash does not move it back.
    pub(super) fn show_commit(&self) {
        let SinkCommit { position, counts, .. } = &self.committed;
        self.subject.entry.show_sink(|status, progress| {
            status.position = Some(Offset::new(position.first_unfinished()));
            status.processed = counts.delivered.saturating_add(counts.rejected);
            status.is_rejecting = counts.rejected_in_a_row >= REJECTED_IN_A_ROW_MIN;
            progress.finished_ahead = position.finished_ahead();
            progress.counts = *counts;
        });
    }
}

impl Subject {
    /// Returns the records that become dead letters, each with the reason.
    async fn write_results(
        &self,
        producer: &Producer,
        records: Vec<(Item, Ending)>,
        mapping: &Arc<Mapping>,
    ) -> Result<Vec<(Record, String)>, Halt> {
        let output = &self.deployment.output;
        let serdes = self.parts.coders.serdes(output);
        let sorting = {
            let mapping = mapping.clone();
            let serdes = serdes.clone();
            move || Writes::of(records, &mapping, &serdes)
        };
        let Writes {
            mut results,
            sources,
            mut rejected,
        } = self.parts.on_pool(sorting).await?;
        if results.is_empty() {
            return Ok(rejected);
        }
        self.apply_plugins(&serdes, &mut results).await?;

        let mut accepted = Vec::new();
        let mut records = Vec::new();
        for (Draft { record, misfit }, source) in results.into_iter().zip(sources) {
            match misfit {
                Some(misfit) => rejected.push((source, misfit.to_string())),
                None => {
                    accepted.push(source);
                    records.push(record);
                }
            }
        }

        let outcomes = producer
            .send(output, records)
            .await
            .map_err(|error| cannot_send(output, &error))?;
        for (outcome, source) in outcomes.into_iter().zip(accepted) {
            match outcome {
                Ok(_) => {}
                Err(error) if is_caused_by_record(&error) => {
                    rejected.push((source, format!("topic {output} rejected the result: {error}")))
                }
                Err(error) => return Err(cannot_write(output, error.code, error)),
            }
        }
        Ok(rejected)
    }

    async fn apply_plugins(&self, serdes: &Serdes, results: &mut [Draft]) -> Result<(), Halt> {
        let coders = &self.parts.coders;
        let topic = self.topic(&self.deployment.output).await?;
        coders.encode_drafts(serdes, results).await?;
        if let Some(partitioner) = coders.bound(&topic.name, Role::Partitioner) {
            coders.place_drafts(&partitioner, &topic, results).await?;
        }

        // Results without a key keep their order only if they share a partition.
        for Draft { record, .. } in results.iter_mut().filter(|draft| draft.record.key.is_none()) {
            record.partition.get_or_insert(self.own_partition(&topic));
        }
        Ok(())
    }

    async fn write_letters(&self, producer: &Producer, rejected: &[(Record, String)]) -> Result<(), Halt> {
        if rejected.is_empty() {
            return Ok(());
        }

        let topic = self.topic(&self.name.dead_letter_topic()).await?;
        let sender = Sender {
            processor: &self.name,
            deployment: &self.deployment,
            partition: self.input.partition,
        };
        let letters = rejected.iter().map(|(record, reason)| ProduceRecord {
            partition: Some(self.own_partition(&topic)),
            ..sender.undelivered(record, reason)
        });

        // The record would otherwise be lost without a trace.
        if !send_letters(producer, &topic.name, letters.collect()).await?.is_empty() {
            return Err(Halt::Again(format!(
                "topic {} refuses a dead letter, even without its content",
                topic.name
            )));
        }
        Ok(())
    }

    async fn topic(&self, name: &TopicName) -> Result<Arc<Topic>, Halt> {
        let found = self.parts.client.topic(&self.parts.context, name).await;
        found.map_err(|error| cannot_send(name, &error))
    }

    fn own_partition(&self, topic: &Topic) -> PartitionIndex {
        let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        PartitionIndex::new(self.input.partition.get().checked_rem(count).unwrap_or(0))
    }
}

impl Writes {
    fn of(records: Vec<(Item, Ending)>, mapping: &Mapping, serdes: &Serdes) -> Self {
        let mut writes = Writes::default();
        for (item, ending) in records {
            let value = item.message.as_ref().ok().and_then(|message| message.value.as_deref());
            let value = match ending {
                Ending::Delivered(reply) => {
                    let replied = value.map(|value| mapping.with_reply(value, reply.as_deref()));
                    replied.transpose().map_err(|error| error.to_string())
                }
                Ending::Rejected(reason) => Err(reason),
            };

            match value {
                Ok(value) => {
                    let mut headers = item.stored.headers.clone();
                    headers.retain(|header| DROPPED_HEADERS.iter().all(|name| header.key != *name));
                    writes.results.push(Draft::new(ProduceRecord {
                        partition: None,
                        timestamp: Timestamp::from_wire(item.stored.timestamp.millis()),
                        key: serdes.written_key(item.key, item.has_typed_key),
                        value: value.map(Into::into),
                        headers,
                    }));
                    writes.sources.push(item.stored);
                }
                Err(mut reason) => {
                    plugin::error::shorten(&mut reason);
                    writes.rejected.push((item.stored, reason));
                }
            }
        }
        writes
    }
}
