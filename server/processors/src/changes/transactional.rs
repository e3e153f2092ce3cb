//! The conditional append of a worker. Apache Kafka ignores the condition, so the worker checks it inside a transaction.
//!
//! ```text
//!      expected end           the batch
//!   ────────┼───────────────────────┼──────────
//!           └─ a committed record here? ─► abort, otherwise commit
//! ```
//! The check waits for the open transactions before the batch. Of two workers that expect the same end, the first in the log
//! therefore wins. Each has a transactional id of its own: with a shared one, a worker that waits for the lock would fence
//! the holder.

use std::time::Duration;

use client::conditional::ConditionalBatch;
use client::{
    BatchOutcome, CallContext, Client, EncodedBatch, FetchLimits, Isolation, ProduceRecord, ProducerOptions, Start,
    TransactionError, TransactionalProducer,
};
use deployment::ProcessorName;
use deployment::dead_letter::RedriveProgress;
use deployment::records::{DeploymentsKey, encode_value};
use model::{BrokerId, Offset, TopicName};
use tokio::time::Instant;

use super::log::InternalTopic;
use super::{Writer, lock};
use crate::error::Error;

/// A worker that dies inside a change blocks the others for this long, and until Kafka next looks for such transactions.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);
/// A redrive also writes its copies in that time.
const REDRIVE_TIMEOUT: Duration = Duration::from_secs(30);
const DELIVERY_WAIT_MAX: Duration = Duration::from_secs(15);
/// It outlasts the transaction of a dead worker.
const CHECK_WAIT_MAX: Duration = Duration::from_secs(25);
const FETCH_WAIT: Duration = Duration::from_secs(1);

/// Records that a redrive writes on behalf of `caller`.
pub(crate) struct Copies<'a> {
    pub(crate) caller: &'a CallContext,
    pub(crate) input: &'a TopicName,
    pub(crate) records: Vec<ProduceRecord>,
}

impl Writer<'_> {
    /// Commits the copies with the progress that covers them. A worker that has lost the lock therefore repeats none.
    pub(crate) async fn write_redrive_with(
        &mut self,
        name: &ProcessorName,
        progress: &RedriveProgress,
        copies: Copies<'_>,
    ) -> Result<(), Error> {
        let (plugins, topic) = (self.plugins, InternalTopic::Deployments);
        let key = DeploymentsKey::Redrive(name.clone()).encode();
        let entries = [(key, Some(encode_value(progress))), lock::entry(self.holder)];
        let batch = topic
            .batch(&plugins.client, self.context, self.deployments_end, &entries)
            .await?;
        let offset = append(&plugins.client, plugins.placement.node(), &batch, Some(copies)).await?;
        self.deployments_end = offset.ok_or_else(lock::concurrent_change)?.plus(2);
        topic.await_followed(plugins, self.deployments_end).await
    }
}

/// Fails if the cluster cannot run transactions. Also ends one that an earlier process of this worker has left open.
pub(crate) async fn check_transactions(client: &Client, worker: BrokerId) -> Result<(), client::Error> {
    start(client, worker, TRANSACTION_TIMEOUT).await.map(drop)
}

/// Returns the offset of the batch, or `None` if it is not committed because another worker was first.
///
/// If the call is cancelled, the next one ends its transaction.
pub(super) async fn append(
    client: &Client,
    worker: BrokerId,
    batch: &ConditionalBatch,
    copies: Option<Copies<'_>>,
) -> Result<Option<Offset>, Error> {
    let timeout = copies.as_ref().map_or(TRANSACTION_TIMEOUT, |_| REDRIVE_TIMEOUT);
    let mut producer = start(client, worker, timeout).await?;
    let written = write(client, &producer, batch, copies).await;
    if !matches!(written, Ok(Some(_))) {
        // If the coordinator cannot be told, it aborts the transaction at its timeout.
        let _ = producer.abort().await;
        return written;
    }
    match producer.commit().await {
        Ok(()) | Err(TransactionError::AlreadyCommitted) => written,
        Err(TransactionError::Aborted(_) | TransactionError::Fenced(_)) => Ok(None),
        Err(TransactionError::OutcomeUnknown(error)) => Err(error.into()),
    }
}

async fn start(client: &Client, worker: BrokerId, timeout: Duration) -> Result<TransactionalProducer, client::Error> {
    let options = ProducerOptions {
        delivery_wait_max: DELIVERY_WAIT_MAX,
        inherited_topics: [InternalTopic::Modules, InternalTopic::Deployments]
            .map(|it| it.partition().topic)
            .into(),
        ..ProducerOptions::default()
    };
    let id = format!("millstream-changes-{worker}");
    TransactionalProducer::init(client.clone(), CallContext::node(), options, &id, timeout).await
}

