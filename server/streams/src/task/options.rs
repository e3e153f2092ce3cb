//! Settings and resource limits of a task.

use std::time::Duration;

use deployment::Deployment;
use deployment::field_order::{FieldOrders, may_have_fields};
use deployment::operation::{FieldError, Operation, TimeSource};
use deployment::stage::{Source, Stage, StateAction, Writer};
use model::{Offset, PartitionIndex};

use crate::changelog::TaskEpoch;
use crate::definition::Definition;
use crate::emit::Emit;
use crate::window::{WindowError, Windows};

/// The handling of rows whose event time is negative or too large.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvalidTimestamps {
    DeadLetter,
    /// The task stops at the row.
    Stop,
}

/// Bounds of one call and one commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum rows per plugin call.
    pub rows_per_call: usize,
    /// Maximum row and window pairs per call.
    pub folds_per_call: usize,
    /// Maximum firings per call when windows close.
    pub firings_per_call: usize,
    /// Maximum stored rows or windows of its key that a row may need. A row with more goes to the dead-letter topic.
    pub entries_per_row: usize,
    /// Maximum rows in reach of a row for which sliding windows are kept up to date. With more, the key is busy,
    /// and its windows are merged when their results are due.
    pub quiet_key_rows: usize,
    /// Maximum accumulator bytes per call. A single row may exceed it.
    pub call_bytes: usize,
    /// Maximum changelog bytes per commit, so that the batch fits the topic's message limit. A row whose panes exceed
    /// it goes to the dead-letter topic.
    pub commit_bytes: usize,
    /// Maximum changelog bytes of one pane or entry. A row that makes it larger goes to the dead-letter topic.
    pub pane_bytes: usize,
    /// Maximum size of a result. Larger results go to the dead-letter topic.
    pub result_bytes: usize,
    /// Bytes of results and commits after which a step yields.
    pub step_bytes: usize,
    /// Results after which a step yields.
    pub step_results: usize,
    /// Plugin calls after which a step yields. A plugin can keep its timers due for ever, and the task must still commit
    /// and obey commands.
    pub step_calls: u64,
    /// The memory for the records of a repartition topic that wait for their turn. Beyond it, each source still gets an equal share
    /// of as much again.
    pub waiting_bytes: usize,
    /// Traps after which a step yields, once it has handled a row.
    pub traps_per_step: u32,
    /// How often a task backs off without progress before it stops.
    pub retries: u32,
    pub back_off_min: Duration,
    pub back_off_max: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            rows_per_call: 32_768,
            folds_per_call: 65_536,
            firings_per_call: 4_096,
            entries_per_row: 32_768,
            quiet_key_rows: 16,
            call_bytes: 8 << 20,
            commit_bytes: Limits::PANE_BYTES,
            pane_bytes: Limits::PANE_BYTES,
            result_bytes: 900 << 10,
            step_bytes: 4 << 20,
            step_results: 16_384,
            step_calls: 1_024,
            waiting_bytes: 8 << 20,
            traps_per_step: 64,
            retries: 5,
            back_off_min: Duration::from_millis(100),
            back_off_max: Duration::from_secs(30),
        }
    }
}

impl Limits {
    /// The default of [`Limits::pane_bytes`].
    pub const PANE_BYTES: usize = 900 << 10;

    /// Maximum changelog bytes of the entries of one call. The other half of a commit is for earlier calls.
    pub(super) fn call_state_bytes(&self) -> usize {
        self.commit_bytes / 2
    }

    /// The wait before retry `attempt`, from 1: it doubles each time.
    pub(super) fn back_off(&self, attempt: u32) -> Duration {
        let factor = 1u32.checked_shl(attempt.saturating_sub(1)).unwrap_or(u32::MAX);
        self.back_off_min.saturating_mul(factor).min(self.back_off_max)
    }
}

