//! A read-only view of a node's modules, processors and topic plugins.
//!
//! [`RunningPlugins`] hides module storage and task execution. Changes are written to the topics in
//! [`crate::deployment`] and appear here once the node has applied them.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use model::record_batch::Record;
use model::{BrokerId, Offset, PartitionIndex, Timestamp, TopicName};
use serde::{Deserialize, Serialize};

use crate::batch::Batch;
use crate::dead_letter::RedriveProgress;
use crate::deployment::{Deployment, ProcessorName, TopicPlugins};
use crate::host::{Digest, Module, ModuleError, ModuleInfo};
use crate::logs::Logs;
use crate::measurements::Measurements;
use crate::operation::FieldError;
use crate::repeats::OutputHistory;
use crate::state::{QueryError, StatePage, StateQuery};
use crate::tally::Tally;
use crate::trial::TrialReport;

/// A named deployment and the time of its record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deployed {
    pub name: ProcessorName,
    pub deployment: Arc<Deployment>,
    /// When the record was written.
    pub since: Timestamp,
}

/// The phase of a processor task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaskPhase {
    /// The task is restoring its state from the changelog.
    Restoring,
    Running,
    Paused,
    /// The task hit a transient error and retries automatically.
    BackingOff {
        reason: String,
    },
    /// The task restarts only when the processor is redeployed or resumed.
    Stopped {
        reason: String,
    },
}

/// The status of one task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskStatus {
    pub partition: PartitionIndex,
    pub broker: BrokerId,
    /// The next row of the input to read; `None` before the state is restored.
    pub position: Option<Offset>,
    /// The last known end offset of the input partition.
    pub end_offset: Option<Offset>,
    /// Like `position` and `end_offset`, for the right side of a join.
    pub right_position: Option<Offset>,
    pub right_end_offset: Option<Offset>,
    /// While the task is restored: the changelog offset that it has reached, and the one at which it is done.
    pub restore: Option<(Offset, Offset)>,
    /// The greatest event time seen; `None` before the first row.
    pub stream_time: Option<Timestamp>,
    /// Input rows processed.
    pub processed: u64,
    /// Late rows, counted once for each closed window that a row missed.
    pub late: u64,
    /// Rows without a key.
    pub null_keys: u64,
    /// The latest late row and the latest row without a key, since the task started.
    pub last_late: Option<Offset>,
    pub last_null_key: Option<Offset>,
    /// Rows and results that went to the dead-letter topic.
    pub rejected: u64,
    /// Rows whose event time was too far ahead of the wall clock. They are also counted in `rejected`.
    pub future_rows: u64,
    /// Whether all recent rows, or all recent results, were rejected.
    pub is_rejecting: bool,
    /// The reason for the most recent rejection.
    pub last_rejection: Option<String>,
    /// Module calls since the task started.
    pub guest_calls: u64,
    /// Module calls that trapped (crashed or exceeded a limit) since the task started.
    pub traps: u64,
    pub tally: Tally,
    pub phase: TaskPhase,
}

impl TaskStatus {
    /// The status of a task whose state is not known yet.
    #[must_use]
    pub fn new(partition: PartitionIndex, broker: BrokerId, phase: TaskPhase) -> Self {
        TaskStatus {
            partition,
            broker,
            position: None,
            end_offset: None,
            right_position: None,
            right_end_offset: None,
            restore: None,
            stream_time: None,
            processed: 0,
            late: 0,
            null_keys: 0,
            last_late: None,
            last_null_key: None,
            rejected: 0,
            future_rows: 0,
            is_rejecting: false,
            last_rejection: None,
            guest_calls: 0,
            traps: 0,
            tally: Tally::default(),
            phase,
        }
    }
}

/// The status of a processor, with its tasks on all brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessorStatus {
    pub deployed: Deployed,
    /// The tasks, sorted by input partition.
    pub tasks: Vec<TaskStatus>,
    /// Of the topics that the processor reads or writes.
    pub histories: Vec<(TopicName, OutputHistory)>,
    /// The processors that its input comes from, the nearest first. Empty unless the caller asks for them.
    pub upstream: Vec<ProcessorStatus>,
}

/// The offsets below which the modules and deployments topics have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Followed {
    pub plugins: Offset,
    pub deployments: Offset,
}

