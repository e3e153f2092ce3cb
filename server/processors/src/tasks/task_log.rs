//! The commit point of a task: its partition of the changelog, and its transactions if it has `exactly_once`.
//!
//! ```text
//! take over the id ──► restore ──► claim ──► output ──► changelog batch ──► EndTxn ──► markers ──► status, checkpoint
//!        ▲                                   └───────── one transaction ────────┘
//!        └──────────── abort ◄── any failure
//! ```
//! It knows neither what a task computes nor what its batches hold.
//!
//! Invariants:
//! - Only output opens a transaction. A commit without output is one batch, which is atomic by itself.
//! - The conditional append decides who owns the partition. The transactional id only ends what the previous owner has left open.
//! - Apache Kafka ignores the condition, so on a worker every commit is a transaction.
//! - A commit returns when its markers are written. Readers then see all results of the position that the status shows, and the
//!   changelog ends one offset after the batch.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::conditional::{Append, ConditionalBatch};
use client::{
    BatchOutcome, Boxed, CallContext, Client, EncodedBatch, Producer, ProducerOptions, TransactionalProducer,
};
use deployment::placement::Placement;
use model::{Offset, TopicId, TopicName, TopicPartition};
use tokio::time::timeout;
use tracing::debug;

use super::local_store::ChangelogEpoch;

/// A task commits long before this. It matters for a task that has died without a successor.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(60);
/// After this, the abort is left to the next run or to the timeout.
const ABORT_WAIT_MAX: Duration = Duration::from_secs(10);

pub(super) struct TaskLog {
    client: Client,
    placement: Arc<dyn Placement>,
    pub(super) partition: TopicPartition,
    topic_id: TopicId,
    /// The offset up to which the task has read or written its changelog.
    pub(super) end: Offset,
    pub(super) epoch: ChangelogEpoch,
    /// With `exactly_once`, from a restore until the next failure.
    transactions: Option<Transactions>,
}

struct Transactions {
    producer: TransactionalProducer,
    /// Whether output has been written since the last commit.
    is_open: bool,
}