async fn write(
    client: &Client,
    producer: &TransactionalProducer,
    batch: &ConditionalBatch,
    copies: Option<Copies<'_>>,
) -> Result<Option<Offset>, Error> {
    // Waiting for another worker before the first write does not use up this transaction's time.
    let end = client
        .position(
            &CallContext::node(),
            &batch.partition,
            Start::Latest,
            Isolation::ReadUncommitted,
        )
        .await?;
    if !is_unchanged(client, batch, end).await? {
        return Ok(None);
    }
    if let Some(Copies { caller, input, records }) = copies {
        let sender = producer.producer().for_caller(caller);
        let outcomes = sender.send(input, records).await?;
        if let Some(cause) = outcomes.into_iter().find_map(Result::err) {
            let input = input.clone();
            return Err(Error::RedriveIncomplete { input, cause });
        }
    }
    let encoded = EncodedBatch {
        partition: batch.partition.clone(),
        topic_id: batch.topic_id,
        expected_offset: None,
        batch: batch.batch.clone(),
    };
    let BatchOutcome::Written(offset) = producer.send_batch(&encoded).await? else {
        return Ok(None);
    };
    Ok(is_unchanged(client, batch, offset).await?.then_some(offset))
}

/// Whether only markers and aborted records lie between the offset that the batch expects and `end`.
async fn is_unchanged(client: &Client, batch: &ConditionalBatch, end: Offset) -> Result<bool, Error> {
    let (context, deadline) = (CallContext::node(), Instant::now() + CHECK_WAIT_MAX);
    let limits = FetchLimits {
        records_max: 1,
        wait: FETCH_WAIT,
        isolation: Isolation::ReadCommitted,
        ..FetchLimits::default()
    };
    let mut position = batch.offset;
    while position < end && Instant::now() < deadline {
        let fetched = client
            .fetch_step(&context, &batch.partition, Start::Offset(position), &limits)
            .await?;
        // Compaction may have removed a committed record.
        if !fetched.records.is_empty() || fetched.has_gaps(position) {
            return Ok(false);
        }
        position = fetched.next;
    }
    Ok(batch.offset <= end && end <= position)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use deployment::records::DEPLOYMENTS_TOPIC;

    use super::*;
    use crate::tasks::tests::node::TestNode;
    use crate::tasks::tests::run;

    const WORKERS: [BrokerId; 2] = [BrokerId::new(1), BrokerId::new(2)];

    /// Our broker stands in for Kafka, because these batches carry no condition.
    fn cluster(folder: &std::path::Path) -> TestNode {
        let node = TestNode::start(folder);
        node.broker.enable_transactions();
        node.topics(&[DEPLOYMENTS_TOPIC]);
        node
    }

    async fn lock_at(node: &TestNode, worker: BrokerId, end: Offset) -> ConditionalBatch {
        let (context, entries) = (CallContext::node(), [lock::entry(Some(worker))]);
        let batch = InternalTopic::Deployments.batch(&node.client, &context, end, &entries);
        batch.await.unwrap()
    }

    async fn try_lock(node: &TestNode, worker: BrokerId, end: Offset) -> Option<Offset> {
        let batch = lock_at(node, worker, end).await;
        append(&node.client, worker, &batch, None).await.unwrap()
    }

    #[test]
    fn one_of_two_appends_at_the_same_end_commits_and_its_worker_can_go_on() {
        run(async {
            let folder = tempfile::tempdir().unwrap();
            let node = cluster(folder.path());
            let mut end = Offset::ZERO;
            for _ in 0..10 {
                let outcomes = tokio::join!(try_lock(&node, WORKERS[0], end), try_lock(&node, WORKERS[1], end));
                let (winner, offset) = match outcomes {
                    (Some(offset), None) => (WORKERS[0], offset),
                    (None, Some(offset)) => (WORKERS[1], offset),
                    outcomes => panic!("{outcomes:?}"),
                };
                end = try_lock(&node, winner, offset.plus(1)).await.unwrap().plus(1);
            }
            node.stop().await;
        });
    }

    #[test]
    fn an_aborted_batch_is_no_change() {
        run(async {
            let folder = tempfile::tempdir().unwrap();
            let node = cluster(folder.path());
            let mut other = start(&node.client, WORKERS[1], REDRIVE_TIMEOUT).await.unwrap();
            let record = ProduceRecord {
                key: Some(Bytes::from_static(b"any")),
                ..ProduceRecord::default()
            };
            let topic = TopicName::new(DEPLOYMENTS_TOPIC).unwrap();
            assert!(other.producer().send(&topic, vec![record]).await.unwrap()[0].is_ok());
            let (offset, aborted) = tokio::join!(try_lock(&node, WORKERS[0], Offset::ZERO), other.abort());
            aborted.unwrap();
            assert!(offset > Some(Offset::ZERO));
            assert_eq!(try_lock(&node, WORKERS[1], Offset::ZERO).await, None);
            node.stop().await;
        });
    }
}
