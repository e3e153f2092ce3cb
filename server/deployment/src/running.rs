//! The status of processors and their tasks, and the reasons to refuse a deployment.

use std::fmt;
use std::sync::Arc;

use model::{BrokerId, Offset, PartitionIndex, Timestamp, TopicName};
use serde::{Deserialize, Serialize};

use crate::operation::FieldError;
use crate::records::{Deployment, ProcessorName};
use crate::repeats::OutputHistory;
use crate::sink::SinkProgress;
use crate::stage::StageProgress;
use crate::tally::Tally;
use plugin::host::{Digest, ModuleError};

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
    /// The next row of the input to read; `None` before the state is restored. In a repartition topic, it is the first record that
    /// waits for its turn.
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
    /// The stream time up to which the task has written all results.
    pub closed_time: Option<Timestamp>,
    /// Input records processed.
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
    /// Whether it is backing off, and has failed again and again for a long time.
    pub is_stuck: bool,
    /// The key of a quota that slows it down.
    pub quota: Option<String>,
    /// The reason for the most recent rejection.
    pub last_rejection: Option<String>,
    /// Module calls since the task started.
    pub guest_calls: u64,
    /// Module calls that trapped (crashed or exceeded a limit) since the task started.
    pub traps: u64,
    pub tally: Tally,
    /// Set for the task of a pipeline once its state is restored.
    pub stage: Option<StageProgress>,
    /// Likewise, for the task of a sink.
    pub sink: Option<Box<SinkProgress>>,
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
            closed_time: None,
            processed: 0,
            late: 0,
            null_keys: 0,
            last_late: None,
            last_null_key: None,
            rejected: 0,
            future_rows: 0,
            is_rejecting: false,
            is_stuck: false,
            quota: None,
            last_rejection: None,
            guest_calls: 0,
            traps: 0,
            tally: Tally::default(),
            stage: None,
            sink: None,
            phase,
        }
    }

    /// The event time that the task has seen, and will move to once the processors upstream have caught up.
    #[must_use]
    pub fn withheld_time(&self) -> Option<Timestamp> {
        match &self.stage {
            Some(stage) => stage.withheld_time_ms.map(Timestamp::from_millis),
            None => self.tally.withheld_time,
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
    /// The topics whose serdes or partitioner it leaves out, although nobody has chosen that.
    pub ignored_plugins: Vec<TopicName>,
    /// The processors that its input and its lookup tables come from, the nearest first. Empty unless the caller asks for them.
    pub upstream: Vec<ProcessorStatus>,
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
