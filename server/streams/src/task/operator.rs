//! The interface of operators, and the progress and state that every operator has.

use std::ops::Range;
use std::time::Duration;

use deployment::tally::{Tally, TaskPartition};
use model::{Arrivals, Monotonic, Offset, Timestamp};
use plugin::json_pairs::JsonPairs;
use plugin::state::{StatePage, StateQuery};
use plugin::{Batch, CallError, InstanceSettings, Joiner, Module, ModuleError, Transform, WindowAggregator};

use super::busy_keys::BusyKeys;
use super::cache::Cache;
use super::commit::Uncommitted;
use super::delay::Delay;
use super::entries::Entries;
use super::late_keys::LateKeys;
use super::recent_lookups::RecentLookups;
use super::schedule::Schedule;
use super::setback::{Halt, Setback};
use super::stage::Staging;
use super::step::Step;
use super::upstream::Permits;
use super::{Calls, Commit, Counters, QueryError, TaskOptions};
use crate::definition::Definition;
use crate::rejections::Rejections;
use crate::store::StoreError;

/// The user's code of a task.
pub enum Plugin {
    None,
    Transform(Box<dyn Transform>),
    Aggregator(Box<dyn WindowAggregator>),
    Joiner(Box<dyn Joiner>),
}

impl Plugin {
    /// Starts the plugin that a definition needs.
    ///
    /// # Errors
    /// If the module is missing, is of another kind or refuses its settings.
    pub fn start(
        definition: &Definition,
        module: Option<&dyn Module>,
        settings: InstanceSettings,
    ) -> Result<Self, ModuleError> {
        let required = || module.ok_or_else(|| ModuleError::Start("the processor has no module".to_owned()));
        Ok(match definition {
            Definition::Rekey { .. } | Definition::Table(_) => Plugin::None,
            Definition::Transform => Plugin::Transform(required()?.transform(settings)?),
            Definition::Aligned(_) | Definition::Sliding(_) | Definition::Session(_) => {
                Plugin::Aggregator(required()?.window_aggregator(settings)?)
            }
            Definition::StreamTable(_) | Definition::StreamStream(_) | Definition::TableTable(_) => match module {
                Some(module) => Plugin::Joiner(module.joiner(settings)?),
                None => Plugin::Joiner(Box::new(JsonPairs)),
            },
        })
    }

    /// See [`Transform::forget`].
    pub(super) fn forget(&mut self) {
        match self {
            Plugin::None => {}
            Plugin::Transform(transform) => transform.forget(),
            Plugin::Aggregator(aggregator) => aggregator.forget(),
            Plugin::Joiner(joiner) => joiner.forget(),
        }
    }
}

pub(super) trait Operator: Send {
    fn core(&self) -> &Core;

    fn core_mut(&mut self) -> &mut Core;

    fn rows_per_call(&self) -> usize;

