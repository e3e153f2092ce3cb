//! The state and the lag of a task, as the status and the metrics show them.

use deployment::running::{TaskPhase, TaskStatus};
use serde::Serialize;
use utoipa::ToSchema;

/// The state of a task. `backing_off`: it retries automatically. `stopped`: it restarts when the processor is redeployed
/// or resumed. `rejecting`: it is running, but its last 5 records or results (all records, if fewer) were rejected or
/// had no key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TaskState {
    Restoring,
    Running,
    Paused,
    BackingOff,
    Stopped,
    Rejecting,
}

impl TaskState {
    pub(crate) const fn of(task: &TaskStatus) -> Self {
        match task.phase {
            TaskPhase::Restoring => TaskState::Restoring,
            TaskPhase::Running if task.is_rejecting => TaskState::Rejecting,
            TaskPhase::Running => TaskState::Running,
            TaskPhase::Paused => TaskState::Paused,
            TaskPhase::BackingOff { .. } => TaskState::BackingOff,
            TaskPhase::Stopped { .. } => TaskState::Stopped,
        }
    }

    pub(crate) const fn name(self) -> &'static str {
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
pub(crate) fn lag(task: &TaskStatus) -> Option<i64> {
    let right = match task.right_position {
        Some(position) => task.right_end_offset?.since(position).max(0),
        None => 0,
    };
    Some(task.end_offset?.since(task.position?).max(0).saturating_add(right))
}