/// The settings of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskOptions {
    pub definition: Definition,
    pub partition: PartitionIndex,
    pub time: TimeSource,
    /// After this long without a row, stream time advances with the clock.
    pub idle_after: Option<Duration>,
    /// Whether rows that are too late to have any effect are delivered for a late topic.
    pub keeps_late_rows: bool,
    /// The shortest time between two updates of a window with [`Emit::Interval`].
    pub emit_interval: Duration,
    /// Whether the caller writes the output between two commits in one transaction with the second commit. Output then
    /// commits sooner than other changes.
    pub is_transactional: bool,
    /// The longest time for which a change stays uncommitted. Zero commits after every step.
    pub commit_interval: Duration,
    /// A step ends with a commit if this many bytes of state have changed.
    pub commit_after_bytes: usize,
    /// The longest time for which the local store lags behind the changelog. Much state in memory multiplies it by up to 8.
    pub checkpoint_interval: Duration,
    /// The memory for state. A plugin call can exceed it, and is then followed by a checkpoint.
    pub cache_bytes: usize,
    /// Keys the hash tables, so that producers cannot choose keys that collide. Results do not depend on it.
    pub hash_key: [u64; 2],
    /// How many outputs the plugin has.
    pub outputs: u32,
    pub invalid_timestamps: InvalidTimestamps,
    /// How far an event time may be ahead of its row's [arrival](plugin::Batch::arrivals); `None` for no limit.
    pub max_future_ms: Option<i64>,
    /// The start offset if the changelog is empty.
    pub start: Offset,
    pub epoch: TaskEpoch,
    /// Identifies the plugin and its settings. A rejection reason from another revision is not restored.
    pub revision: u64,
    /// See [`deployment::tally::Tally::set_settings`].
    pub settings: [u64; 2],
    pub limits: Limits,
    pub stage: Option<StageOptions>,
}

/// The part of a pipeline that a task runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StageOptions {
    pub stage: Stage,
    /// How many outputs its steps without state have.
    pub outputs: u32,
    /// The orders of fields that a task without a commit begins with.
    pub first_orders: FieldOrders,
}

impl TaskOptions {
    /// Options for aligned windows. See [`TaskOptions::for_definition`].
    ///
    /// # Errors
    /// If the grace period is out of range.
    pub fn new(windows: Windows, grace_ms: i64, emit: Emit) -> Result<Self, WindowError> {
        Definition::aligned(windows, grace_ms, emit).map(Self::for_definition)
    }

    /// Options with all settings of an operation. See [`TaskOptions::for_definition`].
    ///
    /// # Errors
    /// If the operation is invalid.
    pub fn of(operation: &Operation) -> Result<Self, FieldError> {
        Ok(TaskOptions {
            time: operation.time.clone(),
            idle_after: operation.idle_after_ms.map(Duration::from_millis),
            emit_interval: Duration::from_millis(operation.emit_interval_ms.unwrap_or(0)),
            ..Self::for_definition(Definition::of(operation)?)
        })
    }

    /// Options with all settings of a deployment that are the same for its tasks.
    ///
    /// # Errors
    /// If the operation is invalid, or does not fit the stage.
    pub fn for_deployment(deployment: &Deployment) -> Result<Self, FieldError> {
        let (outputs, state) = (deployment.outputs().count(), deployment.state);
        let mut options = TaskOptions {
            outputs: u32::try_from(outputs).unwrap_or(u32::MAX),
            keeps_late_rows: deployment.late_topic.is_some(),
            max_future_ms: deployment.max_future_ms,
            commit_interval: Duration::from_millis(state.commit_interval_ms),
            commit_after_bytes: usize::try_from(state.commit_bytes).unwrap_or(usize::MAX),
            cache_bytes: usize::try_from(state.cache_bytes).unwrap_or(usize::MAX),
            ..Self::of(&deployment.operation)?
        };
        if let Some(stage) = &deployment.stage {
            options.check_stage(stage)?;
            options.stage = Some(StageOptions {
                stage: stage.clone(),
                outputs: std::mem::replace(&mut options.outputs, 1),
                first_orders: FieldOrders::default(),
            });
        }
        Ok(options)
    }

    /// From the first row, with one output, the default limits and a commit after every step.
    #[must_use]
    pub fn for_definition(definition: Definition) -> Self {
        TaskOptions {
            definition,
            partition: PartitionIndex::new(0),
            time: TimeSource::Record,
            idle_after: None,
            keeps_late_rows: false,
            emit_interval: Duration::ZERO,
            is_transactional: false,
            commit_interval: Duration::ZERO,
            commit_after_bytes: usize::MAX,
            checkpoint_interval: Duration::from_secs(10),
            cache_bytes: 64 << 20,
            hash_key: [0; 2],
            outputs: 1,
            invalid_timestamps: InvalidTimestamps::DeadLetter,
            max_future_ms: None,
            start: Offset::ZERO,
            epoch: TaskEpoch::default(),
            revision: 0,
            settings: [0; 2],
            limits: Limits::default(),
            stage: None,
        }
    }