/// The reason a deployment is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeploymentError {
    #[error("module {0} does not exist")]
    UnknownModule(Digest),
    #[error(transparent)]
    Module(#[from] ModuleError),
    /// The name of the field, and what is wrong with it.
    #[error("`{field}`: {reason}")]
    Field { field: &'static str, reason: String },
    /// The processor's existing state is incompatible with the new deployment.
    #[error("{0}")]
    OrphansState(String),
}

impl From<FieldError> for DeploymentError {
    fn from(FieldError { field, reason }: FieldError) -> Self {
        DeploymentError::Field { field, reason }
    }
}

/// One use of a module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ModuleUser {
    Processor(ProcessorName),
    Topic { name: TopicName, role: &'static str },
}

impl fmt::Display for ModuleUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ModuleUser::Processor(name) => write!(f, "processor {name}"),
            ModuleUser::Topic { name, role } => write!(f, "{role} of topic {name}"),
        }
    }
}

/// See [`RunningPlugins::next_change`].
pub type NextChange = Pin<Box<dyn Future<Output = ()> + Send>>;

/// See [`RunningPlugins::query`].
pub type Queried = Pin<Box<dyn Future<Output = Result<StatePage, QueryError>> + Send>>;

/// The plugins of this node.
pub trait RunningPlugins: Send + Sync {
    /// How far this node has followed the topics of modules and deployments.
    fn followed(&self) -> Followed;

    /// Whether both topics have been read to the end since startup, or do not exist. Until then this view may be
    /// incomplete.
    fn is_caught_up(&self) -> bool;

    /// Whether this node is known to be the only broker, so that no other can have changed a deployment.
    fn is_only_broker(&self) -> bool {
        false
    }

    /// Resolves when [`Self::followed`] or [`Self::is_caught_up`] may have changed since this call. To miss no change, call
    /// it before reading them.
    fn next_change(&self) -> NextChange;

    /// All modules, sorted by digest.
    fn modules(&self) -> Vec<ModuleInfo>;

    fn module(&self, digest: &Digest) -> Option<ModuleInfo>;

    /// Loads a module if needed. Call it on a blocking thread, because it reads the disk and may compile.
    ///
    /// # Errors
    /// If the module does not exist or is invalid.
    fn load(&self, digest: &Digest) -> Result<Arc<dyn Module>, DeploymentError>;

    /// Validates a deployment against the current ones. Blocks like [`RunningPlugins::load`].
    ///
    /// # Errors
    /// If the processor cannot run under this name.
    fn check(&self, name: &ProcessorName, deployment: &Deployment) -> Result<(), DeploymentError>;

    /// Runs a deployment on a batch of each input, without writing anything. Blocks for some seconds at most.
    ///
    /// # Errors
    /// If the processor cannot run.
    fn trial(
        &self,
        name: &ProcessorName,
        deployment: &Deployment,
        rows: &[Batch],
    ) -> Result<TrialReport, DeploymentError>;

    /// Reads the state of a task that runs on this node.
    fn query(&self, name: &ProcessorName, partition: PartitionIndex, query: StateQuery) -> Queried;

    /// All processors, sorted by name.
    fn processors(&self) -> Vec<Deployed>;

    fn processor(&self, name: &ProcessorName) -> Option<Deployed>;

    fn status(&self, name: &ProcessorName) -> Option<ProcessorStatus>;

    /// Like `status`, with that of the processors upstream.
    fn pipeline_status(&self, name: &ProcessorName) -> Option<ProcessorStatus> {
        let (mut status, mut others) = (self.status(name)?, self.processors());
        others.retain(|it| it.name != *name);
        let mut readers = std::collections::VecDeque::from([status.deployed.deployment.clone()]);
        while let Some(reader) = readers.pop_front() {
            for source in others.extract_if(.., |it| reader.inputs().any(|input| it.deployment.writes_to(input))) {
                status.upstream.extend(self.status(&source.name));
                readers.push_back(source.deployment);
            }
        }
        Some(status)
    }

    fn redrive_progress(&self, name: &ProcessorName) -> Option<RedriveProgress>;

    /// The stored histories by topic. `None` for a topic that has been deleted since.
    fn output_histories(&self) -> Vec<(TopicName, Option<OutputHistory>)> {
        Vec::new()
    }

    fn logs(&self, name: &ProcessorName) -> Option<Arc<Logs>>;

    fn measurements(&self, name: &ProcessorName) -> Option<Arc<Measurements>>;

    /// The plugins that are bound to a topic.
    fn topic_plugins(&self, topic: &TopicName) -> Option<Arc<TopicPlugins>>;

    /// Whether `key` is a valid changelog key.
    fn is_changelog_key(&self, key: &[u8]) -> bool;

    /// Whether a deployment can take over the kept state that `record` belongs to. `None` if the record does not tell: only the
    /// first record of each commit does.
    fn check_kept_state(&self, _deployment: &Deployment, _record: &Record) -> Option<Result<(), DeploymentError>> {
        None
    }

    /// The processors and topics that use a module.
    fn users(&self, digest: &Digest) -> Vec<ModuleUser>;
}