/// After any of these, the task must be restored.
#[derive(Debug, thiserror::Error)]
pub(super) enum CommitError {
    /// The worker has lost its cluster or its group.
    #[error("{0}")]
    Disconnected(String),
    #[error("{0} has changed during the restore")]
    NotFenced(TopicPartition),
    /// Another task has taken over.
    #[error("cannot append to {0}: it no longer ends at offset {1}")]
    Conflict(TopicPartition, Offset),
    #[error("cannot append to {0}")]
    Append(TopicPartition, #[source] Box<client::Error>),
    #[error("cannot commit")]
    Transaction(#[source] client::TransactionError),
    #[error("the last transaction does not complete")]
    Markers(#[source] client::Error),
}

impl TaskLog {
    pub(super) fn new(
        client: Client,
        placement: Arc<dyn Placement>,
        partition: TopicPartition,
        topic_id: TopicId,
    ) -> Self {
        TaskLog {
            client,
            placement,
            partition,
            topic_id,
            end: Offset::ZERO,
            epoch: ChangelogEpoch::new(None),
            transactions: None,
        }
    }

    pub(super) fn topic(&self) -> &TopicName {
        &self.partition.topic
    }

    /// Fences the earlier holders of the transactional id, and resolves when their last transaction has ended. `options` names the topics
    /// that they may have written, apart from the changelog.
    pub(super) fn fence(
        &self,
        transactional_id: &str,
        mut options: ProducerOptions,
    ) -> Boxed<'static, Result<TransactionalProducer, client::Error>> {
        options.inherited_topics.push(self.topic().clone());

        let client = self.client.clone();
        TransactionalProducer::init(
            client,
            CallContext::node(),
            options,
            transactional_id,
            TRANSACTION_TIMEOUT,
        )
    }

    /// From now on, output and commits use the producer that [`TaskLog::fence`] has returned.
    pub(super) fn use_transactions(&mut self, producer: TransactionalProducer) {
        self.transactions = Some(Transactions {
            producer,
            is_open: false,
        });
    }

    /// The producer for output that commits with the changelog. `None` without transactions.
    pub(super) fn transactional_producer(&self) -> Option<Producer> {
        let transactions = self.transactions.as_ref()?;
        Some(transactions.producer.producer().allowing_rejections())
    }

    pub(super) fn has_transactions(&self) -> bool {
        self.transactions.is_some()
    }

    /// Call it before writing output.
    pub(super) fn begin_transaction(&mut self) {
        if let Some(transactions) = &mut self.transactions {
            transactions.is_open = true;
        }
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.open_transaction().is_some()
    }

    /// Appends an encoded batch if the changelog still ends where this task has left it, and commits the open transaction.
    pub(super) async fn commit(&mut self, batch: Bytes, record_count: i64) -> Result<(), CommitError> {
        if self.placement.is_worker() {
            self.require_transaction()?;
        }

        // The append is in this epoch or a later one. One that is too low only makes a later restore rebuild the store.
        let layout = self.placement.layout();
        let partition = layout.partition(self.topic().as_str(), self.partition.partition);
        let leader_epoch = partition.map(|partition| partition.leader_epoch);

        match self.append(batch).await {
            Ok(Append::Committed) => {}
            Ok(Append::Conflict) => return Err(CommitError::Conflict(self.partition.clone(), self.end)),
            Err(error) => return Err(CommitError::Append(self.partition.clone(), Box::new(error))),
        }

        self.epoch.raise(leader_epoch);
        self.end = self.end.plus(record_count);
        self.commit_transaction().await
    }

    /// Gives up the transactional id, and aborts the open transaction. One whose commit was requested may still commit. The
    /// next restore finds out.
    pub(super) async fn abandon_transactions(&mut self) {
        if let Some(mut transactions) = self.transactions.take().filter(|transactions| transactions.is_open) {
            let outcome = timeout(ABORT_WAIT_MAX, transactions.producer.abort()).await;
            debug!(topic = %self.topic(), partition = %self.partition.partition, ?outcome, "transaction abandoned");
        }
    }

    fn open_transaction(&self) -> Option<&Transactions> {
        self.transactions.as_ref().filter(|transactions| transactions.is_open)
    }

    /// A task that is leaving this worker may still commit, until its successor fences it.
    fn require_transaction(&mut self) -> Result<(), CommitError> {
        if let Some(fault) = self.placement.layout().fault() {
            return Err(CommitError::Disconnected(fault));
        }
        if !self.has_transactions() {
            return Err(CommitError::NotFenced(self.partition.clone()));
        }

        self.begin_transaction();
        Ok(())
    }

    async fn append(&self, batch: Bytes) -> Result<Append, client::Error> {
        let Some(transaction) = self.open_transaction() else {
            let conditional = ConditionalBatch {
                partition: self.partition.clone(),
                topic_id: self.topic_id,
                offset: self.end,
                batch,
            };
            return self.client.append_at(&CallContext::node(), &conditional).await;
        };

        let encoded = EncodedBatch {
            partition: self.partition.clone(),
            topic_id: self.topic_id,
            expected_offset: Some(self.end),
            batch,
        };
        Ok(match transaction.producer.send_batch(&encoded).await? {
            BatchOutcome::Written(_) => Append::Committed,
            BatchOutcome::Conflict => Append::Conflict,
        })
    }

    async fn commit_transaction(&mut self) -> Result<(), CommitError> {
        let Some(transactions) = self.transactions.as_mut().filter(|transactions| transactions.is_open) else {
            return Ok(());
        };

        transactions.producer.commit().await.map_err(CommitError::Transaction)?;
        transactions.is_open = false;
        transactions
            .producer
            .await_markers()
            .await
            .map_err(CommitError::Markers)?;

        // If a marker was written twice, the next commit is refused and the task restores.
        self.end = self.end.plus(1);
        Ok(())
    }
}
