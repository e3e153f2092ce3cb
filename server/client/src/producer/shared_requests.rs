//! Puts the batches of a transaction that are ready together for one leader and topic into one Produce request.
//!
//! Before a leader takes a transaction's first batch for a partition, it has the coordinator store that partition. That is one replicated
//! write for each request, however many partitions the request has.
//!
//! A response waits for the slowest of its partitions. So does a commit, but batches outside a transaction must not wait for each other.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use model::{BrokerId, PartitionIndex, TopicId, TopicName};
use protocol::ApiKey;
use protocol::messages::produce_request::PartitionProduceData;
use protocol::messages::produce_response::PartitionProduceResponse;
use tokio::sync::oneshot;

use super::delivery::{lacking_row, produce_request, rows_of};
use super::transaction::Transaction;
use crate::{Error, Target};

/// The most that the batches of a request may have together. A larger batch is sent alone.
const REQUEST_BYTES_MAX: usize = 1 << 20;

/// What the batches of one request have in common.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Destination {
    pub(super) topic: TopicName,
    pub(super) topic_id: TopicId,
    /// As far as the client knows. If a partition has moved, the response says so and its lane tries again.
    pub(super) leader: Option<BrokerId>,
}

/// The batches that wait for their request. A lane has at most one. While a destination has any, one task is about to take them.
#[derive(Default)]
pub(super) struct ReadyBatches(Mutex<BTreeMap<Destination, VecDeque<ReadyBatch>>>);

struct ReadyBatch {
    data: PartitionProduceData,
    wait: Duration,
    answer: oneshot::Sender<Answer>,
}

/// All batches of a request that has failed get its error.
type Answer = Result<PartitionProduceResponse, Arc<Error>>;

/// Makes one attempt to write a batch, and returns its row of the response. Cancelling the call does not withdraw the batch.
pub(super) async fn produce(
    transaction: &Arc<Transaction>,
    destination: Destination,
    data: PartitionProduceData,
    wait: Duration,
) -> Answer {
    let (answer, answered) = oneshot::channel();
    let batch = ReadyBatch { data, wait, answer };
    if transaction.ready_batches.add(&destination, batch) {
        start_request(transaction.clone(), destination);
    }

    // The task is dropped only with its runtime.
    let closed = |_| Err(Arc::new(Error::Closed(ApiKey::Produce)));
    answered.await.unwrap_or_else(closed)
}

fn start_request(transaction: Arc<Transaction>, destination: Destination) {
    tokio::spawn(async move {
        // The other lanes of the same send call are about to run.
        tokio::task::yield_now().await;

        let (batches, has_more) = transaction.ready_batches.take(&destination);
        if has_more {
            start_request(transaction.clone(), destination.clone());
        }
        send(&transaction, &destination, batches).await;
    });
}

async fn send(transaction: &Transaction, destination: &Destination, batches: Vec<ReadyBatch>) {
    let partition = |index| destination.topic.partition(PartitionIndex::new(index));
    let leader = Target::LeaderOf(partition(batches[0].data.index));
    let wait = batches.iter().map(|batch| batch.wait).min().unwrap_or_default();

    let (mut partitions, mut answers) = (Vec::new(), Vec::new());
    for batch in batches {
        answers.push((batch.data.index, batch.answer));
        partitions.push(batch.data);
    }

    let request = produce_request(&destination.topic, destination.topic_id, partitions, wait);
    let response = transaction.produce(leader, request, wait).await;
    let mut rows = response.and_then(rows_of).map_err(Arc::new);

    for (index, answer) in answers {
        let row = match &mut rows {
            Ok(rows) => rows
                .remove(&index)
                .ok_or_else(|| Arc::new(lacking_row(&partition(index)))),
            Err(error) => Err(error.clone()),
        };
        // The lane may have given up.
        drop(answer.send(row));
    }
}

impl ReadyBatches {
    /// Returns true if the caller must start a request.
    fn add(&self, destination: &Destination, batch: ReadyBatch) -> bool {
        let mut all = self.lock();
        let waiting = all.entry(destination.clone()).or_default();
        waiting.push_back(batch);
        waiting.len() == 1
    }

    /// Takes at least one batch. Also returns whether the caller must start another request.
    fn take(&self, destination: &Destination) -> (Vec<ReadyBatch>, bool) {
        let mut all = self.lock();
        let waiting = all.get_mut(destination).expect("only this task takes its batches");

        let mut size_bytes = 0;
        let fitting = waiting.iter().take_while(|batch| {
            size_bytes += batch.data.records.as_ref().map_or(0, Bytes::len);
            size_bytes <= REQUEST_BYTES_MAX
        });
        let count = fitting.count().max(1);

        (waiting.drain(..count).collect(), !waiting.is_empty())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Destination, VecDeque<ReadyBatch>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
