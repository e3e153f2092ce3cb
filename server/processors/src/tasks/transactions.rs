//! The transactions of a task with `exactly_once`.
//!
//! ```text
//! take over the id ──► restore ──► claim ──► output ──► changelog batch ──► EndTxn ──► markers ──► status, checkpoint
//!        ▲                                   └───────── one transaction ────────┘
//!        └──────────── abort ◄── any failure
//! ```
//! Invariants:
//! - Only output opens a transaction. A commit without output is one batch, which is atomic by itself.
//! - The conditional append decides who owns the partition, as for any task. The transactional id only ends what the previous
//!   owner has left open.
//! - A commit returns when its markers are written. Readers then see all results of the position that the status shows, and the
//!   changelog ends one offset after the batch.

use std::time::Duration;

use client::conditional::{Append, ConditionalBatch};
use client::{BatchOutcome, EncodedBatch, Producer, ProducerOptions, TransactionalProducer};
use deployment::running::TaskPhase;
use model::causes::describe;
use plugin::logs::Level;
use tokio::time::timeout;
use tracing::debug;

use super::run::{Halt, Job};
use super::supervisor::producer_options;

/// A task commits long before this. It matters for a task that has died without a successor.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(60);
/// After this, the abort is left to the next run or to the timeout.
const ABORT_WAIT_MAX: Duration = Duration::from_secs(10);
/// After this, the status says what the task waits for.
const SILENT_WAIT_MAX: Duration = Duration::from_secs(5);

pub(super) struct Transactions {
    producer: TransactionalProducer,
    /// Whether output has been written since the last commit.
    is_open: bool,
}

impl Transactions {
    /// Writes the changelog batch that ends the transaction.
    pub(super) async fn append(&self, batch: &ConditionalBatch) -> Result<Append, client::Error> {
        let encoded = EncodedBatch {
            partition: batch.partition.clone(),
            topic_id: batch.topic_id,
            expected_offset: Some(batch.offset),
            batch: batch.batch.clone(),
        };
        Ok(match self.producer.send_batch(&encoded).await? {
            BatchOutcome::Written(_) => Append::Committed,
            BatchOutcome::Conflict => Append::Conflict,
        })
    }
}

impl Job {
    /// Fences the earlier tasks of this partition, and returns when their last transaction has ended.
    pub(super) async fn take_over_transactions(&mut self) -> Result<(), Halt> {
        self.check_assigned()?;
        let (client, context) = (self.parts.client.clone(), self.parts.context.clone());
        let id = self.name.transactional_id(self.partition());
        let written = self.deployment.written_topics().map(|(_, topic)| topic.clone());
        let options = ProducerOptions {
            inherited_topics: written
                .chain([self.name.dead_letter_topic(), self.changelog.topic.clone()])
                .collect(),
            ..producer_options()
        };
        let mut starting = TransactionalProducer::init(client, context, options, &id, TRANSACTION_TIMEOUT);
        let started = match timeout(SILENT_WAIT_MAX, &mut starting).await {
            Ok(started) => started,
            Err(_) => {
                let reason = format!(
                    "it waits for the coordinator of {id}, or for a partition of its last transaction to accept writes"
                );
                self.entry.set_phase(TaskPhase::BackingOff { reason });
                let started = starting.await;
                self.entry.set_phase(TaskPhase::Restoring);
                started
            }
        };
        match (started, self.deployment.is_exactly_once()) {
            (Ok(producer), true) => {
                self.transactions = Some(Transactions {
                    producer,
                    is_open: false,
                });
            }
            (Ok(_), false) => {}
            (Err(error), true) => return Err(Halt::Again(describe(&error))),
            // A change to `at_least_once` must help when transactions do not work.
            (Err(error), false) => {
                let message = format!("cannot end the last transaction of {id}: {}", describe(&error));
                self.log(Level::Warn, message, Vec::new());
            }
        }
        Ok(())
    }

    /// Call it before writing output.
    pub(super) fn begin_transaction(&mut self) {
        if let Some(transactions) = &mut self.transactions {
            transactions.is_open = true;
        }
    }

    pub(super) fn open_transaction(&self) -> Option<&Transactions> {
        self.transactions.as_ref().filter(|it| it.is_open)
    }

    /// The producer for results, dead letters and late records. The task handles those that their topic rejects.
    pub(super) fn output_producer(&self) -> Producer {
        match &self.transactions {
            Some(transactions) => transactions
                .producer
                .producer()
                .allowing_rejections()
                .for_caller(&self.owner),
            None => self.parts.producer.for_caller(&self.owner),
        }
    }

    /// Commits the open transaction, if there is one. Its changelog batch must have been written.
    pub(super) async fn commit_transaction(&mut self) -> Result<(), Halt> {
        let Some(transactions) = self.transactions.as_mut().filter(|it| it.is_open) else {
            return Ok(());
        };
        let committed = transactions.producer.commit().await;
        committed.map_err(|error| Halt::Again(format!("cannot commit: {}", describe(&error))))?;
        transactions.is_open = false;
        if let Err(error) = transactions.producer.await_markers().await {
            return Err(Halt::Again(format!(
                "the last transaction does not complete: {}",
                describe(&error)
            )));
        }
        // If a marker was written twice, the next commit is refused and the task restores.
        self.changelog_end = self.changelog_end.plus(1);
        Ok(())
    }

    /// Gives up the transactional id, and aborts the open transaction. One whose commit was requested may still commit. The
    /// next restore finds out.
    pub(super) async fn abandon_transactions(&mut self) {
        if let Some(mut transactions) = self.transactions.take().filter(|it| it.is_open) {
            let outcome = timeout(ABORT_WAIT_MAX, transactions.producer.abort()).await;
            debug!(plugin = %self.name, partition = %self.partition(), ?outcome, "transaction abandoned");
        }
    }
}
