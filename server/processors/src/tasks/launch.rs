//! What the supervisor hands to a task. It knows no more about a task than this, so a new kind of task needs no change there.
//!
//! A task of any kind follows its [`Command`]s, shows its status in its [`TaskEntry`], and commits through its [`TaskLog`].

use std::sync::Arc;

use deployment::dead_letter::SkippedCopies;
use deployment::report::TaskAssignment;
use futures_util::future::BoxFuture;
use model::TopicId;
use tokio::sync::watch;

use super::board::TaskEntry;
use super::parts::TaskParts;
use super::task_log::TaskLog;
use crate::deployments::Processor;

/// Chooses the kind of task by its deployment, and returns its run. The next run of that partition starts only after it has ended.
pub(crate) type Launcher = fn(Launch) -> BoxFuture<'static, ()>;

pub(crate) struct Launch {
    pub(super) parts: Arc<TaskParts>,
    pub(super) processor: Processor,
    pub(super) assignment: TaskAssignment,
    /// It also names the input partitions.
    pub(super) entry: Arc<TaskEntry>,
    pub(super) commands: watch::Receiver<Command>,
    pub(super) task_log: TaskLog,
    pub(super) input_id: TopicId,
    /// The id of the right side of a join.
    pub(super) right_id: Option<TopicId>,
    pub(super) changelog_id: TopicId,
    /// The largest result that one of the outputs may accept.
    pub(super) result_bytes: usize,
}

impl Launch {
    /// For each input partition.
    pub(super) fn skipped_copies(&self) -> Vec<SkippedCopies> {
        let placement = &self.parts.placement;
        let ids = [self.input_id, self.right_id.unwrap_or_default()];
        let inputs = self.entry.inputs.iter().zip(ids);
        inputs
            .map(|(input, id)| SkippedCopies::all(placement, &input.topic, id).except_for(self.changelog_id))
            .collect()
    }
}

/// A command from the supervisor to a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Run,
    Pause,
    /// If a reason is given, the task's status becomes stopped.
    Stop(Option<String>),
}

/// Returns the message of a panic.
pub(super) fn panic_text(panic: &(dyn std::any::Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("no panic message")
}
