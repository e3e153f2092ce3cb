//! Queues and their backlog. A figure that is unknown is null, and so is each total that would include it.

use serde::Serialize;
use utoipa::ToSchema;

/// A share group and its backlog in the topics that the caller may describe. A figure is null if it is unknown.
#[derive(Serialize, ToSchema)]
pub struct Queue {
    pub group: String,
    pub topics: Vec<String>,
    /// The records that wait for a worker.
    #[schema(required)]
    pub waiting: Option<i64>,
    /// If false, fewer may wait: `waiting` and `lag` also count transaction markers, and aborted and compacted records.
    pub waiting_is_exact: bool,
    /// The records that workers have locked.
    #[schema(required)]
    pub in_flight: Option<i64>,
    /// The failed records that still have to be written to the dead-letter topic.
    #[schema(required)]
    pub awaiting_dead_letter: Option<i64>,
    /// The sum of these three.
    #[schema(required)]
    pub lag: Option<i64>,
    /// The records that the dead-letter topic holds now, whoever wrote them.
    #[schema(required)]
    pub dead_letter_topic_records: Option<i64>,
    #[schema(required)]
    pub settings: Option<QueueSettings>,
    /// A list of queues omits them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub partitions: Vec<QueuePartition>,
}

/// A queue's backlog in one partition. A figure is null if it is unknown.
#[derive(Serialize, ToSchema)]
pub struct QueuePartition {
    pub topic: String,
    pub partition: i32,
    /// All earlier records are finished.
    #[schema(required)]
    pub start_offset: Option<i64>,
    #[schema(required)]
    pub waiting: Option<i64>,
    pub waiting_is_exact: bool,
    #[schema(required)]
    pub in_flight: Option<i64>,
    #[schema(required)]
    pub awaiting_dead_letter: Option<i64>,
    #[schema(required)]
    pub lag: Option<i64>,
}

/// The settings of a queue. Reading them needs DescribeConfigs on the group.
#[derive(Serialize, ToSchema)]
pub struct QueueSettings {
    /// How long a received record stays locked.
    #[schema(required)]
    pub lock_ms: Option<i32>,
    /// How often a record is delivered before it fails.
    #[schema(required)]
    pub delivery_limit: Option<i32>,
    /// Where a new partition starts. If null, that is `earliest` over HTTP and `latest` for Kafka's share consumers.
    #[schema(required)]
    pub from: Option<String>,
    #[schema(required)]
    pub isolation_level: Option<String>,
    /// If null, failed records are skipped.
    #[schema(required)]
    pub dead_letter_topic: Option<String>,
    /// Whether a dead letter has the key, value and headers of its record.
    pub copy_records: bool,
}
