//! Sinks, and the connections that they use.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Extensible;
use crate::pipeline_plans::{PipelineAction, PlannedTopic};
use crate::processor_status::{ProcessorFault, ProcessorState, TaskState};

/// All sinks, sorted by name.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Sinks {
    pub sinks: Vec<SinkSummary>,
}

/// A sink. Its counts are those of its last commits.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SinkSummary {
    pub name: String,
    /// It starts at 1, and increases with each change and each resume.
    #[schema(minimum = 1)]
    pub version: u64,
    /// `backing_off` while requests fail and no record finishes.
    #[schema(value_type = ProcessorState)]
    pub state: Extensible<ProcessorState>,
    /// The unfinished records, or null if unknown. A large lag is an upper bound. At 0, each record that was written before the request is
    /// delivered or a dead letter.
    #[schema(required)]
    pub lag: Option<i64>,
    pub from: String,
    pub connection: String,
    /// The topic for the results of `reply`.
    #[schema(required)]
    pub to: Option<String>,
    pub delivered: u64,
    /// The records that became dead letters.
    pub rejected: u64,
}

/// The status of a sink.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SinkStatus {
    #[serde(flatten)]
    pub summary: SinkSummary,
    /// Exactly one of `http`, `postgres` and `files` is not null.
    #[schema(required)]
    pub http: Option<SinkHttp>,
    #[schema(required)]
    pub postgres: Option<SinkPostgres>,
    #[schema(required)]
    pub files: Option<SinkFiles>,
    /// The user as whom it runs, such as `User:ada`. Null if it was applied without a login.
    #[schema(required)]
    pub owner: Option<String>,
    pub dead_letter_topic: String,
    /// The reasons why records are not delivered, or soon may be lost.
    pub faults: Vec<ProcessorFault>,
    pub warnings: Vec<ProcessorFault>,
    /// Sorted by partition.
    pub tasks: Vec<SinkTask>,
    /// The latest 10 successes and the latest 10 failures, newest first. A task remembers three of each until it restarts.
    pub attempts: Vec<SinkAttempt>,
}

/// The settings of `http`, with their defaults.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SinkHttp {
    pub method: String,
    pub path: String,
    pub parameters: BTreeMap<String, String>,
    pub concurrency: u32,
    pub timeout_ms: u64,
    pub give_up_after_ms: u64,
    /// The field that gets the response.
    #[schema(required)]
    pub reply_as: Option<String>,
}

/// The settings of `postgres`.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SinkPostgres {
    pub table: String,
    /// Empty if rows are appended.
    pub upsert: Vec<String>,
}

/// The settings of `files`, with their defaults.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SinkFiles {
    pub prefix: String,
    pub every_ms: u64,
}

/// A task, which delivers one partition.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SinkTask {
    pub partition: i32,
    pub broker: i32,
    #[schema(value_type = TaskState)]
    pub state: Extensible<TaskState>,
    /// The first offset that is not finished. Null until the task has started.
    #[schema(required)]
    pub position: Option<i64>,
    #[schema(required)]
    pub lag: Option<i64>,
    /// The records that it has read and not yet delivered.
    pub waiting: u32,
    /// Those among them that have failed.
    pub failing: u32,
    /// The most requests that it allows itself now.
    pub concurrency: u32,
}

/// One request, one transaction of a database, or one upload.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SinkAttempt {
    /// When it ended, in milliseconds since the Unix epoch.
    pub time_ms: i64,
    pub duration_ms: u64,
    pub partition: i32,
    /// That of its first record.
    pub offset: i64,
    pub success: bool,
    /// The HTTP status.
    #[schema(required)]
    pub status: Option<u16>,
    /// Why it has failed, if there is no status.
    #[schema(required)]
    pub error: Option<String>,
    /// The first 512 bytes of the response, with the connection's secrets hidden. Null unless the caller may use the connection and
    /// read the input.
    #[schema(required)]
    pub answer: Option<String>,
}

/// What applying a sink does. Its `action` is never `replay`.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SinkPlan {
    pub name: String,
    /// The version afterwards.
    #[schema(minimum = 1)]
    pub version: u64,
    #[schema(value_type = PipelineAction, inline)]
    pub action: Extensible<PipelineAction>,
    /// Where it begins, or has begun.
    pub start: String,
    pub changes: Vec<String>,
    pub create_topics: Vec<PlannedTopic>,
    pub warnings: Vec<String>,
}

/// Which record to give up on.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SkipRecord {
    /// It can be left out if only one partition is held up.
    #[schema(minimum = 0)]
    pub partition: Option<i32>,
    /// The request is refused if the partition's first unfinished record has another offset. That makes it safe to repeat.
    #[schema(minimum = 0)]
    pub offset: Option<i64>,
}

/// The record that the sink gives up on.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SkippedRecord {
    pub partition: i32,
    pub offset: i64,
}

/// The connections of this node that the caller may describe, sorted by name.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Connections {
    pub connections: Vec<Connection>,
}

/// An outside system that sinks can call, or that sends webhooks. It shows no value that may be a secret.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Connection {
    pub name: String,
    /// The scheme, the host and the port of its URL, or the whole URL of a bucket or a directory. Null for the connection of a source.
    #[schema(required)]
    pub origin: Option<String>,
    /// The names of its headers.
    pub headers: Vec<String>,
    /// How many keys sign or verify its requests, or 1 for a password.
    pub secrets: usize,
}

/// Whether this node can connect.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ConnectionCheck {
    pub origin: String,
    pub duration_ms: u64,
}
