//! Writes the transaction markers that Apache Kafka has lost.
//!
//! Kafka's coordinator skips a partition that has no leader, and still counts the transaction as complete (KAFKA-20734). The
//! transaction stays open in that partition, and the producer's next marker would end it with the outcome of another one.
//!
//! Invariants, in a cluster that may have Kafka brokers:
//! - A transaction begins only when the previous one of this producer has its marker in every partition that it wrote to.
//! - Nothing is written to a partition in which an earlier producer of the transactional id has left a transaction open.
//! - A marker is written only for a known outcome, and with the epoch of the records. The leader refuses it after a later epoch.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::{ErrorCode, GroupId, ProducerEpoch, TopicName, TopicPartition, coordinator_partition};
use tracing::warn;

use super::delivery::Identity;
use crate::admin::{ActiveProducer, OFFSETS_TOPIC};
use crate::log_bounds::partitions_of;
use crate::{CallContext, Client, Error};

/// How a transaction has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Ending {
    /// The producer id and epoch of its records.
    pub(super) writer: Identity,
    pub(super) has_committed: bool,
}

/// What one producer knows of its markers.
pub(super) struct Markers {
    client: Client,
    context: CallContext,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The last transaction of the previous producer.
    inherited: Option<Ending>,
    /// The partitions in which no transaction is open, except the latest one.
    checked: BTreeSet<TopicPartition>,
    /// The partitions of the latest transaction.
    written: BTreeSet<TopicPartition>,
    /// Set from the end of that transaction until all its markers are found.
    unconfirmed: Option<Ending>,
}