    /// What the step with state does, if the task belongs to a stage that has one.
    #[must_use]
    pub fn state_action(&self) -> Option<&StateAction> {
        Some(&self.stage.as_ref()?.stage.state.as_ref()?.action)
    }

    /// `None` unless the step with state is a `sort`.
    pub(crate) fn sort_grace_ms(&self) -> Option<i64> {
        match self.state_action()? {
            StateAction::Sort { grace_ms } => Some(*grace_ms),
            _ => None,
        }
    }

    /// Whether it calls a transform, which may set timers.
    pub(crate) fn runs_transform(&self) -> bool {
        self.definition == Definition::Transform && self.sort_grace_ms().is_none() && !self.delays()
    }

    pub(crate) fn delays(&self) -> bool {
        self.state_action() == Some(&StateAction::Delay)
    }

    /// Whether the step with state is a `script`, whose timers only delete state.
    pub(crate) fn runs_script(&self) -> bool {
        let state = self.stage.as_ref().and_then(|options| options.stage.state.as_ref());
        state.is_some_and(|state| state.is_script)
    }

    /// See [`StateAction::has_rows`].
    pub(crate) fn has_rows(&self) -> bool {
        self.state_action().is_some_and(StateAction::has_rows)
    }

    pub(crate) fn takes_partials(&self) -> bool {
        self.stage
            .as_ref()
            .is_some_and(|options| options.stage.source.has_partials())
    }

    pub(crate) fn stores_typed_keys(&self) -> bool {
        self.stage
            .as_ref()
            .is_some_and(|options| options.stage.stores_typed_keys)
    }

    /// Whether the key may be in the partition of its [sorted](deployment::field_order) form, which no client would choose for it.
    #[inline]
    pub(crate) fn is_placed_by_fields(&self, key: &[u8]) -> bool {
        let stage = self.stage.as_ref().map(|options| &options.stage);
        may_have_fields(key) && stage.is_some_and(|stage| stage.ignores_field_order && stage.is_repartitioned())
    }

    /// Whether the rows are [marked for a join](deployment::typed_keys::marked_for_join).
    pub(crate) fn has_marked_rows(&self) -> bool {
        let is_join = matches!(
            self.definition,
            Definition::StreamTable(_) | Definition::StreamStream(_) | Definition::TableTable(_)
        );
        is_join && self.stores_typed_keys()
    }

    fn check_stage(&self, stage: &Stage) -> Result<(), FieldError> {
        let (inputs, has_front) = match &stage.source {
            Source::Topic { .. } => (1, true),
            Source::Repartition { writers, .. } => (Writer::sides(writers).max().map_or(0, |side| side + 1), false),
        };
        let fits_operation = match stage.state.as_ref().map(|state| &state.action) {
            None => has_front && stage.after.is_empty() && self.definition == Definition::Transform,
            Some(StateAction::Aggregate(_)) => self.definition.emit().is_some(),
            Some(StateAction::Module) => self.definition.emit().is_some() || self.definition == Definition::Transform,
            Some(
                StateAction::Dedupe { .. }
                | StateAction::Sort { .. }
                | StateAction::Delay
                | StateAction::Rows(_)
                | StateAction::CompleteRows { .. }
                | StateAction::GroupRows(_)
                | StateAction::JoinRows(_),
            ) => self.definition == Definition::Transform,
            Some(StateAction::Join { .. }) => inputs == 2,
        };
        let joins_rows = matches!(
            stage.state.as_ref().map(|state| &state.action),
            Some(StateAction::JoinRows(_))
        );
        let sides = if joins_rows { 2 } else { self.definition.inputs() };
        let has_fields = matches!(
            stage.state.as_ref().map(|state| &state.action),
            Some(StateAction::Aggregate(_))
        );
        let can_take_partials = has_fields && matches!(self.definition, Definition::Aligned(_));
        let fits_source = inputs == sides
            && (has_front || stage.before.is_empty())
            && (can_take_partials || !stage.source.has_partials());
        match fits_operation && fits_source && self.time == TimeSource::Record {
            true => Ok(()),
            false => Err(FieldError::new("stage", "does not fit the processor's operation")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_doubles_up_to_its_maximum() {
        let limits = Limits::default();
        let waits: Vec<_> = [1, 2, 3, 9, 10, 40]
            .map(|attempt| limits.back_off(attempt).as_millis())
            .to_vec();
        assert_eq!(waits, [100, 200, 400, 25_600, 30_000, 30_000]);
    }
}
