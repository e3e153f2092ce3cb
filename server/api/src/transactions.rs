//! Transactions and producers.

use model::TopicPartition;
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
}
