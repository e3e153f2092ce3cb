//! The JSON documents about transactions and producers. The command line prints the same ones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::admin::{self, TransactionDescription, TransactionListing, TransactionStatus};
use client::{CallContext, Client};
use model::{Offset, ProducerId, Timestamp, TopicPartition};
use serde::Serialize;
use utoipa::ToSchema;

/// A transactional id and the state of its latest transaction.
#[derive(Serialize, ToSchema)]
pub struct TransactionSummary {
    pub transactional_id: String,
    pub producer_id: i64,
    /// `Ongoing`, `PrepareCommit` or `PrepareAbort` if it is open. Otherwise `Empty`, `CompleteCommit` or `CompleteAbort`.
    pub state: String,
    pub coordinator: i32,
    /// How long it has been open. Null if it is not open, or if its coordinator did not tell.
    #[schema(required)]
    pub age_ms: Option<i64>,
    /// The pipeline whose task uses this id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pipeline: Option<String>,
}

/// The latest transaction of a transactional id.
#[derive(Serialize, ToSchema)]
pub struct TransactionDetail {
    pub transactional_id: String,
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// `Ongoing`, `PrepareCommit` or `PrepareAbort` if it is open. Otherwise `Empty`, `CompleteCommit` or `CompleteAbort`.
    pub state: String,
    #[schema(required)]
    pub coordinator: Option<i32>,
    /// The coordinator aborts a transaction that is open for longer.
    pub timeout_ms: i64,
    #[schema(required)]
    pub started_at: Option<i64>,
    /// How long it has been open. Null if it is not open.
    #[schema(required)]
    pub age_ms: Option<i64>,
    /// The partitions of an open transaction. One of `__consumer_offsets` means that it commits offsets.
    pub partitions: Vec<TransactionPartition>,
}

/// A partition that a transaction writes to.
#[derive(Serialize, ToSchema)]
pub struct TransactionPartition {
    pub topic: String,
    pub partition: i32,
}

/// An open transaction in one partition. Readers of committed records wait at its start.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, ToSchema)]
pub struct OpenTransaction {
    pub start_offset: i64,
    pub producer_id: i64,
    /// `coordinated`: its coordinator ends it, at the latest after its timeout. `hanging`: no coordinator knows it.
    /// `unknown`: its coordinator may be one that did not answer.
    pub status: &'static str,
    /// Null unless it is `coordinated` and the caller may describe the id.
    #[schema(required)]
    pub transactional_id: Option<String>,
    /// How long it has been open. Null unless it is `coordinated`.
    #[schema(required)]
    pub age_ms: Option<i64>,
    #[schema(required)]
    pub timeout_ms: Option<i64>,
}

/// The producers that a partition remembers, sorted by id.
#[derive(Serialize, ToSchema)]
pub struct PartitionProducers {
    pub producers: Vec<PartitionProducer>,
}

/// An idempotent or transactional producer of a partition.
#[derive(Serialize, ToSchema)]
pub struct PartitionProducer {
    pub producer_id: i64,
    pub producer_epoch: i16,
    #[schema(required)]
    pub last_sequence: Option<i32>,
    /// The timestamp of its last batch. The producer may have chosen it.
    #[schema(required)]
    pub last_timestamp: Option<i64>,
    #[schema(required)]
    pub open_transaction: Option<OpenTransaction>,
}

impl TransactionSummary {
    /// Asks the coordinators for the ages of the open transactions.
    pub async fn of_all(client: &Client, context: &CallContext, listed: Vec<TransactionListing>) -> Vec<Self> {
        let open: Vec<TransactionListing> = listed.iter().filter(|it| it.is_open()).cloned().collect();
        let described = client.describe_listed_transactions(context, &open).await;
        let now = client::clock::now();
        let by_id: BTreeMap<&str, &TransactionDescription> =
            described.iter().map(|it| (it.transactional_id.as_str(), it)).collect();
        let summaries = listed.into_iter().map(|it| TransactionSummary {
            age_ms: by_id
                .get(it.transactional_id.as_str())
                .and_then(|found| age_ms(found, now)),
            producer_id: it.producer_id.get(),
            coordinator: it.coordinator.get(),
            transactional_id: it.transactional_id,
            state: it.state,
            pipeline: None,
        });
        summaries.collect()
    }
}