    /// Processes some of the first rows, and returns how many. `end` is the position after all of them. A setback other
    /// than a halt leaves the task unchanged.
    fn process(&mut self, rows: &Batch, end: Offset, step: &mut Step<'_>) -> Result<usize, Setback>;

    /// Sends the only row of the last call, which had a setback, to the dead-letter topic.
    fn give_up(&mut self, rows: &Batch, end: Offset, reason: String, step: &mut Step<'_>) {
        let mut outcome = self.core().outcome();
        outcome.give_up(&rows.row(0), reason);
        self.core_mut().settle_rows(outcome, rows, 1, end, step);
    }

    /// Does what stream time or the wall clock has made due. No row is processed until it has succeeded.
    fn catch_up(&mut self, step: &mut Step<'_>) -> Result<(), Halt>;

    /// Emits the interval updates that are due.
    fn emit_if_due(&mut self, _step: &mut Step<'_>) -> Result<(), Halt> {
        Ok(())
    }

    /// Emits all interval updates.
    fn emit_outstanding(&mut self, _step: &mut Step<'_>) -> Result<(), Halt> {
        Ok(())
    }

    /// The lowest stream time at which something closes.
    fn next_close(&mut self) -> Result<Option<Timestamp>, StoreError>;

    /// The lowest stream time at which all windows are closed and no result waits. Timers that only delete state do not count.
    fn needed_time(&self) -> Result<Option<Timestamp>, StoreError>;

    /// A page of a store that the task has.
    fn entries(&mut self, query: &StateQuery) -> Result<StatePage, QueryError>;

    /// Replaces accumulators with their results.
    fn render(&mut self, _page: &mut StatePage) -> Result<(), CallError> {
        Ok(())
    }
}

/// The progress and the state of a task.
pub(super) struct Core {
    pub options: TaskOptions,
    /// The state of aligned windows.
    pub cache: Cache,
    /// The state of all other operators, and the local store.
    pub entries: Entries,
    /// Partial merges of sliding windows.
    pub busy_keys: BusyKeys,
    pub recent_lookups: RecentLookups,
    /// By input.
    pub delays: [Delay; 2],
    pub rows_since_start: [u64; 2],
    pub late_keys: LateKeys,
    pub task_partition: TaskPartition,
    pub uncommitted: Uncommitted,
    pub schedule: Schedule,
    /// The memory of the pane tombstones that the store has buffered since the last checkpoint.
    pub buffered_tombstone_bytes: usize,
    pub stream_time: Option<Timestamp>,
    /// No row in the local store has a later event time.
    pub stored_time: Option<Timestamp>,
    /// Whether the event times of rows leave stream time as it is.
    pub withholds_time: bool,
    pub permits: Permits,
    /// See [`Task::closed_time`](super::Task::closed_time).
    pub closed_time: Option<Timestamp>,
    /// By input. In a stage, they are the sequence number of the operator's next row.
    pub positions: Vec<Offset>,
    /// The input and offset of the row that was processed last. `None` after a restore and while idle.
    pub last_row: Option<(u32, Offset)>,
    /// The rows below this offset are in an emitted update, with [`Emit::Interval`](crate::Emit::Interval).
    pub emitted_below: Offset,
    /// Whether `entries` may have updates that wait for the next interval.
    pub has_unemitted_entries: bool,
    /// Whether `entries` may have members of sets that are still to be deleted.
    pub owes_deletions: bool,
    pub counters: Counters,
    pub tally: Tally,
    /// The offsets of an input that were deleted unread. They are counted once the position has passed them.
    pub gaps: Vec<(usize, Range<Offset>)>,
    /// By input: when the rows of the current batch arrived.
    pub arrivals: [Arrivals; 2],
    /// After a flush: the commit that must precede the next output.
    pub reopening: Option<Commit>,
    pub rejections: Rejections,
    pub has_changed_keys: bool,
    pub wall_clock: Option<Timestamp>,
    pub calls: Calls,
    /// The rows for the next call. It shrinks when an operator takes only some of them, and then grows again.
    pub call_rows: usize,
    pub stage: Option<Box<Staging>>,
}

impl Core {
    /// By topic that the task reads.
    pub(super) fn input_positions(&self) -> &[Offset] {
        self.stage.as_deref().map_or(&self.positions[..], Staging::positions)
    }

    /// The operator of a stage moves only its own positions.
    pub(super) fn update_position(&mut self) {
        if let Some(stage) = &mut self.stage {
            stage.update_position();
        }
    }

    /// The highest event time that the operator has seen, or stream time if that is ahead.
    pub(super) fn latest_time(&self) -> Option<Timestamp> {
        self.stream_time.max(self.tally.withheld_time)
    }

    /// Whether a window waits for its next interval.
    pub(super) fn owes_updates(&self) -> bool {
        self.cache.owes_updates() || self.has_unemitted_entries
    }

    /// The monotonic time at which the wall clock will show `at`.
    pub(super) fn monotonic(&self, at: Timestamp) -> Monotonic {
        /// Keeps the sum in range. The deadline is computed again long before.
        const WAIT_MS_MAX: i64 = 86_400_000;
        let ahead_ms = at.millis().saturating_sub(self.wall_clock.map_or(0, Timestamp::millis));
        let wait = Duration::from_millis(ahead_ms.clamp(0, WAIT_MS_MAX).unsigned_abs());
        self.schedule.now().plus(wait)
    }
}
