//! Writes the dead letters of a sink's task, and commits them with its position.

use std::sync::Arc;

use client::{ProduceRecord, Producer, Topic};
use deployment::records::encode_value;
use deployment::sink::{COMMIT_KEY, SinkCommit};
use model::causes::describe;
use model::record_batch::{BatchBuilder, BatchOptions, Record};
use model::{Offset, PartitionIndex, TopicName};

use super::super::commit::{cannot_send, send_letters};
use super::super::dead_letters::Sender;
use super::super::halt::Halt;
use super::{SinkTask, Subject};

/// With so many dead letters in a row, the task counts as rejecting its input.
const REJECTED_IN_A_ROW_MIN: u64 = 10;

impl SinkTask {
    /// What it writes belongs to the next commit.
    pub(super) fn producer(&mut self) -> Producer {
        self.task_log.begin_transaction();
        let producer = self.task_log.transactional_producer();
        producer
            .expect("a restored task has transactions")
            .for_caller(&self.subject.owner)
    }

    /// Adds the records to the counts. Each rejected one becomes a dead letter, with its reason.
    pub(super) async fn commit(
        &mut self,
        mut commit: SinkCommit,
        delivered: u64,
        mut rejected: Vec<(Record, String)>,
    ) -> Result<(), Halt> {
        let subject = self.subject.clone();
        if !rejected.is_empty() {
            rejected
                .iter_mut()
                .for_each(|(_, reason)| plugin::error::shorten(reason));
            subject.write_letters(&self.producer(), &rejected).await?;
        }

        let counts = &mut commit.counts;
        let rejected_count = rejected.len() as u64;
        counts.delivered = counts.delivered.saturating_add(delivered);
        counts.rejected = counts.rejected.saturating_add(rejected_count);
        counts.rejected_in_a_row = if delivered > 0 {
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
            progress.next = position.next;
            progress.counts = *counts;
        });
    }
}

impl Subject {
    async fn write_letters(&self, producer: &Producer, rejected: &[(Record, String)]) -> Result<(), Halt> {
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

    pub(super) async fn topic(&self, name: &TopicName) -> Result<Arc<Topic>, Halt> {
        let found = self.parts.client.topic(&self.parts.context, name).await;
        found.map_err(|error| cannot_send(name, &error))
    }

    pub(super) fn own_partition(&self, topic: &Topic) -> PartitionIndex {
        let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        PartitionIndex::new(self.input.partition.get().checked_rem(count).unwrap_or(0))
    }
}