impl TransactionDetail {
    #[must_use]
    pub fn new(found: TransactionDescription, now: Timestamp) -> Self {
        let partitions = found.partitions.iter().map(|it| TransactionPartition {
            topic: it.topic.to_string(),
            partition: it.partition.get(),
        });
        TransactionDetail {
            partitions: partitions.collect(),
            age_ms: age_ms(&found, now),
            producer_id: found.producer_id.get(),
            producer_epoch: found.producer_epoch.get(),
            coordinator: found.coordinator.map(|id| id.get()),
            timeout_ms: millis(found.timeout),
            started_at: found.started_at.map(Timestamp::millis),
            transactional_id: found.transactional_id,
            state: found.state,
        }
    }
}

impl OpenTransaction {
    /// One sentence that names the producer, its transactional ID and the age.
    #[must_use]
    pub fn holding_back(&self, partition: &TopicPartition) -> String {
        let name = self.transactional_id.as_deref().map(|id| format!(" ({id})"));
        let state = match self.age_ms {
            Some(age_ms) => format!("open for {} s", age_ms / 1000),
            None if self.is_hanging() => "which no coordinator knows".to_owned(),
            None => "whose coordinator does not tell its age".to_owned(),
        };
        format!(
            "{partition} is held back at offset {} by a transaction of producer {}{}, {state}",
            self.start_offset,
            self.producer_id,
            name.unwrap_or_default()
        )
    }

    #[must_use]
    pub fn is_hanging(&self) -> bool {
        self.status == "hanging"
    }

    fn unknown(start: Offset, producer: ProducerId) -> Self {
        OpenTransaction {
            start_offset: start.get(),
            producer_id: producer.get(),
            status: "unknown",
            transactional_id: None,
            age_ms: None,
            timeout_ms: None,
        }
    }
}

impl From<&admin::OpenTransaction> for OpenTransaction {
    fn from(found: &admin::OpenTransaction) -> Self {
        let unknown = OpenTransaction::unknown(found.first_offset, found.producer.id);
        match &found.status {
            TransactionStatus::Coordinated {
                transactional_id,
                age,
                timeout,
            } => OpenTransaction {
                status: "coordinated",
                transactional_id: transactional_id.clone(),
                age_ms: Some(millis(*age)),
                timeout_ms: Some(millis(*timeout)),
                ..unknown
            },
            TransactionStatus::Hanging => OpenTransaction {
                status: "hanging",
                ..unknown
            },
            TransactionStatus::Unknown { .. } => unknown,
        }
    }
}

impl PartitionProducers {
    /// Asks the leader, and the coordinators if a transaction is open.
    ///
    /// # Errors
    /// An error from [`Client::describe_producers`].
    pub async fn read(
        client: &Client,
        context: &CallContext,
        partition: &TopicPartition,
    ) -> Result<Self, client::Error> {
        let active = client.describe_producers(context, partition).await?;
        let mut held = BTreeSet::new();
        if active.iter().any(|it| it.open_since.is_some()) {
            held.insert(partition.clone());
        }
        let open = client.open_transactions(context, &held).await.transactions;
        let by_start: BTreeMap<Offset, OpenTransaction> = open
            .iter()
            .map(|it| (it.first_offset, OpenTransaction::from(it)))
            .collect();
        let producers = active.iter().map(|it| PartitionProducer {
            producer_id: it.id.get(),
            producer_epoch: it.epoch.get(),
            last_sequence: it.last_sequence.map(|sequence| sequence.get()),
            last_timestamp: it.last_timestamp.map(Timestamp::millis),
            open_transaction: it.open_since.map(|start| {
                let known = by_start.get(&start).cloned();
                known.unwrap_or_else(|| OpenTransaction::unknown(start, it.id))
            }),
        });
        Ok(PartitionProducers {
            producers: producers.collect(),
        })
    }
}

fn age_ms(found: &TransactionDescription, now: Timestamp) -> Option<i64> {
    let started_at = found.started_at.filter(|_| found.is_open())?;
    Some(now.millis().saturating_sub(started_at.millis()).max(0))
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