impl Markers {
    pub(super) fn new(client: Client, context: CallContext) -> Self {
        Markers {
            client,
            context,
            state: Mutex::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Completes the previous producer's last transaction in `topics`. Call it before each InitProducerId request, because the
    /// coordinator then forgets the outcome. It needs transactions V2, in which each transaction has an epoch of its own.
    pub(super) async fn inherit(&self, transactional_id: &str, topics: &[TopicName]) -> Result<(), Error> {
        if !self.client.may_meet_kafka() {
            return Ok(());
        }
        let last = match self.client.describe_transaction(&self.context, transactional_id).await {
            Err(error) if error.code() == ErrorCode::TransactionalIdNotFound => return Ok(()),
            described => described?,
        };
        if last.is_ending() {
            let what = format!("waiting for the last transaction of {transactional_id}");
            return Err(Error::refused(ErrorCode::ConcurrentTransactions.code(), None, what));
        }
        // The end of a transaction raises the epoch by one.
        let epoch = ProducerEpoch::from_wire(last.producer_epoch.get() - 1);
        let Some((epoch, has_committed)) = epoch.zip(last.has_committed()) else {
            return Ok(());
        };
        let id = last.producer_id;
        let ending = Ending {
            writer: Identity { id, epoch },
            has_committed,
        };
        self.state().inherited = Some(ending);
        let mut partitions = BTreeSet::new();
        for topic in topics {
            match self.client.describe_topic(&self.context, topic).await {
                Ok(found) => partitions.extend(partitions_of(&found)),
                Err(error) if error.is_unknown_topic() => {}
                Err(error) => return Err(error),
            }
        }
        complete(&self.client, &self.context, ending, &partitions)
            .await
            .map(drop)
    }

    /// Call it before each write to `partition`.
    pub(super) async fn admit(&self, partition: &TopicPartition, writer: Identity) -> Result<(), Error> {
        if !self.client.may_meet_kafka() {
            return Ok(());
        }
        if !self.state().checked.contains(partition) {
            self.check(partition, writer).await?;
        }
        self.state().written.insert(partition.clone());
        Ok(())
    }

    /// Call it before committing a group's offsets. Some providers hide their topic, which then goes unchecked.
    pub(super) async fn admit_offsets(&self, group: &GroupId, writer: Identity) -> Result<(), Error> {
        if !self.client.may_meet_kafka() {
            return Ok(());
        }
        let topic = TopicName::new(OFFSETS_TOPIC).expect("internal topic names are valid");
        let count = match self.client.topic(&self.context, &topic).await {
            Ok(found) => i32::try_from(found.partitions.len()).unwrap_or(i32::MAX).max(1),
            Err(error) if error.is_unknown_topic() || !error.is_retriable() => return Ok(()),
            Err(error) => return Err(error),
        };
        let partition = coordinator_partition(group.as_str(), count);
        self.admit(&TopicPartition { topic, partition }, writer).await
    }

    async fn check(&self, partition: &TopicPartition, writer: Identity) -> Result<(), Error> {
        let (client, context, only) = (&self.client, &self.context, BTreeSet::from([partition.clone()]));
        let Some(producers) = client.producers_of(context, &only).await?.remove(partition) else {
            return Ok(());
        };
        let earlier = producers
            .iter()
            .find(|it| it.id == writer.id && it.epoch < writer.epoch);
        if let Some((earlier, offset)) = earlier.and_then(|it| Some((it, it.open_since?))) {
            let Some(ending) = self.state().inherited.filter(|it| it.is_open_for(earlier)) else {
                let what = format!(
                    "Kafka has lost the end of the transaction at offset {offset} of {partition}, and no longer knows its outcome; \
                     abort it with `kafka-transactions abort`, then write its records again if it had committed"
                );
                return Err(Error::refused(ErrorCode::InvalidTxnState.code(), None, what));
            };
            ending.write(client, context, partition, earlier).await?;
        }
        self.state().checked.insert(partition.clone());
        Ok(())
    }

    /// The coordinator has accepted the end of the latest transaction.
    pub(super) fn note_end(&self, ending: Ending) {
        let mut state = self.state();
        state.unconfirmed = (!state.written.is_empty()).then_some(ending);
    }

    /// The latest transaction ends in a way that this producer cannot follow, so its partitions need another check.
    pub(super) fn forget_written(&self) {
        let mut state = self.state();
        for partition in std::mem::take(&mut state.written) {
            state.checked.remove(&partition);
        }
    }

    pub(super) fn has_unconfirmed(&self) -> bool {
        self.state().unconfirmed.is_some()
    }

    /// Writes the markers that the latest transaction lacks. Call it when the coordinator has finished with its own.
    pub(super) async fn confirm(&self) -> Result<(), Error> {
        let (ending, written) = match &*self.state() {
            State {
                unconfirmed: Some(ending),
                written,
                ..
            } => (*ending, written.clone()),
            _ => return Ok(()),
        };
        let ended = complete(&self.client, &self.context, ending, &written).await?;
        let mut state = self.state();
        state.written.retain(|it| !ended.contains(it));
        state.unconfirmed = None;
        drop(state);
        self.forget_written();
        Ok(())
    }
}

impl Ending {
    fn is_open_for(&self, producer: &ActiveProducer) -> bool {
        producer.open_since.is_some() && (producer.id, producer.epoch) == (self.writer.id, self.writer.epoch)
    }

    async fn write(
        &self,
        client: &Client,
        context: &CallContext,
        partition: &TopicPartition,
        producer: &ActiveProducer,
    ) -> Result<(), Error> {
        client
            .write_marker(context, partition, producer, self.has_committed)
            .await?;
        warn!(topic = %partition.topic, partition = %partition.partition, producer_id = %producer.id, committed = self.has_committed, "wrote a transaction marker that Kafka had lost");
        Ok(())
    }
}

/// Ends the transaction wherever it is still open. Returns those of the partitions that exist.
async fn complete(
    client: &Client,
    context: &CallContext,
    ending: Ending,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<BTreeSet<TopicPartition>, Error> {
    let mut ended = BTreeSet::new();
    for (partition, producers) in client.producers_of(context, partitions).await? {
        if let Some(producer) = producers.iter().find(|it| ending.is_open_for(it)) {
            ending.write(client, context, &partition, producer).await?;
        }
        ended.insert(partition);
    }
    Ok(ended)
}
