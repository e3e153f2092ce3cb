//! The status of a processor and its tasks.

use deployment::Deployment;
use deployment::running::{TaskPhase, TaskStatus};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Extensible;

/// The status of a processor.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ProcessorStatus {
    #[schema(value_type = ProcessorState)]
    pub state: Extensible<ProcessorState>,
    #[schema(minimum = 1)]
    pub version: u64,
    /// Records rejected because their event time was more than `max_future_ms` ahead of their arrival.
    #[serde(default)]
    #[schema(required)]
    pub future_rows: u64,
    /// The latest rejection reason of one task, or null if there was none. A `rejecting` task takes precedence.
    #[schema(required)]
    pub last_rejection: Option<String>,
    #[serde(default)]
    #[schema(required)]
    pub records: ProcessorRecords,
    /// The reasons why results are missing or wrong.
    #[serde(default)]
    #[schema(required)]
    pub faults: Vec<ProcessorFault>,
    /// Losses that are too few or too old for a fault, results that wait for more input, and signs of a mistake that may be
    /// intended. They do not affect health.
    #[serde(default)]
    #[schema(required)]
    pub warnings: Vec<ProcessorFault>,
    /// The tasks, sorted by input partition.
    pub tasks: Vec<ProcessorTask>,
}

/// What has become of the input records, up to the last commit. `read` is the sum of the other counts.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct ProcessorRecords {
    pub read: u64,
    pub used: u64,
    /// A transform gave no result for it, or it is a tombstone that the processor has no use for.
    pub filtered: u64,
    /// A stream record of a join found no partner. A left or outer join has written it alone.
    pub unmatched: u64,
    /// A stream record of a join may still find a partner, or a record in a `delay` is not yet due.
    pub waiting: u64,
    /// It came too late for all its windows, or for any partner.
    pub late: u64,
    /// It went to the dead-letter topic.
    pub rejected: u64,
    pub without_key: u64,
    /// Offsets that were deleted before the processor reached them.
    pub deleted_unread: u64,
}

/// A reason why the results of a processor are missing or wrong.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ProcessorFault {
    /// The kind of fault, such as `late_records` or `split_keys`. The manual's page on faults lists all.
    pub code: String,
    /// What is wrong.
    pub title: String,
    /// The evidence, and the likely causes.
    pub detail: String,
    /// What to do.
    pub remedy: String,
}

/// The state of a processor. `failed`: a task has stopped. `rejecting`: a task is running but rejected all recent
/// records. `backing_off`: a task waits to retry after an error.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ProcessorState {
    Running,
    Paused,
    Failed,
    Rejecting,
    BackingOff,
}

/// A task, which processes one input partition.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ProcessorTask {
    pub partition: i32,
    /// The id of the broker that runs the task. If the partition has no leader, the broker that ran it last.
    pub broker: i32,
    /// The next input offset to read. Null until the state is restored.
    #[schema(required)]
    pub position: Option<i64>,
    /// The last known end offset of the input partition, with the records of open transactions.
    #[schema(required)]
    pub end_offset: Option<i64>,
    /// In a join: the next offset to read from the right side.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub right_position: Option<i64>,
    /// In a join: the last known end offset of the right side.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub right_end_offset: Option<i64>,
    /// While the task reads its changelog: the share of the offsets that it has passed, from 0 to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub restore_progress: Option<f64>,
    /// The end offset minus the position. In a join, the sum over both sides.
    #[schema(required)]
    pub lag: Option<i64>,
    /// The highest accepted event time, in milliseconds since the Unix epoch. Null before the first record.
    #[schema(required)]
    pub stream_time: Option<i64>,
    /// Late records. A record counts once for each of its windows that was already closed.
    pub late: u64,
    /// Input records and results sent to the dead-letter topic.
    pub rejected: u64,
    /// Records rejected because their event time was more than `max_future_ms` ahead of their arrival.
    #[serde(default)]
    #[schema(required)]
    pub future_rows: u64,
    /// The reason for the most recent rejection; null if there was none.
    #[schema(required)]
    pub last_rejection: Option<String>,
    #[schema(value_type = TaskState)]
    pub state: Extensible<TaskState>,
    /// The reason the task is backing off or has stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Input records processed.
    pub processed: u64,
    /// Records without a key.
    pub null_keys: u64,
    /// Calls into the module since the task started.
    pub guest_calls: u64,
    /// Module calls that trapped (crashed or exceeded a limit) since the task started.
    pub traps: u64,
    #[serde(default)]
    #[schema(required)]
    pub records: ProcessorRecords,
    /// Where the task resumed after its first crash or failover: an offset of the input, and in a join one of the right side.
    /// It may have written the results from there on twice.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repeated_from: Vec<i64>,
}

/// The state of a task. `backing_off`: it retries automatically. `stopped`: it restarts when the processor is redeployed
/// or resumed. `rejecting`: it is running, but its last 5 records or results (all records, if fewer) were rejected or
/// had no key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum TaskState {
    Restoring,
    Running,
    Paused,
    BackingOff,
    Stopped,
    Rejecting,
}

impl ProcessorState {
    #[must_use]
    pub fn of(deployment: &Deployment, tasks: &[TaskStatus]) -> Self {
        let any_is = |state| tasks.iter().any(|task| TaskState::of(task) == state);
        if any_is(TaskState::Stopped) {
            ProcessorState::Failed
        } else if deployment.paused {
            ProcessorState::Paused
        } else if any_is(TaskState::Rejecting) {
            ProcessorState::Rejecting
        } else if any_is(TaskState::BackingOff) {
            ProcessorState::BackingOff
        } else {
            ProcessorState::Running
        }
    }
}

impl TaskState {
    #[must_use]
    pub const fn of(task: &TaskStatus) -> Self {
        match task.phase {
            TaskPhase::Restoring => TaskState::Restoring,
            TaskPhase::Running if task.is_rejecting => TaskState::Rejecting,
            TaskPhase::Running => TaskState::Running,
            TaskPhase::Paused => TaskState::Paused,
            TaskPhase::BackingOff { .. } => TaskState::BackingOff,
            TaskPhase::Stopped { .. } => TaskState::Stopped,
        }
    }

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            TaskState::Restoring => "restoring",
            TaskState::Running => "running",
            TaskState::Paused => "paused",
            TaskState::BackingOff => "backing_off",
            TaskState::Stopped => "stopped",
            TaskState::Rejecting => "rejecting",
        }
    }
}

/// The task's lag in offsets, clamped to zero because the end offset may be stale.
#[must_use]
pub fn lag(task: &TaskStatus) -> Option<i64> {
    let right = match task.right_position {
        Some(position) => task.right_end_offset?.since(position).max(0),
        None => 0,
    };
    Some(task.end_offset?.since(task.position?).max(0).saturating_add(right))
}
